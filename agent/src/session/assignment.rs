//! Pure: full and incremental updates with generations → the node's view.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use swarmnet_model::view::{self, BackendState, Item, NodeView, ViewUpdate};

/// View of the node, built from the updates of its sessions.
#[derive(Clone, Debug, Default)]
pub struct Assignment {
    view: Arc<NodeView>,
    /// Generation in the current session; `None` until the full view has arrived.
    generation: Option<u64>,
}

/// Result of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateResult {
    /// The update was applied.
    Taken { full: bool },
    /// The update is not newer than the view.
    Ignored,
    /// An earlier update is missing: only a new session brings a full view again.
    Gap,
}

impl Assignment {
    /// Starts with the view from disk: enough to run tasks, not enough to remove tasks.
    pub fn stored(view: NodeView) -> Self {
        Self { view: Arc::new(view), generation: None }
    }

    /// Starts a new session, whose generations are unrelated to earlier sessions.
    pub fn session_begins(&mut self) {
        self.generation = None;
    }

    /// True if the update may end new flows to a backend. Managers wait for the report of such an
    /// update before they let a task stop; other updates need no report.
    pub fn is_withdrawal(&self, update: &ViewUpdate) -> bool {
        let is_active = |item: &Item| matches!(item, Item::Backend(backend) if backend.state == BackendState::Active);
        let inactive = update.put.iter().filter(|(_, item)| !is_active(item)).map(|(key, _)| key);
        update.full
            || inactive.chain(&update.removed).any(|key| self.view.get(key).is_some_and(is_active))
    }

    /// Applies an update.
    pub fn take(&mut self, update: ViewUpdate) -> UpdateResult {
        let (generation, full) = (update.generation, update.full);
        match self.generation {
            Some(known) if generation <= known => return UpdateResult::Ignored,
            _ if full => {}
            Some(known) if generation == known + 1 => {}
            _ => return UpdateResult::Gap,
        }
        view::apply(Arc::make_mut(&mut self.view), update);
        self.generation = Some(generation);
        UpdateResult::Taken { full }
    }

    pub fn view(&self) -> Arc<NodeView> {
        Arc::clone(&self.view)
    }

    /// Returns the generation of the current session.
    pub fn generation(&self) -> Option<u64> {
        self.generation
    }
}

/// Most generations waiting to be applied by the data plane.
const UNAPPLIED_MAX: usize = 1_024;

/// Translates the data plane's generations, which grow across sessions, into generations of the
/// current session.
#[derive(Clone, Debug, Default)]
pub struct GenerationMap {
    /// (Generation of the process, generation of the session), in ascending order; current session
    /// only.
    handed_over: Vec<(u64, u64)>,
    /// Newest generation of the session whose report the managers wait for.
    pub awaited: u64,
}

impl GenerationMap {
    pub fn session_begins(&mut self) {
        *self = Self::default();
    }

    /// Records that the view of session generation `session` was passed on as `process`.
    pub fn handed_over(&mut self, process: u64, session: u64) {
        self.handed_over.push((process, session));
        // Dropping the oldest entry is safe, because later generations contain the earlier ones.
        if self.handed_over.len() > UNAPPLIED_MAX {
            self.handed_over.remove(0);
        }
    }

    /// Returns the session's generation that is applied once `process` is; 0 if none is.
    ///
    /// Drops the entries before it, so that the map holds only this one and unapplied generations.
    pub fn applied(&mut self, process: u64) -> u64 {
        let done = self.handed_over.partition_point(|(known, _)| *known <= process);
        let Some(last) = done.checked_sub(1) else { return 0 };
        self.handed_over.drain(..last);
        self.handed_over[0].1
    }
}

pub(super) fn locked(generations: &Mutex<GenerationMap>) -> MutexGuard<'_, GenerationMap> {
    // A poisoned lock is usable: no operation of the map can panic half way.
    generations.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use swarmnet_model::view::{Item, ItemKey, Peer};
    use swarmnet_model::{NodeId, ViewUpdate, testing};

    use super::*;

    #[test]
    fn only_updates_that_take_an_active_backend_away_are_withdrawals() {
        use BackendState::{Active, Draining, Placed};
        let backend = |state| testing::keyed(view::Backend { state, ..testing::backend("t", "n") });
        let put = |state| ViewUpdate { put: vec![backend(state)], ..update("2 part") };
        let removal = ViewUpdate { removed: vec![backend(Active).0], ..update("2 part") };
        let updates = [put(Active), put(Draining), removal, update("2 part +a"), update("2 full")];
        let verdicts = |before| {
            let assignment = Assignment::stored([backend(before)].into_iter().collect());
            updates.each_ref().map(|update| assignment.is_withdrawal(update))
        };
        assert_eq!(verdicts(Active), [false, true, true, false, true]);
        assert_eq!(verdicts(Placed), [false, false, false, false, true]);
    }

    fn update(text: &str) -> ViewUpdate {
        let words: Vec<_> = text.split_whitespace().collect();
        let key = |id: &str| ItemKey::Peer(NodeId::from_text(id));
        let item = |id: &str| {
            Item::Peer(Peer {
                node_id: NodeId::from_text(id),
                hostname: id.to_owned(),
                addr: [10, 20, 20, 1].into(),
                tunnel_key: None,
                zones: Default::default(),
                own_addresses: Default::default(),
                floating: Default::default(),
                switch: None,
                routes_directly: false,
            })
        };
        let signed = |sign: char| words.iter().filter_map(move |word| word.strip_prefix(sign));
        ViewUpdate {
            generation: words[0].parse().unwrap(),
            full: words[1] == "full",
            put: signed('+').map(|id| (key(id), item(id))).collect(),
            removed: signed('-').map(key).collect(),
        }
    }

    #[test]
    fn updates_are_taken_in_order_and_never_backwards() {
        let mut assignment = Assignment::default();
        let mut text = String::new();
        for line in [
            "2 increment +a",
            "5 full +a +b",
            "6 increment +c -a",
            "6 increment +x",
            "5 full +x",
            "8 increment +x",
            "9 full +d",
            "session",
            "10 increment +x",
            "1 full +e",
            "2 increment +f",
        ] {
            let outcome = match line {
                "session" => {
                    assignment.session_begins();
                    String::new()
                }
                line => format!("{:?}", assignment.take(update(line))),
            };
            let view = assignment.view();
            let keys: Vec<_> = view.keys().map(|key| format!("{key:?}")).collect();
            text += &format!("{line}: {outcome} {}\n", keys.join(" "));
        }
        expect![[r#"
            2 increment +a: Gap 
            5 full +a +b: Taken { full: true } Peer(a) Peer(b)
            6 increment +c -a: Taken { full: false } Peer(b) Peer(c)
            6 increment +x: Ignored Peer(b) Peer(c)
            5 full +x: Ignored Peer(b) Peer(c)
            8 increment +x: Gap Peer(b) Peer(c)
            9 full +d: Taken { full: true } Peer(d)
            session:  Peer(d)
            10 increment +x: Gap Peer(d)
            1 full +e: Taken { full: true } Peer(e)
            2 increment +f: Taken { full: false } Peer(e) Peer(f)
        "#]]
        .assert_eq(&text);
    }

    #[test]
    fn an_applied_generation_is_told_in_the_sessions_own_numbers() {
        let mut map = GenerationMap::default();
        assert_eq!(map.applied(9), 0);
        for (process, session) in [(10, 1), (11, 2), (12, 5)] {
            map.handed_over(process, session);
        }
        assert_eq!([map.applied(9), map.applied(11), map.applied(11)], [0, 2, 2]);
        assert_eq!(map.applied(40), 5);
        map.session_begins();
        assert_eq!(map.applied(40), 0);
    }
}
