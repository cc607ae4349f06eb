//! Acquired records, and the gaps among their offsets.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::records::{AbortedTransactions, for_each_record};
use crate::{ClientError, Result};
use logbus_wire::batch::{BatchError, Record, TimestampType, batches};
use logbus_wire::messages::share_fetch::AcquiredRecords;

/// A sanity limit, above what any broker delivers at once (`group.share.partition.max.record.locks` is at most 10000).
const MAX_ACQUIRED_OFFSETS: i64 = 1 << 20;

/// A record with its delivery count.
#[derive(Debug)]
pub struct ShareRecord<'a> {
    /// The record.
    pub record: &'a Record<'a>,
    /// Number of deliveries, starting at 1.
    pub delivery_count: i16,
    /// The type of the record's timestamp.
    pub times: TimestampType,
}

/// Records of one partition that this member has acquired and must acknowledge.
#[derive(Clone, Debug)]
pub struct ShareRecords {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    raw: Bytes,
    acquired: Vec<AcquiredRecords>,
}

impl ShareRecords {
    /// Wraps one partition's data from a ShareFetch response.
    pub(super) fn new(topic: String, partition: i32, raw: Bytes, mut acquired: Vec<AcquiredRecords>) -> ShareRecords {
        acquired.sort_by_key(|range| range.first_offset);
        ShareRecords { topic, partition, raw, acquired }
    }

    fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    fn range(&self, offset: i64) -> Option<&AcquiredRecords> {
        let at = self.acquired.partition_point(|range| range.last_offset < offset);
        self.acquired.get(at).filter(|range| range.first_offset <= offset)
    }

    /// Calls `visit` for each acquired record, until it returns `false`.
    ///
    /// # Errors
    /// [`ClientError::Records`] for a corrupt batch.
    pub fn for_each(&self, mut visit: impl FnMut(ShareRecord<'_>) -> bool) -> Result<()> {
        let spans: Vec<(i64, TimestampType)> = batches(&self.raw)
            .map_while(std::result::Result::ok)
            .map(|(header, _)| (header.last_offset().0, header.timestamp_type()))
            .collect();
        let times = |offset: i64| {
            let batch = spans.partition_point(|(last, _)| *last < offset);
            spans.get(batch).map_or(TimestampType::CreateTime, |(_, times)| *times)
        };
        let from = self.acquired.first().map_or(i64::MAX, |range| range.first_offset);
        for_each_record(&self.name(), &self.raw, from, &AbortedTransactions::default(), |record| {
            let offset = record.offset.0;
            self.range(offset).is_none_or(|range| {
                visit(ShareRecord { record, delivery_count: range.delivery_count, times: times(offset) })
            })
        })
        .map(drop)
    }

    /// Splits the acquired offsets into those with a record and the gaps, which are control records and compacted
    /// records.
    pub(super) fn offsets(&self) -> Result<(BTreeSet<i64>, BTreeSet<i64>)> {
        let mut all: BTreeSet<i64> = BTreeSet::new();
        for range in &self.acquired {
            let width = range.last_offset.saturating_sub(range.first_offset);
            if width >= MAX_ACQUIRED_OFFSETS || all.len() as i64 >= MAX_ACQUIRED_OFFSETS {
                return Err(ClientError::Config(format!(
                    "the broker delivered too many offsets of {} at once",
                    self.name()
                )));
            }
            all.extend(range.first_offset..=range.last_offset);
        }
        let mut present = BTreeSet::new();
        if self.is_dense() {
            for (header, _) in batches(&self.raw).map_while(std::result::Result::ok) {
                present.extend(all.range(header.base_offset.0..=header.last_offset().0));
            }
        } else {
            self.for_each(|record| {
                present.insert(record.record.offset.0);
                true
            })?;
        }
        let gaps = all.difference(&present).copied().collect();
        Ok((present, gaps))
    }

    /// Returns whether every batch is valid and has a record at every offset, so that no batch needs decoding.
    fn is_dense(&self) -> bool {
        batches(&self.raw).all(|batch| match batch {
            Ok((header, _)) => {
                let offsets = header.last_offset().0 - header.base_offset.0 + 1;
                !header.is_control() && i64::from(header.record_count) == offsets
            }
            Err(error) => matches!(error, BatchError::Truncated { .. }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

    fn batch(base: i64, values: &[&str]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BuilderOptions { base_offset: Offset(base), ..BuilderOptions::default() });
        for value in values {
            let value = Some(value.as_bytes());
            builder.append(&RecordToWrite { timestamp: TimestampMs(1), value, ..Default::default() });
        }
        builder.build().unwrap()
    }

    #[test]
    fn visits_only_acquired_records_and_reports_gaps() {
        let mut raw = batch(10, &["a", "b", "c"]);
        raw.extend(batch(15, &["d"]));
        let range =
            |first_offset, last_offset, delivery_count| AcquiredRecords { first_offset, last_offset, delivery_count };
        let records = ShareRecords::new("t".into(), 0, raw.into(), vec![range(12, 15, 1), range(10, 10, 3)]);
        let mut seen = Vec::new();
        records
            .for_each(|r| {
                seen.push((r.record.offset.0, r.delivery_count));
                true
            })
            .unwrap();
        assert_eq!(seen, [(10, 3), (12, 1), (15, 1)]);
        let (present, gaps) = records.offsets().unwrap();
        assert_eq!(present.into_iter().collect::<Vec<_>>(), [10, 12, 15]);
        assert_eq!(gaps.into_iter().collect::<Vec<_>>(), [13, 14]);
    }
}
