//! Pure: services that are stored without records about their versions, and the log entries of that time.
//!
//! For such a service, only the listed tasks show which images a version has run, and only the update status shows a
//! rollback. Releases before 0.5 have stored these services, and a migration from Docker Swarm creates them.

use crate::feature::Level;
use crate::rules::service_images::{observe, used_by};
use crate::rules::service_versions::{self, NextVersion};
use crate::rules::up_to_date::is_same_but_placement;
use crate::service::served::{Served, ServedVersions};
use crate::task::image_content::{ImageContent, ServiceImages};
use crate::{FileObjectId, Service, Tables, TaskSpec, Timestamp};

/// Levels from which managers have written `Service::images` and `Service::served`.
const WITH_IMAGES: Level = Level(29);
const WITH_SERVED: Level = Level(37);

/// Without a record, the target of a rollback counts as a version that has served, as it usually has.
const ASSUMED: Served = Served::Since(Timestamp::UNSET);

/// Returns the service with the records that it lacks.
pub fn with_version_records(tables: &Tables, service: &Service) -> Service {
    let mut recorded = service.clone();
    record_rollback(tables, &mut recorded);
    if let Some(previous) = &service.previous_spec
        && service.served.previous == Served::Unrecorded
    {
        if service.images.previous.is_empty()
            && !is_same_but_placement(&previous.task, &service.spec.task)
            && let Some(content) = listed_content(tables, service, &previous.task)
        {
            recorded.images.previous = content;
        }
        if !service.spec.mode.is_job() {
            recorded.served.previous = ASSUMED;
        }
    }
    recorded
}

/// Gives a service new data while a log entry is applied.
///
/// A manager that replays its log must compute the tables that the others have in their snapshots. So the result is
/// that of the managers who have committed the entry, whose levels are in the tables.
pub fn apply_new_data(
    tables: &Tables,
    service: &mut Service,
    (object, revision): (&FileObjectId, u64),
    now: Timestamp,
) {
    record_rollback(tables, service);
    let managers = tables.nodes.values().filter(|node| node.manager.is_some());
    let oldest = managers.filter_map(|node| node.level()).min();
    let Some(level) = oldest.filter(|level| *level < WITH_SERVED) else {
        return service_versions::replace(
            tables,
            service,
            NextVersion::Data(object, revision),
            now,
        );
    };
    let is_restored = service.images.current.is_restored && !service.images.current.is_empty();
    if level < WITH_IMAGES {
        service.images = ServiceImages::default();
    } else if !is_restored
        && let Some(content) = listed_content(tables, service, &service.spec.task)
    {
        service.images.current = content;
    }
    service.served = ServedVersions::default();
    service.constraints_before_move.clear();
    service.keep_for_rollback();
    service.revisions.current.insert(object.clone(), revision);
    service.update_status = None;
}

/// Records a rollback that only the update status shows.
fn record_rollback(tables: &Tables, service: &mut Service) {
    if !service.is_rolled_back() {
        return;
    }
    if !service.images.current.is_restored
        && let Some(content) = listed_content(tables, service, &service.spec.task)
    {
        service.images.current = ImageContent { is_restored: true, ..content };
    }
    if service.served.current == Served::Unrecorded {
        service.served.current = ASSUMED;
    }
}

/// Returns what the listed tasks with this spec have run.
fn listed_content(tables: &Tables, service: &Service, spec: &TaskSpec) -> Option<ImageContent> {
    observe(tables, spec, tables.tasks.of(&service.id).collect(), used_by)
}
