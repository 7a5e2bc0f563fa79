//! Pure: a sole writer starts only on the node with its data, unless the operator has decided otherwise.
//!
//! The scheduler never infers such a decision from constraints, from the removal of a node, or from the copies that
//! exist. The request that expresses it writes it to the store:
//!
//! ```text
//!   volume accept                       a Consent to leave the node, or the end of a Hold
//!   volume move, volume import          another current copy
//!   docker volume rm                    the node's description, which no longer has the volume
//!   swarmnet.volumes.sticky=false       the spec
//! ```
//!
//! When the swarm loses track of the data, it records a `Hold`, and the writer waits. Scaling is no decision either:
//! the writer stays bound as the `OriginalReplica`. A volume without data needs no decision.

use super::local_volumes::{self, Affinity, is_bound};
use super::service_volumes::ServiceVolumes;
use super::unnamed_data;
use super::volume_users::VolumeUsers;
use crate::cluster::volumes::Hold;
use crate::node::placement::Placement;
use crate::{Node, NodeState, Service, ServiceSpec, Tables, Task};

/// Returns the task's data that waits for a decision of the operator.
pub fn holds<'t>(tables: &'t Tables, task: &Task) -> Vec<(&'t String, &'t Hold)> {
    let held = &tables.volume_records().held;
    if held.is_empty() {
        return Vec::new();
    }
    // A hold is recorded only for unnamed data that was required.
    let unnamed = unnamed_data::keys(task)
        .filter(|key| unnamed_data::affinity(tables, task, key, true) == Affinity::Required);
    let names = local_volumes::bound_to(tables, task).into_iter().chain(unnamed);
    names.filter_map(|name| held.get_key_value(&name)).collect()
}

/// Returns the volumes and keys for which `volume accept` was given a name: that volume, or the data for which the
/// tasks of that service wait.
pub fn accepted_data(tables: &Tables, name: &str) -> Vec<String> {
    let users = VolumeUsers::of(tables);
    let mut of_service = Vec::new();
    for task in tables.tasks.values().filter(|task| task.waits_for_volume()) {
        let mut awaited = local_volumes::awaited_by(tables, task);
        awaited.extend(holds(tables, task).into_iter().map(|(held, _)| held.clone()));
        if awaited.iter().any(|volume| volume == name) {
            return vec![name.to_owned()];
        }
        if task.service_name != name {
            continue;
        }
        // If the named volumes have been moved or imported, only the rest is left behind.
        let unnamed = unnamed_data::awaited_by(tables, task);
        let is_apart = required_copies(tables, &users, task)
            .iter()
            .any(|(_, home)| unnamed.iter().all(|claim| claim.node.id != home.id));
        if is_apart && awaited.iter().any(|volume| unnamed_data::is_key(volume)) {
            awaited.retain(|volume| unnamed_data::is_key(volume));
        }
        of_service.append(&mut awaited);
    }
    of_service.sort();
    of_service.dedup();
    if of_service.is_empty() || tables.volume_records().is_in_doubt(name) {
        return vec![name.to_owned()];
    }
    of_service
}

/// Returns the copies of named volumes without which a task must not start.
pub fn required_copies<'u>(
    tables: &Tables,
    users: &'u VolumeUsers,
    task: &Task,
) -> Vec<(String, &'u Node)> {
    let mut copies = expected_copies(tables, users, task);
    copies.retain(|(name, home)| !is_released(tables, name, home, task));
    copies
}

/// True if a task need not wait for a node's copy: the node finds it empty, or the operator has accepted its loss.
/// The report of a node that does not answer may be out of date.
pub fn is_released(tables: &Tables, name: &str, node: &Node, task: &Task) -> bool {
    let is_reachable = node.status.state == NodeState::Ready && node.has_engine();
    is_reachable && local_volumes::was_left_empty(tables, node, name)
        || is_loss_accepted(tables, name, node, task)
}

/// True if `volume accept` has allowed a task to start without a node's copy.
pub fn is_loss_accepted(tables: &Tables, name: &str, node: &Node, task: &Task) -> bool {
    tables.volume_records().consent(name, &node.id, &task.service_id).is_some()
}

/// Returns the copies with the data that a task's slot has had so far.
pub fn expected_copies<'u>(
    tables: &Tables,
    users: &'u VolumeUsers,
    task: &Task,
) -> Vec<(String, &'u Node)> {
    let mut copies = Vec::new();
    for name in local_volumes::bound_to(tables, task) {
        // A task follows the other writers of its volume if the operator has released them from its copy.
        let is_given_up = |home: &&Node| {
            tables.volume_records().consents.iter().any(|consent| {
                consent.volume == name
                    && consent.node == home.id
                    && consent.service != task.service_id
            })
        };
        let of_slot = task.last_node().and_then(|node| users.current(&name, Some(node)));
        let of_slot = of_slot.filter(|home| !is_given_up(home));
        let home = of_slot.or_else(|| {
            users
                .current(&name, None)
                .filter(|home| !belongs_to_another_service(tables, &name, home, task))
        });
        copies.extend(home.map(|home| (name, home)));
    }
    copies
}

/// Services that constraints keep apart may use one name for separate data.
pub fn belongs_to_another_service(tables: &Tables, name: &str, home: &Node, task: &Task) -> bool {
    let source =
        local_volumes::of_task(task).find(|(own, _)| own == name).map(|(_, mount)| &mount.source);
    let own = task.spec.placement.selector();
    let is_other_writer = |service: &Service| {
        let mut mounts = local_volumes::mounts(&service.spec.task.container);
        service.id != task.service_id
            && !service.pending_delete
            && !service.spec.mode.is_job()
            && mounts.any(|mount| !mount.read_only && Some(&mount.source) == source)
    };
    let is_kept_apart = |service: &Service| {
        let other = service.spec.task.placement.selector();
        other.may_match(home)
            && !tables.nodes.values().any(|node| own.may_match(node) && other.may_match(node))
    };
    tables.services.values().any(|service| is_other_writer(service) && is_kept_apart(service))
        && !admits_former_home(tables, name, &task.spec.placement)
}

fn admits_former_home(tables: &Tables, name: &str, placement: &Placement) -> bool {
    let selector = placement.selector();
    let mut homes = tables.volume_records().former_homes.iter().filter(|home| home.volume == name);
    homes.any(|home| {
        tables
            .nodes
            .values()
            .any(|node| node.hostname() == home.hostname && selector.may_match(node))
    })
}

/// Returns the current copies of a service's volumes that are on nodes which its spec excludes.
pub fn excluded_copies<'t>(tables: &'t Tables, spec: &ServiceSpec) -> Vec<(String, &'t Node)> {
    let mounts = local_volumes::mounts(&spec.task.container);
    let mounts: Vec<_> = mounts.filter(|mount| is_bound(mount, spec, tables)).collect();
    let selector = spec.task.placement.selector();
    let mut copies = Vec::new();
    if mounts.is_empty() || tables.nodes.values().all(|node| selector.may_match(node)) {
        return copies;
    }
    let volumes = ServiceVolumes::of(tables);
    for name in volumes.names() {
        // Only tasks tell which names a template stands for.
        let is_of_slot = volumes
            .users(name)
            .iter()
            .any(|user| user.service.spec.name == spec.name && mounts.contains(&user.mount));
        if is_of_slot || mounts.iter().any(|mount| mount.source == name) {
            let excluded = volumes.homes(name).into_iter().filter(|home| !selector.may_match(home));
            copies.extend(excluded.map(|home| (name.to_owned(), home)));
        }
    }
    copies
}
