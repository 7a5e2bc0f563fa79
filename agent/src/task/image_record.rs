//! Record of the images that the agent has pulled, in `agent/pulled-images.json`: an image has no place
//! for a label. If the file is lost, the images stay.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};
use tracing::warn;

use super::unused_images::{ImageTimes, PulledImage, PulledImages};
use crate::replace_file::replace_content_synced;

#[derive(Serialize, Deserialize)]
struct StoredImage {
    #[serde(flatten)]
    image: PulledImage,
    #[serde(flatten)]
    times: ImageTimes,
}

pub(super) struct ImageRecord {
    file: PathBuf,
    pulled: watch::Sender<PulledImages>,
    writing: Mutex<()>,
}

impl ImageRecord {
    pub(super) fn open(state_dir: &Path) -> Self {
        let file = state_dir.join("agent/pulled-images.json");
        let text = std::fs::read(&file).unwrap_or_default();
        let stored: Vec<StoredImage> = serde_json::from_slice(&text).unwrap_or_default();
        let pulled =
            watch::Sender::new(stored.into_iter().map(|it| (it.image, it.times)).collect());
        Self { file, pulled, writing: Mutex::default() }
    }

    pub(super) fn get(&self) -> PulledImages {
        self.pulled.borrow().clone()
    }

    pub(super) fn watch(&self) -> watch::Receiver<PulledImages> {
        self.pulled.subscribe()
    }

    /// Changes the record; writes only a difference.
    pub(super) async fn edit(&self, edit: impl FnOnce(&mut PulledImages)) {
        let _turn = self.writing.lock().await;
        let (file, mut pulled) = (self.file.clone(), self.get());
        edit(&mut pulled);
        if pulled == *self.pulled.borrow() {
            return;
        }
        self.pulled.send_replace(pulled.clone());
        let stored: Vec<_> =
            pulled.into_iter().map(|(image, times)| StoredImage { image, times }).collect();
        let write = move || {
            if stored.is_empty() {
                return std::fs::remove_file(&file);
            }
            file.parent().map_or(Ok(()), std::fs::create_dir_all)?;
            replace_content_synced(&file, &serde_json::to_vec(&stored)?, 0o600)
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            warn!(
                %error,
                "cannot store the list of pulled images; after a restart, the cleanup may miss \
                 some of them"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::Timestamp;

    use super::*;

    #[tokio::test]
    async fn a_file_without_ages_is_read_and_ages_outlive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("agent")).unwrap();
        std::fs::write(
            folder.path().join("agent/pulled-images.json"),
            r#"[{"reference":"a:1","id":"1"}]"#,
        )
        .unwrap();
        let times = ImageTimes { pulled_at: Timestamp(1), unused_since: Some(Timestamp(2)) };
        ImageRecord::open(folder.path())
            .edit(|all| all.values_mut().for_each(|it| *it = times))
            .await;
        let image = PulledImage { reference: "a:1".into(), id: "1".into() };
        assert_eq!(ImageRecord::open(folder.path()).get(), [(image, times)].into());
    }
}
