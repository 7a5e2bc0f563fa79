//! Requests of a manager to the API socket of another node, through the relay.

use http::header::{CONTENT_TYPE, HOST, HeaderValue};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_model::{NodeId, RelayShare};

use crate::app::App;
use crate::body::{Body, BoxError, collect, full};
use crate::engine::{EngineAnswer, exchange};
use crate::error::ApiError;
use crate::stream::{ByteStream, announce_upgrade};

/// Bytes of an answer; even the traffic of a large node needs less.
const ANSWER_BYTES_MAX: usize = 16 << 20;

pub(crate) fn is_other(app: &App, node: &NodeId) -> bool {
    app.control.local_node().node_id.as_ref() != Some(node)
}

/// Posts JSON to a node, and returns its answer.
///
/// # Errors
/// The node's refusal; 503 if the node cannot be reached.
pub(crate) async fn post(
    app: &App,
    node: &NodeId,
    path: &'static str,
    body: &impl Serialize,
) -> Result<Value, ApiError> {
    let answer = send(app, node, RelayShare::Commands, request(path, body)).await?;
    read(node, answer.response).await
}

/// Posts JSON to a node, and returns the upgraded connection.
///
/// # Errors
/// As [`post`].
pub(crate) async fn upgrade(
    app: &App,
    node: &NodeId,
    share: RelayShare,
    path: &'static str,
    body: &impl Serialize,
) -> Result<Box<dyn ByteStream>, ApiError> {
    let mut request = request(path, body);
    announce_upgrade(request.headers_mut());
    let mut answer = send(app, node, share, request).await?;
    if answer.response.status() != StatusCode::SWITCHING_PROTOCOLS {
        read(node, answer.response).await?;
        return Err(away(node, "it has not upgraded the connection"));
    }
    let upgraded = hyper::upgrade::on(&mut answer.response).await;
    Ok(Box::new(TokioIo::new(upgraded.map_err(|error| away(node, error))?)))
}

fn request(path: &'static str, body: &impl Serialize) -> Request<Body> {
    let mut request = Request::new(full(serde_json::json!(body).to_string()));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_static(path);
    request.headers_mut().insert(HOST, HeaderValue::from_static("docker"));
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    request
}

pub(crate) async fn send(
    app: &App,
    node: &NodeId,
    share: RelayShare,
    request: Request<Body>,
) -> Result<EngineAnswer, ApiError> {
    let stream = app.control.connect_to(node, share).await?;
    exchange(stream, request, &app.tracker).await.map_err(|error| away(node, error))
}

/// Reads an answer; any status but 200 is the node's refusal.
pub(crate) async fn read(node: &NodeId, response: Response<Incoming>) -> Result<Value, ApiError> {
    let (status, body) = (response.status(), response.into_body().map_err(BoxError::from));
    let bytes = collect(body, ANSWER_BYTES_MAX).await.map_err(|error| away(node, error))?;
    let answer: Value = serde_json::from_slice(&bytes).map_err(|error| away(node, error))?;
    if status == StatusCode::OK {
        return Ok(answer);
    }
    Err(ApiError::new(status, answer["message"].as_str().unwrap_or("no reason given")))
}

/// Reads a node's answer as the type that belongs to the request.
pub(crate) fn typed<T: DeserializeOwned>(node: &NodeId, answer: Value) -> Result<T, ApiError> {
    serde_json::from_value(answer).map_err(|error| {
        ApiError::unavailable(format!("node {node} runs a different version of swarmnet: {error}"))
    })
}

pub(crate) fn away(node: &NodeId, error: impl std::fmt::Display) -> ApiError {
    ApiError::unavailable(format!("node {node} does not respond: {error}"))
}

/// Sends a request to the engine of this or another node.
pub(crate) async fn send_to_engine(
    app: &App,
    node: &NodeId,
    request: Request<Body>,
) -> Result<EngineAnswer, ApiError> {
    if is_other(app, node) {
        send(app, node, RelayShare::Commands, request).await
    } else {
        app.engine.send(request).await
    }
}
