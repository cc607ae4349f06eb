//! Decides when tumbling windows close and which records are late. It does no I/O.

use std::collections::BTreeMap;

use crate::table_ref::Tumble;

/// The open windows of a query.
#[derive(Debug)]
pub(crate) struct Windows {
    tumble: Tumble,
    /// All windows that start before this time are closed.
    closed_until: i64,
    /// For the start of each open window, its first offset in each partition.
    open: BTreeMap<i64, BTreeMap<i32, i64>>,
    /// The highest event time of each partition.
    times: BTreeMap<i32, i64>,
}

impl Windows {
    pub fn new(tumble: Tumble, closed_until: i64) -> Windows {
        Windows { tumble, closed_until, open: BTreeMap::new(), times: BTreeMap::new() }
    }

    pub fn closed_until(&self) -> i64 {
        self.closed_until
    }

    /// Returns whether an event time is too far in the future to count.
    pub fn is_too_far_ahead(&self, time: i64, now: i64) -> bool {
        time > now.saturating_add(self.tumble.max_ahead_ms)
    }

    /// Reopens the windows after the current one if such a time has closed them, and returns whether it did. The
    /// earlier windows stay closed, because their rows may have been written.
    pub fn reopen_future(&mut self, now: i64) -> bool {
        let next = self.tumble.window_start(now).saturating_add(self.tumble.size_ms);
        let reopens = self.closed_until > next && self.is_too_far_ahead(self.closed_until, now);
        if reopens {
            self.closed_until = next;
        }
        reopens
    }

    /// Adds a record to its window, and returns whether that window is still open.
    pub fn add(&mut self, partition: i32, offset: i64, time: i64) -> bool {
        let highest = self.times.entry(partition).or_insert(time);
        *highest = time.max(*highest);
        let start = self.tumble.window_start(time);
        if start >= self.closed_until {
            self.open.entry(start).or_default().entry(partition).or_insert(offset);
        }
        start >= self.closed_until
    }

    /// Closes the windows that every active partition has passed by the grace period, and returns their starts. If no
    /// partition is active, the highest event time counts.
    pub fn close(&mut self, active: &[i32]) -> Vec<i64> {
        let slowest = active.iter().map(|partition| self.times.get(partition).copied()).min();
        if let Some(watermark) = slowest.unwrap_or_else(|| self.times.values().copied().max()) {
            let until = self.tumble.window_start(watermark.saturating_sub(self.tumble.grace_ms));
            self.closed_until = self.closed_until.max(until);
        }
        let still_open = self.open.split_off(&self.closed_until);
        std::mem::replace(&mut self.open, still_open).into_keys().collect()
    }

    /// Returns the first offset of each partition that belongs to an open window.
    pub fn first_open_offsets(&self) -> BTreeMap<i32, i64> {
        let mut first: BTreeMap<i32, i64> = BTreeMap::new();
        for (partition, offset) in self.open.values().flatten() {
            first.entry(*partition).and_modify(|first| *first = (*offset).min(*first)).or_insert(*offset);
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn windows(closed_until: i64) -> Windows {
        Windows::new(Tumble { size_ms: 10, grace_ms: 5, max_ahead_ms: 100, time: None }, closed_until)
    }

    #[test]
    fn a_window_closes_when_every_active_partition_has_passed_its_grace_period() {
        let mut windows = windows(i64::MIN);
        assert!(windows.add(0, 0, 3) && windows.add(0, 1, 40));
        assert_eq!(windows.close(&[0, 1]), [0; 0], "partition 1 has no records yet");
        assert!(windows.add(1, 0, 14));
        assert_eq!(windows.close(&[0, 1]), [0; 0]);
        assert!(windows.add(1, 1, 15));
        assert_eq!(windows.close(&[0, 1]), [0]);
        assert!(!windows.add(1, 2, 9));
        assert_eq!((windows.close(&[]), windows.first_open_offsets()), (vec![10], BTreeMap::from([(0, 1)])));
    }

    #[test]
    fn only_future_windows_that_an_absurd_time_has_closed_are_reopened() {
        for (saved, resumed) in [(i64::MIN, i64::MIN), (20, 20), (150, 150), (160, 60), (55_000, 60)] {
            let mut windows = windows(saved);
            assert_eq!((windows.reopen_future(55), windows.closed_until()), (saved != resumed, resumed));
        }
    }

    proptest! {
        #[test]
        fn a_restart_from_any_checkpoint_rebuilds_the_open_windows(
            records in prop::collection::vec((0..2_i32, -20..80_i64), 1..40),
        ) {
            let mut before = windows(i64::MIN);
            for (offset, (partition, time)) in (0..).zip(&records) {
                before.add(*partition, offset, *time);
                before.close(&[0, 1]);
            }
            let mut after = windows(before.closed_until());
            let first = before.first_open_offsets();
            for (offset, (partition, time)) in (0..).zip(&records) {
                if first.get(partition).is_some_and(|first| offset >= *first) {
                    after.add(*partition, offset, *time);
                }
            }
            prop_assert_eq!(after.open, before.open);
        }
    }
}
