//! Sockets of the daemon: inherited from a supervisor, or bound here.
//!
//! A supervisor (systemd's socket units, the lab) keeps the sockets open while the daemon restarts,
//! so that the engine waits for its plugin instead of failing after 15 s per call.

pub(crate) mod dns_sockets;
pub(crate) mod plugin_standby;
pub(crate) mod task_listeners;
pub(crate) mod unix_socket;

use std::fs;
use std::os::fd::{AsFd as _, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixListener as StdListener;

use anyhow::Context;
use nix::unistd::{Gid, Group};
use tokio::net::UnixListener;

use crate::config::Config;
use crate::docker_socket::AtEnd;
use crate::sockets::dns_sockets::StoredSockets;
use crate::sockets::plugin_standby::StandbyStart;
use crate::sockets::task_listeners::TaskListeners;
use crate::sockets::unix_socket::{ROOT_ONLY, bind, listener};

/// Names of the sockets in `LISTEN_FDNAMES`.
const PLUGIN: &str = "plugin";
const API: &str = "api";
/// Access for root and the group `docker`, as with the engine's own socket.
const API_MODE: u32 = 0o660;
const API_GROUP: &str = "docker";

/// Listening sockets of the daemon.
#[derive(Debug)]
pub(crate) struct Sockets {
    pub(crate) plugin: UnixListener,
    pub(crate) api: UnixListener,
    pub(crate) api_at_end: AtEnd,
    /// Sockets for DNS queries of tasks.
    pub(crate) resolver: swarmnet_agent::dns::Sockets,
    pub(crate) of_tasks: TaskListeners,
}

impl Sockets {
    /// Takes the inherited sockets and binds the rest.
    ///
    /// # Errors
    /// Sockets that cannot be used, or that another process uses.
    pub(crate) fn open(config: &Config) -> anyhow::Result<Self> {
        plugin_standby::end(config)?;
        let (mut plugin, mut api) = (None, None);
        let (mut stored, of_tasks) = (StoredSockets::default(), TaskListeners::default());
        for (name, socket) in inherited()? {
            match name.as_str() {
                PLUGIN => plugin = Some(StdListener::from(socket)),
                API => api = Some(StdListener::from(socket)),
                dns_sockets::UDP => stored.udp = Some(socket),
                dns_sockets::TCP => stored.tcp = Some(socket),
                name if name.starts_with(task_listeners::PREFIX) => of_tasks.inherit(name, socket),
                _ => tracing::warn!(%name, "an inherited socket has an unknown name; closing it"),
            }
        }
        let docker = docker_group();
        let plugin = match plugin {
            Some(listener) => listener,
            None => bind(&config.plugin_socket, ROOT_ONLY, None)?,
        };
        if !plugin_standby::has_systemd()
            && let Err(error) =
                plugin_standby::start(config, plugin.as_fd(), &StandbyStart::AfterDaemon)
        {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot start the standby of the network plugin; the engine will wait for the \
                 plugin while this daemon is stopped"
            );
        }
        let (api, api_at_end) = match api {
            Some(listener) => (listener, AtEnd::Stays),
            None => (bind(&config.socket, API_MODE, docker)?, AtEnd::Ends),
        };
        Ok(Self {
            plugin: listener(plugin)?,
            api: listener(api)?,
            api_at_end,
            resolver: stored.or_new()?,
            of_tasks,
        })
    }
}

/// Binds the plugin's socket instead of a supervisor whose daemon is gone for good. The caller
/// holds the lock of the state directory, so no daemon of this node uses the socket.
///
/// # Errors
/// A file at the path is not a socket.
pub(crate) fn take_over_plugin(config: &Config) -> anyhow::Result<UnixListener> {
    plugin_standby::end(config)?;
    let path = &config.plugin_socket;
    if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
        fs::remove_file(path).with_context(|| format!("removing {}", path.display()))?;
    }
    listener(bind(path, ROOT_ONLY, None)?)
}

fn inherited() -> anyhow::Result<Vec<(String, OwnedFd)>> {
    let passed = sd_notify::listen_fds_with_names().context("inherited sockets")?;
    let take = |(fd, name)| {
        // SAFETY: sd_listen_fds(3) gives these descriptors to this process (LISTEN_PID is checked
        // by the call above) and nothing else in it takes them; this runs once, at the start.
        #[expect(unsafe_code, reason = "adopting a descriptor has no safe form")]
        let owned = unsafe { OwnedFd::from_raw_fd(fd) };
        (name, owned)
    };
    Ok(passed.map(take).collect())
}

/// Returns a copy of the plugin's socket if a supervisor has passed one, for a daemon that cannot
/// start. Must be called before [`Sockets::open`].
pub(crate) fn copy_of_plugin() -> Option<OwnedFd> {
    let mut passed = sd_notify::listen_fds_with_names().ok()?;
    let (fd, _) = passed.find(|(_, name)| name == PLUGIN)?;
    // SAFETY: sd_listen_fds(3) has given this descriptor to this process, and nothing has taken it yet.
    #[expect(unsafe_code, reason = "borrowing an inherited descriptor has no safe form")]
    let plugin = unsafe { BorrowedFd::borrow_raw(fd) };
    plugin.try_clone_to_owned().ok()
}

fn docker_group() -> Option<Gid> {
    Group::from_name(API_GROUP).ok().flatten().map(|group| group.gid)
}
