//! Autolock of this manager: encrypts its files with the swarm's current unlock key.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use swarmnet_manager::Manager;
use swarmnet_manager::encryption::autolock::{BadUnlockKey, UnlockKey};
use swarmnet_model::{CallError, Code, SecretText};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::identity::{IdentityFiles, UnlockError};
use super::texts;

/// Pause before the cluster is read again, or failed writes are repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Encrypts the manager's keys after every change of the cluster's unlock key, and decrypts them
/// when autolock is off, until `stop`. The store on disk may be outdated at the start, so the
/// cluster is read first.
pub(crate) async fn keep_locked(
    manager: Arc<Manager>,
    files: IdentityFiles,
    stop: CancellationToken,
) {
    let mut tables = manager.store().watch();
    while manager.read().await.is_err() {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(RETRY_PAUSE) => {}
        }
    }
    let mut set: Option<Option<SecretText>> = None;
    loop {
        let wanted = {
            let tables = tables.borrow_and_update();
            tables.cluster.as_ref().map(|cluster| cluster.unlock_key.clone())
        };
        let mut retry = false;
        if wanted != set {
            match set_key(&files, wanted.clone().flatten()).await {
                Ok(()) => set = wanted,
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::error!(
                        %error,
                        "cannot apply the autolock setting to the keys on disk; trying again"
                    );
                    retry = true;
                }
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            changed = tables.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_PAUSE), if retry => {}
        }
    }
}

/// Unlocks the files of a locked manager.
///
/// # Errors
/// Docker's texts: malformed key, or the key of another swarm.
pub(crate) fn unlock(files: &IdentityFiles, key: &SecretText) -> Result<(), CallError> {
    let key: UnlockKey = key
        .expose()
        .parse()
        .map_err(|error: BadUnlockKey| CallError::api(Code::InvalidArgument, error.to_string()))?;
    files.unlock(&key).map_err(|error| match error {
        UnlockError::WrongKey(_) => texts::wrong_unlock_key(),
        UnlockError::State(error) => CallError::api(Code::Internal, error.to_string()),
    })
}

/// Encrypts the keys on disk with a swarm's unlock key; decrypts them if the swarm has none.
///
/// # Errors
/// Errors of [`IdentityFiles::set_unlock_key`].
pub(crate) async fn set_key(files: &IdentityFiles, key: Option<SecretText>) -> anyhow::Result<()> {
    let key = key.map(|key| key.expose().parse::<UnlockKey>()).transpose()?;
    let files = files.clone();
    spawn_blocking(move || files.set_unlock_key(key.as_ref())).await.context("cut off")?
}
