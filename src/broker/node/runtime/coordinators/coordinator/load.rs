//! Replays a partition of an internal topic into a state machine.
//!
//! As in Kafka (`CoordinatorLoaderImpl`), a record of an unknown type is skipped, because a later release may have left it.
//! Any other record that cannot be decoded fails the load: without it, the coordinator would serve wrong offsets or
//! leave a transaction open for ever.

use bytes::Bytes;

use super::Persisted;
use super::log::CoordinatorLog;
use logbus_model::{ErrorCode, Offset, PartitionId};
use logbus_state::coordinator::Now;
use logbus_wire::batch::{BatchError, BatchHeader, EndTxnMarker, RecordsIter, batches};
use logbus_wire::codec::DecodeError;
use logbus_wire::legacy::{Upconverted, upconvert};

/// Maximum decompressed size of a batch. A coordinator writes batches of up to `message.max.bytes`.
const DECOMPRESSED_LIMIT: usize = 256 << 20;

/// Statistics of a load, logged when it finishes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LoadStats {
    pub(super) records: u64,
    /// Records of a type that this state machine does not handle.
    pub(super) unknown_type: u64,
}

/// The reason that a load failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("failed to read at offset {at}: {}", .code.name())]
    Read { at: Offset, code: ErrorCode },
    #[error("corrupt batch at offset {at}: {cause}")]
    Batch { at: Offset, cause: BatchError },
    #[error("cannot decode the record at offset {at}: {cause}")]
    Record { at: Offset, cause: DecodeError },
    #[error("the record at offset {at} has no key")]
    NoKey { at: Offset },
}

/// Replays the whole log.
pub(super) async fn load<M: Persisted>(
    log: &dyn CoordinatorLog,
    partition: PartitionId,
    machine: &mut M,
    now: Now,
) -> Result<LoadStats, LoadError> {
    let mut replay = Replay { machine, now, stats: LoadStats::default(), scratch: Vec::new() };
    let read_error = |at| move |code| LoadError::Read { at, code };
    let mut at = log.start(partition).await.map_err(read_error(Offset::ZERO))?;
    loop {
        let chunk = log.read(partition, at).await.map_err(read_error(at))?;
        let next = replay.chunk(&chunk, at)?;
        if next == at {
            break;
        }
        at = next;
        // Yield so that a long log does not monopolize a runtime worker.
        tokio::task::yield_now().await;
    }
    Ok(replay.stats)
}

struct Replay<'a, M: Persisted> {
    machine: &'a mut M,
    now: Now,
    stats: LoadStats,
    scratch: Vec<u8>,
}

impl<M: Persisted> Replay<'_, M> {
    /// Replays complete batches of any magic, and returns the offset after the last one.
    fn chunk(&mut self, chunk: &Bytes, from: Offset) -> Result<Offset, LoadError> {
        let converted = match upconvert(chunk) {
            Some(Upconverted { error: Some((at, cause)), .. }) => return Err(LoadError::Batch { at, cause }),
            converted => converted.map(|converted| converted.bytes),
        };
        let mut next = from;
        for batch in batches(converted.as_deref().unwrap_or(chunk)) {
            let (header, bytes) = batch.map_err(|cause| LoadError::Batch { at: next, cause })?;
            self.batch(&header, bytes)?;
            next = next.max(header.base_offset + i64::from(header.last_offset_delta) + 1);
        }
        Ok(next)
    }

    fn batch(&mut self, header: &BatchHeader, bytes: &[u8]) -> Result<(), LoadError> {
        let corrupt = |cause| LoadError::Batch { at: header.base_offset, cause };
        let mut scratch = std::mem::take(&mut self.scratch);
        for record in RecordsIter::of(header, bytes, &mut scratch, DECOMPRESSED_LIMIT).map_err(corrupt)? {
            let record = record.map_err(corrupt)?;
            if header.is_control() {
                if let Some(marker) = EndTxnMarker::read(record.key, record.value).map_err(corrupt)? {
                    // No request is pending during a load, so there are no replies.
                    let _ = self.machine.end_transaction(header.producer_id, marker.committed, self.now);
                }
                continue;
            }
            let at = record.offset;
            let key = record.key.ok_or(LoadError::NoKey { at })?;
            let is_known = self.record(header, key, record.value).map_err(|cause| LoadError::Record { at, cause })?;
            self.stats.records += 1;
            self.stats.unknown_type += u64::from(!is_known);
        }
        self.scratch = scratch;
        Ok(())
    }

    /// Replays one record. Returns `false` if its type is unknown.
    fn record(&mut self, header: &BatchHeader, key: &[u8], value: Option<&[u8]>) -> Result<bool, DecodeError> {
        let Some(decoded) = M::decode(key, value)? else { return self.machine.replay(key, value) };
        if header.is_transactional() {
            self.machine.apply_in_transaction(header.producer_id, decoded, self.now);
        } else {
            self.machine.apply(decoded, self.now);
        }
        Ok(true)
    }
}
