//! The append path: offset assignment, timestamps, the write itself, and producer state updates.

use std::fs::File;
use std::io::IoSlice;
use std::sync::Arc;

use rustix::io::Errno;
use smallvec::SmallVec;

use super::error::{AppendError, LogError, ignore_disk_full};
use super::handle::Log;
use super::producers::{AppendDecision, AppendOrigin, BatchMeta, ProducerRules};
use super::scan::LogEntry;
use super::segment::write_at;
use super::txn_index::AbortedTxn;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_wire::batch::{BatchHeader, EndTxnMarker, HEADER_LEN, RecordsIter, TimestampType};
use logbus_wire::legacy::is_legacy;

/// A batch to append. The header must match the bytes, and the caller must have checked the CRC.
#[derive(Clone, Copy, Debug)]
pub struct BatchToAppend<'a> {
    /// The parsed header.
    pub header: BatchHeader,
    /// The whole batch. Its first 61 bytes are replaced by the updated header on write. A message of magic 0 or 1,
    /// which only a follower may append, is written unchanged.
    pub bytes: &'a [u8],
}

/// Options for one append.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppendOptions {
    /// The origin of the append and the producer validation rules.
    pub producers: ProducerRules,
    /// If set, every batch gets this timestamp and the type LogAppendTime (`message.timestamp.type`).
    pub log_append_time: Option<TimestampMs>,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendInfo {
    /// Offset of the first record.
    pub first_offset: Offset,
    /// Offset of the last record.
    pub last_offset: Offset,
    /// Largest timestamp of the batches, as stored in the log.
    pub max_timestamp: TimestampMs,
    /// The log append time, if it was applied.
    pub log_append_time: Option<TimestampMs>,
    /// Bytes appended.
    pub bytes: u64,
    /// Whether the append rolled a new segment.
    pub rolled: bool,
    /// Whether the batch was already in the log. If so, nothing was written and the offsets are the original ones.
    pub duplicate: bool,
    /// Whether `flush.messages` requires a [`Log::flush`] now.
    pub flush_due: bool,
}

/// Maximum size of one write by [`Log::append_each`]. Larger writes are no faster.
pub(super) const MAX_COALESCED_BYTES: u64 = 1 << 20;

/// An encoded batch header, with its offset, leader epoch and timestamp assigned.
type StampedHeader = [u8; HEADER_LEN];

/// The result of validating a batch against the producer state.
enum BatchValidation {
    /// The batch may be appended. Holds its transaction marker, if any.
    Append(Option<EndTxnMarker>),
    /// The batch is already in the log.
    Duplicate(BatchMeta),
}

/// A batch that was validated independently of the others.
enum PreparedBatch {
    /// The header to write, and the batch's transaction marker, if any.
    Append(BatchHeader, Option<EndTxnMarker>),
    /// The batch is already in the log, so nothing is written.
    Duplicate(AppendInfo),
}

/// The place in the active segment where the next batches go.
struct PreparedWrite {
    file: Arc<File>,
    position: u64,
    /// Whether the segment was rolled for them.
    rolled: bool,
}

/// A log that its owner may let others read while an append waits for the disk.
pub trait SharedLog {
    /// Returns the log, which is the same one in every call.
    fn log(&mut self) -> &mut Log;

    /// Calls `write`, which writes beyond the log's end. Meanwhile the log may be read, but its segments and its end must
    /// not change.
    fn share_during(&mut self, write: &mut dyn FnMut());
}

/// A log that has no other readers.
struct Unshared<'a>(&'a mut Log);

impl SharedLog for Unshared<'_> {
    fn log(&mut self) -> &mut Log {
        self.0
    }

    fn share_during(&mut self, write: &mut dyn FnMut()) {
        write();
    }
}

impl Log {
    /// Appends batches as the leader: validates producer sequences, assigns offsets, leader epoch and timestamp, and
    /// writes.
    ///
    /// Batch bodies are not read. A batch with a producer ID must be the only one in the call.
    ///
    /// # Errors
    /// [`AppendError`]. After [`AppendError::Log`] the log is fenced.
    pub fn append(
        &mut self,
        batches: &[BatchToAppend<'_>],
        leader_epoch: LeaderEpoch,
        now: TimestampMs,
        options: &AppendOptions,
    ) -> Result<AppendInfo, AppendError> {
        Log::append_shared(&mut Unshared(self), batches, leader_epoch, now, options)
    }

    /// Like [`Log::append`], for a log that is read during the write.
    pub fn append_shared(
        shared: &mut dyn SharedLog,
        batches: &[BatchToAppend<'_>],
        leader_epoch: LeaderEpoch,
        now: TimestampMs,
        options: &AppendOptions,
    ) -> Result<AppendInfo, AppendError> {
        let log = shared.log();
        log.check_fence()?;
        let [first, rest @ ..] = batches else { return Err(AppendError::Invalid("there is no batch to append")) };
        if !rest.is_empty()
            && options.producers.origin == AppendOrigin::Client
            && batches.iter().any(|batch| batch.header.has_producer_id())
        {
            return Err(AppendError::Invalid("batches of an idempotent producer must be appended one at a time"));
        }

        let mut markers = SmallVec::<Option<EndTxnMarker>, 4>::new();
        for batch in batches {
            match log.validate_batch(batch, options.producers)? {
                BatchValidation::Append(marker) => markers.push(marker),
                BatchValidation::Duplicate(original) => return Ok(duplicate_info(&original, options)),
            }
        }

        let mut headers = SmallVec::<BatchHeader, 4>::with_capacity(batches.len());
        let mut next = log.end;
        for batch in batches {
            let header = stamp_header(batch, next, leader_epoch, options.log_append_time)?;
            next = header.next_offset();
            headers.push(header);
        }

        debug_assert_eq!(first.bytes.len(), first.header.size_in_bytes());
        let bytes = batches.iter().map(|batch| batch.bytes.len() as u64).sum();
        let segment_bytes = log.config.segment_bytes;
        if bytes > segment_bytes {
            return Err(AppendError::TooLarge { bytes, segment_bytes });
        }

        let mut info = Log::write(shared, batches, &headers, &markers, now)?;
        if rest.is_empty() {
            shared.log().keep_tail(first, &headers[0]);
        }
        info.log_append_time = options.log_append_time;
        Ok(info)
    }

    /// Appends the batches of several producers as the leader, in one write. Each batch is validated by its own
    /// options, so a rejected or duplicate batch does not affect the others.
    ///
    /// Only the leading batches that can share a write (see `can_coalesce`) are processed, and always at least one.
    /// Returns one result for each of them. The caller must call again with the rest.
    ///
    /// # Errors
    /// If the write fails. None of the batches is appended then, and the log is fenced.
    #[cfg(test)]
    pub(crate) fn append_each(
        &mut self,
        batches: &[(BatchToAppend<'_>, AppendOptions)],
        leader_epoch: LeaderEpoch,
        now: TimestampMs,
    ) -> Result<Vec<Result<AppendInfo, AppendError>>, AppendError> {
        Log::append_each_shared(&mut Unshared(self), batches, leader_epoch, now)
    }

    /// Like [`Log::append_each`], for a log that is read during the write.
    pub fn append_each_shared(
        shared: &mut dyn SharedLog,
        batches: &[(BatchToAppend<'_>, AppendOptions)],
        leader_epoch: LeaderEpoch,
        now: TimestampMs,
    ) -> Result<Vec<Result<AppendInfo, AppendError>>, AppendError> {
        let log = shared.log();
        log.check_fence()?;
        let max_bytes = log.config.segment_bytes.saturating_sub(log.active().size).min(MAX_COALESCED_BYTES);

        let mut outcomes = Vec::with_capacity(batches.len());
        let mut accepted = Vec::with_capacity(batches.len());
        let mut headers = Vec::with_capacity(batches.len());
        let mut markers = Vec::with_capacity(batches.len());
        let mut bytes = 0;
        let mut next = log.end;
        for (batch, options) in batches {
            let size = batch.bytes.len() as u64;
            if !can_coalesce(&headers, bytes, &batch.header, size, max_bytes) {
                break;
            }

            let outcome = log.prepare_batch(batch, options, leader_epoch, next);
            outcomes.push(outcome.map(|prepared| match prepared {
                PreparedBatch::Duplicate(info) => info,
                PreparedBatch::Append(header, marker) => {
                    bytes += size;
                    next = header.next_offset();
                    accepted.push(*batch);
                    headers.push(header);
                    markers.push(marker);
                    AppendInfo {
                        first_offset: header.base_offset,
                        last_offset: header.last_offset(),
                        max_timestamp: header.max_timestamp,
                        log_append_time: options.log_append_time,
                        bytes: size,
                        rolled: false,
                        duplicate: false,
                        flush_due: log.is_flush_due(next),
                    }
                }
            }));
        }

        if !accepted.is_empty() {
            let written = Log::write(shared, &accepted, &headers, &markers, now)?;
            // If a segment was rolled, it was for the first batch written.
            if let Some(first) = outcomes.iter_mut().flatten().find(|info| !info.duplicate) {
                first.rolled = written.rolled;
            }
        }
        Ok(outcomes)
    }

    /// Validates one batch and, unless it is a duplicate, prepares its header for offset `base`.
    fn prepare_batch(
        &self,
        batch: &BatchToAppend<'_>,
        options: &AppendOptions,
        leader_epoch: LeaderEpoch,
        base: Offset,
    ) -> Result<PreparedBatch, AppendError> {
        let bytes = batch.bytes.len() as u64;
        let segment_bytes = self.config.segment_bytes;
        if bytes > segment_bytes {
            return Err(AppendError::TooLarge { bytes, segment_bytes });
        }

        match self.validate_batch(batch, options.producers)? {
            BatchValidation::Duplicate(original) => Ok(PreparedBatch::Duplicate(duplicate_info(&original, options))),
            BatchValidation::Append(marker) => {
                Ok(PreparedBatch::Append(stamp_header(batch, base, leader_epoch, options.log_append_time)?, marker))
            }
        }
    }

    /// Validates a batch against the state of its producer.
    fn validate_batch(&self, batch: &BatchToAppend<'_>, rules: ProducerRules) -> Result<BatchValidation, AppendError> {
        let marker = end_txn_marker(batch)?;
        if let Some(marker) = marker {
            self.producers.validate_marker(&batch.header, marker, rules)?;
        } else if !batch.header.is_control()
            && let AppendDecision::Duplicate(original) = self.producers.validate(&batch.header, rules)?
        {
            return Ok(BatchValidation::Duplicate(original));
        }
        Ok(BatchValidation::Append(marker))
    }

    /// Appends batches as a follower, or from another log, keeping their offsets and leader epochs. Offset gaps are
    /// allowed, because compaction creates them. Batches above `segment.bytes` get a segment of their own, because the
    /// config may have been lowered since the leader accepted them.
    ///
    /// # Errors
    /// [`AppendError`]. After [`AppendError::Log`] the log is fenced.
    pub fn append_as_follower(
        &mut self,
        batches: &[BatchToAppend<'_>],
        now: TimestampMs,
    ) -> Result<AppendInfo, AppendError> {
        Log::append_as_follower_shared(&mut Unshared(self), batches, now)
    }

    /// Like [`Log::append_as_follower`], for a log that is read during the write.
    pub fn append_as_follower_shared(
        shared: &mut dyn SharedLog,
        batches: &[BatchToAppend<'_>],
        now: TimestampMs,
    ) -> Result<AppendInfo, AppendError> {
        let log = shared.log();
        log.check_fence()?;
        if batches.is_empty() {
            return Err(AppendError::Invalid("there is no batch to append"));
        }

        let mut expected = log.end;
        let mut headers = SmallVec::<BatchHeader, 4>::with_capacity(batches.len());
        let mut markers = SmallVec::<Option<EndTxnMarker>, 4>::new();
        for batch in batches {
            let header = batch.header;
            if header.base_offset < expected || header.last_offset_delta < 0 {
                return Err(AppendError::OutOfOrderOffset { expected, got: header.base_offset });
            }
            expected = header.next_offset();
            headers.push(header);
            markers.push(end_txn_marker(batch)?);
        }

        Log::write(shared, batches, &headers, &markers, now)
    }

    /// Writes batches with these headers and markers. A failure fences the log, unless nothing was appended for lack of
    /// free space or of file descriptors.
    fn write(
        shared: &mut dyn SharedLog,
        batches: &[BatchToAppend<'_>],
        headers: &[BatchHeader],
        markers: &[Option<EndTxnMarker>],
        now: TimestampMs,
    ) -> Result<AppendInfo, AppendError> {
        let bytes: u64 = batches.iter().map(|batch| batch.bytes.len() as u64).sum();
        let first_offset = headers[0].base_offset;
        let last_offset = headers[headers.len() - 1].last_offset();
        let max_timestamp = headers.iter().map(|header| header.max_timestamp).max().unwrap_or(TimestampMs::NONE);

        let log = shared.log();
        let PreparedWrite { file, position, rolled } = match log.prepare_write(headers, now, bytes, max_timestamp) {
            // Like a full disk, this can be retried.
            Err(error) if error.is_out_of_files() => return Err(error.into()),
            prepared => log.fence_unless_disk_full(prepared)?,
        };

        let mut written = Ok(position);
        shared.share_during(&mut || written = write_batches(&file, position, batches, headers));

        let log = shared.log();
        let extended = log.active_mut().finish_append(&file, written);
        log.fence_unless_disk_full(extended)?;
        let applied = log.apply_written(batches, headers, markers, position);
        log.fence_on_error(applied)?;
        log.recent.record(first_offset, bytes, now);

        Ok(AppendInfo {
            first_offset,
            last_offset,
            max_timestamp,
            log_append_time: None,
            bytes,
            rolled,
            duplicate: false,
            flush_due: log.is_flush_due(log.end),
        })
    }

    /// Returns whether `flush.messages` requires a flush when the log end offset is `end`.
    fn is_flush_due(&self, end: Offset) -> bool {
        self.config.flush_messages.is_some_and(|messages| (end - self.recovery_point) as u64 >= messages)
    }

    /// Readies the active segment for batches with these headers, and rolls it if necessary.
    fn prepare_write(
        &mut self,
        headers: &[BatchHeader],
        now: TimestampMs,
        bytes: u64,
        max_timestamp: TimestampMs,
    ) -> Result<PreparedWrite, LogError> {
        let first_offset = headers[0].base_offset;
        let last_offset = headers[headers.len() - 1].last_offset();
        self.ensure_dir()?;
        self.write_pending_indexes()?;
        for header in headers {
            self.epochs.assign(header.leader_epoch, header.base_offset)?;
        }

        let config = Arc::clone(&self.config);
        let must_roll = self.active().must_roll(bytes, max_timestamp, last_offset, now, &config)?;
        if must_roll {
            self.roll_for(first_offset, last_offset, now)?;
        }
        if self.active().size == 0 {
            self.create_active(if config.preallocate { Some(config.segment_bytes) } else { None })?;
        }

        let active = self.active_mut();
        active.activate(&config)?;
        Ok(PreparedWrite { file: active.begin_append()?, position: active.size, rolled: must_roll })
    }

    /// Adds the batches that were written from `start` on to the indexes, the end offset and the producer state.
    fn apply_written(
        &mut self,
        batches: &[BatchToAppend<'_>],
        headers: &[BatchHeader],
        markers: &[Option<EndTxnMarker>],
        start: u64,
    ) -> Result<(), LogError> {
        let index_interval = self.config.index_interval_bytes;
        let active = self.active_mut();
        let mut position = start;
        for (batch, header) in batches.iter().zip(headers) {
            let size = batch.bytes.len() as u64;
            let entry = LogEntry {
                position,
                size,
                magic: 2,
                base_offset: header.base_offset,
                last_offset: header.last_offset(),
                max_timestamp: header.max_timestamp,
                header: Some(*header),
            };
            active.index_entry(&entry, index_interval);
            position += size;
        }

        let bytes = position - start;
        self.end = headers[headers.len() - 1].next_offset();
        self.lost_end = Offset::ZERO;
        self.uncheckpointed += bytes;
        self.unreported += bytes;
        for (header, marker) in headers.iter().zip(markers) {
            self.update_producer_state(header, *marker)?;
        }
        Ok(())
    }

    /// Applies a batch in the active segment to the producer state and, if it aborts a transaction, to the transaction
    /// index.
    fn update_producer_state(&mut self, header: &BatchHeader, marker: Option<EndTxnMarker>) -> Result<(), LogError> {
        self.replay(self.segments.len() - 1, header, marker, true);
        self.active_mut().has_transactions |= header.is_transactional();
        if marker.is_none() {
            return Ok(());
        }

        if !self.active().has_aborted && !self.active().pending_aborted.is_empty() {
            self.entries.add();
        }
        // The marker is in the log by now. Its entry waits in memory, as after a recovery on a full disk.
        ignore_disk_full(self.active_mut().write_pending_aborted())?;
        self.has_pending_indexes |= !self.active().pending_aborted.is_empty();
        Ok(())
    }

    /// Like [`Log::update_producer_state`], for a batch in any segment. Set `index_abort` if the transaction index does
    /// not have the entry yet. It is then left pending.
    pub(super) fn replay(
        &mut self,
        segment: usize,
        header: &BatchHeader,
        marker: Option<EndTxnMarker>,
        index_abort: bool,
    ) {
        let Some(marker) = marker else {
            self.producers.apply(header);
            return;
        };

        if let Some(txn) = self.producers.apply_marker(header, marker) {
            if txn.aborted && index_abort {
                let aborted = AbortedTxn {
                    producer_id: txn.producer_id,
                    first_offset: txn.first_offset,
                    last_offset: txn.last_offset,
                    last_stable_offset: self.producers.stable_offset_after(&txn),
                };
                self.segments[segment].pending_aborted.push(aborted);
            }
            self.producers.complete(&txn);
        }
    }
}

/// Writes batches with these headers at `position`, and returns the end position. Each new header and its received body go
/// into one vectored write, so no body is copied.
fn write_batches(
    file: &File,
    position: u64,
    batches: &[BatchToAppend<'_>],
    headers: &[BatchHeader],
) -> Result<u64, Errno> {
    let stamped: SmallVec<StampedHeader, 4> = headers.iter().map(BatchHeader::encode).collect();

    let mut slices = SmallVec::<IoSlice<'_>, 8>::with_capacity(batches.len() * 2);
    for (batch, stamped) in batches.iter().zip(&stamped) {
        let (head, body) =
            if is_legacy(batch.bytes) { (&[][..], batch.bytes) } else { (&stamped[..], &batch.bytes[HEADER_LEN..]) };
        slices.push(IoSlice::new(head));
        slices.push(IoSlice::new(body));
    }

    write_at(file, &mut slices, position)
}

/// Returns whether a batch can share a write with the accepted batches, which take `bytes` in total.
///
/// It must fit, so that segments roll at the same offsets as with separate writes. No accepted batch may have the same
/// producer, because validation would depend on that batch.
fn can_coalesce(accepted: &[BatchHeader], bytes: u64, header: &BatchHeader, size: u64, max_bytes: u64) -> bool {
    let same_producer = |other: &BatchHeader| header.has_producer_id() && other.producer_id == header.producer_id;
    accepted.is_empty() || (bytes + size <= max_bytes && !accepted.iter().any(same_producer))
}

/// Builds the result for a duplicate batch.
fn duplicate_info(original: &BatchMeta, options: &AppendOptions) -> AppendInfo {
    AppendInfo {
        first_offset: original.first_offset(),
        last_offset: original.last_offset,
        max_timestamp: original.timestamp,
        log_append_time: options.log_append_time.map(|_| original.timestamp),
        bytes: 0,
        rolled: false,
        duplicate: true,
        flush_due: false,
    }
}

/// Returns the header of a batch as it will be stored at `base`.
fn stamp_header(
    batch: &BatchToAppend<'_>,
    base: Offset,
    leader_epoch: LeaderEpoch,
    log_append_time: Option<TimestampMs>,
) -> Result<BatchHeader, AppendError> {
    let mut header = batch.header;
    if header.last_offset_delta < 0 || base.get().checked_add(i64::from(header.last_offset_delta) + 1).is_none() {
        return Err(AppendError::Invalid("the batch has an invalid last offset delta"));
    }

    header.base_offset = base;
    header.leader_epoch = leader_epoch;
    if let Some(time) = log_append_time {
        stamp_time(&mut header, batch.bytes, time);
    }
    Ok(header)
}

/// Returns the transaction marker of a control batch, or `None` for data and for other control records.
pub(super) fn end_txn_marker(batch: &BatchToAppend<'_>) -> Result<Option<EndTxnMarker>, AppendError> {
    if batch.bytes.len() != batch.header.size_in_bytes() {
        return Err(AppendError::Invalid("the batch size does not match the size in its header"));
    }
    read_marker(&batch.header, batch.bytes).map_err(AppendError::Batch)
}

/// Like [`end_txn_marker`], without the size check.
pub(super) fn read_marker(
    header: &BatchHeader,
    bytes: &[u8],
) -> Result<Option<EndTxnMarker>, logbus_wire::batch::BatchError> {
    if !header.is_control() || !header.has_producer_id() {
        return Ok(None);
    }

    let mut scratch = Vec::new();
    match RecordsIter::of(header, bytes, &mut scratch, 1 << 16)?.next() {
        Some(record) => {
            let record = record?;
            EndTxnMarker::read(record.key, record.value)
        }
        None => Ok(None),
    }
}

/// Sets LogAppendTime in a header and recomputes the CRC.
fn stamp_time(header: &mut BatchHeader, bytes: &[u8], time: TimestampMs) {
    header.set_timestamp(TimestampType::LogAppendTime, time);
    header.crc = crc_with(header, bytes);
}

/// Returns the checksum of a batch with its header replaced by `header`.
pub fn crc_with(header: &BatchHeader, bytes: &[u8]) -> u32 {
    let head = header.encode();
    let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
    digest.update(&head[21..]);
    digest.update(&bytes[HEADER_LEN..]);
    digest.finalize() as u32
}
