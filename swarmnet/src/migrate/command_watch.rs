//! Watch of the file with the user's command for a move.

use std::time::Duration;

use tokio::time::sleep;

use super::record::MoveFolder;
use crate::docker_socket::DirectoryWatch;

/// Shortest time between two readings of the command: other files of the state directory change with
/// every container. Without a watch of the kernel, the period of a timer.
const PAUSE: Duration = Duration::from_millis(500);

/// Kernel's watch of the move's directory; until that exists, of the state directory.
pub(super) struct CommandWatch(Option<DirectoryWatch>);

impl CommandWatch {
    pub(super) fn of(folder: &MoveFolder) -> Self {
        let existed = folder.path().exists();
        let file = if existed { folder.command_file() } else { folder.path().to_owned() };
        let watch = DirectoryWatch::of([file.as_path()]).ok();
        Self(watch.filter(|_| folder.path().exists() == existed))
    }

    /// Returns when the command may have changed.
    pub(super) async fn changed(&mut self) {
        if let Some(watch) = &mut self.0 {
            // After an error, the caller reads the command and makes a new watch.
            drop(watch.changed().await);
        }
        sleep(PAUSE).await;
    }
}
