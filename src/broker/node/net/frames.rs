//! Splits a byte stream into length-prefixed frames. Each frame is a slice of the receive buffer, unless it is very large
//! or arrives slowly.

use bytes::buf::Limit;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use tokio::sync::OwnedSemaphorePermit;

use super::buffers::{BUFFER_SIZE, BufferPool, MAX_POOLED_SIZE};
use super::pieces::{self, Pieces};
use crate::runtime::support::memory_pool::Demand;

/// An error in the framing of the Kafka protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    /// The length prefix is negative or above `socket.request.max.bytes`.
    #[error("frame of {0} bytes is outside 0..={1} (socket.request.max.bytes)")]
    Size(i32, i32),
    /// A client that has not authenticated yet announces more than `sasl.server.max.receive.size`.
    #[error(
        "frame of {0} bytes before authentication exceeds the limit of {1} bytes; if it is a SASL token, increase \
         sasl.server.max.receive.size"
    )]
    SaslSize(i32, i32),
    /// The stream starts with a TLS handshake.
    #[error(
        "the client started a TLS handshake on a listener without TLS; set security.protocol=PLAINTEXT or \
         SASL_PLAINTEXT on the client"
    )]
    Tls,
}

/// Received bytes that have not been split into requests yet.
#[derive(Debug)]
pub(super) struct Frames {
    buffer: BytesMut,
    /// The next frame, if it is received in pieces. The buffer is then empty.
    pieces: Option<Box<Pieces>>,
    /// Capacity of the buffer, measured from the start of its allocation.
    full_capacity: usize,
    max_frame: i32,
    /// Memory permit of the pooled buffer. Without one, reads are small.
    pool_permit: Option<OwnedSemaphorePermit>,
    /// Whether the client has yet to authenticate. Until it does, the connection uses no shared memory: its buffer
    /// grows with the bytes received, up to the size of one frame.
    is_unauthenticated: bool,
}

/// Frames above this size take request memory.
pub(super) const SMALL_FRAME: usize = 16 * 1024;
/// Frames up to this size are received into one allocation. Larger ones are received in pieces, so that a length prefix
/// alone cannot force a large allocation.
const MAX_PREALLOCATED_FRAME: usize = MAX_POOLED_SIZE;
/// Buffers above the pool's size are rounded up to a multiple of this, so that frames of similar size can reuse one.
const SIZE_GRANULARITY: usize = 64 * 1024;
/// Minimum read size. Moving this many bytes is cheaper than a separate read.
const MIN_READ: usize = 32 * 1024;

impl Frames {
    pub(super) fn new(max_frame: i32) -> Frames {
        Frames {
            buffer: BytesMut::new(),
            pieces: None,
            full_capacity: 0,
            max_frame,
            pool_permit: None,
            is_unauthenticated: false,
        }
    }

    /// Creates the decoder for a connection that has not authenticated yet.
    pub(super) fn unauthenticated(max_frame: i32) -> Frames {
        Frames { is_unauthenticated: true, ..Frames::new(max_frame) }
    }

    /// Marks the client as authenticated and sets the size limit for later frames.
    pub(super) fn set_authenticated(&mut self, max_frame: i32) {
        (self.max_frame, self.is_unauthenticated) = (max_frame, false);
    }

    /// Returns the next complete frame, without its length prefix.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        if let Some(pieces) = self.pieces.take_if(|pieces| pieces.is_complete()) {
            return Ok(Some(pieces.join()));
        }

        let Some(len) = self.pending_len()? else { return Ok(None) };
        if self.buffer.len() < 4 + len {
            return Ok(None);
        }
        self.buffer.advance(4);
        Ok(Some(self.buffer.split_to(len).freeze()))
    }

    /// Returns the length of the next frame, once its prefix has arrived.
    fn pending_len(&self) -> Result<Option<usize>, FrameError> {
        let Some(prefix) = self.buffer.first_chunk::<4>() else { return Ok(None) };
        let len = i32::from_be_bytes(*prefix);
        match usize::try_from(len) {
            Ok(n) if len <= self.max_frame => Ok(Some(n)),
            _ if matches!(prefix, [0x16, 3, 0..=4, _]) => Err(FrameError::Tls),
            _ => Err(FrameError::Size(len, self.max_frame)),
        }
    }

    /// Returns whether the next frame has begun, and is not complete.
    pub(super) fn is_unfinished(&self) -> bool {
        if let Some(pieces) = &self.pieces {
            return !pieces.is_complete();
        }
        match self.pending_len() {
            Ok(Some(len)) => self.buffer.len() < 4 + len,
            _ => !self.buffer.is_empty(),
        }
    }

    /// Returns the memory needed by the next frame, if it is partly received and exceeds the connection's own buffer.
    pub(super) fn large_frame_memory(&self) -> Option<Demand> {
        if let Some(pieces) = &self.pieces {
            return Some(pieces.demand());
        }
        if self.is_unauthenticated {
            return None;
        }

        let available = if self.pool_permit.is_some() { BUFFER_SIZE } else { SMALL_FRAME };
        let len = 4 + self.pending_len().ok().flatten()?;
        if len <= available || self.buffer.len() >= len {
            None
        } else if len > MAX_PREALLOCATED_FRAME {
            Some(pieces::demand_after(self.buffer.len() - 4, len - 4))
        } else {
            Some(Demand::Whole(len.max(self.full_capacity).max(BUFFER_SIZE)))
        }
    }

    /// Receives the rest of an unfinished frame in pieces, and returns its buffer to the pool.
    pub(super) fn continue_in_pieces(&mut self, pool: &BufferPool) {
        let Ok(Some(len)) = self.pending_len() else { return };
        let buffer = std::mem::take(&mut self.buffer);
        self.pieces = Some(Box::new(Pieces::new(len, &buffer[4..])));
        pool.put(buffer, std::mem::take(&mut self.full_capacity), self.pool_permit.take());
    }

    /// Returns the space for the next read. A read stops at the end of a large frame, because any bytes of the
    /// following frame would later have to be moved to the front of the buffer.
    pub(super) fn spare(&mut self) -> Limit<&mut BytesMut> {
        match self.pieces {
            Some(ref mut pieces) => pieces.spare(),
            None => self.spare_of_buffer(),
        }
    }

    fn spare_of_buffer(&mut self) -> Limit<&mut BytesMut> {
        let len = self.buffer.len();
        let missing = match self.pending_len() {
            Ok(Some(frame)) => (4 + frame).saturating_sub(len),
            _ => 0,
        };
        let step = if self.is_unauthenticated { missing.min(len) } else { missing };
        self.reserve(len + step.max(4096));
        let max_read = if missing == 0 { BUFFER_SIZE } else { missing.max(MIN_READ) };
        let free = self.buffer.capacity() - self.buffer.len();
        (&mut self.buffer).limit(max_read.min(free))
    }

    /// Ensures that the buffer can hold `wanted` bytes, including its contents. Between frames it rewinds to the front,
    /// so that the next frame fits without being moved.
    ///
    /// The buffer must never grow implicitly. Its full capacity would then be unknown, and a half-consumed buffer would
    /// be mistaken for a small one.
    fn reserve(&mut self, wanted: usize) {
        let len = self.buffer.len();
        let has_free_space = self.is_unauthenticated && self.buffer.capacity() > len;
        if len > 0 && (self.buffer.capacity() >= wanted || has_free_space) {
            return;
        }
        // Rewind to the front. This fails if a pending request still holds part of the buffer.
        let is_reclaimed = self.buffer.try_reclaim(self.full_capacity - len);
        if !is_reclaimed || self.full_capacity < wanted {
            let min_size = if self.pool_permit.is_some() || self.large_frame_memory().is_some() {
                BUFFER_SIZE
            } else {
                SMALL_FRAME
            };
            let size = match wanted {
                _ if self.is_unauthenticated => wanted,
                _ if wanted <= min_size => min_size,
                _ => wanted.next_multiple_of(SIZE_GRANULARITY),
            };
            let mut larger = BytesMut::with_capacity(size);
            self.full_capacity = larger.capacity();
            larger.extend_from_slice(&self.buffer);
            self.buffer = larger;
        }
    }

    /// Prepares the next read. Moves the received bytes into a pooled buffer, unless a large frame has its own memory or
    /// the pool is exhausted.
    pub(super) fn attach(&mut self, pool: &BufferPool) {
        let demand = self.large_frame_memory();
        if matches!(demand, Some(Demand::Partial { .. })) {
            self.continue_in_pieces(pool);
        } else if self.pool_permit.is_none()
            && !self.is_unauthenticated
            && demand.is_none()
            && let Some((mut buffer, share)) = pool.take()
        {
            buffer.extend_from_slice(&self.buffer);
            (self.full_capacity, self.buffer, self.pool_permit) = (buffer.capacity(), buffer, Some(share));
        }
    }

    /// Returns the buffer to the pool before the connection waits. A partial small frame is copied to an allocation of
    /// its own size. A partial large frame stays in place and remains accounted for.
    pub(super) fn detach(&mut self, pool: &BufferPool) {
        let is_small =
            self.pool_permit.is_none() && !self.buffer.is_empty() && self.buffer.capacity() <= 2 * SMALL_FRAME;
        if self.buffer.capacity() == 0
            || is_small
            || self.buffer.len() > SMALL_FRAME
            || self.large_frame_memory().is_some()
        {
            return;
        }
        let kept = BytesMut::from(&self.buffer[..]);
        pool.put(std::mem::replace(&mut self.buffer, kept), self.full_capacity, self.pool_permit.take());
        self.full_capacity = self.buffer.capacity();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fed(bytes: &[u8]) -> Frames {
        let mut frames = Frames::new(100);
        frames.spare().put_slice(bytes);
        frames
    }

    #[test]
    fn returns_complete_frames_in_order() {
        let mut frames = fed(&[0, 0, 0, 2, 7, 8, 0, 0, 0, 1, 9, 0, 0]);
        assert_eq!(frames.next(), Ok(Some(Bytes::from_static(&[7, 8]))));
        assert_eq!(frames.next(), Ok(Some(Bytes::from_static(&[9]))));
        assert_eq!(frames.next(), Ok(None));
        assert_eq!(frames.buffer.len(), 2, "the next frame has begun");
    }

    #[test]
    fn reads_a_large_frame_to_its_end_and_rewinds_the_buffer() {
        let len = 700_000usize;
        let mut frames = Frames::new(1 << 20);
        frames.spare().put_slice(&(len as i32).to_be_bytes());
        let mut received = 4;
        while received < 4 + len {
            let mut spare = frames.spare();
            let n = spare.remaining_mut();
            assert!(n <= (4 + len - received).max(MIN_READ), "{n} bytes at {received}");
            let n = n.min(100_000).min(4 + len - received);
            spare.put_bytes(7, n);
            received += n;
        }
        let front = frames.buffer.as_ptr();
        assert_eq!(frames.next().map(|frame| frame.map(|bytes| bytes.len())), Ok(Some(len)));
        frames.spare().put_slice(&[0, 0, 0, 1]);
        assert_eq!(frames.buffer.as_ptr(), front, "the buffer is reused and nothing was moved");
        let pool = BufferPool::new(1, 1 << 20);
        frames.buffer.clear();
        frames.detach(&pool);
        frames.attach(&pool);
        frames.spare().put_slice(&(len as i32).to_be_bytes());
        assert!(frames.spare().remaining_mut() > len - BUFFER_SIZE, "the pool kept its full capacity");
        assert_eq!(frames.buffer.as_ptr(), front);
    }

    /// Feeds the rest of a frame, and checks that its memory follows the bytes received.
    fn receive_in_pieces(frames: &mut Frames, pool: &BufferPool, body: &[u8], mut received: usize) {
        while received < body.len() {
            assert!(frames.is_unfinished() && frames.next() == Ok(None));
            frames.detach(pool);
            let Some(Demand::Partial { bytes, total }) = frames.large_frame_memory() else { panic!("{received}") };
            assert!(
                total == body.len() && bytes <= received + (received / 8).max(SMALL_FRAME),
                "{bytes} at {received}"
            );

            frames.attach(pool);
            let mut spare = frames.spare();
            assert_eq!(received + spare.remaining_mut(), bytes);
            let n = spare.remaining_mut().min(10_000);
            spare.put_slice(&body[received..received + n]);
            received += n;
        }
        assert!(frames.next() == Ok(Some(Bytes::copy_from_slice(body))));
        assert!(!frames.is_unfinished() && frames.pool_permit.is_none() && frames.large_frame_memory().is_none());
    }

    #[test]
    fn a_slow_or_very_large_frame_needs_memory_only_for_the_bytes_received() {
        let pool = BufferPool::new(4, 1 << 20);
        let mut frames = Frames::new(4 << 20);
        for (len, first_bytes) in [(700_000, 0), (700_000, 50_000), (3_000_000, 100)] {
            let body = Vec::from_iter((0..len).map(|n| (n % 251) as u8));
            frames.attach(&pool);
            frames.spare().put_slice(&[&(len as i32).to_be_bytes(), &body[..first_bytes]].concat());
            if len < MAX_PREALLOCATED_FRAME {
                frames.continue_in_pieces(&pool);
            }
            receive_in_pieces(&mut frames, &pool, &body, first_bytes);
        }
    }

    #[test]
    fn waiting_connection_keeps_only_its_partial_frame() {
        let pool = BufferPool::new(4, 1 << 20);
        let mut frames = Frames::new(1 << 20);
        frames.attach(&pool);
        frames.spare().put_slice(&[0, 0, 0, 3, 1, 2]);
        assert_eq!(frames.next(), Ok(None));
        frames.detach(&pool);
        assert!(frames.buffer.capacity() < 100 && frames.pool_permit.is_none());
        frames.attach(&pool);
        frames.spare().put_slice(&[3]);
        assert_eq!(frames.next(), Ok(Some(Bytes::from_static(&[1, 2, 3]))));
        frames.detach(&pool);
        assert_eq!(frames.buffer.capacity(), 0);
    }

    #[test]
    fn uses_small_reads_without_a_pooled_buffer() {
        let pool = BufferPool::new(4, BUFFER_SIZE);
        let mut first = Frames::new(1 << 20);
        let mut second = Frames::new(1 << 20);
        first.attach(&pool);
        second.attach(&pool);
        assert!(first.pool_permit.is_some() && second.pool_permit.is_none(), "the pool has memory for only one buffer");
        for frames in [&mut first, &mut second] {
            frames.spare().put_slice(&20_000i32.to_be_bytes());
        }
        assert_eq!((first.large_frame_memory(), second.large_frame_memory()), (None, Some(Demand::Whole(BUFFER_SIZE))));
        assert!(second.buffer.capacity() <= 2 * SMALL_FRAME);
        first.detach(&pool);
        second.detach(&pool);
        assert!(second.buffer.len() == 4, "the partial frame is kept");
        second.attach(&pool);
        assert!(second.pool_permit.is_none(), "it gets its own memory, not the pool's");
    }

    #[test]
    fn unauthenticated_client_uses_no_shared_memory() {
        let pool = BufferPool::new(4, 1 << 20);
        let len = 65_536;
        let mut frames = Frames::unauthenticated(len);
        frames.attach(&pool);
        frames.spare().put_slice(&len.to_be_bytes());
        assert!(
            frames.pool_permit.is_none() && frames.large_frame_memory().is_none() && frames.buffer.capacity() <= 4096
        );
        let mut received = 4;
        while received < 4 + len as usize {
            let mut spare = frames.spare();
            let n = spare.remaining_mut().min(1000).min(4 + len as usize - received);
            spare.put_bytes(7, n);
            received += n;
            frames.detach(&pool);
            frames.attach(&pool);
            assert!(frames.buffer.capacity() <= (2 * received + 4096).min(65_540 + 4096), "{received}");
        }
        assert_eq!(frames.next().map(|frame| frame.map(|bytes| bytes.len())), Ok(Some(65_536)));
        frames.set_authenticated(1 << 20);
        frames.attach(&pool);
        assert!(frames.pool_permit.is_some());
    }

    #[test]
    fn rejects_an_invalid_length_prefix() {
        assert_eq!(fed(&[0, 0, 0, 101]).next(), Err(FrameError::Size(101, 100)));
        assert_eq!(fed(&[0xff, 0xff, 0xff, 0xff]).next(), Err(FrameError::Size(-1, 100)));
        assert!(fed(b"GET / HTTP/1.1\r\n").next().is_err());
        assert_eq!(fed(&[0x16, 3, 1, 2, 0, 1]).next(), Err(FrameError::Tls));
    }
}
