//! Pure: decides whether a joining node needs encryption, and whether the swarm can provide it.
//!
//! Such a node never talks in clear text. If it joined without a working tunnel, its containers would be cut off.

use std::net::IpAddr;

use swarmnet_model::feature::Feature;
use swarmnet_model::labels::network_modes::EncryptionMode;
use swarmnet_model::name::short_list;
use swarmnet_model::{Node, NodeState, Tables};
use swarmnet_proto::v1::EncryptionNeed;

/// Content of the datagrams with which the leader tests the encryption port of a joining node.
pub const PORT_TEST_DATAGRAM: &[u8] = b"swarmnet join";

/// Facts about a node that asks to join.
#[derive(Clone, Copy, Debug)]
pub(super) struct Joiner {
    pub(super) addr: IpAddr,
    pub(super) data_path_addr: IpAddr,
    /// `None` for the previous release.
    pub(super) encryption_port: Option<u16>,
    /// True if the node has found WireGuard, and has received the datagrams at its port.
    pub(super) can_encrypt: bool,
}

/// Answer to a node that asks to join.
#[derive(Debug, PartialEq)]
pub(super) enum Admission {
    Granted,
    /// The node runs the previous release, which understands only an error.
    TooOld {
        refusal: String,
    },
    /// Other nodes cannot encrypt. The joining node writes the refusal, so that it can add its own obstacle.
    Blocked(EncryptionNeed),
    /// The node has yet to check its kernel, and to receive datagrams at this port.
    Untested {
        need: EncryptionNeed,
        port: u16,
    },
}

/// Decides on a join. Nodes that are down do not count, and neither does an earlier node of the same host.
pub(super) fn decide(tables: &Tables, joiner: Joiner) -> Admission {
    let mode = tables.encryption_mode();
    let is_peer = |node: &Node| {
        node.status.state != NodeState::Down
            && !is_same_host(node, joiner)
            && mode.applies_between(joiner.data_path_addr, node.data_path_addr())
    };
    let nodes = tables.nodes.values().map(|node| &**node);
    let peers: Vec<&Node> = nodes.filter(|node| is_peer(node)).collect();
    let Some(first_peer) = peers.first() else { return Admission::Granted };
    let need =
        EncryptionNeed { reason: reason(mode, joiner, first_peer), obstacle: obstacle(&peers) };
    let Some(port) = joiner.encryption_port else {
        let own = "The swarmnet on this node is too old: install the managers' release.";
        return Admission::TooOld { refusal: encryption_refusal(&need, Some(own)) };
    };
    if need.obstacle.is_some() {
        Admission::Blocked(need)
    } else if joiner.can_encrypt {
        Admission::Granted
    } else {
        Admission::Untested { need, port }
    }
}

/// Returns the error of `docker swarm join`. `own_obstacle` is a sentence about the joining node, with its remedy.
pub fn encryption_refusal(need: &EncryptionNeed, own_obstacle: Option<&str>) -> String {
    let obstacles = Vec::from_iter(own_obstacle.into_iter().chain(need.obstacle.as_deref()));
    format!(
        "this node cannot join without encryption, because {}. {} To join without it, as on a LAN with public \
         addresses, run `swarmnet settings set network.encryption never` on a manager.",
        need.reason,
        obstacles.join(" ")
    )
}

fn is_same_host(node: &Node, joiner: Joiner) -> bool {
    node.status.addr == joiner.addr || node.data_path_addr() == joiner.data_path_addr
}

fn reason(mode: EncryptionMode, joiner: Joiner, peer: &Node) -> String {
    if mode == EncryptionMode::Always {
        "the setting network.encryption is `always`".to_owned()
    } else if mode.applies_to(joiner.data_path_addr) {
        format!("its address {} is public", joiner.data_path_addr)
    } else {
        format!("the address {} of node {} is public", peer.data_path_addr(), peer.hostname())
    }
}

/// Returns a sentence about the peers that cannot encrypt, with the remedy.
fn obstacle(peers: &[&Node]) -> Option<String> {
    let unable = Vec::from_iter(peers.iter().filter_map(|peer| {
        let cause = match peer.supports(Feature::EncryptedNodes) {
            true => peer.encryption_blocker()?,
            false => "its swarmnet is too old",
        };
        Some(format!("{} ({cause})", peer.hostname()))
    }));
    let remedy = match peers.iter().all(|peer| peer.supports(Feature::EncryptedNodes)) {
        true => "run `swarmnet check-config` there",
        false => "upgrade swarmnet and run `swarmnet check-config` there",
    };
    (!unable.is_empty()).then(|| format!("{} cannot encrypt: {remedy}.", short_list(&unable)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::labels::ENCRYPTION;

    use super::*;
    use crate::world::World;

    const PUBLIC_MANAGER: &str = "node a manager data-path=203.0.113.1 key=1";

    fn joiner(data_path_addr: &str) -> Joiner {
        Joiner {
            addr: [10, 20, 20, 99].into(),
            data_path_addr: data_path_addr.parse().unwrap(),
            encryption_port: Some(7946),
            can_encrypt: false,
        }
    }

    fn decide_in(nodes: &str, joiner: Joiner) -> Admission {
        decide(&World::given(nodes).tables, joiner)
    }

    fn untested(reason: &str) -> Admission {
        let need = EncryptionNeed { reason: reason.to_owned(), obstacle: None };
        Admission::Untested { need, port: 7946 }
    }

    #[test]
    fn private_nodes_join_without_a_test_whatever_their_release() {
        let old = Joiner { encryption_port: None, ..joiner("10.0.0.9") };
        for joiner in [joiner("10.0.0.9"), old] {
            assert_eq!(decide_in("node a key=unable\nnode b level=38", joiner), Admission::Granted);
        }
    }

    #[test]
    fn a_public_address_at_either_end_needs_the_test_first() {
        for (nodes, address, reason) in [
            ("node a", "203.0.113.9", "its address 203.0.113.9 is public"),
            (PUBLIC_MANAGER, "10.0.0.9", "the address 203.0.113.1 of node a is public"),
        ] {
            assert_eq!(decide_in(nodes, joiner(address)), untested(reason));
            let tested = Joiner { can_encrypt: true, ..joiner(address) };
            assert_eq!(decide_in(nodes, tested), Admission::Granted);
        }
    }

    #[test]
    fn the_setting_overrides_the_addresses() {
        for (setting, address, expected) in [
            ("never", "203.0.113.9", Admission::Granted),
            ("always", "10.0.0.9", untested("the setting network.encryption is `always`")),
        ] {
            let mut tables = World::given("node a").tables;
            let labels = &mut Arc::make_mut(tables.cluster.as_mut().unwrap()).spec.labels;
            labels.extend([(ENCRYPTION.name.to_owned(), setting.to_owned())]);
            assert_eq!(decide(&tables, joiner(address)), expected);
        }
    }

    #[test]
    fn nodes_that_are_down_or_of_the_same_host_do_not_count() {
        let nodes = "node a data-path=203.0.113.1 key=unable";
        assert_eq!(decide_in(&format!("{nodes} down"), joiner("10.0.0.9")), Admission::Granted);
        assert_eq!(decide_in(nodes, joiner("203.0.113.1")), Admission::Granted);
        let same_address = Joiner { addr: [10, 20, 20, 1].into(), ..joiner("10.0.0.9") };
        assert_eq!(decide_in(nodes, same_address), Admission::Granted);
    }

    #[test]
    fn only_the_peers_of_encrypted_pairs_can_block_a_join() {
        let nodes = format!("{PUBLIC_MANAGER}\nnode b key=unable\nnode c level=38");
        let tested = |address| Joiner { can_encrypt: true, ..joiner(address) };
        assert_eq!(decide_in(&nodes, tested("10.0.0.9")), Admission::Granted);
        let Admission::Blocked(need) = decide_in(&nodes, tested("203.0.113.9")) else { panic!() };
        assert_eq!(
            encryption_refusal(&need, Some("Own obstacle.")),
            "this node cannot join without encryption, because its address 203.0.113.9 is public. Own obstacle. \
             b (its kernel has no WireGuard), c (its swarmnet is too old) cannot encrypt: upgrade swarmnet and run \
             `swarmnet check-config` there. To join without it, as on a LAN with public addresses, run \
             `swarmnet settings set network.encryption never` on a manager."
        );
    }

    #[test]
    fn the_previous_release_is_refused_where_it_would_need_encryption() {
        let old = Joiner { encryption_port: None, ..joiner("10.0.0.9") };
        let Admission::TooOld { refusal } = decide_in(PUBLIC_MANAGER, old) else { panic!() };
        assert!(refusal.contains("is public. The swarmnet on this node is too old"), "{refusal}");
    }
}
