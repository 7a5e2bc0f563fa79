//! Task runner: passes every task with news to a worker.

mod absence;
mod safety;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use swarmnet_model::backoff::seed;
use swarmnet_model::view::{assigned, tasks};
use swarmnet_model::{Clock, NodeId, NodeView, TaskId};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::engine_networks::EngineNetworks;
use super::entry::TaskEntry;
use super::image_cleanup::ImageCleanup;
use super::image_fetch::ImageFetcher;
pub use super::listening::lives;
use super::prepare::{NodeFacts, Preparer};
use super::task_images::TaskImages;
use super::unused_networks::NeededNetworks;
use super::worker::{FinishedJob, NextJob, Worker};
use crate::engine::watch::Wake;
use crate::engine::{Engine, EngineError, EngineFacts};
use crate::files::FileStore;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;
use crate::slot_data::SlotData;
use crate::wiring::Wiring;
use crate::wiring::task_networks::networks_of_plain_containers;
use absence::EngineAbsence;
pub use absence::Lives;
use safety::SafetyChecks;

/// Time that a network stays after its last task: the replacement may need the network again.
const NETWORK_LINGER: Duration = Duration::from_secs(2);

/// Dependencies of the runner.
pub struct RunnerParts {
    pub engine: Arc<dyn Engine>,
    pub wiring: Arc<dyn Wiring>,
    pub reporter: Arc<Reporter>,
    pub clock: Arc<dyn Clock>,
    pub node_id: NodeId,
    pub hostname: String,
    /// Facts about the engine; `None` while the engine is unavailable. The runner may notice that
    /// first.
    pub facts: watch::Sender<Option<EngineFacts>>,
    pub lives: Lives,
    pub views: watch::Receiver<ReceivedView>,
    pub wakes: mpsc::Receiver<Wake>,
    /// The agent's engine networks.
    pub networks: Arc<EngineNetworks>,
    /// Secrets and configs of tasks.
    pub files: Arc<FileStore>,
    /// `None` if pulled images stay.
    pub cleanup: Option<Arc<ImageCleanup>>,
    /// `None` without managers.
    pub fetcher: Option<ImageFetcher>,
    /// Folder with the anonymous volumes of tasks from Docker Swarm.
    pub inherited_volumes: Option<PathBuf>,
    pub slot_data: Arc<SlotData>,
    /// True while the node has neither tasks nor networks.
    pub idle: watch::Sender<bool>,
}

/// Runs the tasks of this node.
pub struct Runner {
    entries: BTreeMap<TaskId, TaskEntry>,
    worker: Arc<Worker>,
    jobs: JoinSet<JobResult>,
    node_id: NodeId,
    views: watch::Receiver<ReceivedView>,
    wakes: mpsc::Receiver<Wake>,
    idle: watch::Sender<bool>,
    complete: bool,
    view: Arc<NodeView>,
    /// True while the engine is asked for containers without a task.
    searching: bool,
    /// True once such a search has succeeded after the first full view.
    searched: bool,
    /// True while networks are being removed: no task may be prepared meanwhile.
    collecting: bool,
    collect_at: Option<Instant>,
    /// Facts about the engine; `None` while the engine is unavailable.
    engine: watch::Receiver<Option<EngineFacts>>,
    absence: EngineAbsence,
    /// Time since which each task is reported as unhealthy.
    unhealthy: BTreeMap<TaskId, Instant>,
    safety: SafetyChecks,
    /// Number of parts in which ended tasks are checked, too.
    thorough: u32,
}

enum JobResult {
    Worked(FinishedJob),
    Found(Result<BTreeMap<String, TaskId>, EngineError>),
    Collected(Result<(), EngineError>),
}

impl Runner {
    pub fn new(parts: RunnerParts) -> Self {
        let node = NodeFacts {
            node_id: parts.node_id.clone(),
            hostname: parts.hostname,
            inherited_volumes: parts.inherited_volumes,
            slot_data: parts.slot_data,
        };
        let images = TaskImages::new(Arc::clone(&parts.engine), parts.cleanup, parts.fetcher);
        let preparer = Preparer::new(
            (Arc::clone(&parts.engine), images),
            Arc::clone(&parts.wiring),
            node,
            parts.facts.subscribe(),
            parts.networks,
            parts.files,
        );
        let engine = parts.facts.subscribe();
        let absence = EngineAbsence {
            reporter: Arc::clone(&parts.reporter),
            clock: Arc::clone(&parts.clock),
            lives: parts.lives,
            facts: parts.facts,
            away_since: None,
            gone: BTreeMap::new(),
        };
        let worker = Worker::new(parts.engine, parts.wiring, parts.reporter, parts.clock, preparer);
        Self {
            entries: BTreeMap::new(),
            worker: Arc::new(worker),
            jobs: JoinSet::new(),
            node_id: parts.node_id,
            views: parts.views,
            wakes: parts.wakes,
            idle: parts.idle,
            complete: false,
            view: Arc::default(),
            searching: false,
            searched: false,
            collecting: false,
            collect_at: None,
            engine,
            absence,
            unhealthy: BTreeMap::new(),
            safety: SafetyChecks::new(),
            thorough: 0,
        }
    }

    /// Runs until cancelled. Work in progress is dropped: every part can be repeated.
    pub async fn run(mut self, stop: CancellationToken) {
        self.views.mark_changed();
        loop {
            self.give_out();
            self.tell_idle();
            let wake_at = self.wake_at();
            tokio::select! {
                changed = self.views.changed() => match changed {
                    Ok(()) => self.take_view(),
                    Err(_) => return,
                },
                Some(wake) = self.wakes.recv() => self.take_wake(&wake),
                Some(outcome) = self.jobs.join_next() => match outcome {
                    Ok(outcome) => self.take(outcome),
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    Err(_) => {}
                },
                () = sleep_until(self.safety.due_at()) => self.inspect_part(),
                Ok(()) = self.engine.changed() => self.take_engine(),
                () = sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {}
                () = stop.cancelled() => return,
            }
        }
    }

    fn take_view(&mut self) {
        self.safety.note_event();
        let received = self.views.borrow_and_update().clone();
        self.view = Arc::clone(&received.view);
        for task in tasks(&self.view) {
            let id = &task.task.id;
            self.entries
                .entry(id.clone())
                .and_modify(|entry| entry.assign(Some(task)))
                .or_insert_with(|| TaskEntry::new(id, Some(task)));
        }
        if !received.is_complete() {
            return;
        }
        for (id, entry) in &mut self.entries {
            if assigned(&self.view, id).is_none() {
                entry.assign(None);
            }
        }
        if !std::mem::replace(&mut self.complete, true) {
            let known = self.entries.keys().cloned().collect();
            self.worker.wiring.forget_others(&known);
            self.remove_files();
            self.search();
            self.collect_soon();
        } else if self.view.is_empty() {
            // The node leaves the swarm: the networks kept for a next task are removed at once.
            self.collect_at = Some(Instant::now());
        }
    }

    fn take_wake(&mut self, wake: &Wake) {
        self.safety.note_event();
        match wake {
            Wake::All => {
                self.inspect_live(|_| true);
                // A container of an ended task may run again; the check is not urgent.
                self.thorough = safety::PARTS;
                self.inspect_all();
            }
            Wake::EngineStopped => {
                self.worker.engine_stops.fetch_add(1, Ordering::Relaxed);
            }
            Wake::Task(id) => match self.entries.get_mut(id) {
                Some(entry) => entry.touch(),
                None => self.search(),
            },
        }
    }

    /// Checks the tasks of the current part of the safety period. Ended tasks are covered by
    /// events.
    fn inspect_part(&mut self) {
        let part = self.safety.take_part();
        let is_next = |id: &TaskId| seed(id.as_str()) % u64::from(safety::PARTS) == u64::from(part);
        if self.thorough > 0 {
            self.thorough -= 1;
            let next = self.entries.iter_mut().filter(|(id, _)| is_next(id));
            next.for_each(|(_, entry)| entry.touch());
        } else {
            self.inspect_live(is_next);
        }
        if self.safety.is_quiet() {
            // An ended process shows without a question to the engine.
            let ended =
                self.entries.iter_mut().filter(|(id, _)| self.absence.ended_unseen(id).is_some());
            ended.for_each(|(_, entry)| entry.touch());
        }
        if self.safety.includes_leftovers(part) {
            self.inspect_all();
        }
    }

    fn inspect_live(&mut self, concerns: impl Fn(&TaskId) -> bool) {
        let reporter = &self.worker.reporter;
        let is_over = |id| reporter.status(id).is_some_and(|status| status.state.is_terminal());
        for (id, entry) in &mut self.entries {
            if concerns(id) && !is_over(id) {
                entry.touch();
            }
        }
    }

    /// Handles a change of the engine's availability. Containers may have ended with the engine, so
    /// their tasks are checked.
    fn take_engine(&mut self) {
        if self.engine.borrow_and_update().is_some() {
            self.absence.end();
        } else {
            self.absence.begin(self.entries.keys());
            self.inspect_live(|_| true);
        }
    }

    /// Looks for leftovers: files, containers without a task, unused networks.
    fn inspect_all(&mut self) {
        self.remove_files();
        self.search();
        if self.collect_at.is_none() {
            self.collect_soon();
        }
    }

    /// Removes the secrets and configs of ended tasks.
    fn remove_files(&self) {
        // Before the first full view, no task counts as ended.
        if self.complete {
            let left = self.entries.keys().filter(|id| !self.is_over(id));
            self.worker.preparer.files.keep(&left.collect());
        }
    }

    /// Asks the engine for containers of unknown tasks, and for the agent's networks.
    fn search(&mut self) {
        if std::mem::replace(&mut self.searching, true) {
            return;
        }
        let (worker, node_id) = (Arc::clone(&self.worker), self.node_id.clone());
        self.jobs.spawn(async move {
            let find = async {
                worker.preparer.networks.refresh().await?;
                worker.engine.task_containers(&node_id).await
            };
            JobResult::Found(find.await)
        });
    }

    fn take(&mut self, outcome: JobResult) {
        match outcome {
            JobResult::Worked(done) => self.take_done(done),
            JobResult::Found(found) => {
                self.searching = false;
                match found {
                    Ok(found) => self.take_found(found),
                    Err(error) => {
                        debug!(%error, "failed to list containers and networks");
                        self.safety.note_event();
                    }
                }
            }
            JobResult::Collected(result) => {
                self.collecting = false;
                if let Err(error) = result {
                    warn!(%error, "cannot remove unused engine networks; trying again later");
                    self.safety.note_event();
                }
            }
        }
    }

    fn take_done(&mut self, done: FinishedJob) {
        let id = done.task_id.clone();
        let over = done.next == NextJob::Forget;
        if let Some(entry) = self.entries.get_mut(&id) {
            let next = done.next;
            entry.end(done);
            match next {
                NextJob::Retry => self.absence.unanswered(&id, entry, &self.worker),
                NextJob::Rest | NextJob::After(_) | NextJob::Forget => self.absence.answered(&id),
            }
            // The task may have been assigned again while its container was removed.
            if over && assigned(&self.view, &id).is_none() {
                self.entries.remove(&id);
                self.worker.preparer.files.remove(&id);
                self.worker.reporter.forget(&id);
            }
        }
        if self.worker.reporter.status(&id).is_some_and(|status| status.is_unhealthy()) {
            self.unhealthy.entry(id.clone()).or_insert_with(Instant::now);
        } else {
            self.unhealthy.remove(&id);
        }
        if over || self.is_over(&id) {
            self.safety.note_event();
            self.collect_soon();
        }
    }

    fn take_found(&mut self, containers: BTreeMap<String, TaskId>) {
        self.searched |= self.complete;
        for (container, task) in containers {
            match self.entries.get_mut(&task) {
                Some(entry) => entry.found(container),
                // Before the first full view, no container counts as leftover.
                None if !self.complete => {}
                None => {
                    info!(task.id = %task, container, "container without a task");
                    self.entries.insert(task.clone(), TaskEntry::stray(&task, container));
                }
            }
        }
    }

    /// Passes every due task to a worker, and removes unused networks in time.
    fn give_out(&mut self) {
        let now = Instant::now();
        if self.collect_at.is_some_and(|at| at <= now) {
            self.collect();
        }
        let in_use = self.volumes_of_abandoned();
        for (id, entry) in &mut self.entries {
            let may_prepare = entry.memory.networks.is_none() && !entry.goal.is_end();
            let is_second_writer = || {
                entry.wake_at().is_none()
                    && !entry.is_abandoned()
                    && entry.written_volumes().any(|name| in_use.contains(&name))
            };
            if entry.is_due(now) && !(may_prepare && (self.collecting || is_second_writer())) {
                let mut job = entry.begin(id, &self.view);
                let unhealthy = self.unhealthy.get(id).map(Instant::elapsed);
                job.waited = job.waited.max(unhealthy.unwrap_or_default());
                let worker = Arc::clone(&self.worker);
                self.jobs.spawn(async move { JobResult::Worked(worker.work(job).await) });
            }
        }
    }

    /// Returns the volumes that tasks may still write although their successors can be here, as after
    /// `docker stack rm` or a restore.
    fn volumes_of_abandoned(&self) -> BTreeSet<String> {
        let unended = self.entries.iter().filter(|(id, entry)| {
            entry.is_abandoned()
                && (entry.is_working() || entry.wake_at().is_some() || entry.is_due(Instant::now()))
                && !self.is_over(id)
        });
        unended.flat_map(|(_, entry)| entry.written_volumes()).collect()
    }

    fn collect_soon(&mut self) {
        self.collect_at = Some(Instant::now() + NETWORK_LINGER);
    }

    fn is_over(&self, id: &TaskId) -> bool {
        self.worker.reporter.status(id).is_some_and(|status| status.state.is_terminal())
    }

    /// Removes networks that no task needs. Does nothing while a task is still being prepared: the
    /// end of the preparation, or the safety period, calls again.
    fn collect(&mut self) {
        self.collect_at = None;
        // An empty view means that the node leaves the swarm.
        let by_tasks = networks_of_plain_containers(&self.view, &self.node_id);
        let mut needed = NeededNetworks { gateway: !self.view.is_empty(), by_tasks };
        for (id, entry) in &self.entries {
            let over = self.is_over(id);
            match &entry.memory.networks {
                Some(networks) if !over => {
                    needed.by_tasks.extend(networks.iter().cloned());
                }
                None if entry.is_working() || !(over || entry.goal.is_end()) => return,
                _ => {}
            }
        }
        if self.collecting || !self.complete {
            return;
        }
        self.collecting = true;
        let worker = Arc::clone(&self.worker);
        self.jobs.spawn(async move {
            JobResult::Collected(worker.preparer.networks.remove_unused(&needed).await)
        });
    }

    fn tell_idle(&self) {
        let idle = self.searched
            && self.entries.is_empty()
            && !self.collecting
            && !self.searching
            && self.worker.preparer.networks.is_empty();
        self.idle.send_if_modified(|known| std::mem::replace(known, idle) != idle);
    }

    fn wake_at(&self) -> Option<Instant> {
        let entries = self.entries.values().filter_map(TaskEntry::wake_at);
        entries.chain(self.collect_at).min()
    }
}

#[cfg(test)]
#[path = "runner_tests.rs"]
mod tests;
