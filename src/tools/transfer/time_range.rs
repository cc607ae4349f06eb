//! The one meaning of `--since` and `--until` as times.
//!
//! Producers choose the timestamps, so they need not follow the offsets. A read may start at the first record at or
//! after `since`, but it cannot stop at the first one after `until`. It tests every record up to the end of the log.

use logbus_text::display::rfc3339;

/// The timestamps from `since` (inclusive) to `until` (exclusive), in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeRange {
    since_ms: Option<i64>,
    until_ms: Option<i64>,
}

/// A time range that cannot contain any record. It is a usage error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the time range is empty: its start, {}, is not before its end, {}", rfc3339(*since_ms), rfc3339(*until_ms))]
pub struct EmptyRange {
    since_ms: i64,
    until_ms: i64,
}

impl EmptyRange {
    /// What the user should do about it.
    pub const HINT: &str = "the earlier time comes first, as in --since -2h --until -1h";
}

impl TimeRange {
    /// The range without limits.
    pub const ALL: TimeRange = TimeRange { since_ms: None, until_ms: None };

    /// Creates a range. A limit that is `None` is open.
    ///
    /// # Errors
    /// [`EmptyRange`] unless `since_ms` is before `until_ms`.
    pub const fn new(since_ms: Option<i64>, until_ms: Option<i64>) -> Result<TimeRange, EmptyRange> {
        match (since_ms, until_ms) {
            (Some(since_ms), Some(until_ms)) if since_ms >= until_ms => Err(EmptyRange { since_ms, until_ms }),
            _ => Ok(TimeRange { since_ms, until_ms }),
        }
    }

    /// Returns the lowest timestamp in the range, if it has a start.
    pub const fn since_ms(self) -> Option<i64> {
        self.since_ms
    }

    /// Returns the first timestamp after the range, if it has an end.
    pub const fn until_ms(self) -> Option<i64> {
        self.until_ms
    }

    /// Returns whether the range has no limit.
    pub const fn is_all(self) -> bool {
        self.since_ms.is_none() && self.until_ms.is_none()
    }

    /// Returns whether a record with this timestamp is in the range.
    #[inline]
    pub fn contains(self, timestamp_ms: i64) -> bool {
        self.since_ms.is_none_or(|since| timestamp_ms >= since)
            && self.until_ms.is_none_or(|until| timestamp_ms < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_is_inclusive_and_the_end_is_exclusive() {
        let range = TimeRange::new(Some(10), Some(20)).unwrap();
        assert_eq!([9, 10, 19, 20].map(|time| range.contains(time)), [false, true, true, false]);
        assert!(TimeRange::ALL.contains(-1));
    }

    #[test]
    fn an_empty_range_is_refused() {
        assert!(TimeRange::new(Some(10), Some(10)).is_err());
        assert!(TimeRange::new(Some(11), Some(10)).is_err());
    }
}
