//! Pure: holds pending tasks back until the services in their label `swarmnet.after` are ready.
//!
//! After a power cut, the tables show tasks as running until their nodes report the end. So a state
//! from before the waiting task, or from before its node's return, counts only after a pause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::labels::schedule::is_scheduled;
use swarmnet_model::labels::start_order::StartOrder;
use swarmnet_model::{
    NodeState, Service, ServiceId, ServiceMode, Tables, Task, TaskState, Timestamp,
};

/// Time in which a node reports that its containers have ended, and in which `docker stack deploy`
/// reaches the next service.
const REPORT_TIME: Duration = Duration::from_secs(3);

/// Wait of a pending task.
pub(super) struct Wait {
    pub(super) until: Timestamp,
    /// `None` during the pause for reports.
    pub(super) reason: Option<String>,
}

/// Times of the evidence that a service is ready.
#[derive(Clone, Copy)]
struct Readiness {
    /// Newest report that is not older than its node's return.
    reported_at: Timestamp,
    /// Earliest return of a node with a running task.
    nodes_since: Timestamp,
}

/// Readiness of the services of a snapshot, read on first use.
pub(super) struct StartGate<'t> {
    tables: &'t Tables,
    services: BTreeMap<&'t str, &'t Service>,
    tasks: BTreeMap<&'t ServiceId, Vec<&'t Task>>,
    known: BTreeMap<&'t ServiceId, Option<Readiness>>,
}

impl<'t> StartGate<'t> {
    pub(super) fn new(tables: &'t Tables) -> Self {
        Self { tables, services: BTreeMap::new(), tasks: BTreeMap::new(), known: BTreeMap::new() }
    }

    /// Returns `None` if the task may get a node now.
    pub(super) fn wait(&mut self, task: &Task, now: Timestamp) -> Option<Wait> {
        let service = self.tables.services.get(&task.service_id)?;
        let order = StartOrder::read(&service.spec.labels).ok()??;
        self.index();
        let limit = task.created_at.plus(order.timeout);
        let mut wait = Wait { until: Timestamp::UNSET, reason: None };
        for name in &order.names {
            let reason = match order.find(name, |name| self.services.get(name).copied()) {
                None => format!("waits for service {name}, which does not exist"),
                Some(awaited) if has_no_work(awaited) => continue,
                Some(awaited) => match self.readiness(awaited) {
                    Some(ready) if ready.reported_at >= task.created_at => continue,
                    Some(ready) => {
                        let trusted = ready.nodes_since.max(task.created_at).plus(REPORT_TIME);
                        wait.until = wait.until.max(trusted).min(limit);
                        continue;
                    }
                    None => format!("waits for service {}", awaited.spec.name),
                },
            };
            wait = Wait { until: limit, reason: Some(reason) };
            break;
        }
        (now < wait.until).then_some(wait)
    }

    fn index(&mut self) {
        if !self.services.is_empty() {
            return;
        }
        let kept = self.tables.services.values().filter(|service| !service.pending_delete);
        self.services = kept.map(|service| (service.spec.name.as_str(), &**service)).collect();
        for task in self.tables.tasks.values() {
            self.tasks.entry(&task.service_id).or_default().push(task);
        }
    }

    fn readiness(&mut self, service: &'t Service) -> Option<Readiness> {
        let tasks = self.tasks.get(&service.id).map_or(&[][..], Vec::as_slice);
        *self.known.entry(&service.id).or_insert_with(|| match service.spec.mode.is_job() {
            true => completed(self.tables, service, tasks),
            false => serving(self.tables, tasks),
        })
    }
}

/// True for a service that nobody should wait for: switched off, or a job for some other time.
fn has_no_work(service: &Service) -> bool {
    is_scheduled(&service.spec)
        || matches!(
            service.spec.mode,
            ServiceMode::Replicated { replicas: 0 }
                | ServiceMode::ReplicatedJob { total_completions: 0, .. }
        )
}

/// Returns the evidence that at least one task is running and healthy.
fn serving(tables: &Tables, tasks: &[&Task]) -> Option<Readiness> {
    let evidence = tasks.iter().filter_map(|task| {
        let node = tables.nodes.get(task.node_id.as_ref()?)?;
        let is_doubtful = task.status.is_unhealthy() || task.status.is_engine_away();
        let is_heard = node.status.state == NodeState::Ready && node.has_engine();
        let reported_at =
            Some(task.updated_at).filter(|at| *at >= node.updated_at).unwrap_or_default();
        (tables.serves(task) && is_heard && !is_doubtful)
            .then_some(Readiness { reported_at, nodes_since: node.updated_at })
    });
    evidence.reduce(|a, b| Readiness {
        reported_at: a.reported_at.max(b.reported_at),
        nodes_since: a.nodes_since.min(b.nodes_since),
    })
}

/// Returns the evidence that the present execution of a job is complete.
fn completed(tables: &Tables, job: &Service, tasks: &[&Task]) -> Option<Readiness> {
    let iteration = job.job.map(|status| status.iteration);
    let present = || tasks.iter().filter(|task| task.job_iteration == iteration);
    let complete = || present().filter(|task| task.status.state == TaskState::Complete);
    let is_complete = if let ServiceMode::ReplicatedJob { total_completions, .. } = job.spec.mode {
        let slots: BTreeSet<_> = complete().map(|task| task.slot).collect();
        u64::try_from(slots.len()).is_ok_and(|count| count >= total_completions)
    } else {
        let nodes: BTreeSet<_> = complete().map(|task| &task.node_id).collect();
        present().all(|task| nodes.contains(&task.node_id) || tables.is_lost(task))
    };
    let reported_at = complete().map(|task| task.updated_at).max().filter(|_| is_complete)?;
    Some(Readiness { reported_at, nodes_since: Timestamp::UNSET })
}
