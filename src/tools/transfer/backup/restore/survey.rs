//! Numbers the records of one partition as a restore will, without I/O. A batch is decoded only if the point in time, a
//! group's offset or the last restored record lies inside it.

use std::collections::BTreeSet;

use crate::fetch::Batch;
use crate::transfer::preflight::Configs;
use crate::transfer::{Expiry, Fingerprint, OffsetMap, SizeExpiry, Translated, fingerprint};
use logbus_wire::batch::BatchError;

/// Producers' clocks and batches reorder timestamps by up to this. Such a record reached the log after the point in time.
const MAX_SKEW_MS: i64 = 60_000;

/// The facts about one partition's records that a restore needs in advance.
#[derive(Debug, Default)]
pub(super) struct Survey {
    before_ms: Option<i64>,
    /// Source offsets that are yet to be translated.
    pending: BTreeSet<i64>,
    /// The records at which they resume.
    translated: OffsetMap,
    /// The new offset of the record to fingerprint, and whether to include its timestamp.
    probe: Option<(i64, bool)>,
    /// The source offset of the first record at or after the point in time.
    pub(super) end_offset: Option<i64>,
    /// The fingerprint of the probed record.
    pub(super) fingerprint: Option<Fingerprint>,
    /// Number of records to restore.
    pub(super) records: i64,
    /// The largest timestamp of the oldest batch.
    pub(super) oldest_ms: Option<i64>,
    /// A lower bound of the records that are clearly older than the point in time, but follow a newer record.
    pub(super) late_records: i64,
    /// The records that the target deletes for their age.
    pub(super) too_old: Expiry,
    /// The other records that it deletes for the size of the partition.
    pub(super) too_many: SizeExpiry,
}

impl Survey {
    pub(super) fn new(before_ms: Option<i64>, offsets: BTreeSet<i64>, probe: Option<(i64, bool)>) -> Survey {
        Survey { before_ms, pending: offsets, probe, ..Survey::default() }
    }

    /// Also counts the records that a topic with these configs deletes.
    pub(super) fn with_retention(self, configs: &Configs, source: &Configs, now_ms: i64) -> Survey {
        Survey { too_old: Expiry::new(configs, now_ms).with_source(source), too_many: SizeExpiry::new(configs), ..self }
    }

    /// Accounts for the partition's next batch.
    pub(super) fn add(&mut self, batch: &Batch, scratch: &mut Vec<u8>) -> Result<(), BatchError> {
        let records_before = self.records;
        let expired_before = self.too_old.records();
        self.number(batch, scratch)?;

        let added = self.records.abs_diff(records_before);
        if added > 0 {
            let expired = self.too_old.records() - expired_before;
            self.too_many.add(batch.bytes.len() as i64, added.saturating_sub(expired));
        }
        Ok(())
    }

    /// Gives new offsets to the records of a batch that lie before the point in time.
    fn number(&mut self, batch: &Batch, scratch: &mut Vec<u8>) -> Result<(), BatchError> {
        let newest = batch.header.max_timestamp.0;
        let is_too_new = |timestamp: i64| self.before_ms.is_some_and(|before| timestamp >= before);
        let is_late = |timestamp: i64| !is_too_new(timestamp.saturating_add(MAX_SKEW_MS));
        if self.end_offset.is_some() {
            self.late_records += if is_late(newest) { batch.record_count() } else { 0 };
            return Ok(());
        }
        if newest >= 0 && !is_too_new(newest) {
            self.oldest_ms = Some(self.oldest_ms.map_or(newest, |oldest| oldest.min(newest)));
        }

        let new_offsets = self.records..self.records + batch.record_count();
        let needs_decoding = is_too_new(newest)
            || self.pending.first().is_some_and(|&offset| offset <= batch.header.last_offset().0)
            || self.probe.is_some_and(|(offset, _)| new_offsets.contains(&offset));
        if !needs_decoding {
            self.records = new_offsets.end;
            return self.too_old.add_batch(batch, scratch);
        }

        for record in batch.records(scratch)? {
            let record = record?;
            if self.end_offset.is_some() || is_too_new(record.timestamp.0) {
                self.end_offset.get_or_insert(record.offset.0);
                self.late_records += i64::from(is_late(record.timestamp.0));
                continue;
            }
            if self.pending.first().is_some_and(|&offset| offset <= record.offset.0) {
                self.pending = self.pending.split_off(&record.offset.0.saturating_add(1));
                self.translated.push(record.offset.0, self.records, 1);
            }
            if let Some((_, with_time)) = self.probe.filter(|(offset, _)| *offset == self.records) {
                self.fingerprint = Some(fingerprint(&record, with_time));
            }
            self.too_old.add(record.timestamp.0, 1);
            self.records += 1;
        }
        Ok(())
    }

    /// Returns the new offset of the first record at or after a source offset that was passed to [`Survey::new`]. If
    /// there is no such record, returns the new end offset.
    pub(super) fn translate(&self, offset: i64) -> i64 {
        match self.translated.translate(offset) {
            Translated::Exact(new) if !self.pending.contains(&offset) => new,
            _ => self.records,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::backup::tests::batch;

    proptest! {
        /// The log has gaps of any size, as trimming, compaction and transactions leave them.
        #[test]
        fn a_new_offset_is_the_number_of_restored_records_before_the_old_one(
            log in prop::collection::btree_map(0..60_i64, 0..100_i64, 0..30),
            batch_size in 1..6_usize,
            offsets in prop::collection::btree_set(0..65_i64, 0..5),
            before_ms in prop::option::of(50..110_i64),
        ) {
            let log: Vec<(i64, i64)> = log.into_iter().collect();
            let mut survey = Survey::new(before_ms, offsets.clone(), None);
            for records in log.chunks(batch_size) {
                survey.add(&batch(records), &mut Vec::new()).unwrap();
            }
            let restored = || log.iter().take_while(|(_, time)| before_ms.is_none_or(|before| *time < before));
            prop_assert_eq!(survey.records, restored().count() as i64);
            for offset in offsets {
                prop_assert_eq!(survey.translate(offset), restored().filter(|(old, _)| *old < offset).count() as i64);
            }
        }
    }
}
