//! Follows the cluster's events through all managers that run on this node during a request.
//!
//! A new manager starts after an unlock, a promotion or `--force-new-cluster`, while the daemon continues.

use std::sync::{Arc, Weak};

use futures::stream::{BoxStream, StreamExt as _, empty, iter, unfold};
use swarmnet_engine_api::SwarmEvents;
use swarmnet_manager::Manager;
use swarmnet_model::diagnostics::event::Event;
use swarmnet_model::{Clock as _, Timestamp};
use tokio::sync::watch;

use crate::clock::SystemClock;
use crate::node::Status;

/// Returns the stored events of the present manager, if there is one, and all later events.
pub(super) fn follow(status: watch::Receiver<Status>, since: Option<Timestamp>) -> SwarmEvents {
    let manager = status.borrow().manager.clone();
    let (past, present) = match &manager {
        Some(manager) => manager.events(since),
        None => (Vec::new(), empty().boxed()),
    };
    let last = manager.as_ref().map(Arc::downgrade).unwrap_or_default();
    let later = unfold(Listener { status, last }, Listener::next_manager).flatten();
    SwarmEvents { past, next: present.chain(later).boxed() }
}

struct Listener {
    status: watch::Receiver<Status>,
    /// Manager whose events have ended. A strong reference would keep its files open.
    last: Weak<Manager>,
}

impl Listener {
    /// Waits for another manager, and returns its events; `None` when the daemon stops.
    async fn next_manager(mut self) -> Option<(BoxStream<'static, Event>, Self)> {
        let since = SystemClock.now();
        let is_new = |manager: &Arc<Manager>| !Arc::downgrade(manager).ptr_eq(&self.last);
        let has_new_manager = |status: &Status| status.manager.as_ref().is_some_and(is_new);
        let manager = self.status.wait_for(has_new_manager).await.ok()?.manager.clone()?;
        self.last = Arc::downgrade(&manager);
        let (missed, next) = manager.events(Some(since));
        Some((iter(missed).chain(next).boxed(), self))
    }
}
