//! An in-memory internal topic for tests. Appends commit immediately, commit on demand, or fail.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::log::{CoordinatorLog, LogFuture};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, PartitionId};
use logbus_state::produce::TransactionTerms;
use logbus_wire::batch::BatchHeader;

#[derive(Clone)]
pub(crate) struct MemoryLog(Arc<Inner>);

struct Inner {
    partitions: Mutex<HashMap<PartitionId, (BytesMut, Offset, usize)>>,
    /// A permit commits one append.
    commit_permits: Semaphore,
    failure: Mutex<Option<ErrorCode>>,
}

impl MemoryLog {
    pub(crate) fn new() -> MemoryLog {
        let log = MemoryLog::with_manual_commit();
        log.commit(1 << 20);
        log
    }

    /// Creates a log whose appends wait for [`MemoryLog::commit`].
    pub(crate) fn with_manual_commit() -> MemoryLog {
        MemoryLog(Arc::new(Inner {
            partitions: Mutex::default(),
            commit_permits: Semaphore::new(0),
            failure: Mutex::new(None),
        }))
    }

    /// Allows this many appends to commit.
    pub(crate) fn commit(&self, appends: usize) {
        self.0.commit_permits.add_permits(appends);
    }

    /// Makes later appends fail with this error, or succeed again with `None`.
    pub(crate) fn fail(&self, error: Option<ErrorCode>) {
        *self.0.failure.lock() = error;
    }

    /// Returns the number of batches appended.
    pub(crate) fn appends(&self) -> usize {
        self.0.partitions.lock().values().map(|(_, _, count)| count).sum()
    }

    /// Stores a batch unchanged, except for its base offset.
    pub(crate) fn put(&self, partition: PartitionId, batch: &[u8]) -> Offset {
        let mut partitions = self.0.partitions.lock();
        let (bytes, end, count) = partitions.entry(partition).or_default();
        let mut batch = batch.to_vec();
        let header = BatchHeader::parse(&batch).expect("a batch");
        BatchHeader::stamp_offset_and_epoch(&mut batch, *end, LeaderEpoch(0));
        bytes.extend_from_slice(&batch);
        let base = *end;
        *end = base + i64::from(header.last_offset_delta) + 1;
        *count += 1;
        base
    }
}

impl CoordinatorLog for MemoryLog {
    fn append(
        &self,
        partition: PartitionId,
        _: LeaderEpoch,
        batch: Bytes,
        _: TransactionTerms,
    ) -> LogFuture<'_, Result<Offset, ErrorCode>> {
        Box::pin(async move {
            if let Some(error) = *self.0.failure.lock() {
                return Err(error);
            }
            let base = self.put(partition, &batch);
            self.0.commit_permits.acquire().await.expect("the semaphore is never closed").forget();
            Ok(base)
        })
    }

    fn read(&self, partition: PartitionId, from: Offset) -> LogFuture<'_, Result<Bytes, ErrorCode>> {
        Box::pin(async move {
            let partitions = self.0.partitions.lock();
            let Some((bytes, end, _)) = partitions.get(&partition) else { return Ok(Bytes::new()) };
            if from >= *end {
                return Ok(Bytes::new());
            }
            // Return one batch at a time, so that the loader cannot rely on getting everything at once.
            let mut at = 0;
            loop {
                let header = BatchHeader::parse(&bytes[at..]).expect("a batch");
                let size = header.size_in_bytes();
                if header.base_offset + i64::from(header.last_offset_delta) >= from {
                    return Ok(Bytes::copy_from_slice(&bytes[at..at + size]));
                }
                at += size;
            }
        })
    }

    fn start(&self, _: PartitionId) -> LogFuture<'_, Result<Offset, ErrorCode>> {
        Box::pin(async { Ok(Offset::ZERO) })
    }
}
