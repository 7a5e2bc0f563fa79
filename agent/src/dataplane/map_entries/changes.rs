//! Pure: sets and removals that turn one keyed map into another.

use std::collections::BTreeMap;
use std::fmt;

use crate::dataplane::map_entries::log_text::Brief;

/// Change of one key: complete and idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit<K, V> {
    Set(K, V),
    Remove(K),
}

impl<K: Ord + Clone, V: Clone + PartialEq> Edit<K, V> {
    /// Returns the changes that turn `observed` into `desired`; none for equal maps.
    pub fn between<'a>(
        desired: &'a BTreeMap<K, V>,
        observed: &'a BTreeMap<K, V>,
    ) -> impl Iterator<Item = Self> + 'a {
        let differing = desired.iter().filter(|(key, value)| observed.get(key) != Some(value));
        let gone = observed.keys().filter(|key| !desired.contains_key(key));
        differing
            .map(|(key, value)| Self::Set(key.clone(), value.clone()))
            .chain(gone.cloned().map(Self::Remove))
    }

    /// Applies the change to a map in memory, as the kernel applies it to a BPF map.
    pub fn fold(&self, map: &mut BTreeMap<K, V>) {
        match self {
            Self::Set(key, value) => map.insert(key.clone(), value.clone()),
            Self::Remove(key) => map.remove(key),
        };
    }

    pub fn is_removal(&self) -> bool {
        match self {
            Self::Set(..) => false,
            Self::Remove(_) => true,
        }
    }
}

impl<K: Brief, V: Brief> fmt::Display for Edit<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(key, value) => write!(f, "set {} {}", key.brief(), value.brief()),
            Self::Remove(key) => write!(f, "remove {}", key.brief()),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn both_laws_hold(
            desired in prop::collection::btree_map(0_u8..6, 0_u8..3, 0..6),
            observed in prop::collection::btree_map(0_u8..6, 0_u8..3, 0..6),
        ) {
            prop_assert_eq!(Edit::between(&desired, &desired).count(), 0);
            let mut state = observed.clone();
            for edit in Edit::between(&desired, &observed) {
                edit.fold(&mut state);
            }
            prop_assert_eq!(state, desired);
        }
    }
}
