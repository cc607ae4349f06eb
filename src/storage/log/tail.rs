//! A copy of the last batch that a leader appended. Followers and consumers fetch it next, and a small batch costs
//! less to copy than to read from its file.

use std::fs::File;
use std::sync::{Arc, Weak};

use super::append::BatchToAppend;
use super::handle::Log;
use super::read::FileSlice;
use logbus_wire::batch::{BatchHeader, HEADER_LEN};

/// Size of the largest batch that is kept. An idle log keeps none.
const MAX_TAIL_BYTES: usize = 4096;

/// The last bytes of a segment's file, or none.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    file: Weak<File>,
    position: u64,
    bytes: Vec<u8>,
}

impl Tail {
    /// Drops the copy. Call this before the file is changed.
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
    }
}

impl Log {
    /// Keeps a batch that has just been written with this header, if it is small.
    pub(super) fn keep_tail(&mut self, batch: &BatchToAppend<'_>, header: &BatchHeader) {
        if batch.bytes.len() > MAX_TAIL_BYTES {
            return;
        }

        let active = self.active_mut();
        let position = active.size - batch.bytes.len() as u64;
        let (Ok(file), Some(tail)) = (active.file(), active.tail_mut()) else { return };

        tail.file = Arc::downgrade(&file);
        tail.position = position;
        tail.bytes.clear();
        tail.bytes.reserve_exact(batch.bytes.len());
        tail.bytes.extend_from_slice(&header.encode());
        tail.bytes.extend_from_slice(&batch.bytes[HEADER_LEN..]);
    }

    /// Returns the bytes of a slice of this log, if they are in memory.
    pub fn bytes_in_memory(&self, slice: &FileSlice) -> Option<&[u8]> {
        let tail = self.active().tail()?;
        let is_same_range = tail.position == slice.position && tail.bytes.len() == slice.len;
        if is_same_range && tail.file.as_ptr() == Arc::as_ptr(&slice.file) { Some(&tail.bytes) } else { None }
    }
}
