//! Watch of the directories that hold the names of the Docker socket.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;

/// Room for events: more than one is read at a time.
const EVENTS_BYTES: usize = 4_096;

/// Kernel's reports about files that come, go or change in some directories.
pub(crate) struct DirectoryWatch {
    events: Receiver,
}

impl DirectoryWatch {
    /// Watches the directories of these files. Directories that do not exist are left out.
    ///
    /// # Errors
    /// The user has no further watch.
    pub(crate) fn of<'a>(files: impl IntoIterator<Item = &'a Path>) -> io::Result<Self> {
        let watch = Inotify::init(InitFlags::IN_NONBLOCK | InitFlags::IN_CLOEXEC)?;
        let changes = AddWatchFlags::IN_CREATE
            | AddWatchFlags::IN_DELETE
            | AddWatchFlags::IN_MOVE
            | AddWatchFlags::IN_CLOSE_WRITE
            | AddWatchFlags::IN_DELETE_SELF;
        let directories: BTreeSet<&Path> = files.into_iter().filter_map(Path::parent).collect();
        for directory in directories.into_iter().filter(|directory| directory.is_dir()) {
            watch.add_watch(directory, changes)?;
        }
        // Tokio reads the events as it reads a pipe.
        let events = Receiver::from_file_unchecked(File::from(OwnedFd::from(watch)))?;
        Ok(Self { events })
    }

    /// Waits for a change.
    ///
    /// # Errors
    /// The events can no longer be read.
    pub(crate) async fn changed(&mut self) -> io::Result<()> {
        self.events.read(&mut [0; EVENTS_BYTES]).await.map(drop)
    }
}
