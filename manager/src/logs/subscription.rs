//! Stream of a log reader: asks the nodes, merges the lines of all nodes, and reports absent nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, Stream, StreamExt, unfold};
use swarmnet_model::diagnostics::logs::MASKED;
use swarmnet_model::name::short_list;
use swarmnet_model::{CallError, Code, LogCommand, LogLine, LogSource, NodeId, Tables, TaskId};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::broker::{LineBatch, LogReceiver};
use super::merge::{LineMerge, NewestLines};
use super::plan::{LogPlan, NodeProgress};
use super::resume::LogPositions;
use crate::store::Store;

/// Interval at which a following reader looks for new tasks and nodes.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);

/// Has the leader put commands into sessions. No result: the events of the nodes show the success.
pub type SendCommands =
    Arc<dyn Fn(Vec<(NodeId, LogCommand)>) -> BoxFuture<'static, ()> + Send + Sync>;

/// Batches of lines for a reader; the stream ends after an error.
pub type LogStream = std::pin::Pin<Box<dyn Stream<Item = Result<Vec<LogLine>, CallError>> + Send>>;

/// Log subscription of a reader.
pub struct Subscription {
    reading: LogReceiver,
    store: Store,
    ask: SendCommands,
    asking: FuturesUnordered<BoxFuture<'static, ()>>,
    progress: NodeProgress,
    /// Command to all nodes; each node also gets the times to resume from.
    command: LogCommand,
    /// Snapshot of the last plan. A reader that does not follow stays with the first snapshot.
    last_tables: Option<Arc<Tables>>,
    /// True if the reader wants the existing lines first and then follows.
    then_follow: bool,
    /// Nodes with incomplete existing lines when following began; `None` before.
    late: Option<BTreeSet<NodeId>>,
    merge: LineMerge,
    /// Nodes that may send older lines.
    awaited: BTreeSet<NodeId>,
    /// Batches with lines in `merge`: a node sends on after the batch is dropped.
    batches: Vec<LineBatch>,
    /// Set if the reader wants only the newest lines.
    newest: Option<NewestLines>,
    positions: LogPositions,
    due: Instant,
    finished: bool,
    /// Cancelled when this manager stops.
    stop: CancellationToken,
}

impl Subscription {
    pub fn new(
        reading: LogReceiver,
        store: Store,
        ask: SendCommands,
        mut command: LogCommand,
        stop: CancellationToken,
    ) -> Self {
        let tables = store.snapshot();
        let commanded = command.options.tail != Some(0);
        // The node of a single task selects the newest lines itself.
        let several = command.selector.tasks(&tables).nth(1).is_some();
        let options = &mut command.options;
        let then_follow = options.follow && commanded;
        options.follow &= !then_follow;
        let newest =
            options.tail.filter(|_| several && commanded && !options.follow).map(NewestLines::new);
        Self {
            then_follow,
            late: None,
            merge: LineMerge::default(),
            awaited: BTreeSet::new(),
            batches: Vec::new(),
            newest,
            reading,
            store,
            ask,
            asking: FuturesUnordered::new(),
            progress: NodeProgress::default(),
            command,
            last_tables: None,
            positions: LogPositions::default(),
            due: Instant::now(),
            finished: false,
            stop,
        }
    }

    /// Returns the lines. The nodes are asked when the stream is first polled; dropping the stream
    /// stops all nodes at once.
    pub fn stream(self) -> LogStream {
        Box::pin(unfold(Some(self), |subscription| async move {
            let mut subscription = subscription?;
            let item = subscription.next().await?;
            let rest = item.is_ok().then_some(subscription);
            Some((item, rest))
        }))
    }

    async fn next(&mut self) -> Option<Result<Vec<LogLine>, CallError>> {
        loop {
            if let Some(lines) = self.pass().or_else(|| self.commanded()) {
                return Some(Ok(lines));
            }
            if self.finished {
                let newest = self.newest.take().map(NewestLines::take).unwrap_or_default();
                let goes_on = self.follow();
                if !newest.is_empty() {
                    return Some(Ok(newest));
                }
                if !goes_on {
                    return self.incomplete().map(Err);
                }
            }
            let reader = self.reading.noticed();
            tokio::select! {
                batch = self.reading.batch() => self.put(batch),
                () = reader.event() => {}
                Some(()) = self.asking.next() => {}
                () = sleep_until(self.due) => {}
                () = self.stop.cancelled() => {
                    let text = "the manager on this node is stopping";
                    return Some(Err(CallError::api(Code::Unavailable, text)));
                }
            }
        }
    }

    /// Returns the error that ends a log with missing lines. A reader that follows has got warnings.
    fn incomplete(&self) -> Option<CallError> {
        if self.command.options.follow {
            return None;
        }
        let away = self.progress.away().map(|node| format!("node {node} is not available"));
        let failed = self.reading.failed();
        let failed = failed.iter().map(|node| format!("node {node} cannot read a task's log"));
        let reasons: Vec<String> = away.chain(failed).collect();
        if reasons.is_empty() {
            return None;
        }
        let text = format!("incomplete log stream: {}", short_list(reasons));
        Some(CallError::api(Code::Unavailable, text))
    }

    /// Starts following after all existing lines, if the reader wants to; returns false otherwise.
    fn follow(&mut self) -> bool {
        if !std::mem::take(&mut self.then_follow) {
            return false;
        }
        self.command.options.follow = true;
        self.late = Some(self.progress.begin_again());
        (self.finished, self.due) = (false, Instant::now());
        true
    }

    /// Makes a new plan after an event or a timeout; returns warnings for the reader.
    fn pass(&mut self) -> Option<Vec<LogLine>> {
        let now = Instant::now();
        let follow = self.command.options.follow;
        let events = self.reading.events();
        if events.is_empty() && now < self.due {
            return None;
        }
        // Lines that arrived before a node broke off must not be requested again.
        while let Some(batch) = self.reading.queued() {
            self.put(batch);
        }
        for (node, event) in events {
            self.progress.note(&node, event, follow, now);
        }
        let tables = match &self.last_tables {
            Some(first) if !follow => Arc::clone(first),
            Some(_) | None => self.store.snapshot(),
        };
        let plan = self.progress.plan(&tables, &self.command.selector, follow, now);
        self.last_tables = Some(Arc::clone(&tables));
        self.due = self.next_poll(&plan, now);
        self.ask(&plan);
        if follow {
            self.positions.retain(&tables);
        }
        let missing = plan.missing.iter().filter(|_| follow || self.then_follow);
        let lines: Vec<_> =
            missing.filter_map(|(node, task)| self.warning(&tables, node, task)).collect();
        self.finished = plan.finished;
        self.awaited = if follow { BTreeSet::new() } else { plan.open };
        (!lines.is_empty()).then_some(lines)
    }

    /// Returns the lines that are next by time.
    fn commanded(&mut self) -> Option<Vec<LogLine>> {
        let mut lines = self.merge.take(&self.awaited);
        let waiting = self.merge.nodes();
        self.batches.retain(|batch| waiting.contains(&batch.node));
        if let Some(newest) = &mut self.newest {
            newest.put(std::mem::take(&mut lines));
        }
        (!lines.is_empty()).then_some(lines)
    }

    fn next_poll(&self, plan: &LogPlan, now: Instant) -> Instant {
        // Practically never: a reader that does not follow waits only for its nodes.
        let never = now + Duration::from_secs(3_600);
        let poll_at = if self.command.options.follow { now + FOLLOW_INTERVAL } else { never };
        plan.wake_at.map_or(poll_at, |at| at.min(poll_at))
    }

    fn ask(&mut self, plan: &LogPlan) {
        if plan.ask.is_empty() {
            return;
        }
        let command = |node: &NodeId| {
            let resume = self.positions.resume_times(node);
            let mut command = LogCommand { resume, ..self.command.clone() };
            if self.late.as_ref().is_some_and(|late| !late.contains(node)) {
                command.options.tail = None;
            }
            (node.clone(), command)
        };
        let commands = plan.ask.iter().map(command).collect();
        self.asking.push((self.ask)(commands));
    }

    fn put(&mut self, mut batch: LineBatch) {
        if batch.is_first {
            self.positions.rewind(&batch.node);
        }
        let lines = std::mem::take(&mut batch.lines).into_iter();
        let new_lines = lines.filter_map(|line| self.positions.advance(line)).collect();
        self.merge.put(&batch.node, new_lines);
        self.batches.push(batch);
    }

    fn warning(&self, tables: &Tables, node: &NodeId, task: &TaskId) -> Option<LogLine> {
        let task = tables.tasks.get(task)?;
        let text = format!("warning: incomplete log stream: node {node} is not available\n");
        let attributes = if self.command.options.masked { MASKED } else { "" };
        Some(LogLine {
            node_id: node.clone(),
            service_id: task.service_id.clone(),
            task_id: task.id.clone(),
            source: LogSource::Stderr,
            time: self.store.now(),
            attributes: attributes.to_owned(),
            text: text.into_bytes(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use swarmnet_model::{LogOptions, LogSelector, ServiceId};

    use super::*;
    use crate::logs::Broker;
    use crate::world::{START, StillClock, World};

    const WEB: &str = "
        node n1
        node n2 down
        service web replicas=2
        task web.1 t1 n1 running
        task web.2 t2 n2 running
    ";

    #[tokio::test]
    async fn a_node_that_is_away_fails_the_log_after_the_lines_of_the_others() {
        let world = World::given(WEB);
        let line = LogLine {
            node_id: NodeId::from_text("n1"),
            service_id: ServiceId::from_text("web"),
            task_id: TaskId::from_text("t1"),
            source: LogSource::Stdout,
            time: START,
            attributes: String::new(),
            text: b"last\n".to_vec(),
        };
        let selector = LogSelector::Service(line.service_id.clone());
        let broker = Broker::default();
        let reading = broker.open("s".to_owned(), selector.clone()).unwrap();
        let mut sending = broker.join("s", &line.node_id).unwrap();
        let node = async {
            assert!(sending.send(vec![line.clone()]).await);
            sending.complete();
        };
        let command = LogCommand {
            subscription: "s".to_owned(),
            manager: NodeId::from_text("m1"),
            selector,
            options: LogOptions::default(),
            resume: BTreeMap::new(),
        };
        let ask: SendCommands = Arc::new(|_| Box::pin(async {}));
        let store = Store::in_memory(world.tables, Arc::new(StillClock));
        let reader = Subscription::new(reading, store, ask, command, CancellationToken::new());
        let (batches, ()) = tokio::join!(reader.stream().collect::<Vec<_>>(), node);
        let batches: Vec<_> =
            batches.into_iter().map(|batch| batch.map_err(|error| error.message)).collect();
        let error = "incomplete log stream: node n2 is not available".to_owned();
        assert_eq!(batches, [Ok(vec![line]), Err(error)]);
    }
}
