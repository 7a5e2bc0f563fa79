//! Pure: the users of a move, and the data of theirs that does not move.

use std::collections::BTreeSet;
use std::path::Path;

use swarmnet_model::rules::local_volumes::{self, host_path};
use swarmnet_model::rules::service_volumes::{ServiceVolumes, VolumeUser};
use swarmnet_model::rules::unnamed_data;
use swarmnet_model::task::container::MountKind;
use swarmnet_model::volume_move::TaskContainer;
use swarmnet_model::{Node, Tables, Task, TaskId, VolumeMove};

pub(super) fn of<'t>(tables: &'t Tables, moved: &VolumeMove) -> Vec<VolumeUser<'t>> {
    ServiceVolumes::of(tables).users_of_move(moved)
}

/// Returns the keys of the anonymous volumes and directories that hold the users of a move on the source.
pub(super) fn unnamed_data<'t>(tables: &'t Tables, moved: &VolumeMove) -> Vec<(&'t Task, String)> {
    let mut keys = Vec::new();
    for user in of(tables, moved) {
        let claims = unnamed_data::awaited_by(tables, user.task).into_iter();
        let left = claims.filter(|claim| claim.node.id != moved.to);
        keys.extend(left.map(|claim| (user.task, claim.key)));
    }
    keys
}

/// Returns a path whose files a task on another node would not get. After a takeover from Compose, a spec mounts
/// anonymous volumes by their generated names, and these count as named.
pub(super) fn transient_path(tables: &Tables, container: &TaskContainer) -> Option<String> {
    let task = tables.tasks.get(&TaskId::from_text(&container.task_id));
    let mounts = task.map_or(&[][..], |task| &task.spec.container.mounts);
    let is_named = |path: &str| {
        mounts
            .iter()
            .any(|mount| !mount.source.is_empty() && Path::new(&mount.target) == Path::new(path))
    };
    container.anonymous_data.iter().find(|path| !is_named(path)).cloned()
}

/// Returns a path at which a writer has files in an anonymous volume that hides a part of `volume`.
pub(super) fn hidden_path(
    tables: &Tables,
    container: &TaskContainer,
    volume: &str,
) -> Option<String> {
    let task = tables.tasks.get(&TaskId::from_text(&container.task_id))?;
    let is_in_volume = |path: &str| {
        let mounts = &task.spec.container.mounts;
        let mut parents = Path::new(path).ancestors().skip(1);
        let enclosing = parents
            .find_map(|parent| mounts.iter().find(|mount| Path::new(&mount.target) == parent));
        local_volumes::of_task(task)
            .any(|(name, mount)| name == volume && !mount.read_only && Some(mount) == enclosing)
    };
    container.anonymous_data.iter().find(|path| is_in_volume(path)).cloned()
}

/// Returns a line for each mount whose data is on the node, except for the `known` volumes.
pub(super) fn staying_data<'t>(
    tasks: impl Iterator<Item = &'t Task>,
    node: &Node,
    known: &[String],
) -> Vec<String> {
    let mut notes = BTreeSet::new();
    for task in tasks {
        let mut note = |data: String| {
            notes.insert(format!(
                "{data} of service {} stays on {}",
                task.service_name,
                node.hostname()
            ))
        };
        for mount in &task.spec.container.mounts {
            if let Some(path) = host_path(mount) {
                note(format!("the bind source {path}"));
            } else if matches!(mount.kind, MountKind::Volume { .. }) && mount.source.is_empty() {
                note(format!("the anonymous volume at {}", mount.target));
            }
        }
        for (name, _) in local_volumes::of_task(task) {
            if (node.has_volume(&name) || node.has_shared_volume(&name)) && !known.contains(&name) {
                note(format!("volume {name}"));
            }
        }
    }
    notes.into_iter().collect()
}

/// Returns a volume that was created with options on the source. The target would create an empty one.
pub(super) fn missing_shared_volume(
    tables: &Tables,
    moved: &VolumeMove,
    task: &Task,
) -> Option<String> {
    let source = tables.nodes.get(&moved.from)?;
    let target = tables.nodes.get(&moved.to)?;
    let mut names = local_volumes::of_task(task).map(|(name, _)| name);
    names.find(|name| source.has_shared_volume(name) && !target.has_shared_volume(name))
}

/// Returns a line for each user whose constraints the move has changed.
pub(super) fn changed_constraints(
    before: &Tables,
    after: &Tables,
    moved: &VolumeMove,
) -> Vec<String> {
    let mut notes = Vec::new();
    for user in of(before, moved) {
        let Some(service) = after.services.get(&user.service.id) else { continue };
        let constraints = &service.spec.task.placement.constraints;
        if *constraints != user.service.spec.task.placement.constraints {
            notes.push(format!(
                "service {} now has the constraint {}: change its stack file, too",
                service.spec.name,
                constraints.join(", ")
            ));
        }
    }
    notes
}
