//! Lists the named volumes of the engine's driver `local`.
//!
//! The engine's folder is read, because the engine's own list waits for every volume plugin. The data of a
//! shared volume is not read, because a network file system may hang.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use swarmnet_model::NodeVolumes;
use swarmnet_model::limits::{NAME_ENTRY_BYTES, NAME_LIST_BYTES_MAX};
use swarmnet_model::rules::local_volumes::{MORE_VOLUMES, is_anonymous};

/// Room that the other lists leave in a description. Tasks wait for the empty volumes that do not fit.
const EMPTY_AFTER_STOP_BYTES_MAX: usize = NAME_LIST_BYTES_MAX / 4;

/// Beginnings of the types of file systems that several hosts mount at once.
const SHARED_FILE_SYSTEMS: [&str; 15] = [
    "nfs",
    "cifs",
    "smb",
    "ceph",
    "gfs2",
    "ocfs2",
    "lustre",
    "beegfs",
    "gpfs",
    "fuse.glusterfs",
    "fuse.ceph",
    "fuse.sshfs",
    "fuse.juicefs",
    "fuse.mfs",
    "fuse.seaweedfs",
];

/// Returns the volumes in the engine's data folder, with [`MORE_VOLUMES`] if some may be missing.
/// Warns of an incomplete list, unless the list `before` was incomplete, too.
pub(super) async fn list(data_folder: &str, before: &NodeVolumes) -> NodeVolumes {
    if data_folder.is_empty() {
        return NodeVolumes::default();
    }
    let folder = Path::new(data_folder).join("volumes");
    let found =
        tokio::task::spawn_blocking(move || read(&folder.canonicalize()?, &SharedStorage::read()));
    let (volumes, reason) = match found.await.unwrap_or_else(|error| Err(error.into())) {
        Ok(volumes) => (volumes, "too many volumes: remove unused ones".to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return NodeVolumes::default(),
        Err(error) => {
            let local = before.local.iter().cloned().chain([MORE_VOLUMES.to_owned()]).collect();
            (NodeVolumes { local, ..NodeVolumes::default() }, error.to_string())
        }
    };
    if volumes.local.contains(MORE_VOLUMES) && !before.local.contains(MORE_VOLUMES) {
        tracing::warn!(
            data_folder,
            reason,
            "cannot list all volumes; every named volume counts as local on this node"
        );
    }
    volumes
}

/// The node's mount points, each with true for a shared file system.
pub(crate) struct SharedStorage(BTreeMap<PathBuf, bool>);

impl SharedStorage {
    pub(crate) fn read() -> Self {
        let mounts = std::fs::read("/proc/self/mounts").unwrap_or_default();
        Self::parse(&String::from_utf8_lossy(&mounts))
    }

    fn parse(mounts: &str) -> Self {
        let point = |line: &str| {
            let mut fields = line.split(' ').skip(1);
            let path = fields.next()?.replace("\\040", " ");
            let kind = fields.next()?;
            Some((path.into(), SHARED_FILE_SYSTEMS.iter().any(|shared| kind.starts_with(shared))))
        };
        Self(mounts.lines().filter_map(point).collect())
    }

    /// True for a path on a shared file system. Links are not followed.
    pub(crate) fn contains(&self, path: &Path) -> bool {
        path.ancestors().find_map(|ancestor| self.0.get(ancestor)) == Some(&true)
    }
}

fn read(folder: &Path, storage: &SharedStorage) -> io::Result<NodeVolumes> {
    let mut local = BTreeSet::new();
    let mut shared = BTreeSet::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let data = entry.path().join("_data");
        if is_anonymous(&name) || entry.file_type().is_ok_and(|kind| !kind.is_dir()) {
            continue;
        }
        let is_shared = storage.contains(&data) || has_options(&entry.path()) || data.is_symlink();
        if is_shared { &mut shared } else { &mut local }.insert(name);
    }
    let local = bounded(local);
    let empty = local.iter().filter(|name| is_empty(folder, name)).cloned().collect();
    let empty = bounded_by(empty, NAME_LIST_BYTES_MAX / 2);
    let shared = bounded_by(shared, NAME_LIST_BYTES_MAX);
    Ok(NodeVolumes { local, empty, shared, ..NodeVolumes::default() })
}

/// Returns those of the volumes that are empty now.
pub(crate) async fn empty_among(
    data_folder: &str,
    mut names: BTreeSet<String>,
) -> BTreeSet<String> {
    let folder = Path::new(data_folder).join("volumes");
    let found = tokio::task::spawn_blocking(move || {
        names.retain(|name| is_empty(&folder, name));
        bounded_by(names, EMPTY_AFTER_STOP_BYTES_MAX)
    });
    found.await.unwrap_or_default()
}

/// False also if the volume cannot be read.
fn is_empty(folder: &Path, name: &str) -> bool {
    std::fs::read_dir(folder.join(name).join("_data")).is_ok_and(|mut files| files.next().is_none())
}

/// Content of a volume's `opts.json`.
#[derive(Default, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VolumeOptions {
    mount_device: String,
}

/// True for a volume that is a mount of something else, such as NFS.
fn has_options(volume: &Path) -> bool {
    let text = std::fs::read(volume.join("opts.json")).unwrap_or_default();
    let options: VolumeOptions = serde_json::from_slice(&text).unwrap_or_default();
    !options.mount_device.is_empty()
}

fn bounded_by(mut names: BTreeSet<String>, bytes_max: usize) -> BTreeSet<String> {
    let mut bytes = 0;
    names.retain(|name| {
        bytes += name.len() + NAME_ENTRY_BYTES;
        bytes <= bytes_max
    });
    names
}

fn bounded(names: BTreeSet<String>) -> BTreeSet<String> {
    let all = names.len();
    let mut names = bounded_by(names, NAME_LIST_BYTES_MAX);
    if names.len() < all {
        names.insert(MORE_VOLUMES.to_owned());
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_named_volumes_on_the_own_disk_are_listed() {
        let root = tempfile::tempdir().unwrap();
        let volumes = root.path().join("volumes");
        for name in ["data", "shared", &"a".repeat(64)] {
            std::fs::create_dir_all(volumes.join(name)).unwrap();
        }
        std::fs::write(volumes.join("metadata.db"), "").unwrap();
        std::fs::write(volumes.join("shared/opts.json"), r#"{"MountDevice": ":/export"}"#).unwrap();
        let listed = list(root.path().to_str().unwrap(), &NodeVolumes::default()).await.local;
        assert_eq!(listed, ["data".to_owned()].into());
    }

    #[tokio::test]
    async fn an_unreadable_folder_may_have_any_volume() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("volumes"), "").unwrap();
        let listed = list(root.path().to_str().unwrap(), &NodeVolumes::default()).await.local;
        assert_eq!(listed, [MORE_VOLUMES.to_owned()].into());
    }

    #[test]
    fn links_and_network_file_systems_are_shared_storage() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path();
        for path in ["empty/_data", "disk/_data/rows", "nfs/_data", "linked"] {
            std::fs::create_dir_all(folder.join(path)).unwrap();
        }
        std::os::unix::fs::symlink("/mnt/gluster", folder.join("linked/_data")).unwrap();
        let mounts = format!("a {0}/nfs/_data nfs4 rw\nb {0}/disk/_data ext4 rw", folder.display());
        let NodeVolumes { local, empty, shared, .. } =
            read(folder, &SharedStorage::parse(&mounts)).unwrap();
        assert_eq!(
            format!("{local:?} {empty:?} {shared:?}"),
            r#"{"disk", "empty"} {"empty"} {"linked", "nfs"}"#
        );
    }

    #[test]
    fn a_list_that_is_cut_says_so() {
        let listed = bounded((0..5_000).map(|number| format!("volume{number}")).collect());
        assert!(listed.len() < 500 && listed.contains(MORE_VOLUMES));
    }
}
