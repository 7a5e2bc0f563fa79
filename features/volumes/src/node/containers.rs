//! Facts about the containers that use a volume, from their real mounts. A spec does not show the volumes that
//! an image declares.

use std::io;
use std::path::Path;

use swarmnet_docker_client::objects::{ContainerSummary, MountPoint};
use swarmnet_model::rules::local_volumes::is_anonymous;
use swarmnet_model::volume_move::{TaskContainer, VolumeFacts};

use super::handle::Handle;
use super::walk::{Kind, walk};

/// Returns the containers that mount a volume. The facts for the manager's checks and the node's own last check both
/// start from these, so that the node refuses no container that the manager could not see.
pub(super) fn users<'c>(
    volume: &str,
    running: &'c [ContainerSummary],
) -> impl Iterator<Item = &'c ContainerSummary> {
    running.iter().filter(move |container| container.mounts_of(volume).next().is_some())
}

/// Adds the running containers that mount a volume to its facts.
pub(super) fn add_users(facts: &mut VolumeFacts, volume: &str, running: &[ContainerSummary]) {
    for container in users(volume, running) {
        let name = container.name().to_owned();
        let is_writer = container.mounts_of(volume).any(|mount| mount.is_writable);
        if let Some(task_id) = container.task_id().map(str::to_owned) {
            let anonymous = container.mounts.iter().filter(|mount| has_anonymous_data(mount));
            let anonymous_data = anonymous.map(|mount| mount.destination.clone()).collect();
            facts.containers.push(TaskContainer { name, task_id, is_writer, anonymous_data });
        } else if is_writer {
            facts.standalone_writers.push(name);
        } else {
            facts.standalone_readers.push(name);
        }
    }
}

fn has_anonymous_data(mount: &MountPoint) -> bool {
    mount.is_writable
        && mount.name.as_deref().is_some_and(is_anonymous)
        && may_have_files(Path::new(&mount.source))
}

/// Directories alone are not data: the engine creates them as mount points.
fn may_have_files(directory: &Path) -> bool {
    let search = Handle::root(directory).and_then(|root| {
        walk(&root, |entry| {
            if entry.kind == Kind::File {
                Err(io::ErrorKind::DirectoryNotEmpty.into())
            } else {
                Ok(())
            }
        })
    });
    search.is_err()
}
