//! Outer packets that the programs write, beside those of the VXLAN device.

use swarmnet_ebpf::abi::{Be16, ConfValue};
use swarmnet_ebpf::map::Conf;

use crate::lab::{Lab, NODES, must};
use crate::pitfalls::serving;
use crate::silence::without_probes;

/// Enough for trains of segments, and quick on an emulated machine.
pub(crate) const BYTES: usize = 300_000;

/// Returns a lab whose hosts know each other's MAC, and the first host's count of frames through its
/// VXLAN device.
fn acquainted(tag: &str) -> (Lab, u64) {
    let lab = without_probes(serving(tag));
    lab.serve_by(&[3]);
    assert!(lab.ping("t1", "10.0.1.5"));
    let sent = sent_by_vxlan(&lab);
    (lab, sent)
}

fn sent_by_vxlan(lab: &Lab) -> u64 {
    lab.hosts[0].vxlan_count("tx_packets")
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_kernel_of_another_node_accepts_outer_packets_of_the_programs() {
    let (lab, before) = acquainted("encap");
    let maps = lab.hosts[1].maps();
    let conf = maps.get::<Conf>(&0).unwrap().unwrap();
    maps.set::<Conf>(&0, &ConfValue { vxlan_port: Be16::new(0), ..conf }).unwrap();
    // Without offloads, the kernel cuts the segments and finishes their checksums.
    for offloads in ["tx on", "tx off"] {
        must(&format!("ip netns exec {} ethtool -K wan0 {offloads}", lab.ns("h1")));
        for (from, to) in
            [("t1", "10.0.1.5:80"), ("t1", "10.0.1.2:80"), ("c", "10.20.20.100:30000")]
        {
            lab.tcp(from, to, BYTES).unwrap();
            lab.udp(from, to, 1422).unwrap();
        }
    }
    assert_eq!(sent_by_vxlan(&lab), before);
    lab.udp("c", "10.20.20.100:30000", 1423).unwrap();
    assert!(sent_by_vxlan(&lab) > before, "only the host's stack makes fragments");
}

#[test]
#[ignore = "needs root; run by make test"]
fn outer_packets_follow_routes_and_rules_without_an_agent() {
    let (lab, _) = acquainted("rules");
    let ip = |line: &str| must(&format!("ip -n {} {line}", lab.ns("h1")));
    let in_router = |line: &str| must(&format!("ip netns exec {} {line}", lab.ns("c")));
    let [own, other] = NODES;
    in_router("sysctl -qw net.ipv4.ip_forward=0 net.ipv4.conf.all.send_redirects=0");
    in_router("sysctl -qw net.ipv4.conf.wan0.send_redirects=0");
    ip(&format!("route add {other} via 10.20.20.50 table 7"));
    ip(&format!("rule add from {own} table 7"));
    assert!(!lab.ping("t1", "10.0.1.5"), "the router does not forward yet");
    in_router("sysctl -qw net.ipv4.ip_forward=1");
    let before = sent_by_vxlan(&lab);
    lab.tcp("t1", "10.0.1.5:80", BYTES).unwrap();
    assert_eq!(sent_by_vxlan(&lab), before);
}
