//! Sends log lines from this node's containers to a manager, limited by the manager's credit.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::limits::{LOG_BATCH_BYTES, LOG_MESSAGE_BYTES_MAX};
use swarmnet_model::view::tasks;
use swarmnet_model::{Clock, ItemKey, LogCommand, Task, TaskId, TaskState, TaskStatus};
use swarmnet_proto::logs::cost;
use swarmnet_proto::v1;
use swarmnet_proto::v1::logs_client::LogsClient;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::merge;
use super::reader::{ContainerLog, LogReader, OPEN_LOGS_MAX, Secrets};
use crate::engine::Engine;
use crate::files::FileStore;
use crate::managers::KnownManagers;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;

/// Dependencies of the log streams.
pub(crate) struct LogParts {
    pub(crate) managers: Arc<KnownManagers>,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) files: Arc<FileStore>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) views: watch::Receiver<ReceivedView>,
    pub(crate) reporter: Arc<Reporter>,
}

/// Longest wait for the manager's first answer.
const ANSWER: Duration = Duration::from_secs(5);
/// Longest wait from the last line to the end of the call: a slow reader may still have to receive
/// the lines in transit.
const LAST_WORD: Duration = Duration::from_secs(3_600);
/// Most lines waiting for the next batch.
const LINES_QUEUED_MAX: usize = 16;

/// Sends the requested lines, until the end or until the manager ends the call.
///
/// # Errors
/// The manager refuses, or cannot be reached.
pub(super) async fn publish(
    parts: &LogParts,
    addr: &str,
    command: LogCommand,
) -> Result<(), Status> {
    let (batches_tx, batches_rx) = mpsc::channel(1);
    let subscription = command.subscription.clone();
    let first = v1::LogBatch { subscription, announces_end: true, ..v1::LogBatch::default() };
    batches_tx.try_send(first).expect("the queue is new and has room for one");
    // A new connection, so that a stalled reader holds up no other call.
    let mut client = LogsClient::new((parts.managers.connect)(addr))
        .max_decoding_message_size(LOG_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(LOG_MESSAGE_BYTES_MAX);
    let answer = timeout(ANSWER, open(&mut client, batches_rx)).await;
    let mut credits = answer.map_err(|_| Status::deadline_exceeded("no answer in time"))??;
    let credit = Semaphore::new(0);
    let (lines_tx, lines_rx) = mpsc::channel(LINES_QUEUED_MAX);
    let sent = async {
        // Both futures end: `read_all` with the last log, `send_batches` when all readers are dropped.
        tokio::join!(
            read_all(parts, command, lines_tx),
            send_batches(lines_rx, batches_tx, &credit)
        );
    };
    tokio::select! {
        ended = take_credits(&mut credits, &credit) => return ended,
        () = sent => {}
    }
    // All lines are in transit: the manager ends the call after the last.
    let last = take_credits(&mut credits, &credit);
    timeout(LAST_WORD, last).await.unwrap_or(Ok(()))
}

async fn open(
    client: &mut LogsClient<Channel>,
    outgoing: mpsc::Receiver<v1::LogBatch>,
) -> Result<Streaming<v1::LogCredit>, Status> {
    let answer = client.publish(ReceiverStream::new(outgoing)).await?;
    Ok(answer.into_inner())
}

/// Adds the manager's credit until the manager ends the call.
async fn take_credits(
    credits: &mut Streaming<v1::LogCredit>,
    credit: &Semaphore,
) -> Result<(), Status> {
    while let Some(more) = credits.message().await? {
        let room = Semaphore::MAX_PERMITS - credit.available_permits();
        credit.add_permits(usize::try_from(more.bytes).unwrap_or(usize::MAX).min(room));
    }
    Ok(())
}

/// Sends the available lines in batches, limited by credit, and then the end.
async fn send_batches(
    mut lines: mpsc::Receiver<v1::LogLine>,
    batches: mpsc::Sender<v1::LogBatch>,
    credit: &Semaphore,
) {
    while let Some(line) = lines.recv().await {
        let mut batch = v1::LogBatch { lines: vec![line], ..v1::LogBatch::default() };
        let mut bytes = cost(&batch);
        while usize::try_from(bytes).is_ok_and(|bytes| bytes < LOG_BATCH_BYTES)
            && let Ok(line) = lines.try_recv()
        {
            batch.lines.push(line);
            bytes = cost(&batch);
        }
        // The semaphore is never closed, and a batch is smaller than the window.
        let Ok(room) = credit.acquire_many(bytes).await else { return };
        room.forget();
        if batches.send(batch).await.is_err() {
            return;
        }
    }
    // The manager may have ended the call already.
    let _ended = batches.send(v1::LogBatch { end: true, ..v1::LogBatch::default() }).await;
}

/// Reads the logs of all requested tasks.
async fn read_all(parts: &LogParts, command: LogCommand, lines: mpsc::Sender<v1::LogLine>) {
    let reader = LogReader {
        engine: Arc::clone(&parts.engine),
        clock: Arc::clone(&parts.clock),
        options: command.options.clone(),
        lines,
    };
    if command.options.follow {
        follow(parts, &command, reader).await;
    } else {
        let sources = new_sources(parts, &command, &mut BTreeSet::new());
        merge::read_in_order(&reader, sources, &command.resume).await;
    }
}

/// Reads the logs as they grow, including logs of new tasks.
async fn follow(parts: &LogParts, command: &LogCommand, mut reader: LogReader) {
    let open = Arc::new(Semaphore::new(OPEN_LOGS_MAX));
    let (mut views, mut reported) = (parts.views.clone(), parts.reporter.changes());
    let mut begun = BTreeSet::new();
    let mut reading = JoinSet::new();
    loop {
        views.mark_unchanged();
        reported.mark_unchanged();
        for source in new_sources(parts, command, &mut begun) {
            let last = command.resume.get(&source.task_id).copied();
            let (reader, open) = (reader.clone(), Arc::clone(&open));
            reading.spawn(async move {
                let _turn = open.acquire_owned().await.expect("the semaphore is never closed");
                reader.read(source, last).await;
            });
        }
        // All lines of a task that starts later are new, so `tail` does not apply.
        reader.options.tail = None;
        tokio::select! {
            changed = views.changed() => if changed.is_err() { return },
            changed = reported.changed() => if changed.is_err() { return },
            Some(_) = reading.join_next() => {}
        }
    }
}

/// Returns the requested containers whose log is not being read yet.
fn new_sources(
    parts: &LogParts,
    command: &LogCommand,
    begun: &mut BTreeSet<TaskId>,
) -> Vec<ContainerLog> {
    // A separate statement, because the borrow is a lock.
    let view = Arc::clone(&parts.views.borrow().view);
    begun.retain(|id| view.contains_key(&ItemKey::Task(id.clone())));
    let wanted = tasks(&view).map(|assigned| &assigned.task);
    let mut sources = Vec::new();
    for task in wanted.filter(|task| command.selector.covers(task) && !begun.contains(&task.id)) {
        let own = parts.reporter.status(&task.id);
        if let Some(container) = container_of(task, own) {
            let secrets = if command.options.masked {
                parts.files.mask(task).map_or(Secrets::Unknown, Secrets::Masked)
            } else {
                Secrets::Shown
            };
            sources.push(ContainerLog::new(task, container, secrets));
        }
    }
    begun.extend(sources.iter().map(|source| source.task_id.clone()));
    sources
}

/// Returns the task's container once started: before, the engine has no log to follow.
///
/// Until the task runs, only a pid shows the start: the health check may still take long.
fn container_of(task: &Task, own: Option<TaskStatus>) -> Option<String> {
    let status = own.as_ref().unwrap_or(&task.status);
    let known = status.container.as_ref().or(task.status.container.as_ref());
    let started =
        known.filter(|container| status.state >= TaskState::Running || container.pid != 0);
    started.map(|container| container.container_id.clone()).filter(|id| !id.is_empty())
}

#[cfg(test)]
#[path = "publish_tests.rs"]
mod tests;
