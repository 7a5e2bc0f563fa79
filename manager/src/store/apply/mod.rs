//! Pure: applies transactions to the tables. No other code writes to the tables.
//!
//! Deterministic: all managers apply the same entries and get equal tables. Times come from the entry, versions from
//! the entry's index. A write without a difference keeps the object's version.

mod attached;
mod cluster;
mod file_object;
mod network;
mod node;
mod service;
mod task;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use imbl::OrdMap;
use swarmnet_model::{
    AttachedContainer, Cluster, FileObject, Network, Node, NodeNetwork, Service, Tables, Task,
    Timestamp, Version,
};

use super::{CarriedOut, Change, Refused, Transaction};

/// Applies a transaction of the entry at `index`. A refused transaction returns the tables unchanged, with the old
/// version.
pub fn apply(
    tables: &Tables,
    index: u64,
    transaction: &Transaction,
) -> (Tables, Result<(), Refused>) {
    let mut changed = tables.clone();
    match apply_in_place(&mut changed, index, transaction) {
        Ok(()) => (changed, Ok(())),
        Err(refused) => (tables.clone(), Err(refused)),
    }
}

/// Applies a transaction to `tables` itself. After a refusal, the caller must drop `tables`, which may be half changed.
///
/// # Errors
/// The reason for the refusal.
pub fn apply_in_place(
    tables: &mut Tables,
    index: u64,
    transaction: &Transaction,
) -> Result<(), Refused> {
    if let Some(call) = &transaction.call {
        check_call(tables, call)?;
    }
    let version = Version(index);
    let mut writer = TableWriter { tables, version, now: transaction.now };
    transaction.changes.iter().try_for_each(|change| writer.write(change))?;
    if let Some(call) = &transaction.call {
        tables.calls.note(call.id.clone(), call.reply.clone(), version);
    }
    tables.version = version;
    Ok(())
}

/// Refuses a call that was carried out before, or may have been.
fn check_call(tables: &Tables, call: &CarriedOut) -> Result<(), Refused> {
    if let Some(reply) = tables.calls.reply(&call.id) {
        return Err(Refused::Repeated { reply: reply.clone() });
    }
    let is_known = call.again_since.is_none_or(|version| tables.calls.knows_since(version));
    if is_known { Ok(()) } else { Err(Refused::Forgotten) }
}

/// Applies the changes of one transaction to the tables.
struct TableWriter<'a> {
    tables: &'a mut Tables,
    version: Version,
    now: Timestamp,
}

impl TableWriter<'_> {
    fn write(&mut self, change: &Change) -> Result<(), Refused> {
        match change {
            Change::PutCluster { cluster, expected } => {
                return self.put_cluster(cluster, *expected);
            }
            Change::CreateNode(node) => return self.create_node(node),
            Change::UpdateNode { node, expected } => return self.update_node(node, *expected),
            Change::SetNodeIdentity { id, role, keys } => self.set_node_identity(id, *role, keys),
            Change::SetManager { id, member } => return self.set_manager(id, member.as_ref()),
            Change::RemoveNode { id } => return self.remove_node(id),
            Change::DescribeNode { id, description } => self.describe_node(id, description),
            Change::SetNodeStatus { id, status } => self.set_node_status(id, status),
            Change::CreateNetwork(network) => return self.create_network(network),
            Change::SetNetworkLabels { id, expected, labels } => {
                return self.set_network_labels(id, *expected, labels);
            }
            Change::RemoveNetwork { id } => return self.remove_network(id),
            Change::CreateNodeNetwork(network) => return self.create_node_network(network),
            Change::RemoveNodeNetwork { id } => return self.remove_node_network(id),
            Change::CreateService(service) => return self.create_service(service),
            Change::UpdateService { service, expected } => {
                return self.update_service(service, *expected);
            }
            Change::MarkServiceRemoved { id } => return self.mark_service_removed(id),
            Change::RemoveService { id } => return self.remove_service(id),
            Change::SetServiceEndpoint { id, spec_version, endpoint } => {
                self.set_service_endpoint(id, *spec_version, endpoint);
            }
            Change::SetUpdateStatus { id, spec_version, status } => {
                self.set_update_status(id, *spec_version, status.as_ref());
            }
            Change::CreateTask(task) => return self.create_task(task),
            Change::AllocateTask { id, attachments, mesh } => {
                self.allocate_task(id, attachments, mesh.as_ref());
            }
            Change::AssignTask { id, node_id, message, generic, ports } => {
                self.assign_task(id, node_id, message, (generic, ports));
            }
            Change::RejectTask { id } => self.reject_task(id),
            Change::ExplainTask { id, message, err } => self.explain_task(id, message, err),
            Change::SetDesiredState { id, desired } => self.set_desired_state(id, *desired),
            Change::ReportTask { id, node_id, status } => self.report_task(id, node_id, status),
            Change::EndTask { id, status } => self.end_task(id, status),
            Change::RemoveTask { id } => {
                self.tables.tasks.remove(id);
            }
            Change::PutAttached { container, expected } => {
                return self.put_attached(container, *expected);
            }
            Change::RemoveAttached { id } => {
                self.tables.attached.remove(id);
            }
            Change::CreateFileObject(object) => return self.create_file_object(object),
            Change::UpdateFileObject { id, expected, labels, data } => {
                return self.update_file_object(id, *expected, labels, data.as_ref());
            }
            Change::RemoveFileObject { id } => return self.remove_file_object(id),
            Change::RecordSlot { id, history, record } => {
                self.record_slot(id, history, record.as_ref())
            }
        }
        Ok(())
    }
}

/// Object with the version and time of its last write.
trait VersionedObject: Clone + PartialEq {
    fn stamp(&mut self, version: Version, now: Timestamp);
}

macro_rules! objects {
    ($($object:ty),+) => {$(
        impl VersionedObject for $object {
            fn stamp(&mut self, version: Version, now: Timestamp) {
                self.version = version;
                self.updated_at = now;
            }
        }
    )+};
}

objects!(AttachedContainer, Cluster, FileObject, Node, Network, NodeNetwork, Service, Task);

/// Replaces `map[id]` by `changed`, with a new version; an equal object keeps its version.
fn replace<K: Ord + Clone, O: VersionedObject>(
    map: &mut OrdMap<K, Arc<O>>,
    id: &K,
    mut changed: O,
    (version, now): (Version, Timestamp),
) {
    if map.get(id).is_some_and(|present| **present == changed) {
        return;
    }
    changed.stamp(version, now);
    map.insert(id.clone(), Arc::new(changed));
}

fn missing(kind: &str, id: impl ToString) -> Refused {
    Refused::Missing { kind: kind.to_owned(), id: id.to_string() }
}

fn exists(kind: &str, id: impl ToString) -> Refused {
    Refused::Exists { kind: kind.to_owned(), id: id.to_string() }
}

fn conflict(kind: &str, id: impl ToString) -> Refused {
    Refused::Conflict { kind: kind.to_owned(), id: id.to_string() }
}

fn in_use(kind: &str, id: impl ToString, user: String) -> Refused {
    Refused::InUse { kind: kind.to_owned(), id: id.to_string(), user }
}
