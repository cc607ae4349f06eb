//! Tracks the progress of a partition when some records are deferred to a later run.
//!
//! A dead-letter topic is often replayed in parts: first the records with one error, then the unroutable ones. A
//! checkpoint therefore needs more than one offset. It also lists the completed ranges after that offset.

use std::collections::VecDeque;

/// The completed offsets of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CompletedOffsets {
    /// All offsets below this one are complete.
    pub(super) next: i64,
    /// Completed ranges that follow deferred records, as ascending `(start, end)` pairs with an exclusive end.
    pub(super) ranges: Vec<(i64, i64)>,
}

/// Tracks one pass through a partition in offset order.
#[derive(Debug)]
pub(super) struct OffsetTracker {
    /// First offset that has not been processed.
    position: i64,
    done: CompletedOffsets,
    /// Ranges that earlier runs completed and this run has not reached yet.
    ahead: VecDeque<(i64, i64)>,
    /// Whether a record was deferred since the last completed one.
    has_gap: bool,
}

impl CompletedOffsets {
    /// Encodes the ranges as alternating lengths of deferred and completed offsets.
    pub(super) fn run_lengths(&self) -> Vec<i64> {
        let mut at = self.next;
        let turn = |&(from, to): &(i64, i64)| {
            let lengths = [from - at, to - from];
            at = to;
            lengths
        };
        self.ranges.iter().flat_map(turn).collect()
    }

    /// Returns the number of offsets below `end` that are not complete.
    pub(super) fn pending_below(&self, end: i64) -> u64 {
        let completed: i64 = self.ranges.iter().map(|(from, to)| end.min(*to) - end.min(*from)).sum();
        u64::try_from(end.saturating_sub(self.next).saturating_sub(completed)).unwrap_or(0)
    }

    /// Decodes the output of [`CompletedOffsets::run_lengths`].
    pub(super) fn from_run_lengths(next: i64, lengths: &[i64]) -> CompletedOffsets {
        let mut at = next;
        let range = |pair: &[i64; 2]| {
            let from = at.saturating_add(pair[0]);
            at = from.saturating_add(pair[1]);
            (from, at)
        };
        CompletedOffsets { next, ranges: lengths.as_chunks::<2>().0.iter().map(range).collect() }
    }
}

impl OffsetTracker {
    /// Starts at the first offset that earlier runs did not complete.
    pub(super) fn new(earlier: CompletedOffsets) -> OffsetTracker {
        let done = CompletedOffsets { next: earlier.next, ranges: Vec::new() };
        OffsetTracker { position: earlier.next, done, ahead: earlier.ranges.into(), has_gap: false }
    }

    /// Returns the first offset that has not been processed.
    pub(super) const fn position(&self) -> i64 {
        self.position
    }

    /// Returns the offset after the last one that any run has processed.
    pub(super) fn reached(&self) -> i64 {
        self.ahead.back().map_or(self.position, |(_, end)| self.position.max(*end))
    }

    /// Returns whether an earlier run completed the offset or this run has passed it, which can happen by skipping over
    /// an earlier run's range.
    pub(super) fn is_processed(&self, offset: i64) -> bool {
        if offset < self.position {
            return true;
        }
        let after = self.ahead.partition_point(|(from, _)| *from <= offset);
        after > 0 && offset < self.ahead[after - 1].1
    }

    /// Returns whether the next completed record would start a new range.
    pub(super) const fn has_gap(&self) -> bool {
        self.has_gap
    }

    /// Marks a record as complete.
    pub(super) fn finish(&mut self, offset: i64) {
        self.merge_earlier_ranges(offset);
        self.add(offset, offset + 1);
    }

    /// Defers a record to a later run.
    pub(super) fn defer(&mut self, offset: i64) {
        self.merge_earlier_ranges(offset);
        self.has_gap = true;
        self.position = offset + 1;
    }

    /// Advances to `next`. No unprocessed record may remain below it.
    pub(super) fn advance_to(&mut self, next: i64) {
        self.merge_earlier_ranges(next);
        if !self.has_gap {
            self.add(next, next);
        }
        self.position = self.position.max(next);
    }

    /// Returns the offsets completed by this run and all earlier ones.
    pub(super) fn done(&self) -> CompletedOffsets {
        let mut done = self.done.clone();
        done.ranges.extend(&self.ahead);
        done
    }

    /// Merges the ranges of earlier runs that start before `offset`.
    fn merge_earlier_ranges(&mut self, offset: i64) {
        while let Some(&(from, to)) = self.ahead.front().filter(|(from, _)| *from < offset) {
            self.ahead.pop_front();
            self.add(from, to);
        }
    }

    fn add(&mut self, from: i64, to: i64) {
        if self.has_gap {
            self.done.ranges.push((from, to));
        } else {
            let end = self.done.ranges.last_mut().map_or(&mut self.done.next, |last| &mut last.1);
            *end = to.max(*end);
        }
        self.has_gap = false;
        self.position = self.position.max(to);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn remembers_deferred_records_and_completed_ranges() {
        let mut walk = OffsetTracker::new(CompletedOffsets::default());
        for offset in 0..10 {
            if [3, 4, 8].contains(&offset) { walk.defer(offset) } else { walk.finish(offset) }
        }
        // A transaction marker follows the last record.
        walk.advance_to(11);
        let done = walk.done();
        assert_eq!(done, CompletedOffsets { next: 3, ranges: vec![(5, 8), (9, 11)] });
        assert_eq!(
            (done.run_lengths(), CompletedOffsets::from_run_lengths(3, &done.run_lengths())),
            (vec![2, 3, 1, 2], done.clone())
        );

        assert_eq!([0, 4, 7, 11].map(|end| done.pending_below(end)), [0, 1, 2, 3]);

        let mut rest = OffsetTracker::new(done);
        let unknown: Vec<i64> = (3..11).filter(|&offset| !rest.is_processed(offset)).collect();
        assert_eq!(unknown, [3, 4, 8]);
        rest.finish(3);
        assert_eq!(
            rest.done(),
            CompletedOffsets { next: 4, ranges: vec![(5, 8), (9, 11)] },
            "stopping here keeps the later ranges"
        );
        rest.finish(4);
        rest.finish(8);
        rest.advance_to(11);
        assert_eq!(rest.done(), CompletedOffsets { next: 11, ranges: vec![] });
    }

    proptest! {
        /// Every record is copied exactly once, whatever subset each run selects, whatever its fetch size and wherever
        /// it stops.
        #[test]
        fn every_record_is_done_once(
            runs in prop::collection::vec((prop::collection::vec(any::<bool>(), 30), 0..31_i64), 0..6),
            at_once in 1..12_i64,
        ) {
            let mut times = [0; 30];
            let mut done = CompletedOffsets::default();
            let everything = (vec![true; 30], 30);
            for (takes, until) in runs.iter().chain([&everything]) {
                let mut walk = OffsetTracker::new(CompletedOffsets::from_run_lengths(done.next, &done.run_lengths()));
                for offset in done.next..*until {
                    if walk.is_processed(offset) {
                        continue;
                    }
                    if takes[offset as usize] {
                        walk.finish(offset);
                        times[offset as usize] += 1;
                    } else {
                        walk.defer(offset);
                    }
                    if (offset + 1) % at_once == 0 {
                        walk.advance_to(offset + 1);
                    }
                }
                done = walk.done();
            }
            prop_assert_eq!(times, [1; 30]);
        }
    }
}
