//! The file `raft/activity`, encrypted with the data key because errors of tasks may quote passwords.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use super::log::{load_data_key, write_file};
use super::start_error::StartError;
use super::threads::spawn_blocking;
use crate::encryption::autolock::Autolock;
use crate::encryption::seal;

const NAME: &str = "activity";

#[derive(Clone)]
pub(crate) struct ActivityFile {
    path: PathBuf,
    key: Zeroizing<[u8; 32]>,
}

impl ActivityFile {
    /// Must be called after Raft has created the data key.
    pub(crate) fn open(state_dir: &Path, lock: &Autolock) -> Result<Self, StartError> {
        let directory = state_dir.join("raft");
        Ok(Self { path: directory.join(NAME), key: load_data_key(&directory, true, lock)? })
    }

    /// Returns the content, or an empty record: a damaged history must not stop a manager.
    pub(crate) fn read<T: DeserializeOwned + Default>(&self) -> T {
        let Ok(sealed) = fs::read(&self.path) else { return T::default() };
        let text = seal::open(&self.key, NAME.as_bytes(), &sealed).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_else(|_| {
            tracing::warn!(
                path = %self.path.display(),
                "cannot read the history; starting a new one"
            );
            T::default()
        })
    }

    pub(crate) async fn write(&self, content: impl Serialize + Send + 'static) {
        let Self { path, key } = self.clone();
        let write = move || {
            let text = serde_json::to_vec(&content)?;
            write_file(&path, &seal::seal(&[], &key, NAME.as_bytes(), &[&text]))
        };
        if let Ok(Err(error)) = spawn_blocking(write).await {
            tracing::warn!(
                %error,
                "cannot write the history; recent events may be missing after a restart"
            );
        }
    }
}
