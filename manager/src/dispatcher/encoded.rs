//! Pure: changes of a view in the wire's form. Changes that many sessions need are encoded once,
//! and compressed if they are long.

use std::sync::Arc;

use bytes::Bytes;
use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::view::BackendState;
use swarmnet_model::{Item, ItemKey, NodeView, TaskId};
use swarmnet_proto::{document, view};

/// Cached changes of a pass. Few are enough: most nodes have one of few sets of networks, and nodes
/// that catch up come from a few older views.
const CACHED_MAX: usize = 128;
/// Longest shared changes that are not compressed: they fit into a packet anyway, so setting up zlib on
/// the leader and on each node would gain nothing.
const PLAIN_BYTES_MAX: usize = 1_024;

/// Items to put and keys to remove, each as the elements of a JSON array.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct EncodedChanges {
    put: Vec<u8>,
    removed: Vec<u8>,
    /// Backends among the changes, and whether each takes new flows.
    pub(super) backends: Vec<(TaskId, bool)>,
}

impl EncodedChanges {
    /// Encodes all items of a view.
    pub(super) fn whole(view: &NodeView) -> Self {
        let mut part = Self::default();
        view.iter().for_each(|(key, item)| part.put(key, item));
        part
    }

    /// Encodes the changes from `old` to `new`, without the changed items for which `skip` returns
    /// true.
    pub(super) fn difference(
        old: &NodeView,
        new: &NodeView,
        skip: impl Fn(&Item, &Item) -> bool,
    ) -> Self {
        let mut part = Self::default();
        for MapDifference { key, old, new } in differences(old, new) {
            match (old, new) {
                (Some(old), Some(new)) if skip(old, new) => {}
                (_, Some(new)) => part.put(key, new),
                (_, None) => part.remove(key),
            }
        }
        part
    }

    pub(super) fn is_empty(&self) -> bool {
        self.put.is_empty() && self.removed.is_empty()
    }

    /// Returns the document of a `ViewUpdate` with these changes.
    pub(super) fn update(&self, generation: u64, full: bool) -> Vec<u8> {
        let Self { put, removed, .. } = self;
        let head = format!("{{\"generation\":{generation},\"full\":{full},\"put\":[");
        [head.as_bytes(), put, b"],\"removed\":[", removed, b"]}"].concat()
    }

    fn pack(mut self) -> PackedChanges {
        let backends = std::mem::take(&mut self.backends);
        if self.put.len() + self.removed.len() <= PLAIN_BYTES_MAX {
            return PackedChanges { changes: Bytes::new(), plain: self, backends };
        }
        let changes = view::pack(&self.update(0, false));
        PackedChanges { changes, plain: Self::default(), backends }
    }

    /// Adds the items and keys of `more`, without its backends.
    pub(super) fn extend(&mut self, more: &Self) {
        append(&mut self.put, &more.put);
        append(&mut self.removed, &more.removed);
    }

    fn put(&mut self, key: &ItemKey, item: &Item) {
        append(&mut self.put, &document::encode(&(key, item)));
        if let (ItemKey::Backend(task), Item::Backend(backend)) = (key, item) {
            self.backends.push((task.clone(), backend.state == BackendState::Active));
        }
    }

    fn remove(&mut self, key: &ItemKey) {
        append(&mut self.removed, &document::encode(key));
        if let ItemKey::Backend(task) = key {
            self.backends.push((task.clone(), false));
        }
    }
}

fn append(list: &mut Vec<u8>, element: &[u8]) {
    if !list.is_empty() && !element.is_empty() {
        list.push(b',');
    }
    list.extend_from_slice(element);
}

/// Changes for many sessions.
#[derive(Debug, Default, PartialEq)]
pub struct PackedChanges {
    /// Bytes for `SessionMessage.shared_changes`; empty if the changes are short.
    pub changes: Bytes,
    /// Short changes, which go with the node's own.
    pub(super) plain: EncodedChanges,
    /// As [`EncodedChanges::backends`].
    pub backends: Vec<(TaskId, bool)>,
}

/// Compressed changes of a pass between views that sessions share.
#[derive(Debug, Default)]
pub struct PackedCache {
    /// Old view (`None`: an empty one), new view, and the changes between them.
    entries: Vec<(Option<NodeView>, NodeView, Arc<PackedChanges>)>,
}

impl PackedCache {
    /// Returns the changes from `old` to `new`, or all of `new` if `old` is `None`.
    pub fn packed(&mut self, old: Option<&NodeView>, new: &NodeView) -> Arc<PackedChanges> {
        let same = |known: &Option<NodeView>| match (known, old) {
            (Some(known), Some(old)) => known.ptr_eq(old),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        let known = self.entries.iter().find(|(from, to, _)| to.ptr_eq(new) && same(from));
        if let Some((.., part)) = known {
            return Arc::clone(part);
        }
        let part = match old {
            Some(old) => EncodedChanges::difference(old, new, |_, _| false),
            None => EncodedChanges::whole(new),
        };
        let part = Arc::new(part.pack());
        if self.entries.len() == CACHED_MAX {
            self.entries.remove(0);
        }
        self.entries.push((old.cloned(), new.clone(), Arc::clone(&part)));
        part
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::testing;
    use swarmnet_model::view::{Peer, ViewUpdate, difference};
    use swarmnet_proto::v1;

    use super::*;

    fn peers(names: &[(&str, &str)]) -> NodeView {
        let peer = |(id, hostname): &(&str, &str)| {
            Peer { hostname: (*hostname).to_owned(), ..testing::peer(id, 1) }.into()
        };
        testing::view(names.iter().map(peer))
    }

    #[test]
    fn the_parts_together_are_the_whole_update() {
        for hostname in ["4".to_owned(), "4".repeat(PLAIN_BYTES_MAX)] {
            let old = peers(&[("a", "1"), ("b", "2")]);
            let (new, other) = (peers(&[("b", "3\"\\"), ("c", &hostname)]), peers(&[("z", "9")]));
            let mut expected = difference(&old, &new, 7).unwrap();
            expected.put.extend(other.iter().map(|(key, item)| (key.clone(), item.clone())));
            let shared = PackedCache::default().packed(Some(&old), &new);
            let mut own = EncodedChanges::whole(&other);
            own.extend(&shared.plain);
            let message = v1::SessionMessage {
                view_update: own.update(7, false),
                shared_changes: shared.changes.clone(),
                ..v1::SessionMessage::default()
            };
            let mut received = view::Incoming::default().take(&message).unwrap().unwrap();
            received.put.sort_by(|(one, _), (other, _)| one.cmp(other));
            assert_eq!(received, expected);
        }
    }

    #[test]
    fn nothing_is_a_whole_view_as_well() {
        let empty = ViewUpdate { generation: 1, full: true, put: Vec::new(), removed: Vec::new() };
        let nothing = EncodedChanges::default().update(1, true);
        assert_eq!(nothing, document::encode(&empty));
    }

    #[test]
    fn cached_messages_are_reused_only_for_identical_views() {
        let mut cache = PackedCache::default();
        let (old, new) = (peers(&[("a", "1"), ("b", "1")]), peers(&[("a", "2"), ("b", "1")]));
        let difference = cache.packed(Some(&old), &new);
        assert!(Arc::ptr_eq(&difference, &cache.packed(Some(&old), &new)));
        assert_ne!(cache.packed(Some(&new), &old), difference);
        assert_eq!(*cache.packed(Some(&new), &new), PackedChanges::default());
        assert_ne!(cache.packed(None, &new), difference);
        for at in 0..2 * CACHED_MAX {
            cache.packed(None, &peers(&[("n", &at.to_string())]));
        }
        assert_eq!(cache.entries.len(), CACHED_MAX);
        assert_eq!(cache.packed(Some(&old), &new), difference);
    }
}
