//! Finds a share partition's next records in the log, and acquires them. The log is read without the share partition's
//! lock, and only the batch headers are kept.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use tracing::error;

use super::DeliveryConfig;
use super::live::{LiveSharePartition, Phase};
use super::log::{Batches, LogRead};
use crate::runtime::partitions::partition::FetchWait;
use crate::runtime::partitions::waiters::FetchWaiter;
use logbus_log::AbortedTxn;
use logbus_model::{ErrorCode, Offset, TimestampMs};
use logbus_state::partition::Isolation;
use logbus_state::share_partition::{AcquireRequest, LogBatch, ShareError, SharePartition};
use logbus_wire::batch::{BatchHeader, HEADER_LEN, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET};
use logbus_wire::messages::share_fetch::AcquiredRecords;

/// After a batch smaller than this, copying [`SMALL_BATCH_READ`] bytes costs less than a system call per header.
const SMALL_BATCH: usize = 2 * 1024;
const SMALL_BATCH_READ: usize = 16 * 1024;

/// The records that a fetch acquired from one partition.
#[derive(Debug, Default)]
pub(crate) struct Delivered {
    pub(crate) acquired: Vec<AcquiredRecords>,
    /// The batches that contain them.
    pub(crate) batches: Vec<Batches>,
}

impl Delivered {
    pub(crate) fn bytes(&self) -> usize {
        self.batches.iter().map(Batches::len).sum()
    }

    pub(super) fn records(&self) -> i64 {
        self.acquired.iter().map(record_count).sum()
    }
}

const fn record_count(acquired: &AcquiredRecords) -> i64 {
    acquired.last_offset + 1 - acquired.first_offset
}

/// What a fetch has seen of a share partition. It waits until either value changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    wakeups: u64,
    /// `None` if new records would not help, because the state is not loaded or too many records are in flight.
    readable_end: Option<Offset>,
}

/// A part of the log that starts with an available offset.
#[derive(Clone, Debug)]
pub(super) struct Candidates {
    offsets: Range<i64>,
    slice: Batches,
    aborted: Vec<AbortedTxn>,
    /// Whether more records are readable after the slice.
    is_partial: bool,
}

impl Candidates {
    /// Returns the number of bytes to count towards a fetch's minimum.
    pub(super) fn readable_bytes(&self) -> usize {
        if self.is_partial { usize::MAX } else { self.slice.len() }
    }
}

impl LiveSharePartition {
    /// Looks for records to acquire. Starts loading the state if needed.
    pub(super) fn find(
        self: &Arc<Self>,
        max_records: i64,
        max_bytes: usize,
        at_least_one: bool,
        config: &DeliveryConfig,
    ) -> Result<(Option<Candidates>, Seen), ShareError> {
        let mut inner = self.inner.lock();
        let seen = Seen { wakeups: inner.wakeups, readable_end: None };
        let offsets = match &inner.phase {
            Phase::Loaded(state) => {
                let offsets = state.next_fetch(max_records, &config.rules);
                self.renew_stale_lease(&mut inner);
                offsets
            }
            Phase::Unloaded => {
                inner.phase = Phase::Loading;
                self.start_persisting(&mut inner);
                None
            }
            Phase::Loading => None,
            Phase::Failed(error) => return Err(*error),
            Phase::Closed => return Err(ErrorCode::NotLeaderOrFollower.into()),
        };
        drop(inner);
        let Some(offsets) = offsets else { return Ok((None, seen)) };
        match self.read_log(offsets.start, max_bytes, at_least_one, config.isolation()) {
            Ok(LogRead { batches: Some(_), .. }) if !self.holds_lease(&mut self.inner.lock()) => Ok((None, seen)),
            Ok(LogRead { loading: Some(loading), .. }) => {
                let share = Arc::clone(self);
                loading.then(move || share.wake_fetches());
                Ok((None, seen))
            }
            Ok(LogRead { batches, aborted, readable_end, .. }) => {
                let candidates =
                    batches.map(|(slice, end)| Candidates { offsets, slice, aborted, is_partial: end < readable_end });
                Ok((candidates, Seen { readable_end: Some(readable_end), ..seen }))
            }
            Err(ErrorCode::OffsetOutOfRange) => {
                // Advancing counts as a wakeup, so the fetch tries again. Above the log's end, it waits for the log.
                let log = self.partition.inspect();
                let log_start = log.log.start_offset();
                let readable_end = log.readable_end(config.isolation());
                drop(log);
                self.change(&mut self.inner.lock(), &config.rules, |state| state.advance_to_log_start(log_start));
                let has_grown = readable_end.get() > offsets.start;
                Ok((
                    None,
                    Seen { readable_end: Some(if has_grown { Offset(offsets.start) } else { readable_end }), ..seen },
                ))
            }
            Err(ErrorCode::FencedLeaderEpoch) => Err(ErrorCode::NotLeaderOrFollower.into()),
            Err(code) => Err(code.into()),
        }
    }

    /// Wakes `waiter` when there may be more to acquire than the fetch has seen.
    pub(super) fn watch(&self, waiter: &Arc<FetchWaiter>, seen: Seen, isolation: Isolation) {
        let mut inner = self.inner.lock();
        if inner.wakeups != seen.wakeups {
            return waiter.wake();
        }
        inner.fetches.retain(|fetch| !fetch.is_done());
        inner.fetches.push(Arc::clone(waiter));
        drop(inner);
        if let Some(seen) = seen.readable_end {
            self.partition
                .wait_for_bytes(waiter, &FetchWait { isolation, seen, leader_only: true, told: Offset::NONE });
        }
    }

    /// Acquires records among the candidates. The result is empty if another member was faster, or if they had only
    /// batches that are not delivered. `is_first` means that the fetch has no records yet.
    pub(super) fn acquire(
        self: &Arc<Self>,
        candidates: &Candidates,
        request: &AcquireRequest,
        is_first: bool,
        config: &DeliveryConfig,
    ) -> Result<Delivered, ShareError> {
        let mut scanned = scan(candidates);
        let mut slice = candidates.slice.clone();

        // The headers decide what is delivered and what is skipped, so their batches are verified first. The rest of a
        // large range is left to the fetch that needs it.
        if let Batches::File(file) = &candidates.slice
            && file.is_unchecked()
        {
            let scanned_len = scanned.as_ref().ok().and_then(|(_, ends)| ends.last().copied());
            let needed = file.first(scanned_len.unwrap_or(file.len));
            let Some(valid) = self.partition.verify_range(&needed)? else { return Ok(Delivered::default()) };

            let is_complete = Some(valid.len) == scanned_len;
            slice = Batches::File(valid);
            if !is_complete {
                scanned = scan(&Candidates { slice: slice.clone(), ..candidates.clone() });
            }
        }

        let (batches, ends) = scanned.map_err(|error| {
            error!(partition = %self.partition.name(), %error, "cannot read the log for a share group");
            let is_corrupt = error.kind() == io::ErrorKind::InvalidData;
            if is_corrupt { ErrorCode::CorruptMessage } else { ErrorCode::KafkaStorageError }
        })?;
        let rules = &config.rules;
        let from = candidates.offsets.start;
        let now = TimestampMs::steady();
        let mut inner = self.inner.lock();
        // Reading the log may have taken longer than the lease lasts.
        if !self.holds_lease(&mut inner) {
            return Ok(Delivered::default());
        }
        let acquire = if is_first { SharePartition::acquire } else { SharePartition::acquire_more };
        let acquired = self.change(&mut inner, rules, |state| acquire(state, request, from, &batches, rules, now));
        let acquired = acquired.unwrap_or_default();
        let redelivered = acquired.iter().filter(|acquired| acquired.delivery_count > 1);
        inner.redelivered += redelivered.map(record_count).sum::<i64>().unsigned_abs();
        drop(inner);
        let delivered = Delivered { batches: slices_of(&acquired, &batches, &ends, &slice), acquired };
        if !delivered.batches.is_empty() {
            self.partition.count_read(delivered.bytes());
        }
        Ok(delivered)
    }
}

/// Returns the parts of `slice` with the batches that contain acquired records. `ends` has the end position of each batch.
fn slices_of(acquired: &[AcquiredRecords], batches: &[LogBatch], ends: &[usize], slice: &Batches) -> Vec<Batches> {
    let mut ranges: Vec<Range<usize>> = Vec::new();
    for acquired in acquired {
        let index_of = |offset| batches.partition_point(|batch| batch.offsets.end <= offset);
        let start = index_of(acquired.first_offset).checked_sub(1).map_or(0, |previous| ends[previous]);
        let end = ends[index_of(acquired.last_offset)];
        match ranges.last_mut() {
            Some(last) if last.end >= start => last.end = end,
            _ => ranges.push(start..end),
        }
    }
    ranges.into_iter().map(|bytes| slice.part(bytes)).collect()
}

/// Returns the batches that cover the candidates' offsets, in ascending order, and their end positions in the slice.
fn scan(Candidates { offsets, slice, aborted, .. }: &Candidates) -> io::Result<(Vec<LogBatch>, Vec<usize>)> {
    let mut batches = Vec::new();
    let mut ends = Vec::new();
    let mut buffer = Vec::new();
    let mut buffered_from = 0;
    let mut position = 0;
    let mut next_offset = offsets.start;
    let mut read_size = HEADER_LEN;
    while position < slice.len() && next_offset < offsets.end {
        if (position + HEADER_LEN).min(slice.len()) > buffered_from + buffer.len() {
            (buffer, buffered_from) = (slice.read_at(position, read_size)?, position);
        }
        let parsed = parse_batch(&buffer[position - buffered_from..], next_offset, aborted);
        let (batch, size) = parsed
            .filter(|(batch, size)| batch.offsets.end > next_offset && *size <= slice.len() - position)
            .ok_or_else(|| {
                io::Error::new(io::ErrorKind::InvalidData, format!("no valid batch at offset {next_offset}"))
            })?;
        (position, next_offset) = (position + size, batch.offsets.end);
        read_size = if size < SMALL_BATCH { SMALL_BATCH_READ } else { HEADER_LEN };
        batches.push(batch);
        ends.push(position);
    }
    Ok((batches, ends))
}

/// Returns the batch whose header starts `bytes`, and its size.
fn parse_batch(bytes: &[u8], next_offset: i64, aborted: &[AbortedTxn]) -> Option<(LogBatch, usize)> {
    if *bytes.get(MAGIC_OFFSET)? < 2 {
        // A message in an old format has only its last offset in the header. The consumer reports any gap before it.
        let end = i64::from_be_bytes(*bytes.first_chunk()?).checked_add(1)?;
        let length = usize::try_from(i32::from_be_bytes(*bytes[LENGTH_OFFSET..].first_chunk()?)).ok()?;
        return Some((LogBatch { offsets: next_offset..end, is_deliverable: true }, LOG_OVERHEAD + length));
    }
    let header = BatchHeader::parse(bytes).ok()?;
    let end = header.base_offset.get().checked_add(i64::from(header.last_offset_delta) + 1)?;
    let contains_batch = |txn: &AbortedTxn| {
        txn.producer_id == header.producer_id && (txn.first_offset..=txn.last_offset).contains(&header.base_offset)
    };
    let is_aborted = header.is_transactional() && aborted.iter().any(contains_batch);
    let is_deliverable = !header.is_control() && header.record_count > 0 && !is_aborted;
    Some((LogBatch { offsets: header.base_offset.get()..end, is_deliverable }, header.size_in_bytes()))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use logbus_log::FileSlice;
    use logbus_model::{LeaderEpoch, ProducerEpoch, ProducerId};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};

    /// Returns a batch of two records, which is transactional if it has a producer.
    fn batch(base: i64, producer: i64, value_len: usize) -> Vec<u8> {
        let base_offset = Offset(base);
        let producer_id = ProducerId(producer);
        let options = BuilderOptions { base_offset, producer_id, transactional: producer >= 0, ..Default::default() };
        let (mut builder, value) = (BatchBuilder::new(options), vec![7; value_len]);
        let record = RecordToWrite { timestamp: TimestampMs(1), key: None, value: Some(&value), headers: &[] };
        (0..2).for_each(|_| builder.append(&record));
        builder.build().unwrap()
    }

    fn candidates(bytes: &[u8], offsets: Range<i64>) -> Candidates {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        let file = Arc::new(file);
        let segment_base = Offset::ZERO;
        let upper_bound = Offset(offsets.end);
        let slice =
            FileSlice { file, position: 0, len: bytes.len(), segment_base, hot: true, upper_bound, unchecked: None };
        let first_offset = Offset(2);
        let last_offset = Offset(6);
        let aborted =
            vec![AbortedTxn { producer_id: ProducerId(1), first_offset, last_offset, last_stable_offset: last_offset }];
        Candidates { offsets, slice: Batches::File(slice), aborted, is_partial: false }
    }

    #[test]
    fn skips_aborted_and_control_batches_and_sends_only_the_acquired_ones() {
        let abort = EndTxnMarker { committed: false, coordinator_epoch: 0 };
        let marker = end_txn_batch(ProducerId(1), ProducerEpoch(0), abort, TimestampMs(1), Offset(6), LeaderEpoch(0));
        let log = [batch(0, -1, 1), batch(2, 1, 9_000), batch(4, 2, 1), marker, batch(7, 1, 1), batch(9, -1, 1)];
        let candidates = candidates(&log.concat(), 1..8);
        let (batches, ends) = scan(&candidates).unwrap();
        let found: Vec<_> = batches.iter().map(|batch| (batch.offsets.clone(), batch.is_deliverable)).collect();
        assert_eq!(found, [(0..2, true), (2..4, false), (4..6, true), (6..7, false), (7..9, true)]);

        let acquired = [(1, 1), (4, 4), (5, 5), (7, 8)].map(|(first_offset, last_offset)| AcquiredRecords {
            first_offset,
            last_offset,
            delivery_count: 1,
        });
        let slices = slices_of(&acquired, &batches, &ends, &candidates.slice);
        let sent: Vec<_> = slices.iter().map(|slice| slice.read_at(0, slice.len()).unwrap()).collect();
        assert_eq!(sent, [0, 2, 4].map(|index| log[index].clone()));
    }

    #[test]
    fn rejects_batches_that_are_truncated_or_out_of_order() {
        let whole = batch(0, -1, 1);
        for bytes in [&whole[..10], &whole[..whole.len() - 1], &whole.repeat(2)] {
            assert_eq!(scan(&candidates(bytes, 0..9)).unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }
}
