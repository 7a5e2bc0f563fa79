//! HTTP requests to the engine's socket, for calls that `bollard` does not support.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;

use super::EngineError;
use super::response::refusal;
use swarmnet_docker_client::transport::{self, Request, Response};

/// Sends a request such as `GET /info`, and returns its answer.
pub(super) async fn call(
    socket: &Path,
    line: &str,
    json: Option<&Value>,
    after: Duration,
) -> Result<Value, EngineError> {
    within(after, async { open(socket, request(line, json)?).await?.json().await.map_err(away) })
        .await
}

pub(super) fn request(line: &str, json: Option<&Value>) -> Result<Request, EngineError> {
    transport::request(line, json).map_err(away)
}

/// Returns a successful response, whose body may be a stream.
pub(super) async fn open(socket: &Path, request: Request) -> Result<Response, EngineError> {
    let response = transport::send(socket, request).await.map_err(away)?;
    match response.status {
        200..300 => Ok(response),
        status => Err(refusal(status, &response.message().await)),
    }
}

pub(super) async fn within<T>(
    after: Duration,
    call: impl Future<Output = Result<T, EngineError>>,
) -> Result<T, EngineError> {
    timeout(after, call).await.unwrap_or(Err(EngineError::TimedOut { after }))
}

pub(super) fn away(error: impl std::fmt::Display) -> EngineError {
    EngineError::Away { reason: error.to_string() }
}
