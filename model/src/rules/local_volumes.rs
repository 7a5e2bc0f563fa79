//! Pure: the definition of a local volume, and how strongly it holds a task on its node.
//!
//! A volume is local if its mount has a name but no driver and no options ([`mounts`]), and its node
//! reports it on the own disk: a volume that was created beforehand may be shared storage.

use std::sync::Arc;

use super::service_volumes::unfinished_writers;
use super::unnamed_data;
use crate::cluster::tables::Tables;
use crate::cluster::volumes::{MovePhase, VolumeMove};
use crate::id::NodeId;
use crate::node::{Node, NodeState};
use crate::service::{Service, ServiceMode, ServiceSpec};
use crate::task::Task;
use crate::task::container::{ContainerSpec, Mount, MountKind};
use crate::template::{TemplateContext, expand};

/// Entry among a node's volumes if the list is incomplete. No volume has this name.
pub const MORE_VOLUMES: &str = "*";
/// Length of the random name of an anonymous volume.
const ANONYMOUS_LENGTH: usize = 64;
/// Placeholders in the name of a volume that is meant to differ from node to node, or from task to task.
const PER_NODE: &str = ".Node.";
const PER_TASK: [&str; 2] = [".Task.ID", ".Task.Name"];

/// Tie between a task and the nodes with its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Affinity {
    None,
    /// The task fails over if these nodes refuse it.
    Preferred,
    /// The task waits for these nodes.
    Required,
}

/// Local volume of a task, with the task's tie to it.
#[derive(Clone, Debug)]
pub struct Claim {
    pub name: String,
    /// True if no other replica has this volume, or had it before the service was scaled up.
    pub is_exclusive: bool,
    pub is_written: bool,
    pub affinity: Affinity,
}

/// True for a name that the engine has chosen.
pub fn is_anonymous(name: &str) -> bool {
    name.len() == ANONYMOUS_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// True for a name that the engine accepts, and that is therefore safe in a path.
pub fn is_valid_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}

/// Returns the mounts of named volumes without a driver and without options.
pub fn mounts(container: &ContainerSpec) -> impl Iterator<Item = &Mount> {
    let local = container.mounts.iter().filter(|mount| is_plain_local(mount));
    local.filter(|mount| !is_transient(mount) && !mount.source.contains(PER_NODE))
}

/// True for a volume without a driver and without options.
pub fn is_plain_local(mount: &Mount) -> bool {
    match &mount.kind {
        MountKind::Volume { driver, .. } => driver.as_ref().is_none_or(|driver| {
            matches!(&*driver.name, "" | "local") && driver.options.is_empty()
        }),
        MountKind::Bind { .. }
        | MountKind::Tmpfs { .. }
        | MountKind::Image { .. }
        | MountKind::Npipe => false,
    }
}

/// Returns the path on the node behind a bind mount, or behind a volume with the option `o=bind`.
pub fn host_path(mount: &Mount) -> Option<&str> {
    if let MountKind::Bind { .. } = mount.kind {
        return Some(&mount.source);
    }
    let MountKind::Volume { driver: Some(driver), .. } = &mount.kind else { return None };
    let binds =
        driver.options.get("o")?.split(',').any(|option| matches!(option, "bind" | "rbind"));
    driver.options.get("device").map(String::as_str).filter(|_| binds)
}

/// True if each task gets a new volume.
pub(super) fn is_transient(mount: &Mount) -> bool {
    mount.source.is_empty() || PER_TASK.iter().any(|part| mount.source.contains(part))
}

/// Returns the [`mounts`] of a task, each with the name of its volume.
pub fn of_task(task: &Task) -> impl Iterator<Item = (String, &Mount)> {
    mounts(&task.spec.container).filter_map(move |mount| Some((expanded_name(task, mount)?, mount)))
}

fn expanded_name(task: &Task, mount: &Mount) -> Option<String> {
    let node_id = &NodeId::from_text("");
    let context =
        TemplateContext { task, node_id, node_hostname: "", node_os: "", node_architecture: "" };
    expand(&mount.source, &context).ok().filter(|name| !name.contains('/'))
}

/// Returns the names of the volumes that a task may write.
pub fn written_by(task: &Task) -> impl Iterator<Item = String> {
    of_task(task).filter(|(_, mount)| !mount.read_only).map(|(name, _)| name)
}

/// Returns the move that keeps the task from running.
pub fn holding_move<'t>(tables: &'t Tables, task: &Task) -> Option<&'t VolumeMove> {
    let mut holding =
        tables.volume_records().moves.iter().filter(|record| record.phase != MovePhase::Copying);
    holding.find(|record| of_task(task).any(|(name, _)| record.volumes.contains(&name)))
}

/// True if no other replica has this volume: the service has one replica, or a volume per slot. A task
/// may still be pending when its service is scaled to 0.
pub fn is_exclusive(mount: &Mount, mode: ServiceMode) -> bool {
    let is_single = matches!(
        mode,
        ServiceMode::Replicated { replicas: 0 | 1 }
            | ServiceMode::ReplicatedJob { total_completions: 0 | 1, .. }
    );
    is_single || mount.source.contains(".Task.Slot")
}

/// True if a task writes one of the [`mounts`], and no other replica has its volume.
pub fn is_sole_writer(mount: &Mount, mode: ServiceMode) -> bool {
    !mount.read_only && is_exclusive(mount, mode)
}

/// True if a service has a sole writer that waits for this volume, or keeps one as its original replica. Such a
/// task starts without its data only with the operator's consent. `spec` may be that of an update.
pub fn is_bound(mount: &Mount, spec: &ServiceSpec, tables: &Tables) -> bool {
    let is_single_so_far = |service: &Arc<Service>| {
        service.spec.name == spec.name
            && service.spec.mode == ServiceMode::Replicated { replicas: 1 }
    };
    !mount.read_only
        && affinity(mount, spec, tables) != Affinity::None
        && (is_exclusive(mount, spec.mode)
            || tables.volume_records().original_replicas.contains_key(&spec.name)
            || tables.services.values().any(is_single_so_far))
}

/// Returns the volumes that tie a task to a node.
pub fn claims(tables: &Tables, task: &Task) -> Vec<Claim> {
    let Some(service) = tables.services.get(&task.service_id) else { return Vec::new() };
    let spec = &service.spec;
    let mut claims = Vec::new();
    for (name, mount) in of_task(task) {
        let is_original =
            tables.volume_records().original_slot(&spec.name, &name) == Some(task.slot);
        let is_exclusive = is_original || is_exclusive(mount, spec.mode);
        let is_written = !mount.read_only;
        let affinity = match affinity(mount, spec, tables) {
            Affinity::None => continue,
            Affinity::Preferred if is_original && is_written => Affinity::Required,
            affinity @ (Affinity::Preferred | Affinity::Required) => affinity,
        };
        claims.push(Claim { name, is_exclusive, is_written, affinity });
    }
    claims
}

/// Returns the volumes for which a task waits, followed by the keys of such unnamed data.
pub fn awaited_by(tables: &Tables, task: &Task) -> Vec<String> {
    let claims = claims(tables, task).into_iter();
    let named = claims.filter(|claim| claim.affinity == Affinity::Required).map(|claim| claim.name);
    named.chain(unnamed_data::awaited_by(tables, task).into_iter().map(|claim| claim.key)).collect()
}

/// Returns the volumes to which a task is bound: it waits for them, and is their sole or original writer.
pub fn bound_to(tables: &Tables, task: &Task) -> Vec<String> {
    let is_bound = |claim: &Claim| {
        claim.is_exclusive && claim.is_written && claim.affinity == Affinity::Required
    };
    claims(tables, task).into_iter().filter(is_bound).map(|claim| claim.name).collect()
}

/// True if a task got a volume's name only because its service was scaled up.
pub fn is_added_replica(tables: &Tables, task: &Task, name: &str) -> bool {
    let original = tables.volume_records().original_slot(&task.service_name, name);
    original.is_some_and(|slot| slot != task.slot)
}

/// True if the node's last report shows a volume empty after the stop of its writers, and it has had none since.
pub fn was_left_empty(tables: &Tables, node: &Node, name: &str) -> bool {
    let description = node.description.as_ref();
    description.is_some_and(|description| description.volumes.empty_after_stop.contains(name))
        && unfinished_writers(tables, name, &node.id).is_empty()
}

/// Returns the affinity of one of the [`mounts`]. Without a label, only a sole writer waits.
pub fn affinity(mount: &Mount, spec: &ServiceSpec, tables: &Tables) -> Affinity {
    match spec.options().sticky_volumes.or(tables.swarm_options().sticky_volumes) {
        _ if spec.mode.is_per_node() => Affinity::None,
        Some(false) => Affinity::None,
        Some(true) => Affinity::Required,
        None if is_sole_writer(mount, spec.mode) => Affinity::Required,
        None => Affinity::Preferred,
    }
}

/// Returns the strongest affinity of a service to a volume that may be local on some node.
pub fn service_affinity(spec: &ServiceSpec, tables: &Tables) -> Affinity {
    let is_local = |mount: &&Mount| {
        mount.source.contains("{{")
            || tables.nodes.values().any(|node| node.may_have_volume(&mount.source))
    };
    let local = mounts(&spec.task.container).filter(is_local);
    local.map(|mount| affinity(mount, spec, tables)).max().unwrap_or(Affinity::None)
}

impl Node {
    /// Returns the local volumes that the node has reported.
    pub fn volumes(&self) -> impl Iterator<Item = &str> {
        self.description
            .iter()
            .flat_map(|description| &description.volumes.local)
            .map(String::as_str)
    }

    /// True if the node has reported this local volume.
    pub fn has_volume(&self, name: &str) -> bool {
        self.description
            .as_ref()
            .is_some_and(|description| description.volumes.local.contains(name))
    }

    /// True unless the node's report shows that it lacks this local volume.
    pub fn may_have_volume(&self, name: &str) -> bool {
        let is_unknown = self.has_volume(MORE_VOLUMES)
            || !self.has_engine() && self.volume_uses.contains_key(name);
        self.has_volume(name) || is_unknown && !self.has_shared_volume(name)
    }

    /// True if the node has this local volume, and has not found it empty.
    pub fn has_data_in(&self, name: &str) -> bool {
        self.has_volume(name)
            && self
                .description
                .as_ref()
                .is_some_and(|description| !description.volumes.empty.contains(name))
    }

    /// True unless the node lacks this local volume, or is ready and has found it empty.
    pub fn may_have_data_in(&self, name: &str) -> bool {
        let is_empty = self.has_volume(name)
            && !self.has_data_in(name)
            && self.status.state == NodeState::Ready;
        self.may_have_volume(name) && !is_empty
    }

    /// True if the node has this volume on storage that other nodes may have, too.
    pub fn has_shared_volume(&self, name: &str) -> bool {
        self.description
            .as_ref()
            .is_some_and(|description| description.volumes.shared.contains(name))
    }
}
