//! Holder of `/var/run/docker.sock`: the Docker Engine, or swarmnet in front of the engine.
//!
//! Docker commands without `DOCKER_HOST` use this path, and containers mount it. All sockets keep
//! their files; only the names change, and a file may have two names:
//!
//! ```text
//!                          taken                     released
//! /run/docker.sock         swarmnet's API socket     the engine's socket
//! /run/docker-engine.sock  the engine's socket       the engine's socket
//! ```
//!
//! The daemon itself always uses the second name. A running container keeps the mounted file, so
//! these changes do not disturb it, and it reaches swarmnet as long as a supervisor holds the API
//! socket. The user's choice is a file in the state directory; no other state is stored. An engine
//! that starts without systemd removes the file at the usual path and creates a new socket there,
//! which is then moved aside again.

mod apply;
mod observe;
mod paths;
mod plan;
#[cfg(test)]
mod tests;
mod watch;

use std::fs::File;
use std::mem;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use nix::fcntl::{Flock, FlockArg};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::files::{self, PUBLIC, StateError};
use paths::Paths;
use plan::{Action, SocketName};
pub(crate) use watch::DirectoryWatch;

pub(crate) use plan::SocketHolder;

/// Period in which the names are checked while they are not as chosen. An engine needs longer from
/// its start until it starts containers, which may mount the socket.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longest pause between two checks while the kernel reports no change of the names.
const SETTLED_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Equal checks before an engine's new socket is moved aside: the engine may still be creating the
/// socket.
const POLLS_FOR_A_NEW_SOCKET: u32 = 2;
/// Equal checks before any other change. A starting engine removes the file at the usual path and
/// binds a moment later, which would fail if a new file were there.
const POLLS_OTHERWISE: u32 = 20;
const CHOICE: &str = "docker-socket";
const TAKEN: &str = "swarmnet\n";
const RELEASED: &str = "engine\n";

/// Names of the Docker socket on this machine, and the user's choice of its holder.
#[derive(Clone, Debug)]
pub(crate) struct DockerSocket {
    paths: Paths,
    state_dir: PathBuf,
}

/// State of the API socket after the end of the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AtEnd {
    /// A supervisor holds the socket: callers wait for the next daemon.
    Stays,
    /// The socket is closed: the engine gets its path back.
    Ends,
}

impl DockerSocket {
    pub(crate) fn new(config: &Config) -> Self {
        let paths = Paths {
            usual: config.docker_socket.clone(),
            aside: config.engine.clone(),
            api: config.socket.clone(),
        };
        Self { paths, state_dir: config.state_dir.clone() }
    }

    /// Stores the holder of the usual path, for all restarts and reboots to come.
    ///
    /// # Errors
    /// The state directory cannot be written.
    pub(crate) fn choose(&self, holder: SocketHolder) -> Result<(), StateError> {
        files::ensure_directory(&self.state_dir)?;
        let text = match holder {
            SocketHolder::Swarmnet => TAKEN,
            SocketHolder::Engine => RELEASED,
        };
        files::write(&self.state_dir.join(CHOICE), PUBLIC, text)
    }

    /// Returns the stored choice; the engine by default.
    ///
    /// # Errors
    /// The choice cannot be read.
    pub(crate) fn chosen(&self) -> Result<SocketHolder, StateError> {
        let taken = files::read(&self.state_dir.join(CHOICE), PUBLIC)?.as_deref() == Some(TAKEN);
        Ok(if taken { SocketHolder::Swarmnet } else { SocketHolder::Engine })
    }

    /// Returns the current holder of the usual path; `None` if swarmnet has no socket.
    ///
    /// # Errors
    /// A file at one of the paths is not a socket.
    pub(crate) fn holder(&self) -> anyhow::Result<Option<SocketHolder>> {
        let (own, usual) = (observe::file(&self.paths.api)?, observe::file(&self.paths.usual)?);
        let holder = if usual == own { SocketHolder::Swarmnet } else { SocketHolder::Engine };
        Ok(own.map(|_| holder))
    }

    /// True if a choice is stored.
    pub(crate) fn has_choice(&self) -> bool {
        self.state_dir.join(CHOICE).exists()
    }

    /// True if a daemon, or a supervisor for it, accepts connections.
    pub(crate) fn swarmnet_listens(&self) -> bool {
        observe::is_listened_to(&self.paths.api)
    }

    /// True if a socket exists at the usual path.
    pub(crate) fn is_there(&self) -> bool {
        observe::file(&self.paths.usual).is_ok_and(|file| file.is_some())
    }

    /// Gives the usual path to `holder`, and the second name to the engine.
    ///
    /// # Errors
    /// The failed step. Earlier steps stay, and the engine is reachable after each; the next call
    /// continues from there.
    pub(crate) fn settle(&self, holder: SocketHolder) -> anyhow::Result<()> {
        files::ensure_directory(&self.state_dir)?;
        let _alone = self.lock()?;
        for action in self.plan(holder)? {
            apply::apply(&self.paths, action)?;
            tracing::info!(path = %self.paths.usual.display(), "{action}");
        }
        Ok(())
    }

    /// Applies the stored choice before the first call to the engine.
    pub(crate) fn start(&self) {
        let Paths { usual, aside, .. } = &self.paths;
        if !observe::is_listened_to(usual) && !observe::is_listened_to(aside) {
            // A starting engine may be about to bind; `keep` gives it time.
            return;
        }
        let settled = self.chosen().map_err(Into::into).and_then(|holder| self.settle(holder));
        if let Err(error) = settled {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot set up the Docker Engine's socket as configured; a running daemon tries again"
            );
        }
    }

    /// Checks and restores the chosen names until cancelled.
    pub(crate) async fn keep(self, at_end: AtEnd, stop: CancellationToken) {
        let mut due = Vec::new();
        let mut polls = 0;
        let mut complaint = String::new();
        loop {
            // Begins before the check, so that no change is missed.
            let watch = self.watch();
            let result = self.due().and_then(|(holder, actions)| {
                polls = if actions == due { polls + 1 } else { 1 };
                due = actions;
                match due.first() {
                    Some(first) if polls >= time_limit(*first) => self.settle(holder),
                    _ => Ok(()),
                }
            });
            let text = result.err().map(|error| format!("{error:#}")).unwrap_or_default();
            if text != mem::replace(&mut complaint, text.clone()) && !text.is_empty() {
                tracing::warn!(
                    error = text,
                    "cannot keep the Docker Engine's socket as configured; trying again"
                );
            }
            let is_settled = due.is_empty() && complaint.is_empty();
            let pause = async {
                if let Some(mut watch) = watch.ok().filter(|_| is_settled) {
                    drop(timeout(SETTLED_POLL_INTERVAL, watch.changed()).await);
                }
                sleep(POLL_INTERVAL).await;
            };
            if stop.run_until_cancelled(pause).await.is_none() {
                break;
            }
        }
        if at_end == AtEnd::Ends
            && let Err(error) = self.settle(SocketHolder::Engine)
        {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot return the socket to the Docker Engine; the docker CLI may not reach the \
                 engine while this daemon is stopped"
            );
        }
    }

    fn watch(&self) -> std::io::Result<DirectoryWatch> {
        let Paths { usual, aside, api } = &self.paths;
        let choice = self.state_dir.join(CHOICE);
        DirectoryWatch::of([usual, aside, api, &choice].map(PathBuf::as_path))
    }

    /// Gives the usual path back to the engine, without a stored choice that would outlast the next move.
    ///
    /// # Errors
    /// As [`Self::choose`] and [`Self::settle`].
    pub(crate) fn undo_take(&self) -> anyhow::Result<()> {
        if self.chosen()? == SocketHolder::Swarmnet {
            files::remove(&self.state_dir.join(CHOICE))?;
        }
        self.settle(SocketHolder::Engine)
    }

    /// Restores the engine's socket as before the installation of swarmnet.
    ///
    /// # Errors
    /// As [`Self::choose`] and [`Self::settle`].
    pub(crate) fn remove(&self) -> anyhow::Result<()> {
        files::remove(&self.state_dir.join(CHOICE))?;
        self.settle(SocketHolder::Engine)?;
        match observe::file(&self.paths.usual)? == observe::file(&self.paths.aside)? {
            true => apply::apply(&self.paths, Action::Remove(SocketName::Aside)),
            // The second name is the engine's only name, or belongs to an engine that has ended.
            false => Ok(()),
        }
    }

    fn due(&self) -> anyhow::Result<(SocketHolder, Vec<Action>)> {
        let holder = self.chosen()?;
        Ok((holder, self.plan(holder)?))
    }

    fn plan(&self, holder: SocketHolder) -> anyhow::Result<Vec<Action>> {
        Ok(plan::plan(holder, observe::read_names(&self.paths)?))
    }

    /// Locks the state directory, because daemon and command may change the names at the same time.
    fn lock(&self) -> anyhow::Result<Flock<File>> {
        let directory = File::open(&self.state_dir)?;
        Flock::lock(directory, FlockArg::LockExclusive)
            .map_err(|(_, error)| error)
            .with_context(|| format!("locking {}", self.state_dir.display()))
    }
}

fn time_limit(first: Action) -> u32 {
    match first {
        Action::LinkEngine(SocketName::Aside, _) => POLLS_FOR_A_NEW_SOCKET,
        Action::LinkEngine(SocketName::Usual, _) | Action::TakeUsual | Action::Remove(_) => {
            POLLS_OTHERWISE
        }
    }
}
