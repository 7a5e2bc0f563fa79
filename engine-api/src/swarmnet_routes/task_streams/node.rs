//! Command for a stream, from a manager to a node: both ends.

use std::sync::Arc;

use http::StatusCode;
use swarmnet_model::diagnostics::task_stream::StreamCommand;
use swarmnet_model::limits::{CALL_TIMEOUT, TASK_STREAMS_PER_MANAGER_MAX};
use swarmnet_model::{Node, RelayShare};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::frames;
use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::other_node;
use crate::remote_access::RemoteAccess;
use crate::reply::Answer;
use crate::stream::{ByteStream, copy, upgraded};

/// Checks that a request may open streams on a node.
pub(super) fn check(app: &App, access: RemoteAccess, node: &Node) -> Result<(), ApiError> {
    if other_node::is_other(app, &node.id) {
        access.check(&format!("the task is on {}", node.hostname()))
    } else {
        Ok(())
    }
}

/// Returns a stream, with its place among those of this manager.
pub(super) async fn open(
    app: &App,
    access: RemoteAccess,
    node: &Node,
    command: StreamCommand,
) -> Result<(Box<dyn ByteStream>, OwnedSemaphorePermit), ApiError> {
    let place = reserve(app, access, node)?;
    let stream = if other_node::is_other(app, &node.id) {
        request(app, node, "/swarm/task-stream", &command).await?
    } else {
        app.control.task_stream(command).await?
    };
    Ok((stream, place))
}

/// Like [`open`], for a connection in frames to a task of another node.
pub(super) async fn open_framed(
    app: &App,
    access: RemoteAccess,
    node: &Node,
    command: &StreamCommand,
) -> Result<(Box<dyn ByteStream>, OwnedSemaphorePermit), ApiError> {
    let place = reserve(app, access, node)?;
    Ok((request(app, node, "/swarm/task-connection", command).await?, place))
}

fn reserve(app: &App, access: RemoteAccess, node: &Node) -> Result<OwnedSemaphorePermit, ApiError> {
    check(app, access, node)?;
    Arc::clone(&app.task_streams).try_acquire_owned().map_err(|_| {
        let text = format!(
            "this manager already has {TASK_STREAMS_PER_MANAGER_MAX} connections and captures open"
        );
        ApiError::new(StatusCode::TOO_MANY_REQUESTS, text)
    })
}

async fn request(
    app: &App,
    node: &Node,
    path: &'static str,
    command: &StreamCommand,
) -> Result<Box<dyn ByteStream>, ApiError> {
    let opening = other_node::upgrade(app, &node.id, RelayShare::TaskStreams, path, command);
    timeout(CALL_TIMEOUT, opening).await.map_err(|late| other_node::away(&node.id, late))?
}

pub(crate) async fn answer(mut x: Exchange) -> Answer {
    let command = x.typed_body().await?;
    let own = x.app.control.task_stream(command).await?;
    upgraded(x, |manager| copy(manager, own))
}

pub(crate) async fn answer_framed(mut x: Exchange) -> Answer {
    let command = x.typed_body().await?;
    let own = x.app.control.task_stream(command).await?;
    upgraded(x, |manager| frames::serve(manager, own))
}
