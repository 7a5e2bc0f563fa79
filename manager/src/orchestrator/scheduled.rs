//! Pure: begins the executions of jobs with the label `swarmnet.schedule`.
//!
//! The next time follows from the time of the last execution in the tables. So a new leader neither
//! repeats nor skips an execution, and any number of missed times gives one execution.

use std::time::Duration;

use swarmnet_model::{Service, Task};

use super::pass::ServicePass;
use super::slot::refusal;
use crate::store::Change;

/// Longest sleep until the next execution: the timer does not notice that the clock is set.
const CLOCK_CHECK: Duration = Duration::from_secs(60);

/// True for a scheduled job before its first execution.
pub(super) fn has_never_run(service: &Service, tasks: &[&Task]) -> bool {
    service.spec.is_scheduled()
        && tasks.is_empty()
        && service.job.is_some_and(|job| job.iteration == 0)
}

impl ServicePass<'_> {
    /// Begins the next execution if its time has come, and the last one is over. Must be the last step
    /// of the pass: an execution for which anything is planned is not over.
    pub(super) fn execute_on_schedule(&mut self, service: &Service, tasks: &[&Task]) {
        let Some(job) =
            service.job.filter(|_| service.spec.is_scheduled() && !service.pending_delete)
        else {
            return;
        };

        // A node that is lost, or refuses its task of a global job, must not hold up the other nodes.
        let is_refused = |task: &Task| service.spec.mode.is_per_node() && refusal(task).is_some();
        let may_run = |task: &&Task| {
            task.is_live() && !self.is_lost(task) && !is_refused(task) || self.is_stopping(task)
        };
        if !self.plan.changes.is_empty() || self.plan.wake_at.is_some() || tasks.iter().any(may_run)
        {
            return;
        }
        let Some(due) = service.spec.options().next_run(job.last_execution) else { return };
        if self.now < due {
            self.plan.wake_by(due.min(self.now.plus(CLOCK_CHECK)));
            return;
        }
        let mut next = service.clone();
        next.execute_again(self.now);
        // Empty: the write itself fills in the newest revisions.
        next.revisions.current.clear();
        let expected = service.spec_version;
        self.plan.changes.push(Change::UpdateService { service: Box::new(next), expected });
    }
}
