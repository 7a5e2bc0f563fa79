//! Listener of the API: accepts, limits and ends connections.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use swarmnet_model::limits::TASK_STREAMS_PER_MANAGER_MAX;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::app::{App, EngineConfig};
use crate::attached_outputs::AttachedOutputs;
use crate::body::Body;
use crate::caller::Caller;
use crate::client_stream::ClientProcess;
use crate::control_plane::ControlPlane;
use crate::engine::{Engine, EngineCheck};
use crate::exec_records::ExecRecords;
use crate::limits::{
    ACCEPT_RETRY, CONNECTIONS_MAX, HEAD_BYTES_MAX, LARGE_BODIES_MAX, SHUTDOWN_GRACE,
};
use crate::swarmnet_routes::web_ui::cache::WebUiCache;
use crate::{client_stream, engine_version, reply, router};

/// Serves the Docker Engine API on the listener until cancelled; returns when every connection has
/// ended or was cut.
///
/// Boxed, so that the API is compiled once, in this crate, and not again in every program that
/// calls this function.
pub fn serve(
    listener: UnixListener,
    control: Arc<dyn ControlPlane>,
    engine: EngineConfig,
    cancel: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(run(listener, control, engine, cancel))
}

async fn run(
    listener: UnixListener,
    control: Arc<dyn ControlPlane>,
    engine: EngineConfig,
    cancel: CancellationToken,
) {
    let tracker = TaskTracker::new();
    let app = start(control, engine, &tracker, &cancel);
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Some((stream, permit)) = next(&listener, &permits, &cancel).await {
        tracker.spawn(connection(app.clone(), stream, permit));
    }
    drop(app);
    tracker.close();
    // Each connection limits its own end; this timeout is the second safeguard.
    let _ended = timeout(SHUTDOWN_GRACE * 2, tracker.wait()).await;
}

fn start(
    control: Arc<dyn ControlPlane>,
    config: EngineConfig,
    tracker: &TaskTracker,
    cancel: &CancellationToken,
) -> Arc<App> {
    let (seen_tx, seen_rx) = watch::channel(EngineCheck::default());
    let recheck = Arc::new(Notify::new());
    let engine = Engine::new(config.socket, tracker.clone(), seen_rx, recheck.clone());
    tracker.spawn(engine_version::run(engine.clone(), seen_tx, recheck, cancel.clone()));
    Arc::new(App {
        control,
        engine,
        swarmnet_version: config.swarmnet_version,
        remote_containers: config.remote_containers,
        network_creation: Mutex::new(()),
        web_ui_cache: WebUiCache::default(),
        exposed_ports: Default::default(),
        trace_lock: Mutex::new(()),
        task_streams: Arc::new(Semaphore::new(TASK_STREAMS_PER_MANAGER_MAX)),
        execs: ExecRecords::new(config.exec_records, cancel.clone()),
        large_bodies: Arc::new(Semaphore::new(LARGE_BODIES_MAX)),
        outputs: AttachedOutputs::default(),
        tracker: tracker.clone(),
        cancel: cancel.clone(),
    })
}

/// Returns the next connection; waits while too many connections are open. `None` once cancelled.
async fn next(
    listener: &UnixListener,
    permits: &Arc<Semaphore>,
    cancel: &CancellationToken,
) -> Option<(UnixStream, OwnedSemaphorePermit)> {
    loop {
        let accepted = async {
            let permit = permits.clone().acquire_owned().await.ok()?;
            Some((listener.accept().await, permit))
        };
        let accepted = tokio::select! {
            () = cancel.cancelled() => return None,
            accepted = accepted => accepted?,
        };
        match accepted {
            (Ok((stream, _)), permit) => return Some((stream, permit)),
            (Err(error), _) => {
                tracing::warn!(%error, "cannot accept an API connection; trying again shortly");
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

async fn connection(app: Arc<App>, stream: UnixStream, _permit: OwnedSemaphorePermit) {
    let cancel = app.cancel.clone();
    let client = ClientProcess::of_stream(&stream);
    // Before the wait for the first bytes, whose length the caller decides.
    let caller = Arc::new(Caller::of_stream(&stream));
    let Some(Ok(stream)) = cancel.run_until_cancelled(client_stream::open(stream)).await else {
        return;
    };
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(client);
        answer(app.clone(), caller.clone(), request)
    });
    let connection = http1::Builder::new()
        // As with dockerd, a connection may be idle for ever: clients keep a connection for the
        // next request, and a request fails if the connection is closed at that moment.
        .header_read_timeout(None)
        .max_buf_size(HEAD_BYTES_MAX)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    let mut connection = pin!(connection);
    // A client may end the connection in any way.
    tokio::select! {
        _ended = connection.as_mut() => return,
        () = cancel.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    let _ended = timeout(SHUTDOWN_GRACE, connection).await;
}

async fn answer(
    app: Arc<App>,
    caller: Arc<Caller>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    app.engine.wait_for_facts().await;
    let announced = app.announced();
    let mut response = match router::route(app.clone(), caller, announced, request).await {
        Ok(response) => response,
        Err(error) => reply::error(&error),
    };
    reply::identify(response.headers_mut(), announced, &app.swarmnet_version);
    Ok(response)
}
