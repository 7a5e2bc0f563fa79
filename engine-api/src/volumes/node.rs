//! Orders about volumes, from a manager to a node: both ends.

use http::header::{CONNECTION, HeaderValue, UPGRADE};
use http::{HeaderMap, StatusCode};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use swarmnet_model::NodeId;
use swarmnet_model::volume_move::{VolumeOrder, VolumePass};
use tokio::io::{AsyncRead, AsyncWrite, copy_bidirectional_with_sizes};

use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::reply::{self, Answer};
use crate::{body, other_node};

pub(super) const BUFFER_BYTES: usize = 256 << 10;

/// Connection with a node's part of a pass.
pub(super) trait PassStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> PassStream for T {}

pub(super) async fn order<T: DeserializeOwned>(
    app: &App,
    node: &NodeId,
    order: VolumeOrder,
) -> Result<T, ApiError> {
    let answer = if other_node::is_other(app, node) {
        other_node::post(app, node, "/swarm/volumes/order", &order).await?
    } else {
        app.control.volume_order(order).await?
    };
    other_node::typed(node, answer)
}

pub(super) async fn begin_pass(
    app: &App,
    node: &NodeId,
    pass: VolumePass,
) -> Result<Box<dyn PassStream>, ApiError> {
    if !other_node::is_other(app, node) {
        return Ok(Box::new(app.control.volume_pass(pass).await?));
    }
    let mut request = other_node::request("/swarm/volumes/pass", &pass);
    announce_upgrade(request.headers_mut());
    let mut answer = other_node::send(app, node, request).await?;
    if answer.response.status() != StatusCode::SWITCHING_PROTOCOLS {
        other_node::read(node, answer.response).await?;
        return Err(other_node::away(node, "no connection for the copy"));
    }
    let upgraded = hyper::upgrade::on(&mut answer.response).await;
    Ok(Box::new(TokioIo::new(upgraded.map_err(|error| other_node::away(node, error))?)))
}

pub(crate) async fn answer_order(mut x: Exchange) -> Answer {
    let order = read(&mut x).await?;
    reply::ok(&x.app.control.volume_order(order).await?)
}

pub(crate) async fn answer_pass(mut x: Exchange) -> Answer {
    let pass = read(&mut x).await?;
    let mut own = x.app.control.volume_pass(pass).await?;
    let upgrade = hyper::upgrade::on(&mut x.request);
    x.app.tracker.spawn(x.app.cancel.clone().run_until_cancelled_owned(async move {
        let mut manager = TokioIo::new(upgrade.await.ok()?);
        // The manager sees a broken connection, and reports it.
        copy_bidirectional_with_sizes(&mut manager, &mut own, BUFFER_BYTES, BUFFER_BYTES).await.ok()
    }));
    let mut response = http::Response::new(body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    announce_upgrade(response.headers_mut());
    Ok(response)
}

pub(super) async fn read<T: DeserializeOwned>(x: &mut Exchange) -> Result<T, ApiError> {
    let bytes = body::read_json(&mut x.request).await?;
    let read = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(&bytes));
    read.map_err(|error| ApiError::bad_request(format!("invalid request: {error}")))
}

fn announce_upgrade(headers: &mut HeaderMap) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("tcp"));
}
