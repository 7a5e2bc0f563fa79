//! Lists the named volumes on this host's own disk.
//!
//! The engine's folder is read, because the engine's own list waits for every volume plugin.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use swarmnet_model::limits::{NAME_ENTRY_BYTES, NAME_LIST_BYTES_MAX};
use swarmnet_model::local_volumes::{MORE_VOLUMES, is_anonymous};

/// Returns the volumes in the engine's data folder, with [`MORE_VOLUMES`] if some may be missing.
/// Warns of an incomplete list, unless the list `before` was incomplete, too.
pub(super) async fn list(data_folder: &str, before: &BTreeSet<String>) -> BTreeSet<String> {
    if data_folder.is_empty() {
        return BTreeSet::new();
    }
    let folder = Path::new(data_folder).join("volumes");
    let found = tokio::task::spawn_blocking(move || read(&folder)).await;
    let (names, reason) = match found.unwrap_or_else(|error| Err(error.into())) {
        Ok(names) => (bounded(names), "too many volumes: remove unused ones".to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return BTreeSet::new(),
        Err(error) => ([MORE_VOLUMES.to_owned()].into(), error.to_string()),
    };
    if names.contains(MORE_VOLUMES) && !before.contains(MORE_VOLUMES) {
        tracing::warn!(
            data_folder,
            reason,
            "volumes not listed: every task with a named volume stays on this server"
        );
    }
    names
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
        for name in ["data", "shared", &"a".repeat(64)] {
            std::fs::create_dir_all(volumes.join(name)).unwrap();
        }
        std::fs::write(volumes.join("metadata.db"), "").unwrap();
        std::fs::write(volumes.join("shared/opts.json"), r#"{"MountDevice": ":/export"}"#).unwrap();
        let listed = list(root.path().to_str().unwrap(), &BTreeSet::new()).await;
        assert_eq!(listed, ["data".to_owned()].into());
    }

    #[tokio::test]
    async fn an_unreadable_folder_may_have_any_volume() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("volumes"), "").unwrap();
        let listed = list(root.path().to_str().unwrap(), &BTreeSet::new()).await;
        assert_eq!(listed, [MORE_VOLUMES.to_owned()].into());
    }

    #[test]
    fn a_list_that_is_cut_says_so() {
        let listed = bounded((0..5_000).map(|number| format!("volume{number}")).collect());
        assert!(listed.len() < 500 && listed.contains(MORE_VOLUMES));
    }
}
