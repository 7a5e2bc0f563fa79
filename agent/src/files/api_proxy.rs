//! HTTP server at the API socket of a task. It passes only path and query on, and only to a manager.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::iter;
use futures::{StreamExt as _, TryStreamExt as _};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use swarmnet_model::TaskId;
use swarmnet_model::limits::{API_CONNECTIONS_PER_TASK_MAX, RPC_MESSAGE_BYTES_MAX};
use swarmnet_proto::v1::task_api_client::TaskApiClient;
use swarmnet_proto::v1::{TaskApiPiece, TaskApiRequest};
use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_io_timeout::TimeoutWriter;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::managers::KnownManagers;

/// Bytes of a request's line and headers; a filter with 500 services fits.
const HEAD_BYTES_MAX: usize = 32 << 10;
const TRY_AGAIN: Duration = Duration::from_millis(500);
/// Longest time in which a client reads nothing of an answer, whose pieces take memory here and on the manager.
const READER_DEADLINE: Duration = Duration::from_secs(20);

type Body = UnsyncBoxBody<Bytes, Status>;
type Response = hyper::Response<Body>;

struct Proxy {
    task: TaskId,
    managers: Arc<KnownManagers>,
    /// Manager in use. Each task has its own connection, so that a slow reader holds up no other.
    manager: Mutex<Option<(String, Channel)>>,
}

/// Serves until dropped.
pub(super) async fn serve(listener: UnixListener, task: TaskId, managers: Arc<KnownManagers>) {
    let (proxy, mut connections) =
        (Arc::new(Proxy { task, managers, manager: Mutex::default() }), JoinSet::new());
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(TRY_AGAIN).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        if connections.len() < API_CONNECTIONS_PER_TASK_MAX {
            let proxy = Arc::clone(&proxy);
            let service = service_fn(move |request| Arc::clone(&proxy).answer(request));
            let mut stream = TimeoutWriter::new(stream);
            stream.set_timeout(Some(READER_DEADLINE));
            let mut http = http1::Builder::new();
            http.header_read_timeout(None).max_buf_size(HEAD_BYTES_MAX).title_case_headers(true);
            connections.spawn(http.serve_connection(TokioIo::new(Box::pin(stream)), service));
        }
    }
}

impl Proxy {
    /// Tries the managers for as long as the client waits: after an error, Traefik would drop a service's routes.
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response, Infallible> {
        let target = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
        if !(request.method() == Method::GET
            || request.method() == Method::HEAD && target.ends_with("/_ping"))
        {
            return Ok(refusal(StatusCode::FORBIDDEN, "this socket is read-only"));
        }
        let mut failed = None;
        loop {
            if let Some((addr, channel)) = self.manager_after(failed.as_ref()) {
                match get(
                    channel,
                    TaskApiRequest { task_id: self.task.to_string(), target: target.clone() },
                )
                .await
                {
                    Ok(response) => return Ok(response),
                    Err(it) if it.code() == Code::PermissionDenied => {
                        return Ok(refusal(StatusCode::FORBIDDEN, it.message()));
                    }
                    Err(it) if it.code() == Code::OutOfRange => {
                        return Ok(refusal(StatusCode::URI_TOO_LONG, it.message()));
                    }
                    Err(status) => {
                        tracing::debug!(task = %self.task, addr, %status, "an API request is waiting for a manager")
                    }
                }
                failed = Some(addr);
            }
            sleep(TRY_AGAIN).await;
        }
    }

    /// Returns the manager in use, or the next one if that has failed.
    fn manager_after(&self, failed: Option<&String>) -> Option<(String, Channel)> {
        let mut manager = self.manager.lock().unwrap_or_else(PoisonError::into_inner);
        if manager.as_ref().is_none_or(|(addr, _)| Some(addr) == failed) {
            let all = self.managers.addresses();
            let next = all.iter().find(|it| Some(*it) > failed).or(all.first());
            *manager = next.map(|addr| (addr.clone(), (self.managers.connect)(addr)));
        }
        manager.clone()
    }
}

async fn get(channel: Channel, request: TaskApiRequest) -> Result<Response, Status> {
    let mut client = TaskApiClient::new(channel).max_decoding_message_size(RPC_MESSAGE_BYTES_MAX);
    let mut pieces = client.get(request).await?.into_inner();
    let TaskApiPiece { status, headers, body, is_last } =
        pieces.message().await?.ok_or_else(|| Status::unavailable("no answer"))?;
    let body = if is_last {
        // A stream that is dropped before its end counts as a reset.
        let _end = pieces.message().await;
        whole(body)
    } else {
        let all = iter([Ok(body)]).chain(pieces.map_ok(|it| it.body));
        StreamBody::new(all.map_ok(|it| Frame::data(it.into()))).boxed_unsync()
    };
    let head = hyper::Response::builder().status(u16::try_from(status).unwrap_or_default());
    let head = headers.into_iter().fold(head, |head, (name, value)| head.header(name, value));
    head.body(body).map_err(|error| Status::internal(error.to_string()))
}

fn whole(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).map_err(|never| match never {}).boxed_unsync()
}

fn refusal(status: StatusCode, message: &str) -> Response {
    let head = hyper::Response::builder().status(status).header("Content-Type", "application/json");
    head.body(whole(serde_json::json!({"message": message}).to_string()))
        .expect("the head is constant")
}
