//! Pure: single writers on shared storage, which are not replaced while any node still reaches their node.
//!
//! A node without a manager keeps its containers, so a successor would write the same files. The leader keeps the
//! result of the nodes' probes in [`crate::node::NodeStatus::is_reached`].

use super::databases::data_folder;
use super::local_volumes::{self, Affinity, affinity, awaited_by, is_sole_writer, is_transient};
use super::unnamed_data::directory_key;
use crate::cluster::tables::Tables;
use crate::node::{Availability, Node};
use crate::reason::TaskReason;
use crate::service::ServiceMode;
use crate::task::Task;
use crate::task::container::{LogDriver, Mount, MountKind};
use crate::task::state::{DesiredState, TaskState};

/// True if the task keeps its slot, although the managers have lost its node.
pub fn is_held(tables: &Tables, task: &Task) -> bool {
    tables.node_of(task).is_some_and(|node| node.status.is_reached && may_write(tables, node, task))
}

/// True for a single writer on shared storage that may run on `node`. A task that has been given up does not count,
/// and neither does one on a drained node: with the drain, the operator accepts the risk.
pub fn may_write(tables: &Tables, node: &Node, task: &Task) -> bool {
    let may_run = (TaskState::Assigned..=TaskState::Running).contains(&task.status.state)
        && task.desired_state != DesiredState::Ready
        && task.status.reason != Some(TaskReason::NodeLost)
        && node.spec.availability != Availability::Drain;
    let Some(service) = tables.services.get(&task.service_id).filter(|_| may_run) else {
        return false;
    };
    let spec = &service.spec;
    let is_single_writer = |mount: &Mount| {
        is_sole_writer(mount, spec.mode) && affinity(mount, spec, tables) != Affinity::None
    };
    let mut mounts = task.spec.container.mounts.iter();
    matches!(spec.mode, ServiceMode::Replicated { .. })
        && mounts.any(|mount| is_single_writer(mount) && is_shared(tables, node, task, mount))
}

/// True if a successor on another node may get the same files.
fn is_shared(tables: &Tables, node: &Node, task: &Task, mount: &Mount) -> bool {
    match &mount.kind {
        // The node has found the directory on its own disk.
        _ if node.unnamed_data(&directory_key(task, mount)).is_some() => false,
        MountKind::Volume { driver, .. } => {
            let has_driver = driver.as_ref().is_some_and(may_be_remote)
                && !is_transient(mount)
                && !mount.source.contains(".Node.");
            has_driver
                || local_volumes::of_task(task)
                    .any(|(name, local)| local == mount && node.has_shared_volume(&name))
        }
        // Other bind mounts, such as those of proxies and logs, must not delay a failover. A task with data on
        // the node's own disk waits for the node anyway.
        MountKind::Bind { .. } => {
            data_folder(&task.spec.container) == Some(mount.target.as_str())
                && !awaited_by(tables, task).iter().any(|name| node.has_volume(name))
        }
        MountKind::Tmpfs { .. } | MountKind::Image { .. } | MountKind::Npipe => false,
    }
}

fn may_be_remote(driver: &LogDriver) -> bool {
    let is_builtin = matches!(driver.name.as_str(), "" | "local");
    let is_tmpfs = driver.options.get("type").is_some_and(|kind| kind == "tmpfs");
    !is_builtin || !driver.options.is_empty() && !is_tmpfs
}
