//! The outside of the swarm: a server on the client host, and a record of the source of every packet for it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::process::Child;
use std::time::Duration;

use swarmnet_tests::harness::clients::Client;

use crate::lab::{CLIENT, Lab, binaries, wait_for};

pub(super) const PORT: u16 = 8099;

pub(super) struct Outside<'l> {
    lab: &'l Lab,
    server: Child,
}

impl<'l> Outside<'l> {
    pub(super) fn start(lab: &'l Lab) -> Self {
        let whoami = binaries().join("whoami");
        let command = [whoami.to_str().unwrap(), "--ipv6", "--port", &PORT.to_string()];
        let server = lab.spawn("client", &command);
        lab.await_page("client", &url(CLIENT));
        let table = format!(
            "table inet outside {{
                set ipv4 {{ type ipv4_addr; flags dynamic; }}
                set ipv6 {{ type ipv6_addr; flags dynamic; }}
                chain record {{
                    type filter hook prerouting priority raw;
                    meta l4proto {{ tcp, udp }} th dport {PORT} add @ipv4 {{ ip saddr }}
                    meta l4proto {{ tcp, udp }} th dport {PORT} add @ipv6 {{ ip6 saddr }}
                }}
            }}"
        );
        lab.ok("client", &["sh", "-c", r#"echo "$0" | nft -f -"#, &table]);
        Self { lab, server }
    }

    /// Returns the sources of all packets since the last call.
    pub(super) fn take_sources(&self) -> BTreeSet<String> {
        let take = "for set in ipv4 ipv6; do nft list set inet outside $set; nft flush set inet outside $set; done";
        let listing = self.lab.ok("client", &["sh", "-ec", take]);
        let words = listing.split([' ', ',', '\n', '\t']);
        words.filter(|word| word.parse::<IpAddr>().is_ok()).map(str::to_owned).collect()
    }

    /// Checks that packets have come from all these addresses since the last check, and from no other.
    #[track_caller]
    pub(super) fn assert_sources(&self, expected: &[&str]) {
        let expected = expected.iter().map(|address| (*address).to_owned()).collect();
        assert_eq!(self.take_sources(), expected);
    }
}

impl Drop for Outside<'_> {
    fn drop(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();
        self.lab.sh("client", "nft delete table inet outside");
    }
}

pub(super) fn url(server: &str) -> String {
    format!("http://{}/", SocketAddr::new(server.parse().unwrap(), PORT))
}

/// Returns the address of the caller in an answer of `whoami`.
pub(super) fn caller_in(answer: &str) -> Option<String> {
    let caller = answer.lines().find_map(|line| line.strip_prefix("Remote: "))?;
    Some(caller.parse::<SocketAddr>().ok()?.ip().to_canonical().to_string())
}

/// Task of a service on a host.
#[derive(Clone, Copy)]
pub(super) struct Caller<'l> {
    pub(super) lab: &'l Lab,
    pub(super) host: &'static str,
    pub(super) service: &'static str,
}

impl Caller<'_> {
    /// Returns the address that a server sees for a new connection; `None` without an answer.
    pub(super) fn seen_at(&self, url: &str) -> Option<String> {
        caller_in(&self.lab.beside(self.host, self.service, &["curl", "-gsm", "3", url]).stdout)
    }

    pub(super) fn seen(&self) -> Option<String> {
        self.seen_at(&url(CLIENT))
    }

    #[track_caller]
    pub(super) fn await_source(&self, server: &str, source: &str) {
        let what = format!("{} calls {server} from {source}", self.service);
        wait_for(&what, || self.seen_at(&url(server)).as_deref() == Some(source));
    }

    pub(super) fn open_flow(&self) -> Flow {
        let client =
            Client::in_task(self.lab, self.host, self.service, &format!("{CLIENT}:{PORT}"));
        let open = |server| {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.connect(server).unwrap();
            socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
            Flow(socket)
        };
        client.spawn(open).join().unwrap()
    }
}

/// UDP socket in a task, whose datagrams all belong to one entry of conntrack.
pub(super) struct Flow(UdpSocket);

impl Flow {
    /// Returns the address that the server sees for the next datagram; `None` without an answer.
    pub(super) fn seen(&self) -> Option<String> {
        let mut answer = [0; 512];
        self.0.send(b"hello").ok()?;
        let length = self.0.recv(&mut answer).ok()?;
        caller_in(&String::from_utf8_lossy(&answer[..length]))
    }

    #[track_caller]
    pub(super) fn await_source(&self, source: &str) {
        wait_for(&format!("the flow comes from {source}"), || {
            self.seen().as_deref() == Some(source)
        });
    }
}
