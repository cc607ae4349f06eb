//! Verifies the indexes of a log against its batches and rebuilds them, while no broker has the log open. The `.log`
//! files are never modified: truncating a torn write is left to the broker.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::append::read_marker;
use super::config::LogConfig;
use super::error::{IoContext, LogError};
use super::files::{FileKind, parse_file_name, segment_file_name, write_atomically};
use super::index::{Entry, OffsetEntry, TimeEntry};
use super::open::list_file_names;
use super::producers::ProducerStates;
use super::scan::{LogEntry, SCAN_CHUNK, Scanner, Step, read_entry};
use super::segment::Segment;
use super::txn_index::{ABORTED_TXN_LEN, AbortedTxn};
use logbus_model::plural;
use logbus_model::{Offset, TimestampMs};

/// The result of verifying an index file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexState {
    /// Every entry is correct, and there are enough of them.
    Good,
    /// The file is required but does not exist.
    Missing,
    /// The entries are correct, but more than half of them are missing.
    Sparse,
    /// The index is invalid, for this reason.
    Wrong(String),
}

/// One index of a segment.
#[derive(Clone, Debug)]
pub struct IndexReport {
    /// The kind of index.
    pub kind: FileKind,
    /// The index file.
    pub path: PathBuf,
    /// Number of entries in the file.
    pub found: usize,
    /// Number of entries in the rebuilt index.
    pub made: usize,
    /// The result of the verification.
    pub state: IndexState,
    content: Vec<u8>,
}

impl IndexReport {
    /// Replaces the file with the index rebuilt from the batches.
    pub fn write(&self) -> Result<(), LogError> {
        write_atomically(&self.path, &self.content)
    }
}

/// A segment's indexes.
#[derive(Clone, Debug)]
pub struct SegmentIndexes {
    /// The segment's base offset.
    pub base: Offset,
    /// Size of its `.log` file.
    pub bytes: u64,
    /// The position of the first invalid batch and the reason, if any. The indexes end there too.
    pub torn: Option<(u64, String)>,
    /// Offset, time and transaction index.
    pub indexes: [IndexReport; 3],
}

/// Scans the whole log in `dir` and verifies each index. `interval` is `index.interval.bytes`. `progress` receives the
/// total number of bytes read.
///
/// # Errors
/// [`LogError`] if a file cannot be read.
pub fn check_indexes(
    dir: &Path,
    interval: u32,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<SegmentIndexes>, LogError> {
    let mut bases: Vec<Offset> = list_file_names(dir)?
        .iter()
        .filter_map(|name| parse_file_name(name))
        .filter_map(|(base, kind, suffix)| (kind == FileKind::Log && suffix.is_empty()).then_some(base))
        .collect();
    bases.sort_unstable();
    let shared: Arc<Path> = Arc::from(dir);
    // If older segments were deleted, transactions may already be open at the start of the log.
    let mut producers = bases.first().map_or(ProducerStates::default(), |&base| producers_before(dir, base));
    let mut before = 0;
    let mut found = Vec::with_capacity(bases.len());
    for base in bases {
        let read = check_segment(&shared, base, interval, &mut producers, &mut |at| progress(before + at))?;
        before += read.bytes;
        found.push(read);
    }
    Ok(found)
}

fn producers_before(dir: &Path, base: Offset) -> ProducerStates {
    let path = dir.join(segment_file_name(base, FileKind::Snapshot));
    let read =
        fs::read(path).ok().and_then(|bytes| ProducerStates::from_snapshot(&bytes, TimestampMs(0), i64::MAX).ok());
    read.unwrap_or_default()
}

fn check_segment(
    dir: &Arc<Path>,
    base: Offset,
    interval: u32,
    producers: &mut ProducerStates,
    progress: &mut dyn FnMut(u64),
) -> Result<SegmentIndexes, LogError> {
    let path = dir.join(segment_file_name(base, FileKind::Log));
    let file = File::open(&path).at("open", &path)?;
    let bytes = file.metadata().at("stat", &path)?.len();
    let mut segment = Segment::new(Arc::clone(dir), base, bytes, TimestampMs(0));
    segment.reset_indexes(0, &LogConfig::default())?;
    let mut offsets = IndexVerifier::<OffsetEntry>::read(segment.path(FileKind::OffsetIndex))?;
    let mut times = IndexVerifier::<TimeEntry>::read(segment.path(FileKind::TimeIndex))?;
    let mut aborted = Vec::new();
    let mut torn = None;
    let mut expected = base;
    let mut scanner = Scanner::new(&file, &path, 0, bytes, SCAN_CHUNK);
    loop {
        let at = scanner.position();
        let entry = match scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => break,
            Step::Torn(reason) => {
                torn = Some((at, reason));
                break;
            }
        };
        let is_early = entry.last_offset < expected || (entry.header.is_some() && entry.base_offset < expected);
        if is_early || !segment.can_hold(entry.last_offset) {
            torn = Some((at, format!("unexpected offset {} after {}", entry.base_offset, expected + -1)));
            break;
        }
        if !scanner.checksum_matches(&entry)? {
            torn = Some((at, "CRC mismatch".to_owned()));
            break;
        }
        progress(at);
        segment.index_entry(&entry, interval);
        offsets.verify_against(&entry, base);
        times.verify_against(&entry, base);
        aborted.extend(apply_batch(&file, &path, &entry, producers)?);
        expected = entry.last_offset.next();
    }
    let (rebuilt_offsets, rebuilt_times) = segment.scanned_indexes();
    Ok(SegmentIndexes {
        base,
        bytes,
        torn,
        indexes: [
            offsets.report(FileKind::OffsetIndex, rebuilt_offsets),
            times.report(FileKind::TimeIndex, rebuilt_times),
            check_txn_index(segment.path(FileKind::TxnIndex), &aborted)?,
        ],
    })
}

/// Applies a batch to the producer state. Returns the transaction that it aborts, if any.
fn apply_batch(
    file: &File,
    path: &Path,
    entry: &LogEntry,
    producers: &mut ProducerStates,
) -> Result<Option<AbortedTxn>, LogError> {
    let Some(header) = entry.header.filter(|header| header.has_producer_id()) else { return Ok(None) };
    if !header.is_control() || entry.size > 1 << 16 {
        producers.apply(&header);
        return Ok(None);
    }
    let bytes = read_entry(file, path, entry)?;
    let marker = read_marker(&header, &bytes).map_err(|e| LogError::corrupt(path, e.to_string()))?;
    let Some(txn) = marker.and_then(|marker| producers.apply_marker(&header, marker)) else { return Ok(None) };
    let aborted = txn.aborted.then(|| AbortedTxn {
        producer_id: txn.producer_id,
        first_offset: txn.first_offset,
        last_offset: txn.last_offset,
        last_stable_offset: producers.stable_offset_after(&txn),
    });
    producers.complete(&txn);
    Ok(aborted)
}

fn check_txn_index(path: PathBuf, aborted: &[AbortedTxn]) -> Result<IndexReport, LogError> {
    let content: Vec<u8> = aborted.iter().flat_map(AbortedTxn::encode).collect();
    let existing = read_if_exists(&path)?;
    let state = match &existing {
        None if content.is_empty() => IndexState::Good,
        None => IndexState::Missing,
        Some(bytes) if *bytes == content => IndexState::Good,
        Some(_) => IndexState::Wrong("it does not match the aborted transactions in the log".to_owned()),
    };
    let found = existing.map_or(0, |bytes| bytes.len() / ABORTED_TXN_LEN);
    Ok(IndexReport { kind: FileKind::TxnIndex, path, found, made: aborted.len(), state, content })
}

fn read_if_exists(path: &Path) -> Result<Option<Vec<u8>>, LogError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e).at("read", path),
    }
}

/// An index entry that can be verified against a batch.
trait VerifiableEntry: Entry + std::fmt::Debug {
    /// Returns whether the entry refers to an earlier batch, so that no later batch can match it.
    fn precedes(self, entry: &LogEntry, base: Offset) -> bool;
    /// Returns whether the entry refers to this batch.
    fn refers_to(self, entry: &LogEntry, base: Offset) -> bool;
}

impl VerifiableEntry for OffsetEntry {
    fn precedes(self, entry: &LogEntry, _: Offset) -> bool {
        u64::from(self.position) < entry.position
    }

    fn refers_to(self, entry: &LogEntry, base: Offset) -> bool {
        u64::from(self.position) == entry.position && base + i64::from(self.offset) == entry.last_offset
    }
}

impl VerifiableEntry for TimeEntry {
    fn precedes(self, entry: &LogEntry, base: Offset) -> bool {
        base + i64::from(self.offset) < entry.last_offset
    }

    fn refers_to(self, entry: &LogEntry, base: Offset) -> bool {
        // In a legacy wrapper message, the timestamps are in the inner messages.
        let same_time = entry.header.is_none() || entry.max_timestamp.0 == self.timestamp;
        base + i64::from(self.offset) == entry.last_offset && same_time
    }
}

/// Verifies the entries of an index file as the batches are scanned.
struct IndexVerifier<E> {
    path: PathBuf,
    exists: bool,
    entries: Vec<E>,
    verified: usize,
    error: Option<String>,
}

impl<E: VerifiableEntry> IndexVerifier<E> {
    fn read(path: PathBuf) -> Result<IndexVerifier<E>, LogError> {
        let existing = read_if_exists(&path)?;
        let bytes = existing.as_deref().unwrap_or_default();
        let mut entries: Vec<E> = Vec::new();
        let mut error = None;
        for (at, chunk) in bytes.chunks(E::LEN).enumerate() {
            // After a crash, a preallocated file ends in zeros.
            if at > 0 && bytes[at * E::LEN..].iter().all(|&byte| byte == 0) {
                break;
            }
            if chunk.len() < E::LEN {
                error = Some(format!("{} after the last complete entry", plural(chunk.len(), "byte")));
                break;
            }
            let entry = E::decode(chunk);
            if entries.last().is_some_and(|&last| !entry.follows(last)) {
                error = Some(format!("entry {at} is out of order"));
                break;
            }
            entries.push(entry);
        }
        let is_blank = !bytes.is_empty() && bytes.iter().all(|&byte| byte == 0);
        if is_blank {
            entries.clear();
        }
        Ok(IndexVerifier { path, exists: existing.is_some(), entries, verified: 0, error })
    }

    fn verify_against(&mut self, entry: &LogEntry, base: Offset) {
        while let Some(&index_entry) = self.entries.get(self.verified) {
            if index_entry.refers_to(entry, base) {
                self.verified += 1;
            } else if index_entry.precedes(entry, base) {
                let at = self.verified;
                self.error.get_or_insert_with(|| format!("entry {at} does not match any batch"));
                self.verified += 1;
            } else {
                return;
            }
        }
    }

    fn report(mut self, kind: FileKind, content: Vec<u8>) -> IndexReport {
        let (found, made) = (self.entries.len(), content.len() / E::LEN);
        if self.verified < found {
            let at = self.verified;
            self.error.get_or_insert_with(|| format!("entry {at} does not match any batch"));
        }
        let state = match self.error {
            Some(error) => IndexState::Wrong(error),
            None if !self.exists => IndexState::Missing,
            None if found * 2 < made => IndexState::Sparse,
            None => IndexState::Good,
        };
        IndexReport { kind, path: self.path, found, made, state, content }
    }
}
