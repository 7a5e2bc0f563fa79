//! A service's VIP from a task on another node, against the task's own address on the same path, and
//! against an nftables map that does the same by DNAT over a bridge with VXLAN; then once more with
//! ten thousand services on the network.

use swarmnet_tests::harness::lab::{Lab, binaries, wait_for};
use swarmnet_tests::harness::probe::Probe;

use crate::overlay::tasks;
use crate::path::{Path, compare_first};
use crate::peers::{run_nft, static_overlay};
use crate::report::Row;

const SERVICES: usize = 10_000;
/// The address in nftables' map that stands for the server.
const NFT_VIP: &str = "10.98.0.1";

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let paths = paths(lab);
    let mut rows = compare_first(&paths, "1 service");
    rows[0].conditions.extend([
        "client on node01, server on node02, both on one CPU; one task behind the VIP".to_owned(),
        "direct: the task's own address, by the same overlay".to_owned(),
        format!("nftables: output DNAT by a map of {SERVICES} addresses, over bridge+vxlan"),
    ]);
    more_services(lab);
    rows.extend(compare_first(&paths, "10,000 services"));
    rows
}

fn paths(lab: &Lab) -> [Path<'_>; 3] {
    let (direct, peer) = (Path { name: "direct", ..tasks(lab) }, static_overlay(lab));
    load_nft_map(&peer);
    [direct.to("VIP", &lab.vip("right")), direct, peer.to("nftables", NFT_VIP)]
}

/// One element leads to the server, the others to addresses that nobody asks for.
fn load_nft_map(peer: &Path<'_>) {
    let others = (1..SERVICES).map(|n| format!("10.97.{}.{} : {}", n / 250, n % 250, peer.address));
    let elements: Vec<String> =
        std::iter::once(format!("{NFT_VIP} : {}", peer.address)).chain(others).collect();
    let script = format!(
        "table ip bench {{
        map vips {{ type ipv4_addr : ipv4_addr; elements = {{ {} }}; }}
        chain output {{
        type nat hook output priority -100;
        ip daddr 10.96.0.0/13 dnat to ip daddr map @vips
        }}
        }}
",
        elements.join(", ")
    );
    run_nft(&peer.client, &script);
    // The address has to be routed before its DNAT is looked at.
    peer.client.sh(&format!("ip route add 10.96.0.0/13 via {} dev eth0 onlink", peer.address));
}

/// Creates services without tasks until there are so many; each has a VIP on the network.
pub(crate) fn more_services(lab: &Lab) {
    let network = lab.docker("network inspect bench --format {{.Id}}");
    let count = (SERVICES - 2).to_string();
    let mut probe = Probe::start(lab, "master", &["create", &count, network.trim()]);
    probe.go();
    let (created, _) = probe.finding();
    assert_eq!(created, count);
    let swarmnet = binaries().join("swarmnet").to_string_lossy().into_owned();
    wait_for("all VIPs on the client's node", || {
        let lb = lab.on("node01", &[&swarmnet, "debug", "lb", "-o", "json"]).stdout;
        lb.matches("bench-vip-").count() >= SERVICES - 2
    });
}
