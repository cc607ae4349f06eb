//! Finds the topics whose retention keeps too much or deletes too soon, and says why.
//!
//! The rules follow Kafka's `UnifiedLog`: retention deletes whole segments from the start of the log, each when its
//! largest timestamp has expired. A segment rolls at `segment.bytes`, or when its timestamps span `segment.ms`.

use super::topics::{self, Reason, TopicStorage};
use crate::collect::Collected;
use crate::collect::configs::TopicConfig;
use crate::collect::retention::Partition;
use crate::collect::retention::partition::{EXCESS_FACTOR, HOUR_MS, MIN_EXCESS_BYTES, MINUTE_MS};
use crate::rule::{Input, Outcome};
use crate::{Finding, Fix, Kind, Next};
use logbus_client::FoundOffset;
use logbus_model::SuggestedCommand;
use logbus_model::format::{millis, size};
use logbus_text::times::rfc3339;

const DAY_MS: i64 = 24 * HOUR_MS;
/// The years 2001 to 2286 in seconds, which as milliseconds are in 1970.
const SECONDS_AS_MS: std::ops::Range<i64> = 1_000_000_000..10_000_000_000;

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    topics::outcome(input, &collected.topics.retention, |all| all.iter().filter_map(Partition::finding).collect())
}

fn set_config(topic: &str, name: &str, value: impl ToString) -> Next {
    Fix::set_topic_config(topic, name, value).into()
}

impl Partition {
    fn finding(&self) -> Option<Finding> {
        self.future_timestamp().or_else(|| self.overdue()).or_else(|| self.premature()).or_else(|| self.oversized())
    }

    fn future_timestamp(&self) -> Option<Finding> {
        let record = self.future?;
        let retention_ms = self.config.retention_ms?;

        let cause = format!("a timestamp in the future stops the retention of {}", self.log.topic);
        let mut effect = format!(
            "{}; until then, retention.ms of {} deletes neither it nor any later record",
            self.date_of(record),
            millis(retention_ms)
        );

        let has_expired = |_: &i64| self.past_future_ms.is_some_and(|ms| Some(ms) < self.expiry_ms());
        let next = if let Some(offset) = self.offset_past_future().filter(has_expired) {
            effect.push_str("; a trim deletes it and the expired records around it, with any others that are misdated");
            Fix::TrimPartition { topic: self.log.topic.clone(), partition: self.log.partition, offset }.into()
        } else {
            let advice = "correct the producer's timestamps, and reject such records with message.timestamp.after.max.ms; \
                          then remove the whole segment with retention.bytes or ";
            Next::from(advice).then(SuggestedCommand::new("topics trim")).then(", which delete records of any age")
        };
        Some(self.warning(Reason::FutureTimestamp, Some(record), cause, effect, next))
    }

    fn overdue(&self) -> Option<Finding> {
        let age_ms = self.overdue_age_ms()?;
        let retention_ms = self.config.retention_ms?;
        let topic = &self.log.topic;
        let leader = self.log.leader;

        let is_waiting = self.waited_ms > retention_ms.min(self.config.segment_ms) + self.check_delay_ms();
        let (reason, why, next) = if self.fits_one_segment(age_ms) {
            let why = format!("its segments roll only after {}", millis(self.config.segment_ms));
            (Reason::SegmentNotRolled, why, set_config(topic, "segment.ms", retention_ms.max(MINUTE_MS)))
        } else if self.first_dated?.offset > self.offsets?.start {
            let why = "its first records have no timestamps, so they expire by the age of their files".to_owned();
            (Reason::MissingTimestamps, why, set_config(topic, "message.timestamp.type", "LogAppendTime"))
        } else if self.check_interval_ms > retention_ms.max(HOUR_MS) {
            let why = format!("broker {leader} checks it only every {}", millis(self.check_interval_ms));
            (Reason::NotDeleted, why, "lower log.retention.check.interval.ms, and restart the brokers".into())
        } else if is_waiting {
            let why = format!("broker {leader} does not delete its expired segments");
            (
                Reason::NotDeleted,
                why,
                format!("look for errors about {} in the log of broker {leader}", self.log.name()).into(),
            )
        } else {
            // After a replay, or a change to `retention.ms`, the next retention check deletes them.
            return None;
        };

        let cause = format!("{topic} keeps records beyond its retention of {}, because {why}", millis(retention_ms));
        let expired = size(self.expired_bytes()?);
        let mut effect =
            format!("about {expired} of {} have expired, up to an age of {}", self.log.name(), millis(age_ms));
        if reason == Reason::SegmentNotRolled {
            effect.push_str("; with shorter segments, retention deletes them");
        }
        Some(self.warning(reason, self.first_dated, cause, effect, next))
    }

    fn premature(&self) -> Option<Finding> {
        let record = self.first_dated.filter(|_| self.has_long_expired)?;
        let retention_ms = self.config.retention_ms?;
        let topic = &self.log.topic;
        // Streams reads a repartition topic at once, and a retention of seconds is the usual way to empty a topic.
        if topic.ends_with("-repartition") || retention_ms < MINUTE_MS && !SECONDS_AS_MS.contains(&record.timestamp) {
            return None;
        }

        let (reason, cause, remark, next) = if SECONDS_AS_MS.contains(&record.timestamp) {
            let cause = format!("retention deletes new records of {topic}, whose timestamps are in seconds");
            let remark = "the producer must send milliseconds, or the broker must replace the timestamps";
            (Reason::TimestampsInSeconds, cause, remark, set_config(topic, "message.timestamp.type", "LogAppendTime"))
        } else {
            let cause =
                format!("all records of {} are older than its retention of {}", self.log.name(), millis(retention_ms));
            let remark = "they arrived that old, unless the retention was just lowered or the broker just started";
            (Reason::OldTimestamps, cause, remark, self.keep_old_records(record, retention_ms))
        };

        let interval = millis(self.check_interval_ms);
        let effect = format!("{}, and is deleted within {interval}; {remark}", self.date_of(record));
        Some(self.warning(reason, Some(record), cause, effect, next))
    }

    /// Returns the change that keeps replayed records for as long as new ones.
    fn keep_old_records(&self, first: FoundOffset, retention_ms: i64) -> Next {
        // A timestamp near zero is no date, so no retention would suit it.
        if first.timestamp < SECONDS_AS_MS.end {
            return set_config(&self.log.topic, "message.timestamp.type", "LogAppendTime");
        }
        let days = (self.now_ms - first.timestamp + retention_ms) / DAY_MS + 1;
        set_config(&self.log.topic, "retention.ms", days * DAY_MS)
    }

    fn oversized(&self) -> Option<Finding> {
        let TopicConfig { retention_bytes, segment_bytes, is_tiered, .. } = self.config;
        let limit = retention_bytes.filter(|_| !is_tiered)?;
        let wanted_segment_bytes = limit.max(MIN_EXCESS_BYTES);
        // Anything beyond one more segment is deleted by the next retention check.
        let is_one_segment = self.log.bytes <= limit.saturating_add(segment_bytes);
        if self.log.bytes <= wanted_segment_bytes.saturating_mul(EXCESS_FACTOR) || !is_one_segment {
            return None;
        }

        let topic = &self.log.topic;
        let cause = format!(
            "{topic} keeps more than its retention.bytes of {}, because its segments roll only at {}",
            size(limit),
            size(segment_bytes)
        );
        let effect = format!(
            "{} has {}; with smaller segments, retention deletes the excess",
            self.log.name(),
            size(self.log.bytes)
        );
        let next = set_config(topic, "segment.bytes", wanted_segment_bytes);
        Some(self.warning(Reason::SegmentTooLarge, None, cause, effect, next))
    }

    fn date_of(&self, record: FoundOffset) -> String {
        format!("offset {} of {} is dated {}", record.offset, self.log.name(), rfc3339(record.timestamp))
    }

    fn warning(
        &self,
        reason: Reason,
        record: Option<FoundOffset>,
        cause: String,
        effect: String,
        next: Next,
    ) -> Finding {
        let kind = match reason {
            Reason::TimestampsInSeconds | Reason::OldTimestamps => Kind::RetentionPremature,
            _ => Kind::RetentionOverdue,
        };

        let evidence = TopicStorage {
            offset: record.map(|record| record.offset),
            timestamp_ms: record.map(|record| record.timestamp),
            ..TopicStorage::of_log(reason, &self.log)
        };
        evidence.into_warning(kind, &self.log.topic, cause, effect, next)
    }
}

#[cfg(test)]
mod tests;
