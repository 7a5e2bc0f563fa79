//! Collects the logs, sockets and failed requests of single tasks, without judging them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::iter;
use swarmnet_model::diagnostics::applications::ApplicationFacts;
use swarmnet_model::diagnostics::task_evidence::{Counted, Listener, Observations};
use swarmnet_model::view::assigned;
use swarmnet_model::{PredefinedNetwork, Task, TaskId, TaskState};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use super::log_lines::{LOG_LINES_READ, distinct_lines};
use super::{Checkup, task_output};
use crate::task_sockets;

/// Time for all logs. A slow engine must not delay the other observations.
const LOGS_TIMEOUT: Duration = Duration::from_secs(3);
const LOGS_AT_ONCE: usize = 8;

impl Checkup {
    /// Returns the observations about those of the tasks that this node has.
    pub(crate) async fn observations(&self, ids: &[TaskId]) -> BTreeMap<TaskId, Observations> {
        let deadline = Instant::now() + LOGS_TIMEOUT;
        let own = self.own_tasks(ids);
        let logs: Vec<_> = own.iter().map(|task| timeout_at(deadline, self.log(task))).collect();
        let logs: Vec<_> = iter(logs).buffered(LOGS_AT_ONCE).collect().await;
        let failures = self.wiring.failed_requests().await;
        let mut listeners = self.listeners(ids).await;
        let mut all = BTreeMap::new();
        for (task, log) in own.iter().zip(logs) {
            let ports = failures.ports.iter().filter(|(id, _)| *id == task.id);
            let mut observations = Observations {
                ports: ports.map(|(_, figures)| figures.clone()).collect(),
                log: log.ok().flatten(),
                listeners: listeners.remove(&task.id),
                refused_connections: refused_connections(task, &failures),
                failed_lookups: failed_lookups(task, &failures),
            };
            observations.limit();
            all.insert(task.id.clone(), observations);
        }
        all
    }

    /// Returns the sockets of those of the tasks that run here, in a network namespace of their own.
    pub(crate) async fn listeners(&self, ids: &[TaskId]) -> BTreeMap<TaskId, Vec<Listener>> {
        let process = |task: Arc<Task>| {
            let status = self.reporter.status(&task.id)?;
            let pid = status.container?.pid;
            let has_process = matches!(status.state, TaskState::Starting | TaskState::Running);
            let has_namespace = task.spec.predefined != Some(PredefinedNetwork::Host);
            (has_process && has_namespace).then(|| (task.id.clone(), pid))
        };
        let processes: Vec<_> = self.own_tasks(ids).into_iter().filter_map(process).collect();
        let read = move || {
            let sockets = |(id, pid)| Some((id, task_sockets::of_process(pid).ok()?));
            processes.into_iter().filter_map(sockets).collect()
        };
        spawn_blocking(read).await.unwrap_or_default()
    }

    fn own_tasks(&self, ids: &[TaskId]) -> Vec<Arc<Task>> {
        let view = Arc::clone(&self.views.borrow().view);
        ids.iter().filter_map(|id| Some(Arc::clone(&assigned(&view, id)?.task))).collect()
    }

    async fn log(&self, task: &Task) -> Option<Vec<Counted>> {
        let engine = self.engine.as_ref();
        let Some(container) = engine.container(&task.container_name()).await.ok()? else {
            return Some(Vec::new());
        };
        let mask = self.files.mask(task)?;
        let tty = task.spec.container.tty;
        let lines = task_output::last_lines(engine, &container.id, tty, LOG_LINES_READ).await?;
        let masked = |line: &String| mask.apply_to_line(line);
        Some(distinct_lines(&Vec::from_iter(lines.iter().map(masked))))
    }
}

/// The manager adds the calls to other services, because the node of the called task counts their refusals.
fn refused_connections(task: &Task, failures: &ApplicationFacts) -> Vec<Counted> {
    let mut refused = Vec::new();
    for refusal in failures.refusals.iter().filter(|refusal| refusal.task == task.id) {
        let text = match refusal.called {
            Some(address) => format!("to {address}, which has no running task"),
            None => "from clients of a published port".to_owned(),
        };
        refused.push(Counted { text, count: refusal.count.into() });
    }
    refused
}

fn failed_lookups(task: &Task, failures: &ApplicationFacts) -> Vec<Counted> {
    let own = failures.failed_lookups.iter().filter(|lookup| lookup.task == task.id);
    own.map(|lookup| Counted { text: lookup.name.clone(), count: lookup.count }).collect()
}
