//! Counts what the changes of a manager's tables tell: task starts and lost sessions.

use tokio::sync::watch;

use crate::metrics::lost_sessions::LostSessions;
use crate::metrics::starts::Starts;
use crate::store::Store;

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) starts: Starts,
    pub(crate) lost_sessions: LostSessions,
}

/// Counts until dropped.
pub(crate) async fn run(counters: watch::Sender<Counters>, store: Store) {
    let (mut tables, since) = (store.watch(), store.now());
    let mut before = tables.borrow_and_update().clone();
    while tables.changed().await.is_ok() {
        let after = tables.borrow_and_update().clone();
        counters.send_modify(|counters| {
            counters.starts.follow(&before, &after, since);
            counters.lost_sessions.follow(&before, &after, since);
        });
        before = after;
    }
}
