//! Pure: content of a large BPF map as a sorted list. Unlike a tree, it is built without a second copy.

use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SortedMap<K, V>(Vec<(K, V)>);

impl<K: Copy + Ord, V: Copy + PartialEq> SortedMap<K, V> {
    /// Sorts entries by `rank`, which must have the order of the keys. Of equal keys, the last one stays.
    pub fn new(mut entries: Vec<(K, V)>, rank: impl Fn(K) -> u64) -> Self {
        // Sorting the ranks alone moves less memory.
        entries.sort_by_cached_key(|(key, _)| rank(*key));
        entries.dedup_by(|(later_key, later_value), (key, value)| {
            let is_duplicate = later_key == key;
            if is_duplicate {
                *value = *later_value;
            }
            is_duplicate
        });
        debug_assert!(entries.is_sorted_by_key(|(key, _)| *key));
        Self(entries)
    }

    pub fn entries(&self) -> &[(K, V)] {
        &self.0
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|(key, _)| key)
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.search(key).is_ok()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        let (_, value) = &self.0[self.search(key).ok()?];
        Some(value)
    }

    /// Sets a value. A new key moves all later entries.
    pub fn insert(&mut self, key: K, value: V) {
        match self.search(&key) {
            Ok(position) => self.0[position] = (key, value),
            Err(position) => self.0.insert(position, (key, value)),
        }
    }

    /// Returns the entries that are missing or different in `other`.
    pub fn changed_from(&self, other: &Self) -> impl Iterator<Item = (K, V)> {
        self.0.iter().filter(|(key, value)| other.get(key) != Some(value)).copied()
    }

    pub fn keys_missing_in(&self, other: &Self) -> impl Iterator<Item = K> {
        self.keys().filter(|key| !other.contains_key(key)).copied()
    }

    #[cfg(test)]
    pub(crate) fn retain(&mut self, keeps: impl Fn(&K) -> bool) {
        self.0.retain(|(key, _)| keeps(key));
    }

    fn search(&self, wanted: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(key, _)| key.cmp(wanted))
    }
}

impl<K, V> From<BTreeMap<K, V>> for SortedMap<K, V> {
    fn from(map: BTreeMap<K, V>) -> Self {
        Self(map.into_iter().collect())
    }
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
    }
}
