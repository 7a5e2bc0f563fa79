//! Port forwarding and captures: sockets of the daemon inside the network namespaces of this node's tasks.
//!
//! Invariant: nothing but these sockets is created, so nothing outlives the client or the daemon.

mod capture;
mod connect;
mod packet_socket;
mod sandboxes;

use std::sync::Arc;

use swarmnet_model::diagnostics::task_stream::StreamCommand;
use swarmnet_model::limits::TASK_STREAMS_PER_NODE_MAX;
use swarmnet_model::{CallError, Clock};
use tokio::io::{AsyncRead, AsyncWrite, duplex};
use tokio::sync::{Semaphore, watch};
use tokio_util::either::Either;
use tokio_util::task::TaskTracker;

use crate::engine::Engine;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;
use sandboxes::Sandboxes;

const BUFFER_BYTES: usize = 64 << 10;

pub struct TaskStreams {
    sandboxes: Sandboxes,
    clock: Arc<dyn Clock>,
    /// Each capture ends when its user drops the other end.
    streams: TaskTracker,
}

impl TaskStreams {
    pub(crate) fn new(
        hostname: String,
        engine: Arc<dyn Engine>,
        clock: Arc<dyn Clock>,
        reporter: Arc<Reporter>,
        views: watch::Receiver<ReceivedView>,
    ) -> Self {
        let places = Arc::new(Semaphore::new(TASK_STREAMS_PER_NODE_MAX));
        Self {
            sandboxes: Sandboxes { hostname, engine, reporter, views, places },
            clock,
            streams: TaskTracker::new(),
        }
    }

    /// Carries a command out.
    ///
    /// # Errors
    /// `Unavailable` if the task does not run here; its port is closed; too many streams.
    pub async fn open(
        &self,
        command: StreamCommand,
    ) -> Result<impl AsyncRead + AsyncWrite + use<>, CallError> {
        tracing::info!(?command, "opening a stream into tasks of this node");
        match command {
            StreamCommand::Connect { task, port } => {
                let connection = connect::open(&self.sandboxes, &task, port.get()).await?;
                Ok(Either::Left(connection))
            }
            StreamCommand::Capture(command) => {
                let (own, theirs) = duplex(BUFFER_BYTES);
                self.streams.spawn(capture::run(
                    self.sandboxes.clone(),
                    Arc::clone(&self.clock),
                    command,
                    own,
                ));
                Ok(Either::Right(theirs))
            }
        }
    }
}
