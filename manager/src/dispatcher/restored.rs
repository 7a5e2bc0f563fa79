//! Pure: corrects tables from a backup by the facts of a node that opens a session.

use swarmnet_model::{NodeId, Role, Tables};

use crate::store::Change;

/// Records a demotion that has happened since the backup. The node has no reason to ask for a certificate.
pub(super) fn role(tables: &Tables, id: &NodeId, certified: Role) -> Option<Change> {
    let node = tables.nodes.get(id)?;
    let is_demoted =
        (node.role, node.next_role(), certified) == (Role::Manager, Role::Worker, Role::Worker);
    is_demoted.then(|| Change::SetNodeIdentity {
        id: id.clone(),
        role: certified,
        keys: node.keys.clone(),
    })
}
