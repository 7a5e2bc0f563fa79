//! Works on a task, step by step, until the task has to wait for an event.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use swarmnet_ebpf::process::Process;
use swarmnet_model::defaults::STOP_GRACE_PERIOD;
use swarmnet_model::{Clock, NodeView, Task, TaskId, TaskReason, TaskState, TaskStatus, Timestamp};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::images::Logins;
use super::listening::{self, Readiness};
use super::prepare::Preparer;
use super::step::{self, step};
use super::turns::CallLimit;
use crate::engine::{ContainerFacts, ContainerState, EXIT_CODE_LOST, Engine, EngineError, Health};
use crate::error::chain;
use crate::files::SecretMask;
use crate::managers::task_reports::Reporter;
use crate::slot_data::SlotData;
use crate::task::blocker::TIMEOUT;
use crate::task::step_input::{Action, Goal, PreparedTask, StepInput, is_running};
use crate::wiring::Wiring;

/// Most containers started, and most removed, at the same time; the engine does much of the work in
/// sequence.
const CHANGES_MAX: usize = 8;
/// Time after which a start or removal counts as hanging, for example on a volume, and no longer
/// holds up the rest.
const LONG_CHANGE: Duration = Duration::from_secs(5);
/// Most containers in their grace period at the same time: waiting costs little.
const STOPS_MAX: usize = 256;
/// Error of a task that waits for its predecessor to stop, and the time between its checks.
const VOLUME_IN_USE: &str = "an earlier task still uses an anonymous volume of this task";
const VOLUME_RECHECK: Duration = Duration::from_millis(500);
/// Stands for an error whose secrets cannot be masked, because they are gone after a reboot.
const WITHHELD: &str = "see `docker inspect` of the container for the error";

/// State of a task between steps; after a restart of the daemon, rebuilt from the engine.
#[derive(Clone, Debug, Default)]
pub(super) struct TaskMemory {
    pub(super) container: Option<String>,
    /// Networks of the container; `None` until they are known.
    pub(super) networks: Option<Vec<String>>,
    /// Value of [`Worker::engine_stops`] when the container was last seen running.
    seen_running: Option<u64>,
    /// First process of the container, in case the engine loses its exit code.
    process: Option<Arc<Process>>,
    prepared: Option<PreparedTask>,
    /// Warning about the container, shown as the task's error while the task runs.
    warning: Option<String>,
    /// Start of the current series of temporary errors; `None` after a success.
    hindered_since: Option<Instant>,
    /// Start of the wait for an open port.
    awaited_since: Option<Instant>,
    listens: bool,
    admits_clients: bool,
    has_recorded_mounts: bool,
    unhealthy: bool,
    released: bool,
}

/// Task to work on.
pub(super) struct Job {
    pub(super) task_id: TaskId,
    /// Latest assignment, also of a task that is no longer assigned; `None` for a container of an
    /// unknown task.
    pub(super) task: Option<Arc<Task>>,
    pub(super) logins: Logins,
    pub(super) goal: Goal,
    pub(super) memory: TaskMemory,
    pub(super) waited: Duration,
    pub(super) stop_delay: Duration,
    pub(super) view: Arc<NodeView>,
    /// Cancels a preparation whose task is no longer wanted.
    pub(super) cancel: CancellationToken,
}

/// Result of a job.
pub(super) struct FinishedJob {
    pub(super) task_id: TaskId,
    pub(super) memory: TaskMemory,
    pub(super) next: NextJob,
}

/// Time of the next job of the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextJob {
    /// After an event.
    Rest,
    After(Duration),
    /// After a growing wait: a temporary error occurred.
    Retry,
    /// Never: the task is removed.
    Forget,
}

/// Carries out the steps of tasks.
pub(super) struct Worker {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) wiring: Arc<dyn Wiring>,
    pub(super) reporter: Arc<Reporter>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) preparer: Preparer,
    /// Grows whenever the engine may have ended its containers.
    pub(super) engine_stops: AtomicU64,
    starts: CallLimit,
    removals: CallLimit,
    stops: Semaphore,
}

/// Result of an action.
enum ActionResult {
    /// Look at the container and step again.
    Inspect,
    End(NextJob),
}

impl Worker {
    pub(super) fn new(
        engine: Arc<dyn Engine>,
        wiring: Arc<dyn Wiring>,
        reporter: Arc<Reporter>,
        clock: Arc<dyn Clock>,
        preparer: Preparer,
    ) -> Self {
        let changes = || CallLimit::new(CHANGES_MAX, LONG_CHANGE);
        let (starts, removals, stops) = (changes(), changes(), Semaphore::new(STOPS_MAX));
        Self {
            engine,
            wiring,
            reporter,
            clock,
            preparer,
            engine_stops: AtomicU64::new(0),
            starts,
            removals,
            stops,
        }
    }

    /// True if the engine has stopped since the container was last seen running. After a restart of the daemon,
    /// any absence of the engine counts as a stop.
    pub(super) fn has_engine_stopped(&self, memory: &TaskMemory, status: &TaskStatus) -> bool {
        match memory.seen_running {
            Some(engine_stops) => engine_stops != self.engine_stops.load(Ordering::Relaxed),
            None => status.is_engine_away(),
        }
    }

    /// Works on a task until the task has to wait.
    pub(super) async fn work(&self, mut job: Job) -> FinishedJob {
        let next = match self.steps(&mut job).await {
            Ok(next) => next,
            Err(error) => {
                // An error does not fail a task that may run: a running container can outlive its
                // engine.
                let may_run = job.memory.seen_running.is_some()
                    || self.status(&job).state >= TaskState::Running;
                let time_limit = if may_run { Duration::MAX } else { TIMEOUT };
                self.obstructed(&mut job, &error, None, time_limit);
                NextJob::Retry
            }
        };
        if next != NextJob::Retry {
            job.memory.hindered_since = None;
        }
        FinishedJob { task_id: job.task_id, memory: job.memory, next }
    }

    async fn steps(&self, job: &mut Job) -> Result<NextJob, EngineError> {
        loop {
            let container = self.inspect(job).await?;
            if self.status(job).is_engine_away() && !container.as_ref().is_some_and(is_running) {
                // Only its facts tell whether the returned engine has ended the container.
                self.preparer.engine_facts()?;
            }
            // A container from before a restart of the daemon may have mounts without a record.
            if let Some(started) =
                container.as_ref().filter(|known| known.state != ContainerState::Created)
            {
                self.record_mounts(job, started).await;
            }
            self.admit_clients(job, container.as_ref()).await;
            let action = self.settle(job, container.as_ref());
            if action != Action::Rest {
                debug!(task.id = %job.task_id, ?action, "task step");
            }
            match self.act(job, action, container.as_ref()).await? {
                ActionResult::Inspect => {}
                ActionResult::End(next) => return Ok(next),
            }
        }
    }

    /// Returns the task's container. A container with the right name but without the task's label
    /// is ignored.
    async fn inspect(&self, job: &mut Job) -> Result<Option<ContainerFacts>, EngineError> {
        let name = job.task.as_deref().map(Task::container_name);
        // Read before the request: the engine may stop directly after its answer.
        let engine_stops = self.engine_stops.load(Ordering::Relaxed);
        let references = [job.memory.container.clone(), name];
        for reference in references.into_iter().flatten() {
            let found = self.engine.container(&reference).await?;
            let own = found.filter(|facts| facts.task_id.as_ref() == Some(&job.task_id));
            if let Some(mut facts) = own {
                self.restore_exit_code(job, &mut facts.state);
                // Also for a running container: the mask must exist before the task's files are removed.
                let mask = self.mask(job);
                if let ContainerState::Exited { error, .. } = &mut facts.state
                    && !error.is_empty()
                {
                    *error = mask.map_or_else(|| WITHHELD.to_owned(), |mask| mask.apply(error));
                }
                job.memory.container = Some(facts.id.clone());
                job.memory.networks = Some(facts.networks.clone());
                if is_running(&facts) {
                    job.memory.seen_running = Some(engine_stops);
                }
                return Ok(Some(facts));
            }
        }
        job.memory.container = None;
        Ok(None)
    }

    /// Returns the mask for errors of the engine, which may quote a variable with a secret.
    fn mask(&self, job: &Job) -> Option<Arc<SecretMask>> {
        self.preparer.files.mask(job.task.as_ref()?)
    }

    /// Keeps a handle of a running process, and asks the kernel for an exit code that the engine has lost.
    fn restore_exit_code(&self, job: &mut Job, state: &mut ContainerState) {
        match state {
            ContainerState::Running { pid, .. } if job.memory.process.is_none() => {
                let process = i32::try_from(*pid).ok().and_then(|pid| Process::open(pid).ok());
                job.memory.process = process.map(Arc::new);
            }
            ContainerState::Exited { code: code @ EXIT_CODE_LOST, .. }
                if self.status(job).is_engine_away() =>
            {
                match job.memory.process.as_deref().and_then(Process::exit_code) {
                    Some(real) => *code = real.into(),
                    // Nothing is known about the end, as after a restart of the daemon.
                    None => job.memory.seen_running = None,
                }
            }
            ContainerState::Running { .. } | ContainerState::Created => {}
            ContainerState::Exited { .. } | ContainerState::Dead => job.memory.process = None,
        }
    }

    fn slot_data(&self) -> &SlotData {
        &self.preparer.node.slot_data
    }

    async fn record_mounts(&self, job: &mut Job, container: &ContainerFacts) {
        if let Some(task) = job.task.as_ref().filter(|_| !job.memory.has_recorded_mounts) {
            self.slot_data().note_start(task, container).await;
            job.memory.has_recorded_mounts = true;
        }
    }

    /// Prepares a serving container for clients of its ports, before the task is reported as running.
    async fn admit_clients(&self, job: &mut Job, container: Option<&ContainerFacts>) {
        let Some(ContainerState::Running { health, .. }) = container.map(|it| &it.state) else {
            return;
        };
        let serves = job.memory.listens
            || *health == Health::Healthy
            || self.status(job).state == TaskState::Running;
        let is_due = serves && !job.memory.admits_clients && !job.goal.is_end();
        if let Some(task) = job.task.as_ref().filter(|_| is_due) {
            self.wiring.admit_clients(task).await;
            job.memory.admits_clients = true;
        }
    }

    /// Steps until an action is left, and reports every new status.
    fn settle(&self, job: &Job, container: Option<&ContainerFacts>) -> Action {
        let ports = job.task.iter().flat_map(|task| task.host_ports());
        let host_ports: Vec<_> = ports.cloned().collect();
        loop {
            let status = self.status(job);
            let step = step(&StepInput {
                goal: job.goal,
                status: &status,
                container,
                prepared: job.memory.prepared.as_ref(),
                host_ports: &host_ports,
                listens: job.memory.listens,
                unhealthy: job.memory.unhealthy,
                has_engine_stopped: self.has_engine_stopped(&job.memory, &status),
                released: job.memory.released,
                waited: job.waited,
                stop_delay: job.stop_delay,
                now: self.clock.now(),
            });
            if let Some(mut next) = step.status {
                if matches!(next.state, TaskState::Ready | TaskState::Starting | TaskState::Running)
                {
                    next.err = next.err.or_else(|| job.memory.warning.clone());
                }
                info!(
                    task.id = %job.task_id, state = next.state.as_str(),
                    error = next.err.as_deref(), "task state"
                );
                self.reporter.put(&job.task_id, next);
            }
            if step.action != Action::Again {
                return step.action;
            }
        }
    }

    /// Returns the most advanced status: this node's own, or the managers', reported before a
    /// restart.
    fn status(&self, job: &Job) -> TaskStatus {
        let assigned = job.task.as_ref().map(|task| task.status.clone());
        let own = self.reporter.status(&job.task_id);
        match (own, assigned) {
            (Some(own), Some(assigned)) if assigned.state > own.state => assigned,
            (Some(known), _) | (None, Some(known)) => known,
            // Neither this agent nor a manager has a status for the task: its container is a
            // leftover.
            (None, None) => TaskStatus::new(Timestamp::UNSET, TaskState::Remove, ""),
        }
    }

    async fn act(
        &self,
        job: &mut Job,
        action: Action,
        container: Option<&ContainerFacts>,
    ) -> Result<ActionResult, EngineError> {
        match action {
            Action::Rest | Action::Again => return Ok(ActionResult::End(NextJob::Rest)),
            Action::Forget => {
                self.wiring.forget(&job.task_id).await;
                self.slot_data().forget(|task| *task == job.task_id).await;
                return Ok(ActionResult::End(NextJob::Forget));
            }
            Action::AwaitWithdrawal { at_most } => {
                return Ok(ActionResult::End(NextJob::After(at_most)));
            }
            Action::Prepare => return Ok(self.prepare(job, container).await),
            Action::Start { container: id } => {
                if self.slot_data().is_volume_in_use(&job.task_id).await? {
                    self.hinder(job, VOLUME_IN_USE);
                    return Ok(ActionResult::End(NextJob::After(VOLUME_RECHECK)));
                }
                if let Some(container) = container {
                    self.record_mounts(job, container).await;
                }
                return Ok(self.start(job, &id).await);
            }
            Action::AwaitListening { pid } => {
                let ports = job.task.as_ref().map(|task| task.endpoint_spec.ports.as_slice());
                let began_at = *job.memory.awaited_since.get_or_insert_with(Instant::now);
                let readiness = listening::wait(pid, ports.unwrap_or_default(), began_at);
                match job.cancel.run_until_cancelled(readiness).await {
                    Some(Readiness::Serves) => job.memory.listens = true,
                    // If the task counted as running, an update would stop its predecessor.
                    Some(Readiness::Ended) => {
                        return Ok(ActionResult::End(NextJob::After(listening::PAUSE_MAX)));
                    }
                    None => return Ok(ActionResult::End(NextJob::Rest)),
                }
            }
            Action::StopUnhealthy { container } => {
                warn!(task.id = %job.task_id, "a container is unhealthy; stopping its task");
                job.memory.unhealthy = true;
                self.stop(job, &container).await?;
            }
            Action::Stop { container } => self.stop(job, &container).await?,
            Action::Release => {
                self.wiring.release(&job.task_id).await;
                job.memory.released = true;
            }
            Action::Remove { container } if self.slot_data().has_volumes_of(&job.task_id) => {
                self.removals.run(self.engine.remove_container_only(&container)).await?;
            }
            Action::Remove { container } => {
                self.removals.run(self.engine.remove_container(&container)).await?;
            }
        }
        Ok(ActionResult::Inspect)
    }

    async fn prepare(&self, job: &mut Job, container: Option<&ContainerFacts>) -> ActionResult {
        let Some(task) = &job.task else { return ActionResult::End(NextJob::Rest) };
        let prepared = tokio::select! {
            prepared = self.preparer.prepare(task, &job.logins, &job.view, container) => prepared,
            () = job.cancel.cancelled() => return ActionResult::End(NextJob::Rest),
        };
        match prepared {
            Ok((prepared, warnings)) => {
                job.memory.prepared = Some(prepared);
                job.memory.warning = (!warnings.is_empty()).then(|| warnings.join("; "));
                job.memory.hindered_since = None;
                job.memory.released = false;
                ActionResult::Inspect
            }
            Err(blocker) => self.obstructed(job, &blocker, blocker.reason(), blocker.time_limit()),
        }
    }

    /// Retries later, or rejects the task once the errors have lasted for longer than `time_limit`.
    fn obstructed(
        &self,
        job: &mut Job,
        blocker: &dyn std::error::Error,
        reason: Option<TaskReason>,
        time_limit: Duration,
    ) -> ActionResult {
        // There is no mask before the secrets have arrived.
        let text = self.mask(job).unwrap_or_default().apply(&chain(blocker));
        let since = *job.memory.hindered_since.get_or_insert_with(Instant::now);
        if job.goal.is_end() || since.elapsed() < time_limit {
            self.hinder(job, &text);
            return ActionResult::End(NextJob::Retry);
        }
        self.refuse(job, reason, &text);
        ActionResult::Inspect
    }

    async fn start(&self, job: &mut Job, container: &str) -> ActionResult {
        match self.starts.run(self.engine.start_container(container)).await {
            Ok(()) => ActionResult::Inspect,
            Err(error) => {
                let time_limit = if error.is_temporary() { TIMEOUT } else { Duration::ZERO };
                self.obstructed(job, &error, None, time_limit)
            }
        }
    }

    async fn stop(&self, job: &Job, container: &str) -> Result<(), EngineError> {
        let _turn = self.stops.acquire().await.expect("the semaphore is never closed");
        let grace = job.task.as_deref().map_or(STOP_GRACE_PERIOD, Task::grace_period);
        match self.engine.stop_container(container, grace).await {
            Err(EngineError::Missing { .. }) => Ok(()),
            other => other,
        }
    }

    fn refuse(&self, job: &Job, reason: Option<TaskReason>, text: &str) {
        let status =
            TaskStatus { reason, ..step::refused(&self.status(job), self.clock.now(), text) };
        info!(task.id = %job.task_id, state = status.state.as_str(), error = text, "task state");
        self.reporter.put(&job.task_id, status);
    }

    /// Reports the reason why the task has to wait; the state stays the same.
    fn hinder(&self, job: &Job, text: &str) {
        debug!(task.id = %job.task_id, error = text, "retrying task");
        let hindered = step::hindered(&self.status(job), self.clock.now(), text);
        if let Some(status) = hindered.filter(|_| !job.goal.is_end()) {
            warn!(
                task.id = %job.task_id,
                error = text,
                "a task cannot proceed; it keeps its state while this node tries again"
            );
            self.reporter.put(&job.task_id, status);
        }
    }
}
