//! Finds the anonymous volumes and the local directories among the mounts of a container.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use swarmnet_model::Task;
use swarmnet_model::rules::bind_sources::can_be_damaged;
use swarmnet_model::rules::local_volumes::{host_path, is_anonymous, is_plain_local};
use swarmnet_model::rules::unnamed_data::{anonymous_key, can_be_held, directories, directory_key};
use tokio::task::spawn_blocking;

use super::has_sqlite_file;
use crate::engine::local_volumes::SharedStorage;
use crate::engine::{ContainerFacts, WritableMount};

/// Directories whose files are the kernel's.
const KERNEL_DIRECTORIES: [&str; 2] = ["/proc", "/sys"];

/// Returns the mounts that may hold data of the slot, each with its key and its source.
pub(super) async fn data_mounts(
    task: &Task,
    container: &ContainerFacts,
) -> Vec<(String, String, WritableMount)> {
    let mut volumes = Vec::new();
    let mut binds = Vec::new();
    for mount in container.mounts.iter().filter(|_| task.job_iteration.is_none()) {
        let is_there = |target: &str| Path::new(target) == Path::new(&mount.target);
        let requested =
            task.spec.container.mounts.iter().find(|requested| is_there(&requested.target));
        let directory = directories(task).find(|directory| is_there(&directory.target));
        if let Some(name) = mount.volume.as_ref().filter(|name| is_anonymous(name))
            && requested
                .is_none_or(|requested| requested.source.is_empty() && is_plain_local(requested))
        {
            volumes.push((anonymous_key(task), name.clone(), mount.clone()));
        } else if let Some(directory) = directory.filter(|_| can_be_held(task)) {
            // The engine mounts the device of a volume only while a container runs.
            let device = host_path(directory).filter(|_| mount.volume.is_some());
            let path = device.map_or_else(|| mount.path.clone(), PathBuf::from);
            let source = path.display().to_string();
            binds.push((
                directory_key(task, directory),
                source,
                WritableMount { path, ..mount.clone() },
            ));
        }
    }
    binds.retain(|(_, source, mount)| {
        can_be_damaged(source)
            && !KERNEL_DIRECTORIES.iter().any(|directory| mount.path.starts_with(directory))
    });
    if !binds.is_empty() {
        let local = spawn_blocking(move || {
            let shared = SharedStorage::read();
            binds.retain(|(_, _, mount)| is_local_data(&mount.path, &shared));
            binds
        });
        volumes.extend(local.await.unwrap_or_default());
    }
    volumes
}

/// True for a directory, and for a file that is or may become a database. The engine may yet create a missing path.
fn is_local_data(path: &Path, shared: &SharedStorage) -> bool {
    let may_have_data = |real: &Path| {
        let is_empty_file = real.metadata().is_ok_and(|file| file.is_file() && file.len() == 0);
        real.is_dir()
            || is_empty_file
            || real.is_file() && has_sqlite_file(real, SystemTime::UNIX_EPOCH)
    };
    // The path itself is checked first, because a network file system may hang.
    !shared.contains(path)
        && path.canonicalize().map_or(true, |real| !shared.contains(&real) && may_have_data(&real))
}
