//! Routes that change volumes, or the records about them.

use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::poll_fn;
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use serde_json::json;
use swarmnet_model::volume_move::MoveProgress;
use swarmnet_model::{Call, Feature, VolumeCall};
use tokio::sync::mpsc;

use super::mover::Mover;
use super::plan::plan;
use crate::app::Exchange;
use crate::body::BoxError;
use crate::reply::{self, Answer};

/// Lines that wait for a slow client; further ones are dropped, except for the last.
const LINES_QUEUED_MAX: usize = 256;

/// Moves volumes, and answers with a line of JSON for each step. A client that leaves ends the move.
pub(crate) async fn move_volumes(mut x: Exchange) -> Answer {
    let request = x.typed_body().await?;
    let tables = x.app.tables().await?;
    tables.require(Feature::VolumeMoves)?;
    let plan = plan(&tables, &request)?;
    let app = Arc::clone(&x.app);
    let (lines_tx, mut lines_rx) = mpsc::channel(LINES_QUEUED_MAX);
    x.app.tracker.spawn(async move {
        let moved = Mover { app: &app, lines: &lines_tx }.run(&plan).await;
        let last = match moved {
            Ok(()) => MoveProgress::Done,
            Err(error) => MoveProgress::Failed(error.to_string()),
        };
        app.cancel.run_until_cancelled(lines_tx.send(last)).await
    });
    let frames = poll_fn(move |context| lines_rx.poll_recv(context))
        .map(|line| Ok::<_, BoxError>(Frame::data(format!("{}\n", json!(line)).into())));
    let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
    Ok(response)
}

/// Ends the fault about a volume that was lost with its node. The body is the volume's name.
pub(crate) async fn accept_loss(mut x: Exchange) -> Answer {
    let volume = x.typed_body().await?;
    x.app.ask(Call::Volume(VolumeCall::AcceptLoss { volume })).await?;
    reply::ok(&json!({}))
}
