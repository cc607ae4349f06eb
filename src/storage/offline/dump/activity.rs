//! The producers and transactions of a partition, derived from batch headers and markers.

use std::collections::HashMap;
use std::path::Path;

use serde::Serialize;

use super::{Batch, Control, DECOMPRESSED_LIMIT, DumpError, Filter, control_record};
use crate::dump::paths::segment_of;
use logbus_log::check::{Halt, Item, ProblemKind, read_segment};
use logbus_model::SortRows as _;
use logbus_wire::batch::BatchHeader;

/// The activity of one producer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ProducerActivity {
    /// The producer ID, or -1 for all producers without one.
    pub producer_id: i64,
    /// Its latest epoch.
    pub epoch: i16,
    /// Offset of its first record or marker.
    pub first_offset: i64,
    /// Offset of its last record or marker.
    pub last_offset: i64,
    /// Number of records, excluding markers.
    pub records: u64,
    /// Number of batches, excluding markers.
    pub batches: u64,
    /// Sequence number of its last record, -1 for none.
    pub last_sequence: i32,
    /// Transactions that were committed.
    pub committed: u64,
    /// Transactions that were aborted.
    pub aborted: u64,
    /// First offset of its open transaction.
    pub transaction_start: Option<i64>,
    /// Largest timestamp, in milliseconds.
    pub last_timestamp_ms: i64,
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum TransactionEnd {
    /// It has no marker yet, which blocks `read_committed` consumers.
    Open,
    /// It ended with a COMMIT marker.
    Committed,
    /// It ended with an ABORT marker.
    Aborted,
}

impl TransactionEnd {
    /// Returns the lower-case name.
    pub const fn name(self) -> &'static str {
        match self {
            TransactionEnd::Open => "open",
            TransactionEnd::Committed => "committed",
            TransactionEnd::Aborted => "aborted",
        }
    }
}

/// The part of one producer's transaction that is in this partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TransactionActivity {
    /// Its producer.
    pub producer_id: i64,
    /// The epoch of its last batch or marker.
    pub epoch: i16,
    /// How it ended.
    pub state: TransactionEnd,
    /// Offset of its first record, or `None` if the log has only its marker.
    pub first_offset: Option<i64>,
    /// Offset of its marker, or of its last record while it is open.
    pub last_offset: i64,
    /// Records.
    pub records: u64,
    /// Batches.
    pub batches: u64,
    /// Timestamp of its first batch, in milliseconds.
    pub first_timestamp_ms: Option<i64>,
    /// Timestamp of its marker, or the largest of its records.
    pub last_timestamp_ms: i64,
    /// Epoch of the coordinator that ended it.
    pub coordinator_epoch: Option<i32>,
}

/// An accumulator for the producers and transactions of a partition.
#[derive(Debug, Default)]
pub struct Activity {
    producers: HashMap<i64, ProducerActivity>,
    open: HashMap<i64, TransactionActivity>,
    ended: Vec<TransactionActivity>,
    /// The transactions that were open where records are lost, so that their marker may be among those.
    interrupted: Vec<TransactionActivity>,
}

impl Activity {
    /// Reads the next segment of the partition. `progress` receives the current position.
    ///
    /// # Errors
    /// If the segment cannot be read, or has other damage than a torn tail.
    pub fn read(&mut self, path: &Path, filter: &Filter, progress: &mut dyn FnMut(u64)) -> Result<(), DumpError> {
        let check = read_segment(&segment_of(path), false, &mut |item| match item {
            Item::Batch(batch, _) => {
                progress(batch.entry.position);
                self.on_item(item, filter)
            }
            Item::Damage(..) => Ok(()),
        })?;
        match check.problems.iter().find(|problem| problem.kind != ProblemKind::TornTail) {
            Some(problem) => Err(DumpError::Corrupt(problem.to_string())),
            None => Ok(()),
        }
    }

    /// Processes the next part of a segment.
    pub fn on_item(&mut self, item: Item<'_>, filter: &Filter) -> Result<(), Halt> {
        let (header, bytes) = match item {
            Item::Batch(batch, bytes) if batch.is_placed => (batch.entry.header, bytes),
            Item::Damage(problem, _) if problem.lost.is_none() => return Ok(()),
            Item::Batch(..) | Item::Damage(..) => {
                self.interrupt();
                return Ok(());
            }
        };
        // Formats before magic 2 have no producer IDs.
        let Some(header) = header else { return Ok(()) };
        let batch = Batch::V2 { header, bytes };
        let is_selected = filter.may_hold(&batch);
        if !header.is_control() {
            if is_selected {
                self.add(&header);
            }
            return Ok(());
        }
        // A marker outside the filter still ends a transaction that began inside.
        let ends_open =
            self.open.get(&header.producer_id.0).is_some_and(|open| open.last_offset < header.base_offset.0);
        if !header.has_producer_id() || !(is_selected || ends_open) {
            return Ok(());
        }
        let undecodable = |error: logbus_wire::batch::BatchError| Halt::BadRecords(error.to_string());
        batch.each_record(&mut Vec::new(), DECOMPRESSED_LIMIT, undecodable, |record| {
            if let Control::EndTransaction(end) = control_record(&record).map_err(undecodable)? {
                self.end(&header, end.committed, end.coordinator_epoch);
            }
            Ok(())
        })
    }

    /// Records that records are lost here. The outcome of the open transactions is then unknown.
    pub fn interrupt(&mut self) {
        self.producers.values_mut().for_each(|producer| producer.transaction_start = None);
        self.interrupted.extend(self.open.drain().map(|(_, transaction)| transaction));
    }

    /// Removes and returns the transactions whose outcome is unknown.
    pub fn take_interrupted(&mut self) -> Vec<TransactionActivity> {
        self.interrupted.sort_rows_by_key(|transaction| transaction.first_offset);
        std::mem::take(&mut self.interrupted)
    }

    /// Returns the first offset of the oldest open transaction.
    pub fn transaction_start(&self) -> Option<i64> {
        self.open.values().filter_map(|transaction| transaction.first_offset).min()
    }

    fn producer(&mut self, header: &BatchHeader) -> &mut ProducerActivity {
        let first_offset = header.base_offset.0;
        let producer = self.producers.entry(header.producer_id.0).or_insert_with(|| ProducerActivity {
            producer_id: header.producer_id.0,
            epoch: header.producer_epoch.0,
            first_offset,
            last_offset: first_offset,
            records: 0,
            batches: 0,
            last_sequence: -1,
            committed: 0,
            aborted: 0,
            transaction_start: None,
            last_timestamp_ms: header.max_timestamp.0,
        });
        producer.epoch = producer.epoch.max(header.producer_epoch.0);
        producer.last_offset = header.last_offset().0;
        producer.last_timestamp_ms = producer.last_timestamp_ms.max(header.max_timestamp.0);
        producer
    }

    fn add(&mut self, header: &BatchHeader) {
        let records = u64::try_from(header.record_count).unwrap_or_default();
        let producer = self.producer(header);
        producer.records += records;
        producer.batches += 1;
        producer.last_sequence = header.last_sequence().0;
        if !header.is_transactional() {
            return;
        }
        producer.transaction_start.get_or_insert(header.base_offset.0);
        let transaction = self.open.entry(header.producer_id.0).or_insert_with(|| TransactionActivity {
            producer_id: header.producer_id.0,
            epoch: header.producer_epoch.0,
            state: TransactionEnd::Open,
            first_offset: Some(header.base_offset.0),
            last_offset: header.last_offset().0,
            records: 0,
            batches: 0,
            first_timestamp_ms: Some(header.base_timestamp.0),
            last_timestamp_ms: header.max_timestamp.0,
            coordinator_epoch: None,
        });
        transaction.epoch = header.producer_epoch.0;
        transaction.last_offset = header.last_offset().0;
        transaction.records += records;
        transaction.batches += 1;
        transaction.last_timestamp_ms = transaction.last_timestamp_ms.max(header.max_timestamp.0);
    }

    fn end(&mut self, header: &BatchHeader, committed: bool, coordinator_epoch: i32) {
        let producer = self.producer(header);
        producer.transaction_start = None;
        if committed {
            producer.committed += 1;
        } else {
            producer.aborted += 1;
        }
        let started = self.open.remove(&header.producer_id.0);
        let started = started.unwrap_or(TransactionActivity {
            producer_id: header.producer_id.0,
            epoch: header.producer_epoch.0,
            state: TransactionEnd::Open,
            first_offset: None,
            last_offset: header.base_offset.0,
            records: 0,
            batches: 0,
            first_timestamp_ms: None,
            last_timestamp_ms: header.max_timestamp.0,
            coordinator_epoch: None,
        });
        self.ended.push(TransactionActivity {
            // Since KIP-890 the marker's epoch is one higher than that of its records.
            epoch: header.producer_epoch.0,
            state: if committed { TransactionEnd::Committed } else { TransactionEnd::Aborted },
            last_offset: header.base_offset.0,
            last_timestamp_ms: header.max_timestamp.0,
            coordinator_epoch: Some(coordinator_epoch),
            ..started
        });
    }

    /// Returns the producers: those with an open transaction first, then by first offset.
    pub fn producers(self) -> Vec<ProducerActivity> {
        let mut all: Vec<_> = self.producers.into_values().collect();
        all.sort_rows_by_key(|p| (p.transaction_start.is_none(), p.transaction_start, p.first_offset));
        all
    }

    /// Returns the transactions: open ones first, then in the order in which they ended.
    pub fn transactions(self) -> Vec<TransactionActivity> {
        let mut all: Vec<_> = self.open.into_values().collect();
        all.sort_rows_by_key(|t| t.first_offset);
        all.extend(self.ended);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_log::{AppendOptions, BatchToAppend, Log, LogConfig, RecoverySpec};
    use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};

    fn data(id: i64, sequence: i32, count: i64, transactional: bool) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BuilderOptions {
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(sequence),
            transactional,
            ..BuilderOptions::default()
        });
        for at in 0..count {
            builder.append(&RecordToWrite {
                timestamp: TimestampMs(1_000 + at),
                value: Some(b"v"),
                ..Default::default()
            });
        }
        builder.build().unwrap()
    }

    fn marker(id: i64, committed: bool) -> Vec<u8> {
        let marker = EndTxnMarker { committed, coordinator_epoch: 3 };
        end_txn_batch(ProducerId(id), ProducerEpoch(0), marker, TimestampMs(2_000), Offset(0), LeaderEpoch(0))
    }

    fn activity(batches: &[Vec<u8>]) -> Activity {
        let dir = tempfile::tempdir().unwrap();
        let now = TimestampMs(3_000);
        let config = LogConfig { segment_bytes: 250, ..LogConfig::default() };
        let (mut log, _) = Log::open(dir.path(), config.into(), RecoverySpec::default(), now).unwrap();
        for bytes in batches {
            let header = BatchHeader::parse(bytes).unwrap();
            log.append(&[BatchToAppend { header, bytes }], LeaderEpoch(0), now, &AppendOptions::default()).unwrap();
        }
        log.close_clean(now).unwrap();
        let mut logs: Vec<_> = std::fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.extension().is_some_and(|e| e == "log"))
            .collect();
        logs.sort();
        assert!(logs.len() > 1, "the log has several segments");
        let mut activity = Activity::default();
        logs.iter().for_each(|log| activity.read(log, &Filter::default(), &mut |_| ()).unwrap());
        activity
    }

    fn sample() -> Activity {
        activity(&[
            data(1, 0, 2, true),  // 0-1
            data(2, 0, 3, true),  // 2-4
            marker(1, true),      // 5
            data(1, 2, 1, true),  // 6
            data(2, 3, 1, true),  // 7
            marker(1, false),     // 8
            data(7, 0, 4, false), // 9-12
        ])
    }

    #[test]
    fn lists_transactions_with_their_outcome_and_open_ones_first() {
        let actual: Vec<_> = sample()
            .transactions()
            .into_iter()
            .map(|t| (t.producer_id, t.state.name(), t.first_offset, t.last_offset, t.records, t.batches))
            .collect();
        assert_eq!(
            actual,
            [(2, "open", Some(2), 7, 4, 2), (1, "committed", Some(0), 5, 2, 1), (1, "aborted", Some(6), 8, 1, 1),]
        );
    }

    #[test]
    fn lists_producers_with_their_totals() {
        let actual: Vec<_> = sample()
            .producers()
            .into_iter()
            .map(|p| (p.producer_id, p.transaction_start, p.first_offset, p.last_offset, p.records, p.last_sequence))
            .collect();
        assert_eq!(actual, [(2, Some(2), 2, 7, 4, 3), (1, None, 0, 8, 3, 2), (7, None, 9, 12, 4, 3)]);
        let one = sample().producers().into_iter().find(|p| p.producer_id == 1).unwrap();
        assert_eq!((one.committed, one.aborted, one.batches), (1, 1, 2));
    }
}
