//! Finds the records that were copied after the last checkpoint.
//!
//! A killed run has sent records that its checkpoint does not cover. They are at the tail of the destination, where
//! recovery looks them up instead of sending them twice.

use std::collections::{BTreeMap, BTreeSet};

use crate::fetch::{self, Fetcher, batch_error};
use crate::transfer::{Fingerprint, fingerprint};
use logbus_client::{At, Cluster, OffsetAt};
use logbus_ops::Result;

/// The records at the tail of the destination partitions that may be copies.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The fingerprint and the offset of each record that no source record has matched.
    unmatched: BTreeMap<At, BTreeSet<(Fingerprint, i64)>>,
    /// Pairs of source and destination partition for which a record was missing. Order is preserved within a pair, so
    /// no later record was copied either.
    exhausted: BTreeSet<(i32, At)>,
}

impl Tail {
    /// Reads the destination partitions from the offsets in `starts` to their current end.
    pub(super) async fn read(
        cluster: &Cluster,
        starts: &BTreeMap<At, i64>,
        keeps_timestamps: impl Fn(&str) -> bool,
    ) -> Result<Tail> {
        let ends = fetch::log_offsets(cluster, &starts.keys().cloned().collect::<Vec<_>>(), OffsetAt::Latest).await?;
        let ranges = ends.into_iter().filter_map(|(at, end)| Some((at.clone(), *starts.get(&at)?..end))).collect();
        // The open transaction of another producer must not hide the copies behind it.
        let mut fetcher = Fetcher::new(cluster, ranges).with_uncommitted_records();
        let mut tail = Tail::default();
        let mut scratch = Vec::new();
        while let Some(chunks) = fetcher.next().await? {
            for (at, batch) in chunks.iter().flat_map(|chunk| chunk.batches.iter().map(|batch| (&chunk.at, batch))) {
                if batch.header.is_transactional() {
                    continue;
                }
                let invalid = |source| batch_error(at, batch.header.base_offset.0, source);
                let with_time = keeps_timestamps(&at.0);
                let unmatched = tail.unmatched.entry(at.clone()).or_default();
                for record in batch.records(&mut scratch).map_err(invalid)? {
                    let record = record.map_err(invalid)?;
                    unmatched.insert((fingerprint(&record, with_time), record.offset.0));
                }
            }
        }
        Ok(tail)
    }

    /// Returns the number of records that no source record has matched.
    pub(super) fn len(&self) -> usize {
        self.unmatched.values().map(BTreeSet::len).sum()
    }

    /// Returns whether a record of source partition `from` may still be found in `to`.
    pub(super) fn may_have(&self, from: i32, to: &At) -> bool {
        self.unmatched.get(to).is_some_and(|left| !left.is_empty()) && !self.exhausted.contains(&(from, to.clone()))
    }

    /// Returns the offset of the record if it is already at the destination, and consumes the match. Set `in_order` if
    /// the killed run sent every record, so that nothing can follow a missing one.
    pub(super) fn take_match(&mut self, from: i32, to: &At, fingerprint: Fingerprint, in_order: bool) -> Option<i64> {
        let unmatched = self.unmatched.get_mut(to)?;
        let found = unmatched.range((fingerprint, i64::MIN)..=(fingerprint, i64::MAX)).next().copied();
        match found {
            Some(found) => drop(unmatched.remove(&found)),
            None if in_order => drop(self.exhausted.insert((from, to.clone()))),
            None => {}
        }
        found.map(|(_, offset)| offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_each_copy_once_and_stops_at_the_first_missing_record() {
        let to = ("t".to_owned(), 0);
        let records = BTreeSet::from([([1; 16], 5), ([1; 16], 6), ([2; 16], 7)]);
        let mut tail = Tail { unmatched: BTreeMap::from([(to.clone(), records)]), ..Tail::default() };
        assert_eq!(tail.take_match(0, &to, [9; 16], false), None, "a filter may have excluded it");
        assert!(tail.may_have(0, &to));
        assert_eq!([(); 3].map(|()| tail.take_match(0, &to, [1; 16], true)), [Some(5), Some(6), None]);
        assert!(!tail.may_have(0, &to), "nothing after a missing record was copied");
        assert!(tail.may_have(1, &to), "each source partition has its own order");
    }
}
