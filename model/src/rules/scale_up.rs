//! Pure: refuses to give a single database further replicas.
//!
//! On one node or on shared storage, they would write the same files. On other nodes, they would answer clients from
//! empty copies. A service that has had several replicas is taken for a database cluster.

use super::databases::is_data_folder;
use crate::labels::STICKY_VOLUMES;
use crate::task::container::{Mount, MountKind};
use crate::{CallError, Service, ServiceMode, ServiceSpec, Tables};

/// Beginning of the placeholders that differ between replicas.
const PER_REPLICA: &str = ".Task.";

/// Checks an update of a service to the spec `next`. A rollback is not checked.
///
/// # Errors
/// The refusal, with the two ways to run a cluster.
pub fn check(tables: &Tables, service: &Service, next: &ServiceSpec) -> Result<(), CallError> {
    if !has_several_replicas(next)
        || next.options().sticky_volumes.is_some()
        || has_had_several_replicas(tables, service)
    {
        return Ok(());
    }
    let container = &next.task.container;
    for mount in &container.mounts {
        if is_data_folder(&container.image, &mount.target)
            && let Some(source) = common_source(mount)
        {
            return Err(CallError::invalid(format!(
                "service {} cannot have several replicas: all would mount {source} at {}, and would damage the \
                 database or serve empty copies of it. For a database cluster, add the label {STICKY_VOLUMES}=true, \
                 or give each replica its own, initially empty storage: {}-{{{{.Task.Slot}}}}",
                next.name,
                mount.target,
                source.trim_end_matches('/')
            )));
        }
    }
    Ok(())
}

/// True if the service has several replicas, or has had them. Releases before 0.6 and Docker Swarm have not recorded
/// this, so the previous spec and the listed tasks count, too.
pub(super) fn has_had_several_replicas(tables: &Tables, service: &Service) -> bool {
    let is_replicated = matches!(service.spec.mode, ServiceMode::Replicated { .. });
    service.had_several_replicas
        || has_several_replicas(&service.spec)
        || service.previous_spec.as_ref().is_some_and(has_several_replicas)
        || is_replicated && tables.tasks.of(&service.id).any(|task| task.slot > 1)
}

fn has_several_replicas(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, ServiceMode::Replicated { replicas: 2.. })
}

/// Returns the volume or directory that all replicas would write through this mount.
fn common_source(mount: &Mount) -> Option<&str> {
    let device = match &mount.kind {
        MountKind::Volume { driver: Some(driver), .. } => driver.options.get("device"),
        MountKind::Volume { driver: None, .. } | MountKind::Bind { .. } => None,
        MountKind::Tmpfs { .. } | MountKind::Image { .. } | MountKind::Npipe => return None,
    };
    // Volumes with different names can lead to one directory.
    let directory = device.filter(|device| device.contains('/'));
    let mut sources = directory.into_iter().chain([&mount.source]);
    let common = sources.find(|source| !source.is_empty() && !source.contains(PER_REPLICA));
    common.filter(|_| !mount.read_only).map(String::as_str)
}
