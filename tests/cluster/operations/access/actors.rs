//! The actors of the trust model, and how each tries an action.

use std::time::Duration;

use prost::Message as _;
use swarmnet_proto::v1::FetchImageRequest;

use crate::lab::{Lab, Ran, address, wait_for, within};
use crate::network::guard::dropped;

pub(super) const PROBE: &str = include_str!("probe.pl");
pub(super) const WORKER: &str = "node01";
pub(super) const REMOVED: &str = "node02";
/// Time in which a node counts a packet.
const COUNTED_WITHIN: Duration = Duration::from_millis(500);
/// First byte of a gRPC frame.
const UNCOMPRESSED: u8 = 0;
/// Parts of the messages by which a manager refuses a caller, before it looks at the request.
const REFUSALS: [&str; 5] = [
    "node certificate",
    "may not make this call",
    "was removed",
    "not a member",
    "does not participate in Raft",
];

pub(super) struct Actor<'a> {
    lab: &'a Lab,
    host: &'static str,
    /// Command that gives a program of the host the actor's network and rights.
    wrapper: String,
    /// Where the host sees the actor's files.
    root: String,
}

impl<'a> Actor<'a> {
    /// Returns the actor of a column.
    pub(super) fn named(lab: &'a Lab, name: &str) -> Self {
        let on_host = |host, wrapper: &str| Self {
            lab,
            host,
            wrapper: wrapper.to_owned(),
            root: String::new(),
        };
        let in_container = |service| {
            let pid = lab.pid_of(WORKER, service);
            Self {
                root: format!("/proc/{pid}/root"),
                ..on_host(WORKER, &format!("nsenter -t {pid} -n"))
            }
        };
        match name {
            "LAN host" => on_host("client", ""),
            "task" => in_container("plain"),
            "task with `NET_ADMIN`" => in_container("router"),
            "host-network container" => in_container("exporter"),
            "local user" => on_host(WORKER, "setpriv --reuid 65534 --regid 65534 --clear-groups"),
            "worker" => on_host(WORKER, ""),
            "removed node" => on_host(REMOVED, ""),
            _ => panic!("no such actor: {name}"),
        }
    }

    pub(super) fn run(&self, line: &str) -> Ran {
        self.lab.on(self.host, &["sh", "-c", &format!("{} {line}", self.wrapper), PROBE])
    }

    pub(super) fn probe(&self, arguments: &str) -> bool {
        self.run(&format!("perl -e \"$0\" {arguments}")).ok()
    }

    pub(super) fn fetches(&self, url: &str) -> bool {
        self.run(&format!(
            "curl --silent --fail --insecure --noproxy '*' --connect-timeout 2 {url}"
        ))
        .ok()
    }

    /// True if the actor can connect to a unix socket of the worker.
    pub(super) fn opens(&self, path: &str) -> bool {
        self.host == WORKER && self.probe(&format!("connect {}{path}", self.root))
    }

    /// True if a node accepts a datagram as tunnel traffic after this probe.
    pub(super) fn deceives(&self, node: &str, arguments: &str) -> bool {
        let before = dropped(self.lab, node, "VTEP_VNI");
        self.probe(arguments)
            && within(COUNTED_WITHIN, || dropped(self.lab, node, "VTEP_VNI") > before)
    }

    /// True if the manager looks at an empty request.
    pub(super) fn may_call(&self, method: &str) -> bool {
        !is_refusal(&self.call(method, &[]))
    }

    /// True if the manager supplies the pushed image of a service's only task.
    pub(super) fn may_fetch_image(&self, service: &str) -> bool {
        let task = self.lab.docker(&format!("service ps --quiet --no-trunc {service}"));
        let request =
            FetchImageRequest { task_id: task.trim().to_owned(), image: format!("{service}:1") };
        let headers = self.call("PushedImages/Fetch", &request.encode_to_vec());
        let is_supplied = headers.contains("grpc-status: 0");
        let is_refused = is_refusal(&headers) || headers.contains("no task with that image");
        assert!(is_supplied || is_refused, "the fetch failed for another reason: {headers}");
        is_supplied
    }

    /// Sends a message, with the node's certificate if the actor can read its key. Returns the headers and trailers.
    fn call(&self, method: &str, message: &[u8]) -> String {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        let frame = [UNCOMPRESSED].into_iter().chain(length).chain(message.iter().copied());
        let body: String = frame.map(|byte| format!("\\{byte:03o}")).collect();
        let identity = format!("{}/var/lib/swarmnet/certificates/swarm-node", self.root);
        let has_key = self.run(&format!("test -r {identity}.key")).ok();
        let certificate = if has_key {
            format!("--cert {identity}.crt --key {identity}.key")
        } else {
            String::new()
        };
        let url = format!("https://{}:2377/swarmnet.v1.{method}", address("master"));
        let request = format!(
            "sh -c 'printf \"{body}\" | curl --silent --insecure --noproxy \"*\" --http2 --max-time 15 {certificate} \
             --header content-type:application/grpc --data-binary @- --dump-header - --output /dev/null {url}'"
        );
        let mut headers = String::new();
        // curl fails if a refusal arrives before it has sent the body.
        wait_for(&format!("an answer to {method}"), || {
            headers = self.run(&request).stdout.replace("%20", " ");
            headers.starts_with("HTTP/2 200")
        });
        assert!(!headers.contains("grpc-status: 12"), "no such method: {method}");
        headers
    }
}

fn is_refusal(headers: &str) -> bool {
    REFUSALS.iter().any(|refusal| headers.contains(refusal))
}
