//! Pool of receive buffers. Allocating a buffer per request causes more page faults than the rest of a produce request.

use std::sync::Arc;

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Capacity of a pooled buffer, in bytes. Reads of this size have the lowest cost per gigabyte.
pub(super) const BUFFER_SIZE: usize = 256 * 1024;
/// Maximum capacity of a buffer that returns to the pool. A buffer that grew larger is freed.
const MAX_POOLED_SIZE: usize = 2 * 1024 * 1024;

/// A last-in-first-out store of receive buffers, shared by all connections.
#[derive(Debug)]
pub struct BufferPool {
    free: Mutex<Vec<BytesMut>>,
    max_idle: usize,
    /// Limits the number of buffers in use.
    permits: Arc<Semaphore>,
}

impl BufferPool {
    /// Creates a pool that keeps at most `max_idle` unused buffers and lends at most `bytes` in total.
    pub fn new(max_idle: usize, bytes: usize) -> BufferPool {
        let permits = Arc::new(Semaphore::new((bytes / BUFFER_SIZE).max(1)));
        BufferPool { free: Mutex::new(Vec::new()), max_idle, permits }
    }

    /// Returns an empty buffer and its memory permit, or `None` if all buffers are in use. This never waits, so the
    /// holder of a buffer can wait for other memory without a deadlock.
    pub(super) fn take(&self) -> Option<(BytesMut, OwnedSemaphorePermit)> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok()?;
        Some((self.free.lock().pop().unwrap_or_else(|| BytesMut::with_capacity(BUFFER_SIZE)), permit))
    }

    /// Returns a buffer of `full_capacity` bytes to the pool. If frames still point into it, they keep the memory and
    /// the buffer is not pooled.
    pub(super) fn put(&self, mut buffer: BytesMut, full_capacity: usize) {
        buffer.clear();
        if (BUFFER_SIZE..=MAX_POOLED_SIZE).contains(&full_capacity) && buffer.try_reclaim(full_capacity) {
            let mut free = self.free.lock();
            if free.len() < self.max_idle {
                free.push(buffer);
            }
        }
    }
}
