//! Maps the offsets of a partition to those of its copy.

use serde::{Deserialize, Serialize};

/// Consecutive records that are also consecutive in the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Run {
    /// No record from this source offset up to `source` was copied.
    known_from: i64,
    source: i64,
    destination: i64,
    len: i64,
}

impl Run {
    const fn source_end(&self) -> i64 {
        self.source.saturating_add(self.len)
    }

    const fn destination_end(&self) -> i64 {
        self.destination.saturating_add(self.len)
    }
}

/// What a map knows about a source offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Translated {
    /// The new offset of the first copied record at or after it, or else the end of the copy.
    Exact(i64),
    /// It lies in a part that the map never had, or has dropped.
    Unknown {
        /// A new offset that skips no record.
        floor: Option<i64>,
        /// The next source offset that the map knows, and its new offset.
        next: Option<(i64, i64)>,
    },
}

/// The new offsets of a partition's records. A log without gaps needs one entry, however long it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetMap {
    /// The source offset from which the map is complete, while it has no runs.
    origin: i64,
    runs: Vec<Run>,
}

impl OffsetMap {
    /// Creates a map that knows nothing below the source offset `next`. `end` follows the last copied record.
    pub(crate) fn resumed(next: i64, end: Option<i64>) -> OffsetMap {
        let anchor = end.map(|destination| Run { known_from: next, source: next, destination, len: 0 });
        OffsetMap { origin: next, runs: anchor.into_iter().collect() }
    }

    /// Adds the next `len` copied records.
    pub(crate) fn push(&mut self, source: i64, destination: i64, len: i64) {
        match self.runs.last_mut() {
            Some(last) if last.len == 0 => *last = Run { known_from: last.known_from, source, destination, len },
            Some(last) if (last.source_end(), last.destination_end()) == (source, destination) => last.len += len,
            last => {
                let known_from = last.map_or(self.origin, |last| last.source_end());
                self.runs.push(Run { known_from, source, destination, len });
            }
        }
    }

    /// Looks up a source offset.
    pub(crate) fn translate(&self, offset: i64) -> Translated {
        let index = self.runs.partition_point(|run| run.source_end() <= offset);
        let floor = index.checked_sub(1).map(|previous| self.runs[previous].destination_end());
        match (self.runs.get(index), floor) {
            (Some(run), _) if offset >= run.known_from => {
                Translated::Exact(run.destination + (offset - run.source).max(0))
            }
            (Some(run), _) => Translated::Unknown { floor, next: Some((run.known_from, run.destination)) },
            (None, Some(end)) => Translated::Exact(end),
            (None, None) => Translated::Unknown { floor: None, next: None },
        }
    }

    /// Forgets the records from this new offset on, which the destination has lost.
    pub(crate) fn truncate_destination(&mut self, end: i64) {
        let first_lost = self.runs.partition_point(|run| run.destination_end() <= end);
        self.runs.truncate(first_lost + 1);
        if let Some(run) = self.runs.get_mut(first_lost) {
            (run.len, run.destination) = ((end - run.destination).max(0), run.destination.min(end));
        }
    }

    /// Drops entries until at most `limit` remain. Recent ones stay, because most groups are near the end.
    pub(crate) fn thin(&mut self, limit: usize) {
        while self.runs.len() > limit.max(4) {
            let older = self.runs.len() - limit.max(4) / 2;
            let mut index = 0;
            self.runs.retain(|_| {
                index += 1;
                index > older || index % 2 == 1
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The source has gaps, and other producers write to the destination.
        #[test]
        fn a_translation_is_exact_or_brackets_the_record(
            steps in prop::collection::vec((0..3_i64, 0..2_i64, 1..4_i64), 0..40),
            limit in 4..50_usize,
        ) {
            let mut map = OffsetMap::resumed(0, Some(7));
            let mut copied = Vec::new();
            let mut source = 0;
            let mut destination = 7;
            for &(gap, foreign, len) in &steps {
                (source, destination) = (source + gap, destination + foreign);
                map.push(source, destination, len);
                map.thin(limit);
                copied.extend((0..len).map(|n| (source + n, destination + n)));
                (source, destination) = (source + len, destination + len);
            }
            prop_assert!(map.runs.len() <= limit);
            let right = |offset| copied.iter().find(|(old, _)| *old >= offset).map_or(destination, |(_, new)| *new);
            for offset in 0..source + 2 {
                match map.translate(offset) {
                    Translated::Exact(new) => prop_assert_eq!(new, right(offset)),
                    Translated::Unknown { floor, next } => {
                        let (old, new) = next.unwrap();
                        prop_assert!(steps.len() > limit && floor.unwrap() <= right(offset));
                        prop_assert!(old > offset && new == right(old));
                    }
                }
            }
        }
    }

    #[test]
    fn a_lost_record_is_followed_by_the_next_one_that_is_copied() {
        let mut map = OffsetMap::resumed(0, Some(0));
        [(0, 0, 10), (20, 10, 10)].into_iter().for_each(|(old, new, len)| map.push(old, new, len));
        map.truncate_destination(4);
        map.push(30, 4, 5);
        assert_eq!([3, 8, 25, 31].map(|offset| map.translate(offset)), [3, 4, 4, 5].map(Translated::Exact));
    }

    #[test]
    fn a_resumed_map_knows_only_later_offsets() {
        let mut map = OffsetMap::resumed(10, None);
        assert_eq!(map.translate(10), Translated::Unknown { floor: None, next: None });
        map.push(12, 5, 2);
        assert_eq!(map.translate(9), Translated::Unknown { floor: None, next: Some((10, 5)) });
        assert_eq!([10, 13, 99].map(|offset| map.translate(offset)), [5, 6, 7].map(Translated::Exact));
    }
}
