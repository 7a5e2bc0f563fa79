//! Access to the web UI for users without the API socket: with a password, and to the web UI
//! only.
//!
//! Access to the API socket is root access to this node, so only `GET /ui/…` passes.

use std::convert::Infallible;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::header::{AUTHORIZATION, HOST, HeaderValue, WWW_AUTHENTICATE};
use http::{Method, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use subtle::ConstantTimeEq as _;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use super::to_page;
use super::wrong_passwords::{Attempt, WrongPasswords};
use crate::body::{self, Body};
use crate::engine::exchange;
use crate::error::ApiError;
use crate::limits::{HEAD_BYTES_MAX, REQUEST_ARRIVAL};
use crate::passthrough::relay;
use crate::path::Path;
use crate::reply::{self, Answer};

/// Delay after a wrong password, against guessing.
const WRONG_PASSWORD_DELAY: Duration = Duration::from_secs(1);
/// Most open requests of an HTTP/2 connection, which all tabs of a browser share. A tab has two. Each takes a
/// connection to the API socket, so all clients together must stay well below its limit.
const STREAMS_MAX: u32 = 32;

/// Checks passwords, and passes requests for the web UI on to the API socket.
pub struct WebUiGate {
    /// Password of the web UI. Browsers ask for a user name as well; any name will do.
    password: String,
    /// Path of this node's API socket.
    api_socket: PathBuf,
    wrong_passwords: Mutex<WrongPasswords>,
    hasher: RandomState,
}

impl WebUiGate {
    pub fn new(password: String, api_socket: PathBuf) -> Self {
        Self { password, api_socket, wrong_passwords: Mutex::default(), hasher: RandomState::new() }
    }

    /// Serves an HTTP/1.1 connection until the client disconnects.
    pub async fn serve(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        client: IpAddr,
    ) {
        let answer = service_fn(move |request| Arc::clone(&self).answer(request, client));
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(REQUEST_ARRIVAL)
            .max_buf_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), answer);
        // A client may end the connection in any way.
        let _ended = connection.await;
    }

    /// Serves an HTTP/2 connection until the client disconnects. With HTTP/1.1, a browser has at most six open
    /// requests, which the events and logs of three tabs use up.
    pub async fn serve_http2(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        client: IpAddr,
    ) {
        let answer = service_fn(move |request| Arc::clone(&self).answer(request, client));
        let connection = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(REQUEST_ARRIVAL)
            .max_concurrent_streams(STREAMS_MAX)
            .serve_connection(TokioIo::new(stream), answer);
        // A client may end the connection in any way.
        let _ended = connection.await;
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        client: IpAddr,
    ) -> Result<Response<Body>, Infallible> {
        let is_right = self.knows(&request);
        let wrong = (!is_right).then(|| self.hasher.hash_one(request.headers().get(AUTHORIZATION)));
        let has_password = request.headers().contains_key(AUTHORIZATION);
        let answer = match has_password.then(|| self.count(client, wrong)) {
            None => ask_for_password(),
            Some(Attempt::Right) => self.pass(&request).await,
            Some(Attempt::LockedOut) => Err(ApiError::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too many wrong passwords; try again in a minute",
            )),
            Some(attempt @ (Attempt::Wrong | Attempt::WrongAgain)) => {
                // Repetitions have no limit, so they would flood the log.
                if attempt == Attempt::Wrong {
                    tracing::warn!(%client, "wrong password for the web UI; the request is refused");
                }
                sleep(WRONG_PASSWORD_DELAY).await;
                ask_for_password()
            }
        };
        Ok(answer.unwrap_or_else(|error| reply::error(&error)))
    }

    fn count(&self, client: IpAddr, wrong: Option<u64>) -> Attempt {
        let mut attempts = self.wrong_passwords.lock().unwrap_or_else(PoisonError::into_inner);
        attempts.count(client, wrong, Instant::now())
    }

    fn knows(&self, request: &Request<Incoming>) -> bool {
        let given = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        let basic = given.and_then(|text| text.strip_prefix("Basic "));
        let decoded = basic.and_then(|text| BASE64_STANDARD.decode(text.trim()).ok());
        let Some(decoded) = decoded else { return false };
        let password = decoded.iter().position(|byte| *byte == b':').map(|at| &decoded[at + 1..]);
        password.is_some_and(|password| password.ct_eq(self.password.as_bytes()).into())
    }

    async fn pass(&self, request: &Request<Incoming>) -> Answer {
        let path = Path::parse(request.uri().path());
        match path.segments().as_slice() {
            [""] => return to_page(),
            ["ui", ..] if request.method() == Method::GET && !path.is_ambiguous() => {}
            _ => return Err(ApiError::page_not_found()),
        }
        let away = |error: &dyn std::error::Error| ApiError::unavailable(error.to_string());
        let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
        let mut inner = Request::new(body::empty());
        *inner.uri_mut() = format!("{}{query}", path.rest).parse().map_err(|error| away(&error))?;
        inner.headers_mut().insert(HOST, HeaderValue::from_static("docker"));
        let stream = UnixStream::connect(&self.api_socket).await.map_err(|error| away(&error))?;
        let answer = exchange(stream, inner, &TaskTracker::new()).await;
        let answer = answer.map_err(|error| away(&error))?;
        Ok(relay(answer.response, answer.connection))
    }
}

fn ask_for_password() -> Answer {
    let mut response = reply::empty(StatusCode::UNAUTHORIZED)?;
    let realm = HeaderValue::from_static("Basic realm=\"swarmnet\", charset=\"UTF-8\"");
    response.headers_mut().insert(WWW_AUTHENTICATE, realm);
    Ok(response)
}
