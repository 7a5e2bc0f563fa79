//! Server-sent events of the web UI: state, faults and traffic, each at an interval of its
//! own.
//!
//! Events flow only while a leader confirms this manager's tables. The page marks its data as old when they stop.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::ready;
use futures::stream::{BoxStream, StreamExt, once, select_all, unfold};
use http::Response;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use serde::Serialize;
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::{CallError, Tables, Version};
use swarmnet_volumes::coordinator::listed;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

use super::state::{State, StateSource, state};
use super::{check, traffic};
use crate::app::{App, Exchange};
use crate::body::BoxError;
use crate::control_plane::RaftView;
use crate::error::ApiError;
use crate::reply::Answer;
use crate::swarmnet_routes::reports::{activity, node_usage};

const STATE_EVERY: Duration = Duration::from_secs(1);
/// Rounds after which an unchanged state is sent again, because the event also tells the leader and
/// the time.
const STATE_REPEAT_ROUNDS: u32 = 10;
/// Bytes of state events per second: a large state is sent less often.
const STATE_BYTES_PER_SECOND: usize = 1 << 20;
const TRAFFIC_EVERY: Duration = Duration::from_secs(2);
const REPORTS_EVERY: Duration = Duration::from_secs(10);
const HISTORY_ENTRIES_MAX: usize = 200;
/// Together, these two are shorter than `EVENT_SILENCE` in `stream.js`.
const CONFIRMATION_EVERY: Duration = Duration::from_secs(2);
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(4);

/// Streams events until the browser disconnects, or until one kind of event cannot be made any more.
pub(super) async fn stream(x: Exchange) -> Answer {
    // Without a leader, or on a worker, this error tells the browser the reason.
    let tables = confirmed_tables(&x.app).await?;
    let starts = [confirmations, checks, floating, flows, calls, reports, usage];
    let kinds = starts.map(|start| start(x.app.clone()));
    let kinds = [states(x.app.clone(), tables)].into_iter().chain(kinds);
    let events = select_all(kinds.map(with_end)).take_while(|event| ready(event.is_some()));
    let frames = events.map(|event| Ok::<_, BoxError>(Frame::data(event.unwrap_or_default())));
    let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Adds `None` after the last event. Each event is made in a task of its own: the body of a stalled reader is not
/// polled, and must hold no lock that other readers need.
fn with_end(events: BoxStream<'static, Bytes>) -> BoxStream<'static, Option<Bytes>> {
    let events = unfold(events, |events| async move {
        let mut making = JoinSet::new();
        making.spawn(StreamExt::into_future(events));
        let (event, rest) = making.join_next().await?.ok()?;
        Some((event?, rest))
    });
    events.map(Some).chain(once(ready(None))).boxed()
}

async fn confirmed_tables(app: &App) -> Result<Arc<Tables>, ApiError> {
    timeout(CONFIRMATION_TIMEOUT, app.tables()).await.map_err(|_| CallError::no_leader())?
}

/// Sends an event for each confirmation by the leader, and ends with the reason why one has failed.
fn confirmations(app: Arc<App>) -> BoxStream<'static, Bytes> {
    unfold(Some(app), |app: Option<Arc<App>>| async move {
        let app = app?;
        sleep(CONFIRMATION_EVERY).await;
        let confirmed = confirmed_tables(&app).await;
        Some(match confirmed {
            Ok(_) => (event("confirmed", &()), Some(app)),
            Err(error) => (event("unconfirmed", &error.message()), None),
        })
    })
    .boxed()
}

fn event(name: &str, data: &impl Serialize) -> Bytes {
    let data = serde_json::to_string(data).unwrap_or_default();
    format!("event: {name}\ndata: {data}\n\n").into()
}

fn states(app: Arc<App>, first: Arc<Tables>) -> BoxStream<'static, Bytes> {
    struct StateStream {
        app: Arc<App>,
        first: Option<Arc<Tables>>,
        version: Option<Version>,
        pause: Duration,
    }
    let stream_state = StateStream { app, first: Some(first), version: None, pause: STATE_EVERY };
    unfold(stream_state, |mut stream_state| async move {
        for round in 1..=STATE_REPEAT_ROUNDS {
            let tables = match stream_state.first.take() {
                Some(first) => first,
                None => {
                    sleep(stream_state.pause).await;
                    stream_state.app.control.known_tables()?
                }
            };
            if stream_state.version != Some(tables.version) || round == STATE_REPEAT_ROUNDS {
                stream_state.version = Some(tables.version);
                let event = state_event(&stream_state.app, tables).await;
                // A large swarm changes all the time, and the web UI must not take up the manager's
                // time.
                let parts = u32::try_from(event.len() / STATE_BYTES_PER_SECOND).unwrap_or(u32::MAX);
                stream_state.pause = STATE_EVERY * parts.max(1);
                return Some((event, stream_state));
            }
        }
        None
    })
    .boxed()
}

/// Returns the state event; browsers that ask at the same time share the event.
async fn state_event(app: &Arc<App>, tables: Arc<Tables>) -> Bytes {
    let mut last = app.web_ui_cache.state.lock().await;
    if let Some((made_at, version, event)) = last.as_ref()
        && *version == tables.version
        && made_at.elapsed() < STATE_EVERY
    {
        return event.clone();
    }
    let (version, made_at) = (tables.version, Instant::now());
    let state = present_state(app, tables).await;
    let event = event("state", &state);
    *last = Some((made_at, version, event.clone()));
    event
}

/// Returns the swarm's state as this manager sees it.
pub(crate) async fn present_state(app: &Arc<App>, tables: Arc<Tables>) -> Option<State> {
    let raft: RaftView = app.control.raft_view().await;
    let app = Arc::clone(app);
    // On a thread of its own: a hundred thousand tasks take a while.
    let made = spawn_blocking(move || {
        let node = app.control.local_node().node_id;
        let (now, version) = (app.control.now(), app.swarmnet_version.as_str());
        state(&tables, &raft, &StateSource { node: node.as_ref(), now, version })
    });
    made.await.ok()
}

fn checks(app: Arc<App>) -> BoxStream<'static, Bytes> {
    check::results(app).map(|result| event("check", &result)).boxed()
}

/// Sends the floating addresses at first, and then whenever they change.
fn floating(app: Arc<App>) -> BoxStream<'static, Bytes> {
    unfold((app, None), |(app, sent)| async move {
        loop {
            sleep(STATE_EVERY).await;
            let addresses = app.control.query(Question::Floating).await.ok();
            if addresses.is_some() && addresses != sent {
                return Some((event("floating", &addresses), (app, addresses)));
            }
        }
    })
    .boxed()
}

/// Sends the calls that policies have denied or audited lately, and the open connections.
fn calls(app: Arc<App>) -> BoxStream<'static, Bytes> {
    unfold(app, |app| async move {
        sleep(TRAFFIC_EVERY).await;
        let tables = app.control.known_tables()?;
        let (denied, open) =
            tokio::join!(traffic::denied(&app, &tables), traffic::open(&app, &tables));
        Some(([event("denied", &denied), event("connections", &open)].concat().into(), app))
    })
    .boxed()
}

fn flows(app: Arc<App>) -> BoxStream<'static, Bytes> {
    unfold(app, |app| async move {
        sleep(TRAFFIC_EVERY).await;
        let tables = app.control.known_tables()?;
        let rates = traffic::latest(&app, &tables).await;
        Some((event("traffic", &*rates), app))
    })
    .boxed()
}

/// Sends the CPU, memory and disk of each node; all browsers share one measurement.
fn usage(app: Arc<App>) -> BoxStream<'static, Bytes> {
    unfold((app, Duration::ZERO), |(app, pause)| async move {
        sleep(pause).await;
        let tables = app.control.known_tables()?;
        let mut last = app.web_ui_cache.usage.lock().await;
        if last.as_ref().is_none_or(|(measured_at, _)| measured_at.elapsed() >= REPORTS_EVERY) {
            *last = Some((Instant::now(), event("usage", &node_usage(&app, &tables).await)));
        }
        let (_, event) = last.clone()?;
        drop(last);
        Some((event, (app, REPORTS_EVERY)))
    })
    .boxed()
}

/// Sends jobs, volumes and the history.
fn reports(app: Arc<App>) -> BoxStream<'static, Bytes> {
    unfold((app, Duration::ZERO), |(app, pause)| async move {
        sleep(pause).await;
        let tables = app.control.known_tables()?;
        let activity = activity(&app, &tables).await;
        let mut history = activity.history(app.control.now(), Duration::MAX);
        history.reverse();
        history.truncate(HISTORY_ENTRIES_MAX);
        let events = [
            event("jobs", &activity.jobs(&tables)),
            event("volumes", &listed(&tables)),
            event("history", &history),
        ];
        Some((events.concat().into(), (app, REPORTS_EVERY)))
    })
    .boxed()
}
