//! Connects this node's API socket with a manager on request, for `docker exec` in a task on any
//! node.

use std::path::PathBuf;
use std::sync::Arc;

use swarmnet_model::limits::{RELAYS_PER_NODE_MAX, TASK_STREAMS_PER_NODE_MAX};
use swarmnet_model::{RelayCommand, RelayShare};
use swarmnet_proto::relay;
use swarmnet_proto::v1::RelayPiece;
use swarmnet_proto::v1::relay_client::RelayClient;
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use crate::managers::KnownManagers;

/// Most waiting requests.
const COMMANDS_QUEUED_MAX: usize = 16;
/// Most pieces waiting for the network.
const PIECES_QUEUED_MAX: usize = 2;

/// Dependencies of the relay.
pub(crate) struct RelayParts {
    pub(crate) managers: Arc<KnownManagers>,
    pub(crate) api_socket: PathBuf,
}

/// Serves relay requests until cancelled, which also closes all connections.
pub(crate) fn start(
    parts: RelayParts,
    children: &TaskTracker,
    stop: CancellationToken,
) -> mpsc::Sender<RelayCommand> {
    let (commands_tx, commands_rx) = mpsc::channel(COMMANDS_QUEUED_MAX);
    children.spawn(run(parts, commands_rx, stop));
    commands_tx
}

async fn run(
    parts: RelayParts,
    mut incoming: mpsc::Receiver<RelayCommand>,
    stop: CancellationToken,
) {
    let parts = Arc::new(parts);
    let (mut commands, mut streams) = (JoinSet::new(), JoinSet::new());
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            Some(_) = commands.join_next() => {}
            Some(_) = streams.join_next() => {}
            Some(command) = incoming.recv() => {
                let (open, bound) = match command.share {
                    RelayShare::Commands => (&mut commands, RELAYS_PER_NODE_MAX),
                    // Some more, which carry the refusal to the user.
                    RelayShare::TaskStreams => (&mut streams, TASK_STREAMS_PER_NODE_MAX + COMMANDS_QUEUED_MAX),
                };
                if open.len() >= bound {
                    warn!(
                        bound,
                        "too many connections of managers; the new request for this node is not \
                         answered"
                    );
                    continue;
                }
                let parts = Arc::clone(&parts);
                open.spawn(async move {
                    if let Err(error) = parts.carry_out(command).await {
                        debug!(error, "a manager's connection to this node was interrupted");
                    }
                });
            }
        }
    }
}

impl RelayParts {
    async fn carry_out(&self, command: RelayCommand) -> Result<(), String> {
        let addr = self.managers.address_of(&command.manager);
        let addr = addr.ok_or_else(|| format!("{} is not a manager", command.manager))?;
        let own = UnixStream::connect(&self.api_socket).await.map_err(|e| e.to_string())?;
        let (pieces_tx, pieces_rx) = mpsc::channel(PIECES_QUEUED_MAX);
        let first = RelayPiece { id: command.id, ..RelayPiece::default() };
        pieces_tx.try_send(first).expect("the queue is new and has room for one");
        // A new connection, so that a slow user holds up no other.
        let mut client = RelayClient::new((self.managers.connect)(&addr));
        let answer =
            client.carry(ReceiverStream::new(pieces_rx)).await.map_err(|e| e.to_string())?;
        let mut incoming = answer.into_inner();
        relay::carry(own, &mut incoming, pieces_tx).await.map_err(|e| e.to_string())?;
        // The manager ends the call when its user has received everything; ending earlier would cut
        // off the last output. Until then, input may arrive for a program that has ended.
        while incoming.message().await.map_err(|status| status.to_string())?.is_some() {}
        Ok(())
    }
}
