//! Connections from this manager to the API sockets of other nodes.
//!
//! ```text
//!   docker exec ─► engine-api ─► connect ──command──► leader ──session──► agent
//!                                   ▲                                    │ its node's API socket
//!                                   └─────────────── Carry ◄─────────────┘
//! ```
//!
//! Invariants: only the node that got the command can open the connection, and only once; the user
//! sees a normal end only if the node has sent one.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{Stream, StreamExt};
use swarmnet_model::id::base36;
use swarmnet_model::{IdSource, NodeId, RelayCommand, RelayShare, Role};
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::relay_server::Relay;
use swarmnet_proto::v1::{NodeCommand, RelayPiece};
use swarmnet_proto::{document, relay};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::forward::commands::NodeCommands;
use crate::forward::relay_pipe::RelayPipe;
use crate::ids::OsIds;

/// Longest wait for the connection after the command, and for its first message.
const ARRIVAL: Duration = Duration::from_secs(5);
const COMMAND_REPEAT_INTERVAL: Duration = Duration::from_millis(500);
/// Buffer between a relay and its user, in bytes.
const BUFFER_BYTES: usize = 64 << 10;
/// Messages queued for the network.
const PIECES_QUEUED_MAX: usize = 2;

/// Connections that this manager waits for, by command id.
#[derive(Clone, Default)]
pub(crate) struct Relays(Arc<Mutex<BTreeMap<String, AwaitedConnection>>>);

struct AwaitedConnection {
    node: NodeId,
    user: oneshot::Sender<RelayPipe>,
}

/// Removes the command when dropped: the user has the connection, or has given up.
struct CommandGuard<'a>(&'a Relays, String);

impl Drop for CommandGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

impl Relays {
    /// Opens a connection to the API socket of a node.
    ///
    /// # Errors
    /// `DeadlineExceeded` if the node has no session or does not answer in time.
    pub(crate) async fn connect(
        &self,
        node: &NodeId,
        share: RelayShare,
        commands: &NodeCommands,
    ) -> Result<RelayPipe, Status> {
        let id = base36(OsIds.bits());
        let (user_tx, user_rx) = oneshot::channel();
        self.lock().insert(id.clone(), AwaitedConnection { node: node.clone(), user: user_tx });
        let _guard = CommandGuard(self, id.clone());
        let command = RelayCommand { id, manager: commands.tls.node_id(), share };
        let relay = document::encode(&command);
        let command = NodeCommand { node_id: node.to_string(), log: Vec::new(), relay };
        // Repeated, because the node may have no session at the moment. A second connection for the same order is
        // refused.
        let ordering = async {
            loop {
                if let Err(status) = commands.send(vec![command.clone()]).await {
                    tracing::debug!(%status, "failed to send a connection request");
                }
                sleep(COMMAND_REPEAT_INTERVAL).await;
            }
        };
        let late = || Status::deadline_exceeded("the managers have no connection with it");
        tokio::select! {
            arrived = timeout(ARRIVAL, user_rx) => arrived.map_err(|_| late())?.map_err(|_| late()),
            () = ordering => Err(late()),
        }
    }

    /// Returns the sender that waits for this connection, if the command went to `node`.
    fn take(&self, id: &str, node: &NodeId) -> Option<oneshot::Sender<RelayPipe>> {
        let mut awaited = self.lock();
        let is_asked = awaited.get(id).is_some_and(|awaited| awaited.node == *node);
        if is_asked { awaited.remove(id).map(|awaited| awaited.user) } else { None }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, AwaitedConnection>> {
        // Safe after a panic: no operation leaves the map half changed.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// gRPC service through which nodes open the requested connections.
pub(crate) struct RelayService {
    pub(crate) relays: Relays,
    pub(crate) tls: TlsContext,
}

#[tonic::async_trait]
impl Relay for RelayService {
    type CarryStream = Pin<Box<dyn Stream<Item = Result<RelayPiece, Status>> + Send>>;

    async fn carry(
        &self,
        request: Request<Streaming<RelayPiece>>,
    ) -> Result<Response<Self::CarryStream>, Status> {
        let peer = self.tls.require(&request, &[Role::Worker, Role::Manager])?;
        let mut incoming = request.into_inner();
        let first = timeout(ARRIVAL, incoming.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no first message"))??;
        let id = first.unwrap_or_default().id;
        let user = self.relays.take(&id, &peer.node_id);
        let user =
            user.ok_or_else(|| Status::not_found("no request is waiting for this connection"))?;
        let (own, theirs) = RelayPipe::pair(BUFFER_BYTES);
        user.send(theirs).map_err(|_| Status::cancelled("the client has disconnected"))?;
        let (outgoing_tx, outgoing_rx) = mpsc::channel(PIECES_QUEUED_MAX);
        // Ends when either side closes.
        #[expect(
            clippy::disallowed_methods,
            reason = "the call that begins it returns before it ends"
        )]
        tokio::spawn(async move {
            match relay::carry(own, &mut incoming, outgoing_tx.clone()).await {
                // The node ends its stream when its user has received everything.
                Ok(true) => drop(incoming.message().await),
                Ok(false) => {}
                Err(error) => {
                    tracing::debug!(%error, "a connection to a node's API was interrupted")
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing_rx).map(Ok))))
    }
}
