//! Pure: decides for each slot of a service whether it works, is starting, or has a problem.

use std::cmp::Reverse;
use std::time::Duration;

use swarmnet_model::labels::traefik;
use swarmnet_model::rules::local_volumes::holding_move;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::task::slot_record::FAILURE_MEMORY;
use swarmnet_model::{
    DesiredState, NodeState, Service, ServiceMode, Tables, Task, TaskReason, TaskState, Timestamp,
    UpdateState,
};

use super::evidence::Evidence;

/// Time in one state after which a task without an error counts as late.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for the pull of an image, and for the first health check, whose settings may be in the image.
const SLOW_STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Time in which `docker stack deploy` creates the other services of a stack.
pub(super) const DEPLOY_TIME: Duration = Duration::from_secs(5);
/// A task has recovered when it has run twice as long as its failed predecessors, and at least so long.
const RECOVERY_TIME_MIN: Duration = Duration::from_secs(10);
/// A program that exits with 0 within this time has probably gone into the background.
const IMMEDIATE_EXIT: Duration = Duration::from_secs(5);
/// With a longer restart delay, a program that exits is meant to run periodically.
const PERIODIC_DELAY: Duration = Duration::from_secs(5);
/// The same for a service that expects clients, whose delay is usually meant to slow down a crash loop.
const PERIODIC_SERVER_DELAY: Duration = Duration::from_secs(300);

pub(super) enum Condition<'t> {
    Serving,
    Starting(&'t Task),
    /// The slot has no task on purpose: it is given up, or waits for its next run.
    Idle,
    /// This task has exited with 0, and gets no successor.
    Exited(&'t Task),
    /// This task explains why the slot does not serve, or has failed repeatedly.
    Failing(&'t Task),
}

pub(super) struct Slot<'t> {
    pub(super) condition: Condition<'t>,
    pub(super) is_running: bool,
    /// True if the restart policy allows no further task.
    pub(super) has_ended: bool,
    pub(super) recent_failures: u64,
}

/// Returns the slots of a service that is no job.
pub(super) fn of<'t>(evidence: &Evidence<'t>, service: &'t Service) -> Vec<Slot<'t>> {
    let mut tasks = Vec::from_iter(evidence.tables.tasks.of(&service.id));
    let is_replacing = tasks.iter().any(|task| is_stopping(evidence.tables, task));
    tasks.retain(|task| task.desired_state != DesiredState::Remove);
    tasks.sort_by_key(|task| (service.slot_of(task), Reverse(task.order())));
    let slots = tasks.chunk_by(|left, right| service.slot_of(left) == service.slot_of(right));
    slots.map(|tasks| judge(evidence, service, tasks, is_replacing)).collect()
}

/// Returns how many tasks should run.
pub(super) fn wanted(service: &Service, slots: &[Slot<'_>]) -> usize {
    if let ServiceMode::Replicated { replicas } = service.spec.mode {
        return usize::try_from(replicas).unwrap_or(usize::MAX);
    }
    slots
        .iter()
        .filter(|slot| !matches!(slot.condition, Condition::Idle | Condition::Exited(_)))
        .count()
}

pub(super) fn is_stopping(tables: &Tables, task: &Task) -> bool {
    let is_reachable =
        tables.node_of(task).is_some_and(|node| node.status.state == NodeState::Ready);
    task.desired_state.is_terminal() && !task.status.state.is_terminal() && is_reachable
}

/// True for a task with an outdated spec, unless the update that will replace it is paused.
pub(super) fn is_being_replaced(tables: &Tables, service: &Service, task: &Task) -> bool {
    let state = service.update_status.as_ref().map(|status| status.state);
    let is_paused = matches!(state, Some(UpdateState::Paused | UpdateState::RollbackPaused));
    !is_paused && !is_up_to_date(task, service, tables)
}

/// Judges the tasks of one slot, the newest first.
fn judge<'t>(
    evidence: &Evidence<'t>,
    service: &Service,
    tasks: &[&'t Task],
    is_replacing: bool,
) -> Slot<'t> {
    let Evidence { tables, now, .. } = *evidence;
    let newest = tasks[0];
    // Failures of an earlier spec say nothing about the corrected one.
    let is_recent_failure = |task: &&Task| {
        has_failed(service, task)
            && now.since(task.updated_at) < FAILURE_MEMORY
            && is_up_to_date(task, service, tables)
    };
    let failed: Vec<_> = tasks.iter().copied().filter(is_recent_failure).collect();
    let serving = tasks.iter().find(|task| tables.serves(task));
    let has_ended = is_final(tasks);
    let mut condition = match serving {
        Some(task) if is_crash_loop(task, &failed, now) => Condition::Failing(failed[0]),
        Some(_) => Condition::Serving,
        None if !newest.is_live()
            && newest.status.err.is_some()
            && !is_given_up(service, newest) =>
        {
            Condition::Failing(newest)
        }
        None if newest.status.state == TaskState::Complete && has_ended => {
            Condition::Exited(newest)
        }
        None if !newest.is_live() => Condition::Idle,
        None if waits_as_planned(evidence, service, newest, is_replacing) => {
            Condition::Starting(newest)
        }
        None if newest.status.err.is_some() => Condition::Failing(newest),
        None if failed.first().is_some_and(|last| last.id == tasks[1].id) => {
            Condition::Failing(failed[0])
        }
        None if is_resting(service, newest) && !is_replacing => match tasks.get(1) {
            Some(last) if has_failed(service, last) => Condition::Failing(last),
            Some(_) | None => Condition::Idle,
        },
        None if is_late(newest, now) => Condition::Failing(newest),
        None => Condition::Starting(newest),
    };
    if let Condition::Failing(task) = &mut condition {
        *task = with_output(evidence, task, &failed);
    }
    // The slot's record also counts tasks that have left the history.
    let records = newest.slot_facts.record.iter().flat_map(|record| record.failures(now));
    let recorded: u64 = records.map(|(_, count)| count).sum();
    let recent_failures = if failed.is_empty() { 0 } else { recorded.max(failed.len() as u64) };
    Slot { condition, is_running: serving.is_some(), has_ended, recent_failures }
}

/// Returns `task`, or the newest of its `failed` predecessors that has the same error and a better output.
fn with_output<'t>(evidence: &Evidence<'_>, task: &'t Task, failed: &[&'t Task]) -> &'t Task {
    let from_task = failed.iter().skip_while(|other| other.id != task.id);
    let alike = from_task.take_while(|other| other.status.err == task.status.err);
    // Of equal ranks, `min_by_key` returns the first, which is the newest.
    alike.min_by_key(|other| Reverse(evidence.output_rank(other))).unwrap_or(&task)
}

/// True for the slot of a global service on a node that no longer fits.
fn is_given_up(service: &Service, task: &Task) -> bool {
    service.spec.mode.is_per_node() && !task.status.ended_by_itself()
}

fn has_failed(service: &Service, task: &Task) -> bool {
    if task.status.state == TaskState::Complete {
        return lifetime(task) < IMMEDIATE_EXIT && !is_periodic(service, task);
    }
    task.status.ended_by_itself()
}

/// True if the slot's newest task has ended, and the restart policy allows no successor.
fn is_final(tasks: &[&Task]) -> bool {
    let newest = tasks[0];
    let is_empty = !tasks.iter().any(|task| task.is_live());
    // In an empty slot, the orchestrator changes the desired state in the same write that creates a successor.
    is_empty && newest.status.ended_by_itself() && newest.desired_state.is_terminal()
}

/// True for the task of a periodic service that waits for its turn.
fn is_resting(service: &Service, task: &Task) -> bool {
    task.desired_state == DesiredState::Ready && is_periodic(service, task)
}

fn is_periodic(service: &Service, task: &Task) -> bool {
    let limit = if expects_clients(service) { PERIODIC_SERVER_DELAY } else { PERIODIC_DELAY };
    task.spec.restart.as_ref().and_then(|policy| policy.delay) > Some(limit)
}

/// True for a service with a published port or a route in a proxy.
pub(super) fn expects_clients(service: &Service) -> bool {
    !service.spec.endpoint.ports.is_empty() || traefik::has_route(&service.spec.labels)
}

fn lifetime(task: &Task) -> Duration {
    let start = task.history.iter().find(|(state, _)| *state >= TaskState::Starting);
    start.map_or(Duration::ZERO, |(_, time)| task.status.timestamp.since(*time))
}

fn is_crash_loop(serving: &Task, failed: &[&Task], now: Timestamp) -> bool {
    let crashed = failed.iter().filter(|task| task.has_run() && task.order() < serving.order());
    let lifetimes: Vec<_> = crashed.map(|task| lifetime(task)).collect();
    // The first crash may have ended a long and healthy life.
    let Some((_, later)) = lifetimes.split_last() else { return false };
    later
        .iter()
        .max()
        .is_some_and(|longest| now.since(serving.updated_at) < RECOVERY_TIME_MIN.max(*longest * 2))
}

fn waits_as_planned(
    evidence: &Evidence<'_>,
    service: &Service,
    task: &Task,
    is_replacing: bool,
) -> bool {
    if task.status.pending_reason() == Some(TaskReason::WaitsForService) {
        let by_name =
            |name: &str| evidence.tables.kept_services().find(|other| other.spec.name == name);
        let mut awaited = service.spec.options().after.iter().flatten();
        return evidence.now.since(task.created_at) < DEPLOY_TIME
            || awaited.all(|entry| service.spec.find(&entry.name, by_name).is_some());
    }
    // A task that stops may hold the port, the memory or the volume that its successor needs.
    task.status.state <= TaskState::Pending
        && (is_replacing
            || is_being_replaced(evidence.tables, service, task)
            || holding_move(evidence.tables, task).is_some())
}

fn is_late(task: &Task, now: Timestamp) -> bool {
    let is_slow_step = matches!(task.status.state, TaskState::Preparing | TaskState::Starting);
    let limit = if is_slow_step { SLOW_STEP_TIMEOUT } else { STEP_TIMEOUT };
    let start_period =
        task.spec.container.healthcheck.as_ref().and_then(|check| check.start_period);
    task.desired_state != DesiredState::Ready
        && now.since(task.updated_at) > limit.max(start_period.unwrap_or_default())
}
