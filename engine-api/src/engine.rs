//! The node's Docker Engine, for the API server: forwards requests over one connection each, and tracks
//! whether the engine answers. The server's own requests use the shared client.
//!
//! A connection per request makes upgrades, half-sent bodies and disconnected clients simple: the
//! connection ends together with the request. The cost is some 50 µs.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::{HOST, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_docker_client::objects::Image;
use swarmnet_docker_client::transport::escaped;
use swarmnet_docker_client::{Api, Cause};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use crate::body::Body;
use crate::error::ApiError;
use crate::limits::{
    ENGINE_ANSWER, ENGINE_ANSWER_AFTER_FAILURE, ENGINE_ANSWER_BYTES_MAX, ENGINE_CONNECT,
    ENGINE_INFO, ENGINE_START, ENGINE_VERSION_WAIT, HEAD_BYTES_MAX,
};
use crate::version::{ApiVersion, EngineRange};

/// API version of swarmnet's own requests to the engine.
const INTERNAL_VERSION: ApiVersion = ApiVersion::new(1, 41);
const UNREACHABLE: &str = "Cannot connect to the Docker Engine on this node";
const UNREADABLE: &str = "The Docker Engine on this node returned an invalid response";

/// Facts about the engine, known without a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EngineFacts {
    pub(crate) range: EngineRange,
    /// `Builder-Version` of the engine's ping; tells the CLI which builder to use.
    pub(crate) builder_version: Option<String>,
}

/// Result of the checks of the engine's version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EngineCheck {
    /// True after the first check, successful or not.
    pub(crate) checked: bool,
    /// Facts from the last successful check, kept while the engine is away, so that clients keep
    /// the version they negotiated.
    pub(crate) facts: Option<EngineFacts>,
}

/// Handle of the engine.
#[derive(Clone)]
pub(crate) struct Engine {
    socket: PathBuf,
    tracker: TaskTracker,
    seen: watch::Receiver<EngineCheck>,
    /// Notified when a connection fails: the engine may return with another version.
    recheck: Arc<Notify>,
    /// False after a failure, until the next answer.
    answers: Arc<AtomicBool>,
}

/// Answer of the engine; the connection ends when this value is dropped.
pub(crate) struct EngineAnswer {
    pub(crate) response: Response<Incoming>,
    pub(crate) connection: AbortOnDropHandle<()>,
}

impl Engine {
    pub(crate) fn new(
        socket: PathBuf,
        tracker: TaskTracker,
        seen: watch::Receiver<EngineCheck>,
        recheck: Arc<Notify>,
    ) -> Self {
        Self { socket, tracker, seen, recheck, answers: Arc::new(AtomicBool::new(true)) }
    }

    pub(crate) fn facts(&self) -> Option<EngineFacts> {
        self.seen.borrow().facts.clone()
    }

    /// Waits a moment for the first check of the engine's version, which starts with the server.
    pub(crate) async fn wait_for_facts(&self) {
        let mut seen = self.seen.clone();
        // After a timeout, the request goes on with the facts known so far.
        let _known = timeout(ENGINE_VERSION_WAIT, seen.wait_for(|seen| seen.checked)).await;
    }

    /// Waits for the version of an engine that has begun to accept connections, as just after a boot.
    /// The request that waits would reach the engine untranslated.
    pub(crate) async fn learn_facts(&self) {
        if UnixStream::connect(&self.socket).await.is_ok() {
            let mut seen = self.seen.clone();
            let _known = timeout(ENGINE_START, seen.wait_for(|seen| seen.facts.is_some())).await;
        }
    }

    /// Returns the engine's API version that is nearest to the client's version.
    pub(crate) fn version_for(&self, wanted: ApiVersion) -> ApiVersion {
        self.facts().map_or(wanted, |facts| facts.range.clamp(wanted))
    }

    /// Sends a request and returns the head of the answer. Without a deadline: `docker wait` may
    /// take days, and a client that disconnects ends the request.
    ///
    /// # Errors
    /// 503 when the engine cannot be reached or breaks off before it answers.
    pub(crate) async fn send(&self, mut request: Request<Body>) -> Result<EngineAnswer, ApiError> {
        request.headers_mut().entry(HOST).or_insert(HeaderValue::from_static("docker"));
        let stream = match timeout(ENGINE_CONNECT, UnixStream::connect(&self.socket)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(_)) | Err(_) => {
                return Err(self.failed(UNREACHABLE));
            }
        };
        let answer = exchange(stream, request, &self.tracker).await;
        answer.map_err(|error| self.broke_off(error))
    }

    /// Requests JSON for swarmnet itself, in a version that both sides know.
    ///
    /// # Errors
    /// The engine's refusal with its status and text; 503 if the engine cannot be reached.
    pub(crate) async fn get_json(&self, path: &str) -> Result<Value, ApiError> {
        let version = self.version_for(INTERNAL_VERSION);
        self.get_json_within(format!("/v{version}{path}"), self.time_limit(ENGINE_ANSWER)).await
    }

    /// Reads an object like [`Self::get_json`], for a decision of swarmnet.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        serde_json::from_value(self.get_json(path).await?).map_err(|_| self.failed(UNREADABLE))
    }

    pub(crate) async fn image(&self, name: &str) -> Result<Image, ApiError> {
        self.get(&format!("/images/{}/json", escaped(name))).await
    }

    fn time_limit(&self, usual: Duration) -> Duration {
        if self.answers.load(Ordering::Relaxed) { usual } else { ENGINE_ANSWER_AFTER_FAILURE }
    }

    /// As [`Self::get_json`], for a full path and with the given deadline.
    ///
    /// # Errors
    /// As [`Self::get_json`].
    pub(crate) async fn get_json_within(
        &self,
        path: String,
        deadline: Duration,
    ) -> Result<Value, ApiError> {
        let api = Api::new(&self.socket).within(deadline);
        let answer = api.with_body_limit(ENGINE_ANSWER_BYTES_MAX as u64).get(&path).await;
        match answer.map_err(|failure| failure.cause) {
            Ok(value) => {
                self.answers.store(true, Ordering::Relaxed);
                Ok(value)
            }
            Err(Cause::Refused { status, message }) => {
                self.answers.store(true, Ordering::Relaxed);
                let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
                Err(ApiError::new(status, message))
            }
            Err(cause @ Cause::InvalidPath(_)) => Err(ApiError::bad_request(cause.to_string())),
            Err(Cause::NoConnection(_)) => Err(self.failed(UNREACHABLE)),
            Err(Cause::BrokenOff(error)) => Err(self.broke_off(error)),
            Err(Cause::Unreadable(_)) => Err(self.failed(UNREADABLE)),
            Err(Cause::TimedOut { .. }) => {
                Err(self.failed("The Docker Engine on this node did not respond in time"))
            }
        }
    }

    /// Requests a JSON object that swarmnet completes, or replaces if the engine does not answer.
    ///
    /// # Errors
    /// As [`Self::get_json`], and 503 for anything but an object.
    pub(crate) async fn get_object(&self, path: String) -> Result<Value, ApiError> {
        let value = self.get_json_within(path, self.time_limit(ENGINE_INFO)).await?;
        if value.is_object() { Ok(value) } else { Err(self.failed(UNREADABLE)) }
    }

    /// Reads an answer that swarmnet rewrites.
    ///
    /// # Errors
    /// 503 if the answer breaks off or exceeds the limit.
    pub(crate) async fn collect(&self, response: Response<Incoming>) -> Result<Bytes, ApiError> {
        let limited = Limited::new(response.into_body(), ENGINE_ANSWER_BYTES_MAX);
        let collected = limited.collect().await.map_err(|error| self.broke_off(error))?;
        Ok(collected.to_bytes())
    }

    /// Returns the error of a request that failed. The engine may come back with another version,
    /// so the version is checked again.
    fn failed(&self, reason: impl Display) -> ApiError {
        self.answers.store(false, Ordering::Relaxed);
        self.recheck.notify_one();
        let socket = self.socket.display();
        ApiError::unavailable(format!("{reason} ({socket})"))
    }

    fn broke_off(&self, error: impl Display) -> ApiError {
        self.failed(format_args!("The Docker Engine on this node closed the connection: {error}"))
    }
}

/// Sends a request over a connection of its own.
///
/// # Errors
/// The engine breaks off before the answer.
pub(crate) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<Body>,
    tracker: &TaskTracker,
) -> hyper::Result<EngineAnswer> {
    let client = http1::Builder::new().max_buf_size(HEAD_BYTES_MAX).handshake(TokioIo::new(stream));
    let (mut sender, connection) = client.await?;
    let connection = AbortOnDropHandle::new(tracker.spawn(async move {
        // A broken connection also breaks the answer, and the caller sees that error.
        let _ended = connection.with_upgrades().await;
    }));
    let response = sender.send_request(request).await?;
    Ok(EngineAnswer { response, connection })
}
