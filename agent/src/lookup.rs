//! Pure: fast look-ups for views with a hundred thousand backends.

use std::collections::BTreeMap;
use std::collections::btree_map::Range;
use std::hash::Hash;
use std::iter::Peekable;

/// Number of entries that a cursor steps over before it searches the map.
const STEPS_MAX: usize = 4;

/// Hash map for one look-up per backend, which is faster than in an ordered map. The order of its
/// entries is never used.
#[expect(clippy::disallowed_types, reason = "no order of a hash reaches a plan")]
pub(crate) type Table<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

/// Set of keys in the order in which they were added.
pub(crate) type IndexSet<K> = indexmap::IndexSet<K, foldhash::fast::RandomState>;

/// Returns the position of a key, which is added if it is new.
pub(crate) fn find_or_add<K: Eq + Hash>(keys: &mut IndexSet<K>, key: K) -> u32 {
    let (position, _is_new) = keys.insert_full(key);
    u32::try_from(position).expect("a view fits into memory")
}

/// Returns the position that the next element of a list gets.
pub(crate) fn next_position<T>(list: &[T]) -> u32 {
    u32::try_from(list.len()).expect("a view fits into memory")
}

/// Returns `count` lists. Each value is appended to the list at its position.
pub(crate) fn distribute<T>(
    count: usize,
    values: impl Iterator<Item = (u32, T)> + Clone,
) -> Vec<Vec<T>> {
    let mut lengths = vec![0; count];
    for (position, _) in values.clone() {
        lengths[position as usize] += 1;
    }
    let mut lists: Vec<_> = lengths.into_iter().map(Vec::with_capacity).collect();
    for (position, value) in values {
        lists[position as usize].push(value);
    }
    lists
}

/// Cursor over an ordered map: fast if keys are looked up in the map's order, and correct in any
/// order.
pub(crate) struct Cursor<'a, K, V> {
    map: &'a BTreeMap<K, V>,
    next: Peekable<Range<'a, K, V>>,
}

impl<'a, K: Ord, V> Cursor<'a, K, V> {
    pub(crate) fn new(map: &'a BTreeMap<K, V>) -> Self {
        Self { map, next: map.range(..).peekable() }
    }

    pub(crate) fn find(&mut self, key: &K) -> Option<&'a V> {
        for _ in 0..STEPS_MAX {
            let Some((at, _)) = self.next.peek() else { break };
            match (*at).cmp(key) {
                std::cmp::Ordering::Less => drop(self.next.next()),
                std::cmp::Ordering::Equal => return self.next.next().map(|(_, value)| value),
                std::cmp::Ordering::Greater => break,
            }
        }
        self.next = self.map.range(key..).peekable();
        self.next.next_if(|(at, _)| *at == key).map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_cursor_finds_what_the_map_has(
            map in prop::collection::btree_map(0_u16..200, any::<u8>(), 0..100),
            keys in prop::collection::vec(0_u16..200, 0..100),
        ) {
            let mut cursor = Cursor::new(&map);
            for key in keys {
                prop_assert_eq!(cursor.find(&key), map.get(&key));
            }
        }
    }
}
