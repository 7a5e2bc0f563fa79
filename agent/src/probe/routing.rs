//! Direct routing in the connectivity test: the way to each peer, and the recent traffic that takes
//! another way. A filter may treat the addresses and ports of tasks differently from the test's.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use swarmnet_ebpf::abi::{DirectKey, DirectPath, VNI_MESH_FWD, VNI_MESH_RET, VNI_PROBE};
use swarmnet_ebpf::map::{DirectPaths, Maps};
use swarmnet_ebpf::probe::now_ns;
use swarmnet_model::NodeId;
use swarmnet_model::diagnostics::routing::{
    Cause, EXCEPTIONS_PER_PATH_MAX, ExceptionFound, Obstacle, RoutingFound,
};
use swarmnet_model::view::Peer;

use super::direct::{self, CLIENT_PORT, Destination, Sample};

/// Ends of the sample for a pair of nodes: addresses for documentation, which need no task.
const CLIENT: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 253), CLIENT_PORT);
const SERVER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 254), 80);
/// Time for which traffic counts as recent.
const RECENT: Duration = Duration::from_secs(5);

/// Tests the way to each peer; blocks like [`direct::obstacles`]. Empty if direct routing is off.
pub(crate) fn test(maps: &Maps, peers: &[Peer]) -> Vec<RoutingFound> {
    let with_sample = |peer: &Peer| {
        let node = Destination::find(maps, peer.addr)?;
        Some((peer.node_id.clone(), Sample { node, vni: VNI_PROBE, from: CLIENT, to: SERVER }))
    };
    let (ids, samples): (Vec<_>, Vec<_>) = peers.iter().filter_map(with_sample).unzip();
    if samples.is_empty() {
        return Vec::new();
    }
    let obstacles = direct::obstacles(maps, &samples);
    // The clock is read first, so that no path expires while the map is being read.
    let now_ns = now_ns();
    let paths = paths_of_traffic(maps);
    let mut found = Vec::new();
    for ((to, sample), obstacle) in ids.into_iter().zip(samples).zip(obstacles) {
        let paths = paths.get(&sample.node.index).map_or(&[][..], Vec::as_slice);
        found.push(with_exceptions(to, obstacle, paths, now_ns));
    }
    found
}

/// Returns the paths of real traffic, by the index of their node.
fn paths_of_traffic(maps: &Maps) -> BTreeMap<u16, Vec<(DirectKey, DirectPath)>> {
    let mut by_node: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let scanned = maps.scan::<DirectPaths>(|key, path| {
        if key.vni != VNI_PROBE {
            by_node.entry(key.node).or_default().push((key, path));
        }
    });
    if let Err(error) = scanned {
        tracing::warn!(%error, "cannot read the direct paths; the test omits the traffic of tasks");
    }
    by_node
}

/// Adds the traffic that contradicts `obstacle`, which is the result for the pair of nodes.
fn with_exceptions(
    to: NodeId,
    obstacle: Option<Obstacle>,
    paths: &[(DirectKey, DirectPath)],
    now_ns: u64,
) -> RoutingFound {
    // Every other obstacle holds for all traffic.
    let cause = obstacle.map(|obstacle| obstacle.cause);
    let is_filtered =
        matches!(cause, Some(Cause::FramesLost | Cause::FramesFiltered | Cause::FramesRewritten));
    let mut by_traffic = BTreeMap::new();
    for (key, path) in paths {
        if obstacle.is_none() && path.has_failed_within(RECENT, now_ns) {
            by_traffic.insert(traffic(key), Some(direct::obstacle_of(path)));
        } else if is_filtered && path.is_valid(now_ns) {
            by_traffic.insert(traffic(key), None);
        }
    }
    let unlisted = by_traffic.len().saturating_sub(EXCEPTIONS_PER_PATH_MAX);
    let listed = by_traffic.into_iter().take(EXCEPTIONS_PER_PATH_MAX);
    let exceptions = listed.map(|(traffic, obstacle)| ExceptionFound { traffic, obstacle });
    RoutingFound { to, obstacle, exceptions: exceptions.collect(), unlisted }
}

/// Describes the packets of a path.
fn traffic(key: &DirectKey) -> String {
    let packets = match key.port.port() {
        0 => "TCP on high ports".to_owned(),
        port => format!("TCP port {port}"),
    };
    let task = key.task_address();
    match key.vni {
        VNI_MESH_FWD => format!("{packets} from clients to {task}"),
        VNI_MESH_RET => format!("{packets} from {task} to clients"),
        _ => format!("{packets} to {task}"),
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::{DIRECT_NOT_DELIVERED, DIRECT_PROVEN};

    use super::*;

    const OVERLAY: u32 = 4_097;
    const NOW: u64 = 100_000_000_000;
    const LOST: Obstacle = Obstacle::local(Cause::FramesFiltered);

    fn key(vni: u32, port: u16) -> DirectKey {
        let task = SocketAddrV4::new(Ipv4Addr::new(10, 0, 1, 5), port);
        let (from, to) = if vni == VNI_MESH_RET { (task, CLIENT) } else { (CLIENT, task) };
        DirectKey::of_tcp(3, vni, from, to)
    }

    fn failed(port: u16) -> (DirectKey, DirectPath) {
        let result = DIRECT_NOT_DELIVERED;
        (key(OVERLAY, port), DirectPath { next_probe_ns: NOW, result, ..DirectPath::default() })
    }

    fn proven(port: u16) -> (DirectKey, DirectPath) {
        let (key, path) = failed(port);
        (key, DirectPath { valid_until_ns: NOW + 1, result: DIRECT_PROVEN, ..path })
    }

    fn found(obstacle: Option<Obstacle>, paths: &[(DirectKey, DirectPath)]) -> RoutingFound {
        with_exceptions(NodeId::from_text("b"), obstacle, paths, NOW)
    }

    #[test]
    fn traffic_is_named_by_port_and_task() {
        assert_eq!(traffic(&key(OVERLAY, 40_000)), "TCP on high ports to 10.0.1.5");
        assert_eq!(traffic(&key(VNI_MESH_FWD, 80)), "TCP port 80 from clients to 10.0.1.5");
        assert_eq!(traffic(&key(VNI_MESH_RET, 80)), "TCP port 80 from 10.0.1.5 to clients");
    }

    #[test]
    fn only_traffic_that_contradicts_the_pair_is_listed() {
        let paths = [failed(25), proven(80)];
        let exception =
            |traffic: &str, obstacle| [ExceptionFound { traffic: traffic.to_owned(), obstacle }];
        let in_tunnel = exception("TCP port 25 to 10.0.1.5", Some(LOST));
        assert_eq!(found(None, &paths).exceptions, in_tunnel);
        let direct = exception("TCP port 80 to 10.0.1.5", None);
        assert_eq!(found(Some(LOST), &paths).exceptions, direct);
        assert_eq!(found(Some(Obstacle::local(Cause::Ipsec)), &paths).exceptions, []);
    }

    #[test]
    fn further_exceptions_are_counted() {
        let paths: Vec<_> = (1..=10).map(failed).collect();
        let found = found(None, &paths);
        assert_eq!((found.exceptions.len(), found.unlisted), (3, 7));
    }
}
