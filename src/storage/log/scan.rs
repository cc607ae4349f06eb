//! Scans the entries of a `.log` file, of any magic, in bounded memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::buffer::spare_capacity;
use rustix::io::Errno;

use super::error::{IoContext, LogError};
use super::files::{FileKind, segment_file_name};
use super::source::Source;
use logbus_model::plural;
use logbus_model::{Offset, TimestampMs};
use logbus_wire::batch::{BatchHeader, HEADER_LEN, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET, TimestampType};
use logbus_wire::legacy::LegacyMessage;

/// Read-ahead size for header lookups.
pub(crate) const LOOKUP_CHUNK: usize = 4 << 10;
/// Read-ahead size for full scans.
pub(crate) const SCAN_CHUNK: usize = 1 << 20;

/// A batch of magic 2, or a message of magic 0 or 1, in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Position of its first byte.
    pub position: u64,
    /// Total size in bytes.
    pub size: u64,
    /// 0, 1 or 2.
    pub magic: i8,
    /// First offset. For a compressed message of magic 0 or 1 it is the last offset, because the first is inside the
    /// wrapper.
    pub base_offset: Offset,
    /// Last offset.
    pub last_offset: Offset,
    /// Largest timestamp, or [`TimestampMs::NONE`] for magic 0.
    pub max_timestamp: TimestampMs,
    /// The header of a magic 2 batch.
    pub header: Option<BatchHeader>,
}

impl LogEntry {
    /// Parses the entry at `position` of a segment that has `remaining` bytes from there on. `head` has the first
    /// [`HEADER_LEN`] of them, or all.
    ///
    /// # Errors
    /// The reason why no entry starts there.
    #[inline]
    pub fn parse(head: &[u8], position: u64, remaining: u64) -> Result<LogEntry, String> {
        if remaining < LegacyMessage::MIN_SIZE as u64 {
            return Err(format!("incomplete header: only {}", plural(remaining, "byte")));
        }
        let length = i32::from_be_bytes([head[LENGTH_OFFSET], head[9], head[10], head[11]]);
        let offset =
            Offset(i64::from_be_bytes([head[0], head[1], head[2], head[3], head[4], head[5], head[6], head[7]]));
        let magic = head[MAGIC_OFFSET] as i8;
        let min_size = match magic {
            0 => LegacyMessage::MIN_SIZE,
            1 => LegacyMessage::MIN_SIZE + 8,
            2 => HEADER_LEN,
            _ => return Err(format!("unknown magic {magic}")),
        } as u64;
        let size = LOG_OVERHEAD as u64 + u64::try_from(length).unwrap_or(0);
        if length < 0 || size < min_size {
            return Err(format!("invalid length {length}"));
        }
        if size > remaining {
            return Err(format!("incomplete batch: only {remaining} of {size} bytes"));
        }
        Ok(if magic == 2 {
            let header = match BatchHeader::parse(head) {
                Ok(header) => header,
                Err(e) => return Err(e.to_string()),
            };
            if header.base_offset.0 < 0 || header.last_offset_delta < 0 {
                return Err("invalid offsets".to_owned());
            }
            LogEntry {
                position,
                size,
                magic,
                base_offset: header.base_offset,
                last_offset: header.last_offset(),
                max_timestamp: header.max_timestamp,
                header: Some(header),
            }
        } else {
            let max_timestamp = if magic == 1 {
                TimestampMs(i64::from_be_bytes([
                    head[18], head[19], head[20], head[21], head[22], head[23], head[24], head[25],
                ]))
            } else {
                TimestampMs::NONE
            };
            LogEntry { position, size, magic, base_offset: offset, last_offset: offset, max_timestamp, header: None }
        })
    }

    /// Returns whether the header's max timestamp is below that of the first record. If so, only the records have reliable
    /// timestamps. Leaders correct such headers, but earlier versions did not.
    pub(crate) fn has_bad_max_timestamp(&self) -> bool {
        self.header.is_some_and(|header| {
            // Compaction recomputes the max timestamp. It leaves the delete horizon in the base timestamp, or the
            // timestamp of a record that it may have removed.
            let is_compacted = header.delete_horizon().is_some() || header.record_count <= header.last_offset_delta;
            let is_create_time = header.timestamp_type() == TimestampType::CreateTime;
            is_create_time && !is_compacted && header.max_timestamp < header.base_timestamp
        })
    }

    /// Returns the position of the next entry.
    pub const fn end(&self) -> u64 {
        self.position + self.size
    }
}

/// The item at a scanner's position.
#[derive(Debug)]
pub(crate) enum Step {
    Entry(LogEntry),
    /// The exact end of the range.
    End,
    /// An incomplete or invalid entry, with the reason. The scan cannot continue past it.
    Torn(String),
}

/// The lazily built path of a scanned file. A fetch only needs the path to report an error.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LazyPath<'a> {
    Path(&'a Path),
    Segment { dir: &'a Path, base: Offset },
}

impl LazyPath<'_> {
    pub(crate) fn path(self) -> PathBuf {
        match self {
            LazyPath::Path(path) => path.to_owned(),
            LazyPath::Segment { dir, base } => dir.join(segment_file_name(base, FileKind::Log)),
        }
    }
}

impl<'a> From<&'a Path> for LazyPath<'a> {
    fn from(path: &'a Path) -> LazyPath<'a> {
        LazyPath::Path(path)
    }
}

impl<'a> From<&'a PathBuf> for LazyPath<'a> {
    fn from(path: &'a PathBuf) -> LazyPath<'a> {
        LazyPath::Path(path)
    }
}

/// Scans batch headers from a position. Bodies are skipped unless requested.
pub(crate) struct Scanner<'a> {
    file: &'a File,
    name: LazyPath<'a>,
    position: u64,
    end: u64,
    chunk: usize,
    source: Source,
    reads_only_headers: bool,
    buffer: Vec<u8>,
    buffer_at: u64,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(file: &'a File, name: impl Into<LazyPath<'a>>, from: u64, end: u64, chunk: usize) -> Scanner<'a> {
        Scanner {
            file,
            name: name.into(),
            position: from,
            end,
            chunk,
            source: Source::Disk,
            reads_only_headers: false,
            buffer: Vec::new(),
            buffer_at: from,
        }
    }

    /// Creates a scanner for a lookup. It reads ahead only after small batches, where the next headers are close.
    pub(crate) fn for_headers(file: &'a File, name: LazyPath<'a>, from: u64, end: u64, source: Source) -> Scanner<'a> {
        Scanner { source, reads_only_headers: true, ..Scanner::new(file, name, from, end, HEADER_LEN) }
    }

    /// Sets the source that the scanner may read from.
    pub(crate) fn with_source(self, source: Source) -> Scanner<'a> {
        Scanner { source, ..self }
    }

    /// Creates a scanner that continues where another was suspended.
    pub(crate) fn resume(
        file: &'a File,
        path: &'a Path,
        end: u64,
        chunk: usize,
        (position, buffer, buffer_at): (u64, Vec<u8>, u64),
    ) -> Scanner<'a> {
        Scanner { buffer, buffer_at, ..Scanner::new(file, path, position, end, chunk) }
    }

    /// Moves back to `position`, keeping the buffer.
    pub(crate) const fn rewind_to(&mut self, position: u64) {
        self.position = position;
    }

    /// Returns the state for [`Scanner::resume`].
    pub(crate) fn suspend(self) -> (u64, Vec<u8>, u64) {
        (self.position, self.buffer, self.buffer_at)
    }

    pub(crate) const fn position(&self) -> u64 {
        self.position
    }

    /// Returns `len` bytes at `at`, through the buffer. `len` must not exceed the chunk size or the file.
    pub(crate) fn bytes(&mut self, at: u64, len: usize) -> Result<&[u8], LogError> {
        let have = at >= self.buffer_at && at + len as u64 <= self.buffer_at + self.buffer.len() as u64;
        if !have {
            let want = (self.chunk as u64).min(self.end - at) as usize;
            self.buffer_at = at;
            if self.reads_only_headers || self.source == Source::PageCache {
                self.buffer.resize(want, 0);
                self.source.read(self.file, &mut self.buffer, at, || self.name.path())?;
            } else {
                fill(self.file, &mut self.buffer, want, at).map_err(|source| self.read_error(source))?;
            }
        }
        let from = (at - self.buffer_at) as usize;
        Ok(&self.buffer[from..from + len])
    }

    pub(crate) fn next(&mut self) -> Result<Step, LogError> {
        let position = self.position;
        let remaining = self.end - self.position;
        if remaining == 0 {
            return Ok(Step::End);
        }
        let head = self.bytes(position, remaining.min(HEADER_LEN as u64) as usize)?;
        let entry = match LogEntry::parse(head, position, remaining) {
            Ok(entry) => entry,
            Err(reason) => return Ok(Step::Torn(reason)),
        };
        self.position = entry.end();
        if self.reads_only_headers {
            self.chunk = if entry.size < LOOKUP_CHUNK as u64 { LOOKUP_CHUNK } else { HEADER_LEN };
        }
        Ok(Step::Entry(entry))
    }

    /// Returns the bytes of an entry. An entry larger than the chunk size is read into `large`.
    pub(crate) fn entry_bytes<'b>(
        &'b mut self,
        entry: &LogEntry,
        large: &'b mut Vec<u8>,
    ) -> Result<&'b [u8], LogError> {
        let size = entry.size as usize;
        if size <= self.chunk {
            return self.bytes(entry.position, size);
        }
        large.resize(size, 0);
        self.file.read_exact_at(large, entry.position).map_err(|source| self.read_error(source))?;
        Ok(large)
    }

    fn read_error(&self, source: io::Error) -> LogError {
        LogError::Io { action: "read", path: self.name.path(), source }
    }

    /// Returns the stored checksum and the attribute bits.
    pub(crate) fn crc_and_attributes(&mut self, entry: &LogEntry) -> Result<(u32, i16), LogError> {
        let crc_at = if entry.magic == 2 { 17 } else { 12 };
        let crc = self.bytes(entry.position + crc_at, 4)?;
        let crc = u32::from_be_bytes([crc[0], crc[1], crc[2], crc[3]]);
        let attributes = match entry.header {
            Some(header) => header.attributes.0,
            None => i16::from(self.bytes(entry.position + 17, 1)?[0]),
        };
        Ok((crc, attributes))
    }

    /// Returns whether the entry matches its checksum. Streams the data, because a corrupt length field may be up to 2
    /// GiB.
    pub(crate) fn checksum_matches(&mut self, entry: &LogEntry) -> Result<bool, LogError> {
        let (algorithm, from) = match entry.magic {
            2 => (crc_fast::CrcAlgorithm::Crc32Iscsi, 21),
            _ => (crc_fast::CrcAlgorithm::Crc32IsoHdlc, MAGIC_OFFSET as u64),
        };
        let (stored, _) = self.crc_and_attributes(entry)?;
        let mut digest = crc_fast::Digest::new(algorithm);
        let mut at = entry.position + from;
        while at < entry.end() {
            let len = (entry.end() - at).min(self.chunk as u64) as usize;
            // Use the buffered bytes first, so that a batch that spans the buffer's end is not read twice.
            let buffer_end = self.buffer_at + self.buffer.len() as u64;
            let len = if at >= self.buffer_at && at < buffer_end { len.min((buffer_end - at) as usize) } else { len };
            digest.update(self.bytes(at, len)?);
            at += len as u64;
        }
        Ok(digest.finalize() as u32 == stored)
    }
}

/// Reads `len` bytes of the file into the buffer, without zeroing it first.
fn fill(file: &File, buffer: &mut Vec<u8>, len: usize, at: u64) -> io::Result<()> {
    buffer.clear();
    buffer.reserve_exact(len);
    while buffer.len() < len {
        let from = at + buffer.len() as u64;
        match rustix::io::pread(file, spare_capacity(buffer), from) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) | Err(Errno::INTR) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    buffer.truncate(len);
    Ok(())
}

/// Reads a whole entry.
pub(crate) fn read_entry(file: &File, path: &Path, entry: &LogEntry) -> Result<Vec<u8>, LogError> {
    let mut bytes = vec![0; entry.size as usize];
    file.read_exact_at(&mut bytes, entry.position).at("read", path)?;
    Ok(bytes)
}
