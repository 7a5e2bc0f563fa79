//! Pure: decides whether the newest version of some services runs, for `swarmnet status --wait` and
//! `swarmnet compose deploy`.

use std::time::Duration;

use swarmnet_model::diagnostics::failed_update::FailedUpdate;
use swarmnet_model::diagnostics::health::{Finding, Health};

/// Time for which all services must run. A program that fails immediately runs for a moment, too.
pub const STABLE_TIME: Duration = Duration::from_secs(1);
/// The same after a failure, which may repeat.
pub const LONG_STABLE_TIME: Duration = Duration::from_secs(15);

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
    use swarmnet_model::FindingCode;
    use swarmnet_model::diagnostics::health::NodeFacts;

    use super::RolloutState::{Failed, Failing, InProgress, Running, Settling};
    use super::*;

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
