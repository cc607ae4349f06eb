//! A reader for a file of record batches: a `.log` segment of any magic, or a snapshot of the metadata log.

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::error::{IoContext, LogError};
use crate::scan::{LogEntry, SCAN_CHUNK, Scanner, Step, read_entry};
use logbus_wire::batch::{BatchError, BatchHeader, HEADER_LEN, RecordsIter, TimestampType};
use logbus_wire::compression::{self, Codec};
use logbus_wire::legacy::{LegacyMessage, LegacyRecord};

/// Reads one file of batches from its start.
#[derive(Debug)]
pub struct SegmentReader {
    file: File,
    path: PathBuf,
    size: u64,
    state: ScannerState,
}

/// The state of a [`Scanner`] between steps. A scanner borrows the file, so each step creates a new one.
#[derive(Debug, Default)]
struct ScannerState {
    position: u64,
    buffer: Vec<u8>,
    buffer_at: u64,
}

/// The item at the reader's position.
#[derive(Debug)]
pub enum SegmentStep {
    /// A batch, or a message of magic 0 or 1.
    Batch(BatchInfo),
    /// Trailing bytes that are not a valid batch. The reader is at the end of the file afterwards.
    Torn {
        /// Position of the first such byte.
        position: u64,
        /// Number of bytes from there to the end of the file.
        bytes: u64,
        /// The reason why they are not a batch.
        reason: String,
    },
    /// The end of the file.
    End,
}

/// A batch as its header describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchInfo {
    /// Position, size, offsets and header.
    pub entry: LogEntry,
    /// The stored checksum.
    pub crc: u32,
    /// Whether the checksum matches.
    pub is_valid: bool,
    /// The codec, or `None` if the codec bits are invalid.
    pub codec: Option<Codec>,
    /// The timestamp type.
    pub timestamp_type: TimestampType,
}

/// A batch with its records decompressed.
#[derive(Debug)]
pub enum LoadedBatch {
    /// Magic 2.
    Records {
        /// The header.
        header: BatchHeader,
        /// The decompressed body.
        body: Vec<u8>,
    },
    /// Magic 0 or 1: the message, or those in the wrapper.
    Legacy(Vec<LegacyRecord>),
}

impl LoadedBatch {
    /// Returns the records of a magic 2 batch, or `None` for older formats.
    pub fn records(&self) -> Option<RecordsIter<'_>> {
        match self {
            LoadedBatch::Records { header, body } => Some(RecordsIter::new(header, body)),
            LoadedBatch::Legacy(_) => None,
        }
    }
}

impl SegmentReader {
    /// Opens a file.
    pub fn open(path: &Path) -> Result<SegmentReader, LogError> {
        let file = File::open(path).at("open", path)?;
        let size = file.metadata().at("stat", path)?.len();
        Ok(SegmentReader { file, path: path.to_owned(), size, state: ScannerState::default() })
    }

    /// Reads the next batch and verifies its checksum.
    pub fn next_batch(&mut self) -> Result<SegmentStep, LogError> {
        let state = std::mem::take(&mut self.state);
        let mut scanner = Scanner::resume(
            &self.file,
            &self.path,
            self.size,
            SCAN_CHUNK,
            (state.position, state.buffer, state.buffer_at),
        );
        let step = scanner.next().and_then(|step| match step {
            Step::Entry(entry) => {
                let is_valid = scanner.checksum_matches(&entry)?;
                let (crc, attributes) = scanner.crc_and_attributes(&entry)?;
                let codec = Codec::from_id(attributes & 0x07);
                let timestamp_type = if entry.magic > 0 && attributes & 0x08 != 0 {
                    TimestampType::LogAppendTime
                } else {
                    TimestampType::CreateTime
                };
                Ok(SegmentStep::Batch(BatchInfo { entry, crc, is_valid, codec, timestamp_type }))
            }
            Step::End => Ok(SegmentStep::End),
            Step::Torn(reason) => {
                let position = scanner.position();
                Ok(SegmentStep::Torn { position, bytes: self.size - position, reason })
            }
        });
        let (position, buffer, buffer_at) = scanner.suspend();
        let position = if matches!(step, Ok(SegmentStep::Torn { .. })) { self.size } else { position };
        self.state = ScannerState { position, buffer, buffer_at };
        step
    }

    /// Reads the records of a batch, decompressing at most `limit` bytes.
    ///
    /// # Errors
    /// The outer error is an I/O error. The inner error means that the batch is invalid.
    pub fn load(&self, batch: &BatchInfo, limit: usize) -> Result<Result<LoadedBatch, BatchError>, LogError> {
        let bytes = read_entry(&self.file, &self.path, &batch.entry)?;
        Ok(match batch.entry.header {
            Some(header) => load_records(header, bytes, limit),
            None => LegacyMessage::parse(&bytes).and_then(|m| m.records(limit)).map(LoadedBatch::Legacy),
        })
    }
}

fn load_records(header: BatchHeader, mut bytes: Vec<u8>, limit: usize) -> Result<LoadedBatch, BatchError> {
    let body = match header.codec()? {
        Codec::None => bytes.split_off(HEADER_LEN),
        codec => {
            let mut body = Vec::new();
            compression::decompress(codec, &bytes[HEADER_LEN..], limit, &mut body)?;
            body
        }
    };
    Ok(LoadedBatch::Records { header, body })
}
