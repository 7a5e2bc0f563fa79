//! Finds out whether TCP traffic to another node would be direct, and if not, why.
//!
//! The agent's obstacles are in map `nodes`. Everything else is decided by the programs' own probe
//! (`ebpf/bpf/lib/direct/probe.h`), which a sample starts just as bulk data does. A sample does not wait for
//! the pause after failed probes, and its proof ends that pause.

use std::io;
use std::net::{IpAddr, SocketAddrV4};
use std::thread::sleep;
use std::time::Duration;

use swarmnet_ebpf::abi::{self, Be32, DirectKey, DirectPath, Node};
use swarmnet_ebpf::alias::node_alias;
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::{DirectPaths, Maps, Nodes, Peers};
use swarmnet_ebpf::probe::now_ns;
use swarmnet_model::diagnostics::routing::{Cause, Obstacle};
use swarmnet_model::node::host_network::is_public;

use super::segment::empty_ack;

/// Pauses after each sample, in milliseconds. A late answer to an earlier sample counts, too.
const PAUSES_MS: [u64; 6] = [20, 40, 80, 160, 320, 640];
/// Port of the client in a sample; it is higher than the servers' ports, like that of a real client.
pub(crate) const CLIENT_PORT: u16 = 60_999;
const UNTESTED: Obstacle = Obstacle::local(Cause::Untested);

/// Other node, as the maps know it while direct routing is on or all traffic with that node is encrypted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Destination {
    pub(super) index: u16,
    entry: Node,
}

impl Destination {
    /// Returns `None` if direct routing is off, or the maps do not have a node with this address.
    pub(crate) fn find(maps: &Maps, addr: IpAddr) -> Option<Self> {
        let peer = maps.get::<Peers>(&Be32::new(node_alias(addr))).ok()??;
        let entry = maps.get::<Nodes>(&peer.node).ok()??;
        let index = u16::try_from(peer.node).ok()?;
        let is_off = entry.direct == 0 && entry.obstacle == abi::OBSTACLE_SETTING;
        (!is_off).then_some(Self { index, entry })
    }

    /// True if all traffic to this node is encrypted.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.entry.encryption != abi::ENCRYPTION_OFF
    }

    /// Returns the reason why the agent allows no direct frames to this node.
    fn obstacle(&self) -> Option<Obstacle> {
        (self.entry.direct == 0).then(|| match self.entry.obstacle {
            abi::OBSTACLE_IPV6 => Obstacle::local(Cause::Ipv6),
            abi::OBSTACLE_NAT => Obstacle::local(Cause::Nat),
            abi::OBSTACLE_NO_ETHERNET => Obstacle::local(Cause::NoEthernet),
            abi::OBSTACLE_IPSEC => Obstacle::local(Cause::Ipsec),
            abi::OBSTACLE_KERNEL_ENCAPSULATION => Obstacle::local(Cause::KernelEncapsulation),
            abi::OBSTACLE_BOND => Obstacle::local(Cause::Bond),
            abi::OBSTACLE_ENCRYPTED => Obstacle::local(Cause::Encrypted),
            abi::OBSTACLE_PUBLIC_NODE => Obstacle {
                cause: Cause::PublicNode,
                is_remote: is_public(self.entry.addr.addr().into()),
            },
            abi::OBSTACLE_TUNNEL_OFFLOAD => Obstacle::local(Cause::TunnelOffload),
            _ => Obstacle::local(Cause::NotAllowed),
        })
    }
}

/// TCP segment that stands for the traffic in question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) node: Destination,
    pub(crate) vni: u32,
    pub(crate) from: SocketAddrV4,
    pub(crate) to: SocketAddrV4,
}

/// Test of one sample.
struct SampleTest {
    sample: Sample,
    obstacle: Option<Obstacle>,
    /// True if another probe would not change the result.
    is_settled: bool,
}

/// Returns the obstacle of each sample, or `None` if its path is direct. Tests all samples at the
/// same time, and blocks for up to 1.3 seconds.
pub(crate) fn obstacles(maps: &Maps, samples: &[Sample]) -> Vec<Option<Obstacle>> {
    let mut tests: Vec<_> = samples.iter().copied().map(SampleTest::new).collect();
    if tests.iter().any(|test| !test.is_settled)
        && let Err(error) = probe(maps, &mut tests)
    {
        tracing::warn!(%error, "cannot probe direct paths; their way is reported as unknown");
        for test in tests.iter_mut().filter(|test| !test.is_settled) {
            test.obstacle = Some(UNTESTED);
        }
    }
    tests.into_iter().map(|test| test.obstacle).collect()
}

fn probe(maps: &Maps, tests: &mut [SampleTest]) -> io::Result<()> {
    let injector = Injector::open()?;
    // A frame through the tunnel makes both kernels resolve the other's MAC address.
    for test in tests.iter().filter(|test| !test.is_settled) {
        injector.probe(maps, test.sample.node.entry.addr.addr().into())?;
    }
    let began_ns = now_ns();
    for pause_ms in PAUSES_MS {
        let open_tests: Vec<_> = tests.iter_mut().filter(|test| !test.is_settled).collect();
        if open_tests.is_empty() {
            break;
        }
        for test in &open_tests {
            let Sample { node, vni, from, to } = test.sample;
            let packet = empty_ack(from.into(), to.into());
            injector.probe_direct(maps, node.index.into(), vni, &packet)?;
        }
        sleep(Duration::from_millis(pause_ms));
        for test in open_tests {
            let Sample { node, vni, from, to } = test.sample;
            let key = DirectKey::of_tcp(node.index, vni, from, to);
            if let Some(path) = maps.get::<DirectPaths>(&key).map_err(io::Error::other)? {
                test.judge(&path, began_ns);
            }
        }
    }
    Ok(())
}

impl SampleTest {
    fn new(sample: Sample) -> Self {
        let known = sample.node.obstacle();
        Self { sample, obstacle: known.or(Some(UNTESTED)), is_settled: known.is_some() }
    }

    fn judge(&mut self, path: &DirectPath, began_ns: u64) {
        self.obstacle = (!path.is_proven_since(began_ns)).then(|| obstacle_of(path));
        self.is_settled = self.obstacle.is_none_or(|obstacle| {
            !matches!(
                obstacle.cause,
                Cause::FramesLost | Cause::FramesFiltered | Cause::NoNeighbor | Cause::Untested
            )
        });
    }
}

/// Returns the reason why the last probe has not proven a path.
pub(super) fn obstacle_of(path: &DirectPath) -> Obstacle {
    let cause = match path.result {
        abi::DIRECT_NOT_RECEIVED => return Obstacle::local(Cause::FramesLost),
        abi::DIRECT_NOT_DELIVERED => return Obstacle::local(Cause::FramesFiltered),
        // The programs have not seen the new sample yet.
        abi::DIRECT_PROVEN => return UNTESTED,
        abi::DIRECT_OFF => Cause::NotAllowed,
        abi::DIRECT_OTHER_SEGMENT => Cause::OtherSegment,
        abi::DIRECT_NO_NEIGHBOR => Cause::NoNeighbor,
        abi::DIRECT_GATEWAY => Cause::Gateway,
        abi::DIRECT_AMBIGUOUS => Cause::AmbiguousAddress,
        abi::DIRECT_NO_TASK => Cause::UnknownAddress,
        abi::DIRECT_FULL => Cause::TableFull,
        abi::DIRECT_REWRITTEN => Cause::FramesRewritten,
        abi::DIRECT_PUBLIC => Cause::PublicAddress,
        _ => Cause::Other,
    };
    Obstacle { cause, is_remote: path.is_remote_result != 0 }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use swarmnet_ebpf::memory::MemoryMaps;

    use super::*;

    const ADDR: Ipv4Addr = Ipv4Addr::new(10, 20, 20, 110);
    const SECOND: u64 = 1_000_000_000;

    fn maps_with(entry: Node) -> Maps {
        let maps = MemoryMaps::new().maps();
        maps.set::<Peers>(&Be32::new(ADDR), &abi::Peer { node: 3, ipv6: 0 }).unwrap();
        maps.set::<Nodes>(&3, &entry).unwrap();
        maps
    }

    fn sample(maps: &Maps) -> Sample {
        let node = Destination::find(maps, ADDR.into()).unwrap();
        let end = SocketAddrV4::new(ADDR, 80);
        Sample { node, vni: abi::VNI_PROBE, from: end, to: end }
    }

    #[test]
    fn without_the_setting_there_is_nothing_to_test() {
        assert!(Destination::find(&maps_with(Node::default()), ADDR.into()).is_none());
    }

    #[test]
    fn an_obstacle_of_the_agent_needs_no_probe() {
        let maps = maps_with(Node { obstacle: abi::OBSTACLE_NAT, ..Node::default() });
        let expected = Obstacle::local(Cause::Nat);
        assert_eq!(obstacles(&maps, &[sample(&maps)]), [Some(expected)]);
    }

    #[test]
    fn a_public_address_is_an_obstacle_of_the_node_that_has_it() {
        let obstacle = |addr| {
            let addr = Be32::new(addr);
            let entry = Node { addr, obstacle: abi::OBSTACLE_PUBLIC_NODE, ..Node::default() };
            Destination { index: 3, entry }.obstacle()
        };
        assert_eq!(obstacle(ADDR), Some(Obstacle::local(Cause::PublicNode)));
        let public = Ipv4Addr::new(203, 0, 113, 1);
        assert_eq!(obstacle(public), Some(Obstacle::remote(Cause::PublicNode)));
    }

    #[test]
    fn a_proof_or_a_refusal_ends_the_test_and_silence_does_not() {
        let maps = maps_with(Node { direct: 2, ..Node::default() });
        let judged = |result, is_remote_result, valid_until_ns| {
            let mut test = SampleTest::new(sample(&maps));
            let path =
                DirectPath { valid_until_ns, result, is_remote_result, ..DirectPath::default() };
            test.judge(&path, 10 * SECOND);
            (test.obstacle, test.is_settled)
        };
        assert_eq!(judged(abi::DIRECT_PROVEN, 0, 12 * SECOND), (None, true));
        assert_eq!(judged(abi::DIRECT_PROVEN, 0, 11 * SECOND), (Some(UNTESTED), false));
        let gateway = Obstacle::remote(Cause::Gateway);
        assert_eq!(judged(abi::DIRECT_GATEWAY, 1, 0), (Some(gateway), true));
        let lost = Obstacle::local(Cause::FramesFiltered);
        assert_eq!(judged(abi::DIRECT_NOT_DELIVERED, 0, 0), (Some(lost), false));
        let unresolved = Obstacle::local(Cause::NoNeighbor);
        assert_eq!(judged(abi::DIRECT_NO_NEIGHBOR, 0, 0), (Some(unresolved), false));
    }
}
