//! Reuses the buffers of parts and ranges. The allocator would keep freed blocks of this size for each thread that ever
//! made one, which can be several times the memory in use.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::FileExt;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

const REUSED_SIZES: RangeInclusive<usize> = 1 << 20..=8 << 20;
/// Ranges of whole batches differ slightly in size, so capacities are rounded up to a multiple of this.
const STEP_BYTES: usize = 256 << 10;
const MAX_IDLE_BYTES: usize = 24 << 20;

/// The pool of this process.
pub static BUFFERS: BufferPool = BufferPool::new();

/// The idle buffers, oldest first.
#[derive(Debug)]
pub struct BufferPool(Mutex<VecDeque<Vec<u8>>>);

struct Shared {
    buffer: Vec<u8>,
    pool: &'static BufferPool,
}

impl BufferPool {
    const fn new() -> BufferPool {
        BufferPool(Mutex::new(VecDeque::new()))
    }

    /// Returns an empty buffer for `size` bytes. It is at most a quarter larger.
    pub(crate) fn take(&self, size: usize) -> Vec<u8> {
        if !REUSED_SIZES.contains(&size) {
            return Vec::with_capacity(size);
        }
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let fitting = idle.iter().rposition(|buffer| (size..=size + size / 4).contains(&buffer.capacity()));
        fitting.and_then(|at| idle.remove(at)).unwrap_or_else(|| Vec::with_capacity(size.next_multiple_of(STEP_BYTES)))
    }

    /// Returns the contents of a buffer, which is reused once they are dropped.
    pub(crate) fn share(&'static self, buffer: Vec<u8>) -> Bytes {
        match REUSED_SIZES.contains(&buffer.capacity()) {
            true => Bytes::from_owner(Shared { buffer, pool: self }),
            false => buffer.into(),
        }
    }

    /// Reads exactly this range of a file. This blocks.
    pub fn read(&'static self, file: &File, range: Range<u64>) -> io::Result<Bytes> {
        let size = (range.end - range.start) as usize;
        let mut buffer = self.take(size);
        buffer.resize(size, 0);
        file.read_exact_at(&mut buffer, range.start)?;
        Ok(self.share(buffer))
    }

    /// Returns a copy of `bytes`.
    pub fn copy(&'static self, bytes: &[u8]) -> Bytes {
        let mut buffer = self.take(bytes.len());
        buffer.extend_from_slice(bytes);
        self.share(buffer)
    }
}

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.buffer.clear();
        let mut idle = self.pool.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.push_back(std::mem::take(&mut self.buffer));
        while idle.iter().map(Vec::capacity).sum::<usize>() > MAX_IDLE_BYTES {
            idle.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_empty_after_its_last_slice_is_dropped() {
        static POOL: BufferPool = BufferPool::new();
        let slice = POOL.share(vec![7; 4 << 20]).slice(..1);
        let address = slice.as_ptr();
        assert!(POOL.0.lock().unwrap().is_empty());
        drop(slice);
        assert_eq!(POOL.take(2 << 20).capacity(), 2 << 20);
        let reused = POOL.take((4 << 20) - 100);
        assert_eq!((reused.as_ptr(), reused.len()), (address, 0));
    }

    #[test]
    fn idle_buffers_are_limited() {
        static POOL: BufferPool = BufferPool::new();
        drop(Vec::from_iter((0..20).map(|_| POOL.share(POOL.take(4 << 20)))));
        assert_eq!(POOL.0.lock().unwrap().len(), 6);
    }
}
