//! `GET /events`: events of this node's engine, and on a manager also events of the cluster.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures::stream::{Stream, StreamExt, iter, select, unfold};
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use swarmnet_model::Timestamp;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;

use crate::app::{App, Exchange};
use crate::body::{self, Body, BoxError};
use crate::control_plane::SwarmEvents;
use crate::engine::EngineAnswer;
use crate::error::ApiError;
use crate::event::filter::EventFilter;
use crate::event::form::EventFormat;
use crate::event::local::{LocalEvents, for_engine};
use crate::event::swarm;
use crate::limits::EVENT_BYTES_MAX;
use crate::passthrough::relay;
use crate::path::encode;
use crate::reply::Answer;

pub(crate) async fn stream(x: Exchange) -> Answer {
    let wanted = Arc::new(EventFilter::read(&x.query)?);
    let answer = ask_engine(&x, &wanted).await?;
    if !answer.response.status().is_success() {
        return Ok(relay(answer.response, answer.connection));
    }
    let incoming = answer.response.into_body();
    // The answer ends with the engine's stream, so that the client reconnects after a restart of the engine.
    let engine_ended = CancellationToken::new();
    let local = local_events(EventReader {
        incoming,
        _connection: answer.connection,
        _end: engine_ended.clone().drop_guard(),
        rest: BytesMut::new(),
        events: LocalEvents::default(),
        app: x.app.clone(),
        wanted: Arc::clone(&wanted),
    });
    let mut events = x.app.control.events(wanted.since);
    events.next = events.next.take_until(engine_ended.cancelled_owned()).boxed();
    let swarm = swarm_events(events, x.app.control.now(), &wanted);
    let lines = select(local, swarm.map(|line| Ok(line.into())));
    let form = EventFormat::choose(x.request.headers(), x.version);
    let begun = move |line: Bytes| match form.begin {
        [] => line,
        begin => [begin, &line].concat().into(),
    };
    let frames = lines.map(move |line| line.map(|line| Frame::data(begun(line))));
    let mut response: Response<Body> = Response::new(StreamBody::new(frames).boxed_unsync());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(form.content_type));
    Ok(response)
}

async fn ask_engine(x: &Exchange, wanted: &EventFilter) -> Result<EngineAnswer, ApiError> {
    let version = x.app.engine.version_for(x.version);
    let filters = encode(&for_engine(&wanted.filters));
    let (since, until) = (encode(x.query.get("since")), encode(x.query.get("until")));
    let path = format!("/v{version}/events?since={since}&until={until}&filters={filters}");
    let request = Request::get(path)
        .body(body::empty())
        .map_err(|error| ApiError::bad_request(format!("invalid path: {error}")))?;
    x.app.engine.send(request).await
}

/// Reader of the engine's event stream.
struct EventReader {
    incoming: Incoming,
    /// Connection to the engine, which ends together with the reader.
    _connection: AbortOnDropHandle<()>,
    /// Signals the end of the reader.
    _end: DropGuard,
    rest: BytesMut,
    events: LocalEvents,
    app: Arc<App>,
    wanted: Arc<EventFilter>,
}

fn local_events(reading: EventReader) -> impl Stream<Item = Result<Bytes, BoxError>> + Send {
    unfold(reading, |mut reading| async move {
        let line = reading.next().await?;
        Some((line, reading))
    })
}

impl EventReader {
    async fn next(&mut self) -> Option<Result<Bytes, BoxError>> {
        loop {
            if let Some(line) = self.line() {
                let local = self.app.control.local_networks();
                if let Some(told) = self.events.line(&line, &self.wanted, &local) {
                    return Some(Ok(told.into()));
                }
                continue;
            }
            if self.rest.len() > EVENT_BYTES_MAX {
                return Some(Err("the engine's event is too long".into()));
            }
            match self.incoming.frame().await? {
                Ok(frame) => {
                    if let Ok(bytes) = frame.into_data() {
                        self.rest.extend_from_slice(&bytes);
                    }
                }
                Err(error) => return Some(Err(error.into())),
            }
        }
    }

    /// Returns the next whole line.
    fn line(&mut self) -> Option<Bytes> {
        let end = self.rest.iter().position(|byte| *byte == b'\n')?;
        let line = self.rest.copy_to_bytes(end + 1);
        Some(line)
    }
}

/// Returns the cluster's events: past events at once, then new events until the requested time.
pub(crate) fn swarm_events(
    events: SwarmEvents,
    now: Timestamp,
    wanted: &Arc<EventFilter>,
) -> impl Stream<Item = Vec<u8>> + Send + use<> {
    let left = wanted.until.map(|until| until.since(now));
    let next = events.next.take_until(passed(left));
    let wanted = Arc::clone(wanted);
    iter(events.past).chain(next).filter_map(move |event| {
        let in_time = wanted.until.is_none_or(|until| event.time <= until);
        let line = if in_time { swarm::line(&event, &wanted) } else { None };
        std::future::ready(line)
    })
}

async fn passed(left: Option<Duration>) {
    match left {
        Some(left) => sleep(left).await,
        None => std::future::pending().await,
    }
}
