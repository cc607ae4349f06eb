//! Tracks the records that were just appended. Reads do not verify them: their checksums were validated before the
//! append, and they are still in the page cache.

use logbus_model::{Offset, TimestampMs};

/// Appends are grouped into periods of this length, and two periods are kept. A record is therefore recent for at least
/// one second, and at most two.
const PERIOD_MS: u64 = 1_000;
/// A period ends early when it has this many bytes.
const PERIOD_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, Debug)]
struct Period {
    first_offset: Offset,
    start: TimestampMs,
}

impl Period {
    const NONE: Period = Period { first_offset: Offset(i64::MAX), start: TimestampMs::NONE };

    /// Returns the time since the start. A clock that is set back ends a period, like one that is set forward.
    const fn age_ms(self, now: TimestampMs) -> u64 {
        now.0.abs_diff(self.start.0)
    }
}

/// The offsets and times of a log's latest appends.
#[derive(Debug)]
pub(crate) struct RecentAppends {
    previous: Period,
    current: Period,
    current_bytes: u64,
}

impl RecentAppends {
    pub(crate) const NONE: RecentAppends =
        RecentAppends { previous: Period::NONE, current: Period::NONE, current_bytes: 0 };

    pub(crate) fn record(&mut self, first_offset: Offset, bytes: u64, now: TimestampMs) {
        if self.current.age_ms(now) >= PERIOD_MS || self.current_bytes >= PERIOD_BYTES {
            self.previous = self.current;
            self.current = Period { first_offset, start: now };
            self.current_bytes = 0;
        }

        // The offset is lower after a truncation.
        self.current.first_offset = self.current.first_offset.min(first_offset);
        self.current_bytes += bytes;
    }

    /// Returns whether all records from `offset` on were just appended.
    pub(crate) fn contains(&self, offset: Offset, now: TimestampMs) -> bool {
        let covers = |period: Period| period.first_offset <= offset && period.age_ms(now) < 2 * PERIOD_MS;
        covers(self.current) || covers(self.previous)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::NOW;

    #[test]
    fn a_record_is_recent_for_one_to_two_seconds() {
        let mut recent = RecentAppends::NONE;
        for tick in 0..100 {
            let now = NOW + tick * 100;
            recent.record(Offset(tick), 1, now);
            assert!(recent.contains(Offset((tick - 10).max(0)), now), "{tick}");
            assert!(!recent.contains(Offset(tick - 20), now), "{tick}");
        }
        assert!(!recent.contains(Offset(99), NOW + 11_900), "no further append is needed");
        assert!(!recent.contains(Offset(99), NOW), "the clock was set back");
    }

    #[test]
    fn a_record_is_recent_for_a_bounded_number_of_bytes() {
        let mut recent = RecentAppends::NONE;
        (0..5).for_each(|offset| recent.record(Offset(offset), PERIOD_BYTES / 2, NOW));
        assert!(!recent.contains(Offset(1), NOW) && recent.contains(Offset(2), NOW));
    }

    #[test]
    fn an_append_after_a_truncation_is_recent() {
        let mut recent = RecentAppends::NONE;
        recent.record(Offset(9), 1, NOW);
        recent.record(Offset(5), 1, NOW);
        assert!(!recent.contains(Offset(4), NOW) && recent.contains(Offset(5), NOW));
    }
}
