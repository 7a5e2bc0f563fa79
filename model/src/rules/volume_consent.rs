//! Pure: a sole writer starts only on the node with its data, unless the operator has decided otherwise.
//!
//! The scheduler never infers such a decision from constraints or from the copies that exist. The request that
//! expresses it writes it to the store:
//!
//! ```text
//!   a new constraint, volume accept     a Consent to leave the node
//!   a rollback of that constraint       the LeftCopy of the first decision, to which the writer returns
//!   docker node rm                      a LostVolume without a Hold
//!   docker volume rm                    the node's description, which no longer has the volume
//!   swarmnet.volumes.sticky=false       the spec
//! ```
//!
//! When the swarm loses track of the data by itself, it records a `Hold`, and the writer waits. Scaling is no such
//! decision: the writer stays bound as the `OriginalReplica`. A volume without data needs no decision.

use super::local_volumes::{self, is_bound};
use super::service_volumes::ServiceVolumes;
use super::volume_users::VolumeUsers;
use crate::cluster::volumes::Hold;
use crate::node::placement::Placement;
use crate::{Constraint, Node, NodeState, Service, ServiceSpec, Tables, Task};

/// Returns a volume of the task that waits for a decision of the operator.
pub fn hold<'t>(tables: &'t Tables, task: &Task) -> Option<(&'t String, &'t Hold)> {
    let held = &tables.volume_records().held;
    local_volumes::bound_to(tables, task).iter().find_map(|name| held.get_key_value(name))
}

/// Returns the copies without which a task must not start.
pub fn required_copies<'u>(
    tables: &Tables,
    users: &'u VolumeUsers,
    task: &Task,
) -> Vec<(String, &'u Node)> {
    let mut copies = expected_copies(tables, users, task);
    copies.retain(|(name, home)| {
        !is_released(tables, name, home, task) && !may_leave(tables, name, home, task)
    });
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
    let consent = tables.volume_records().consent(name, &node.id, &task.service_id);
    consent.is_some_and(|consent| consent.is_loss_accepted)
}

/// Returns the copies with the data that a task's slot has had so far.
pub fn expected_copies<'u>(
    tables: &Tables,
    users: &'u VolumeUsers,
    task: &Task,
) -> Vec<(String, &'u Node)> {
    let mut copies = Vec::new();
    for name in local_volumes::bound_to(tables, task) {
        let of_slot = task.last_node().and_then(|node| users.current(&name, Some(node)));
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

fn may_leave(tables: &Tables, name: &str, home: &Node, task: &Task) -> bool {
    let records = tables.volume_records();
    let selector = task.spec.placement.selector();
    // A rollback withdraws a consent, and takes the writer back to the data that it has left.
    let returns = records.left.iter().any(|copy| {
        copy.volume == name
            && !copy.is_from_restore
            && tables
                .nodes
                .get(&copy.node)
                .is_some_and(|node| selector.may_match(node) && node.has_data_in(name))
    });
    !selector.may_match(home)
        && (returns || records.consent(name, &home.id, &task.service_id).is_some())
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

/// True if a new placement shows that the operator wants the service to leave a copy. `before` is `None` for a
/// new service.
pub fn is_consent(
    tables: &Tables,
    name: &str,
    home: &Node,
    before: Option<&Placement>,
    next: &Placement,
) -> bool {
    let is_about_identity =
        |text: &&String| Constraint::parse(text).is_ok_and(|parsed| parsed.is_about_identity());
    let constraints = match before {
        Some(before) => next.constraints_added_to(before),
        // An unchanged stack file may exclude the node because its labels or its role have changed.
        None => next.constraints.iter().filter(is_about_identity).cloned().collect(),
    };
    let added = Placement { constraints, ..Placement::default() };
    let selector = next.selector();
    // A stack file from before a move names the former home, which may not be a node at present.
    !added.selector().may_match(home)
        && tables.nodes.values().any(|node| selector.may_match(node))
        && !admits_former_home(tables, name, next)
}
