//! Warns when the partition or the timestamp that a JSON line keeps does not suit the topic. No I/O.

use std::cell::Cell;

use logbus_client::ProducerRecord;
use logbus_model::{TimestampMs, partition_for_key};
use logbus_text::display;

/// What a topic does with records that have old timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// It keeps them, or replaces their timestamps.
    Never,
    /// It deletes those that are older than this many milliseconds.
    AfterMs(i64),
    /// Its configs could not be read.
    Unknown,
}

impl Expiry {
    /// Reads a topic's configs through `value`.
    pub fn of(value: &dyn Fn(&str) -> Option<String>) -> Expiry {
        let retention_ms = value("retention.ms").and_then(|text| text.parse::<i64>().ok());
        let (Some(policy), Some(retention_ms)) = (value("cleanup.policy"), retention_ms) else {
            return Expiry::Unknown;
        };
        let keeps_timestamps = value("message.timestamp.type").is_none_or(|kind| kind != "LogAppendTime");
        if policy.contains("delete") && retention_ms >= 0 && keeps_timestamps {
            Expiry::AfterMs(retention_ms)
        } else {
            Expiry::Never
        }
    }
}

/// Checks the records of a replay against their topic. Each check reports only its first record.
pub struct ReplayCheck {
    partitions: i32,
    expiry: Expiry,
    started: TimestampMs,
    has_reported_partition: Cell<bool>,
    has_reported_timestamp: Cell<bool>,
}

impl ReplayCheck {
    /// Creates the checks for a topic with this many partitions.
    pub const fn new(partitions: i32, expiry: Expiry, started: TimestampMs) -> ReplayCheck {
        ReplayCheck {
            partitions,
            expiry,
            started,
            has_reported_partition: Cell::new(false),
            has_reported_timestamp: Cell::new(false),
        }
    }

    /// Returns a warning if a record is sent to another partition than later records with its key will be.
    pub(super) fn partition(&self, line: u64, record: &ProducerRecord<'_>) -> Option<String> {
        // A partition that does not exist has its own error.
        let kept = record.partition.filter(|kept| (0..self.partitions).contains(kept))?;
        let by_key = partition_for_key(record.key?, self.partitions);
        if by_key == kept || self.has_reported_partition.replace(true) {
            return None;
        }
        Some(format!(
            "warning: line {line} keeps partition {kept}, but its key belongs to partition {by_key}\n\
             hint: --repartition chooses partitions by key, as Java's default partitioner does"
        ))
    }

    /// Returns a warning if a record is so old that retention may delete it at once.
    pub(super) fn timestamp(&self, line: u64, record: &ProducerRecord<'_>, is_quiet: bool) -> Option<String> {
        let timestamp = record.timestamp.filter(|time| time.0 >= 0 && !self.has_reported_timestamp.get())?;
        let topic = record.topic;
        let message = match self.expiry {
            Expiry::AfterMs(ms) if self.started.0 - timestamp.0 > ms => format!(
                "warning: line {line} keeps a timestamp older than the retention of {topic} ({}), so the record \
                 may be deleted at once\n\
                 hint: raise retention.ms, or remove `timestamp` and `time` from the lines",
                display::millis(ms)
            ),
            Expiry::Unknown if !is_quiet => {
                format!("note: the records keep their timestamps, and the retention of {topic} could not be checked")
            }
            _ => return None,
        };
        self.has_reported_timestamp.set(true);
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_records_expire_only_if_the_topic_deletes_by_their_own_timestamps() {
        let expiry = |policy: &str, retention_ms: &str, timestamp_type: &str| {
            Expiry::of(&|name| match name {
                "cleanup.policy" => Some(policy.to_owned()),
                "retention.ms" => Some(retention_ms.to_owned()),
                _ => Some(timestamp_type.to_owned()),
            })
        };
        assert_eq!(expiry("compact,delete", "5", "CreateTime"), Expiry::AfterMs(5));
        assert_eq!(expiry("compact", "5", "CreateTime"), Expiry::Never);
        assert_eq!(expiry("delete", "-1", "CreateTime"), Expiry::Never);
        assert_eq!(expiry("delete", "5", "LogAppendTime"), Expiry::Never);
        assert_eq!(Expiry::of(&|_| None), Expiry::Unknown);
    }
}
