//! Zone in use: replaced as a whole, read without a lock.

use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::{ArcSwap, Guard};
use swarmnet_model::difference::differences;
use swarmnet_model::{ItemKey, NodeView};
use tokio::sync::watch;

use super::index::Names;
use super::zone::Zone;
use crate::endpoint_journal::EndpointJournal;

/// Most items of a small change.
const SMALL_CHANGE: usize = 8;

/// Current zone, with the view that the names were built from.
#[derive(Debug, Default)]
pub struct Table {
    zone: ArcSwap<Zone>,
    view: Mutex<Arc<NodeView>>,
    /// True once the node has a view; a view stored by an earlier run counts.
    fed: watch::Sender<bool>,
}

impl Table {
    /// Rebuilds the zone for a new view. Indexing a large view takes time.
    /// Call from a single thread at a time; `journal` is read at the end, because attachments may
    /// change meanwhile.
    pub fn view_changed(
        &self,
        view: &Arc<NodeView>,
        journal: impl FnOnce() -> Arc<EndpointJournal>,
    ) {
        let names = self.followed_names(view).unwrap_or_else(|| Arc::new(Names::build(view)));
        self.replace(names, view, journal);
    }

    /// Works like [`Self::view_changed`] if few items differ, which takes less time than waking
    /// another thread. Otherwise returns false, and changes nothing.
    pub fn follow_small_change(
        &self,
        view: &Arc<NodeView>,
        journal: impl FnOnce() -> Arc<EndpointJournal>,
    ) -> bool {
        let is_small = differences(&self.known_view(), view).nth(SMALL_CHANGE).is_none();
        let names = is_small.then(|| self.followed_names(view)).flatten();
        names.map(|names| self.replace(names, view, journal)).is_some()
    }

    fn known_view(&self) -> Arc<NodeView> {
        Arc::clone(&self.view.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the names of a new view; `None` if all names must be built anew.
    fn followed_names(&self, view: &NodeView) -> Option<Arc<Names>> {
        let (before, zone) = (self.known_view(), self.zone.load());
        match names_differ(&before, view) {
            true => zone.names().updated(&before, view).map(Arc::new),
            false => Some(Arc::clone(zone.names())),
        }
    }

    fn replace(
        &self,
        names: Arc<Names>,
        view: &Arc<NodeView>,
        journal: impl FnOnce() -> Arc<EndpointJournal>,
    ) {
        let mut known = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        *known = Arc::clone(view);
        self.zone.store(Arc::new(Zone::with_names(names, view, &journal())));
    }

    /// Rebuilds the zone after an attachment was added or removed; names stay as they are. Call
    /// before answering the engine, so that the container's first query finds its task.
    pub fn journal_changed(&self, journal: impl FnOnce() -> Arc<EndpointJournal>) {
        let known = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        let names = Arc::clone(self.zone.load().names());
        self.zone.store(Arc::new(Zone::with_names(names, &known, &journal())));
    }

    /// Marks the names as built from a view. Before, the zone is empty because the node has no
    /// view.
    pub fn mark_fed(&self) {
        self.fed.send_replace(true);
    }

    /// Returns a receiver of whether the names come from a view; until then, queries cannot be
    /// answered.
    pub fn fed(&self) -> watch::Receiver<bool> {
        self.fed.subscribe()
    }

    /// Returns the zone, for a short use.
    pub fn load(&self) -> Guard<Arc<Zone>> {
        self.zone.load()
    }

    /// Returns the zone, to hold across `await`.
    pub fn load_full(&self) -> Arc<Zone> {
        self.zone.load_full()
    }
}

/// True if networks, services or backends differ; a new state of this node's tasks alone changes no
/// name.
fn names_differ(before: &NodeView, after: &NodeView) -> bool {
    let named = |key: &ItemKey| {
        matches!(key, ItemKey::Network(_) | ItemKey::Service(_) | ItemKey::Backend(_))
    };
    differences(before, after).any(|difference| named(difference.key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::fixture::World;

    #[test]
    fn names_are_built_anew_only_when_they_may_differ() {
        let text = "network net 10.0.1.0/24\nservice web vip net=10.0.1.2\nasker 1 t net\n";
        let table = Table::default();
        let tell = |text: &str| {
            let world = World::of(text);
            table.view_changed(&Arc::new(world.view), || world.journal.into());
            Arc::clone(table.load().names())
        };
        let first = tell(text);
        assert!(Arc::ptr_eq(&first, &tell(&format!("{text}asker 2 u net"))), "a task more");
        assert!(table.load().dns_client(102).is_some(), "which asks");
        for more in ["task web.1 active net=10.0.1.5", "network other 10.0.2.0/24"] {
            let before = Arc::clone(table.load().names());
            let text = format!("{text}{more}");
            assert_ne!(tell(&text), before, "{more}");
            assert_eq!(**table.load().names(), Names::build(&World::of(&text).view));
        }
        assert_eq!(tell(text), first, "and back");
    }
}
