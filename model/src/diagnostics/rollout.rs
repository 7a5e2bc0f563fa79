//! Pure: decides whether the newest version of some services runs, for `swarmnet status --wait` and
//! `swarmnet compose deploy`.

use std::fmt::{self, Display};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::health::{Finding, Health};
use crate::finding_code::FindingCode;
use crate::rules::up_to_date::{has_same_spec, is_up_to_date};
use crate::{Service, Tables, Task, UpdateState};

/// Time for which all services must run. A program that fails immediately runs for a moment, too.
pub const STABLE_TIME: Duration = Duration::from_secs(1);
/// The same after a failure, which may repeat.
pub const LONG_STABLE_TIME: Duration = Duration::from_secs(15);

/// Update that has ended without the version that it should bring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedUpdate {
    pub service: String,
    /// `paused`, `rollback_paused` or `rollback_completed`, as in Docker's API.
    pub state: String,
    pub cause: Option<String>,
}

impl FailedUpdate {
    /// Returns the last update of a service if it is paused or was rolled back.
    pub fn of(service: &Service, tables: &Tables) -> Option<Self> {
        let status = service.update_status.as_ref()?;
        let is_rolled_back = match status.state {
            UpdateState::Paused | UpdateState::RollbackPaused => false,
            UpdateState::RollbackCompleted => true,
            UpdateState::Updating | UpdateState::Completed | UpdateState::RollbackStarted => {
                return None;
            }
        };
        // After a rollback, the failed version is no longer the service's own.
        let is_of_failed_version =
            |task: &&Task| is_up_to_date(task, service, tables) != is_rolled_back;
        let tasks: Vec<_> = tables.tasks.of(&service.id).filter(is_of_failed_version).collect();
        // The history may also have failures of versions before that one.
        let newest = tasks.iter().max_by_key(|task| task.order());
        let failed = tasks
            .iter()
            .filter(|task| task.status.err.is_some() || task.status.ended_by_itself())
            .filter(|task| newest.is_some_and(|newest| is_same_version(newest, task)))
            .max_by_key(|task| task.order());
        let cause = failed.map(|task| {
            let error = task.status.err.as_deref().unwrap_or("its process has exited with 0");
            format!("task {}: {error}", task.name())
        });
        Some(Self {
            service: service.spec.name.clone(),
            state: status.state.as_str().to_owned(),
            cause: cause.or_else(|| (!is_rolled_back).then(|| status.message.clone())),
        })
    }

    pub fn is_rolled_back(&self) -> bool {
        self.state == UpdateState::RollbackCompleted.as_str()
    }

    fn cause_suffix(&self) -> String {
        self.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default()
    }

    /// Returns the warning about a completed rollback.
    pub fn rollback_finding(&self) -> Finding {
        let name = &self.service;
        let what = format!("service {name} was rolled back{}", self.cause_suffix());
        let remedy = format!("docker service ps --no-trunc {name}; docker service logs {name}");
        Finding::warning(
            FindingCode::UpdateRolledBack,
            "swarm",
            what,
            "its previous version is running",
            &remedy,
        )
        .about(name)
    }
}

fn is_same_version(first: &Task, second: &Task) -> bool {
    has_same_spec(first, second)
        && first.slot_facts.images.pushed == second.slot_facts.images.pushed
}

impl Display for FailedUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, state, .. } = self;
        write!(f, "the update of service {service} has failed ({state}){}", self.cause_suffix())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutState {
    /// Tasks are starting, or being replaced.
    InProgress,
    /// Tasks fail, which may end by itself: many programs fail until their database is ready.
    Failing,
    /// All tasks run, but not for long enough.
    Settling,
    Running,
    /// Waiting does not help.
    Failed(FailedUpdate),
}

/// Follows some services through successive health checks.
pub struct Rollout {
    stable_time: Duration,
    running_since: Option<Duration>,
}

impl Rollout {
    pub fn new(stable_time: Duration) -> Self {
        Self { stable_time, running_since: None }
    }

    /// Judges the health of these services, `elapsed` after the beginning of the wait.
    pub fn observe(&mut self, health: &Health, elapsed: Duration) -> RolloutState {
        let running_since = self.running_since.take().unwrap_or(elapsed);
        if let Some(update) = health.failed_updates.first() {
            return RolloutState::Failed(update.clone());
        }
        // Without a leader, the list of nodes is empty.
        if health.nodes.is_empty() || health.findings.iter().any(Finding::blocks_rollout) {
            self.stable_time = LONG_STABLE_TIME;
            return RolloutState::Failing;
        }
        if !health.in_progress.is_empty() || !health.omitted_services.is_empty() {
            return RolloutState::InProgress;
        }
        self.running_since = Some(running_since);
        if elapsed.saturating_sub(running_since) < self.stable_time {
            return RolloutState::Settling;
        }
        RolloutState::Running
    }
}

#[cfg(test)]
mod tests {
    use super::RolloutState::{Failed, Failing, InProgress, Running, Settling};
    use super::*;
    use crate::diagnostics::health::NodeFacts;

    fn quiet() -> Health {
        Health { nodes: vec![NodeFacts::default()], ..Health::default() }
    }

    fn with_warning(code: FindingCode) -> Health {
        Health { findings: vec![Finding::warning(code, "swarm", "", "", "")], ..quiet() }
    }

    fn states(checks: &[(u64, Health)]) -> Vec<RolloutState> {
        let mut rollout = Rollout::new(STABLE_TIME);
        checks
            .iter()
            .map(|(second, health)| rollout.observe(health, Duration::from_secs(*second)))
            .collect()
    }

    #[test]
    fn a_guess_does_not_delay_a_rollout() {
        let closed = with_warning(FindingCode::PortClosed);
        assert_eq!(states(&[(0, closed.clone()), (1, closed)]), [Settling, Running]);
    }

    #[test]
    fn tasks_must_run_longer_after_a_failure() {
        let failing = with_warning(FindingCode::TasksFailing);
        let checks = [(0, quiet()), (1, failing), (2, quiet()), (16, quiet()), (17, quiet())];
        assert_eq!(states(&checks), [Settling, Failing, Settling, Settling, Running]);
    }

    #[test]
    fn missing_information_is_no_success() {
        let omitted = Health { omitted_services: ["web".to_owned()].into(), ..quiet() };
        assert_eq!(states(&[(0, omitted), (60, Health::default())]), [InProgress, Failing]);
    }

    #[test]
    fn a_rollback_fails_although_all_tasks_run() {
        let update = FailedUpdate {
            service: "web".to_owned(),
            state: "rollback_completed".to_owned(),
            cause: None,
        };
        let health = Health { failed_updates: vec![update.clone()], ..quiet() };
        assert_eq!(states(&[(0, health)]), [Failed(update)]);
    }
}
