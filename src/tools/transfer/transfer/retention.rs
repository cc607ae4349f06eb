//! Counts the records that a destination's retention would delete as soon as they are written. No I/O.
//!
//! A restore, a copy, a redrive and a replay keep the timestamps of their records, so all of them count with [`Expiry`].
//! A broker deletes whole segments, which makes each count an upper bound. A write that would [lose](Expiry::loss) records
//! is refused.

use std::collections::VecDeque;

use super::preflight::{self, Configs};
use crate::fetch::Batch;
use logbus_model::{format, plural};
use logbus_wire::batch::BatchError;

/// Maximum number of spans in a [`SizeExpiry`], which bounds its memory and its error.
const MAX_SPANS: i64 = 1_000;
/// A record with less time left than this, and less than a tenth of the retention, may be gone before it is read.
const MARGIN_MS: i64 = 3_600_000;

/// Counts the records that are older than the `retention.ms` of their destination.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expiry {
    /// `None` if the topic deletes no record for the timestamp that it arrives with.
    retention_ms: Option<i64>,
    is_known: bool,
    now_ms: i64,
    records: u64,
    max_age_ms: i64,
    /// The age at which the source deletes a record too, if there is one.
    source_retention_ms: Option<i64>,
    /// The expired records that the source keeps.
    lost: u64,
}

impl Expiry {
    /// Starts the count for a topic with these effective configs, which are empty if they could not be read.
    pub fn new(configs: &Configs, now_ms: i64) -> Expiry {
        let retention_ms = preflight::retention_ms(configs).filter(|_| !preflight::replaces_timestamps(configs));
        Expiry { retention_ms, is_known: !configs.is_empty(), now_ms, ..Expiry::default() }
    }

    /// Notes the effective configs of the source. A record that it would delete too is then no loss.
    #[must_use]
    pub fn with_source(self, configs: &Configs) -> Expiry {
        Expiry { source_retention_ms: preflight::retention_ms(configs), ..self }
    }

    /// Returns the lowest timestamp that has not expired, if an older record can be a loss.
    pub(crate) fn safe_since_ms(&self) -> Option<i64> {
        let retention_ms = self.retention_ms.filter(|own| self.source_retention_ms.is_none_or(|kept| kept > *own))?;
        Some(self.now_ms - max_safe_age_ms(retention_ms))
    }

    /// Returns the age at which the topic deletes a record, if there is one.
    pub const fn retention_ms(&self) -> Option<i64> {
        self.retention_ms
    }

    /// Returns the number of expired records.
    pub const fn records(&self) -> u64 {
        self.records
    }

    /// Returns the age of the oldest expired record or batch.
    pub const fn max_age_ms(&self) -> i64 {
        self.max_age_ms
    }

    /// Returns whether a record with this timestamp has expired or is about to. One without a timestamp ages from its arrival.
    fn has_expired(&self, timestamp_ms: i64) -> bool {
        let Some(retention_ms) = self.retention_ms else { return false };
        timestamp_ms >= 0 && self.now_ms - timestamp_ms > max_safe_age_ms(retention_ms)
    }

    /// Counts `records` records with this timestamp, if they have expired.
    pub fn add(&mut self, timestamp_ms: i64, records: u64) {
        if self.has_expired(timestamp_ms) {
            let age_ms = self.now_ms - timestamp_ms;
            self.records += records;
            self.max_age_ms = self.max_age_ms.max(age_ms);
            if self.source_retention_ms.is_none_or(|kept_ms| age_ms <= max_safe_age_ms(kept_ms)) {
                self.lost += records;
            }
        }
    }

    /// Counts the expired records of a batch. It is decoded only if it starts with one, but also has newer ones.
    pub(crate) fn add_batch(&mut self, batch: &Batch, scratch: &mut Vec<u8>) -> Result<(), BatchError> {
        let newest_ms = batch.header.max_timestamp.0;
        if self.has_expired(newest_ms) {
            self.add(newest_ms, batch.record_count().unsigned_abs());
        } else if self.has_expired(batch.header.base_timestamp.0) {
            for record in batch.records(scratch)? {
                self.add(record?.timestamp.0, 1);
            }
        }
        Ok(())
    }

    /// Adds the count of another partition of the same topic.
    pub(crate) fn merge(self, other: Expiry) -> Expiry {
        let max_age_ms = self.max_age_ms.max(other.max_age_ms);
        Expiry { records: self.records + other.records, lost: self.lost + other.lost, max_age_ms, ..self }
    }

    /// Describes the expired records of `topic`, if it has any.
    pub fn fact(&self, topic: &str) -> Option<String> {
        let retention = format::millis(self.retention_ms.filter(|_| self.records > 0)?);
        let records = plural(format::grouped(self.records), "record");
        Some(format!(
            "topic {topic} may at once delete {records} older than its retention.ms ({retention}), or nearly so"
        ))
    }

    /// Describes the expired records of `topic`, if its source keeps any of them.
    pub fn loss(&self, topic: &str) -> Option<String> {
        self.fact(topic).filter(|_| self.lost > 0)
    }

    /// Returns the note for a topic whose configs could not be read.
    pub fn doubt(&self, topic: &str) -> Option<String> {
        (!self.is_known)
            .then(|| format!("the records keep their timestamps, and the retention of {topic} could not be checked"))
    }
}

fn max_safe_age_ms(retention_ms: i64) -> i64 {
    retention_ms - MARGIN_MS.min(retention_ms / 10)
}

/// Counts the records that later ones push out of a partition with `retention.bytes`.
#[derive(Debug, Default)]
pub(crate) struct SizeExpiry {
    retention_bytes: Option<i64>,
    /// The end of the partition that retention keeps, oldest first.
    kept: VecDeque<Span>,
    kept_bytes: i64,
    records: u64,
}

/// Consecutive batches.
#[derive(Debug)]
struct Span {
    bytes: i64,
    records: u64,
}

impl SizeExpiry {
    /// Starts the count for a partition of a topic with these effective configs.
    pub(crate) fn new(configs: &Configs) -> SizeExpiry {
        SizeExpiry { retention_bytes: preflight::retention_bytes(configs), ..SizeExpiry::default() }
    }

    /// Returns the number of records that were pushed out.
    pub(crate) const fn records(&self) -> u64 {
        self.records
    }

    /// Appends a batch of this size, of which `records` count if it is pushed out.
    pub(crate) fn add(&mut self, bytes: i64, records: u64) {
        let Some(retention_bytes) = self.retention_bytes else { return };

        self.kept_bytes += bytes;
        match self.kept.back_mut() {
            Some(last) if last.bytes < retention_bytes / MAX_SPANS => {
                last.bytes += bytes;
                last.records += records;
            }
            _ => self.kept.push_back(Span { bytes, records }),
        }

        // Kafka deletes a segment only if the rest of the log still reaches the limit.
        while let Some(oldest) = self.kept.pop_front_if(|oldest| self.kept_bytes - oldest.bytes >= retention_bytes) {
            self.kept_bytes -= oldest.bytes;
            self.records += oldest.records;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(text: &str) -> Configs {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn old_records_expire_only_if_the_topic_deletes_by_their_own_timestamps() {
        for (text, expected) in [
            ("cleanup.policy=compact,delete retention.ms=5", 2),
            ("cleanup.policy=compact retention.ms=5", 0),
            ("cleanup.policy=delete retention.ms=-1", 0),
            ("cleanup.policy=delete retention.ms=5 message.timestamp.type=LogAppendTime", 0),
            ("", 0),
        ] {
            let mut expiry = Expiry::new(&configs(text), 100);
            for timestamp_ms in [-1, 0, 94, 95, 200] {
                expiry.add(timestamp_ms, 1);
            }

            assert_eq!(expiry.records(), expected, "{text}");
            assert_eq!(expiry.doubt("t").is_some(), text.is_empty(), "{text}");
        }
    }

    #[test]
    fn an_expired_record_is_a_loss_unless_its_source_would_delete_it_too() {
        for (source, is_loss) in [
            ("cleanup.policy=delete retention.ms=5", false),
            ("cleanup.policy=delete retention.ms=9", false),
            ("cleanup.policy=delete retention.ms=50", true),
            ("cleanup.policy=compact retention.ms=5", true),
            ("", true),
        ] {
            let mut expiry =
                Expiry::new(&configs("cleanup.policy=delete retention.ms=5"), 100).with_source(&configs(source));
            expiry.add(80, 1);

            assert_eq!(expiry.loss("t").is_some(), is_loss, "{source}");
        }
    }

    #[test]
    fn a_size_limit_pushes_out_the_batches_without_which_the_partition_still_reaches_it() {
        for (text, expected) in [
            ("cleanup.policy=delete retention.bytes=25", 14),
            ("cleanup.policy=delete retention.bytes=100", 0),
            ("cleanup.policy=delete retention.bytes=-1", 0),
            ("cleanup.policy=compact retention.bytes=25", 0),
        ] {
            let mut expiry = SizeExpiry::new(&configs(text));
            (0..10).for_each(|_| expiry.add(10, 2));

            assert_eq!(expiry.records(), expected, "{text}");
        }
    }
}
