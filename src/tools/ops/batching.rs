//! Splits work on a large cluster into batches.
//!
//! A request, its response and the maps between them take about a kilobyte per partition. Handling one batch at a time
//! divides that peak. The number of batches is limited, because each one costs round trips, and retries during an outage.

use std::slice::Chunks;

const MAX_BATCHES: usize = 8;
/// The number of partitions that is not worth splitting.
const PARTITIONS_PER_BATCH: usize = 5_000;
/// The assumed number of partitions of a group whose offsets have not been fetched yet.
pub const PARTITIONS_PER_GROUP: usize = 20;

/// Splits `items`, which cover this many partitions in total, into batches of equal length.
pub fn batches<T>(items: &[T], partitions: usize) -> Chunks<'_, T> {
    let count = partitions.div_ceil(PARTITIONS_PER_BATCH).clamp(1, MAX_BATCHES);
    items.chunks(items.len().div_ceil(count).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_clusters_are_split_and_into_few_batches() {
        let lengths = |items: usize, partitions| Vec::from_iter(batches(&vec![(); items], partitions).map(<[()]>::len));
        assert_eq!(lengths(0, 0), [0; 0]);
        assert_eq!(lengths(100, 5_000), [100]);
        assert_eq!(lengths(100, 12_000), [34, 34, 32]);
        assert_eq!(lengths(800, 1_000_000), [100; MAX_BATCHES]);
    }
}
