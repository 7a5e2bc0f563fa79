//! Pure: replaces the version of a service, and decides which version a rollback returns to.
//!
//! A version has served once one of its tasks has run for the monitor period. For the start order it is enough that a
//! task has run at all, because its migration was complete then. Tasks show both, and pass them on to their successors.
//! [`replace`] records them in `Service::served`.

use std::mem;
use std::time::Duration;

use super::scale_up::has_had_several_replicas;
use super::service_images;
use super::task_history::deciding_of;
use super::up_to_date::{is_up_to_date, runs_the_same};
use crate::labels::compose;
use crate::service::served::Served;
use crate::{
    Document, FileObjectId, Service, ServiceSpec, Tables, Task, TaskState, Timestamp, UpdateConfig,
    UpdateState,
};

/// Returns the time from which tasks of the present version have run.
pub fn ran_since(tables: &Tables, service: &Service) -> Option<Timestamp> {
    if let Served::Since(since) | Served::Ran(since) = service.served.current {
        return Some(since);
    }
    let starts = tasks_of_version(tables, service).filter_map(|task| {
        let recorded = task.slot_facts.history.as_ref().and_then(|history| history.ran_since);
        recorded.or_else(|| task.reached_at(TaskState::Running).map(|_| start_of(task)))
    });
    starts.min()
}

/// True if the present version has served.
pub fn has_served(tables: &Tables, service: &Service, now: Timestamp) -> bool {
    if let Served::Since(_) = service.served.current {
        return true;
    }
    let monitor = monitor(service);
    tasks_of_version(tables, service).any(|task| {
        task.slot_facts.history.as_ref().is_some_and(|history| history.has_served)
            || run_time(task, now).is_some_and(|time| time >= monitor)
    })
}

/// The version that replaces the present one.
#[derive(Clone, Copy, Debug)]
pub enum NextVersion<'a> {
    /// Another spec, or the same spec with the newest data.
    Spec(&'a ServiceSpec),
    /// The same spec with this revision of a secret or config.
    Data(&'a FileObjectId, u64),
    /// The version that was kept for a rollback. A service without one returns to its present version.
    Previous,
}

/// Replaces the present version of a service, and clears its update status. Every change of a spec or its data goes
/// through this function.
pub fn replace(tables: &Tables, service: &mut Service, next: NextVersion<'_>, now: Timestamp) {
    // The records come first: only the unchanged service tells which tasks belong to the present version.
    service_images::record(tables, service);
    record_served(tables, service, now);
    // New data are taken while a log entry is applied, where the previous release must compute the same service.
    if !matches!(next, NextVersion::Data(..)) {
        service.had_several_replicas = has_had_several_replicas(tables, service);
    }
    match next {
        NextVersion::Spec(spec) => take_spec(tables, service, spec, now),
        NextVersion::Data(object, revision) => {
            keep_unless_failed(tables, service, now);
            service.served.take_new_data();
            service.revisions.current.insert(object.clone(), revision);
        }
        NextVersion::Previous => swap_versions(service),
    }
    service.update_status = None;
}

fn record_served(tables: &Tables, service: &mut Service, now: Timestamp) {
    // A job never serves.
    if service.spec.mode.is_job() {
        return;
    }
    // A version may be replaced before its monitor period has ended.
    let is_serving = || {
        tasks_of_version(tables, service).any(|task| tables.serves(task))
            && !has_failed(tables, service, now)
    };
    service.served.current = match ran_since(tables, service) {
        Some(since) if has_served(tables, service, now) || is_serving() => Served::Since(since),
        Some(_) | None if service.served.current == Served::Failed => Served::Failed,
        Some(since) => Served::Ran(since),
        None => Served::Never,
    };
}

fn take_spec(tables: &Tables, service: &mut Service, next: &ServiceSpec, now: Timestamp) {
    let is_same_version = *next == service.spec || differs_only_by_bookkeeping(&service.spec, next);
    // Scaling a service that was rolled back must not bring the bad data back.
    let takes_newest_data = is_same_version || next.task != service.spec.task;
    let gets_other_data = takes_newest_data && !has_newest_data(tables, service);
    let is_repeated = is_same_version && !gets_other_data;
    // The update that allows a rollback must not become its target.
    let consent = next.options().rollback_loosens;
    let allows_rollback = consent.is_some()
        && consent != service.spec.options().rollback_loosens
        && service.previous_spec.is_some();
    if !is_repeated && !allows_rollback {
        keep_unless_failed(tables, service, now);
    }
    // From here on, the records describe the next version.
    service_images::begin_version(tables, service, &next.task);
    if !runs_the_same(&service.spec, next) {
        service.served.current = Served::Unrecorded;
    } else if gets_other_data {
        service.served.take_new_data();
    }
    if takes_newest_data {
        // Empty: the write itself fills in the newest revisions.
        service.revisions.current.clear();
    }
    service.spec = next.clone();
    service.is_spec_repeated = is_repeated;
}

/// Keeps the present version for a rollback, unless it has failed before it served and the previous one has run.
fn keep_unless_failed(tables: &Tables, service: &mut Service, now: Timestamp) {
    let is_skipped =
        matches!(service.served.current, Served::Never | Served::Ran(_) | Served::Failed)
            && has_failed(tables, service, now)
            && previous_that_ran(tables, service, now).is_some();
    if is_skipped {
        service.served.current = Served::Failed;
        service.is_spec_repeated = false;
    } else {
        service.keep_for_rollback();
    }
}

fn swap_versions(service: &mut Service) {
    if service.previous_spec.is_none() {
        service.keep_for_rollback();
    }
    if let Some(previous) = &mut service.previous_spec {
        mem::swap(&mut service.spec, previous);
    }
    service.is_spec_repeated = false;
    service.registry = mem::take(&mut service.registry).rolled_back();
    service.revisions = mem::take(&mut service.revisions).rolled_back();
    service.images = mem::take(&mut service.images).rolled_back();
    service.served = service.served.rolled_back();
}

/// False if the service was rolled back to older data.
pub fn has_newest_data(tables: &Tables, service: &Service) -> bool {
    service.revisions.current.iter().all(|(id, used)| {
        let newest = tables.file_objects.get(id).and_then(|object| object.newest());
        newest.is_none_or(|(number, _)| number == *used)
    })
}

/// Returns the service as a rollback would leave it, if it has a previous version.
pub fn rolled_back(tables: &Tables, service: &Service, now: Timestamp) -> Option<Service> {
    service.previous_spec.as_ref()?;
    let mut back = service.clone();
    replace(tables, &mut back, NextVersion::Previous, now);
    Some(back)
}

/// Returns the service as a rollback would leave it, if that version has run.
pub fn previous_that_ran(tables: &Tables, service: &Service, now: Timestamp) -> Option<Service> {
    rolled_back(tables, service, now).filter(|back| ran_since(tables, back).is_some())
}

/// True if `next` is the spec of a Compose service, and differs from `present` only by the bookkeeping of deploys.
fn differs_only_by_bookkeeping(present: &ServiceSpec, next: &ServiceSpec) -> bool {
    next.labels.keys().any(|name| name.starts_with(compose::PREFIX))
        && without_bookkeeping(present) == without_bookkeeping(next)
}

fn without_bookkeeping(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = spec.clone();
    spec.labels.retain(|name, _| !name.starts_with(compose::PREFIX));
    spec.task.container.labels.remove(compose::START);
    // The CLI sends platforms only when it has asked a registry, which a deploy avoids for an unchanged image.
    spec.task.placement.platforms.clear();
    spec.document = Document::default();
    spec
}

/// True if the update is paused, or a task of the present version has failed, is refused a node, or does not come up.
fn has_failed(tables: &Tables, service: &Service, now: Timestamp) -> bool {
    let state = service.update_status.as_ref().map(|status| status.state);
    let is_stuck = |task: &Task| {
        let is_slow = now.since(task.created_at) > monitor(service);
        task.is_live()
            && task.status.state < TaskState::Running
            && !task.waits_for_volume()
            && (is_slow || task.status.pending_reason().is_some())
    };
    service.served.current == Served::Failed
        || matches!(state, Some(UpdateState::Paused | UpdateState::RollbackPaused))
        || tasks_of_version(tables, service).any(|task| task.shows_failure() || is_stuck(task))
}

fn monitor(service: &Service) -> Duration {
    service.spec.update.as_ref().unwrap_or(&UpdateConfig::default()).monitor()
}

fn tasks_of_version<'t>(tables: &'t Tables, service: &Service) -> impl Iterator<Item = &'t Task> {
    deciding_of(tables, service).into_iter().filter(|task| is_up_to_date(task, service, tables))
}

fn start_of(task: &Task) -> Timestamp {
    task.assigned_at().unwrap_or(task.created_at)
}

/// Returns how long a task has been running.
fn run_time(task: &Task, now: Timestamp) -> Option<Duration> {
    let ran_at = task.reached_at(TaskState::Running)?;
    if task.status.state.is_terminal() {
        return Some(task.status.timestamp.since(ran_at));
    }
    // The node's clock may differ from the leader's, by which the task began between its creation and its last change.
    Some(now.since(ran_at.max(task.created_at).min(task.updated_at)))
}
