//! Reads ranges of old segments into the page cache, so that sending them does not block an async worker. The thread
//! count is small and fixed, however many consumers are catching up: more threads would only add disk seeks.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;

use tokio::sync::{Semaphore, oneshot};

use super::unsent_range::UnsentRange;
use crate::runtime::page_cache::PageCacheBound;
use crate::runtime::workers::Workers;
use logbus_log::{CachedRange, FileSlice};

/// Number of reader threads.
const THREADS: usize = 4;
/// Maximum number of queued ranges. Further callers wait for a slot.
const QUEUE_SLOTS: usize = 64;
/// Number of threads that read ahead. They are separate, so that they never delay a range that a client waits for.
const AHEAD_THREADS: usize = 2;
/// Size of one read, in bytes. A large read becomes one large disk request, whatever the device's read-ahead setting.
const CHUNK: usize = super::outbox::WRITE_QUANTUM;

struct Job {
    slice: FileSlice,
    done: oneshot::Sender<io::Result<()>>,
}

/// The reader threads and their queue. Each connection submits one short range at a time, which keeps the queue fair.
#[derive(Debug)]
pub(super) struct ColdReads {
    workers: Workers<Job>,
    slots: Semaphore,
    ahead: Workers<FileSlice>,
    page_cache: Option<Arc<PageCacheBound>>,
}

impl ColdReads {
    pub(super) fn new(page_cache: Option<Arc<PageCacheBound>>) -> ColdReads {
        // An error, such as the end of the file, is reported if a client asks for the range.
        let ahead = Workers::new(AHEAD_THREADS, |slice| drop(warm(&slice)));
        ColdReads { workers: Workers::new(THREADS, read), slots: Semaphore::new(QUEUE_SLOTS), ahead, page_cache }
    }

    /// Starts reading a range into the page cache, unless the disk is already behind.
    pub(super) fn read_ahead(&self, slice: FileSlice) {
        if self.ahead.waiting() < AHEAD_THREADS {
            self.count_cached(&slice);
            self.ahead.submit("read-ahead", slice);
        }
    }

    fn count_cached(&self, slice: &FileSlice) {
        if let Some(page_cache) = &self.page_cache {
            page_cache.read(CachedRange::from(slice));
        }
    }

    /// Reads the range into the page cache.
    pub(super) async fn warm(&self, slice: FileSlice) -> io::Result<()> {
        // The semaphore grants slots in FIFO order.
        let _slot = self.slots.acquire().await.map_err(io::Error::other)?;
        self.count_cached(&slice);
        let (done, finished) = oneshot::channel();
        self.workers.submit("cold-read", Job { slice, done });
        finished.await.map_err(io::Error::other)?
    }
}

fn read(job: Job) {
    // A closed channel means that the client disconnected.
    if !job.done.is_closed() {
        let _ = job.done.send(warm(&job.slice).map_err(|error| UnsentRange::attach(&job.slice, error)));
    }
}

fn warm(slice: &FileSlice) -> io::Result<()> {
    thread_local! {
        static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    }
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(CHUNK, 0);
        slice.warm(buffer)
    })
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::sync::Arc;

    use super::*;
    use logbus_model::Offset;

    fn slice(file: &Arc<File>, position: u64, len: usize) -> FileSlice {
        let (segment_base, upper_bound) = (Offset(0), Offset(1));
        FileSlice { file: Arc::clone(file), position, len, segment_base, hot: false, upper_bound, unchecked: None }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn reads_all_ranges_when_the_queue_is_full() {
        let mut file = tempfile::tempfile().unwrap();
        io::Write::write_all(&mut file, &vec![7; 1 << 20]).unwrap();
        let (file, cold) = (Arc::new(file), Arc::new(ColdReads::new(None)));
        let readers: Vec<_> = (0..QUEUE_SLOTS as u64 * 3)
            .map(|n| {
                let (cold, slice) = (Arc::clone(&cold), slice(&file, n * 1000, 300_000));
                tokio::spawn(async move { cold.warm(slice).await })
            })
            .collect();
        for reader in readers {
            reader.await.unwrap().unwrap();
        }
        assert_eq!(cold.workers.waiting(), 0);
    }

    #[tokio::test]
    async fn fails_on_a_range_beyond_the_end_of_the_file() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        assert!(ColdReads::new(None).warm(slice(&file, 0, 10)).await.is_err());
    }
}
