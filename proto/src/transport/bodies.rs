//! Limits for request bodies: message size by method, bytes under way by caller, and the time until
//! a message must be complete.
//!
//! tonic reserves memory for a whole message as soon as the length is announced. So the announced
//! length counts, from the message's head until the call is answered; in a stream, until the
//! message is complete.

use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use swarmnet_model::limits::{
    LOG_MESSAGE_BYTES_MAX, NODE_MESSAGE_BYTES_MAX, REPORT_BYTES_MAX, RPC_MESSAGE_BYTES_MAX,
    SHORT_MESSAGE_BYTES_MAX,
};
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tower::Layer;

use super::shares::{Bounds, Caller, HeldShare, Ranks, Shares};
use super::unauthenticated::source;
use super::{PeerAddr, PeerIdentity, TlsContext};

/// Bytes of unfinished calls. The share of a worker covers two of its longest reports; a manager
/// has a few Raft messages, the longest of all, under way to each other manager.
const RANKS: Ranks = Ranks {
    unauthenticated: Bounds { each: 32 << 20, all: 128 << 20 },
    worker: Bounds { each: if cfg!(test) { 1 << 20 } else { 32 << 20 }, all: 512 << 20 },
    manager: Bounds { each: 256 << 20, all: 1 << 30 },
};
/// Time for a message of any length to arrive, in addition to the time for the missing bytes. Short
/// in tests, which wait for the timeout.
const ARRIVAL: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 30 });
/// Slowest link that is of use to a node.
const BYTES_PER_SECOND_MIN: usize = 64 << 10;
/// Bytes before each message: the compression flag and the length (gRPC over HTTP/2).
const HEAD_BYTES: usize = 5;

/// Rules for the messages of a gRPC method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Method {
    longest: usize,
    /// True if the caller may send messages without end.
    is_stream: bool,
}

impl Method {
    fn of(path: &str) -> Self {
        let once = |longest| Self { longest, is_stream: false };
        let stream = |longest| Self { longest, is_stream: true };
        match path.strip_prefix("/swarmnet.v1.").unwrap_or_default() {
            "Raft/Replicate" => stream(RPC_MESSAGE_BYTES_MAX),
            "Logs/Publish" => stream(LOG_MESSAGE_BYTES_MAX),
            "Relay/Carry" => stream(SHORT_MESSAGE_BYTES_MAX),
            "Dispatcher/Report" => once(REPORT_BYTES_MAX),
            "Dispatcher/Session"
            | "Dispatcher/Describe"
            | "Dispatcher/Attach"
            | "Dispatcher/Probed" => once(NODE_MESSAGE_BYTES_MAX),
            name if name.starts_with("Raft/") || name.starts_with("Control/") => {
                once(RPC_MESSAGE_BYTES_MAX)
            }
            _ => once(SHORT_MESSAGE_BYTES_MAX),
        }
    }
}

/// Layer that puts the limits around the services.
#[derive(Clone)]
pub(super) struct Bodies {
    tls: TlsContext,
    shares: Arc<Shares>,
}

impl Bodies {
    pub(super) fn new(tls: TlsContext) -> Self {
        Self { tls, shares: Arc::default() }
    }

    fn account(&self, request: &http::Request<Body>) -> Arc<Account> {
        let identity = request.extensions().get::<PeerIdentity>();
        let role = identity.and_then(|peer| self.tls.role_of(peer));
        let addr = request.extensions().get::<PeerAddr>();
        let unauthenticated = || {
            let addr = addr.map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| source(peer.0.ip()));
            Caller::Unauthenticated(addr)
        };
        let node =
            identity.filter(|_| role.is_some()).map(|peer| Caller::Node(peer.node_id.clone()));
        Arc::new(Account {
            shares: Arc::clone(&self.shares),
            caller: node.unwrap_or_else(unauthenticated),
            bounds: RANKS.of(role),
            held: Mutex::default(),
        })
    }
}

impl<S> Layer<S> for Bodies {
    type Service = Bounded<S>;

    fn layer(&self, service: S) -> Bounded<S> {
        Bounded { service, bodies: self.clone() }
    }
}

/// Service with limited request bodies.
#[derive(Clone)]
pub(super) struct Bounded<S> {
    service: S,
    bodies: Bodies,
}

impl<S> Service<http::Request<Body>> for Bounded<S>
where
    S: Service<http::Request<Body>, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<S::Response, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (method, account) = (Method::of(request.uri().path()), self.bodies.account(&request));
        let held = Arc::clone(&account);
        let request = request.map(|body| Body::new(ArrivingBody::new(body, method, account)));
        let answer = self.service.call(request);
        Box::pin(async move {
            let answer = answer.await;
            drop(held);
            answer
        })
    }
}

/// Bytes of a call that count against the caller's share.
struct Account {
    shares: Arc<Shares>,
    caller: Caller,
    bounds: Bounds,
    held: Mutex<Option<HeldShare>>,
}

impl Account {
    /// Counts a message in place of the previous message.
    fn hold(&self, length: usize) -> Result<(), Status> {
        self.release();
        let part = self.shares.take(&self.caller, length, self.bounds).ok_or_else(|| {
            Status::resource_exhausted("too much data in pending requests: try again later")
        })?;
        *self.held.lock().unwrap_or_else(PoisonError::into_inner) = Some(part);
        Ok(())
    }

    fn release(&self) {
        drop(self.held.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}

/// Request body that is still arriving.
struct ArrivingBody {
    body: Body,
    method: Method,
    account: Arc<Account>,
    has_begun: bool,
    /// Head of the next message, as far as received.
    head: Vec<u8>,
    /// Missing bytes of the present message.
    missing: usize,
    /// Timeout, set while the service waits for the sender.
    late: Option<Pin<Box<Sleep>>>,
}

impl ArrivingBody {
    fn new(body: Body, method: Method, account: Arc<Account>) -> Self {
        let head = Vec::with_capacity(HEAD_BYTES);
        Self { body, method, account, has_begun: false, head, missing: 0, late: None }
    }

    fn count(&mut self, mut data: &[u8]) -> Result<(), Status> {
        while !data.is_empty() {
            if self.missing == 0 {
                let (head, rest) = data.split_at(data.len().min(HEAD_BYTES - self.head.len()));
                self.head.extend_from_slice(head);
                data = rest;
                if let [_, length @ ..] = self.head.as_slice()
                    && let Ok(length) = <[u8; 4]>::try_from(length)
                {
                    self.begin(u32::from_be_bytes(length) as usize)?;
                }
            } else {
                let arrived = data.len().min(self.missing);
                self.missing -= arrived;
                data = &data[arrived..];
            }
            if self.missing == 0 && self.head.is_empty() && self.method.is_stream {
                self.late = None;
                self.account.release();
            }
        }
        Ok(())
    }

    fn begin(&mut self, length: usize) -> Result<(), Status> {
        if self.has_begun && !self.method.is_stream {
            return Err(Status::invalid_argument("this call takes one message"));
        }
        let longest = self.method.longest;
        if length > longest {
            let text = format!("a message of {length} bytes; this call takes up to {longest}");
            return Err(Status::out_of_range(text));
        }
        self.account.hold(length)?;
        self.head.clear();
        (self.has_begun, self.missing, self.late) = (true, length, None);
        Ok(())
    }

    /// True if the service still waits for data of the sender; in a stream, only for the rest of a
    /// message.
    fn is_unfinished(&self) -> bool {
        !self.method.is_stream || self.missing > 0 || !self.head.is_empty()
    }
}

impl hyper::body::Body for ArrivingBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            let data = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref());
            let counted = data.map_or(Ok(()), |data| self.count(data));
            return Poll::Ready(counted.map_or_else(|status| Some(Err(status)), |()| frame));
        }
        if !self.is_unfinished() {
            return Poll::Pending;
        }
        let time = ARRIVAL + Duration::from_secs((self.missing / BYTES_PER_SECOND_MIN) as u64);
        let late = self.late.get_or_insert_with(|| Box::pin(sleep(time)));
        ready!(late.as_mut().poll(context));
        let text = "the message was not complete in time";
        Poll::Ready(Some(Err(Status::deadline_exceeded(text))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use hyper::body::Body as _;
    use swarmnet_model::NodeId;
    use tokio::sync::mpsc;

    use super::*;

    /// Request body with the frames that the test sends.
    struct Sent(mpsc::Receiver<Vec<u8>>);

    impl hyper::body::Body for Sent {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            self.0.poll_recv(context).map(|data| Some(Ok(Frame::data(data?.into()))))
        }
    }

    fn call(path: &str) -> (mpsc::Sender<Vec<u8>>, ArrivingBody, Arc<Account>) {
        let (sender, sent) = mpsc::channel(8);
        let account = Arc::new(Account {
            shares: Arc::default(),
            caller: Caller::Node(NodeId::from_text("w1")),
            bounds: RANKS.worker,
            held: Mutex::default(),
        });
        let method = Method::of(path);
        (sender, ArrivingBody::new(Body::new(Sent(sent)), method, Arc::clone(&account)), account)
    }

    fn held(account: &Account) -> usize {
        account.held.lock().unwrap().as_ref().map_or(0, HeldShare::amount)
    }

    async fn next(body: &mut ArrivingBody) -> Option<Result<usize, tonic::Code>> {
        let frame = poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await?;
        Some(frame.map(|frame| frame.data_ref().unwrap().len()).map_err(|status| status.code()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_may_pause_between_messages_and_not_within_one() {
        let (sender, mut body, account) = call("/swarmnet.v1.Logs/Publish");
        // The end of a message and half of the next head come together.
        sender.try_send(vec![0, 0, 0, 0, 3, 7]).unwrap();
        sender.try_send(vec![7, 7, 0, 0]).unwrap();
        assert_eq!(next(&mut body).await, Some(Ok(6)));
        assert_eq!(held(&account), 3);
        assert_eq!(next(&mut body).await, Some(Ok(4)));
        assert_eq!(held(&account), 0);
        sender.try_send(vec![0, 0, 1, 7]).unwrap();
        assert_eq!(next(&mut body).await, Some(Ok(4)));
        let day = Duration::from_secs(86_400);
        assert!(tokio::time::timeout(day, next(&mut body)).await.is_err(), "it may stay open");
        sender.try_send(vec![0, 0, 0, 0, 2, 7]).unwrap();
        assert_eq!(next(&mut body).await, Some(Ok(6)));
        assert_eq!(next(&mut body).await, Some(Err(tonic::Code::DeadlineExceeded)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_single_message_counts_until_the_answer_and_its_call_must_end() {
        let (sender, mut body, account) = call("/swarmnet.v1.Dispatcher/Heartbeat");
        sender.try_send(vec![0, 0, 0, 0, 1, 7]).unwrap();
        assert_eq!(next(&mut body).await, Some(Ok(6)));
        assert_eq!(next(&mut body).await, Some(Err(tonic::Code::DeadlineExceeded)));
        sender.try_send(vec![0, 0, 0, 0, 1, 7]).unwrap();
        assert_eq!(next(&mut body).await, Some(Err(tonic::Code::InvalidArgument)));
        drop(body);
        assert_eq!(held(&account), 1);
    }

    #[tokio::test]
    async fn a_long_message_is_refused_by_its_head() {
        let head = vec![0, 0, 1, 0, 1];
        for (path, code) in [
            ("/swarmnet.v1.Dispatcher/Heartbeat", Some(Err(tonic::Code::OutOfRange))),
            ("/swarmnet.v1.Dispatcher/Describe", Some(Ok(5))),
        ] {
            let (sender, mut body, _) = call(path);
            sender.try_send(head.clone()).unwrap();
            assert_eq!(next(&mut body).await, code, "{path}");
        }
    }
}
