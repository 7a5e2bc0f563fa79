//! Reads why containers have ended or do not become healthy: OOM kill, health check and last log line.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use swarmnet_model::diagnostics::applications::{FACTS_MAX, TaskOutput};
use swarmnet_model::diagnostics::logs::LogOptions;
use swarmnet_model::view::tasks;
use swarmnet_model::{NodeView, Task, TaskState};
use tokio::time::timeout;

use crate::engine::Engine;
use crate::files::FileStore;
use crate::logs::decode::{LineFormat, LogDecoder};
use crate::managers::task_reports::Reporter;

/// A slow engine must not delay the node's other findings.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Lines that are read, because the last ones may be empty.
const LINES: u64 = 3;

/// Returns the output of the newest ended task and the newest starting task of each service.
pub(super) async fn read(
    engine: &dyn Engine,
    files: &FileStore,
    view: &NodeView,
    reporter: &Reporter,
) -> Vec<TaskOutput> {
    let mut newest_first: Vec<&Task> = tasks(view).map(|assigned| &*assigned.task).collect();
    newest_first.sort_by_key(|task| Reverse(task.order()));
    let mut seen = BTreeSet::new();
    newest_first.retain(|task| {
        let state = reporter.status(&task.id).map_or(task.status.state, |status| status.state);
        let is_unexpected_exit = state == TaskState::Complete && task.job_iteration.is_none();
        (is_unexpected_exit || matches!(state, TaskState::Failed | TaskState::Starting))
            && seen.insert((&task.service_id, state))
    });
    let reads = newest_first
        .into_iter()
        .take(FACTS_MAX)
        .map(|task| timeout(TIMEOUT, output_of(engine, files, task)));
    join_all(reads).await.into_iter().flatten().flatten().collect()
}

async fn output_of(engine: &dyn Engine, files: &FileStore, task: &Task) -> Option<TaskOutput> {
    let container = engine.container(&task.container_name()).await.ok()??;
    let lines = last_lines(engine, &container.id, task.spec.container.tty, LINES).await;
    let last_log_line = lines.into_iter().flatten().rfind(|line| !line.trim_ascii().is_empty());
    // A text that cannot be masked is not reported.
    let mask = files.mask(task);
    let mask = mask.as_deref();
    Some(TaskOutput {
        task: task.id.clone(),
        is_oom_killed: container.is_oom_killed,
        health_check: mask.zip(container.failed_check).map(|(mask, text)| mask.apply(&text)),
        last_log_line: mask.zip(last_log_line).map(|(mask, line)| mask.apply_to_line(&line)),
    })
}

/// Returns the end of a container's log, without masking its secrets.
pub(super) async fn last_lines(
    engine: &dyn Engine,
    container: &str,
    tty: bool,
    count: u64,
) -> Option<Vec<String>> {
    let options =
        LogOptions { stdout: true, stderr: true, tail: Some(count), ..LogOptions::default() };
    let mut chunks = engine.logs(container, &options).await.ok()?;
    let mut decoder = LogDecoder::new(LineFormat { tty, timestamps: false, details: false });
    let mut lines = Vec::new();
    while let Some(chunk) = chunks.next().await {
        lines.extend(decoder.take(&chunk.ok()?).ok()?);
    }
    lines.extend(decoder.end());
    Some(lines.iter().map(|line| String::from_utf8_lossy(&line.text).into_owned()).collect())
}
