//! gRPC service for logs: receives lines from nodes.
//!
//! A node may send lines only for its own tasks.

use std::pin::Pin;
use std::time::Duration;

use futures::Stream;
use futures::stream::unfold;
use swarmnet_model::limits::{LOG_ATTRIBUTES_BYTES_MAX, LOG_LINE_BYTES_MAX, LOG_WINDOW_BYTES};
use swarmnet_model::{LogLine, LogSource, NodeId, Role, TaskId, Timestamp};
use swarmnet_proto::logs::cost;
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1;
use swarmnet_proto::v1::logs_server::Logs;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use super::broker::{Broker, LogSender};
use crate::store::Store;

/// Longest wait for the first message of a call.
const FIRST_MESSAGE: Duration = Duration::from_secs(5);
/// [`LOG_WINDOW_BYTES`] in the type of the credit counter.
const WINDOW: u32 = 128 << 10;
const _: () = assert!(WINDOW as usize == LOG_WINDOW_BYTES, "one bound, two types");

/// gRPC service for agents.
pub struct LogsService {
    broker: Broker,
    store: Store,
    tls: TlsContext,
}

impl LogsService {
    pub fn new(broker: Broker, store: Store, tls: TlsContext) -> Self {
        Self { broker, store, tls }
    }
}

type Credits = Pin<Box<dyn Stream<Item = Result<v1::LogCredit, Status>> + Send>>;

#[tonic::async_trait]
impl Logs for LogsService {
    type PublishStream = Credits;

    async fn publish(
        &self,
        request: Request<Streaming<v1::LogBatch>>,
    ) -> Result<Response<Credits>, Status> {
        let peer = self.tls.require(&request, &[Role::Worker, Role::Manager])?;
        let mut batches = request.into_inner();
        let first = timeout(FIRST_MESSAGE, batches.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no first message"))??;
        let first = first.ok_or_else(|| Status::invalid_argument("subscription: missing"))?;
        let sending = self
            .broker
            .join(&first.subscription, &peer.node_id)
            .ok_or_else(|| Status::not_found("no client is waiting for these lines"))?;
        let (store, node) = (self.store.clone(), peer.node_id);
        let incoming =
            PublishedLines { sending: Some(sending), batches, store, node, granted: false };
        Ok(Response::new(Box::pin(unfold(incoming, |mut incoming| async move {
            let credit = incoming.next().await?;
            Some((credit, incoming))
        }))))
    }
}

/// Lines of a node for a reader.
struct PublishedLines {
    /// `None` after the end.
    sending: Option<LogSender>,
    batches: Streaming<v1::LogBatch>,
    store: Store,
    node: NodeId,
    /// True after the node has received the first credit.
    granted: bool,
}

impl PublishedLines {
    /// Passes the next batch to the reader; returns new credit once the reader has taken the batch.
    /// HTTP/2's own window holds back a node that exceeds its credit.
    async fn next(&mut self) -> Option<Result<v1::LogCredit, Status>> {
        let mut sending = self.sending.take()?;
        if !self.granted {
            self.granted = true;
            self.sending = Some(sending);
            return Some(Ok(v1::LogCredit { bytes: WINDOW }));
        }
        let message = tokio::select! {
            message = self.batches.message() => message,
            () = sending.left() => return None,
        };
        let batch = match message {
            Ok(Some(batch)) if !batch.end => batch,
            // The call of a stopping node may end without an error.
            Ok(None) => return None,
            Ok(Some(_)) => {
                sending.complete();
                return None;
            }
            Err(error) => return Some(Err(error)),
        };
        let bytes = cost(&batch);
        let lines = match self.lines(&sending, batch.lines) {
            Ok(lines) => lines,
            Err(error) => return Some(Err(error)),
        };
        if !lines.is_empty() && !sending.send(lines).await {
            return None;
        }
        self.sending = Some(sending);
        Some(Ok(v1::LogCredit { bytes }))
    }

    /// Converts the lines of requested tasks; lines of a removed task are dropped.
    ///
    /// # Errors
    /// The task runs on another node or was not requested; a line is too long.
    fn lines(&self, sending: &LogSender, lines: Vec<v1::LogLine>) -> Result<Vec<LogLine>, Status> {
        let tables = self.store.snapshot();
        let mut kept = Vec::with_capacity(lines.len());
        for line in lines {
            let task_id = TaskId::from_text(line.task_id);
            let Some(task) = tables.tasks.get(&task_id) else { continue };
            if task.node_id.as_ref() != Some(&self.node) || !sending.selector().covers(task) {
                return Err(Status::permission_denied("task_id: not a task of this node"));
            }
            if line.text.len() > LOG_LINE_BYTES_MAX
                || line.attributes.len() > LOG_ATTRIBUTES_BYTES_MAX
            {
                return Err(Status::invalid_argument("text: line too long"));
            }
            if line.failure {
                sending.note_failure();
            }
            kept.push(LogLine {
                node_id: self.node.clone(),
                service_id: task.service_id.clone(),
                task_id,
                source: if line.stderr { LogSource::Stderr } else { LogSource::Stdout },
                time: Timestamp(line.time_ns),
                attributes: line.attributes,
                text: line.text,
            });
        }
        Ok(kept)
    }
}
