//! Records what happens in the swarm, from the changes of this manager's tables.
//!
//! The record is no part of the Raft log: it adds no writes there.

mod changes;
mod volumes;

use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::diagnostics::activity::{Activity, EntryKind, HistoryEntry};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::changes::Record;
use crate::raft::{ActivityFile, Leader, RaftGroup};
use crate::store::Store;

/// Pause between two writes of the file. After a crash, the Raft log repeats what is missing.
const WRITE_PAUSE: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Recorder {
    record: watch::Sender<Record>,
    file: ActivityFile,
}

impl Recorder {
    pub(crate) fn open(file: ActivityFile) -> Self {
        Self { record: watch::Sender::new(file.read()), file }
    }

    pub fn read<T>(&self, reader: impl FnOnce(&Activity) -> T) -> T {
        reader(&self.record.borrow().activity)
    }

    /// Adds an event that the tables do not show.
    pub fn add(&self, entry: HistoryEntry) {
        self.record.send_modify(|record| record.activity.add(entry));
    }

    pub(crate) async fn run(self, group: Arc<RaftGroup>, store: Store, stop: CancellationToken) {
        let mut changes = self.record.subscribe();
        // A write is never cancelled: the directory may be removed as soon as the manager has stopped.
        let save = async {
            while !stop.is_cancelled() {
                let has_changed = stop.run_until_cancelled(changes.changed()).await.is_some();
                stop.run_until_cancelled(sleep(WRITE_PAUSE)).await;
                if has_changed {
                    self.record.send_modify(|record| record.activity.trim());
                    let record = changes.borrow_and_update().clone();
                    self.file.write(record).await;
                }
            }
        };
        tokio::join!(stop.run_until_cancelled(self.follow(&group, &store)), save);
    }

    async fn follow(&self, group: &RaftGroup, store: &Store) {
        let mut tables = store.watch();
        let mut before = tables.borrow_and_update().clone();
        let mut known_term = None;
        // Every new leader writes an entry, so elections need no timer.
        while tables.changed().await.is_ok() {
            let after = tables.borrow_and_update().clone();
            self.record.send_if_modified(|record| record.follow(&before, &after, store.now()));
            let term = Some(group.term());
            if term != known_term
                && let Some(leader) = group.view().leader.and_then(|id| after.nodes.get(&id))
                && leader.description.is_some()
            {
                // The leader that a starting follower finds may have been elected long ago.
                if known_term.is_some() || group.leader() == Leader::Own {
                    let what = format!("{} was elected as leader", leader.hostname());
                    self.add(HistoryEntry::new(store.now(), EntryKind::Election, "swarm", &what));
                }
                known_term = term;
            }
            before = after;
        }
    }
}
