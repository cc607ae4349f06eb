//! Reads ranges of old segments into the page cache, so that sending them does not block an async worker. Each disk
//! has its own threads, so that a slow one delays no other. Their number is small and fixed, however many consumers are
//! catching up: more threads would only add disk seeks.
//!
//! The connection also waits for the read-ahead. Reading in the background is hardly faster, and stalls a virtual
//! machine whose host runs the disk on the same cores.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tokio::sync::{Semaphore, oneshot};

use super::unsent_range::UnsentRange;
use crate::runtime::storage::page_cache::PageCacheBound;
use crate::runtime::support::workers::Workers;
use logbus_log::{CachedRange, FileSlice, LogError, Verified};

/// Number of reader threads per disk.
const THREADS: usize = 4;
/// Maximum number of queued ranges per disk. Further callers wait for a slot.
const QUEUE_SLOTS: usize = 64;
/// Size of one read, in bytes. A large read becomes one large disk request, whatever the device's read-ahead setting.
const CHUNK: usize = super::outbox::WRITE_QUANTUM;
/// Time after which a job reads no further ahead. A follower's response may also hold records that producers wait for.
const MAX_READ_AHEAD_TIME: Duration = Duration::from_millis(10);

struct Job {
    slice: FileSlice,
    bytes_ahead: usize,
    /// Time at which to stop reading ahead. It includes the wait in the queue, so a busy disk reads only what is needed.
    deadline: Instant,
    done: oneshot::Sender<io::Result<ColdRead>>,
}

/// The result of a job.
#[derive(Debug)]
pub(super) struct ColdRead {
    /// The whole range that it tried to read, including the read-ahead.
    pub(super) range: FileSlice,
    /// The valid batches at the start of the range, if that was unchecked.
    pub(super) verified: Option<Verified>,
}

/// The reader threads of one disk and their queue. Each connection submits one short range at a time, which keeps the
/// queue fair.
#[derive(Debug)]
struct DiskReaders {
    workers: Workers<Job>,
    slots: Semaphore,
}

/// The readers of all disks.
#[derive(Debug)]
pub(super) struct ColdReads {
    /// By the device number of the file system.
    disks: RwLock<HashMap<u64, Arc<DiskReaders>>>,
    page_cache: Option<Arc<PageCacheBound>>,
}

impl ColdReads {
    pub(super) fn new(page_cache: Option<Arc<PageCacheBound>>) -> ColdReads {
        ColdReads { disks: RwLock::default(), page_cache }
    }

    /// Returns the readers of a disk, which are created for its first read.
    fn disk(&self, device: u64) -> Arc<DiskReaders> {
        if let Some(disk) = self.disks.read().get(&device) {
            return Arc::clone(disk);
        }

        let page_cache = self.page_cache.clone();
        let workers = Workers::new(THREADS, move |job| run(job, page_cache.as_deref()));
        let disk = Arc::new(DiskReaders { workers, slots: Semaphore::new(QUEUE_SLOTS) });
        Arc::clone(self.disks.write().entry(device).or_insert(disk))
    }

    /// Reads the range into the page cache, and up to `bytes_ahead` after it. An unchecked range is verified as it is read.
    pub(super) async fn warm(&self, slice: FileSlice, bytes_ahead: usize) -> io::Result<ColdRead> {
        let deadline = Instant::now() + MAX_READ_AHEAD_TIME;
        // The inode of an open file is in memory, so this does not wait for the disk.
        let metadata = slice.file.metadata().map_err(|error| UnsentRange::attach(&slice, error))?;
        let disk = self.disk(metadata.dev());

        // The semaphore grants slots in FIFO order.
        let _slot = disk.slots.acquire().await.map_err(io::Error::other)?;
        let (done, finished) = oneshot::channel();
        disk.workers.submit("cold-read", Job { slice, bytes_ahead, deadline, done });
        finished.await.map_err(io::Error::other)?
    }
}

fn run(job: Job, page_cache: Option<&PageCacheBound>) {
    // A closed channel means that the client disconnected.
    if job.done.is_closed() {
        return;
    }

    let result = read(&job.slice, job.bytes_ahead, job.deadline);
    if let (Ok(read), Some(page_cache)) = (&result, page_cache) {
        page_cache.read(CachedRange::from(&read.range));
    }
    let _ = job.done.send(result);
}

fn read(slice: &FileSlice, bytes_ahead: usize, deadline: Instant) -> io::Result<ColdRead> {
    let verified = if slice.is_unchecked() { verify(slice).map(Some) } else { warm(slice).map(|()| None) };
    let verified = verified.map_err(|error| UnsentRange::attach(slice, error))?;

    let mut len = verified.map_or(slice.len, |verified| verified.len);
    let max_len = slice.len + bytes_ahead;
    while len < max_len && Instant::now() < deadline {
        let next = FileSlice { position: slice.position + len as u64, len: CHUNK.min(max_len - len), ..slice.clone() };
        len += next.len;
        // An error, such as the end of the file, is reported if a client asks for the range.
        if warm(&next).is_err() {
            break;
        }
    }
    Ok(ColdRead { range: FileSlice { len, ..slice.clone() }, verified })
}

fn verify(slice: &FileSlice) -> io::Result<Verified> {
    // The partition logs the full path when the range is reported to it.
    slice.verify(Path::new("")).map_err(|error| match error {
        LogError::Io { source, .. } => source,
        error => io::Error::new(io::ErrorKind::InvalidData, error),
    })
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

    use super::*;
    use logbus_model::Offset;

    const NEVER: Duration = Duration::from_secs(3600);

    fn file_of(len: usize) -> Arc<File> {
        let mut file = tempfile::tempfile().unwrap();
        io::Write::write_all(&mut file, &vec![7; len]).unwrap();
        Arc::new(file)
    }

    fn slice(file: &Arc<File>, position: u64, len: usize) -> FileSlice {
        let segment_base = Offset(0);
        let upper_bound = Offset(1);
        FileSlice { file: Arc::clone(file), position, len, segment_base, hot: false, upper_bound, unchecked: None }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn reads_all_ranges_when_the_queue_is_full() {
        let file = file_of(1 << 20);
        let cold = Arc::new(ColdReads::new(None));
        let readers: Vec<_> = (0..QUEUE_SLOTS as u64 * 3)
            .map(|n| {
                let cold = Arc::clone(&cold);
                let slice = slice(&file, n * 1000, 300_000);
                logbus_tasks::spawn(async move { cold.warm(slice, 0).await })
            })
            .collect();
        for reader in readers {
            assert_eq!(reader.await.unwrap().unwrap().range.len, 300_000);
        }
        assert!(cold.disks.read().values().all(|disk| disk.workers.waiting() == 0));
    }

    #[tokio::test]
    async fn a_hung_disk_does_not_delay_the_reads_of_another() {
        let file = file_of(100);
        let cold = ColdReads::new(None);
        let hung_device = file.metadata().unwrap().dev() + 1;
        let hung = cold.disk(hung_device);
        let _all_slots = hung.slots.acquire_many(QUEUE_SLOTS as u32).await.unwrap();

        assert_eq!(cold.warm(slice(&file, 0, 100), 0).await.unwrap().range.len, 100);
        assert_eq!(cold.disks.read().len(), 2);
    }

    #[tokio::test]
    async fn fails_on_a_range_beyond_the_end_of_the_file() {
        assert!(ColdReads::new(None).warm(slice(&file_of(0), 0, 10), 0).await.is_err());
    }

    #[test]
    fn reads_ahead_until_the_deadline() {
        let missing = slice(&file_of(3 * CHUNK), 5, 100);
        assert_eq!(read(&missing, CHUNK + 7, Instant::now() + NEVER).unwrap().range.len, 100 + CHUNK + 7);
        assert_eq!(read(&missing, CHUNK + 7, Instant::now()).unwrap().range.len, 100);
    }

    #[test]
    fn stops_reading_ahead_at_the_end_of_the_file_without_an_error() {
        let missing = slice(&file_of(200), 0, 100);
        assert_eq!(read(&missing, 7 * CHUNK, Instant::now() + NEVER).unwrap().range.len, 100 + CHUNK);
    }
}
