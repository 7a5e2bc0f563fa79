//! Pure: remembers the sole writer of a service that is scaled up.
//!
//! The added replicas start on other copies of its volumes, usually empty ones. Without this record, nothing would
//! tell the data from those copies when the service returns to one replica.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::cluster::volumes::OriginalReplica;
use swarmnet_model::limits::VOLUME_RECORDS_MAX;
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::rules::volume_consent::belongs_to_another_service;
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::{
    DesiredState, Service, ServiceMode, ServiceSpec, Tables, Task, VolumeRecords,
};

use super::volume_memory::is_sole_volume;
use crate::store::Change;

const FIRST_SLOT: u64 = 1;
/// Number of records from which none is added in advance. The rest is left for services that are scaled up.
const IN_ADVANCE_MAX: usize = VOLUME_RECORDS_MAX / 2;

fn replicas(spec: &ServiceSpec) -> Option<u64> {
    let ServiceMode::Replicated { replicas } = spec.mode else { return None };
    Some(replicas)
}

fn has_several_replicas(spec: &ServiceSpec) -> bool {
    replicas(spec) > Some(1)
}

/// Records the original replica if the spec of a new or updated service gives a sole writer further replicas.
/// `task` is made from that spec, and tells which names its templates stand for.
pub(crate) fn note_scale_up(
    tables: &Tables,
    records: &mut VolumeRecords,
    service: &Service,
    task: &Task,
) {
    let present = tables.services.get(&service.id);
    if !has_several_replicas(&service.spec)
        || present.is_some_and(|present| has_several_replicas(&present.spec))
    {
        return;
    }
    let previous = present.and_then(|present| present.previous_spec.as_ref());
    let was_single = present.is_some_and(|present| replicas(&present.spec) == Some(1))
        || previous.and_then(replicas) == Some(1);
    let mut volumes = common_volumes(tables, &service.spec, task);
    if !was_single && !volumes.is_empty() {
        if previous.is_some_and(has_several_replicas) {
            return;
        }
        let users = VolumeUsers::of(tables);
        volumes.retain(|name| may_have_had_sole_writer(tables, &users, task, name));
    }
    note(tables, records, service, volumes);
}

/// Records a sole writer to which a rollback would add replicas. Doing so in advance covers the rollbacks that the
/// orchestrator starts, too.
fn note_before_rollback(tables: &Tables, records: &mut VolumeRecords, service: &Service) {
    let previous = service.previous_spec.as_ref().filter(|spec| has_several_replicas(spec));
    let Some(previous) = previous else { return };
    let has_room = records.original_replicas.len() < IN_ADVANCE_MAX
        || records.original_replicas.contains_key(&service.spec.name);
    if replicas(&service.spec) != Some(1) || service.pending_delete || !has_room {
        return;
    }
    let newest = kept_tasks(tables, service).max_by_key(|task| task.logical_time());
    // Until the scale-down has chosen a slot, there is no sole writer.
    if let Some(task) = newest
        && slots(tables, service).all(|slot| slot == task.slot)
    {
        note(tables, records, service, common_volumes(tables, previous, task));
    }
}

fn note(
    tables: &Tables,
    records: &mut VolumeRecords,
    service: &Service,
    volumes: BTreeSet<String>,
) {
    let name = &service.spec.name;
    let is_known = records.original_replicas.contains_key(name);
    if volumes.is_empty() || !is_known && !make_room(tables, records) {
        return;
    }
    let slot = slots(tables, service).min().unwrap_or(FIRST_SLOT);
    let original = records.original_replicas.entry(name.clone());
    original.or_insert(OriginalReplica { slot, volumes: BTreeSet::new() }).volumes.extend(volumes);
}

/// True if a service has added replicas that write a volume of this name.
pub(crate) fn is_scaled_up(tables: &Tables, volume: &str) -> bool {
    tables.services.values().any(|service| {
        has_several_replicas(&service.spec)
            && tables.volume_records().original_slot(&service.spec.name, volume).is_some()
    })
}

/// Returns the volumes that all replicas write under one name, and that tie them to a node.
fn common_volumes(tables: &Tables, spec: &ServiceSpec, task: &Task) -> BTreeSet<String> {
    let volumes = local_volumes::of_task(task).filter(|(_, mount)| {
        !mount.read_only
            && !local_volumes::is_exclusive(mount, spec.mode)
            && local_volumes::affinity(mount, spec, tables) != Affinity::None
    });
    volumes.map(|(name, _)| name).collect()
}

/// True if a sole writer would be bound to recorded data. Other copies and readers do not change that.
fn may_have_had_sole_writer(tables: &Tables, users: &VolumeUsers, task: &Task, name: &str) -> bool {
    let has_data = users.current(name, None).is_some_and(|home| {
        home.may_have_data_in(name) && !belongs_to_another_service(tables, name, home, task)
    });
    (has_data || tables.volume_records().is_in_doubt(name)) && is_sole_volume(tables, name)
}

/// Removes the record of a removed service if the limit is reached. Returns false if there is no room.
fn make_room(tables: &Tables, records: &mut VolumeRecords) -> bool {
    if records.original_replicas.len() >= VOLUME_RECORDS_MAX {
        let names: BTreeSet<_> =
            tables.services.values().map(|service| &service.spec.name).collect();
        let removed = records.original_replicas.keys().find(|name| !names.contains(name));
        if let Some(name) = removed.cloned() {
            records.original_replicas.remove(&name);
        }
    }
    records.original_replicas.len() < VOLUME_RECORDS_MAX
}

fn kept_tasks<'t>(tables: &'t Tables, service: &'t Service) -> impl Iterator<Item = &'t Task> {
    tables.tasks.of(&service.id).filter(|task| task.desired_state != DesiredState::Remove)
}

fn slots<'t>(tables: &'t Tables, service: &'t Service) -> impl Iterator<Item = u64> {
    kept_tasks(tables, service).map(|task| task.slot)
}

/// Makes all replicas equal, because the operator has given up the data for which the original one has waited.
pub(crate) fn release(tables: &Tables, records: &mut VolumeRecords, task: &Task, volume: &str) {
    let service = tables.services.get(&task.service_id);
    if service.is_some_and(|service| has_several_replicas(&service.spec))
        && let Some(original) = records.original_replicas.get_mut(&task.service_name)
        && original.slot == task.slot
    {
        original.volumes.remove(volume);
    }
}

/// Removes the records that are no longer needed, and adds those that a rollback would need.
pub(crate) fn update(tables: &Tables, users: &VolumeUsers, records: &mut VolumeRecords) {
    remove_unneeded(tables, users, records);
    for service in tables.services.values() {
        note_before_rollback(tables, records, service);
    }
}

fn remove_unneeded(tables: &Tables, users: &VolumeUsers, records: &mut VolumeRecords) {
    let originals = &tables.volume_records().original_replicas;
    if originals.is_empty() {
        return;
    }
    let mut services: BTreeMap<_, Vec<&Service>> = BTreeMap::new();
    for service in
        tables.services.values().filter(|service| originals.contains_key(&service.spec.name))
    {
        services.entry(&service.spec.name).or_default().push(service);
    }
    for (name, original) in originals {
        let is_needed = match services.get(name) {
            Some(services) => services.iter().any(|service| needs(tables, service, original)),
            None => original.volumes.iter().any(|volume| users.last_use(volume).is_some()),
        };
        if !is_needed || original.volumes.is_empty() {
            records.original_replicas.remove(name);
        }
    }
}

/// Removes stored records whose original replica a scale-down has removed. Only the migration finds such records.
pub(crate) fn without_lost(tables: &Tables) -> Option<Change> {
    let mut records = tables.volume_records().clone();
    for service in tables.kept_services() {
        let original = records.original_replicas.get(&service.spec.name);
        if original.is_some_and(|original| has_lost(tables, service, original)) {
            records.original_replicas.remove(&service.spec.name);
        }
    }
    Change::put_volume_records(tables, records)
}

/// True if only an added replica is left.
fn has_lost(tables: &Tables, service: &Service, original: &OriginalReplica) -> bool {
    replicas(&service.spec) == Some(1)
        && slots(tables, service).next().is_some()
        && slots(tables, service).all(|slot| slot != original.slot)
}

/// False once the added replicas are deleted, and no rollback can bring them back.
fn needs(tables: &Tables, service: &Service, original: &OriginalReplica) -> bool {
    let Some(replicas) = replicas(&service.spec) else { return false };
    replicas != 1
        || service.previous_spec.as_ref().is_some_and(has_several_replicas)
        || tables.tasks.of(&service.id).any(|task| task.slot != original.slot)
}
