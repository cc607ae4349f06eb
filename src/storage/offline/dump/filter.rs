//! Filters the batches and records of a dump by offset, time and key.

use std::ops::RangeInclusive;

use super::{Batch, RecordView, TimestampKind};
use logbus_java_regex::JavaRegex;

/// A filter on keys.
#[derive(Clone, Debug)]
pub enum KeyMatch {
    /// Exactly this key.
    Exact(Vec<u8>),
    /// Keys with this prefix.
    Prefix(Vec<u8>),
    /// Keys that contain a match of this pattern.
    Pattern(JavaRegex),
}

impl KeyMatch {
    fn matches(&self, key: Option<&[u8]>) -> bool {
        let Some(key) = key else { return false };
        match self {
            KeyMatch::Exact(wanted) => key == wanted,
            KeyMatch::Prefix(start) => key.starts_with(start),
            KeyMatch::Pattern(pattern) => pattern.is_match(key),
        }
    }
}

/// A filter on the records of a log. The default matches everything.
#[derive(Clone, Debug)]
pub struct Filter {
    /// The offsets.
    pub offsets: RangeInclusive<i64>,
    /// The timestamp range, in milliseconds. `None` matches all records, including those without a timestamp.
    pub times: Option<RangeInclusive<i64>>,
    /// The key filter. `None` matches all records, including those without a key.
    pub key: Option<KeyMatch>,
}

impl Default for Filter {
    fn default() -> Filter {
        Filter { offsets: i64::MIN..=i64::MAX, times: None, key: None }
    }
}

impl Filter {
    /// Returns whether a batch may contain a matching record, based on its header.
    pub fn may_hold(&self, batch: &Batch<'_>) -> bool {
        // Before magic 2, a wrapper does not expose its first offset.
        let begins_after = matches!(batch, Batch::V2 { .. }) && batch.base_offset().0 > *self.offsets.end();
        if batch.last_offset().0 < *self.offsets.start() || begins_after {
            return false;
        }
        if self.key.is_some() && batch.is_control() {
            return false;
        }
        self.times.as_ref().is_none_or(|times| batch.max_timestamp().0 >= *times.start())
    }

    /// Returns whether the filter depends on records, so that a batch is shown only if one of them matches.
    pub const fn filters_records(&self) -> bool {
        self.times.is_some() || self.key.is_some()
    }

    /// Returns whether a record of the batch matches.
    pub fn matches(&self, batch: &Batch<'_>, record: &RecordView<'_>) -> bool {
        let time = match batch.timestamp_kind() {
            TimestampKind::LogAppendTime => batch.max_timestamp().0,
            _ => record.timestamp.0,
        };
        self.offsets.contains(&record.offset.0)
            && self.times.as_ref().is_none_or(|times| times.contains(&time))
            && self.key.as_ref().is_none_or(|key| key.matches(record.key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dump::DECOMPRESSED_LIMIT;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BatchError, BuilderOptions, RecordToWrite};

    fn bytes() -> Vec<u8> {
        let mut builder = BatchBuilder::new(BuilderOptions { base_offset: Offset(10), ..BuilderOptions::default() });
        for (at, key) in [(100, Some("user-1")), (200, Some("user-22")), (300, None), (150, Some("order-1"))] {
            let key = key.map(str::as_bytes);
            builder.append(&RecordToWrite { timestamp: TimestampMs(at), key, ..RecordToWrite::default() });
        }
        builder.build().unwrap()
    }

    fn shown(filter: &Filter) -> Vec<i64> {
        let bytes = bytes();
        let batch = Batch::parse(&bytes).unwrap();
        let mut offsets = Vec::new();
        if filter.may_hold(&batch) {
            let mut scratch = Vec::new();
            let each = batch.each_record(
                &mut scratch,
                DECOMPRESSED_LIMIT,
                |e: BatchError| e,
                |record| {
                    offsets.extend(filter.matches(&batch, &record).then_some(record.offset.0));
                    Ok(())
                },
            );
            each.unwrap();
        }
        offsets
    }

    #[test]
    fn filters_records_by_offset_time_and_key() {
        assert_eq!(shown(&Filter::default()), [10, 11, 12, 13]);
        assert_eq!(shown(&Filter { offsets: 11..=12, ..Filter::default() }), [11, 12]);
        assert_eq!(shown(&Filter { times: Some(150..=250), ..Filter::default() }), [11, 13]);
        let key = |key| Filter { key: Some(key), ..Filter::default() };
        assert_eq!(shown(&key(KeyMatch::Exact(b"user-1".to_vec()))), [10]);
        assert_eq!(shown(&key(KeyMatch::Prefix(b"user-".to_vec()))), [10, 11]);
        assert_eq!(shown(&key(KeyMatch::Pattern(JavaRegex::new("-1$").unwrap()))), [10, 13]);
        assert_eq!(shown(&Filter { times: Some(120..=999), ..key(KeyMatch::Prefix(b"user".to_vec())) }), [11]);
    }

    #[test]
    fn skips_a_batch_by_its_header() {
        let bytes = bytes();
        let batch = Batch::parse(&bytes).unwrap();
        for filter in [
            Filter { offsets: 14..=20, ..Filter::default() },
            Filter { offsets: 0..=9, ..Filter::default() },
            Filter { times: Some(301..=999), ..Filter::default() },
        ] {
            assert!(!filter.may_hold(&batch), "{filter:?}");
        }
    }
}
