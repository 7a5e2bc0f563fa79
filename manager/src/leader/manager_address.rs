//! Address changes of managers: a leader writes its new address to its own node object, and a follower sends its new
//! address to the leader.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::node::ManagerMember;
use swarmnet_model::{NodeId, Tables};
use swarmnet_proto::transport::TlsContext;
use tokio::time::sleep;

use crate::forward::join_raft;
use crate::plan::Plan;
use crate::raft::{Leader, RaftGroup};
use crate::store::Change;

const ANNOUNCE_EVERY: Duration = Duration::from_secs(2);

/// Returns the change with which other managers reach the manager of node `own` at `addr` (`host:port`).
pub(crate) fn plan(tables: &Tables, own: &NodeId, addr: &str) -> Plan {
    let manager = tables.nodes.get(own).and_then(|node| node.manager.as_ref());
    let moved = manager.filter(|manager| manager.addr != addr).map(|manager| Change::SetManager {
        id: own.clone(),
        member: Some(ManagerMember { raft_id: manager.raft_id, addr: addr.to_owned() }),
    });
    Plan { changes: moved.into_iter().collect(), wake_at: None }
}

/// Sends this manager's address to the leader whenever the tables have another address. Repeated, because there may be
/// no leader at the start. Runs until dropped.
pub(crate) async fn announce(group: Arc<RaftGroup>, tls: TlsContext, own: NodeId, addr: String) {
    let mut newest = group.tables();
    loop {
        sleep(ANNOUNCE_EVERY).await;
        let tables = newest.borrow_and_update().clone();
        if plan(&tables, &own, &addr).changes.is_empty() {
            // After the end of Raft, the pause above keeps the loop slow.
            let _ended = newest.changed().await;
            continue;
        }
        if group.leader() == Leader::Own {
            continue;
        }
        let others = tables.nodes.values().filter(|node| node.id != own);
        let others =
            others.filter_map(|node| node.manager.as_ref().map(|known| known.addr.clone()));
        if let Err(error) = join_raft(&tls, &others.collect::<Vec<_>>(), &addr, None).await {
            tracing::debug!(%error, "no leader knows the new address yet");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn a_new_address_is_written_once() {
        let mut world = World::given("node n1 manager\nnode n2");
        let [n1, n2] = ["n1", "n2"].map(NodeId::from_text);
        let moved = "10.20.30.40:2377";
        let changes = plan(&world.tables, &n1, moved).changes;
        assert_eq!(changes.len(), 1);
        world.write(changes);
        assert_eq!(world.tables.nodes[&n1].manager.as_ref().unwrap().addr, moved);
        assert_eq!(plan(&world.tables, &n1, moved).changes, []);
        assert_eq!(plan(&world.tables, &n2, moved).changes, [], "no manager");
    }
}
