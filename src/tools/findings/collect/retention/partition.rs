//! A partition's retention limits, and the lookups that they call for.

use crate::collect::configs::TopicConfig;
use crate::collect::logs::Log;
use logbus_client::FoundOffset;

pub(crate) const MINUTE_MS: i64 = 60_000;
pub(crate) const HOUR_MS: i64 = 60 * MINUTE_MS;
/// Kafka's default `log.retention.check.interval.ms`.
pub(crate) const USUAL_CHECK_INTERVAL_MS: i64 = 5 * MINUTE_MS;

/// A partition is reported when it keeps this many times its limit. With the default `segment.ms`, a quiet topic with a
/// retention of one day ordinarily keeps eight.
pub(crate) const EXCESS_FACTOR: i64 = 10;
/// A smaller excess is not reported. It is also the smallest `segment.bytes`.
pub(crate) const MIN_EXCESS_BYTES: i64 = 1 << 20;
/// A timestamp is in the future from here on. Kafka 4 accepts one that is an hour ahead.
const MIN_AHEAD_MS: i64 = 2 * HOUR_MS;
/// The tolerated difference between this machine's clock and the brokers'.
const CLOCK_SKEW_MS: i64 = 10 * MINUTE_MS;

/// A partition with a retention limit, and what the lookups have found in it.
#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) log: Log,
    pub(crate) config: TopicConfig,
    pub(crate) check_interval_ms: i64,
    pub(crate) now_ms: i64,
    pub(crate) offsets: Option<Offsets>,
    /// A record at or after [`Partition::future_limit_ms`].
    pub(crate) future: Option<FoundOffset>,
    /// The timestamp of the record at [`Partition::offset_past_future`].
    pub(crate) past_future_ms: Option<i64>,
    /// The first record that has a timestamp. Only a suspect has it.
    pub(crate) first_dated: Option<FoundOffset>,
    /// Whether no record is as new as [`Partition::long_expired_ms`].
    pub(crate) has_long_expired: bool,
    /// The time for which a poller has seen the same expired segments.
    pub(crate) waited_ms: i64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Offsets {
    pub(crate) start: i64,
    /// The first record within `retention.ms`, or else the end offset.
    pub(crate) first_unexpired: i64,
    pub(crate) end: i64,
}

impl Partition {
    pub(crate) const fn new(log: Log, config: TopicConfig, check_interval_ms: i64, now_ms: i64) -> Partition {
        Partition {
            log,
            config,
            check_interval_ms,
            now_ms,
            offsets: None,
            future: None,
            past_future_ms: None,
            first_dated: None,
            has_long_expired: false,
            waited_ms: 0,
        }
    }

    /// Returns the timestamp before which records have expired. A tiered topic has none, because a lookup would read
    /// from its bucket.
    pub(crate) fn expiry_ms(&self) -> Option<i64> {
        let retention_ms = self.config.retention_ms.filter(|_| !self.config.is_tiered)?;
        Some(self.now_ms - retention_ms).filter(|expiry_ms| *expiry_ms > 0)
    }

    /// Returns the timestamp before which an earlier retention check would have deleted a log that ends there.
    pub(crate) fn long_expired_ms(&self) -> Option<i64> {
        Some(self.expiry_ms()?.saturating_sub(self.check_interval_ms.saturating_mul(2)).saturating_sub(CLOCK_SKEW_MS))
    }

    /// Returns the timestamp from which a record at least doubles the retention.
    pub(crate) fn future_limit_ms(&self) -> Option<i64> {
        self.now_ms.checked_add(self.config.retention_ms?.max(MIN_AHEAD_MS))
    }

    pub(crate) fn is_future(&self, record: &FoundOffset) -> bool {
        self.future_limit_ms().is_some_and(|limit_ms| record.timestamp >= limit_ms)
    }

    /// Returns an offset beyond the segment of the future record, if all records before that one have expired. The
    /// segment stops retention until the log starts after its end, which clients cannot see, so this leaves a margin.
    pub(crate) fn offset_past_future(&self) -> Option<i64> {
        let future = self.future?.offset;
        let Offsets { start, first_unexpired, end } = self.offsets.filter(|_| !self.config.is_compacted)?;

        let records_per_byte = (end - start) as f64 / self.log.bytes as f64;
        let two_segments = (2.0 * self.config.segment_bytes as f64 * records_per_byte).ceil() as i64;
        let offset = future.max(start).saturating_add(two_segments);
        (first_unexpired >= future && offset < end).then_some(offset)
    }

    /// Returns whether so much has expired that the ages of the records are worth looking up.
    pub(crate) fn is_suspect(&self) -> bool {
        let has_expired =
            self.offsets.is_some_and(|offsets| offsets.start < offsets.end && offsets.first_unexpired >= offsets.end);
        has_expired || self.expired_bytes().is_some()
    }

    /// Returns whether the next retention check should delete a large part of it.
    pub(crate) fn awaits_deletion(&self) -> bool {
        self.overdue_age_ms().is_some_and(|age_ms| !self.fits_one_segment(age_ms))
    }

    /// Estimates the size of the expired records, if they are most of the log and not tiny.
    pub(crate) fn expired_bytes(&self) -> Option<i64> {
        // Compaction leaves gaps in the offsets, most of all among the old ones.
        let Offsets { start, first_unexpired, end } = self.offsets.filter(|_| !self.config.is_compacted)?;
        let share = (first_unexpired.min(end) - start) as f64 / (end - start).max(1) as f64;

        let bytes = (self.log.bytes as f64 * share) as i64;
        (share >= 0.5 && bytes >= MIN_EXCESS_BYTES).then_some(bytes)
    }

    /// Returns the time within which a retention check with an ordinary interval has run.
    pub(crate) fn check_delay_ms(&self) -> i64 {
        2 * self.check_interval_ms.min(USUAL_CHECK_INTERVAL_MS) + MINUTE_MS
    }

    /// Returns the age of the oldest record, if the partition keeps much more than `retention.ms`.
    pub(crate) fn overdue_age_ms(&self) -> Option<i64> {
        self.expired_bytes()?;
        let retention_ms = self.config.retention_ms?;
        let age_ms = self.now_ms - self.first_dated?.timestamp;

        let limit_ms = retention_ms.saturating_mul(EXCESS_FACTOR).max(retention_ms + self.check_delay_ms());
        (age_ms > limit_ms).then_some(age_ms)
    }

    /// Returns whether the expired records can share one segment with records that have not expired.
    pub(crate) fn fits_one_segment(&self, age_ms: i64) -> bool {
        let TopicConfig { retention_ms, segment_ms, segment_bytes, .. } = self.config;
        let max_age_ms = segment_ms.saturating_add(retention_ms.unwrap_or(0) + self.check_delay_ms());
        let has_unexpired = self.offsets.is_some_and(|offsets| offsets.first_unexpired < offsets.end);
        has_unexpired && age_ms <= max_age_ms && self.expired_bytes() <= Some(segment_bytes)
    }
}
