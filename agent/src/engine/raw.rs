//! HTTP requests to the engine's socket, for calls that `bollard` does not support.

use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::Stream;
use futures::future::{Either, select};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{Connection, SendRequest, handshake};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;

use super::EngineError;

/// Most bytes of an error answer, normally a sentence.
const REFUSAL_BYTES_MAX: usize = 64 << 10;

/// Sends a JSON document and returns status and body. The caller sets the deadline.
///
/// # Errors
/// `Away` without a complete answer.
pub async fn post(
    socket: &Path,
    path: &str,
    document: &serde_json::Value,
) -> Result<(u16, Bytes), EngineError> {
    let request = Request::post(path)
        .header("Host", "docker")
        .header("Content-Type", "application/json")
        .body(Full::new(Bytes::from(document.to_string())))
        .expect("the headers are constants and the paths are ours");
    send(socket, request).await
}

/// Sends a GET request and returns status and body. The caller sets the deadline.
///
/// # Errors
/// `Away` without a complete answer.
pub async fn read(socket: &Path, path: &str) -> Result<(u16, Bytes), EngineError> {
    send(socket, get_request(path)).await
}

/// Sends a DELETE request and returns status and body. The caller sets the deadline.
///
/// # Errors
/// `Away` without a complete answer.
pub async fn delete(socket: &Path, path: &str) -> Result<(u16, Bytes), EngineError> {
    let mut request = get_request(path);
    *request.method_mut() = Method::DELETE;
    send(socket, request).await
}

pub(super) fn get_request(path: &str) -> Request<Full<Bytes>> {
    Request::get(path)
        .header("Host", "docker")
        .body(Full::default())
        .expect("the headers are constants and the paths are ours")
}

async fn send(socket: &Path, request: Request<Full<Bytes>>) -> Result<(u16, Bytes), EngineError> {
    exchange(socket, async move |mut sender| {
        let response = sender.send_request(request).await.map_err(away)?;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.map_err(away)?.to_bytes();
        Ok((status, body))
    })
    .await
}

/// Makes an HTTP exchange over a new connection.
///
/// # Errors
/// `Away` without a connection, and the errors of the exchange.
pub(super) async fn exchange<T>(
    socket: &Path,
    exchange: impl AsyncFnOnce(SendRequest<Full<Bytes>>) -> Result<T, EngineError>,
) -> Result<T, EngineError> {
    exchange_open(socket, exchange).await.map(|(answer, _)| answer)
}

/// Makes an HTTP exchange like [`exchange`], and returns the connection too, which a streamed body
/// needs; `None` if the engine has closed the connection.
async fn exchange_open<T>(
    socket: &Path,
    exchange: impl AsyncFnOnce(SendRequest<Full<Bytes>>) -> Result<T, EngineError>,
) -> Result<(T, Option<HttpConnection>), EngineError> {
    let stream = UnixStream::connect(socket).await.map_err(away)?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(away)?;
    // The connection must be polled while the exchange waits; an early end means that no answer
    // will come.
    match select(Box::pin(exchange(sender)), Box::pin(connection)).await {
        Either::Left((answer, connection)) => Ok((answer?, Some(connection))),
        Either::Right((ended, exchange)) => {
            ended.map_err(away)?;
            Ok((exchange.await?, None))
        }
    }
}

/// Sends a GET request and returns the status and the body as a stream. The caller sets the
/// deadline for the head of the answer.
///
/// # Errors
/// `Away` without an answer.
pub(super) async fn get(socket: &Path, path: &str) -> Result<(u16, ResponseStream), EngineError> {
    let request = get_request(path);
    let (response, connection) = exchange_open(socket, async move |mut sender| {
        sender.send_request(request).await.map_err(away)
    })
    .await?;
    let status = response.status().as_u16();
    Ok((status, ResponseStream { connection, response }))
}

type HttpConnection = Pin<Box<Connection<TokioIo<UnixStream>, Full<Bytes>>>>;

/// Streamed body of an answer, with its connection; dropping the value closes both.
pub(super) struct ResponseStream {
    connection: Option<HttpConnection>,
    response: Response<Incoming>,
}

impl ResponseStream {
    /// Returns the complete body of an error answer.
    ///
    /// # Errors
    /// `Away` if the body is incomplete or longer than `REFUSAL_BYTES_MAX`.
    pub(super) async fn refusal(self) -> Result<Bytes, EngineError> {
        let body = Limited::new(self.response.into_body(), REFUSAL_BYTES_MAX).collect();
        let Some(connection) = self.connection else {
            return body.await.map(|body| body.to_bytes()).map_err(away);
        };
        match select(Box::pin(body), connection).await {
            Either::Left((body, _)) => body.map(|body| body.to_bytes()).map_err(away),
            Either::Right((_, body)) => body.await.map(|body| body.to_bytes()).map_err(away),
        }
    }
}

impl Stream for ResponseStream {
    type Item = Result<Bytes, EngineError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(connection) = &mut self.connection
            && connection.as_mut().poll(cx).is_ready()
        {
            // A broken connection shows up as an error of the body.
            self.connection = None;
        }
        loop {
            let body = Pin::new(self.response.body_mut());
            return match std::task::ready!(body.poll_frame(cx)) {
                None => Poll::Ready(None),
                Some(Err(error)) => Poll::Ready(Some(Err(away(error)))),
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(bytes) => Poll::Ready(Some(Ok(bytes))),
                    // Trailers are ignored.
                    Err(_) => continue,
                },
            };
        }
    }
}

pub(super) fn away(error: impl std::fmt::Display) -> EngineError {
    EngineError::Away { reason: error.to_string() }
}
