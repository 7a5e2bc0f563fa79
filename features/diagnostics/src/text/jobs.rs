//! Pure: the table of `swarmnet jobs`.

use swarmnet_model::Timestamp;
use swarmnet_model::diagnostics::activity::ListedJob;
use swarmnet_model::moment::duration_text;

use super::untrusted::plain;

/// Columns of [`row`].
pub const HEADER: [&str; 6] = ["JOB", "SCHEDULE", "LAST RUN", "RESULT", "LAST SUCCESS", "NEXT RUN"];

pub fn row(job: &ListedJob, now: Timestamp) -> Vec<String> {
    let ago = |time| format!("{} ago", duration_text(now.since(time)));
    let last = job.runs.first();
    let cells = [
        Some(job.name.clone()),
        job.schedule.as_deref().map(plain),
        last.map(|run| ago(run.started_at)),
        last.map(|run| run.result.as_str().to_owned()),
        job.last_success.map(ago),
        job.next_run.map(|time| format!("in {}", duration_text(time.since(now)))),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())).into()
}
