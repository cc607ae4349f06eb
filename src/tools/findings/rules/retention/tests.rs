use super::*;
use crate::Evidence;
use crate::collect::logs::Log;
use crate::collect::retention::partition::{Offsets, USUAL_CHECK_INTERVAL_MS};

const NOW_MS: i64 = 1_800_000_000_000;
const ONE_HOUR: &str = "retention.ms=3600000";
const ONE_WEEK: &str = "retention.ms=604800000";

/// A log whose records are of equal size. An age of `None` is a record without a timestamp.
struct Case {
    topic: &'static str,
    megabytes: f64,
    ages_ms: Vec<Option<i64>>,
    check_interval_ms: i64,
    waited_ms: i64,
}

impl Case {
    /// Returns 100 records, evenly spread between two ages.
    fn aged(oldest_ms: i64, newest_ms: i64) -> Case {
        let ages_ms = (0..100).map(|index| Some(oldest_ms - (oldest_ms - newest_ms) * index / 99)).collect();
        Case { topic: "t", megabytes: 100.0, ages_ms, check_interval_ms: USUAL_CHECK_INTERVAL_MS, waited_ms: 0 }
    }

    fn first_from(&self, timestamp_ms: Option<i64>) -> Option<FoundOffset> {
        let wanted = timestamp_ms?;
        let record = |(offset, age_ms): (i64, &Option<i64>)| {
            Some(FoundOffset { offset, timestamp: NOW_MS - (*age_ms)?, leader_epoch: 0 })
        };
        (0..).zip(&self.ages_ms).filter_map(record).find(|record| record.timestamp >= wanted)
    }

    fn finding(&self, overrides: &str) -> Option<Finding> {
        let log = Log { topic: self.topic.to_owned(), bytes: (self.megabytes * 1_048_576.0) as i64, ..Log::default() };
        let mut partition = Partition::new(log, TopicConfig::with(overrides), self.check_interval_ms, NOW_MS);

        let end = self.ages_ms.len() as i64;
        let first_unexpired = self.first_from(partition.expiry_ms()).map_or(end, |record| record.offset);
        partition.offsets = partition.expiry_ms().map(|_| Offsets { start: 0, first_unexpired, end });
        partition.future = self.first_from(partition.future_limit_ms());
        let past_future = partition.offset_past_future().and_then(|offset| self.ages_ms[offset as usize]);
        partition.past_future_ms = past_future.map(|age_ms| NOW_MS - age_ms);
        if partition.is_suspect() {
            partition.first_dated = self.first_from(Some(0));
            partition.has_long_expired = self.first_from(partition.long_expired_ms()).is_none();
        }
        partition.waited_ms = self.waited_ms;
        partition.finding()
    }

    fn reason(&self, overrides: &str) -> Option<Reason> {
        let Evidence::Topic(evidence) = self.finding(overrides)?.evidence else { return None };
        Some(evidence.reason)
    }
}

#[test]
fn one_record_from_next_year_stops_retention_by_time() {
    let mut case = Case::aged(MINUTE_MS, 0);
    case.ages_ms[7] = Some(-365 * DAY_MS);

    assert_eq!(case.reason(ONE_HOUR), Some(Reason::FutureTimestamp));
    assert_eq!(case.reason("retention.ms=3600000 remote.storage.enable=true"), Some(Reason::FutureTimestamp));
    assert_eq!(case.reason("retention.ms=-1"), None);
    assert_eq!(case.reason("retention.ms=9223372036854775807"), None);
    assert_eq!(case.reason("retention.ms=3600000 cleanup.policy=compact"), None);
}

#[test]
fn a_trim_is_suggested_only_if_the_whole_segment_of_the_future_record_has_expired() {
    let next = |oldest_ms, overrides| {
        let mut case = Case::aged(oldest_ms, 0);
        case.ages_ms[7] = Some(-365 * DAY_MS);
        case.finding(overrides).unwrap().next
    };
    let small_segments = "retention.ms=3600000 segment.bytes=8388608";

    assert_eq!(next(DAY_MS, small_segments).to_string(), "logbus topics trim t --partitions 0 --offset 23");
    assert!(next(70 * MINUTE_MS, small_segments).fix().is_none());
    assert!(next(DAY_MS, ONE_HOUR).fix().is_none());
}

#[test]
fn a_wrong_time_zone_matters_only_beside_a_short_retention() {
    let case = Case::aged(0, -8 * HOUR_MS);
    assert_eq!(case.reason(ONE_WEEK), None);
    assert_eq!(case.reason(ONE_HOUR), Some(Reason::FutureTimestamp));
}

#[test]
fn a_segment_that_spans_days_defeats_a_retention_of_an_hour() {
    let finding = Case::aged(5 * DAY_MS, 0).finding(ONE_HOUR).unwrap();
    assert_eq!(finding.id.to_string(), "retention-overdue:t");
    assert_eq!(finding.next.to_string(), "logbus configs set --topic t segment.ms=3600000 --dry-run");
}

#[test]
fn an_ordinary_or_tiny_excess_is_not_reported() {
    assert_eq!(Case::aged(14 * DAY_MS, 0).reason(ONE_WEEK), None);
    assert_eq!(Case::aged(8 * DAY_MS, 0).reason("retention.ms=86400000"), None);
    assert_eq!(Case::aged(6 * MINUTE_MS, 0).reason("retention.ms=1000"), None);
    assert_eq!(Case { megabytes: 0.5, ..Case::aged(5 * DAY_MS, 0) }.reason(ONE_HOUR), None);
}

#[test]
fn expired_segments_are_reported_only_once_retention_checks_have_left_them() {
    let overrides = "retention.ms=3600000 segment.ms=600000";
    let case = || Case::aged(5 * DAY_MS, 0);

    assert_eq!(case().reason(overrides), None);
    assert_eq!(Case { waited_ms: HOUR_MS, ..case() }.reason(overrides), Some(Reason::NotDeleted));
    assert_eq!(Case { check_interval_ms: 7 * DAY_MS, ..case() }.reason(overrides), Some(Reason::NotDeleted));
}

#[test]
fn records_without_timestamps_are_a_cause_only_if_later_ones_show_their_age() {
    let mut case = Case::aged(30 * DAY_MS, 0);
    case.ages_ms[..10].fill(None);
    assert_eq!(case.reason(ONE_HOUR), Some(Reason::MissingTimestamps));

    case.ages_ms.fill(None);
    assert_eq!(case.reason(ONE_HOUR), None);
}

#[test]
fn a_segment_that_dwarfs_the_size_limit_is_reported() {
    let case = Case::aged(MINUTE_MS, 0);
    assert_eq!(case.reason("retention.bytes=2000000"), Some(Reason::SegmentTooLarge));
    assert_eq!(case.reason("retention.bytes=50000000"), None);
    assert_eq!(case.reason("retention.bytes=2000000 segment.bytes=2000000"), None);
}

#[test]
fn timestamps_in_seconds_are_named() {
    let age_ms = NOW_MS - NOW_MS / 1000;
    let finding = Case::aged(age_ms, age_ms).finding(ONE_WEEK).unwrap();

    assert_eq!(finding.id.to_string(), "retention-premature:t");
    assert_eq!(finding.next.to_string(), "logbus configs set --topic t message.timestamp.type=LogAppendTime --dry-run");
}

#[test]
fn a_replay_from_beyond_the_retention_gets_a_retention_that_keeps_it() {
    let finding = Case::aged(30 * DAY_MS, 20 * DAY_MS).finding(ONE_WEEK).unwrap();
    assert_eq!(
        finding.next.to_string(),
        format!("logbus configs set --topic t retention.ms={} --dry-run", 38 * DAY_MS)
    );
}

#[test]
fn a_backfill_an_idle_topic_a_purge_and_a_repartition_topic_are_not_premature() {
    assert_eq!(Case::aged(6 * DAY_MS, 5 * DAY_MS).reason(ONE_WEEK), None);
    assert_eq!(Case::aged(9 * DAY_MS, 7 * DAY_MS + 4 * MINUTE_MS).reason(ONE_WEEK), None);
    assert_eq!(Case::aged(2 * DAY_MS, DAY_MS).reason("retention.ms=1000"), None);
    assert_eq!(Case { topic: "app-counts-repartition", ..Case::aged(30 * DAY_MS, 20 * DAY_MS) }.reason(ONE_WEEK), None);
}
