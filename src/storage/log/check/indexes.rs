//! Compares the offset index and the time index of a segment with its batches.
//!
//! The rules accept what any Kafka release writes. Older ones index a follower's whole append with one entry
//! (KAFKA-806), or a batch with its first offset.

use std::fs::File;
use std::io::{BufReader, ErrorKind, Read as _};
use std::path::PathBuf;

use super::problem::{Problem, ProblemKind};
use super::reader::ValidBatch;
use super::replica::SegmentFile;
use crate::error::LogError;
use crate::files::FileKind;
use crate::index::{Entry, OffsetEntry, TimeEntry};
use logbus_model::{Offset, plural};

/// The entries of an index file, one at a time, and the first thing that is wrong with them.
pub(super) struct IndexFile {
    pub(super) path: PathBuf,
    base: Offset,
    reader: Option<BufReader<File>>,
    pub(super) exists: bool,
    /// The number of entries that have been read.
    pub(super) count: usize,
    pub(super) problem: Option<Problem>,
}

impl IndexFile {
    pub(super) fn open(segment: &SegmentFile, kind: FileKind) -> IndexFile {
        let path = segment.sibling(kind);
        let mut index = IndexFile { path, base: segment.base, reader: None, exists: true, count: 0, problem: None };
        match File::open(&index.path) {
            Ok(file) => index.reader = Some(BufReader::new(file)),
            Err(error) if error.kind() == ErrorKind::NotFound => index.exists = false,
            Err(error) => index.fail_to("open", error),
        }
        index
    }

    pub(super) fn fail(&mut self, reason: impl Into<String>) {
        self.problem.get_or_insert_with(|| Problem::new(ProblemKind::WrongIndex, &self.path, self.base, reason));
    }

    fn fail_to(&mut self, action: &'static str, source: std::io::Error) {
        let error = LogError::Io { action, path: self.path.clone(), source };
        self.problem = Some(Problem::from_error(ProblemKind::WrongIndex, &self.path, self.base, &error));
    }

    /// Reads the next entry into `entry`. Returns `false` at the end.
    pub(super) fn read(&mut self, entry: &mut Vec<u8>, length: usize) -> bool {
        entry.clear();
        match self.reader.as_mut().map(|reader| reader.take(length as u64).read_to_end(entry)) {
            Some(Ok(read)) if read == length => return true,
            None | Some(Ok(0)) => {}
            Some(Ok(read)) => self.fail(format!("it has {} after its last complete entry", plural(read, "byte"))),
            Some(Err(error)) => self.fail_to("read", error),
        }
        self.reader = None;
        false
    }

    /// Returns whether only zeros are left.
    fn is_padding(&mut self) -> bool {
        let mut block = Vec::new();
        while let Some(reader) = &mut self.reader {
            block.clear();
            match reader.take(1 << 16).read_to_end(&mut block) {
                Ok(read) if read > 0 && block.iter().fold(0, |all, byte| all | byte) != 0 => return false,
                Ok(1..) => {}
                Ok(0) | Err(_) => self.reader = None,
            }
        }
        true
    }
}

/// The entries of an offset or time index, which are in order.
pub(super) struct SortedIndex<E> {
    pub(super) file: IndexFile,
    /// The first entry that no batch has matched yet.
    pending: Option<E>,
    /// The last entry that was read.
    last: Option<E>,
    buffer: Vec<u8>,
}

impl<E: Entry> SortedIndex<E> {
    fn open(segment: &SegmentFile, kind: FileKind) -> SortedIndex<E> {
        let file = IndexFile::open(segment, kind);
        let mut index = SortedIndex { file, pending: None, last: None, buffer: Vec::new() };
        index.advance();
        index
    }

    fn advance(&mut self) {
        self.pending = None;
        if self.file.problem.is_some() || !self.file.read(&mut self.buffer, E::LEN) {
            return;
        }
        // A preallocated file ends in zeros.
        let is_zero = self.buffer.iter().all(|byte| *byte == 0);
        if is_zero && self.file.is_padding() {
            return;
        }
        let entry = E::decode(&self.buffer);
        if is_zero || self.last.is_some_and(|last| !entry.follows(last)) {
            return self.file.fail(format!("entry {} is out of order", self.file.count));
        }
        self.file.count += 1;
        (self.pending, self.last) = (Some(entry), Some(entry));
    }

    fn fail_pending(&mut self) {
        if self.pending.take().is_some() {
            self.file.fail(format!("entry {} does not match any batch", self.file.count - 1));
        }
    }
}

/// Follows the batches of one segment.
pub(super) struct IndexCheck {
    base: Offset,
    pub(super) offsets: SortedIndex<OffsetEntry>,
    pub(super) times: SortedIndex<TimeEntry>,
    /// Whether a batch starts at the position of the pending offset entry.
    has_position: bool,
    max_timestamp: i64,
    /// Whether the segment has messages of magic 0 or 1, whose wrappers may lack the largest timestamp.
    has_legacy: bool,
}

impl IndexCheck {
    pub(super) fn open(segment: &SegmentFile) -> IndexCheck {
        IndexCheck {
            base: segment.base,
            offsets: SortedIndex::open(segment, FileKind::OffsetIndex),
            times: SortedIndex::open(segment, FileKind::TimeIndex),
            has_position: false,
            max_timestamp: -1,
            has_legacy: false,
        }
    }

    fn absolute(&self, relative: u32) -> Offset {
        Offset(self.base.0.saturating_add(relative.into()))
    }

    pub(super) fn on_batch(&mut self, batch: &ValidBatch) {
        let first = batch.first_offset;
        let last = batch.entry.last_offset;
        let position = batch.entry.position;
        if let Some(entry) = self.offsets.pending.filter(|entry| u64::from(entry.position) <= position) {
            let offset = self.absolute(entry.offset);
            self.has_position |= u64::from(entry.position) == position;
            if self.has_position && (offset == last || (offset == first && u64::from(entry.position) == position)) {
                self.has_position = false;
                self.offsets.advance();
            } else if !self.has_position || offset < last {
                self.offsets.fail_pending();
            }
        }
        self.has_legacy |= batch.entry.header.is_none();
        self.max_timestamp = self.max_timestamp.max(batch.entry.max_timestamp.0);
        while let Some(entry) = self.times.pending.filter(|entry| self.absolute(entry.offset) <= last) {
            let is_maximum = [batch.entry.max_timestamp.0, self.max_timestamp] == [entry.timestamp; 2];
            let is_in_wrapper =
                batch.entry.header.is_none() && batch.records > 1 && self.absolute(entry.offset) >= first;
            if (self.absolute(entry.offset) == last && is_maximum) || is_in_wrapper {
                self.times.advance();
            } else {
                self.times.fail_pending();
            }
        }
    }

    /// Returns an offset in `gap` at which the time index expects a later timestamp than any batch has.
    pub(super) fn indexed_beyond(&self, gap: &std::ops::Range<Offset>) -> Option<Offset> {
        /// A time in the 22nd century. Random bytes are almost always above it, or negative.
        const MAX_TIMESTAMP: i64 = 1 << 42;
        let later =
            self.times.pending.filter(|entry| self.max_timestamp < entry.timestamp && entry.timestamp < MAX_TIMESTAMP);
        later.map(|entry| self.absolute(entry.offset)).filter(|offset| gap.contains(offset))
    }

    /// Completes the check. If the segment `is_sealed`, its time index must end with the largest timestamp, on which
    /// retention relies.
    pub(super) fn finish(&mut self, is_sealed: bool) {
        self.offsets.fail_pending();
        self.times.fail_pending();
        let indexed = self.times.last.map_or(-1, |entry| entry.timestamp);
        // Releases before 0.10.1 wrote no time index, and later ones create an empty one for their segments.
        let predates_index = self.has_legacy && self.times.last.is_none();
        if is_sealed && self.times.file.exists && indexed < self.max_timestamp && !predates_index {
            self.times.file.fail("it lacks the segment's largest timestamp");
        }
    }
}
