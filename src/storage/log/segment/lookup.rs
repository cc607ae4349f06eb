//! Finds a batch in a segment by offset or position: an index search, then a scan of headers.

use std::fs::File;

use super::Segment;
use crate::error::LogError;
use crate::files::FileKind;
use crate::index::{IndexView, OffsetEntry};
use crate::scan::{LogEntry, Scanner, Step, read_entry};
use crate::source::Source;
use logbus_model::Offset;
use logbus_wire::legacy::equivalent_header;

/// Maximum size of a compressed message of magic 0 or 1 that is read to verify an index entry.
const MAX_WRAPPER_BYTES: u64 = 16 << 20;

impl Segment {
    /// Returns the last offset index entry for which `predicate` is true. It must be true for a prefix of the index.
    fn search_index(
        &self,
        source: Source,
        predicate: impl Fn(OffsetEntry) -> bool,
    ) -> Result<Option<OffsetEntry>, LogError> {
        if let Some(active) = &self.active {
            return IndexView::Memory(active.offsets.entries()).last_where(predicate);
        }
        let mut window = self.window.lock();
        let window = match &mut *window {
            Some(window) if window.covers(&predicate) => window,
            other => {
                let path = self.path(FileKind::OffsetIndex);
                other.insert(Box::new(IndexView::open_from(&path, source)?.window(&predicate)?))
            }
        };
        IndexView::Memory(window.entries()).last_where(predicate)
    }

    /// Returns the position of the first entry whose last offset is at or after `offset`, if any.
    pub(crate) fn position_of(&self, offset: Offset, source: Source) -> Result<Option<u64>, LogError> {
        let relative = self.relative(offset);
        if let Some(active) = &self.active {
            let n = active.recent.partition_point(|r| r.last < relative);
            if let Some(recent) = active.recent.get(n)
                && (n > 0 || recent.base <= relative)
            {
                return Ok(Some(u64::from(recent.position)));
            }
        }
        Ok(self.find(offset, source)?.map(|entry| entry.position))
    }

    /// Returns the lowest valid base offset of the batch at `position`. It is exact where [`Segment::position_of`] needs
    /// no header, and so cannot compare the batch with the previous one.
    pub(crate) fn min_offset_at(&self, position: u64) -> Offset {
        let Some(active) = &self.active else { return self.base };
        match active.recent.binary_search_by_key(&position, |batch| u64::from(batch.position)) {
            Ok(index) => self.base + i64::from(active.recent[index].base),
            Err(_) => self.base,
        }
    }

    /// Returns the first entry whose last offset is at or after `offset`.
    pub(crate) fn entry_of(&self, offset: Offset) -> Result<Option<LogEntry>, LogError> {
        self.find(offset, Source::Disk)
    }

    fn find(&self, offset: Offset, source: Source) -> Result<Option<LogEntry>, LogError> {
        if self.size == 0 {
            return Ok(None);
        }
        let relative = self.relative(offset);
        let floor = self.search_index(source, |e| e.offset <= relative)?;
        let file = self.file()?;
        let mut scanner = self.scanner_at(floor, &file, source)?;
        let mut next = self.base;
        loop {
            let position = scanner.position();
            match scanner.next()? {
                // The CRC does not cover a batch's base offset, so check it against the previous batch.
                Step::Entry(entry) if entry.header.is_some() && entry.base_offset < next => {
                    return Err(self.invalid_batch_error(
                        position,
                        &format!("unexpected offset {}, expected at least {next}", entry.base_offset),
                    ));
                }
                Step::Entry(entry) if entry.last_offset >= offset => return Ok(Some(entry)),
                Step::Entry(entry) => next = entry.last_offset.next(),
                Step::End => return Ok(None),
                Step::Torn(reason) => return Err(self.invalid_batch_error(scanner.position(), &reason)),
            }
        }
    }

    /// Returns a scanner at an indexed batch. An index has no checksum, so the entry is verified. If it does not match
    /// a batch, the scan starts at the beginning of the file.
    fn scanner_at<'a>(
        &'a self,
        entry: Option<OffsetEntry>,
        file: &'a File,
        source: Source,
    ) -> Result<Scanner<'a>, LogError> {
        if let Some(entry) = entry
            && let Some(scanner) = self.verified_scanner_at(entry, file, source)?
        {
            return Ok(scanner);
        }
        Ok(Scanner::for_headers(file, self.lazy_path(), 0, self.size, source))
    }

    /// Returns a scanner at the batch that an index entry refers to, or `None` if the entry is wrong.
    fn verified_scanner_at<'a>(
        &'a self,
        entry: OffsetEntry,
        file: &'a File,
        source: Source,
    ) -> Result<Option<Scanner<'a>>, LogError> {
        let position = u64::from(entry.position);
        if position >= self.size {
            return Ok(None);
        }
        let mut scanner = Scanner::for_headers(file, self.lazy_path(), position, self.size, source);
        let expected = self.base + i64::from(entry.offset);
        let indexed = match scanner.next()? {
            Step::Entry(found) if found.last_offset == expected => Some(position),
            Step::Entry(found) => self.position_in_append(found, expected, &mut scanner, file)?,
            Step::End | Step::Torn(_) => None,
        };
        let Some(position) = indexed else { return Ok(None) };
        scanner.rewind_to(position);
        Ok(Some(scanner))
    }

    /// Returns the position of the batch that has the offset of an index entry, if older Kafka releases could have
    /// written that entry. They index a whole append of a follower or the cleaner at the position of its `first` batch,
    /// with the append's last offset (KAFKA-806) or, in the oldest releases, its first offset.
    #[cold]
    fn position_in_append(
        &self,
        first: LogEntry,
        expected: Offset,
        scanner: &mut Scanner<'_>,
        file: &File,
    ) -> Result<Option<u64>, LogError> {
        if first.last_offset > expected {
            return Ok((self.first_offset_of(&first, file)? == Some(expected)).then_some(first.position));
        }
        // Other bytes can look like one header, but not like a sequence of batches that leads to the offset.
        let mut last = first;
        while last.last_offset < expected {
            match scanner.next()? {
                Step::Entry(next) if next.base_offset > last.last_offset => last = next,
                _ => return Ok(None),
            }
        }
        Ok((first.base_offset >= self.base && last.base_offset <= expected).then_some(last.position))
    }

    /// Returns the first offset of an entry. In a compressed message of magic 0 or 1, only the body has it.
    fn first_offset_of(&self, entry: &LogEntry, file: &File) -> Result<Option<Offset>, LogError> {
        match entry.header {
            Some(header) => Ok(Some(header.base_offset)),
            None if entry.size > MAX_WRAPPER_BYTES => Ok(None),
            None => {
                let bytes = read_entry(file, &self.path(FileKind::Log), entry)?;
                Ok(equivalent_header(&bytes).ok().map(|header| header.base_offset))
            }
        }
    }

    pub(crate) fn invalid_batch_error(&self, position: u64, reason: &str) -> LogError {
        LogError::corrupt(&self.path(FileKind::Log), format!("no valid batch at position {position}: {reason}"))
    }

    /// Returns the last indexed batch boundary in `(from, max_position]`, and an offset above all batches before it.
    /// `None` if the index has no such entry.
    pub(crate) fn boundary_before(
        &self,
        from: u64,
        max_position: u64,
        source: Source,
    ) -> Result<Option<(u64, Offset)>, LogError> {
        let found = self.search_index(source, |e| u64::from(e.position) <= max_position)?;
        let Some(entry) = found.filter(|e| u64::from(e.position) > from) else { return Ok(None) };
        // An in-memory entry for data that this process wrote needs no verification.
        let is_own = self.active.is_some() && u64::from(entry.position) >= self.written_from;
        let is_valid = is_own || self.verified_scanner_at(entry, &*self.file()?, source)?.is_some();
        Ok(is_valid.then(|| (u64::from(entry.position), self.base + i64::from(entry.offset))))
    }

    /// Returns the offset after the last entry, scanning from the last index entry.
    pub(crate) fn next_offset(&self) -> Result<Offset, LogError> {
        if self.size == 0 {
            return Ok(self.base);
        }
        let last = match &self.active {
            Some(active) => active.offsets.entries().last().copied(),
            None => IndexView::open(&self.path(FileKind::OffsetIndex))?.last()?,
        };
        let file = self.file()?;
        let mut scanner = self.scanner_at(last, &file, Source::Disk)?;
        let mut next = self.base;
        loop {
            match scanner.next()? {
                Step::Entry(entry) => next = entry.last_offset.next(),
                Step::End => return Ok(next),
                Step::Torn(reason) => return Err(self.invalid_batch_error(scanner.position(), &reason)),
            }
        }
    }
}
