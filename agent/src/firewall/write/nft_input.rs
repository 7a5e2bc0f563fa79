//! Pure: the nft rules that let the host's input rules decide on the new clients of published ports.
//!
//! ```text
//!   uplink ─► prerouting ─► the operator's input rules ─► `after_input` ─► lo ─► uplink ─► fast path, or DNAT
//! ```
//!
//! Only `dup` leads out of the input hook. The original packet is dropped before conntrack has stored its connection,
//! so the copy is a first packet again. `ebpf/bpf/lib/input_rules.h` has the other half.

use std::net::IpAddr;

use swarmnet_ebpf::abi::PASSED_INPUT_MARK;

use super::nft_ports::PortRules;
use super::nft_table::Chain;
use crate::netlink::family::Family;

/// Chain that exists while the input rules decide.
pub const AFTER_INPUT_CHAIN: &str = "after_input";
/// First rule of the chains that send a client to the mesh.
pub(super) const INPUT_RULES_FIRST: &str = "jump before_input";
/// Priority of a packet that has passed the input rules. The operator's rules may overwrite its mark.
const PASSED: &str = "7377:6e69";
/// Priority of a packet whose floating address has been replaced.
const FLOATING: &str = "7377:6e66";

/// Match for the devices to which no packet can return: InfiniBand, ip6tnl and ip6gre.
const WITHOUT_PROGRAM: &str = "meta iiftype { 32, 769, 823 }";

/// Inputs of the rules for one IP version.
#[derive(Clone, Copy)]
pub(super) struct InputRules<'a> {
    pub(super) ports: PortRules<'a>,
    /// Match for the packets from bridges of the engine.
    pub(super) of_containers: &'a str,
    /// Addresses of the host with their interfaces; empty if the swarm has no floating address.
    pub(super) stand_ins: &'a [(IpAddr, String)],
}

impl InputRules<'_> {
    pub(super) fn chains(self) -> [Chain; 4] {
        [
            Chain {
                name: "passed_input",
                hook: "type filter hook prerouting priority -450",
                rules: vec![format!(
                    "meta mark {PASSED_INPUT_MARK:#x} meta mark set 0 meta priority set {PASSED}"
                )],
            },
            Chain { name: "before_input", hook: "", rules: self.diversion() },
            Chain {
                name: AFTER_INPUT_CHAIN,
                // This comes after all rules of the operator.
                hook: "type filter hook input priority 1000",
                rules: self.selection(),
            },
            Chain { name: "accepted_clients", hook: "", rules: self.way_back() },
        ]
    }

    /// Returns rules with a verdict for the packets that need no check, or have had it. A packet out of IPsec would
    /// lose that origin on its way back, and fail the kernel's policy.
    fn exemptions(self, verdict: &str) -> Vec<String> {
        let passed = format!("meta priority {PASSED}");
        let ipsec = self.ports.has_ipsec.then_some("meta ipsec exists");
        let matches = [
            &passed,
            "iifname \"swg*\"",
            "iifname \"swn-host\"",
            self.of_containers,
            WITHOUT_PROGRAM,
        ];
        matches.into_iter().chain(ipsec).map(|packets| format!("{packets} {verdict}")).collect()
    }

    /// Returns the rules that leave a new client to the host. No interface has a floating address, so it is replaced.
    /// DNAT would not do, because firewalld accepts all translated connections.
    fn diversion(self) -> Vec<String> {
        let family = self.ports.family;
        let replace = |address: &IpAddr| {
            let ip = family.name();
            format!("fib daddr type != local meta priority set {FLOATING} {ip} daddr set {address}")
        };
        let stand_ins = self.stand_ins.iter().filter(|(address, _)| Family::of(*address) == family);
        let mut rules = vec!["ct state != new return".to_owned()];
        rules.extend(self.exemptions("return"));
        rules.extend(
            stand_ins.clone().map(|(address, device)| {
                format!("iifname \"{device}\" {} accept", replace(address))
            }),
        );
        rules.extend(stand_ins.take(1).map(|(address, _)| replace(address)));
        rules.push("accept".to_owned());
        rules
    }

    fn selection(self) -> Vec<String> {
        let mut rules = vec![
            "ct state != new accept".to_owned(),
            "iifname \"lo\" accept".to_owned(),
            format!("meta priority {FLOATING} goto accepted_clients"),
        ];
        if self.ports.family == Family::Ipv6 {
            // A program that listens by IPv6 had the port first, and keeps its clients.
            rules.push("socket transparent 0 accept".to_owned());
        }
        rules.extend(self.ports.for_clients("meta pkttype host", "goto accepted_clients"));
        rules
    }

    /// Returns the rules that send a client's packet to `lo` as it has arrived.
    fn way_back(self) -> Vec<String> {
        let family = self.ports.family;
        let ip = family.name();
        // The host's stack refuses IPv6 clients outside an allow list.
        let mut rules = self.exemptions(family.pick("drop", "accept"));
        rules.push(format!("{ip} daddr set ct original {ip} daddr"));
        if self.ports.has_redirects {
            let port = "dport set ct original proto-dst";
            rules.extend([
                format!("meta l4proto tcp tcp {port}"),
                format!("udp checksum != 0 udp {port}"),
                // Older versions of nft would adjust a missing checksum.
                format!("udp checksum 0 udp {port} udp checksum set 0"),
            ]);
        }
        // Each copy has one hop less, so a packet ends even if another program removes its mark every time.
        let has_hops = family.pick("ip ttl > 1", "ip6 hoplimit > 1");
        let loopback = family.pick("127.0.0.1", "::1");
        rules.push(format!(
            "{has_hops} meta mark set {PASSED_INPUT_MARK:#x} dup to {loopback} device \"lo\""
        ));
        rules.push("drop".to_owned());
        rules
    }
}
