//! API sockets of the tasks with the label `swarmnet.api`.
//!
//! A container mounts the socket's file, to which no second listener can bind. So the supervisor keeps the
//! listener while the daemon restarts. If it has not (`systemctl stop`), a new socket is mounted over the old
//! one, and this mount propagates into the container.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use swarmnet_model::TaskId;
use swarmnet_model::limits::API_TASKS_PER_NODE_MAX;
use tokio::task::JoinSet;

use super::api_proxy;
use crate::managers::KnownManagers;

/// Name of the socket in the directory of a task.
pub(crate) const API_SOCKET: &str = "api";

/// Keeps listeners beyond the life of this agent.
pub trait ListenerStore: Send + Sync {
    /// Returns a copy of the listener of a task.
    fn get(&self, task: &TaskId) -> Option<UnixListener>;
    fn put(&self, task: &TaskId, listener: UnixListener);
    fn retain(&self, keeps: &dyn Fn(&TaskId) -> bool);
}

pub(crate) struct ApiSockets {
    store: Arc<dyn ListenerStore>,
    managers: Arc<KnownManagers>,
    served: Mutex<BTreeMap<TaskId, JoinSet<()>>>,
}

impl ApiSockets {
    pub(crate) fn new(store: Arc<dyn ListenerStore>, managers: Arc<KnownManagers>) -> Self {
        Self { store, managers, served: Mutex::default() }
    }

    /// Serves the socket of a task, unless that has begun already. `files` is the mount point of all tasks' files.
    pub(super) fn serve(&self, files: &Path, task: &TaskId) -> io::Result<()> {
        let mut served = self.served.lock().unwrap_or_else(PoisonError::into_inner);
        if served.contains_key(task) {
            return Ok(());
        }
        if served.len() >= API_TASKS_PER_NODE_MAX {
            return Err(io::Error::other(format!(
                "this node has {API_TASKS_PER_NODE_MAX} such tasks already"
            )));
        }
        let path = files.join(task.as_str()).join(API_SOCKET);
        let listener = if path.exists() {
            self.store.get(task).map_or_else(|| replace(&path), Ok)?
        } else {
            mount(None::<&str>, files, None::<&str>, MsFlags::MS_SHARED, None::<&str>)?;
            bind(&path)?
        };
        self.store.put(task, listener.try_clone()?);
        listener.set_nonblocking(true)?;
        let serving =
            api_proxy::serve(listener.try_into()?, task.clone(), Arc::clone(&self.managers));
        served.entry(task.clone()).or_default().spawn(serving);
        Ok(())
    }

    /// Serves the sockets that an earlier agent has made.
    pub(super) fn resume(&self, files: &Path) {
        for entry in fs::read_dir(files)
            .into_iter()
            .flatten()
            .flatten()
            .filter(|it| it.path().join(API_SOCKET).exists())
        {
            let task = TaskId::from_text(entry.file_name().to_string_lossy());
            if let Err(error) = self.serve(files, &task) {
                tracing::error!(
                    %task,
                    %error,
                    "cannot serve the API socket of a task; it is unavailable until the task is \
                     replaced"
                );
            }
        }
    }

    pub(super) fn retain(&self, keeps: impl Fn(&TaskId) -> bool) {
        self.served.lock().unwrap_or_else(PoisonError::into_inner).retain(|task, _| keeps(task));
        self.store.retain(&keeps);
    }
}

/// Binds a socket for any user of the container; on the host, its directory keeps others out.
fn bind(path: &Path) -> io::Result<UnixListener> {
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o666))?;
    Ok(listener)
}

fn replace(path: &Path) -> io::Result<UnixListener> {
    let new = path.with_extension("new");
    unmount(path);
    let _absent = fs::remove_file(&new);
    let listener = bind(&new)?;
    mount(Some(&new), path, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
    Ok(listener)
}

/// Removes the replacement of a socket, if it has one.
pub(super) fn unmount(path: &Path) {
    let _no_mount_point = umount2(path, MntFlags::MNT_DETACH);
}
