//! Reads of records from tiered storage, through a bounded cache.
//!
//! [`RemoteReader::read`] never waits. If the cache lacks something, it starts a load on the reader's own runtime and
//! returns a [`Loading`], and the caller tries again when that is done. A fetch can therefore return its other
//! partitions at once, and a load that outlasts one fetch serves the next.
//!
//! A segment is cached in windows of whole batches, whose boundaries come from its offset index. Each window is
//! verified once. The windows after it are loaded ahead while there is free capacity.

mod aborted;
mod cache;
mod loading;
mod segment;
mod time;
mod window;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;

use self::cache::{Cache, Key, Priority};
pub use self::loading::{Loading, Stall, until_ready};
use self::segment::OpenSegment;
use self::window::{WINDOW_BYTES, Window};
use logbus_bucket::BUFFERS;
use logbus_log::AbortedTxn;
use logbus_model::Offset;
use logbus_segment_objects::{ObjectError, SegmentStore};
use logbus_tiering::{RemotePartition, RemoteSegment};

/// Number of windows that are loaded ahead of a consumer.
const READ_AHEAD: usize = 3;
/// What a response may carry while earlier ones hold all the memory for responses.
const MIN_RESPONSE_BYTES: usize = 1 << 20;

/// The reason why records cannot be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RemoteError {
    /// An object is unavailable, missing or damaged.
    #[error(transparent)]
    Object(#[from] ObjectError),
    /// The metadata lists no copy of an offset that is no longer on disk.
    #[error("__remote_log_metadata lists no segment with offset {0}")]
    Hole(Offset),
}

/// The remote part of a replica's log.
pub trait RemoteView: Sync {
    /// Returns the partition.
    fn partition(&self) -> &RemotePartition;
    /// Returns the first offset on the replica's disk.
    fn local_start(&self) -> Offset;
    /// Returns the segment that has `offset`, and the offset up to which it is part of the log.
    fn segment_at(&self, offset: Offset) -> Option<(RemoteSegment, Offset)>;
}

/// What to read.
#[derive(Clone, Copy, Debug)]
pub struct ReadLimits {
    /// The first offset.
    pub offset: Offset,
    /// The first offset that the reader may not see.
    pub end: Offset,
    /// The maximum size of the result.
    pub max_bytes: usize,
    /// Whether to return the first batch even if it is larger.
    pub at_least_one: bool,
    /// Whether to look up the aborted transactions.
    pub lists_aborted: bool,
}

/// The result of a read.
#[derive(Debug)]
pub enum Read {
    /// Whole batches. There are none if the first one exceeds the limits.
    Batches(Batches),
    /// Compaction has left no record between the offset and the local log.
    OnlyLocal,
}

/// Verified batches of one segment.
#[derive(Debug, Default)]
pub struct Batches {
    /// Their bytes.
    pub bytes: Bytes,
    /// The offset after the last one.
    pub end: Offset,
    /// The aborted transactions that have records in them and ended in the remote part.
    pub aborted: Vec<AbortedTxn>,
    /// Whether others may have ended in the local log.
    pub needs_local_aborted: bool,
}

/// Reads remote segments for all partitions of a broker.
#[derive(Debug)]
pub struct RemoteReader {
    store: SegmentStore,
    cache: Arc<Cache>,
    /// The bytes of results that are alive. A result is a copy, so a slow client cannot pin a whole window.
    unsent: Arc<AtomicUsize>,
    /// The memory for results.
    response_bytes: usize,
}

impl RemoteReader {
    /// Creates a reader that holds about `memory_bytes` at most, and sends up to `requests` at once on `runtime`.
    pub fn new(store: SegmentStore, runtime: Handle, memory_bytes: usize, requests: usize) -> RemoteReader {
        let response_bytes = memory_bytes / 4;
        RemoteReader {
            store,
            cache: Cache::new(runtime, memory_bytes - response_bytes, requests),
            unsent: Arc::default(),
            response_bytes,
        }
    }

    /// Returns how many bytes of remote records one response should carry at most.
    ///
    /// Responses shrink when their memory runs out, but never wait for it, because a client that does not read its
    /// socket would stop all others. The limit on each connection's unsent bytes bounds the excess.
    pub fn max_response_bytes(&self) -> usize {
        let free = self.response_bytes.saturating_sub(self.unsent.load(Ordering::Relaxed));
        free.max(MIN_RESPONSE_BYTES).min(self.response_bytes / 2)
    }

    /// Returns the size of the cache.
    pub fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Frees what has not been used for a while.
    pub fn release_idle(&self) {
        self.cache.release_idle();
    }

    /// Returns a [`Loading`] that is done after `delay`.
    pub fn pause(&self, delay: Duration) -> Loading {
        self.cache.timer(delay)
    }

    /// Reads batches from the cache.
    ///
    /// # Errors
    /// [`Stall::Loading`] until the cache has what the read needs, and [`Stall::Failed`] if it cannot get it.
    pub fn read(&self, view: &dyn RemoteView, limits: ReadLimits) -> Result<Read, Stall> {
        let mut offset = limits.offset;
        while offset < view.local_start() {
            let (segment, valid_end) = view.segment_at(offset).ok_or(RemoteError::Hole(offset))?;
            let open = self.open(view.partition(), &segment, Priority::Demand)?;
            let found = self.window_of(&open, offset)?.filter(|window| window.has_batch_in(offset..valid_end));
            let Some(window) = found else {
                // A topic that once was compacted can lack the last offsets of a segment (KAFKA-15388).
                offset = valid_end;
                continue;
            };
            self.read_ahead(view, &open, &window, valid_end);
            let max_bytes = limits.max_bytes.min(self.max_response_bytes());
            let Some(slice) = window.slice(offset..valid_end.min(limits.end), max_bytes, limits.at_least_one) else {
                return Ok(Read::Batches(Batches::default()));
            };
            let mut batches = Batches { end: slice.end, ..Batches::default() };
            if limits.lists_aborted && window.is_transactional {
                self.find_aborted(view, offset, &mut batches)?;
            }
            batches.bytes = self.copy(slice.bytes);
            if slice.is_last {
                self.cache.finish(Key::Window(segment.id, window.position));
            }
            return Ok(Read::Batches(batches));
        }
        Ok(Read::OnlyLocal)
    }

    fn open(
        &self,
        partition: &RemotePartition,
        segment: &RemoteSegment,
        priority: Priority,
    ) -> Result<Arc<OpenSegment>, Stall> {
        self.cache.get(Key::Segment(segment.id), 0, priority, || {
            OpenSegment::load(self.store.clone(), partition.clone(), segment.clone())
        })
    }

    fn window(&self, open: &Arc<OpenSegment>, position: u64, priority: Priority) -> Result<Arc<Window>, Stall> {
        let expected = (open.objects.size() - position).min(WINDOW_BYTES) as usize;
        self.cache.get(Key::Window(open.id, position), expected, priority, || Window::load(Arc::clone(open), position))
    }

    /// Returns the window with the first batch that ends after `offset`, or `None` if the segment has no such batch.
    fn window_of(&self, open: &Arc<OpenSegment>, offset: Offset) -> Result<Option<Arc<Window>>, Stall> {
        let mut position = open.position_of(offset);
        while position < open.objects.size() {
            let window = self.window(open, position, Priority::Demand)?;
            if window.has_batch_in(offset..Offset(i64::MAX)) {
                return Ok(Some(window));
            }
            self.cache.finish(Key::Window(open.id, position));
            position = window.next_position();
        }
        Ok(None)
    }

    /// Starts to load the windows after `window`, also in the next segment.
    fn read_ahead(&self, view: &dyn RemoteView, open: &Arc<OpenSegment>, window: &Window, valid_end: Offset) {
        let mut open = Arc::clone(open);
        let mut valid_end = valid_end;
        let mut positions = open.positions_after(window.position, READ_AHEAD);
        for _ in 0..READ_AHEAD {
            if positions.is_empty() {
                let next = (valid_end < view.local_start()).then(|| view.segment_at(valid_end)).flatten();
                let Some((segment, end)) = next else { return };
                let Ok(opened) = self.open(view.partition(), &segment, Priority::Ahead) else { return };
                let first = opened.position_of(valid_end);
                positions = [vec![first], opened.positions_after(first, READ_AHEAD)].concat();
                (open, valid_end) = (opened, end);
            }
            // A failure is reported when a consumer needs the window.
            let _ = self.window(&open, positions.remove(0), Priority::Ahead);
        }
    }

    fn copy(&self, bytes: &[u8]) -> Bytes {
        self.unsent.fetch_add(bytes.len(), Ordering::Relaxed);
        Bytes::from_owner(Counted { bytes: BUFFERS.copy(bytes), unsent: Arc::clone(&self.unsent) })
    }
}

/// The bytes of a result, which count as unsent until they are dropped.
struct Counted {
    bytes: Bytes,
    unsent: Arc<AtomicUsize>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.unsent.fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}
