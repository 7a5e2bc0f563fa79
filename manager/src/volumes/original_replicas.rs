//! Pure: remembers the sole writer of a service that is scaled up.
//!
//! The added replicas start on other copies of its volumes, usually empty ones. Without this record, nothing would
//! tell the data from those copies when the service returns to one replica.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::cluster::volumes::OriginalReplica;
use swarmnet_model::limits::VOLUME_RECORDS_MAX;
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::{
    DesiredState, Service, ServiceMode, ServiceSpec, Tables, Task, VolumeRecords,
};

const FIRST_SLOT: u64 = 1;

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
    let was_single = present.is_some_and(|present| {
        let previous = present.previous_spec.as_ref().and_then(replicas);
        replicas(&present.spec) == Some(1) || previous == Some(1)
    });
    let mut volumes = common_volumes(tables, service, task);
    if !was_single && !volumes.is_empty() {
        let all = ServiceVolumes::of(tables);
        volumes.retain(|name| has_had_sole_writer(tables, &all, service, name));
    }
    let name = &service.spec.name;
    let known = records.original_replicas.get(name).map(|original| original.slot);
    if volumes.is_empty() || known.is_none() && !make_room(tables, records) {
        return;
    }
    let slot = known.or_else(|| slots(tables, service).min()).unwrap_or(FIRST_SLOT);
    let original = records.original_replicas.entry(name.clone());
    original.or_insert(OriginalReplica { slot, volumes: BTreeSet::new() }).volumes.extend(volumes);
}

/// Returns the volumes that all replicas write under one name, and that tie them to a node.
fn common_volumes(tables: &Tables, service: &Service, task: &Task) -> BTreeSet<String> {
    let spec = &service.spec;
    let volumes = local_volumes::of_task(task).filter(|(_, mount)| {
        !mount.read_only
            && !local_volumes::is_exclusive(mount, spec.mode)
            && local_volumes::affinity(mount, spec, tables) != Affinity::None
    });
    volumes.map(|(name, _)| name).collect()
}

/// True if a volume that a task has written has a single copy with data, which no other service uses.
fn has_had_sole_writer(
    tables: &Tables,
    all: &ServiceVolumes<'_>,
    service: &Service,
    name: &str,
) -> bool {
    let records = tables.volume_records();
    let copies = tables.nodes.values().filter(|node| node.has_data_in(name));
    let copies: Vec<_> =
        copies.filter(|node| records.successor(name, &node.id).is_none()).collect();
    let [home] = copies.as_slice() else { return false };
    home.volume_uses.contains_key(name)
        && service.spec.task.placement.selector().may_match(home)
        && all.users(name).iter().all(|user| user.service.spec.name == service.spec.name)
}

/// Removes the record of a removed service if the limit is reached. Returns false if there is no room.
fn make_room(tables: &Tables, records: &mut VolumeRecords) -> bool {
    if records.original_replicas.len() >= VOLUME_RECORDS_MAX {
        let names: BTreeSet<_> =
            tables.services.values().map(|service| &service.spec.name).collect();
        records.original_replicas.extract_if(.., |name, _| !names.contains(name)).next();
    }
    records.original_replicas.len() < VOLUME_RECORDS_MAX
}

fn slots<'t>(tables: &'t Tables, service: &'t Service) -> impl Iterator<Item = u64> {
    let tasks = tables.tasks.of(&service.id);
    tasks.filter(|task| task.desired_state != DesiredState::Remove).map(|task| task.slot)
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

/// Removes the records that are no longer needed.
pub(crate) fn update(tables: &Tables, users: &VolumeUsers, records: &mut VolumeRecords) {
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
            Some(services)
                if services.iter().any(|service| has_lost(tables, service, original)) =>
            {
                leave_volumes(users, records, original);
                false
            }
            Some(services) => services.iter().any(|service| needs(tables, service, original)),
            None => original.volumes.iter().any(|volume| users.last_use(volume).is_some()),
        };
        if !is_needed || original.volumes.is_empty() {
            records.original_replicas.remove(name);
        }
    }
}

/// True if only an added replica is left, as after a scale-down under a leader of 0.4.
fn has_lost(tables: &Tables, service: &Service, original: &OriginalReplica) -> bool {
    replicas(&service.spec) == Some(1)
        && slots(tables, service).next().is_some()
        && slots(tables, service).all(|slot| slot != original.slot)
}

fn leave_volumes(users: &VolumeUsers, records: &mut VolumeRecords, original: &OriginalReplica) {
    for volume in &original.volumes {
        if let Some(home) = users.current(volume, None) {
            records.leave(volume, &home.id);
        }
    }
}

/// False once the added replicas are deleted, and no rollback can bring them back.
fn needs(tables: &Tables, service: &Service, original: &OriginalReplica) -> bool {
    let Some(replicas) = replicas(&service.spec) else { return false };
    replicas != 1
        || service.previous_spec.as_ref().is_some_and(has_several_replicas)
        || tables.tasks.of(&service.id).any(|task| task.slot != original.slot)
}
