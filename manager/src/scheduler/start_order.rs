//! Pure: holds pending tasks back until the services in their label `swarmnet.after` are ready.
//!
//! After a power cut, the tables show tasks as running until their nodes report the end. So a state
//! from before the waiting task, or from before its node's return, counts only after a pause. The first
//! tasks of a new service do not pause for an entry with `:started`.
//!
//! A migration is an awaited job or one-shot service. A version that has not run never starts after its migration has
//! failed. One that has run waits for no later migration, and for nothing that comes from Compose's `depends_on`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::labels::after::{Condition, Dependency};
use swarmnet_model::labels::{ServiceLabels, compose};
use swarmnet_model::rules::service_versions;
use swarmnet_model::rules::task_history::deciding_of;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::service::served::Served;
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::{
    NodeState, Service, ServiceId, ServiceMode, Tables, Task, TaskReason, TaskState, Timestamp,
};

use crate::plan::timer_start;

/// Time in which a node reports that its containers have ended, and in which `docker stack deploy`
/// reaches the next service.
const REPORT_TIME: Duration = Duration::from_secs(3);
/// Time after which a task that may be a one-shot task counts as a server.
const ONE_SHOT_TIME: Duration = Duration::from_secs(30);

/// Returns the longest wait of a service's tasks. The default is half of an update's deadline, so that an
/// update does not fail by waiting.
fn timeout(labels: &ServiceLabels) -> Duration {
    labels.options().after_timeout.unwrap_or(Duration::from_secs(300))
}

/// True for a job in `depends_on`, for which only the timeout of the deploy applies.
fn has_no_timeout(labels: &ServiceLabels, name: &str, awaited: &Service) -> bool {
    awaited.spec.mode.is_job()
        && labels.options().after_timeout.is_none()
        && compose::depends_on(labels, name)
}

/// Present version of a service.
#[derive(Clone, Copy)]
struct Version {
    ran_since: Option<Timestamp>,
    /// Start of the update, if this version has not run and replaces one that has.
    update_start: Option<Timestamp>,
    /// True if a rollback has brought this version.
    is_rolled_back: bool,
}

/// Task that waits, with the times that apply to all its dependencies.
struct Waiter<'w> {
    labels: &'w ServiceLabels,
    version: Version,
    created_at: Timestamp,
    is_first_deploy: bool,
    /// End of the timeout.
    limit: Timestamp,
    now: Timestamp,
    leads_since: Timestamp,
}

/// What one dependency means for a waiting task.
enum Verdict {
    Proceed,
    /// The service seems ready, but a report to the contrary may arrive until then.
    PauseUntil(Timestamp),
    WaitUntil(Timestamp),
    WaitWithoutLimit,
    MigrationFailed,
}

/// Wait of a pending task.
pub(super) struct Wait {
    /// `None`: until the tables change.
    pub(super) until: Option<Timestamp>,
    /// `None` if the explanation stays as it is, as during the pause for reports.
    pub(super) reason: Option<(TaskReason, String)>,
}

/// Times of the evidence that a service is ready.
#[derive(Clone, Copy, Default)]
struct Readiness {
    /// Newest report that is not older than its node's return.
    reported_at: Timestamp,
    /// Earliest return of a node with a running task.
    nodes_since: Timestamp,
    /// Start of a task that may be about to complete; its evidence counts only after a while.
    one_shot_start: Option<Timestamp>,
}

/// Failures of the present version of a migration that has not completed.
#[derive(Clone, Copy)]
struct Failures {
    has_failed_once: bool,
    /// Time of the last failure, if no task is left to try again.
    failed_for_good_at: Option<Timestamp>,
}

/// Readiness of the services of a snapshot, read on first use.
pub struct StartGate<'t> {
    tables: &'t Tables,
    services: BTreeMap<&'t str, &'t Service>,
    known: BTreeMap<(&'t ServiceId, Condition), Option<Readiness>>,
    versions: BTreeMap<&'t ServiceId, Version>,
    failures: BTreeMap<&'t ServiceId, Failures>,
}

impl<'t> StartGate<'t> {
    pub fn new(tables: &'t Tables) -> Self {
        Self {
            tables,
            services: BTreeMap::new(),
            known: BTreeMap::new(),
            versions: BTreeMap::new(),
            failures: BTreeMap::new(),
        }
    }

    /// Returns `None` if the task may get a node now.
    pub(super) fn wait(
        &mut self,
        task: &Task,
        now: Timestamp,
        leads_since: Timestamp,
    ) -> Option<Wait> {
        let service = self.tables.services.get(&task.service_id)?;
        if service.spec.options().after.is_none() && task.service_labels.options().after.is_none() {
            return None;
        }
        let is_outdated = !is_up_to_date(task, service, self.tables);
        let is_held = task.status.waits_for_service();
        if is_outdated && is_held && recorded_ran_since(task).is_none() {
            // The present state of the migration says nothing about this version. The update replaces the task.
            return Some(Wait { until: None, reason: None });
        }
        self.index();
        let waiter = self.waiter(service, task, now, leads_since);
        let mut pause = Timestamp::UNSET;
        let mut first = None;
        let mut unlimited = None;
        for dependency in waiter.labels.options().after.iter().flatten() {
            let name = &dependency.name;
            if waiter.version.ran_since.is_some() && compose::depends_on(waiter.labels, name) {
                continue;
            }
            let Some(awaited) = service.spec.find(name, |name| self.services.get(name).copied())
            else {
                let text = format!("waits for service {name}, which does not exist");
                first.get_or_insert((waiter.limit, text));
                continue;
            };
            let text = format!("waits for service {}", awaited.spec.name);
            match self.judge(&waiter, dependency, awaited) {
                Verdict::Proceed => {}
                Verdict::PauseUntil(until) => pause = pause.max(until),
                Verdict::WaitUntil(until) => first = first.or(Some((until, text))),
                Verdict::WaitWithoutLimit => unlimited = unlimited.or(Some(text)),
                Verdict::MigrationFailed => {
                    let text = format!("{text}, which has not completed");
                    return Some(Wait {
                        until: None,
                        reason: Some((TaskReason::AwaitedJobFailed, text)),
                    });
                }
            }
        }
        if let Some(text) = unlimited {
            // From the limit on, an earlier failure of the job counts.
            let until = Some(waiter.limit).filter(|limit| now < *limit);
            return Some(Wait { until, reason: Some((TaskReason::WaitsForService, text)) });
        }
        let (until, text) = first.unzip();
        let until = until.unwrap_or(pause).min(waiter.limit);
        let reason = text.map(|text| (TaskReason::WaitsForService, text));
        (now < until).then_some(Wait { until: Some(until), reason })
    }

    /// Returns an awaited service that is not ready, if the task has started by the timeout.
    pub fn passed_over(&mut self, service: &Service, task: &Task) -> Option<String> {
        let labels = &service.spec.labels;
        let dependencies = labels.options().after.as_ref()?;
        task.assigned_at().filter(|at| *at >= task.created_at.plus(timeout(labels)))?;
        self.index();
        dependencies.iter().find_map(|Dependency { name, condition }| {
            let Some(awaited) = service.spec.find(name, |name| self.services.get(name).copied())
            else {
                return Some(name.clone());
            };
            let is_passed_over = !has_no_work(awaited)
                && !has_no_timeout(labels, name, awaited)
                && self.readiness(awaited, *condition).is_none();
            is_passed_over.then(|| awaited.spec.name.clone())
        })
    }

    fn waiter<'w>(
        &mut self,
        service: &'t Service,
        task: &'w Task,
        now: Timestamp,
        leads_since: Timestamp,
    ) -> Waiter<'w>
    where
        't: 'w,
    {
        let recorded = recorded_ran_since(task);
        // The previous version may stand in for the present one.
        let is_stand_in = recorded.is_some() && !is_up_to_date(task, service, self.tables);
        let labels = if is_stand_in { &task.service_labels } else { &service.spec.labels };
        let version = if is_stand_in {
            Version { ran_since: recorded, update_start: None, is_rolled_back: false }
        } else {
            self.version(service)
        };
        let created_at = timer_start(task.created_at, now, leads_since);
        // A repeated update takes the waiting task over, and gives it the whole time again.
        let update_start =
            version.update_start.map(|start| timer_start(start, now, leads_since).max(created_at));
        Waiter {
            labels,
            version: Version { update_start, ..version },
            created_at,
            is_first_deploy: task.created_at < service.created_at.plus(REPORT_TIME),
            limit: update_start.unwrap_or(created_at).plus(timeout(labels)),
            now,
            leads_since,
        }
    }

    fn judge(
        &mut self,
        waiter: &Waiter<'_>,
        dependency: &Dependency,
        awaited: &'t Service,
    ) -> Verdict {
        let condition = dependency.condition;
        if has_no_work(awaited) {
            return Verdict::Proceed;
        }
        if is_migration_undone(waiter, awaited) {
            return Verdict::MigrationFailed;
        }
        let Some(ready) = self.readiness(awaited, condition) else {
            if awaited.spec.mode.is_job() || may_be_one_shot(awaited, condition) {
                return self.judge_migration(waiter, &dependency.name, awaited);
            }
            return Verdict::WaitUntil(waiter.limit);
        };
        let start_of = |stored| timer_start(stored, waiter.now, waiter.leads_since);
        let valid_from = ready
            .one_shot_start
            .map_or(Timestamp::UNSET, |start| start_of(start).plus(ONE_SHOT_TIME));
        if waiter.is_first_deploy && condition == Condition::Started {
            Verdict::Proceed
        } else if waiter.now < valid_from {
            Verdict::WaitUntil(valid_from)
        } else if start_of(ready.reported_at) >= waiter.created_at {
            Verdict::Proceed
        } else {
            Verdict::PauseUntil(
                start_of(ready.nodes_since).max(waiter.created_at).plus(REPORT_TIME),
            )
        }
    }

    /// Judges a job or one-shot service that has not completed.
    fn judge_migration(
        &mut self,
        waiter: &Waiter<'_>,
        name: &str,
        migration: &'t Service,
    ) -> Verdict {
        let Failures { has_failed_once, failed_for_good_at } = self.failures(migration);
        if let Some(ran_since) = waiter.version.ran_since {
            let is_later = match migration.job {
                Some(job) => job.last_execution > ran_since,
                // A one-shot service cannot be told from a server, unless it has failed.
                None => has_failed_once && migration.updated_at > ran_since,
            };
            return if is_later { Verdict::Proceed } else { Verdict::WaitUntil(waiter.limit) };
        }
        let update_start = waiter.version.update_start;
        let is_unlimited = has_no_timeout(waiter.labels, name, migration);
        let has_failed = if waiter.now < waiter.limit {
            // An earlier failure does not count yet: `docker stack deploy` may be about to correct the job.
            update_start.is_some() && failed_for_good_at >= update_start
        } else if is_unlimited {
            failed_for_good_at.is_some()
        } else {
            has_failed_once || update_start.is_some()
        };
        if has_failed {
            Verdict::MigrationFailed
        } else if is_unlimited {
            Verdict::WaitWithoutLimit
        } else {
            Verdict::WaitUntil(waiter.limit)
        }
    }

    fn failures(&mut self, migration: &'t Service) -> Failures {
        let tables = self.tables;
        *self.failures.entry(&migration.id).or_insert_with(|| {
            let mut tasks = deciding_of(tables, migration);
            tasks.retain(|task| {
                task.status.state != TaskState::Complete && is_up_to_date(task, migration, tables)
            });
            let failed = tasks.iter().filter(|task| task.status.has_failed());
            let last_failure = failed.map(|task| task.updated_at).max();
            let has_given_up = tasks.iter().all(|task| task.desired_state.is_terminal());
            Failures {
                has_failed_once: tasks.iter().any(|task| task.shows_failure()),
                failed_for_good_at: last_failure.filter(|_| has_given_up),
            }
        })
    }

    fn version(&mut self, service: &'t Service) -> Version {
        let tables = self.tables;
        *self.versions.entry(&service.id).or_insert_with(|| {
            let ran_since = service_versions::ran_since(tables, service);
            let is_old = |task: &Task| tables.serves(task) && !is_up_to_date(task, service, tables);
            let replaces_another = ran_since.is_none()
                && (matches!(service.served.previous, Served::Since(_) | Served::Ran(_))
                    || tables.tasks.of(&service.id).any(is_old));
            let status = service.update_status.as_ref();
            let start = status.map_or(service.updated_at, |status| status.started_at);
            Version {
                ran_since,
                update_start: replaces_another.then_some(start),
                is_rolled_back: service.is_rolled_back(),
            }
        })
    }

    fn index(&mut self) {
        if !self.services.is_empty() {
            return;
        }
        let kept = self.tables.services.values().filter(|service| !service.pending_delete);
        self.services = kept.map(|service| (service.spec.name.as_str(), &**service)).collect();
    }

    fn readiness(&mut self, service: &'t Service, condition: Condition) -> Option<Readiness> {
        *self.known.entry((&service.id, condition)).or_insert_with(|| {
            let tasks = &Vec::from_iter(self.tables.tasks.of(&service.id));
            match condition {
                Condition::Started => started(self.tables, service, tasks),
                Condition::Ready | Condition::Healthy if service.spec.mode.is_job() => {
                    completed(self.tables, service, tasks)
                }
                Condition::Healthy => serving(self.tables, tasks, false),
                Condition::Ready => finished(self.tables, service, tasks)
                    .or_else(|| serving(self.tables, tasks, may_be_one_shot(service, condition))),
            }
        })
    }
}

/// True if the job was rolled back, so that its completion says nothing about the version that waits for it.
fn is_migration_undone(waiter: &Waiter<'_>, awaited: &Service) -> bool {
    let rolled_back =
        awaited.job.filter(|job| Some(job.iteration) == awaited.served.rolled_back_iteration);
    // A later update is written for the job as it is.
    rolled_back.zip(waiter.version.update_start).is_some_and(|(job, update_start)| {
        waiter.version.is_rolled_back || job.last_execution >= update_start
    })
}

fn recorded_ran_since(task: &Task) -> Option<Timestamp> {
    task.slot_facts.history.as_ref()?.ran_since
}

/// True for a service that nobody should wait for: switched off, or a job for some other time.
fn has_no_work(service: &Service) -> bool {
    service.spec.is_scheduled()
        || matches!(
            service.spec.mode,
            ServiceMode::Replicated { replicas: 0 }
                | ServiceMode::ReplicatedJob { total_completions: 0, .. }
        )
}

fn restarts_after_success(service: &Service) -> bool {
    service
        .spec
        .task
        .restart
        .as_ref()
        .is_none_or(|policy| policy.condition == RestartCondition::Any)
}

/// True for a service that may end for good, and has no sign of a server: no health check, no published port.
fn may_be_one_shot(service: &Service, condition: Condition) -> bool {
    let spec = &service.spec;
    condition == Condition::Ready
        && !restarts_after_success(service)
        && spec.task.container.healthcheck.is_none()
        && spec.endpoint.ports.is_empty()
}

/// Returns the evidence that a service has completed, and will not start again.
fn finished(tables: &Tables, service: &Service, tasks: &[&Task]) -> Option<Readiness> {
    let newest = tasks.iter().max_by_key(|task| (task.is_live(), task.logical_time()))?;
    let is_done =
        newest.status.state == TaskState::Complete && is_up_to_date(newest, service, tables);
    (is_done && !restarts_after_success(service))
        .then(|| Readiness { reported_at: newest.updated_at, ..Readiness::default() })
}

/// Returns the evidence that at least one task is running and healthy.
fn serving(tables: &Tables, tasks: &[&Task], may_complete: bool) -> Option<Readiness> {
    let healthy = tasks.iter().filter(|task| tables.serves(task) && !task.status.is_unhealthy());
    running(tables, healthy.copied(), may_complete)
}

/// Returns the evidence that a container has been started. One that an update or a power cut has stopped counts
/// only if no other will follow it.
fn started(tables: &Tables, service: &Service, tasks: &[&Task]) -> Option<Readiness> {
    let iteration = service.job.map(|status| status.iteration);
    let begun = || {
        tasks.iter().copied().filter(|task| task.job_iteration == iteration && has_started(task))
    };
    running(tables, begun().filter(|task| task.is_live()), false).or_else(|| {
        let newest = begun().max_by_key(|task| task.logical_time())?;
        let has_exited = newest.status.ended_by_itself() && is_up_to_date(newest, service, tables);
        let is_last = tasks.iter().all(|task| task.desired_state.is_terminal());
        (has_exited || is_last)
            .then(|| Readiness { reported_at: newest.updated_at, ..Readiness::default() })
    })
}

/// True if the task has had a process. The state `Starting` begins before the engine starts the container.
fn has_started(task: &Task) -> bool {
    let container = task.status.container.as_ref();
    let mut states = task.history.iter().map(|(state, _)| *state).chain([task.status.state]);
    container.is_some_and(|container| container.pid != 0 || container.exit_code != 0)
        || states.any(|state| matches!(state, TaskState::Running | TaskState::Complete))
}

/// Returns the evidence from those running tasks whose node and engine still report.
fn running<'t>(
    tables: &Tables,
    tasks: impl Iterator<Item = &'t Task>,
    may_complete: bool,
) -> Option<Readiness> {
    let evidence = tasks.filter_map(|task| {
        let node = tables.nodes.get(task.node_id.as_ref()?)?;
        let is_heard = node.status.state == NodeState::Ready && node.has_engine();
        let reported_at =
            Some(task.updated_at).filter(|at| *at >= node.updated_at).unwrap_or_default();
        let one_shot_start = may_complete.then_some(task.updated_at);
        (is_heard && !task.status.is_engine_away()).then_some(Readiness {
            reported_at,
            nodes_since: node.updated_at,
            one_shot_start,
        })
    });
    evidence.reduce(|a, b| Readiness {
        reported_at: a.reported_at.max(b.reported_at),
        nodes_since: a.nodes_since.min(b.nodes_since),
        one_shot_start: a.one_shot_start.min(b.one_shot_start),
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
    Some(Readiness { reported_at, ..Readiness::default() })
}

#[cfg(test)]
mod tests {
    use swarmnet_model::TaskId;
    use swarmnet_model::task::ContainerStatus;

    use super::*;
    use crate::world::{START, World, at};

    /// Returns a world in which `web` is deployed a second after `db`, which looks like a one-shot service.
    fn deployed(entry: &str, state: &str) -> World {
        World::given(&format!(
            "node n1
             service db restart=on-failure
             task db.1 db n1 {state}
             service web swarmnet.after={entry}
             task web.1 web - pending at=1"
        ))
    }

    fn waits(world: &World, second: u64) -> bool {
        let task = &world.tables.tasks[&TaskId::from_text("web")];
        StartGate::new(&world.tables).wait(task, at(second), START).is_some()
    }

    #[test]
    fn started_waits_only_for_a_process() {
        for (state, pid, exit_code, reason, must_wait) in [
            ("starting", 0, 0, None, true),
            ("starting", 42, 0, None, false),
            ("running", 42, 0, Some(TaskReason::Unhealthy), false),
            ("complete", 0, 0, None, false),
            ("failed", 0, 1, None, false),
            ("failed", 0, 0, None, true),
            ("failed", 42, 0, Some(TaskReason::Interrupted), true),
        ] {
            let mut world = deployed("db:started", state);
            let mut task = Task::clone(&world.tables.tasks[&TaskId::from_text("db")]);
            task.status.container =
                Some(ContainerStatus { container_id: String::new(), pid, exit_code });
            task.status.reason = reason;
            world.tables.tasks.insert(task);
            assert_eq!(waits(&world, 1), must_wait, "{state} {pid} {exit_code}");
        }
    }

    #[test]
    fn started_pauses_for_reports_after_the_first_deploy() {
        let mut world = deployed("db:started", "running");
        world.line("task web.1 web - pending at=10");
        assert!(waits(&world, 12));
        assert!(!waits(&world, 13));
    }

    #[test]
    fn healthy_never_expects_a_one_shot_service() {
        assert!(waits(&deployed("db", "running"), 4));
        assert!(!waits(&deployed("db:healthy", "running"), 4));
        assert!(waits(&deployed("db:healthy", "starting"), 4));
        assert!(waits(&deployed("db:healthy", "complete"), 4));
    }
}
