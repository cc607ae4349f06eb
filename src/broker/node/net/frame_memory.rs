//! The request memory of one connection.
//!
//! A large frame starts with the memory for all of it, so that it is received in place. If it is still unfinished after
//! [`WHOLE_FRAME_TIME`], it keeps only the memory of the bytes that have arrived, and takes more piece by piece.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::api::log_limit::limited;
use crate::runtime::support::memory_pool::{Demand, Memory, MemoryPool};
use logbus_wire::api::ApiKey;

/// How long a frame may hold memory for bytes that have not arrived.
const WHOLE_FRAME_TIME: Duration = Duration::from_millis(100);

/// The frame of a produce request, which returns its memory when its last batch is dropped.
struct ProduceFrame {
    bytes: Bytes,
    _memory: Memory,
    _unappended: Arc<()>,
}

impl AsRef<[u8]> for ProduceFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[derive(Default)]
pub(super) struct FrameMemory {
    /// The memory of the connection's next large frame.
    held: Option<Memory>,
    /// The wait for that memory, or for more of it.
    waiting: Option<Pin<Box<dyn Future<Output = Memory> + Send>>>,
    /// The time at which the frame counts as slow.
    slow_at: Option<Instant>,
    /// Has one more reference for each produce request whose batches are not appended yet.
    unappended: Arc<()>,
}

impl FrameMemory {
    /// Returns whether the next frame has any memory.
    pub(super) const fn is_held(&self) -> bool {
        self.held.is_some()
    }

    /// Returns whether the next frame has the memory for a demand.
    pub(super) fn covers(&self, demand: Demand) -> bool {
        self.held.as_ref().is_some_and(|held| held.covers(demand))
    }

    /// Returns whether the next frame is waiting for memory.
    pub(super) const fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// Returns when an unfinished frame must return the memory of its missing bytes, if it has that memory.
    pub(super) fn slow_at(&mut self) -> Option<Instant> {
        if self.held.as_ref()?.is_partial() {
            return None;
        }
        Some(*self.slow_at.get_or_insert_with(|| Instant::now() + WHOLE_FRAME_TIME))
    }

    /// Returns the memory that the next frame does not need for a demand.
    pub(super) fn shrink_to(&mut self, demand: Demand) {
        if let Some(held) = &mut self.held {
            held.shrink_to(demand);
        }
    }

    /// Returns whether earlier produce requests still hold memory, because their disk is busy.
    pub(super) fn has_unappended(&self) -> bool {
        Arc::strong_count(&self.unappended) > 1
    }

    /// Takes the memory that the next frame lacks for a demand, or starts waiting for it.
    pub(super) fn reserve(&mut self, pool: &MemoryPool, demand: Demand) {
        if let Some(memory) = pool.try_acquire(demand, self.held.as_ref()) {
            return self.add(memory);
        }

        limited!(
            warn,
            pool = pool.name(),
            limit_bytes = pool.limit(),
            "request memory is exhausted, so large requests must wait; look for a slow disk or slow clients, or raise \
             queued.max.request.bytes"
        );
        self.waiting = Some(Box::pin(pool.wait_for(demand, self.held.as_ref())));
    }

    /// Resolves when the frame that is waiting has its memory.
    pub(super) async fn wait(&mut self) {
        if let Some(waiting) = &mut self.waiting {
            let memory = waiting.await;
            self.waiting = None;
            self.add(memory);
        }
    }

    fn add(&mut self, memory: Memory) {
        match &mut self.held {
            Some(held) => held.merge(memory),
            None => self.held = Some(memory),
        }
    }

    /// Gives the granted memory to a complete frame.
    ///
    /// A produce request keeps it only as long as its bytes, because its response may wait for replicas. Other requests
    /// stay decoded until their response, so the caller gets their memory and must hold it until then.
    pub(super) fn assign_to(&mut self, frame: Bytes) -> (Bytes, Option<Memory>) {
        let Some(mut memory) = self.held.take() else { return (frame, None) };
        self.slow_at = None;
        // Receiving the frame may have needed more memory than holding it does.
        memory.shrink_to(Demand::Whole(frame.len()));

        if frame.starts_with(&ApiKey::Produce.code().to_be_bytes()) {
            let owner = ProduceFrame { bytes: frame, _memory: memory, _unappended: Arc::clone(&self.unappended) };
            (Bytes::from_owner(owner), None)
        } else {
            (frame, Some(memory))
        }
    }
}
