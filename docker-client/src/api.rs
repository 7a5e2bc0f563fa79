//! Requests with a time limit and a typed answer.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper::StatusCode;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::failure::{ApiFailure, Cause, unless_missing};
use crate::objects::{ContainerDetails, ContainerSummary, Info, Network, Node, Service, Task};
use crate::transport::{self, BODY_BYTES_MAX, Request, Response};

/// Default time limit; Docker's own limit for a call to its managers is 20 seconds.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Socket with Docker's API.
#[derive(Clone, Debug)]
pub struct Api {
    socket: PathBuf,
    time_limit: Duration,
    body_limit: u64,
}

impl Api {
    pub fn new(socket: &Path) -> Self {
        Self { socket: socket.to_owned(), time_limit: TIMEOUT, body_limit: BODY_BYTES_MAX }
    }

    /// Returns a client with another time limit.
    #[must_use]
    pub fn within(&self, time_limit: Duration) -> Self {
        Self { time_limit, ..self.clone() }
    }

    /// Returns a client for requests that take so much longer.
    #[must_use]
    pub fn longer_by(&self, more: Duration) -> Self {
        self.within(self.time_limit.saturating_add(more))
    }

    /// Returns a client that reads at most so many bytes of an answer.
    #[must_use]
    pub fn with_body_limit(self, body_limit: u64) -> Self {
        Self { body_limit, ..self }
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiFailure> {
        self.call("GET", path, None).await
    }

    /// Reads an object; `None` if the object does not exist.
    pub async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, ApiFailure> {
        match self.get(path).await {
            Err(failure) if failure.is_missing() => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Reads a list. Docker writes null for some empty lists.
    pub async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ApiFailure> {
        self.get(path).await.map(Option::unwrap_or_default)
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<(), ApiFailure> {
        self.call::<IgnoredAny>("POST", path, Some(body)).await.map(drop)
    }

    /// Removes an object; a missing object is no error.
    pub async fn delete(&self, path: &str) -> Result<(), ApiFailure> {
        unless_missing(self.call::<IgnoredAny>("DELETE", path, None).await.map(drop))
    }

    pub async fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        json: Option<&Value>,
    ) -> Result<T, ApiFailure> {
        let body = self.limited(self.read_body(method, path, json)).await;
        let answer = body.and_then(|body| transport::parse(&body).map_err(Cause::Unreadable));
        answer.map_err(|cause| ApiFailure { path: path.to_owned(), cause })
    }

    /// Returns a successful response whose body is a stream. The time limit does not apply to the body.
    pub async fn open(&self, request: Request) -> Result<Response, ApiFailure> {
        let path = request.uri().to_string();
        self.limited(self.send(request)).await.map_err(|cause| ApiFailure { path, cause })
    }

    async fn limited<T>(&self, work: impl Future<Output = Result<T, Cause>>) -> Result<T, Cause> {
        let after = self.time_limit;
        timeout(after, work).await.unwrap_or(Err(Cause::TimedOut { after }))
    }

    async fn read_body(
        &self,
        method: &str,
        path: &str,
        json: Option<&Value>,
    ) -> Result<Vec<u8>, Cause> {
        let request = transport::request(&format!("{method} {path}"), json);
        let response = self.send(request.map_err(Cause::InvalidPath)?).await?;
        response.bytes(self.body_limit).await.map_err(Cause::BrokenOff)
    }

    async fn send(&self, request: Request) -> Result<Response, Cause> {
        let stream = UnixStream::connect(&self.socket).await.map_err(Cause::NoConnection)?;
        let response = transport::send_over(stream, request).await.map_err(Cause::BrokenOff)?;
        let status = response.status;
        // "Not modified" is the answer if a container is already started or stopped.
        let is_success =
            |status: StatusCode| status.is_success() || status == StatusCode::NOT_MODIFIED;
        if StatusCode::from_u16(status).is_ok_and(is_success) {
            return Ok(response);
        }
        Err(Cause::Refused { status, message: response.message().await })
    }
}

/// Frequent requests.
impl Api {
    pub async fn info(&self) -> Result<Info, ApiFailure> {
        self.get("/info").await
    }

    pub async fn all_containers(&self) -> Result<Vec<ContainerSummary>, ApiFailure> {
        self.list("/containers/json?all=1").await
    }

    pub async fn running_containers(&self) -> Result<Vec<ContainerSummary>, ApiFailure> {
        self.list("/containers/json").await
    }

    pub async fn networks(&self) -> Result<Vec<Network>, ApiFailure> {
        self.list("/networks").await
    }

    pub async fn nodes(&self) -> Result<Vec<Node>, ApiFailure> {
        self.list("/nodes").await
    }

    pub async fn services(&self) -> Result<Vec<Service>, ApiFailure> {
        self.list("/services").await
    }

    pub async fn tasks(&self) -> Result<Vec<Task>, ApiFailure> {
        self.list("/tasks").await
    }

    /// Inspects a container; `None` if it does not exist.
    pub async fn container(&self, id: &str) -> Result<Option<ContainerDetails>, ApiFailure> {
        self.find(&format!("/containers/{id}/json")).await
    }

    /// Writes the spec of a node, unless the node has changed since it was read.
    pub async fn update_node(&self, node: &Node) -> Result<(), ApiFailure> {
        let path = format!("/nodes/{}/update?version={}", node.id, node.version.index);
        self.post(&path, node.spec.json()).await
    }

    /// Writes the spec of a service, unless the service has changed since it was read.
    pub async fn update_service(&self, service: &Service) -> Result<(), ApiFailure> {
        let path = format!("/services/{}/update?version={}", service.id, service.version.index);
        self.post(&path, service.spec.json()).await
    }
}
