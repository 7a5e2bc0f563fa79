//! Pure: differences between two versions of a map, found in time proportional to the number of
//! differences.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

/// Entry that differs between two maps; `None` where the entry is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MapDifference<'a, K, V> {
    pub key: &'a K,
    pub old: Option<&'a V>,
    pub new: Option<&'a V>,
}

/// Returns every entry that differs, in the order of the keys. Values that are `Eq` and share an
/// `Arc` are equal without a check of the data.
pub fn differences<'a, K: Ord, V: Eq>(
    old: &'a OrdMap<K, V>,
    new: &'a OrdMap<K, V>,
) -> impl Iterator<Item = MapDifference<'a, K, V>> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, new) => MapDifference { key, old: None, new: Some(new) },
        DiffItem::Update { old: (key, old), new: (_, new) } => {
            MapDifference { key, old: Some(old), new: Some(new) }
        }
        DiffItem::Remove(key, old) => MapDifference { key, old: Some(old), new: None },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_that_differ_are_told_with_both_sides() {
        let map = |text: &str| text.bytes().enumerate().collect::<OrdMap<_, _>>();
        let (old, new) = (map("abcd"), map("axc"));
        let found: Vec<_> =
            differences(&old, &new).map(|it| (*it.key, it.old.copied(), it.new.copied())).collect();
        assert_eq!(found, [(1, Some(b'b'), Some(b'x')), (3, Some(b'd'), None)]);
        assert_eq!(differences(&new, &old).last().unwrap().old, None);
    }
}
