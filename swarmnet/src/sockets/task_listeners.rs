//! Keeps the API sockets of tasks open over a restart of the daemon, in the supervisor's descriptor store.

use std::collections::BTreeMap;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixListener;
use std::sync::{Mutex, MutexGuard, PoisonError};

use swarmnet_agent::files::ListenerStore;
use swarmnet_model::TaskId;

use crate::process::supervisor::{forget, store};

/// Start of the names in the store; the id of the task follows.
pub(super) const PREFIX: &str = "task-api-";

#[derive(Debug, Default)]
pub(crate) struct TaskListeners(Mutex<BTreeMap<TaskId, UnixListener>>);

impl TaskListeners {
    pub(super) fn inherit(&self, name: &str, socket: OwnedFd) {
        self.lock().insert(TaskId::from_text(name.trim_start_matches(PREFIX)), socket.into());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TaskId, UnixListener>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ListenerStore for TaskListeners {
    fn get(&self, task: &TaskId) -> Option<UnixListener> {
        self.lock().get(task)?.try_clone().ok()
    }

    fn put(&self, task: &TaskId, listener: UnixListener) {
        store(&format!("{PREFIX}{task}"), listener.as_fd());
        self.lock().insert(task.clone(), listener);
    }

    fn retain(&self, keeps: &dyn Fn(&TaskId) -> bool) {
        let mut all = self.lock();
        all.keys().filter(|task| !keeps(task)).for_each(|task| forget(&format!("{PREFIX}{task}")));
        all.retain(|task, _| keeps(task));
    }
}
