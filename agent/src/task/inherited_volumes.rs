//! Anonymous volumes that the first task of a slot takes over from its predecessor in Docker Swarm.
//!
//! `swarmnet migrate` leaves a file for each such slot. The slot then keeps these volumes like its own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use swarmnet_model::Task;
use swarmnet_model::migrate::AnonymousVolumes;
use swarmnet_model::task::container::{Mount, MountKind};

/// Folder in the folder of a move, with a file of [`AnonymousVolumes`] for each name of a task.
pub const INHERITED_VOLUMES: &str = "inherited-volumes";
/// Age from which a file no longer counts: its slot has run on another node meanwhile.
const VALIDITY: Duration = Duration::from_secs(3600);

/// Volumes that wait for a task.
pub(super) struct Inheritance {
    file: PathBuf,
    /// The task, with mounts of these volumes.
    pub(super) task: Task,
}

impl Inheritance {
    pub(super) fn find(folder: &Path, task: &Task) -> Option<Self> {
        let file = folder.join(task.name());
        if file.metadata().ok()?.modified().ok()?.elapsed().is_ok_and(|age| age > VALIDITY) {
            return None;
        }
        let volumes: AnonymousVolumes = serde_json::from_slice(&std::fs::read(&file).ok()?).ok()?;
        let mut task = task.clone();
        volumes
            .into_iter()
            .for_each(|(target, name)| mount(&mut task.spec.container.mounts, target, name));
        Some(Self { file, task })
    }

    /// Ends the offer, once the container exists.
    pub(super) fn accept(&self) {
        if let Err(error) = std::fs::remove_file(&self.file) {
            tracing::debug!(%error, "the next task may inherit the volumes, too");
        }
    }
}

fn mount(mounts: &mut Vec<Mount>, target: String, source: String) {
    match mounts.iter_mut().find(|mount| Path::new(&mount.target) == Path::new(&target)) {
        Some(own) if own.source.is_empty() && matches!(own.kind, MountKind::Volume { .. }) => {
            own.source = source
        }
        Some(_) => {}
        None => {
            let kind = MountKind::Volume {
                no_copy: false,
                labels: BTreeMap::new(),
                driver: None,
                subpath: None,
            };
            mounts.push(Mount { kind, source, target, read_only: false, consistency: None });
        }
    }
}
