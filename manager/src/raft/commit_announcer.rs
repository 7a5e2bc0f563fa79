//! Announces a commit to the followers when no further entry carries it.
//!
//! openraft sends each commit in a message of its own, and the next entry would wait for the answer. So `network` skips
//! these messages. Under steady writes, the next entry carries the commit index; after the last one, a heartbeat does.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::log::LogEnd;
use super::types::{LogId, Raft};

/// Under steady writes, the next entry arrives within this time.
const NEXT_ENTRY_WITHIN: Duration = Duration::from_millis(2);

/// Holds the newest commit whose message was skipped; clones share the state.
#[derive(Clone, Default)]
pub(super) struct CommitAnnouncer(watch::Sender<Option<LogId>>);

impl CommitAnnouncer {
    /// Notes a commit that a follower was not told.
    pub(super) fn defer(&self, commit: Option<LogId>) {
        self.0.send_modify(|deferred| *deferred = commit.max(*deferred));
    }

    /// Sends a heartbeat for each deferred commit that no entry follows, until Raft stops.
    pub(super) async fn run(&self, raft: &Raft, log_end: &LogEnd) {
        let mut deferred = self.0.subscribe();
        while deferred.changed().await.is_ok() {
            sleep(NEXT_ENTRY_WITHIN).await;
            let commit = *deferred.borrow_and_update();
            if commit >= log_end.last() && raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    }
}
