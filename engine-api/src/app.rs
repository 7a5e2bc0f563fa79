//! State of the API server and of one request, as every request handler gets them.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use http::{Request, StatusCode};
use serde::de::DeserializeOwned;
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::{Call, CallError, Reply, Tables};
use tokio::sync::{Mutex, Semaphore};
use tokio::task::JoinError;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::attached_outputs::AttachedOutputs;
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::control_plane::ControlPlane;
use crate::engine::Engine;
use crate::error::ApiError;
use crate::exec_records::ExecRecords;
use crate::exposed_ports::ExposedPortCache;
use crate::json::{RequestJson, Shape};
use crate::limits::SHUTDOWN_GRACE;
use crate::path::Path;
use crate::query::Query;
use crate::remote_access::RemoteContainers;
use crate::reply::Answer;
use crate::swarmnet_routes::web_ui::cache::WebUiCache;
use crate::version::{self, ApiVersion, Versions};
use crate::{body, json};

/// Settings of the API server: the Docker Engine behind the API, and swarmnet's own version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineConfig {
    /// Path of the engine's own socket.
    pub socket: PathBuf,
    /// Version of the swarmnet daemon, for `Server:` and `/version`.
    pub swarmnet_version: String,
    /// Callers whose requests about containers of other nodes are passed on.
    pub remote_containers: RemoteContainers,
    /// Directory for the records of execs, which must outlive the daemon as its socket does.
    pub exec_records: PathBuf,
}

/// State shared by all connections.
pub(crate) struct App {
    pub(crate) control: Arc<dyn ControlPlane>,
    pub(crate) engine: Engine,
    pub(crate) swarmnet_version: String,
    pub(crate) remote_containers: RemoteContainers,
    /// Lock held while the engine creates a network: older engines create two networks of the same
    /// name when both requests arrive at the same time.
    pub(crate) network_creation: Mutex<()>,
    /// Traffic and events for the web UI, collected while a browser shows it.
    pub(crate) web_ui_cache: WebUiCache,
    pub(crate) exposed_ports: ExposedPortCache,
    /// Lock held during a trace: two traces at the same time would remove each other's flows.
    pub(crate) trace_lock: Mutex<()>,
    /// Places for forwarded connections and captured nodes.
    pub(crate) task_streams: Arc<Semaphore>,
    pub(crate) execs: Arc<ExecRecords>,
    pub(crate) outputs: AttachedOutputs,
    /// Places for the requests with a large body.
    pub(crate) large_bodies: Arc<Semaphore>,
    /// Owns the connections, tunnels and engine connections.
    pub(crate) tracker: TaskTracker,
    pub(crate) cancel: CancellationToken,
}

impl App {
    /// Returns the API version that clients are told now.
    pub(crate) fn announced(&self) -> ApiVersion {
        version::announced(self.engine.facts().map(|facts| facts.range))
    }

    /// Returns the cluster's state.
    ///
    /// # Errors
    /// Docker's text on a node that is no manager; `DeadlineExceeded` after 20 s.
    pub(crate) async fn tables(&self) -> Result<Arc<Tables>, ApiError> {
        let read = timeout(CALL_TIMEOUT, self.control.read());
        Ok(read.await.map_err(|_| CallError::deadline())??)
    }

    /// Sends a change to the managers.
    pub(crate) async fn ask(&self, call: Call) -> Result<Reply, ApiError> {
        let answer = timeout(CALL_TIMEOUT, self.control.call(call));
        Ok(answer.await.map_err(|_| CallError::deadline())??)
    }

    /// Runs work of several steps to the end, even if the client disconnects.
    ///
    /// # Errors
    /// Errors of the work; 503 if swarmnet stops before the work has ended.
    pub(crate) async fn run_to_end(&self, work: BoxFuture<'static, Answer>) -> Answer {
        let cancel = self.cancel.clone();
        let bounded = async move {
            let ended = async {
                cancel.cancelled().await;
                sleep(SHUTDOWN_GRACE).await;
            };
            tokio::select! {
                answer = work => answer,
                () = ended => Err(ApiError::unavailable("swarmnet is stopping")),
            }
        };
        let failed = |error: JoinError| {
            Err(ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
        };
        self.tracker.spawn(bounded).await.unwrap_or_else(failed)
    }
}

/// Request on the way to an answer.
pub(crate) struct Exchange {
    pub(crate) app: Arc<App>,
    pub(crate) caller: Arc<Caller>,
    /// API version in which this request is served.
    pub(crate) version: ApiVersion,
    pub(crate) path: Path,
    pub(crate) query: Query,
    pub(crate) request: Request<RequestBody>,
    /// Operation that takes several requests to an older engine; the route sends them.
    pub(crate) calls: Option<Calls>,
}

/// Operation that takes several requests to an older engine; a route sends them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Calls {
    /// `docker_routes/volume.rs`
    PruneVolumes,
    /// `docker_routes/stop.rs`
    Stop,
    /// `docker_routes/stop.rs`
    Restart,
    /// `docker_routes/stream_type.rs`
    NameStream,
    /// `docker_routes/attach.rs`
    ConnectAfterCreation,
}

impl Exchange {
    /// Returns the API versions of client and engine; `None` if the engine has never answered.
    pub(crate) fn versions(&self) -> Option<Versions> {
        let facts = self.app.engine.facts()?;
        Some(Versions { client: self.version, engine: facts.range })
    }

    /// Reads the body of a route of swarmnet's own.
    ///
    /// # Errors
    /// As [`Self::document`].
    pub(crate) async fn typed_body<T: DeserializeOwned>(&mut self) -> Result<T, ApiError> {
        let bytes = body::read_json(&mut self.request).await?;
        let read =
            serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(&bytes));
        read.map_err(|error| ApiError::bad_request(format!("invalid request: {error}")))
    }

    /// Reads the body as JSON of the shape `T`.
    ///
    /// # Errors
    /// 400 (type, syntax), 408 (slow), 413 (too large).
    pub(crate) async fn document<T: Shape>(&mut self) -> Result<RequestJson, ApiError> {
        let bytes = body::read_json(&mut self.request).await?;
        json::read::<T>(&bytes)
    }
}
