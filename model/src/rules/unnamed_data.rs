//! Pure: data that has no volume name, and how strongly it holds a task: anonymous volumes, and bind-mounted
//! directories on a node's own disk.
//!
//! Only the nodes keep records of such data. Each reports when a slot has last started on its copy, so the newest
//! report names the current copy, also after a restore of the managers. A report has a key that no volume can have
//! as its name:
//!
//! ```text
//!   db.1:SERVICE_ID     the anonymous volumes of a slot, which a new service of the same name does not get
//!   db.1:/srv/db        a directory
//! ```

use super::local_volumes::{Affinity, host_path, is_exclusive};
use crate::name::short_list;
use crate::node::UnnamedData;
use crate::task::container::Mount;
use crate::{Node, ServiceMode, Tables, Task};

const SEPARATOR: char = ':';
const FIRST_SLOT: u64 = 1;

/// Current copy of some unnamed data.
#[derive(Clone, Copy, Debug)]
pub struct CurrentCopy<'n> {
    pub node: &'n Node,
    pub data: UnnamedData,
}

/// Tie of a task to the current copy of some unnamed data.
#[derive(Clone, Debug)]
pub struct UnnamedClaim<'n> {
    pub key: String,
    pub node: &'n Node,
    pub affinity: Affinity,
}

pub fn anonymous_key(task: &Task) -> String {
    format!("{}.{}{SEPARATOR}{}", task.service_name, task.slot, task.service_id)
}

pub fn directory_key(task: &Task, mount: &Mount) -> String {
    format!(
        "{}.{}{SEPARATOR}{}",
        task.service_name,
        task.slot,
        host_path(mount).unwrap_or_default()
    )
}

pub fn is_key(name: &str) -> bool {
    name.contains(SEPARATOR)
}

/// Returns the path in the key of a directory.
pub fn directory_of(key: &str) -> Option<&str> {
    key.split_once(SEPARATOR).map(|(_, rest)| rest).filter(|rest| rest.starts_with('/'))
}

/// Names a volume or unnamed data for the user.
pub fn title(name: &str) -> String {
    match directory_of(name) {
        Some(path) => format!("bind mount {path}"),
        None if is_key(name) => "anonymous volume".to_owned(),
        None => format!("volume {name}"),
    }
}

/// Names several volumes and pieces of unnamed data for the user.
pub fn titles(names: &[String]) -> String {
    if names.iter().any(|name| is_key(name)) {
        short_list(names.iter().map(|name| title(name)))
    } else {
        format!("volume {}", short_list(names))
    }
}

/// True for a task of a replicated service. Other tasks have no successor on another node, or begin anew.
pub fn can_be_held(task: &Task) -> bool {
    task.slot > 0 && task.job_iteration.is_none()
}

/// Returns the writable bind mounts of a task, including volumes with the option `o=bind`.
pub fn directories(task: &Task) -> impl Iterator<Item = &Mount> {
    let mounts = task.spec.container.mounts.iter();
    mounts.filter(|mount| {
        host_path(mount).is_some_and(|path| path.starts_with('/')) && !mount.read_only
    })
}

/// Returns all keys under which a node may report data of a task.
pub fn keys(task: &Task) -> impl Iterator<Item = String> {
    let of_directories = directories(task).map(|mount| directory_key(task, mount));
    of_directories.chain([anonymous_key(task)]).filter(|_| can_be_held(task))
}

/// Returns the tie of a task to the data under one of its keys.
pub fn affinity(tables: &Tables, task: &Task, key: &str, is_database: bool) -> Affinity {
    let Some(service) = tables.services.get(&task.service_id) else { return Affinity::None };
    let ServiceMode::Replicated { .. } = service.spec.mode else { return Affinity::None };
    let label = service.spec.options().sticky_volumes;
    if label.or(tables.swarm_options().sticky_volumes) == Some(false) {
        return Affinity::None;
    }
    let is_labelled = label == Some(true);
    let directory = directories(task).find(|mount| directory_key(task, mount) == key);
    let (is_preferred, is_required) = match directory {
        Some(mount) if is_exclusive(mount, service.spec.mode) => (true, is_database || is_labelled),
        // The first replica may have been the only one.
        Some(_) => (is_database, is_database && (is_labelled || task.slot == FIRST_SLOT)),
        None => (true, is_database),
    };
    match (is_required, is_preferred) {
        (true, _) => Affinity::Required,
        (false, true) => Affinity::Preferred,
        (false, false) => Affinity::None,
    }
}

/// Returns the ties of a task, without those that `volume accept` has ended. `current` finds the copy for a key.
pub fn claims<'n>(
    tables: &Tables,
    task: &Task,
    current: impl Fn(&str) -> Option<CurrentCopy<'n>>,
) -> Vec<UnnamedClaim<'n>> {
    let mut claims = Vec::new();
    for key in keys(task) {
        let Some(CurrentCopy { node, data }) = current(&key) else { continue };
        let affinity = affinity(tables, task, &key, data.is_database);
        let consent = tables.volume_records().consent(&key, &node.id, &task.service_id);
        if affinity != Affinity::None && consent.is_none() {
            claims.push(UnnamedClaim { key, node, affinity });
        }
    }
    claims
}

/// Returns the data for which a task waits. This visits all nodes; `VolumeUsers` has an index.
pub fn awaited_by<'t>(tables: &'t Tables, task: &Task) -> Vec<UnnamedClaim<'t>> {
    let current = |key: &str| newest_copy(tables.nodes.values().map(AsRef::as_ref), key);
    let mut claims = claims(tables, task, current);
    claims.retain(|claim| claim.affinity == Affinity::Required);
    claims
}

/// Returns the copy on which a task has started last.
pub fn newest_copy<'n>(
    nodes: impl Iterator<Item = &'n Node>,
    key: &str,
) -> Option<CurrentCopy<'n>> {
    let copies = nodes.filter_map(|node| Some(CurrentCopy { node, data: node.unnamed_data(key)? }));
    copies.max_by_key(|copy| copy.data.written_at)
}

impl Node {
    /// Returns the keys of the unnamed data that the node has reported.
    pub fn unnamed_keys(&self) -> impl Iterator<Item = &String> {
        self.description.iter().flat_map(|description| description.volumes.unnamed.keys())
    }

    pub fn unnamed_data(&self, key: &str) -> Option<UnnamedData> {
        self.description.as_ref()?.volumes.unnamed.get(key).copied()
    }
}
