//! Limits how much log data stays in the page cache (`log.cache.bytes`). A background thread evicts the oldest pages
//! first.
//!
//! The kernel would keep the pages until memory runs short. That is costly where new pages are expensive: on a virtual
//! machine whose host reclaims free memory, and in a container whose memory limit counts them.

use std::collections::VecDeque;
use std::path::Path;

use parking_lot::Mutex;

use crate::runtime::support::workers::Workers;
use logbus_log::CachedRange;

/// Divisor of total memory that gives the default limit when the host reclaims free memory. Reusing a recently freed
/// page costs the guest a fifth as much as getting one from the host. A smaller limit saves nothing more once the cache
/// is full, and leaves less for consumers that lag slightly.
const DEFAULT_LIMIT_DIVISOR: u64 = 4;
/// Divisor of the limit that gives the share of lagging consumers. It is small because they read everything only once.
const READ_SHARE_DIVISOR: u64 = 16;
/// Divisor of the limit that gives the size of the second eviction queue. Most of its pages are already evicted, so it
/// wastes little of the limit.
const EVICTING_SHARE_DIVISOR: u64 = 16;
/// Minimum size of the second eviction queue, capped at half of the limit. With a small limit, pages are still dirty at
/// their first eviction.
const MIN_EVICTING_BYTES: u64 = 256 << 20;
/// The virtio device id of a memory balloon, and the feature bit for free page reporting (`VIRTIO_BALLOON_F_REPORTING`,
/// Virtio 1.2 §5.5.3).
const BALLOON: &str = "0x0005";
const REPORTS_FREE_PAGES: usize = 5;

/// Returns the limit for a value of `log.cache.bytes`. With -1, there is a limit only if the host reclaims free memory.
pub(crate) fn bound(setting: i64, host_reclaims: bool, memory: u64) -> Option<u64> {
    match u64::try_from(setting) {
        Ok(0) => None,
        Ok(bytes) => Some(bytes),
        Err(_) => host_reclaims.then_some(memory / DEFAULT_LIMIT_DIVISOR),
    }
}

/// Returns the machine's total memory in bytes, or `u64::MAX` if it is unknown, so that no default shrinks.
pub(crate) fn machine_memory() -> u64 {
    logbus_platform::system::total_memory().unwrap_or(u64::MAX)
}

/// Returns whether this is a virtual machine with free page reporting, according to `/sys/bus/virtio/devices`.
pub(crate) fn host_takes_back_free_memory(devices: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(devices) else { return false };
    entries.filter_map(Result::ok).any(|device| {
        let read = |name: &str| std::fs::read_to_string(device.path().join(name)).unwrap_or_default();
        read("device").trim() == BALLOON && read("features").as_bytes().get(REPORTS_FREE_PAGES) == Some(&b'1')
    })
}

/// Number of bytes that a partition appends before it reports them to the page cache limit. This keeps calls rare and
/// disk writes large.
pub(crate) const REPORT_BYTES: u64 = 4 << 20;
/// Minimum number of appended bytes that periodic maintenance reports for a slow partition.
pub(crate) const MIN_REPORT_BYTES: u64 = 64 << 10;

/// Tracks cached ranges in FIFO order and evicts the oldest ones.
#[derive(Debug)]
pub(crate) struct PageCacheBound {
    worker: Workers<CacheEvent>,
}

/// How a range entered the page cache.
enum CacheEvent {
    /// It was appended, and may not be on disk yet.
    Written(CachedRange),
    /// It was read from disk.
    Read(CachedRange),
}

/// A size-limited queue of ranges, oldest first.
#[derive(Debug)]
struct Fifo {
    max_bytes: u64,
    bytes: u64,
    ranges: VecDeque<CachedRange>,
}

impl Fifo {
    const fn new(max_bytes: u64) -> Fifo {
        Fifo { max_bytes, bytes: 0, ranges: VecDeque::new() }
    }

    /// Adds a range and returns the oldest ranges that no longer fit.
    fn push(&mut self, range: CachedRange) -> Vec<CachedRange> {
        self.bytes += range.len();
        self.ranges.push_back(range);
        let mut evicted = Vec::new();
        while self.bytes > self.max_bytes
            && let Some(oldest) = self.ranges.pop_front()
        {
            self.bytes -= oldest.len();
            evicted.push(oldest);
        }
        evicted
    }
}

/// The ranges that are kept in the page cache.
#[derive(Debug)]
struct CachedRanges {
    read: Fifo,
    written: Fifo,
    /// Ranges to evict a second time, because a busy disk may not have written their pages by the first eviction.
    evicting: Fifo,
}

impl CachedRanges {
    fn new(bytes: u64) -> CachedRanges {
        let for_readers = bytes / READ_SHARE_DIVISOR;
        let evicting_bytes = (bytes / EVICTING_SHARE_DIVISOR).max(MIN_EVICTING_BYTES).min(bytes / 2);
        CachedRanges {
            read: Fifo::new(for_readers),
            written: Fifo::new(bytes - for_readers - evicting_bytes),
            evicting: Fifo::new(evicting_bytes),
        }
    }

    fn record(&mut self, event: CacheEvent) {
        match event {
            CacheEvent::Read(range) => self.read.push(range).iter().for_each(CachedRange::release),
            CacheEvent::Written(range) => {
                for range in self.written.push(range) {
                    range.release();
                    self.evicting.push(range).iter().for_each(CachedRange::release);
                }
            }
        }
    }
}

impl PageCacheBound {
    /// Creates a limit that keeps at most `bytes` of the reported ranges cached.
    pub fn new(bytes: u64) -> PageCacheBound {
        let kept = Mutex::new(CachedRanges::new(bytes));
        // A single thread preserves the order.
        PageCacheBound { worker: Workers::new(1, move |came_in| kept.lock().record(came_in)) }
    }

    /// Records appended ranges.
    pub fn written(&self, ranges: impl IntoIterator<Item = CachedRange>) {
        for range in ranges.into_iter().filter(|range| !range.is_empty()) {
            self.worker.submit("page-cache", CacheEvent::Written(range));
        }
    }

    /// Records a range that is being read from disk.
    pub fn read(&self, range: CachedRange) {
        self.worker.submit("page-cache", CacheEvent::Read(range));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use logbus_log::FileSlice;
    use logbus_model::Offset;

    fn slice(file: &Arc<std::fs::File>, position: u64, len: usize) -> FileSlice {
        let segment_base = Offset(0);
        let upper_bound = Offset(1);
        FileSlice { file: Arc::clone(file), position, len, segment_base, hot: false, upper_bound, unchecked: None }
    }

    /// Returns whether most of a range is read from the page cache. `is_resident` is unreliable here: its non-blocking
    /// read starts read-ahead, which a fast disk completes before the call returns.
    fn is_cached(range: &FileSlice) -> bool {
        let fetched = || {
            let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
            let line = counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")).unwrap();
            line.parse::<u64>().unwrap()
        };
        let before = fetched();
        let mut bytes = vec![0; range.len];
        std::os::unix::fs::FileExt::read_exact_at(&*range.file, &mut bytes, range.position).unwrap();

        // The counter also includes the pages of this test's own code, and the file system's metadata.
        fetched() - before < range.len as u64 / 2
    }

    #[test]
    fn limit_follows_the_config_or_the_machine() {
        assert_eq!([bound(0, true, 400), bound(5, true, 400), bound(-1, false, 400)], [None, Some(5), None]);
        assert_eq!(bound(-1, true, 400), Some(100));
        assert!(machine_memory() > 1 << 28);
    }

    #[test]
    fn detects_a_balloon_with_free_page_reporting() {
        let devices = tempfile::tempdir().unwrap();
        let device = |name: &str, id: &str, features: &str| {
            let path = devices.path().join(name);
            std::fs::create_dir_all(&path).unwrap();
            std::fs::write(path.join("device"), format!("{id}\n")).unwrap();
            std::fs::write(path.join("features"), features).unwrap();
        };
        assert!(!host_takes_back_free_memory(&devices.path().join("none")));
        device("virtio0", "0x0002", "0000010000\n");
        device("virtio1", "0x0005", "0100000000\n");
        assert!(!host_takes_back_free_memory(devices.path()), "a disk with that bit and a balloon without it");
        device("virtio1", "0x0005", "0110010100\n");
        assert!(host_takes_back_free_memory(devices.path()));
    }

    #[test]
    fn fifo_evicts_the_oldest_ranges() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let range = |len| CachedRange::from(&slice(&file, 0, len));
        let mut fifo = Fifo::new(100);
        assert!(fifo.push(range(60)).is_empty());
        assert!(fifo.push(range(40)).is_empty(), "exactly at the limit");
        let over = fifo.push(range(50));
        assert_eq!((over.len(), over[0].len(), fifo.bytes), (1, 60, 90));
        let over = fifo.push(range(500));
        assert_eq!((over.len(), fifo.bytes), (3, 0), "a range larger than the limit is not kept");
    }

    #[test]
    fn evicts_only_pages_over_the_limit() {
        // Use the source tree, because the temporary directory may be a tmpfs, whose pages are never evicted.
        let file = Arc::new(tempfile::tempfile_in(env!("CARGO_MANIFEST_DIR")).unwrap());
        std::os::unix::fs::FileExt::write_all_at(&*file, &vec![7; 5 * REPORT_BYTES as usize], 0).unwrap();
        file.sync_data().unwrap();
        let ranges: Vec<FileSlice> = (0..5).map(|n| slice(&file, n * REPORT_BYTES, REPORT_BYTES as usize)).collect();
        let mut kept = CachedRanges::new(3 * REPORT_BYTES * READ_SHARE_DIVISOR);
        ranges.iter().for_each(|range| kept.record(CacheEvent::Read(range.into())));
        // Check from the end, so that read-ahead only affects ranges that were already checked.
        let kept: Vec<bool> = ranges.iter().rev().map(is_cached).collect();
        // The portable version evicts nothing.
        assert_eq!(kept, if logbus_platform::IS_PORTABLE { [true; 5] } else { [true, true, true, false, false] });
    }

    #[test]
    fn keeps_clean_pages_within_the_limit() {
        let file = Arc::new(tempfile::tempfile_in(env!("CARGO_MANIFEST_DIR")).unwrap());
        let mut kept = CachedRanges::new(100 * REPORT_BYTES);
        let ranges: Vec<FileSlice> = (0..4).map(|n| slice(&file, n * REPORT_BYTES, REPORT_BYTES as usize)).collect();
        for range in &ranges {
            std::os::unix::fs::FileExt::write_all_at(&*file, &vec![7; range.len], range.position).unwrap();
            // With a fast disk or `flush.messages`, the pages are already clean when they are reported.
            file.sync_data().unwrap();
            kept.record(CacheEvent::Written(range.into()));
        }
        assert!(ranges.iter().all(is_cached), "the tail of the log is still cached");
    }

    #[test]
    fn tracks_written_and_read_ranges_separately() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let range = |len| CachedRange::from(&slice(&file, 0, len));
        let mut kept = CachedRanges::new(1600);
        (0..100).for_each(|_| kept.record(CacheEvent::Written(range(50))));
        assert_eq!((kept.written.bytes, kept.evicting.bytes, kept.read.bytes), (700, 800, 0));
        (0..100).for_each(|_| kept.record(CacheEvent::Read(range(50))));
        let kept = (kept.written.bytes, kept.evicting.bytes, kept.read.bytes);
        assert_eq!(kept, (700, 800, 100), "a lagging consumer does not evict the tail");
    }
}
