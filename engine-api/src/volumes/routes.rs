//! Routes that change volumes, or the records about them.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::unfold;
use serde_json::json;
use swarmnet_model::reference::find_node;
use swarmnet_model::volume_move::{CopyReference, MoveProgress, MoveRequest};
use swarmnet_model::{Call, Feature, VolumeCall};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::mover::Mover;
use super::operation::Operation;
use super::plan::plan;
use super::progress::Progress;
use crate::app::Exchange;
use crate::other_node::check_remote_access;
use crate::reply::{self, Answer};

/// Lines that wait for a slow client; further ones are dropped, except for the last.
const LINES_QUEUED_MAX: usize = 256;
/// Longest time without a line.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// Moves volumes, and answers with a line of JSON for each step. A client that leaves ends the move.
pub(crate) async fn move_volumes(mut x: Exchange) -> Answer {
    let request: MoveRequest = x.typed_body().await?;
    let tables = x.app.tables().await?;
    tables.require(if request.update_constraint {
        Feature::VolumeMaintenance
    } else {
        Feature::VolumeMoves
    })?;
    check_remote_access(&x.app)?;
    let plan = plan(&tables, request)?;
    let app = Arc::clone(&x.app);
    let (lines_tx, lines_rx) = mpsc::channel(LINES_QUEUED_MAX);
    x.app.tracker.spawn(async move {
        let operation = Operation { app: &app, moves_pins: plan.request.update_constraint };
        let progress = Progress { lines: lines_tx };
        let moved = Mover { operation, progress: &progress, plan: &plan }.run().await;
        let last = match moved {
            Ok(()) => MoveProgress::Done,
            Err(error) => MoveProgress::Failed(error.to_string()),
        };
        app.cancel.run_until_cancelled(progress.lines.send(last)).await
    });
    let began = Instant::now();
    reply::lines(unfold(lines_rx, move |lines| next_line(lines, began)))
}

async fn next_line(
    mut lines: mpsc::Receiver<MoveProgress>,
    began: Instant,
) -> Option<(MoveProgress, mpsc::Receiver<MoveProgress>)> {
    let line = match timeout(SILENCE_MAX, lines.recv()).await {
        Ok(line) => line?,
        Err(_) => {
            MoveProgress::Step(format!("  still working, after {} s", began.elapsed().as_secs()))
        }
    };
    Some((line, lines))
}

/// Makes the copy of a node the current one.
pub(crate) async fn choose(mut x: Exchange) -> Answer {
    let CopyReference { volume, node } = x.typed_body().await?;
    let tables = x.app.tables().await?;
    tables.require(Feature::VolumeMaintenance)?;
    let node = find_node(&tables, &node)?.id.clone();
    let operation = Operation::new(&x.app);
    let lock = operation.lock(&volume, &node).await?;
    operation.and_release(&lock, operation.call(VolumeCall::Choose { volume, node })).await?;
    reply::ok(&json!({}))
}

/// Ends the fault about a volume that was lost or left behind. The body is the volume's name.
pub(crate) async fn accept_loss(mut x: Exchange) -> Answer {
    let volume = x.typed_body().await?;
    x.app.ask(Call::Volume(VolumeCall::AcceptLoss { volume })).await?;
    reply::ok(&json!({}))
}
