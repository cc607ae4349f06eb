//! A segment: a `.log` file with its indexes. Only the last segment of a log, the active segment, is written to.

mod lookup;
mod removal;
mod timestamps;

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

pub(crate) use self::removal::Disposal;
use super::config::LogConfig;
use super::error::{IoContext, LogError};
use super::files::{FileKind, segment_file_name};
use super::index::{Entry as _, IndexWindow, MemoryIndex, OffsetEntry, TimeEntry};
use super::open_files::{FileSlot, OPEN_FILES};
use super::scan::{LOOKUP_CHUNK, LazyPath, LogEntry, SCAN_CHUNK, Scanner, Step};
use super::tail::Tail;
use super::txn_index::{AbortedTxn, append_txn, truncate_txn_index};
use super::unsynced::Changes;
use logbus_model::{Offset, TimestampMs};
use logbus_removal::{DeleteCause, truncate};

/// The largest timestamp of a segment, and the last offset of the batch that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MaxTimestamp {
    pub timestamp: TimestampMs,
    pub offset: Offset,
}

/// The first record with the largest timestamp of a batch. Both offsets are relative to the segment.
#[derive(Clone, Copy, Debug)]
struct MaxRecord {
    batch_last: u32,
    record: u32,
}

/// Number of recent batches whose positions are kept in memory, so that tail reads need no disk access for the lookup.
const RECENT_BATCHES: usize = 64;

#[derive(Clone, Copy, Debug)]
struct RecentBatch {
    base: u32,
    last: u32,
    position: u32,
}

/// The in-memory state of a segment that is being written.
#[derive(Debug)]
struct ActiveState {
    offsets: MemoryIndex<OffsetEntry>,
    times: MemoryIndex<TimeEntry>,
    bytes_since_entry: u64,
    max: MaxTimestamp,
    recent: VecDeque<RecentBatch>,
    tail: Tail,
}

/// A segment. When idle, it holds little more than its base offset and size.
#[derive(Debug)]
pub(crate) struct Segment {
    dir: Arc<Path>,
    pub(crate) base: Offset,
    pub(crate) size: u64,
    /// The position from which the data was written after the segment was opened.
    pub(crate) written_from: u64,
    /// The position up to which [`Log::take_appended`](super::Log::take_appended) has reported the data.
    pub(crate) reported: u64,
    /// The position up to which [`Log::take_dirty`](super::Log::take_dirty) has returned the data.
    pub(crate) dirty_from: u64,
    /// Whether this process has appended a transactional batch to it.
    pub(crate) has_transactions: bool,
    /// The time of creation or opening. Used for time-based rolling if batches have no timestamps.
    pub(crate) created: TimestampMs,
    pub(crate) has_aborted: bool,
    /// The entries that follow those in the transaction index. They stay here if recovery finds the disk full.
    pub(crate) pending_aborted: Vec<AbortedTxn>,
    /// The writes to the offset and time index files.
    pub(crate) indexes: Changes,
    /// The position up to which this process has requested preallocation.
    preallocated_until: u64,
    first_timestamp: OnceLock<TimestampMs>,
    sealed_max: OnceLock<MaxTimestamp>,
    /// Saves reading the batch with the largest timestamp, which tools request for every partition.
    max_record: Mutex<Option<MaxRecord>>,
    bad_max_timestamp: OnceLock<bool>,
    active: Option<Box<ActiveState>>,
    /// The most recently used part of the offset index, for a sealed segment that is being read.
    window: Mutex<Option<Box<IndexWindow<OffsetEntry>>>>,
    file: FileSlot,
}

impl Segment {
    /// Creates a segment whose `.log` file has `size` bytes or does not exist yet.
    pub(crate) fn new(dir: Arc<Path>, base: Offset, size: u64, created: TimestampMs) -> Segment {
        Segment {
            dir,
            base,
            size,
            written_from: size,
            reported: size,
            dirty_from: size,
            has_transactions: false,
            created,
            has_aborted: false,
            pending_aborted: Vec::new(),
            indexes: Changes::default(),
            preallocated_until: 0,
            first_timestamp: OnceLock::new(),
            sealed_max: OnceLock::new(),
            max_record: Mutex::default(),
            bad_max_timestamp: OnceLock::new(),
            active: None,
            window: Mutex::default(),
            file: FileSlot::default(),
        }
    }

    pub(crate) fn path(&self, kind: FileKind) -> PathBuf {
        self.dir.join(segment_file_name(self.base, kind))
    }

    /// Updates the path after the directory was renamed.
    pub(crate) fn relocate(&mut self, dir: Arc<Path>) {
        self.dir = dir;
    }

    /// Returns the lazily built path of the `.log` file.
    pub(crate) fn lazy_path(&self) -> LazyPath<'_> {
        LazyPath::Segment { dir: &self.dir, base: self.base }
    }

    fn relative(&self, offset: Offset) -> u32 {
        u32::try_from((offset - self.base).clamp(0, i64::from(i32::MAX))).unwrap_or(0)
    }

    /// Returns whether `offset` fits into the indexes of this segment.
    pub(crate) fn can_hold(&self, offset: Offset) -> bool {
        (0..=i64::from(i32::MAX)).contains(&(offset - self.base))
    }

    /// Returns the `.log` file, opening it if necessary. It is never created here, because the directory may belong to
    /// another log by now.
    pub(crate) fn file(&self) -> Result<Arc<File>, LogError> {
        self.open_with(OpenOptions::new().read(true).write(true))
    }

    fn open_with(&self, options: &OpenOptions) -> Result<Arc<File>, LogError> {
        let path = || self.path(FileKind::Log);
        let open = || options.open(path());
        self.file.get(&OPEN_FILES, open).map_err(|source| LogError::Io { action: "open", path: path(), source })
    }

    /// Creates the files of a segment before its first write.
    pub(crate) fn create(&mut self, preallocate: Option<u64>) -> Result<(), LogError> {
        let file = self.open_with(OpenOptions::new().create(true).truncate(false).read(true).write(true))?;
        self.check_size(&file)?;
        // Preallocation must neither fill the disk nor fail the directory of a file system that lacks it.
        let free = || rustix::fs::fstatvfs(&*file).map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        if let Some(bytes) = preallocate.filter(|bytes| *bytes <= free() / 2)
            && logbus_platform::file::preallocate(&file, 0, bytes).is_err()
        {
            // A failed call keeps the blocks that it got.
            truncate(&file, &self.path(FileKind::Log), self.size, DeleteCause::Abandoned)?;
        }
        // Index entries stay in memory until a checkpoint, but operators and Kafka's tools expect the files to exist.
        for kind in [FileKind::OffsetIndex, FileKind::TimeIndex] {
            let path = self.path(kind);
            let create = || OpenOptions::new().create(true).truncate(false).write(true).open(&path);
            OPEN_FILES.open_with_retry(create).at("create", &path)?;
        }
        Ok(())
    }

    /// Fails if the file was replaced while it was closed. An append would overwrite records.
    fn check_size(&self, file: &File) -> Result<(), LogError> {
        let path = self.path(FileKind::Log);
        let found = file.metadata().at("stat", &path)?.len();
        let size = self.size;
        if found == size {
            return Ok(());
        }
        let reason =
            format!("it has {found} bytes instead of {size}, so another program changed it; restart the broker");
        Err(LogError::corrupt(&path, reason))
    }

    /// Loads the indexes into memory, so that the segment can be written.
    pub(crate) fn activate(&mut self, config: &LogConfig) -> Result<(), LogError> {
        if self.active.is_some() {
            return Ok(());
        }
        let bytes = config.segment_index_bytes as usize;
        let (offsets, times) = if self.size == 0 {
            (MemoryIndex::default(), MemoryIndex::default())
        } else {
            self.check_size(&*self.file()?)?;
            let offsets = MemoryIndex::load(&self.path(FileKind::OffsetIndex), bytes)?;
            (offsets, MemoryIndex::load(&self.path(FileKind::TimeIndex), bytes)?)
        };
        let max = self.max_timestamp()?;
        self.bad_max_timestamp = OnceLock::new();
        self.active = Some(Box::new(ActiveState {
            offsets,
            times,
            bytes_since_entry: 0,
            max,
            recent: VecDeque::new(),
            tail: Tail::default(),
        }));
        Ok(())
    }

    /// Moves the pending entries to the transaction index, as far as they fit.
    pub(crate) fn write_pending_aborted(&mut self) -> Result<(), LogError> {
        let mut written = 0;
        let write = |txn| append_txn(&self.path(FileKind::TxnIndex), txn).map(|()| written += 1);
        let result = self.pending_aborted.iter().try_for_each(write);
        self.has_aborted |= written > 0;
        self.pending_aborted = self.pending_aborted[written..].to_vec();
        result
    }

    /// Preallocates `bytes` more for the file, so that other writers cannot use up the space. This is best effort.
    pub(crate) fn preallocate(&mut self, bytes: u64) -> Result<(), LogError> {
        if self.size > 0 && self.size + bytes / 2 >= self.preallocated_until {
            let file = self.file()?;
            self.preallocated_until = self.size + bytes;
            // Neither a lack of file system support nor a full disk is an error here.
            let _ = logbus_platform::file::preallocate(&file, self.size, bytes);
        }
        Ok(())
    }

    pub(crate) fn tail(&self) -> Option<&Tail> {
        self.active.as_deref().map(|active| &active.tail)
    }

    pub(crate) fn tail_mut(&mut self) -> Option<&mut Tail> {
        self.active.as_deref_mut().map(|active| &mut active.tail)
    }

    fn clear_tail(&mut self) {
        if let Some(tail) = self.tail_mut() {
            tail.clear();
        }
    }

    /// Returns the file, so that the caller can write batches at the segment's end.
    pub(crate) fn begin_append(&mut self) -> Result<Arc<File>, LogError> {
        self.clear_tail();
        self.file()
    }

    /// Extends the segment to the end of that write. The caller must then pass each batch to [`Segment::index_entry`].
    pub(crate) fn finish_append(
        &mut self,
        file: &File,
        written: Result<u64, rustix::io::Errno>,
    ) -> Result<(), LogError> {
        let end = match written {
            Ok(end) => end,
            Err(errno) => {
                let path = self.path(FileKind::Log);
                let error = Err(errno).at("write to", &path);
                if matches!(&error, Err(fault) if fault.is_full()) {
                    // The log continues from its old end, so remove any partial write.
                    truncate(file, &path, self.size, DeleteCause::Abandoned)?;
                }
                return error;
            }
        };
        self.size = end;
        Ok(())
    }

    /// Adds a written entry to the in-memory indexes.
    pub(crate) fn index_entry(&mut self, entry: &LogEntry, interval: u32) {
        let base = self.relative(entry.base_offset);
        let last = self.relative(entry.last_offset);
        if entry.position == 0 {
            let _ = self.first_timestamp.get_or_init(|| entry.max_timestamp);
        }
        let own_base = self.base;
        let Some(active) = self.active.as_deref_mut() else { return };
        if entry.max_timestamp > active.max.timestamp {
            active.max = MaxTimestamp { timestamp: entry.max_timestamp, offset: entry.last_offset };
            let is_one_record = base == last && entry.header.is_some_and(|h| h.record_count == 1 && !h.is_control());
            *self.max_record.get_mut() = is_one_record.then_some(MaxRecord { batch_last: last, record: last });
        }
        let position = entry.position as u32;
        if active.bytes_since_entry > u64::from(interval) {
            let next = OffsetEntry { offset: last, position };
            if active.offsets.entries().last().is_none_or(|e| last > e.offset) {
                active.offsets.push(next);
            }
            active.push_time(own_base);
            active.bytes_since_entry = 0;
        }
        active.bytes_since_entry += entry.size;
        if active.recent.len() == RECENT_BATCHES {
            active.recent.pop_front();
        }
        active.recent.push_back(RecentBatch { base, last, position });
    }

    /// Returns whether the segment must be rolled before the batches are appended.
    pub(crate) fn must_roll(
        &self,
        bytes: u64,
        max_timestamp: TimestampMs,
        last_offset: Offset,
        now: TimestampMs,
        config: &LogConfig,
    ) -> Result<bool, LogError> {
        if self.size + bytes > config.segment_bytes || !self.can_hold(last_offset) {
            return Ok(true);
        }
        if self.size == 0 {
            return Ok(false);
        }
        let full = self.active.as_ref().is_some_and(|active| {
            active.offsets.entries().len() >= config.max_offset_entries()
                || active.times.entries().len() + 1 >= config.max_time_entries()
        });
        if full {
            return Ok(true);
        }
        let first = self.first_timestamp()?;
        let waited =
            if first.0 >= 0 { max_timestamp.0.saturating_sub(first.0) } else { now.0.saturating_sub(self.created.0) };
        Ok(waited > config.segment_ms.saturating_sub(self.jitter(config)))
    }

    /// Returns the roll jitter of this segment. It is a hash of the directory and base offset, so it needs no
    /// randomness.
    fn jitter(&self, config: &LogConfig) -> i64 {
        use std::hash::{DefaultHasher, Hash, Hasher};
        let max_jitter = config.segment_jitter_ms.min(config.segment_ms);
        if max_jitter <= 0 {
            return 0;
        }
        let mut hasher = DefaultHasher::new();
        (&self.dir, self.base).hash(&mut hasher);
        (hasher.finish() % max_jitter as u64) as i64
    }

    /// Writes the in-memory indexes to their files.
    pub(crate) fn write_indexes(&mut self) -> Result<(), LogError> {
        let offsets = self.path(FileKind::OffsetIndex);
        let times = self.path(FileKind::TimeIndex);
        let Some(active) = self.active.as_deref_mut() else { return Ok(()) };
        self.indexes.add();
        active.offsets.write(&offsets)?;
        active.times.write(&times)
    }

    /// Syncs the segment's records and indexes.
    pub(crate) fn sync_files(&mut self) -> Result<(), LogError> {
        for path in FileKind::ALL[..4].iter().map(|kind| self.path(*kind)) {
            match OPEN_FILES.open_with_retry(|| File::open(&path)) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                file => file.and_then(|file| file.sync_data()).at("sync", &path)?,
            }
        }
        self.indexes.all_synced();
        Ok(())
    }

    /// Returns whether the indexes are in memory and still have to be written.
    pub(crate) const fn is_unsealed(&self) -> bool {
        self.active.is_some()
    }

    /// Seals the segment: adds the largest timestamp to the time index, writes the indexes and frees their memory.
    pub(crate) fn seal(&mut self) -> Result<(), LogError> {
        let base = self.base;
        if let Some(active) = self.active.as_deref_mut() {
            active.push_time(base);
        }
        self.write_indexes()?;
        if let Some(active) = self.active.take() {
            self.sealed_max = OnceLock::from(active.max);
            *self.window.get_mut() = None;
        }
        Ok(())
    }

    /// Closes the file. Reads in progress keep their handle.
    pub(crate) fn release(&self) {
        self.file.release();
        *self.window.lock() = None;
    }

    /// Returns the position and base offset of the first entry that reaches `offset`.
    pub(crate) fn truncation_point(&self, offset: Offset) -> Result<(u64, Offset), LogError> {
        // Truncating to the base offset needs no lookup, which could fail on a corrupt first batch.
        if offset <= self.base {
            return Ok((0, self.base));
        }
        Ok(self.entry_of(offset)?.map_or((self.size, offset), |entry| (entry.position, entry.base_offset.min(offset))))
    }

    /// Truncates the segment at a [`Segment::truncation_point`].
    pub(crate) fn truncate_to(
        &mut self,
        (position, offset): (u64, Offset),
        disposal: &Disposal,
        config: &LogConfig,
    ) -> Result<(), LogError> {
        self.activate(config)?;
        self.cut(position, offset, disposal)?;
        let base = self.base;
        let relative = self.relative(offset);
        if let Some(active) = self.active.as_deref_mut() {
            let offsets = active.offsets.entries().partition_point(|e| u64::from(e.position) < position);
            active.offsets.truncate(offsets);
            let times = active.times.entries().partition_point(|e| e.offset < relative);
            active.times.truncate(times);
            active.recent.clear();
            active.bytes_since_entry = 0;
            active.max = active.times.entries().last().map_or(
                MaxTimestamp { timestamp: TimestampMs::NONE, offset: base },
                |e| MaxTimestamp { timestamp: TimestampMs(e.timestamp), offset: base + i64::from(e.offset) },
            );
        }
        // The index may not cover the last remaining batches.
        self.raise_max_from_tail()?;
        self.pending_aborted.retain(|txn| txn.last_offset < offset);
        self.has_aborted = truncate_txn_index(&self.path(FileKind::TxnIndex), offset)?;
        if position == 0 {
            self.first_timestamp = OnceLock::new();
        }
        self.write_indexes()
    }

    fn raise_max_from_tail(&mut self) -> Result<(), LogError> {
        let Some(last) = self.active.as_ref().map(|a| a.times.entries().last().map_or(0, |e| e.offset)) else {
            return Ok(());
        };
        let Some(first) = self.entry_of(self.base + i64::from(last))? else { return Ok(()) };
        let file = self.file()?;
        let path = self.path(FileKind::Log);
        let mut scanner = Scanner::new(&file, &path, first.position, self.size, SCAN_CHUNK.min(64 << 10));
        while let Step::Entry(entry) = scanner.next()? {
            if let Some(active) = self.active.as_deref_mut()
                && entry.max_timestamp > active.max.timestamp
            {
                active.max = MaxTimestamp { timestamp: entry.max_timestamp, offset: entry.last_offset };
            }
        }
        Ok(())
    }

    /// Resets the indexes for a scan that rebuilds them, keeping the entries for the first `keep` bytes of the log.
    pub(crate) fn reset_indexes(&mut self, keep: u64, config: &LogConfig) -> Result<(), LogError> {
        self.active = None;
        (self.sealed_max, self.bad_max_timestamp) = (OnceLock::new(), OnceLock::new());
        self.first_timestamp = OnceLock::new();
        let none = MaxTimestamp { timestamp: TimestampMs::NONE, offset: self.base };
        let mut active = ActiveState {
            offsets: MemoryIndex::default(),
            times: MemoryIndex::default(),
            bytes_since_entry: 0,
            max: none,
            recent: VecDeque::new(),
            tail: Tail::default(),
        };
        if keep > 0 {
            let bytes = config.segment_index_bytes as usize;
            active.offsets = MemoryIndex::load(&self.path(FileKind::OffsetIndex), bytes)?;
            active.times = MemoryIndex::load(&self.path(FileKind::TimeIndex), bytes)?;
            // The scan starts at an indexed batch, and does not add its offset or time entry again.
            let offsets = active.offsets.entries().partition_point(|e| u64::from(e.position) <= keep);
            active.offsets.truncate(offsets);
            let last = active.offsets.entries().last().map_or(0, |e| e.offset);
            let times = active.times.entries().partition_point(|e| e.offset <= last);
            active.times.truncate(times);
            if let Some(e) = active.times.entries().last() {
                let offset = self.base + i64::from(e.offset);
                active.max = MaxTimestamp { timestamp: TimestampMs(e.timestamp), offset };
            }
        }
        self.active = Some(Box::new(active));
        Ok(())
    }

    /// Finishes a scan that rebuilt the indexes. Returns the encoded offset index and time index.
    pub(crate) fn scanned_indexes(&mut self) -> (Vec<u8>, Vec<u8>) {
        let base = self.base;
        let mut offsets = Vec::new();
        let mut times = Vec::new();
        if let Some(mut active) = self.active.take() {
            active.push_time(base);
            active.offsets.entries().iter().for_each(|entry| entry.encode(&mut offsets));
            active.times.entries().iter().for_each(|entry| entry.encode(&mut times));
        }
        (offsets, times)
    }

    /// Returns the position of the last batch below `offset` that the index files cover, or 0. Recovery starts there.
    ///
    /// Unless `are_in_step`, a power cut may have kept more of the offset index than of the time index.
    pub(crate) fn indexed_position_below(&self, offset: Offset, are_in_step: bool) -> Result<u64, LogError> {
        let mut limit = self.relative(offset);
        if limit > 0 && !are_in_step {
            let times = MemoryIndex::<TimeEntry>::load(&self.path(FileKind::TimeIndex), usize::MAX)?;
            let last = times.entries().iter().rfind(|entry| entry.offset < limit);
            limit = last.map_or(0, |entry| entry.offset + 1);
        }
        if limit == 0 {
            return Ok(0);
        }
        let index = MemoryIndex::<OffsetEntry>::load(&self.path(FileKind::OffsetIndex), usize::MAX)?;
        let below = index.entries().iter().rfind(|entry| entry.offset < limit);
        let Some(entry) = below.filter(|entry| u64::from(entry.position) < self.size) else { return Ok(0) };
        let position = u64::from(entry.position);
        let expected = self.base + i64::from(entry.offset);
        let found = Scanner::new(&*self.file()?, self.lazy_path(), position, self.size, LOOKUP_CHUNK).next()?;
        Ok(if matches!(found, Step::Entry(entry) if entry.last_offset == expected) { position } else { 0 })
    }
}

/// Writes all slices from position `at`, and returns the end position.
pub(crate) fn write_at(file: &File, slices: &mut [IoSlice<'_>], mut at: u64) -> Result<u64, rustix::io::Errno> {
    // The kernel accepts at most 1024 slices per call.
    for mut chunk in slices.chunks_mut(1024) {
        while !chunk.is_empty() {
            match rustix::io::pwritev(file, chunk, at) {
                Ok(0) => return Err(rustix::io::Errno::IO),
                Ok(n) => {
                    at += n as u64;
                    IoSlice::advance_slices(&mut chunk, n);
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(e) => return Err(e),
            }
        }
    }
    Ok(at)
}

impl ActiveState {
    /// Adds the largest timestamp so far, if it grew (`TimeIndex.maybeAppend`).
    fn push_time(&mut self, base: Offset) {
        let last = self.times.entries().last().copied();
        let offset = u32::try_from(self.max.offset - base).unwrap_or(0);
        let grew = match last {
            Some(last) => self.max.timestamp.0 > last.timestamp && offset >= last.offset,
            None => self.max.timestamp.0 >= 0,
        };
        if grew {
            self.times.push(TimeEntry { timestamp: self.max.timestamp.0, offset });
        }
    }
}
