//! Keeps the last events, and sends new events to listeners.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::{Stream, StreamExt};
use swarmnet_model::Timestamp;
use swarmnet_model::diagnostics::event::Event;
use swarmnet_model::limits::{EVENTS_KEPT_MAX, EVENTS_QUEUED_MAX};
use tokio::sync::broadcast;
use tokio::time::{MissedTickBehavior, interval};
use tokio_stream::wrappers::BroadcastStream;
use tokio_util::sync::CancellationToken;

use super::difference::{ClusterState, events};
use crate::raft::RaftGroup;
use crate::store::Store;

/// Interval for reading the Raft state; changes of the tables arrive by themselves.
const RAFT_INTERVAL: Duration = Duration::from_millis(500);

/// Events for a listener; the stream ends when this manager stops.
pub type EventStream = std::pin::Pin<Box<dyn Stream<Item = Event> + Send>>;

/// Events since this manager started, up to a limit.
#[derive(Clone)]
pub struct Feed(Arc<Mutex<EventHistory>>);

struct EventHistory {
    last: VecDeque<Event>,
    /// `None` once this manager stops.
    next: Option<broadcast::Sender<Event>>,
}

impl Default for Feed {
    fn default() -> Self {
        let next = Some(broadcast::Sender::new(EVENTS_QUEUED_MAX));
        Self(Arc::new(Mutex::new(EventHistory { last: VecDeque::new(), next })))
    }
}

impl Feed {
    /// Returns the kept events from `since` on (none without a time), and a stream of new events.
    pub fn listen(&self, since: Option<Timestamp>) -> (Vec<Event>, EventStream) {
        let kept = self.kept();
        let wanted = |event: &&Event| since.is_some_and(|since| event.time >= since);
        let last = kept.last.iter().filter(wanted).cloned().collect();
        let next = match &kept.next {
            Some(next) => BroadcastStream::new(next.subscribe()).boxed(),
            None => futures::stream::empty().boxed(),
        };
        // A slow listener skips the events that it has missed.
        let next = next.filter_map(|event| std::future::ready(event.ok()));
        (last, Box::pin(next))
    }

    fn add(&self, events: Vec<Event>) {
        let mut kept = self.kept();
        for event in events {
            if let Some(next) = &kept.next {
                // An error only means that the channel has no listener.
                let _nobody = next.send(event.clone());
            }
            kept.last.push_back(event);
            if kept.last.len() > EVENTS_KEPT_MAX {
                kept.last.pop_front();
            }
        }
    }

    fn kept(&self) -> MutexGuard<'_, EventHistory> {
        // No operation under the lock can panic half way.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Watches the cluster's state until cancelled; then every listener's stream ends.
pub async fn run(feed: Feed, group: Arc<RaftGroup>, store: Store, stop: CancellationToken) {
    let mut tables = store.watch();
    let state_of = |tables| ClusterState { tables, raft: group.view() };
    // A separate statement: the borrow is a lock.
    let first = tables.borrow_and_update().clone();
    let mut before = state_of(first);
    let mut ticks = interval(RAFT_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let raft_may_differ = async {
            ticks.tick().await;
            if group.view() == before.raft {
                group.await_other_members().await;
            }
        };
        let open = tokio::select! {
            () = stop.cancelled() => false,
            changed = tables.changed() => changed.is_ok(),
            () = raft_may_differ => true,
        };
        if !open {
            break;
        }
        let newest = tables.borrow_and_update().clone();
        let after = state_of(newest);
        // Objects in the first known state of the cluster are not new.
        if before.tables.cluster.is_some() {
            feed.add(events(&before, &after, store.now()));
        }
        before = after;
    }
    feed.kept().next = None;
}
