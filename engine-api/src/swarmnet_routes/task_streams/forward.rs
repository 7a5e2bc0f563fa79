//! One connection to a running task, in [`frames`], at `POST /swarm/port/connect`. Without an upgrade, only the
//! request is checked.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use http::header::UPGRADE;
use swarmnet_model::diagnostics::task_stream::{ForwardRequest, StreamCommand};
use swarmnet_model::{Node, NodeState, TaskId};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use super::{frames, node, target};
use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::other_node;
use crate::remote_access::RemoteAccess;
use crate::reply::{self, Answer};
use crate::stream::{ByteStream, copy, upgraded};

/// Longest wait for the successor of a task, which takes the usual times for the stop and the restart.
const SUCCESSOR: Duration = Duration::from_secs(20);
const TRY_AGAIN: Duration = Duration::from_millis(250);

struct Connection {
    stream: Box<dyn ByteStream>,
    /// True if the task's node does the framing. For its own tasks, this manager does it.
    is_framed: bool,
    place: OwnedSemaphorePermit,
}

pub(crate) async fn answer(mut x: Exchange) -> Answer {
    let request: ForwardRequest = x.typed_body().await?;
    let access = RemoteAccess::of_request(&x);
    if !x.request.headers().contains_key(UPGRADE) {
        choose(&x.app, access, &request.target).await?;
        return reply::empty(StatusCode::OK);
    }
    let began = Instant::now();
    let Connection { stream, is_framed, place } = loop {
        match connect(&x.app, access, &request).await {
            Err(error)
                if error.status() == StatusCode::SERVICE_UNAVAILABLE
                    && began.elapsed() < SUCCESSOR =>
            {
                sleep(TRY_AGAIN).await
            }
            other => break other?,
        }
    };
    upgraded(x, move |client| async move {
        let _place = place;
        if is_framed { copy(client, stream).await } else { frames::serve(client, stream).await }
    })
}

async fn connect(
    app: &App,
    access: RemoteAccess,
    request: &ForwardRequest,
) -> Result<Connection, ApiError> {
    let ForwardRequest { target, port } = request;
    let none = || ApiError::unavailable(format!("{target} has no running task"));
    let (task, node) = choose(app, access, target).await?.ok_or_else(none)?;
    let command = StreamCommand::Connect { task: task.clone(), port: *port };
    let is_framed = other_node::is_other(app, &node.id);
    let (stream, place) = if is_framed {
        node::open_framed(app, access, &node, &command).await?
    } else {
        node::open(app, access, &node, command).await?
    };
    tracing::info!(name = target, %task, %port, node = node.hostname(), "forwarding a connection");
    Ok(Connection { stream, is_framed, place })
}

/// Returns the running task with the lowest slot, so that all connections of a client meet the same replica.
async fn choose(
    app: &App,
    access: RemoteAccess,
    name: &str,
) -> Result<Option<(TaskId, Arc<Node>)>, ApiError> {
    let tables = app.tables().await?;
    let selector = target::find(&tables, name)?;
    let running = target::tasks(&tables, &selector).filter(|task| task.is_running());
    let placed = running.filter_map(|task| Some((task, tables.nodes.get(task.node_id.as_ref()?)?)));
    let first = placed.min_by_key(|(task, at)| {
        (
            node::check(app, access, at).is_err(),
            at.status.state == NodeState::Down,
            task.slot,
            &at.id,
        )
    });
    first
        .map(|(task, at)| node::check(app, access, at).map(|()| (task.id.clone(), Arc::clone(at))))
        .transpose()
}
