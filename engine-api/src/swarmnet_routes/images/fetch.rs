//! Brings a pushed image to a node, from any node that has it. That source is not trusted.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::{TryFutureExt as _, TryStreamExt as _};
use http::Method;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use swarmnet_docker_client::transport::escaped;
use swarmnet_docker_client::transport::tag_path;
use swarmnet_model::name::short_list;
use swarmnet_model::service::image_name::BUILT_IMAGES;
use swarmnet_model::service::image_push::{FetchRequest, PushedContent};
use swarmnet_model::{NodeId, NodeState};
use tokio::time::timeout;
use tokio_util::io::{ReaderStream, StreamReader};

use super::archive;
use super::node::keep_on;
use super::transfer::{self, unless_stalled};
use crate::app::{App, Exchange};
use crate::body::{self, BoxError};
use crate::error::ApiError;
use crate::other_node;
use crate::remote_access::RemoteAccess;
use crate::reply::{self, Answer};

const BUFFER_BYTES: usize = 256 << 10;
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn answer(mut x: Exchange) -> Answer {
    let FetchRequest { node, pushed } = x.typed_body().await?;
    RemoteAccess::of_option(&x.app).check_remote_files()?;
    bring(&x.app, &node, &pushed).await?;
    reply::ok(&())
}

/// Returns when the target has the content under its kept name.
///
/// # Errors
/// 404 if no node that is up has it.
pub(super) async fn bring(
    app: &App,
    target: &NodeId,
    pushed: &PushedContent,
) -> Result<(), ApiError> {
    let tables = app.tables().await?;
    if keep_if_present(app, target, pushed).await? {
        return Ok(());
    }
    let mut sources: Vec<_> = tables.nodes.values().collect();
    sources.retain(|node| node.id != *target && node.status.state != NodeState::Down);
    // This manager's own copy crosses the network only once.
    sources.sort_by_key(|node| {
        (other_node::is_other(app, &node.id), node.status.is_unreachable(), node.manager.is_none())
    });
    let mut failures = Vec::new();
    for source in sources {
        let sent = Arc::default();
        let copied = match keep_if_present(app, &source.id, pushed).await {
            Ok(false) => continue,
            Ok(true) => unless_stalled(&sent, copy(app, &source.id, target, pushed, &sent)).await,
            Err(error) => Err(error),
        };
        let Err(error) = copied else { return Ok(()) };
        tracing::warn!(
            source = source.hostname(),
            image = pushed.image,
            error = error.message(),
            "cannot copy a pushed image from a node; trying the next node, if there is one"
        );
        failures.push(format!("from {}: {}", source.hostname(), error.message()));
    }
    if failures.is_empty() {
        return Err(ApiError::not_found("no node that is up has this image any more"));
    }
    Err(ApiError::unavailable(short_list(failures)))
}

/// As [`keep_on`], with a time limit.
async fn keep_if_present(
    app: &App,
    node: &NodeId,
    pushed: &PushedContent,
) -> Result<bool, ApiError> {
    let answer = timeout(SEARCH_TIMEOUT, keep_on(app, node, pushed)).await;
    answer.map_err(|late| other_node::away(node, late))?
}

async fn copy(
    app: &App,
    source: &NodeId,
    target: &NodeId,
    pushed: &PushedContent,
    sent: &Arc<AtomicU64>,
) -> Result<(), ApiError> {
    // No task runs an image under this name, and no search finds it.
    let name = format!("{BUILT_IMAGES}/unverified:{}", pushed.content);
    let saved = transfer::save(app, source, &pushed.kept_name(), sent).await?;
    let saved = StreamReader::new(saved.into_data_stream().map_err(io::Error::other));
    let (writer, reader) = tokio::io::duplex(BUFFER_BYTES);
    let frames = ReaderStream::with_capacity(reader, BUFFER_BYTES)
        .map_ok(Frame::data)
        .map_err(BoxError::from);
    let rewriting = archive::rewrite(saved, writer, &name)
        .map_err(|error| ApiError::unavailable(error.to_string()));
    let loading = transfer::load(app, target, StreamBody::new(frames).boxed_unsync());
    let verified = match tokio::try_join!(loading, rewriting) {
        Ok(_) => accept(app, target, pushed, &name).await,
        Err(error) => Err(error),
    };
    // This deletes an image that has failed the check, because it has no other name.
    let path = format!("/images/{}", escaped(&name));
    let _removal = transfer::send(app, target, Method::DELETE, &path, body::empty()).await;
    verified?.then_some(()).ok_or_else(|| ApiError::unavailable("it has sent a different image"))
}

/// Gives a loaded image its kept name; false if it has other content.
async fn accept(
    app: &App,
    target: &NodeId,
    pushed: &PushedContent,
    name: &str,
) -> Result<bool, ApiError> {
    let loaded = transfer::inspect(app, target, name).await?;
    if let Some(image) = loaded.filter(|image| image.has_content(&pushed.content)) {
        let path = tag_path(&image.id, &pushed.kept_name());
        transfer::succeeded(transfer::send(app, target, Method::POST, &path, body::empty()).await?)
            .await?;
    }
    keep_if_present(app, target, pushed).await
}
