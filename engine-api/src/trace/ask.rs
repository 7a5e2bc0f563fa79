//! Questions to any node about its data plane: directly to this node, by API socket to another
//! node.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::iter;
use futures::{Stream, StreamExt as _};
use http::header::{CONTENT_TYPE, HOST, HeaderValue};
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_model::diagnostics::look::Question;
use swarmnet_model::{Node, NodeId, NodeState};
use tokio::time::timeout;

use crate::app::App;
use crate::body::{BoxError, collect, full};
use crate::engine::exchange;
use crate::error::ApiError;

/// Bytes of an answer; even the traffic of a large node needs less.
const ANSWER_BYTES_MAX: usize = 16 << 20;
const NODES_ASKED_AT_ONCE: usize = 16;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a question to a node, and reads the answer as the type that belongs to the question.
///
/// # Errors
/// The node's refusal; 503 if the node cannot be reached.
pub(crate) async fn ask<T: DeserializeOwned>(
    app: &App,
    node: &NodeId,
    question: &Question,
) -> Result<T, ApiError> {
    let answer = if app.control.local_node().node_id.as_ref() == Some(node) {
        app.control.look(question.clone()).await?
    } else {
        ask_other(app, node, question).await?
    };
    serde_json::from_value(answer).map_err(|error| {
        ApiError::unavailable(format!("node {node} has another version of swarmnet: {error}"))
    })
}

/// Asks several nodes, and yields each host name with the answer; `None` for a node that is down,
/// refuses or is too slow.
pub(crate) fn ask_each<T: DeserializeOwned>(
    app: &App,
    nodes: Vec<Arc<Node>>,
    question: &Question,
) -> impl Stream<Item = (String, Option<T>)> {
    let answers = iter(nodes).map(move |node| async move {
        let answer = match node.status.state == NodeState::Down {
            true => None,
            false => timeout(ANSWER_TIMEOUT, ask(app, &node.id, question)).await.ok(),
        };
        (node.hostname().to_owned(), answer.and_then(Result::ok))
    });
    answers.buffered(NODES_ASKED_AT_ONCE)
}

async fn ask_other(app: &App, node: &NodeId, question: &Question) -> Result<Value, ApiError> {
    let away =
        |error: BoxError| ApiError::unavailable(format!("node {node} does not answer: {error}"));
    let body = serde_json::to_vec(question).map_err(|error| away(error.into()))?;
    let mut request = Request::new(full(body));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = http::Uri::from_static("/swarm/look");
    request.headers_mut().insert(HOST, HeaderValue::from_static("docker"));
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    let stream = app.control.connect_to(node).await?;
    let answer = exchange(stream, request, &app.tracker).await.map_err(|e| away(e.into()))?;
    let status = answer.response.status();
    let body = answer.response.into_body().map_err(BoxError::from);
    let bytes = collect(body, ANSWER_BYTES_MAX).await.map_err(away)?;
    let answer: Value = serde_json::from_slice(&bytes).map_err(|error| away(error.into()))?;
    if status == StatusCode::OK {
        return Ok(answer);
    }
    Err(ApiError::new(status, answer["message"].as_str().unwrap_or("no reason given")))
}
