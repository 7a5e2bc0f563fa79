//! Replies of the mesh that reach the entry node as GSO packets, on their way to the client.

use swarmnet_ebpf::features::can_clear_tunnel_marks;

use crate::encap::BYTES;
use crate::lab::{Lab, must, output};
use crate::silence::without_probes;

/// MTU of the client. A longer packet consists of several segments.
const MTU: u32 = 1500;

fn set_offloads(lab: &Lab, name: &str, device: &str, settings: &str) {
    must(&format!("ip netns exec {} ethtool -K {device} {settings}", lab.ns(name)));
}

/// Returns a lab in which a task of the second host serves the published port.
fn with_remote_backend(tag: &str) -> Lab {
    let lab = without_probes(Lab::new_serving(tag, &["t3"]));
    lab.serve_by(&[3]);
    lab
}

/// Returns the number of GSO packets that the client receives during `work`.
fn gso_packets_at_client(lab: &Lab, work: impl FnOnce()) -> u64 {
    let nft = format!("ip netns exec {} nft", lab.ns("c"));
    must(&format!("{nft} add table ip gso"));
    must(&format!("{nft} add chain ip gso input {{ type filter hook input priority 0; }}"));
    must(&format!("{nft} add rule ip gso input meta length > {MTU} counter"));
    work();
    let (_, rules) = output(&format!("{nft} list table ip gso"));
    let mut words = rules.split_whitespace().skip_while(|word| *word != "packets");
    words.nth(1).expect(&rules).parse().unwrap()
}

/// Downloads through the first host, and checks the path of the replies and their marks.
fn check_download(lab: &Lab) {
    // The entry node's uplink now takes a GSO packet only if it has no tunnel marks. The kernel
    // segments the others, and the client does not merge the segments again.
    let without_tunnels = "tx-udp_tnl-segmentation off tx-udp_tnl-csum-segmentation off";
    set_offloads(lab, "h1", "wan0", without_tunnels);
    set_offloads(lab, "c", "wan0", "gro off");

    let merged = gso_packets_at_client(lab, || {
        lab.tcp("c", "10.20.20.100:30000", BYTES).unwrap();
    });

    assert!(merged > 0, "no GSO packet left the entry node without tunnel marks");
    let through_vxlan = lab.hosts[0].vxlan_count("rx_packets");
    if can_clear_tunnel_marks().unwrap() {
        assert_eq!(through_vxlan, 0, "single segments can overtake replies that take swn-vx");
    } else {
        assert!(through_vxlan > 0, "on this kernel, only swn-vx clears the tunnel marks");
    }
    assert_eq!(lab.hosts[1].vxlan_count("rx_packets"), 0, "requests never take swn-vx");
}

#[test]
#[ignore = "needs root; run by make test"]
fn gso_replies_of_the_backend_lose_their_marks_on_the_uplink_if_the_kernel_can() {
    check_download(&with_remote_backend("gso"));
}

#[test]
#[ignore = "needs root; run by make test"]
fn replies_that_gro_has_merged_lose_their_marks_on_the_uplink_if_the_kernel_can() {
    let lab = with_remote_backend("gro");
    // As with a real network card, each segment arrives in its own outer packet.
    set_offloads(&lab, "sw", "p-h1", "tx off");
    set_offloads(&lab, "h1", "wan0", "gro on");
    check_download(&lab);
}
