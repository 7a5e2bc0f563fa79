//! Lists the named volumes on this host's own disk.
//!
//! The engine's folder is read, because the engine's own list waits for every volume plugin.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use swarmnet_model::limits::{NAME_ENTRY_BYTES, NAME_LIST_BYTES_MAX};
use swarmnet_model::local_volumes::MORE_VOLUMES;

/// Length of the random name of an anonymous volume.
const ANONYMOUS_LENGTH: usize = 64;

pub(super) fn is_anonymous(name: &str) -> bool {
    name.len() == ANONYMOUS_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the volumes in the engine's data folder, with [`MORE_VOLUMES`] if some may be missing.
pub(super) async fn list(data_folder: &str) -> BTreeSet<String> {
    if data_folder.is_empty() {
        return BTreeSet::new();
    }
    let folder = Path::new(data_folder).join("volumes");
    match tokio::task::spawn_blocking(move || read(&folder)).await {
        Ok(Ok(names)) => bounded(names),
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => BTreeSet::new(),
        Ok(Err(_)) | Err(_) => [MORE_VOLUMES.to_owned()].into(),
    }
}

fn read(folder: &Path) -> io::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // A volume with options is a mount of something else, such as NFS.
        if !is_anonymous(&name) && entry.file_type()?.is_dir() && !has_options(&entry.path()) {
            names.insert(name);
        }
    }
    Ok(names)
}

fn has_options(volume: &Path) -> bool {
    let text = std::fs::read(volume.join("opts.json")).unwrap_or_default();
    let options: serde_json::Value = serde_json::from_slice(&text).unwrap_or_default();
    options["MountDevice"].as_str().is_some_and(|device| !device.is_empty())
}

fn bounded(mut names: BTreeSet<String>) -> BTreeSet<String> {
    let (all, mut bytes) = (names.len(), 0);
    names.retain(|name| {
        bytes += name.len() + NAME_ENTRY_BYTES;
        bytes <= NAME_LIST_BYTES_MAX
    });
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
        for name in ["data", "shared", &"a".repeat(ANONYMOUS_LENGTH)] {
            std::fs::create_dir_all(volumes.join(name)).unwrap();
        }
        std::fs::write(volumes.join("metadata.db"), "").unwrap();
        std::fs::write(volumes.join("shared/opts.json"), r#"{"MountDevice": ":/export"}"#).unwrap();
        assert_eq!(list(root.path().to_str().unwrap()).await, ["data".to_owned()].into());
    }

    #[test]
    fn a_list_that_is_cut_says_so() {
        let listed = bounded((0..5_000).map(|number| format!("volume{number}")).collect());
        assert!(listed.len() < 500 && listed.contains(MORE_VOLUMES));
    }
}
