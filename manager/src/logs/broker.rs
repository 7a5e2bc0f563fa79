//! Connects the log readers of this manager with the nodes that send log lines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use swarmnet_model::limits::LOG_READERS_MAX;
use swarmnet_model::{LogLine, LogSelector, NodeId};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::plan::NodeEvent;

/// Queued batches per reader; nodes wait while the queue is full.
const QUEUED_BATCHES_MAX: usize = 8;

/// Log readers of this manager, by subscription id.
#[derive(Clone, Default)]
pub struct Broker(Arc<Mutex<BTreeMap<String, Arc<LogReader>>>>);

/// Lines of a node. The node sends the next batch after this batch is dropped.
pub struct LineBatch {
    pub node: NodeId,
    pub lines: Vec<LogLine>,
    /// True for the first batch of a transfer, which may repeat lines of the previous transfer.
    pub is_first: bool,
    _turn: oneshot::Sender<()>,
}

/// Log reader, as seen by the nodes that send lines.
pub struct LogReader {
    pub selector: LogSelector,
    batches: mpsc::Sender<LineBatch>,
    /// Last unhandled event of each node.
    events: Mutex<BTreeMap<NodeId, NodeEvent>>,
    noticed: Notify,
    /// Nodes that are sending.
    sending: Mutex<BTreeSet<NodeId>>,
    /// Nodes that could not read one of their logs to its end.
    failed: Mutex<BTreeSet<NodeId>>,
    /// Cancelled when the reader leaves.
    left: CancellationToken,
}

/// Receives a reader's lines; dropping this value stops all senders.
pub struct LogReceiver {
    broker: Broker,
    id: String,
    reader: Arc<LogReader>,
    batches: mpsc::Receiver<LineBatch>,
}

/// Sends the lines of a node to a reader.
pub struct LogSender {
    node: NodeId,
    reader: Arc<LogReader>,
    has_sent: bool,
    complete: bool,
}

impl Broker {
    /// Adds a reader; `None` if the manager has too many.
    pub fn open(&self, id: String, selector: LogSelector) -> Option<LogReceiver> {
        let mut readers = self.readers();
        if readers.len() >= LOG_READERS_MAX {
            return None;
        }
        let (batches_tx, batches_rx) = mpsc::channel(QUEUED_BATCHES_MAX);
        let reader = Arc::new(LogReader {
            selector,
            batches: batches_tx,
            events: Mutex::default(),
            noticed: Notify::new(),
            sending: Mutex::default(),
            failed: Mutex::default(),
            left: CancellationToken::new(),
        });
        readers.insert(id.clone(), Arc::clone(&reader));
        Some(LogReceiver { broker: self.clone(), id, reader, batches: batches_rx })
    }

    /// Lets a node send to a reader; `None` if the reader is unknown, or the node is sending
    /// already.
    pub fn join(&self, id: &str, node: &NodeId) -> Option<LogSender> {
        let reader = self.readers().get(id).cloned()?;
        if !locked(&reader.sending).insert(node.clone()) {
            return None;
        }
        reader.notice(node, NodeEvent::Began);
        Some(LogSender { node: node.clone(), reader, has_sent: false, complete: false })
    }

    fn readers(&self) -> MutexGuard<'_, BTreeMap<String, Arc<LogReader>>> {
        locked(&self.0)
    }
}

impl LogReader {
    fn notice(&self, node: &NodeId, event: NodeEvent) {
        locked(&self.events).insert(node.clone(), event);
        self.noticed.notify_one();
    }
}

impl LogReceiver {
    /// Returns the next lines.
    pub async fn batch(&mut self) -> LineBatch {
        self.batches.recv().await.expect("the sender lives in `reader`")
    }

    /// Returns the node events since the last call.
    pub(super) fn events(&self) -> BTreeMap<NodeId, NodeEvent> {
        std::mem::take(&mut *locked(&self.reader.events))
    }

    /// Returns the nodes that could not read one of their logs to its end.
    pub(super) fn failed(&self) -> BTreeSet<NodeId> {
        locked(&self.reader.failed).clone()
    }

    /// Returns a batch that has already arrived.
    pub fn queued(&mut self) -> Option<LineBatch> {
        self.batches.try_recv().ok()
    }

    /// Returns a handle that waits for the next event.
    pub fn noticed(&self) -> Arc<LogReader> {
        Arc::clone(&self.reader)
    }
}

impl LogReader {
    /// Returns when an event has happened since the last call.
    pub async fn event(&self) {
        self.noticed.notified().await;
    }
}

impl Drop for LogReceiver {
    fn drop(&mut self) {
        self.broker.readers().remove(&self.id);
        self.reader.left.cancel();
    }
}

impl LogSender {
    pub fn selector(&self) -> &LogSelector {
        &self.reader.selector
    }

    /// Sends lines; returns true after the reader has taken all lines, false if the reader has
    /// left.
    pub async fn send(&mut self, lines: Vec<LogLine>) -> bool {
        let (turn, taken) = oneshot::channel();
        let is_first = !std::mem::replace(&mut self.has_sent, true);
        let batch = LineBatch { node: self.node.clone(), lines, is_first, _turn: turn };
        let handed_over = async {
            let sent = self.reader.batches.send(batch).await.is_ok();
            // The channel carries no message: the far end is dropped with the batch.
            let _dropped = taken.await;
            sent
        };
        tokio::select! {
            sent = handed_over => sent,
            () = self.reader.left.cancelled() => false,
        }
    }

    /// Returns when the reader has left.
    pub async fn left(&self) {
        self.reader.left.cancelled().await;
    }

    /// Notes that the node could not read one of its logs to its end.
    pub fn note_failure(&self) {
        locked(&self.reader.failed).insert(self.node.clone());
    }

    /// Notes that the node has sent all lines.
    pub fn complete(mut self) {
        self.complete = true;
    }
}

impl Drop for LogSender {
    fn drop(&mut self) {
        let event = if self.complete { NodeEvent::Completed } else { NodeEvent::BrokeOff };
        // The order matters: a new transfer of the node must be noticed after the end of this
        // transfer.
        self.reader.notice(&self.node, event);
        locked(&self.reader.sending).remove(&self.node);
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No operation under these locks can panic half way.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
