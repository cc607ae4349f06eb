//! A frame that is received in pieces, so that its memory follows the bytes that have arrived.

use bytes::buf::Limit;
use bytes::{BufMut as _, Bytes, BytesMut};

use super::buffers::BUFFER_SIZE;
use super::frames::SMALL_FRAME;
use crate::runtime::support::memory_pool::Demand;

/// The received part of a frame, without its length prefix.
#[derive(Debug)]
pub(super) struct Pieces {
    frame_len: usize,
    full: Vec<BytesMut>,
    /// The number of bytes in `full`.
    full_len: usize,
    last: BytesMut,
}

/// Returns the memory that a frame needs for its next piece, once `received` bytes have filled the earlier ones.
pub(super) fn demand_after(received: usize, frame_len: usize) -> Demand {
    Demand::Partial { bytes: received + piece_size(received, frame_len), total: frame_len }
}

/// Pieces grow with the bytes received, so that a fast sender soon gets reads of full size.
fn piece_size(received: usize, frame_len: usize) -> usize {
    (received / 8).clamp(SMALL_FRAME, BUFFER_SIZE).min(frame_len - received)
}

impl Pieces {
    pub(super) fn new(frame_len: usize, received: &[u8]) -> Pieces {
        Pieces { frame_len, full: Vec::new(), full_len: 0, last: BytesMut::from(received) }
    }

    fn received(&self) -> usize {
        self.full_len + self.last.len()
    }

    fn free(&self) -> usize {
        self.last.capacity() - self.last.len()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.received() == self.frame_len
    }

    /// Returns the memory that the frame needs before the next read.
    pub(super) fn demand(&self) -> Demand {
        match self.free() {
            0 => demand_after(self.received(), self.frame_len),
            free => Demand::Partial { bytes: self.received() + free, total: self.frame_len },
        }
    }

    /// Returns the space for the next read, which ends with the frame.
    pub(super) fn spare(&mut self) -> Limit<&mut BytesMut> {
        let received = self.received();
        if self.free() == 0 {
            let next = BytesMut::with_capacity(piece_size(received, self.frame_len));
            self.full.push(std::mem::replace(&mut self.last, next));
            self.full_len = received;
        }

        let max_read = self.free().min(self.frame_len - received);
        (&mut self.last).limit(max_read)
    }

    /// Returns the complete frame. Each piece is freed as soon as it is copied.
    pub(super) fn join(self) -> Bytes {
        let mut frame = Vec::with_capacity(self.frame_len);
        for piece in self.full.into_iter().chain([self.last]) {
            frame.extend_from_slice(&piece);
        }
        frame.into()
    }
}
