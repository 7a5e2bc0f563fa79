//! HTTP server on the plugin socket: one POST per call, JSON in raw bodies.
//!
//! The engine sends an empty `Host`, no `Content-Type`, and for some calls no body; errors go back as
//! JSON with status 200. Each call has a connection of its own, and a call in progress is finished before the
//! server ends: the engine repeats a call that was cut, but without its body.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::{Value, json};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::wiring::plugin_error::PluginError;

/// Longest time for an answer to the engine, which itself has no deadline.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(25);
/// Longest request body in bytes; the longest requests carry a few dozen port mappings.
const BODY_MAX: usize = 1 << 20;
/// Longest wait for the head of a request, so that a silent connection does not delay the shutdown.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failed accept (out of descriptors), so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

/// Answers the calls of the network plugin protocol.
pub trait Driver: Send + Sync + 'static {
    /// Answers one call.
    ///
    /// # Errors
    /// `PluginError`, whose text the engine shows.
    fn call(
        &self,
        path: &str,
        body: &[u8],
    ) -> impl Future<Output = Result<Value, PluginError>> + Send;
}

/// Serves connections until `stop`, then finishes the calls in progress.
pub async fn run<D: Driver>(listener: UnixListener, driver: Arc<D>, stop: CancellationToken) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match stop.run_until_cancelled(listener.accept()).await {
            None => break,
            Some(Ok((stream, _))) => {
                connections.spawn(serve(stream, Arc::clone(&driver)));
            }
            Some(Err(error)) => {
                tracing::warn!(
                    %error,
                    "cannot accept the engine's connection to the network plugin; trying again \
                     shortly"
                );
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    while connections.join_next().await.is_some() {}
}

async fn serve<D: Driver>(stream: UnixStream, driver: Arc<D>) {
    let service = service_fn(move |request| answer(request, Arc::clone(&driver)));
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = served.await {
        tracing::debug!(%error, "a plugin connection ended early");
    }
}

async fn answer<D: Driver>(
    request: Request<Incoming>,
    driver: Arc<D>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let path = request.uri().path().to_owned();
    let call = async {
        let body = Limited::new(request.into_body(), BODY_MAX).collect().await;
        let body = body.map_err(|_| PluginError::Body)?.to_bytes();
        driver.call(&path, &body).await
    };
    let answer = bounded(call).await.unwrap_or_else(|error| {
        tracing::warn!(
            call = %path,
            %error,
            "a call to the network plugin failed; the engine receives the error"
        );
        let key = if path.starts_with("/IpamDriver.") { "Error" } else { "Err" };
        json!({ key: error.to_string() })
    });
    let mut response = Response::new(Full::new(Bytes::from(answer.to_string())));
    let json = "application/vnd.docker.plugins.v1.2+json";
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static(json));
    Ok(response)
}

async fn bounded(
    call: impl Future<Output = Result<Value, PluginError>>,
) -> Result<Value, PluginError> {
    tokio::time::timeout(CALL_TIMEOUT, call).await.unwrap_or(Err(PluginError::Timeout))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::sync::Notify;

    use super::*;

    /// Answers when told to, and says that a call has come.
    #[derive(Default)]
    struct Slow {
        called: Notify,
        go: Notify,
    }

    impl Driver for Slow {
        async fn call(&self, _path: &str, body: &[u8]) -> Result<Value, PluginError> {
            self.called.notify_one();
            self.go.notified().await;
            Ok(json!({ "bytes": body.len() }))
        }
    }

    #[tokio::test]
    async fn a_call_in_progress_is_finished_when_the_server_ends() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("plugin.sock");
        let (slow, stop) = (Arc::new(Slow::default()), CancellationToken::new());
        let listener = UnixListener::bind(&path).unwrap();
        let mut server = JoinSet::new();
        server.spawn(run(listener, Arc::clone(&slow), stop.clone()));
        let mut engine = UnixStream::connect(&path).await.unwrap();
        let request = "POST /NetworkDriver.Join HTTP/1.1\r\nHost: \r\nContent-Length: 2\r\n\r\n{}";
        engine.write_all(request.as_bytes()).await.unwrap();
        slow.called.notified().await;
        stop.cancel();
        slow.go.notify_one();
        let mut answer = String::new();
        engine.read_to_string(&mut answer).await.unwrap();
        assert!(
            answer.contains("connection: close") && answer.ends_with(r#"{"bytes":2}"#),
            "{answer}"
        );
        server.join_next().await.unwrap().unwrap();
    }
}
