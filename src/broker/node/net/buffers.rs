//! Pool of receive buffers. Allocating a buffer per request causes more page faults than the rest of a produce request.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Capacity of a pooled buffer, in bytes. Reads of this size have the lowest cost per gigabyte.
pub(super) const BUFFER_SIZE: usize = 256 * 1024;
/// Maximum capacity of a buffer that returns to the pool. A buffer that grew larger is freed.
pub(super) const MAX_POOLED_SIZE: usize = 2 * 1024 * 1024;

/// A last-in-first-out store of idle buffers, aligned so that it shares no cache line with another one.
///
/// A buffer keeps its permit, because returning that takes the semaphore's lock.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Stripe {
    idle: Mutex<Vec<(BytesMut, OwnedSemaphorePermit)>>,
}

/// The receive buffers of all connections.
///
/// Each thread has its own stripe of idle buffers. It takes one from another stripe before it allocates, so the number
/// of buffers follows the load and not the number of threads.
#[derive(Debug)]
pub(crate) struct BufferPool {
    stripes: Box<[Stripe]>,
    max_idle_per_stripe: usize,
    /// Limits the number of buffers.
    permits: Arc<Semaphore>,
}

impl BufferPool {
    /// Creates a pool that keeps at most `max_idle` unused buffers and lends at most `bytes` in total.
    pub fn new(max_idle: usize, bytes: usize) -> BufferPool {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        BufferPool::with_stripes(cores.next_power_of_two().min(max_idle).max(1), max_idle, bytes)
    }

    fn with_stripes(stripes: usize, max_idle: usize, bytes: usize) -> BufferPool {
        BufferPool {
            stripes: (0..stripes).map(|_| Stripe::default()).collect(),
            max_idle_per_stripe: max_idle / stripes,
            permits: Arc::new(Semaphore::new((bytes / BUFFER_SIZE).max(1))),
        }
    }

    /// Returns an empty buffer and its memory permit, or `None` if all buffers are in use. This never waits, so the
    /// holder of a buffer can wait for other memory without a deadlock.
    pub(super) fn take(&self) -> Option<(BytesMut, OwnedSemaphorePermit)> {
        if let Some(idle) = self.stripes_from_own().find_map(|stripe| stripe.idle.lock().pop()) {
            return Some(idle);
        }

        let permit = self.try_acquire()?;
        Some((BytesMut::with_capacity(BUFFER_SIZE), permit))
    }

    /// Returns a buffer of `full_capacity` bytes to the pool, with its permit if it came from there. If frames still point
    /// into it, they keep the memory and the buffer is not pooled.
    pub(super) fn put(&self, mut buffer: BytesMut, full_capacity: usize, permit: Option<OwnedSemaphorePermit>) {
        buffer.clear();
        if !(BUFFER_SIZE..=MAX_POOLED_SIZE).contains(&full_capacity) || !buffer.try_reclaim(full_capacity) {
            return;
        }
        let Some(permit) = permit.or_else(|| self.try_acquire()) else { return };

        for stripe in self.stripes_from_own() {
            let mut idle = stripe.idle.lock();
            if idle.len() < self.max_idle_per_stripe {
                return idle.push((buffer, permit));
            }
        }
    }

    fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.permits).try_acquire_owned().ok()
    }

    /// Returns all stripes, starting with that of the calling thread.
    fn stripes_from_own(&self) -> impl Iterator<Item = &Stripe> {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed);
        }

        let (before, from_own) = self.stripes.split_at(THREAD.with(|thread| *thread) % self.stripes.len());
        from_own.iter().chain(before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(pool: &BufferPool, (buffer, permit): (BytesMut, OwnedSemaphorePermit)) {
        pool.put(buffer, BUFFER_SIZE, Some(permit));
    }

    #[test]
    fn a_thread_reuses_its_buffer_without_the_other_stripes() {
        let pool = BufferPool::with_stripes(4, 8, 8 * BUFFER_SIZE);
        put(&pool, pool.take().unwrap());

        let _locked = Vec::from_iter(pool.stripes_from_own().skip(1).map(|stripe| stripe.idle.lock()));
        put(&pool, pool.take().unwrap());
        assert_eq!(pool.permits.available_permits(), 7);
    }

    #[test]
    fn threads_that_take_turns_share_one_buffer() {
        let pool = BufferPool::with_stripes(4, 8, 8 * BUFFER_SIZE);
        for _ in 0..8 {
            std::thread::scope(|scope| drop(scope.spawn(|| put(&pool, pool.take().unwrap()))));
        }
        assert_eq!(pool.permits.available_permits(), 7);
    }

    #[test]
    fn limits_the_buffers_in_use_and_the_idle_ones() {
        let pool = BufferPool::with_stripes(2, 4, 6 * BUFFER_SIZE);
        for _ in 0..2 {
            let lent = Vec::from_iter(std::iter::from_fn(|| pool.take()));
            assert_eq!(lent.len(), 6);

            lent.into_iter().for_each(|buffer| put(&pool, buffer));
            assert_eq!(pool.stripes.iter().map(|stripe| stripe.idle.lock().len()).sum::<usize>(), 4);
        }
    }
}
