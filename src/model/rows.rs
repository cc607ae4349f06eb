//! The one way to sort rows. The standard library compiles its sort anew for every type and closure, 7 KB each time; here it is
//! compiled once, for the rows' places.

use std::cmp::Ordering;

/// Stable sorts for what is not on the way of a request.
pub trait SortRows<T> {
    /// As [`slice::sort_by`].
    fn sort_rows_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// As [`slice::sort_by_key`].
    fn sort_rows_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.sort_rows_by(|a, b| key(a).cmp(&key(b)));
    }

    /// As [`slice::sort`].
    fn sort_rows(&mut self)
    where
        T: Ord,
    {
        self.sort_rows_by(T::cmp);
    }
}

impl<T> SortRows<T> for [T] {
    fn sort_rows_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = order_of(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        arrange(order, &mut |a, b| self.swap(a, b));
    }
}

/// For each place, where the row stands that belongs there.
fn order_of(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Brings rows into that order, cycle by cycle.
fn arrange(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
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
    fn every_short_list_comes_out_as_from_the_stable_sort() {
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
