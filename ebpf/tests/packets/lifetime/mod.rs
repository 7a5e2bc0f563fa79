//! How long the tables keep a TCP connection. The laws: a living connection is never forgotten, a dead
//! one is gone soon after Linux would forget it, and a client that receives nothing gets no place.

mod linux;
mod node;
mod segment;
mod story;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;

use self::node::{Node, Path};
use self::segment::Side::{Client, Server};
use self::story::{Ending, SOON, Story};
use crate::model::generate::Random;

/// Connections for each path and ending.
const SEEDS: u64 = 6;

fn all_paths() -> impl Iterator<Item = Path> {
    Path::OF_FLOWS.into_iter().chain(Path::OF_POLICY)
}

/// Opens a connection, after which the client is at 101 and the server at 701.
fn connect(path: Path) -> Node {
    let node = Node::new(path);
    node.forward(Client, "S seq=100 len=0");
    node.forward(Server, "SA seq=700 ack=101 len=0");
    node.forward(Client, "A seq=101 ack=701 len=0");
    assert!(node.is_protected(), "{path:?}");
    node
}

#[test]
#[ignore = "needs root; run by make test"]
fn living_connections_stay_and_dead_ones_go_as_in_linux() {
    let mut seed = 0;
    for path in all_paths() {
        for ending in Ending::ALL {
            let node = Node::new(path);
            for _ in 0..SEEDS {
                seed += 1;
                println!("{path:?}, {ending:?}, seed {seed}");
                Story::new(&node, seed).play(ending);
                node.forget();
            }
        }
    }
}

/// The server's segments are those with which Linux answers a connection that is not established.
#[test]
#[ignore = "needs root; run by make test"]
fn a_client_that_receives_nothing_gets_no_place() {
    let mut random = Random(1);
    for path in Path::OF_FLOWS {
        let node = Node::new(path);
        for round in 0..20 {
            // Without the SYN, the connection may have begun at another entry node.
            node.forward(
                Client,
                if round % 4 == 0 { "A seq=101 ack=0" } else { "S seq=100 len=0" },
            );
            for _ in 0..8 {
                let guess = random.one(&[0, 1, 100, 101, 105, 700, 703, u32::MAX]);
                let flags = random.one(&["A", "A", "FA", "-"]);
                node.forward(Client, &format!("{flags} seq=101 ack={guess}"));
                let answer = random.one(&["SA seq=700", "A seq=701"]);
                if random.percent(50) {
                    node.forward(Server, &format!("{answer} ack=101 len=0"));
                }
                node.advance(random.one(&[0, 1]));
                assert_eq!(node.protected_entries(), 0, "{path:?}");
            }
            assert!(node.is_gone_after(CT_TCP_NEW + 1), "{path:?}");
            node.forget();
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_connection_from_another_entry_node_gets_its_place_with_the_first_exchange() {
    let request = [(Client, "A seq=101 ack=701 len=30"), (Server, "A seq=701 ack=131 len=0")];
    let push = [(Server, "A seq=701 ack=101 len=30"), (Client, "A seq=101 ack=731 len=0")];
    let keepalive = [(Server, "A seq=700 ack=101 len=0"), (Client, "A seq=101 ack=701 len=0")];
    for path in Path::OF_FLOWS {
        for exchange in [request, push, keepalive] {
            let node = Node::new(path);
            node.forward(Client, "A seq=101 ack=701 len=0");
            assert_eq!(node.protected_entries(), 0, "{path:?}");
            for (from, options) in exchange {
                node.forward(from, options);
            }
            assert!(node.is_protected(), "{path:?}: {exchange:?}");
        }
    }
}

/// As after `nc -N`, whose server computes for longer than Linux would wait.
#[test]
#[ignore = "needs root; run by make test"]
fn a_silent_half_closed_connection_continues_unless_its_place_was_needed() {
    for path in all_paths() {
        let node = connect(path);
        node.forward(Client, "FA seq=101 ack=701 len=0");
        node.forward(Server, "A seq=701 ack=102 len=0");
        // Only the entry of the sweep is left for the reply.
        node.flood();
        assert!(node.is_gone_after(600), "{path:?}");
        node.advance(600);
        node.forward(Server, "A seq=701 ack=102 len=30");
        assert!(node.is_protected(), "{path:?}");
    }
}

/// A phone stops reading, and then vanishes. The server's data and its FIN never leave the queue.
#[test]
#[ignore = "needs root; run by make test"]
fn a_connection_whose_window_probes_are_not_answered_goes() {
    let probe = "A seq=700 ack=101 len=0";
    for path in Path::OF_FLOWS {
        let node = connect(path);
        node.advance(2);
        node.forward(Server, probe);
        node.forward(Client, "A seq=101 ack=701 len=0");
        node.sweep_after(3_600);
        assert!(node.is_protected(), "{path:?}");
        node.advance(2);
        node.forward(Server, probe);
        assert!(node.is_gone_after(CT_TCP_UNACKNOWLEDGED + SOON), "{path:?}");
    }
}

/// Another connection may take the slot in `policy_recent` as soon as both FINs have passed.
#[test]
#[ignore = "needs root; run by make test"]
fn the_last_ack_of_a_forgotten_connection_gets_no_place() {
    for path in Path::OF_POLICY {
        let node = connect(path);
        node.forward(Server, "FA seq=701 ack=101 len=0");
        node.forward(Client, "FA seq=101 ack=702 len=0");
        node.clear::<PolicyCt>();
        node.forward(Server, "A seq=702 ack=102 len=0");
        assert_eq!(node.world.maps.count(MapId::PolicyOpen).unwrap(), 0, "{path:?}");
    }
}
