//! Pure: reports jobs that have failed, and scheduled jobs that miss their runs.

use std::iter::successors;
use std::time::Duration;

use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::moment::duration_text;
use swarmnet_model::rules::job_runs::{JobRun, RunResult, failed_task};
use swarmnet_model::{FindingCode, Service, TaskState};

use super::causes::{self, Cause};
use super::evidence::Evidence;

/// A shorter run may overlap its next start without a warning.
const OVERDUE_TIME_MIN: Duration = Duration::from_secs(60);
/// A run is overdue when it has taken this many times as long as its slowest completed predecessor.
const OVERDUE_FACTOR: u32 = 2;
const COUNTED_RUNS_MAX: usize = 100;

pub(super) fn finding(evidence: &Evidence<'_>, job: &Service) -> Option<Finding> {
    overdue_run(evidence, job).or_else(|| failed_run(evidence, job))
}

fn failed_run(evidence: &Evidence<'_>, job: &Service) -> Option<Finding> {
    let tables = evidence.tables;
    let iteration = job.job?.iteration;
    let is_scheduled = job.spec.is_scheduled();
    // The failure of a scheduled job counts until the next run has a result.
    let is_repeating = is_scheduled
        && JobRun::latest(job, tables).is_none_or(|run| run.result == RunResult::Running);
    let task = failed_task(job, tables, iteration.checked_sub(is_repeating.into())?)?;
    let Cause { text, remedy, output } = causes::of(evidence, task);
    let name = &job.spec.name;
    let code = if is_scheduled { FindingCode::ScheduledRunFailed } else { FindingCode::JobFailed };
    let what = format!("the last run of job {name} has not completed: {text}");
    let remedy = format!("{remedy}; to run it now: docker service update --force {name}");
    Some(Finding {
        output,
        missing_image: causes::missing_image(task),
        ..Finding::warning(code, "swarm", what, "the job's work is incomplete", &remedy)
    })
}

/// Runs do not overlap, so a run that hangs prevents all later ones.
fn overdue_run(evidence: &Evidence<'_>, job: &Service) -> Option<Finding> {
    let Evidence { tables, now, .. } = *evidence;
    let began = job.job?.last_execution;
    let tasks = || tables.tasks.of(&job.id);
    let task = tasks()
        .filter(|task| task.is_live() && task.status.state >= TaskState::Starting)
        .min_by_key(|task| task.created_at)?;
    let completed = tasks().filter(|task| task.status.state == TaskState::Complete);
    let usual = completed.map(|task| task.updated_at.since(task.created_at)).max();
    let running_time = now.since(task.created_at);
    if running_time < OVERDUE_TIME_MIN.max(usual.unwrap_or_default() * OVERDUE_FACTOR) {
        return None;
    }
    let options = job.spec.options();
    let starts = successors(options.next_run(began), |start| options.next_run(*start));
    let missed = match starts.take(COUNTED_RUNS_MAX).take_while(|start| *start <= now).count() {
        0 => return None,
        1 => "its next run".to_owned(),
        COUNTED_RUNS_MAX => format!("at least {COUNTED_RUNS_MAX} runs"),
        count => format!("{count} runs"),
    };
    let name = &job.spec.name;
    let what = format!(
        "job {name} has been running for {}, and has missed {missed}",
        duration_text(running_time)
    );
    let remedy = format!(
        "docker service logs {name}. To stop this run and start another: docker service update --force {name}"
    );
    let effect = "no further run starts until this one ends";
    Some(Finding::warning(FindingCode::JobOverdue, evidence.host_of(task), what, effect, &remedy))
}
