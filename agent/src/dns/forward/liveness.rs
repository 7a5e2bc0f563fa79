//! Tells an upstream that is down from one that is slow for some names.
//!
//! An upstream that leaves a question unanswered gets a probe. It is down if it replies neither to
//! the probe nor to any other query, and up again with its first reply.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::exchange;
use super::question::{Content, Destination};
use crate::dns::message::NS;

/// Time without a reply to the probe after which an upstream is down.
const DOWN_AFTER: Duration = Duration::from_secs(2);
/// Time after which a probe starts again with a new socket.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause after a probe that could not be delivered.
const PROBE_PAUSE: Duration = Duration::from_secs(1);
/// Time without questions for an upstream after which it is no longer probed.
const FORGET_AFTER: Duration = Duration::from_secs(600);
/// Most upstreams that are probed at a time; each takes a socket. Further ones of containers count
/// as up.
const SUSPECTS_MAX: usize = 1_024;
/// Time for which a late reply is awaited, and the most questions that wait for one.
const LATE_REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const LATE_QUESTIONS_MAX: usize = 256;

/// Upstreams that have stopped replying.
#[derive(Debug, Default)]
pub(super) struct Liveness {
    suspects: Mutex<BTreeMap<Destination, Suspect>>,
    outages: watch::Sender<()>,
    probes: TaskTracker,
    late_questions: TaskTracker,
}

#[derive(Debug)]
struct Suspect {
    is_down: bool,
    needed_at: Instant,
    _probe: AbortOnDropHandle<()>,
}

impl Liveness {
    /// Returns whether the upstream is down, and notes that it is still in use.
    pub(super) fn is_down(&self, destination: &Destination) -> bool {
        let mut suspects = self.suspects();
        let Some(suspect) = suspects.get_mut(destination) else { return false };
        suspect.needed_at = Instant::now();
        suspect.is_down
    }

    /// Returns a channel that changes whenever an upstream goes down.
    pub(super) fn outages(&self) -> watch::Receiver<()> {
        self.outages.subscribe()
    }

    pub(super) fn note_reply(&self, destination: &Destination) {
        self.suspects().remove(destination);
    }

    /// Lets the queries of an answered question continue for a short time, to note their replies.
    pub(super) fn await_late_replies(&self, queries: impl Future<Output = ()> + Send + 'static) {
        if self.late_questions.len() < LATE_QUESTIONS_MAX {
            self.late_questions.spawn(timeout(LATE_REPLY_TIMEOUT, queries));
        }
    }

    /// Starts to probe an upstream, unless that is under way.
    pub(super) fn note_silence(self: &Arc<Self>, destination: &Destination) {
        let mut suspects = self.suspects();
        let is_full = destination.route.sandbox.is_some() && suspects.len() >= SUSPECTS_MAX;
        if is_full || suspects.contains_key(destination) {
            return;
        }
        // A weak reference, because the task belongs to this value.
        let probe = self.probes.spawn(observe(Arc::downgrade(self), destination.clone()));
        let suspect = Suspect {
            is_down: false,
            needed_at: Instant::now(),
            _probe: AbortOnDropHandle::new(probe),
        };
        suspects.insert(destination.clone(), suspect);
    }

    /// Marks a suspect as down; returns whether questions have needed it recently.
    fn mark_down(&self, destination: &Destination) -> bool {
        let mut suspects = self.suspects();
        let Some(suspect) = suspects.get_mut(destination) else { return false };
        if !suspect.is_down {
            tracing::debug!(server = %destination.server.address, "a name server is down");
            suspect.is_down = true;
            self.outages.send_replace(());
        }
        suspect.needed_at.elapsed() < FORGET_AFTER
    }

    fn suspects(&self) -> MutexGuard<'_, BTreeMap<Destination, Suspect>> {
        self.suspects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Probes a suspect until it replies or is no longer needed, and then forgets it.
async fn observe(liveness: Weak<Liveness>, destination: Destination) {
    let mark_while_needed = async {
        sleep(DOWN_AFTER).await;
        while liveness.upgrade().is_some_and(|liveness| liveness.mark_down(&destination)) {
            sleep(DOWN_AFTER).await;
        }
    };
    tokio::select! {
        () = probe_until_reply(&destination) => {}
        () = mark_while_needed => {}
    }
    if let Some(liveness) = liveness.upgrade() {
        liveness.suspects().remove(&destination);
    }
}

/// Asks for the name servers of the root zone without recursion, which most upstreams answer
/// without another server. A refusal is a reply, too.
async fn probe_until_reply(destination: &Destination) {
    let probe = Content { kind: NS, ..Content::default() };
    loop {
        match timeout(PROBE_TIMEOUT, exchange::ask(&probe, destination)).await {
            Ok(Ok(_)) => return,
            Ok(Err(_)) => sleep(PROBE_PAUSE).await,
            Err(_) => {}
        }
    }
}
