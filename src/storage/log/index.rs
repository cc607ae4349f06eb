//! The offset index and time index of a segment. They are in memory while the segment is active, and searched on disk
//! once it is sealed.
//!
//! An `.index` entry holds the relative last offset of a batch and the batch's position. A `.timeindex` entry holds the
//! largest timestamp so far and the relative last offset of its batch. Only one batch per `index.interval.bytes` is
//! indexed.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::error::{IoContext, LogError};
use super::open_files::OPEN_FILES;
use super::source::Source;

/// Number of entries in an [`IndexWindow`]. They cover at least 4 MiB of log with the default `index.interval.bytes`.
const WINDOW_ENTRIES: usize = 1024;

/// An entry of an index file: fixed size, big-endian.
pub trait Entry: Copy {
    /// Size of an entry, in bytes.
    const LEN: usize;
    /// Decodes an entry from `LEN` bytes.
    fn decode(bytes: &[u8]) -> Self;
    /// Appends the bytes of the entry.
    fn encode(self, out: &mut Vec<u8>);
    /// Returns whether `self` can follow `before` in a file.
    fn follows(self, before: Self) -> bool;
}

/// An offset index entry: the position of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetEntry {
    /// Last offset of the batch, relative to the segment's base.
    pub offset: u32,
    /// Position of the batch's first byte in the `.log` file.
    pub position: u32,
}

/// A time index entry: the largest timestamp up to an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeEntry {
    /// Largest timestamp so far, in milliseconds.
    pub timestamp: i64,
    /// Last offset of the batch with that timestamp, relative to the segment's base.
    pub offset: u32,
}

fn be32(bytes: &[u8]) -> u32 {
    u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
}

impl Entry for OffsetEntry {
    const LEN: usize = 8;

    fn decode(bytes: &[u8]) -> Self {
        OffsetEntry { offset: be32(bytes), position: be32(&bytes[4..]) }
    }

    fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.offset.to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
    }

    fn follows(self, before: Self) -> bool {
        self.offset > before.offset && self.position > before.position
    }
}

impl Entry for TimeEntry {
    const LEN: usize = 12;

    fn decode(bytes: &[u8]) -> Self {
        let timestamp = (i64::from(be32(bytes) as i32) << 32) | i64::from(be32(&bytes[4..]));
        TimeEntry { timestamp, offset: be32(&bytes[8..]) }
    }

    fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.timestamp.to_be_bytes());
        out.extend_from_slice(&self.offset.to_be_bytes());
    }

    fn follows(self, before: Self) -> bool {
        self.timestamp > before.timestamp && self.offset >= before.offset
    }
}

/// An index in memory, with the number of entries already written to its file.
#[derive(Debug)]
pub(crate) struct MemoryIndex<E> {
    entries: Vec<E>,
    written: usize,
}

impl<E> Default for MemoryIndex<E> {
    fn default() -> Self {
        MemoryIndex { entries: Vec::new(), written: 0 }
    }
}

impl<E: Entry> MemoryIndex<E> {
    pub(crate) fn entries(&self) -> &[E] {
        &self.entries
    }

    pub(crate) fn push(&mut self, entry: E) {
        self.entries.push(entry);
    }

    /// Keeps the first `len` entries.
    pub(crate) fn truncate(&mut self, len: usize) {
        self.entries.truncate(len);
        // The next write truncates the file.
        self.written = self.written.min(len);
    }

    /// Loads a file up to its first out-of-order entry, because a preallocated file ends in zeros.
    pub(crate) fn load(path: &Path, max_bytes: usize) -> Result<MemoryIndex<E>, LogError> {
        let bytes = match OPEN_FILES.open_with_retry(|| std::fs::read(path)) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(MemoryIndex::default()),
            Err(e) => return Err(e).at("read", path),
        };
        let mut entries: Vec<E> = Vec::new();
        for entry in bytes.chunks_exact(E::LEN).take(max_bytes / E::LEN).map(E::decode) {
            match entries.last() {
                Some(&last) if !entry.follows(last) => break,
                _ => entries.push(entry),
            }
        }
        let written = entries.len();
        Ok(MemoryIndex { entries, written })
    }

    /// Updates the file: appends new entries and truncates removed ones.
    pub(crate) fn write(&mut self, path: &Path) -> Result<(), LogError> {
        let open = || OpenOptions::new().create(true).truncate(false).write(true).open(path);
        let file = OPEN_FILES.open_with_retry(open).at("open", path)?;
        let at = (self.written * E::LEN) as u64;
        let mut bytes = Vec::with_capacity((self.entries.len() - self.written) * E::LEN);
        for entry in &self.entries[self.written..] {
            entry.encode(&mut bytes);
        }
        file.write_all_at(&bytes, at).at("write to", path)?;
        let len = at + bytes.len() as u64;
        // A resize may block on the disk even if the size does not change.
        if file.metadata().at("stat", path)?.len() != len {
            logbus_removal::resize_derived(&file, path, len)?;
        }
        self.written = self.entries.len();
        Ok(())
    }
}

/// A cached part of an index file, which serves the next lookups of a sequential reader of a sealed segment.
#[derive(Debug)]
pub(crate) struct IndexWindow<E> {
    entries: Box<[E]>,
    is_first: bool,
    is_last: bool,
}

impl<E: Entry> IndexWindow<E> {
    pub(crate) fn entries(&self) -> &[E] {
        &self.entries
    }

    /// Returns whether the window contains the end of the index prefix for which `predicate` is true.
    pub(crate) fn covers(&self, predicate: impl Fn(E) -> bool) -> bool {
        (self.is_first || self.entries.first().is_some_and(|entry| predicate(*entry)))
            && (self.is_last || self.entries.last().is_some_and(|entry| !predicate(*entry)))
    }
}

/// A searchable index, in memory or on disk.
pub(crate) enum IndexView<'a, E> {
    Memory(&'a [E]),
    Disk { file: File, path: &'a Path, len: usize, source: Source },
}

impl<'a, E: Entry> IndexView<'a, E> {
    /// Opens an index file for searching. A missing file is an empty index.
    pub(crate) fn open(path: &'a Path) -> Result<IndexView<'a, E>, LogError> {
        IndexView::open_from(path, Source::Disk)
    }

    /// Like [`IndexView::open`], for a caller that may not want to block on the disk.
    pub(crate) fn open_from(path: &'a Path, source: Source) -> Result<IndexView<'a, E>, LogError> {
        let file = match OPEN_FILES.open_with_retry(|| File::open(path)) {
            Ok(file) => file,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(IndexView::Memory(&[])),
            Err(e) => return Err(e).at("open", path),
        };
        let bytes = file.metadata().at("stat", path)?.len();
        Ok(IndexView::Disk { file, path, len: (bytes / E::LEN as u64) as usize, source })
    }

    fn len(&self) -> usize {
        match self {
            IndexView::Memory(entries) => entries.len(),
            IndexView::Disk { len, .. } => *len,
        }
    }

    fn get(&self, i: usize) -> Result<E, LogError> {
        match self {
            IndexView::Memory(entries) => Ok(entries[i]),
            IndexView::Disk { file, path, source, .. } => {
                let mut bytes = [0u8; 12];
                source.read(file, &mut bytes[..E::LEN], (i * E::LEN) as u64, || path.to_path_buf())?;
                Ok(E::decode(&bytes))
            }
        }
    }

    /// Returns the last entry for which `predicate` is true. It must be true for a prefix of the index.
    pub(crate) fn last_where(&self, predicate: impl Fn(E) -> bool) -> Result<Option<E>, LogError> {
        self.count_where(predicate)?.checked_sub(1).map(|i| self.get(i)).transpose()
    }

    /// Returns the length of the prefix for which `predicate` is true.
    fn count_where(&self, predicate: impl Fn(E) -> bool) -> Result<usize, LogError> {
        let mut low = 0;
        let mut high = self.len();
        while low < high {
            let middle = low + (high - low) / 2;
            if predicate(self.get(middle)?) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// Returns a window that starts two entries before the end of that prefix. The extra entry serves a read that
    /// continues where the previous one ended.
    pub(crate) fn window(&self, predicate: impl Fn(E) -> bool) -> Result<IndexWindow<E>, LogError> {
        let from = self.count_where(predicate)?.saturating_sub(2);
        let to = self.len().min(from + WINDOW_ENTRIES);
        let entries = match self {
            IndexView::Memory(entries) => entries[from..to].into(),
            IndexView::Disk { file, path, source, .. } => {
                let mut bytes = vec![0; (to - from) * E::LEN];
                source.read(file, &mut bytes, (from * E::LEN) as u64, || path.to_path_buf())?;
                bytes.chunks_exact(E::LEN).map(E::decode).collect()
            }
        };
        Ok(IndexWindow { entries, is_first: from == 0, is_last: to == self.len() })
    }

    pub(crate) fn last(&self) -> Result<Option<E>, LogError> {
        self.len().checked_sub(1).map(|i| self.get(i)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(offset: u32) -> OffsetEntry {
        OffsetEntry { offset, position: offset * 100 }
    }

    #[test]
    fn writes_append_and_truncate_and_loading_skips_trailing_zeros() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.index");
        let mut index = MemoryIndex::default();
        (1..5).for_each(|i| index.push(entry(i)));
        index.write(&path).unwrap();
        index.truncate(2);
        index.push(entry(9));
        index.write(&path).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().len(), 24);
        OpenOptions::new().write(true).open(&path).unwrap().set_len(80).unwrap();
        let loaded = MemoryIndex::<OffsetEntry>::load(&path, 1 << 20).unwrap();
        assert_eq!(loaded.entries(), [entry(1), entry(2), entry(9)]);
    }

    #[test]
    fn disk_and_memory_searches_agree() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.index");
        let mut index = MemoryIndex::default();
        (1..100).for_each(|i| index.push(entry(i * 3)));
        index.write(&path).unwrap();
        for target in 0..310 {
            let disk = IndexView::open(&path).unwrap().last_where(|e: OffsetEntry| e.offset <= target).unwrap();
            let memory = IndexView::Memory(index.entries()).last_where(|e| e.offset <= target).unwrap();
            assert_eq!(disk, memory);
            assert_eq!(disk.map(|e| e.offset), (target >= 3).then(|| (target / 3 * 3).min(297)));
        }
    }
}
