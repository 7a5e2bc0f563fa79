//! Rebuilds the DNS names whenever the node's view changes, in parallel with the loop that writes
//! the kernel.
//!
//! A generation counts as applied when both the names and the kernel hold its state: a name must
//! not lead to a task that is about to stop.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Table;
use crate::endpoint_journal::JournalFile;
use crate::managers::received_view::ReceivedView;

/// Channels between the session, the data plane and the names.
#[derive(Debug)]
pub struct NameChannels {
    pub views: watch::Receiver<Option<ReceivedView>>,
    /// Generation that the data plane has written to the kernel.
    pub wired: watch::Receiver<u64>,
    /// Generation that both the kernel and the names hold.
    pub applied: watch::Sender<u64>,
}

/// Runs until `stop` is cancelled; the names then stay as they are.
pub async fn run(
    table: Arc<Table>,
    journal: Arc<JournalFile>,
    mut channels: NameChannels,
    stop: CancellationToken,
) {
    let mut named = 0;
    channels.views.mark_changed();
    loop {
        let is_new_view = tokio::select! {
            () = stop.cancelled() => return,
            changed = channels.views.changed() => changed.is_ok(),
            changed = channels.wired.changed() => match changed {
                Ok(()) => false,
                Err(_) => return,
            },
        };
        if is_new_view {
            let received = channels.views.borrow_and_update().clone();
            let is_in_swarm = received.is_some();
            let (generation, view) =
                received.map(|received| (received.generation(), received.view)).unwrap_or_default();
            let is_done = table.follow_small_change(&view, || journal.read());
            let (names, journal) = (Arc::clone(&table), Arc::clone(&journal));
            let build = move || names.view_changed(&view, || journal.read());
            if !is_done && tokio::task::spawn_blocking(build).await.is_err() {
                tracing::error!(
                    "building the DNS names was interrupted; answers may be outdated until the \
                     next view"
                );
                continue;
            }
            if is_in_swarm {
                table.mark_fed();
            }
            named = generation;
        }
        let both = named.min(*channels.wired.borrow_and_update());
        channels.applied.send_if_modified(|applied| std::mem::replace(applied, both) != both);
    }
}
