//! `POST /swarm/capture`: merges the records of all nodes that have a selected task, now or later.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{FuturesUnordered, poll_fn};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use swarmnet_model::diagnostics::task_stream::{
    CaptureCommand, CaptureRequest, RECORD_BYTES_MAX, Record, StreamCommand, TaskSelector,
};
use swarmnet_model::{Node, NodeId, Tables};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, split};
use tokio::sync::mpsc;
use tokio::time::{interval, sleep};
use tokio_util::codec::{FramedWrite, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;

use super::{node, target};
use crate::app::{App, Exchange};
use crate::remote_access::RemoteAccess;
use crate::reply::Answer;
use crate::stream::{ByteStream, upgraded};

/// Interval of the search for new nodes; a task needs longer from its assignment to its start.
const INTERVAL: Duration = Duration::from_millis(200);
const TRY_AGAIN: Duration = Duration::from_secs(1);
const RECORDS_QUEUED_MAX: usize = 32;

pub(crate) async fn answer(mut x: Exchange) -> Answer {
    let request: CaptureRequest = x.typed_body().await?;
    let app = Arc::clone(&x.app);
    let access = RemoteAccess::of_request(&x);
    let tables = x.app.tables().await?;
    let tasks = target::find(&tables, &request.target)?;
    let peer = request.peer.as_ref().map(|peer| target::peer(&tables, &tasks, peer)).transpose()?;
    // One node in reach is enough.
    nodes(&tables, &tasks)
        .values()
        .map(|host| node::check(&app, access, host))
        .reduce(Result::or)
        .transpose()?;
    tracing::info!(?request, "capturing packets");
    upgraded(x, move |client| {
        serve(app, access, CaptureCommand { tasks, peer, port: request.port }, client)
    })
}

fn nodes(tables: &Tables, selector: &TaskSelector) -> BTreeMap<NodeId, Arc<Node>> {
    let living = target::tasks(tables, selector).filter(|task| !task.status.state.is_terminal());
    living
        .filter_map(|task| tables.nodes.get(task.node_id.as_ref()?))
        .map(|node| (node.id.clone(), Arc::clone(node)))
        .collect()
}

async fn serve(
    app: Arc<App>,
    access: RemoteAccess,
    command: CaptureCommand,
    client: Upgraded,
) -> io::Result<()> {
    let (mut from_client, to_client) = split(TokioIo::new(client));
    let (records, mut queue) = mpsc::channel(RECORDS_QUEUED_MAX);
    let capture = Capture { app, access, command, records, stop: CancellationToken::new() };
    let following = async move {
        let stopping = async {
            let _closed = from_client.read_u8().await;
            capture.stop.cancel();
        };
        Ok(tokio::join!(stopping, capture.follow()))
    };
    let sending = poll_fn(|cx| queue.poll_recv(cx))
        .map(Ok)
        .forward(FramedWrite::new(to_client, LengthDelimitedCodec::new()));
    tokio::try_join!(following, sending).map(drop)
}

struct Capture {
    app: Arc<App>,
    access: RemoteAccess,
    command: CaptureCommand,
    records: mpsc::Sender<Bytes>,
    stop: CancellationToken,
}

impl Capture {
    fn nodes(&self) -> BTreeMap<NodeId, Arc<Node>> {
        self.app
            .control
            .known_tables()
            .map(|tables| nodes(&tables, &self.command.tasks))
            .unwrap_or_default()
    }

    async fn follow(&self) {
        let mut followed = BTreeSet::new();
        let mut streams = FuturesUnordered::new();
        let mut ticks = interval(INTERVAL);
        loop {
            tokio::select! {
                () = self.stop.cancelled() => break,
                Some(id) = streams.next() => drop(followed.remove(&id)),
                _ = ticks.tick() => {
                    let new = self.nodes().into_keys().filter(|id| followed.insert(id.clone()));
                    streams.extend(new.map(|id| self.follow_node(id)));
                }
            }
        }
        streams.count().await;
    }

    /// Returns a node while it has a selected task.
    fn node(&self, id: &NodeId) -> Option<Arc<Node>> {
        let tables = self.app.control.known_tables()?;
        let has_task = tables
            .tasks
            .on(id)
            .any(|task| self.command.tasks.selects(task) && !task.status.state.is_terminal());
        tables.nodes.get(id).filter(|_| has_task).cloned()
    }

    /// Opens the stream of a node, and again after each failure. The client hears of each gap once.
    async fn follow_node(&self, id: NodeId) -> NodeId {
        let mut is_in_gap = false;
        while !self.stop.is_cancelled()
            && let Some(node) = self.node(&id)
        {
            let command = StreamCommand::Capture(self.command.clone());
            let why = match node::open(&self.app, self.access, &node, command).await {
                Ok((stream, _place)) => {
                    self.pass_on(stream).await.err().map(|error| error.to_string())
                }
                Err(error) => (!is_in_gap).then(|| error.message().to_owned()),
            };
            if let Some(why) = why {
                let gap = Record::Gap(format!("packets on {} are missing: {why}", node.hostname()));
                is_in_gap = self.records.send(gap.encode(&[]).into()).await.is_ok();
            }
            self.stop.run_until_cancelled(sleep(TRY_AGAIN)).await;
        }
        id
    }

    async fn pass_on(&self, stream: Box<dyn ByteStream>) -> io::Result<()> {
        let (from_node, mut to_node) = split(stream);
        let mut records =
            LengthDelimitedCodec::builder().max_frame_length(RECORD_BYTES_MAX).new_read(from_node);
        let passing = async {
            while let Some(record) = records.next().await {
                self.records.send(record?.freeze()).await.map_err(io::Error::other)?;
            }
            self.stop
                .is_cancelled()
                .then_some(())
                .ok_or_else(|| io::Error::other("the connection was closed"))
        };
        let stopping = async {
            self.stop.cancelled().await;
            to_node.shutdown().await
        };
        tokio::try_join!(passing, stopping).map(drop)
    }
}
