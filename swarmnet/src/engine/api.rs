//! Client of Docker's API, at the engine's socket or at swarmnet's.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_agent::engine::EngineError;
use swarmnet_docker_client::transport::{request, send};
use swarmnet_engine_api::migrate::list;
pub(crate) use swarmnet_engine_api::migrate::text;
use swarmnet_model::NodeId;
use swarmnet_model::diagnostics::query::Question;
use tokio::time::timeout;

/// Time limit of a call; Docker's own limit for a call to its managers is 20 seconds.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Failed call.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {message}")]
pub(crate) struct ApiFailure {
    path: String,
    /// `None` without an answer.
    pub(crate) status: Option<u16>,
    pub(crate) message: String,
}

impl ApiFailure {
    /// Returns the failure of an engine whose swarm mode starts, or is locked.
    pub(crate) fn not_active(state: &str) -> Self {
        let message = format!("Docker Swarm is {state} on this node");
        Self { path: "/info".to_owned(), status: None, message }
    }
}

/// Socket with Docker's API.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    socket: PathBuf,
    time_limit: Duration,
}

impl Api {
    pub(crate) fn new(socket: &Path) -> Self {
        Self { socket: socket.to_owned(), time_limit: TIMEOUT }
    }

    /// Returns a client with another time limit.
    pub(crate) fn within(&self, time_limit: Duration) -> Self {
        Self { time_limit, ..self.clone() }
    }

    /// Returns a client for calls that take so much longer.
    pub(crate) fn longer_by(&self, more: Duration) -> Self {
        self.within(self.time_limit.saturating_add(more))
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, ApiFailure> {
        self.call("GET", path, None).await
    }

    /// Reads an object; `None` if the object does not exist.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Value>, ApiFailure> {
        match self.get(path).await {
            Err(failure) if failure.status == Some(404) => Ok(None),
            answer => answer.map(Some),
        }
    }

    pub(crate) async fn list(&self, path: &str) -> Result<Vec<Value>, ApiFailure> {
        Ok(if let Value::Array(all) = self.get(path).await? { all } else { Vec::new() })
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Result<(), ApiFailure> {
        self.call("POST", path, Some(body)).await.map(drop)
    }

    /// Asks the swarmnet daemon, or through it the daemon of another node.
    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        node: Option<&NodeId>,
        question: &Question,
    ) -> anyhow::Result<T> {
        let path = format!("/swarm/look?node={}", node.map_or("", NodeId::as_str));
        Ok(serde_json::from_value(self.call("POST", &path, Some(&json!(question))).await?)?)
    }

    /// Writes the spec of a listed object, unless the object has changed since; `kind` is like `nodes`.
    pub(crate) async fn update(&self, kind: &str, object: &Value) -> Result<(), ApiFailure> {
        let (id, version) = (text(&object["ID"]), &object["Version"]["Index"]);
        self.post(&format!("/{kind}/{id}/update?version={version}"), &object["Spec"]).await
    }

    /// Removes an object; a missing object is no error.
    pub(crate) async fn delete(&self, path: &str) -> Result<(), ApiFailure> {
        unless_missing(self.call("DELETE", path, None).await.map(drop))
    }

    async fn call(
        &self,
        method: &str,
        path: &str,
        json: Option<&Value>,
    ) -> Result<Value, ApiFailure> {
        let failure = |status, message| ApiFailure { path: path.to_owned(), status, message };
        let silent = |error: EngineError| failure(None, error.to_string());
        let away = |error: io::Error| silent(EngineError::Away { reason: error.to_string() });
        let call = async {
            let request = request(&format!("{method} {path}"), json).map_err(away)?;
            let response = send(&self.socket, request).await.map_err(away)?;
            match response.status {
                ..400 => response.json().await.map_err(away),
                status => Err(failure(Some(status), response.message().await)),
            }
        };
        timeout(self.time_limit, call)
            .await
            .map_err(|_| silent(EngineError::TimedOut { after: self.time_limit }))?
    }
}

/// Takes "not found" for success.
pub(crate) fn unless_missing(result: Result<(), ApiFailure>) -> Result<(), ApiFailure> {
    result.or_else(|failure| if failure.status == Some(404) { Ok(()) } else { Err(failure) })
}

pub(crate) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    list(value).iter()
}
