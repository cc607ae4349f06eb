//! One node's copy of `_schemas`: the state, the position in the log, and the sequence number of the next append.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;

use crate::TOPIC;
use crate::error::{Code, Result};
use crate::record::Change;
use crate::state::State;
use logbus_client::{AbortedTransactions, for_each_record};
use logbus_model::{Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BatchError, BatchHeader, BuilderOptions, RecordToWrite, batches};

/// The producer id that all nodes share. Brokers allocate ids upwards from 0, and never get this far.
const PRODUCER_ID: ProducerId = ProducerId(9_000_000_000_000_000);
/// Number of recent appends that a writer can recognize its own among.
const MAX_RECEIPTS: usize = 4096;
/// Maximum number of skipped records that a replica logs.
const MAX_WARNINGS: usize = 100;

/// The identity of an append: its place in the sequence, and a hash of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Receipt(Sequence, u64);

/// The outcome of applying fetched batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Advanced,
    /// The data had no complete new batch.
    Stalled,
    /// The replica has missed records, and must be loaded again.
    Diverged,
}

/// The result of reading the log up to a position.
#[derive(Debug)]
pub(crate) struct Replica {
    pub state: State,
    /// The offset of the next record.
    pub position: i64,
    /// Whether the replica has reached the end of the log once.
    pub is_loaded: bool,
    next_sequence: Sequence,
    /// The base offset and the checksum of the last batch.
    last_batch: Option<(Offset, u32)>,
    receipts: VecDeque<Receipt>,
    warnings: usize,
}

impl Replica {
    /// Creates a replica that reads from the log start offset.
    pub fn new(position: i64) -> Replica {
        Replica {
            state: State::default(),
            position,
            is_loaded: false,
            next_sequence: Sequence(0),
            last_batch: None,
            receipts: VecDeque::new(),
            warnings: 0,
        }
    }

    /// Returns whether data that was fetched from `position - 1` starts with the last batch that was applied.
    pub fn is_continued_by(&self, data: &[u8]) -> bool {
        BatchHeader::parse(data).ok().map(|header| (header.base_offset, header.crc)) == self.last_batch
    }

    /// Applies the batches of a Fetch response.
    pub fn apply(&mut self, data: &[u8]) -> Result<Progress> {
        let mut progress = Progress::Stalled;
        for batch in batches(data) {
            let (header, bytes) = match batch {
                Ok(batch) => batch,
                Err(BatchError::Truncated { .. }) => break,
                Err(e) => {
                    return Err(Code::Store.error(format!("Cannot read {TOPIC} at offset {}: {e}", self.position)));
                }
            };
            if header.next_offset().0 <= self.position {
                continue;
            }
            // A node reads only when it has requests. If compaction got to new records first, it may have removed a
            // tombstone for a schema that this replica has.
            let is_compacted = header.base_offset.0 > self.position || header.record_count <= header.last_offset_delta;
            if self.is_loaded && is_compacted {
                return Ok(Progress::Diverged);
            }
            self.apply_batch(&header, bytes)?;
            progress = Progress::Advanced;
        }
        Ok(progress)
    }

    fn apply_batch(&mut self, header: &BatchHeader, bytes: &[u8]) -> Result<()> {
        let is_ours = header.producer_id == PRODUCER_ID;
        let mut hasher = DefaultHasher::new();
        let applied = for_each_record(TOPIC, bytes, self.position, &AbortedTransactions::default(), |record| {
            let offset = record.offset.0;
            let key = record.key.unwrap_or_default();
            if is_ours {
                (key, record.value).hash(&mut hasher);
            }
            if let Err(reason) = self.state.apply(offset, key, record.value) {
                self.warnings += 1;
                if self.warnings <= MAX_WARNINGS {
                    let note =
                        if self.warnings == MAX_WARNINGS { "; further skipped records are not logged" } else { "" };
                    tracing::warn!("skipping the record at offset {offset} of {TOPIC}: {reason}{note}");
                }
            }
            self.position = offset + 1;
            true
        });
        self.position = applied.map_err(|e| Code::Store.error(format!("Cannot read {e}")))?;
        self.last_batch = Some((header.base_offset, header.crc));
        if is_ours {
            // The header keeps the original sequence numbers when compaction removes records.
            self.next_sequence = header.last_sequence().advance(1);
            if self.receipts.len() == MAX_RECEIPTS {
                self.receipts.pop_front();
            }
            self.receipts.push_back(Receipt(header.base_sequence, hasher.finish()));
        }
        Ok(())
    }

    /// Builds a batch that the broker stores only if no node has appended since this replica's position.
    pub fn prepare(&self, changes: &[Change], timestamp: TimestampMs) -> Result<(Bytes, Receipt)> {
        let mut builder = BatchBuilder::new(BuilderOptions {
            producer_id: PRODUCER_ID,
            producer_epoch: ProducerEpoch(0),
            base_sequence: self.next_sequence,
            ..BuilderOptions::default()
        });
        let mut hasher = DefaultHasher::new();
        for (key, value) in self.state.encode(changes) {
            (key.as_slice(), value.as_deref()).hash(&mut hasher);
            builder.append(&RecordToWrite { timestamp, key: Some(&key), value: value.as_deref(), headers: &[] });
        }
        let batch = builder.build().map_err(|e| Code::TooLarge.error(format!("The change is too large: {e}")))?;
        Ok((batch.into(), Receipt(self.next_sequence, hasher.finish())))
    }

    /// Returns whether a prepared batch is among the recent batches of the log.
    pub fn contains(&self, receipt: Receipt) -> bool {
        self.receipts.contains(&receipt)
    }
}
