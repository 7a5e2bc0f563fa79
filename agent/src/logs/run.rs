//! Receives the managers' log requests and serves each in a task of its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use swarmnet_model::LogCommand;
use swarmnet_model::limits::LOG_STREAMS_PER_NODE_MAX;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use super::publish::{LogParts, publish};

/// Most waiting requests; a manager repeats a lost request.
const COMMANDS_QUEUED_MAX: usize = 64;

/// Serves log requests until cancelled, which also ends the streams in progress.
pub(crate) fn start(
    parts: LogParts,
    children: &TaskTracker,
    stop: CancellationToken,
) -> mpsc::Sender<LogCommand> {
    let (commands_tx, commands_rx) = mpsc::channel(COMMANDS_QUEUED_MAX);
    children.spawn(run(parts, commands_rx, stop));
    commands_tx
}

async fn run(parts: LogParts, mut commands: mpsc::Receiver<LogCommand>, stop: CancellationToken) {
    let parts = Arc::new(parts);
    let mut under_way = BTreeSet::new();
    let mut sending = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            Some(ended) = sending.join_next() => match ended {
                Ok(ended) => drop(under_way.remove(&ended)),
                Err(error) => {
                    tracing::error!(
                        %error,
                        "sending logs was interrupted; the reader misses lines from this node"
                    );
                    under_way.clear();
                }
            },
            Some(command) = commands.recv() => {
                if under_way.len() >= LOG_STREAMS_PER_NODE_MAX {
                    warn!(
                        bound = LOG_STREAMS_PER_NODE_MAX,
                        "too many log readers; the new reader gets no lines from this node"
                    );
                    continue;
                }
                // A user gets the existing lines first, then follows: the second request may arrive
                // before the first ends.
                if under_way.insert((command.subscription.clone(), command.options.follow)) {
                    sending.spawn(carry_out(Arc::clone(&parts), command));
                }
            }
        }
    }
}

/// Serves a request; returns its subscription, and whether the request was to follow.
async fn carry_out(parts: Arc<LogParts>, command: LogCommand) -> (String, bool) {
    let subscription = (command.subscription.clone(), command.options.follow);
    let Some(addr) = parts.managers.address_of(&command.manager) else {
        debug!(manager = %command.manager, "an unknown manager requested logs");
        return subscription;
    };
    if let Err(status) = publish(&parts, &addr, command).await {
        debug!(manager = addr, %status, "log stream interrupted");
    }
    subscription
}
