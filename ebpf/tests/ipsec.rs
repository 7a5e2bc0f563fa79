//! Published ports for clients behind IPsec: the answers are encrypted, too.
//!
//! Needs root and a kernel with ESP, as Debian's: `tests/kernels/test.sh`. This program has no harness of
//! Cargo's, which cannot tell while it runs that a test is ignored.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking, in its helpers too")]
#![expect(dead_code, reason = "the other tests of real stacks use the rest")]

#[path = "attach/lab.rs"]
mod lab;
#[path = "attach/traffic.rs"]
mod traffic;

use std::os::fd::{AsRawFd as _, OwnedFd};
use std::process::ExitCode;

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, socket};

use lab::{Lab, inside, must, output};

const CLIENT: &str = "10.20.20.50";
const NODE: &str = "10.20.20.100";
/// Address of the client inside the tunnel.
const ROAD_WARRIOR: &str = "10.9.0.2";

const TESTS: [(&str, fn()); 2] = [
    ("answers_go_back_into_a_tunnel", answers_go_back_into_a_tunnel),
    ("answers_between_two_hosts_are_encrypted", answers_between_two_hosts_are_encrypted),
];

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let filters: Vec<_> = words.iter().filter(|word| !word.starts_with('-')).collect();
    let is_chosen =
        |name: &str| filters.is_empty() || filters.iter().any(|f| name.contains(f.as_str()));
    let chosen: Vec<_> = TESTS.into_iter().filter(|(name, _)| is_chosen(name)).collect();
    if words.iter().any(|word| word == "--list") {
        chosen.iter().for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    let missing = match words.iter().any(|word| word.ends_with("ignored")) {
        true => (!has_esp()).then_some("this kernel has no ESP; run tests/kernels/test.sh"),
        false => Some("needs root; run by make test"),
    };
    println!("\nrunning {} tests", chosen.len());
    let (mut passed, mut failed, mut ignored) = (0, 0, 0);
    for (name, test) in chosen {
        let (count, result) = match missing {
            Some(reason) => (&mut ignored, format!("ignored, {reason}")),
            None if std::panic::catch_unwind(test).is_ok() => (&mut passed, "ok".to_owned()),
            None => (&mut failed, "FAILED".to_owned()),
        };
        *count += 1;
        println!("test {name} ... {result}");
    }
    let result = if failed == 0 { "ok" } else { "FAILED" };
    println!("\ntest result: {result}. {passed} passed; {failed} failed; {ignored} ignored\n");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn has_esp() -> bool {
    let namespace = format!("snt-esp-{}", std::process::id());
    must(&format!("ip netns add {namespace}"));
    let (ok, text) = output(&state(&namespace, CLIENT, NODE, "transport"));
    must(&format!("ip netns del {namespace}"));
    assert!(ok || text.contains("Requested type not found"), "{text}");
    ok
}

fn state(namespace: &str, from: &str, to: &str, mode: &str) -> String {
    let key = |bytes| format!("0x{}", "5a".repeat(bytes));
    format!(
        "ip -n {namespace} xfrm state add src {from} dst {to} proto esp spi 0x1000 mode {mode} \
         auth-trunc hmac(sha256) {} 128 enc cbc(aes) {}",
        key(32),
        key(16)
    )
}

/// Lets two hosts encrypt the traffic between client and node, and refuse unencrypted packets.
fn protect(lab: &Lab, client: &str, mode: &str) {
    for (name, own, other) in [("c", client, NODE), ("h1", NODE, client)] {
        let namespace = lab.ns(name);
        for (from, to) in [(CLIENT, NODE), (NODE, CLIENT)] {
            must(&state(&namespace, from, to, mode));
        }
        let ends = |from: &str, to: &str| match mode {
            "tunnel" if from == NODE => format!("src {NODE} dst {CLIENT}"),
            "tunnel" => format!("src {CLIENT} dst {NODE}"),
            _ => format!("src {from} dst {to}"),
        };
        for (direction, from, to) in [("out", own, other), ("in", other, own), ("fwd", other, own)]
        {
            must(&format!(
                "ip -n {namespace} xfrm policy add dir {direction} src {from} dst {to} tmpl {} \
                 proto esp mode {mode}",
                ends(from, to)
            ));
        }
    }
    // Route and rules of the agent.
    let node = lab.ns("h1");
    must(&format!("ip -n {node} route add 172.31.240.0 via 169.254.87.1 dev swn-host onlink"));
    for line in [
        "table ip swarmnet",
        "chain ip swarmnet published { type nat hook prerouting priority dstnat ; }",
        "rule ip swarmnet published fib daddr type local tcp dport 30000 dnat to 172.31.240.0",
        "chain ip swarmnet restore { type filter hook postrouting priority 1000 ; }",
        "rule ip swarmnet restore ip daddr 172.31.240.0 meta l4proto tcp ip daddr set ct original ip daddr",
    ] {
        must(&format!("ip netns exec {node} nft add {line}"));
    }
}

/// Records all packets on the switch between the hosts.
struct Wire(OwnedFd);

impl Wire {
    fn tap(lab: &Lab) -> Self {
        let all = SockProtocol::EthAll;
        let open =
            move || socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_NONBLOCK, all);
        Self(inside(&lab.ns("sw"), open).unwrap())
    }

    /// Returns how many packets there were of ESP, and of TCP.
    fn seen(&self) -> (usize, usize) {
        let (mut esp, mut tcp, mut frame) = (0, 0, [0; 2048]);
        while let Ok(length) = recv(self.0.as_raw_fd(), &mut frame, MsgFlags::empty()) {
            match (&frame[12..14], frame[23]) {
                ([8, 0], 50) if length > 34 => esp += 1,
                ([8, 0], 6) if length > 34 => tcp += 1,
                _ => {}
            }
        }
        (esp, tcp)
    }
}

fn answers_are_encrypted(lab: &Lab, client: &str) {
    for backend in [1, 3] {
        lab.serve_by(&[backend]);
        let wire = Wire::tap(lab);
        let called = lab.tcp("c", &format!("{NODE}:30000"), 5000);
        let (esp, tcp) = wire.seen();
        assert_eq!(tcp, 0, "TCP in clear text on the wire, served by t{backend}: {called:?}");
        assert_eq!(called.unwrap(), (client.to_owned(), format!("{NODE}:30000")));
        assert!(esp > 5, "{esp} packets of ESP");
    }
}

fn answers_go_back_into_a_tunnel() {
    let lab = Lab::new_serving("esp", &["t1", "t3"]);
    let (client, node) = (lab.ns("c"), lab.ns("h1"));
    must(&format!("ip -n {client} addr add {ROAD_WARRIOR}/32 dev lo"));
    must(&format!("ip -n {client} route add {NODE}/32 dev wan0 src {ROAD_WARRIOR}"));
    must(&format!("ip -n {node} route add {ROAD_WARRIOR}/32 via {CLIENT}"));
    protect(&lab, ROAD_WARRIOR, "tunnel");
    answers_are_encrypted(&lab, ROAD_WARRIOR);
}

fn answers_between_two_hosts_are_encrypted() {
    let lab = Lab::new_serving("espt", &["t1", "t3"]);
    protect(&lab, CLIENT, "transport");
    answers_are_encrypted(&lab, CLIENT);
}
