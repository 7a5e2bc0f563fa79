//! Pure: content of a large BPF map, as a list with a sorted index. Unlike a tree, it is built without
//! moving the entries.

use std::collections::BTreeMap;

use crate::lookup::next_position;

#[derive(Clone, Debug, Default)]
pub struct SortedMap<K, V> {
    /// In any order, each key once.
    entries: Vec<(K, V)>,
    /// Sorted keys, with the positions of their entries.
    index: Vec<(K, u32)>,
}

impl<K: Copy + Ord, V: Copy + PartialEq> SortedMap<K, V> {
    /// Sorts the keys by `rank`, which must have their order. Of equal keys, the last one stays.
    pub fn new(entries: Vec<(K, V)>, rank: impl Fn(K) -> u64) -> Self {
        let mut index = positions(&entries);
        index.sort_unstable_by_key(|(key, _)| rank(*key));
        debug_assert!(index.is_sorted_by_key(|(key, _)| *key));
        let has_duplicates = index.windows(2).any(|pair| pair[0].0 == pair[1].0);
        if !has_duplicates {
            return Self { entries, index };
        }
        let mut distinct = BTreeMap::new();
        distinct.extend(entries);
        distinct.into()
    }

    pub fn entries(&self) -> &[(K, V)] {
        &self.entries
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.index.iter().map(|(key, _)| key)
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.search(key).is_ok()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        let (_, value) = &self.entries[self.search(key).ok()?];
        Some(value)
    }

    /// Sets a value. A new key moves all later keys of the index.
    pub fn insert(&mut self, key: K, value: V) {
        match self.search(&key) {
            Ok(position) => self.entries[position] = (key, value),
            Err(place) => {
                let position = next_position(&self.entries);
                self.index.insert(place, (key, position));
                self.entries.push((key, value));
            }
        }
    }

    /// Returns the entries that are missing or different in `other`.
    pub fn into_changed_from(mut self, other: &Self) -> Vec<(K, V)> {
        let mut is_changed = vec![true; self.entries.len()];
        for (key, value) in &other.entries {
            if let Ok(position) = self.search(key) {
                is_changed[position] = self.entries[position] != (*key, *value);
            }
        }
        let mut is_changed = is_changed.into_iter();
        self.entries.retain(|_| is_changed.next() == Some(true));
        self.entries
    }

    pub fn keys_missing_in(&self, other: &Self) -> impl Iterator<Item = K> {
        self.keys().filter(|key| !other.contains_key(key)).copied()
    }

    #[cfg(test)]
    pub(crate) fn retain(&mut self, keeps: impl Fn(&K) -> bool) {
        let kept = self.entries.iter().copied().filter(|(key, _)| keeps(key));
        *self = BTreeMap::from_iter(kept).into();
    }

    /// Returns the position of a key's entry, or else the place for the key in the index.
    fn search(&self, wanted: &K) -> Result<usize, usize> {
        let (_, position) = self.index[self.index.binary_search_by(|(key, _)| key.cmp(wanted))?];
        Ok(position as usize)
    }
}

impl<K: Copy + Ord, V: Copy + PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.entries.len() == other.entries.len()
            && self.entries.iter().all(|(key, value)| other.get(key) == Some(value))
    }
}

impl<K: Copy + Ord, V: Copy + Eq> Eq for SortedMap<K, V> {}

impl<K: Copy, V> From<BTreeMap<K, V>> for SortedMap<K, V> {
    fn from(map: BTreeMap<K, V>) -> Self {
        let entries = Vec::from_iter(map);
        Self { index: positions(&entries), entries }
    }
}

fn positions<K: Copy, V>(entries: &[(K, V)]) -> Vec<(K, u32)> {
    entries.iter().map(|(key, _)| *key).zip(0..).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_has_the_content_of_a_tree(entries in any::<Vec<(u8, u8)>>()) {
            let mut tree = BTreeMap::new();
            let mut inserted = SortedMap::default();
            for (key, value) in entries.iter().copied() {
                tree.insert(key, value);
                inserted.insert(key, value);
            }
            prop_assert_eq!(&inserted, &SortedMap::from(tree));
            prop_assert_eq!(inserted, SortedMap::new(entries, u64::from));
        }

        #[test]
        fn changes_are_those_between_two_trees(
            desired in prop::collection::btree_map(0..20_u8, 0..3_u8, 0..20),
            observed in prop::collection::btree_map(0..20_u8, 0..3_u8, 0..20),
        ) {
            let mut entries: Vec<_> = desired.into_iter().rev().collect();
            let map = SortedMap::new(entries.clone(), u64::from);
            entries.retain(|(key, value)| observed.get(key) != Some(value));
            prop_assert_eq!(map.into_changed_from(&observed.into()), entries);
        }
    }
}
