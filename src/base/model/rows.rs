//! Sorts and collects that keep the binary small. The standard library's sort is instantiated for every type and closure,
//! at 7 KB each. The one here is compiled once and sorts indexes.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Stable sorts for code that is not on the request path.
pub trait SortRows<T> {
    /// Sorts like [`slice::sort_by`].
    fn sort_rows_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts like [`slice::sort_by_key`].
    fn sort_rows_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.sort_rows_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Sorts like [`slice::sort`].
    fn sort_rows(&mut self)
    where
        T: Ord,
    {
        self.sort_rows_by(T::cmp);
    }
}

impl<T> SortRows<T> for [T] {
    fn sort_rows_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indexes(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

/// Builds B-trees by insertion, because each `collect` into one compiles a sort of its own. For a large input that is
/// already sorted, `collect` is faster.
pub trait CollectRows: Iterator + Sized {
    /// Collects pairs into a map. The last value of a key is kept.
    fn to_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }

    /// Collects items into a set.
    fn to_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item);
        }
        set
    }

    /// Collects pairs into a map, and stops at the first error.
    ///
    /// # Errors
    /// Returns that error.
    fn try_to_map<K: Ord, V, E>(self) -> Result<BTreeMap<K, V>, E>
    where
        Self: Iterator<Item = Result<(K, V), E>>,
    {
        let mut map = BTreeMap::new();
        for pair in self {
            let (key, value) = pair?;
            map.insert(key, value);
        }
        Ok(map)
    }

    /// Collects items into a set, and stops at the first error.
    ///
    /// # Errors
    /// Returns that error.
    fn try_to_set<T: Ord, E>(self) -> Result<BTreeSet<T>, E>
    where
        Self: Iterator<Item = Result<T, E>>,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item?);
        }
        Ok(set)
    }
}

impl<I: Iterator> CollectRows for I {}

/// Returns, for each position, the index of the row that belongs there.
fn sorted_indexes(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Applies the permutation in place, one cycle at a time.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut place = start;
        loop {
            let from = std::mem::replace(&mut order[place], place);
            if from == start {
                break;
            }
            swap(place, from);
            place = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_are_collected_as_by_collect() {
        let pairs = [(2, 'a'), (1, 'b'), (2, 'c'), (1, 'd'), (3, 'e')];
        assert_eq!(pairs.into_iter().to_map(), BTreeMap::from_iter(pairs));
        assert_eq!(pairs.iter().map(|pair| pair.0).to_set(), BTreeSet::from([1, 2, 3]));
    }

    #[test]
    fn collecting_stops_at_the_first_error() {
        let pairs = [Ok((1, 'a')), Err("first"), Err("second")];
        assert_eq!(pairs.into_iter().try_to_map(), Err("first"));
        assert_eq!(pairs.into_iter().take(1).try_to_set(), Ok(BTreeSet::from([(1, 'a')])));
    }

    #[test]
    fn matches_the_stable_sort_for_all_short_lists() {
        for len in 0..=6 {
            for keys in 0..5u32.pow(len) {
                let mut rows: Vec<_> = (0..len).map(|at| (keys / 5u32.pow(at) % 5, at)).collect();
                let mut expected = rows.clone();
                expected.sort_by_key(|row| row.0);
                rows.sort_rows_by_key(|row| row.0);
                assert_eq!(rows, expected);
            }
        }
    }
}
