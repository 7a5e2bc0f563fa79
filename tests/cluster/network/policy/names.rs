//! Egress by DNS name. The host `client` stands for the internet and its name server.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use swarmnet_ebpf::abi::RESOLVER;
use swarmnet_model::limits::RESOLVED_PER_SERVICE_MAX;
use swarmnet_tests::harness::clients::Client;

use super::{flows, label, swarmnet};
use crate::lab::{CLIENT, Lab, SLEEPER, assert_contains, binaries, wait_for, within};
use crate::mesh::ipv6::change_addresses;

const A: u8 = 1;
const AAAA: u8 = 28;
const LOOKUPS: usize = 10_000;
const _: () = assert!(LOOKUPS > RESOLVED_PER_SERVICE_MAX);
const PORT: u16 = 8099;
/// The agent makes room in the flow counters at least every two minutes.
const SWEEP_TIME: Duration = Duration::from_secs(150);
const TIMEOUT: Duration = Duration::from_secs(20);

/// Answers each query with a new address and TTL 0, until an empty datagram comes; returns all queries.
fn name_server(socket: &UdpSocket) -> String {
    let (mut query, mut all) = ([0; 512], String::new());
    for count in 1..u16::MAX {
        let (1.., from) = socket.recv_from(&mut query).unwrap() else { break };
        let question = &query[12..17 + query[12..].iter().position(|it| *it == 0).unwrap()];
        let (kind, low) = (question[question.len() - 3], count.to_be_bytes());
        let ipv6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, count).octets();
        let data = if kind == A {
            [[0, 4], [10, 99], low].concat()
        } else {
            [&[0, 16], &ipv6[..]].concat()
        };
        let (head, record) =
            ([0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0], [0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 0]);
        socket.send_to(&[&query[..2], &head, question, &record, &data].concat(), from).unwrap();
        all += &String::from_utf8_lossy(question);
    }
    all
}

/// Asks the node's resolver; returns the address, or the response code.
fn look_up(name: &str, kind: u8) -> Result<SocketAddr, u8> {
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.extend([u8::try_from(label.len()).unwrap()].into_iter().chain(label.bytes()));
    }
    query.extend([0, 0, kind, 0, 1]);
    let (socket, mut answer) = (UdpSocket::bind("0.0.0.0:0").unwrap(), [0; 512]);
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send_to(&query, (RESOLVER, 53)).unwrap();
    let length = socket.recv(&mut answer).unwrap();
    let address: IpAddr = match (answer[3] & 15, &answer[..length]) {
        (0, answer) if kind == A => (*answer.last_chunk::<4>().unwrap()).into(),
        (0, answer) => (*answer.last_chunk::<16>().unwrap()).into(),
        (code, _) => return Err(code),
    };
    Ok((address, PORT).into())
}

/// True if the connection is made. A denied SYN is refused, and never repeated.
fn connects(to: SocketAddr) -> bool {
    let stream = TcpStream::connect_timeout(&to, TIMEOUT);
    stream.inspect_err(|it| assert_eq!(it.kind(), ErrorKind::ConnectionRefused, "{to}")).is_ok()
}

fn in_app<T: Send + 'static>(lab: &Lab, work: impl FnOnce() -> T + Send + 'static) -> T {
    Client::in_task(lab, "node02", "app", "0.0.0.0:0").spawn(|_| work()).join().unwrap()
}

pub(crate) fn allow_egress(lab: &Lab) {
    change_addresses(lab, "add");
    for (prefix, router) in [("10.99.0.0/16", CLIENT), ("2001:db8::/64", "fd20::50")] {
        lab.ok("client", &["ip", "route", "add", "local", prefix, "dev", "lo"]);
        lab.ok("node02", &["ip", "route", "add", prefix, "via", router]);
    }
    let whoami =
        format!("{}/whoami --ipv6 --port {PORT} & read -r _; kill $!", binaries().display());
    let whoami = lab.spawn("client", &["sh", "-c", &whoami]);
    let outside = Client::outside(lab, &format!("{CLIENT}:53"));
    let queries = outside.spawn(|at| name_server(&UdpSocket::bind(at).unwrap()));
    lab.set_options("node02", "ipv6-egress = true");
    lab.docker("network create --driver overlay apps");
    lab.create(&format!(
        "--name app --network apps --constraint node.hostname==node02 --dns {CLIENT} {SLEEPER}"
    ));

    let first = in_app(lab, || look_up("api.example.com", A)).unwrap();
    let mut idle = Client::in_task(lab, "node02", "app", &first.to_string()).connect(1).remove(0);
    assert_contains(&swarmnet(lab, "flows --from app"), "api.example.com");
    assert_contains(&swarmnet(lab, "policy suggest app"), r#"egress: "api.example.com:8099/tcp""#);
    label(lab, "app", "egress=api.example.com:8099,*.example.org:8099");
    wait_for("the policy", || in_app(lab, || !connects(([10, 99, 255, 1], PORT).into())));
    no_first_syn_is_denied(lab);
    others_are_refused(lab);
    lab.restart_daemon("node02");
    assert!(in_app(lab, || connects(look_up("api.example.com", A).unwrap())));
    idle.request().expect("the oldest address stays while it has a connection");
    label(lab, "app", "egress=*.example.org:8099");
    wait_for("the end of the connection", || idle.request().is_err());

    outside.spawn(|to| UdpSocket::bind("0.0.0.0:0").unwrap().send_to(&[], to).unwrap());
    assert!(!queries.join().unwrap().contains("secret"));
    whoami.wait_with_output().unwrap();
}

fn no_first_syn_is_denied(lab: &Lab) {
    for (name, kind) in [("api.example.com", A), ("a.b.Example.org", AAAA)] {
        in_app(lab, move || {
            let unused = look_up(name, kind).unwrap();
            let denied = (0..LOOKUPS).filter(|_| !connects(look_up(name, kind).unwrap())).count();
            println!("{name}: {denied} of {LOOKUPS} connections denied");
            assert_eq!(denied, 0);
            assert!(!connects(unused), "the addresses of a service are bounded");
        });
    }
}

fn others_are_refused(lab: &Lab) {
    in_app(lab, || {
        for name in ["secret.api.example.com", "secret-example.org", "example.org"] {
            assert_eq!(look_up(name, A), Err(3), "{name}");
        }
        assert!(
            !connects(look_up("a.example.org", A).unwrap()),
            "a wildcard opens no private address"
        );
        assert!(look_up("app", A).is_ok());
    });
    // The earlier connections have used up the service's share of the flow counters.
    let is_listed = within(SWEEP_TIME, || {
        in_app(lab, || look_up("secret.example.net", A)).unwrap_err();
        !flows(lab, "--denied --to secret.example.net").is_empty()
    });
    assert!(is_listed, "the refusal is not among the flows");
}
