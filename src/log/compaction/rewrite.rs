//! The slow part of a compaction, which needs no lock: reads the log and writes the retained records.
//!
//! This module and `replace` depend on each other, because they are two halves of one compaction and share its file
//! names.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::keys::KeyOffsets;
use super::replace::Rewritten;
use super::retain::{LastOf, Left, Retention, Scratch};
use super::transactions::Transactions;
use crate::catch_up::MAX_REPLICA_WAIT_MS;
use crate::config::LogConfig;
use crate::error::{IoContext, LogError};
use crate::files::{FileKind, segment_file_name};
use crate::open_files::OPEN_FILES;
use crate::scan::{LogEntry, SCAN_CHUNK, Scanner, Step};
use crate::segment::Segment;
use crate::txn_index::{AbortedTxn, read_txn_index};
use logbus_model::{Offset, ProducerId, TimestampMs};
use logbus_wire::batch::{BatchHeader, ControlRecordType, RecordsIter, compute_crc, decompressed};
use logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT;

/// The compaction configs of a topic.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionRules {
    /// `min.cleanable.dirty.ratio`.
    pub min_dirty_ratio: f64,
    /// `min.compaction.lag.ms`.
    pub min_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_lag_ms: i64,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
}

/// A segment to be cleaned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) base: Offset,
    /// Base offset of the next segment.
    pub(super) end: Offset,
    pub(super) size: u64,
}

/// A compaction of one log, based on the log's state when the compaction started.
#[derive(Debug)]
pub struct Compaction {
    pub(super) dir: Arc<Path>,
    pub(super) config: Arc<LogConfig>,
    pub(super) cuts: u64,
    pub(super) first_dirty: Offset,
    pub(super) sources: Vec<Source>,
    pub(super) txn_indexes: Vec<PathBuf>,
    pub(super) producers: HashMap<ProducerId, LastOf>,
    /// How long tombstones and markers are kept beyond their delete horizon.
    pub(super) extra_retention_ms: i64,
}

/// The result of a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compacted {
    /// The new cleaner checkpoint: everything below it is compacted.
    pub end: Offset,
    /// Number of keys in the dirty range.
    pub keys: usize,
    /// Size of the segments before cleaning.
    pub before: u64,
    /// Size of the segments after cleaning.
    pub after: u64,
}

/// A callback that receives the size of each chunk read or written, and returns whether to continue.
type Pace<'a> = &'a mut dyn FnMut(usize) -> bool;

/// A callback that receives each batch of a segment, and returns whether to continue.
type Visit<'a> = &'a mut dyn FnMut(&LogEntry, &[u8]) -> Result<bool, LogError>;

impl Compaction {
    /// Keeps tombstones and transaction markers for [`MAX_REPLICA_WAIT_MS`] beyond their delete horizon, for a replica that
    /// may not have them yet.
    pub const fn wait_for_replicas(&mut self) {
        self.extra_retention_ms = MAX_REPLICA_WAIT_MS;
    }

    /// Cleans the log, calling `replace` with the result for each group of segments.
    ///
    /// Returns `None` if `pace` or `replace` aborts the compaction by returning `false`. Groups that were already
    /// replaced stay replaced.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if a batch is corrupt, or [`LogError::Io`].
    pub fn run(
        &self,
        keys: &mut KeyOffsets,
        rules: &CompactionRules,
        now: TimestampMs,
        pace: Pace<'_>,
        replace: &mut dyn FnMut(Rewritten) -> Result<bool, LogError>,
    ) -> Result<Option<Compacted>, LogError> {
        let aborted = self.aborted()?;
        if !self.learn(keys, aborted.clone(), pace)? {
            return Ok(None);
        }
        let (producers, delete_retention_ms) = (&self.producers, rules.delete_retention_ms);
        let expired_up_to = now + -self.extra_retention_ms;
        let retention = Retention { keys, producers, now, expired_up_to, delete_retention_ms };
        let mut transactions = Transactions::new(aborted);
        let mut done = Compacted { end: keys.end(), keys: keys.len(), ..Compacted::default() };
        for group in self.groups(keys.end()) {
            let before: u64 = self.sources[group.clone()].iter().map(|source| source.size).sum();
            let Some(rewritten) = self.rewrite(&self.sources[group], &retention, &mut transactions, now, pace)? else {
                return Ok(None);
            };
            done.before += before;
            done.after += rewritten.size;
            if !rewritten.is_as_before() && !replace(rewritten)? {
                return Ok(None);
            }
        }
        Ok(Some(done))
    }

    fn aborted(&self) -> Result<Vec<AbortedTxn>, LogError> {
        let mut all = Vec::new();
        for index in &self.txn_indexes {
            all.extend(read_txn_index(index)?);
        }
        Ok(all)
    }

    /// Builds the offset map of the dirty range, until the map is full. Returns `false` if `pace` aborted it.
    fn learn(&self, keys: &mut KeyOffsets, aborted: Vec<AbortedTxn>, pace: Pace<'_>) -> Result<bool, LogError> {
        keys.begin(self.first_dirty);
        let new = self.sources.partition_point(|source| source.end <= self.first_dirty);
        let mut transactions = Transactions::new(aborted);
        let mut body = Vec::new();
        let mut is_full = false;
        for source in &self.sources[new..] {
            let path = self.dir.join(segment_file_name(source.base, FileKind::Log));
            let went_on = each_batch(&path, source, pace, &mut |entry, bytes| {
                if let Some(header) = entry.header.filter(|header| header.next_offset() > self.first_dirty) {
                    let unreadable = |error: logbus_wire::batch::BatchError| damaged(&path, entry, &error.to_string());
                    let records = decompressed(&header, bytes, &mut body, DEFAULT_DECOMPRESSED_LIMIT);
                    let mut records = RecordsIter::new(&header, records.map_err(unreadable)?);
                    if header.is_control() {
                        if let Some(record) = records.next() {
                            let kind = record.and_then(|record| ControlRecordType::from_key(record.key));
                            transactions.ends_nothing(&header, kind.map_err(unreadable)?);
                        }
                    } else if !transactions.is_aborted(&header) {
                        for record in records {
                            let record = record.map_err(unreadable)?;
                            let key = record.key.filter(|_| record.offset >= self.first_dirty);
                            if key.is_some_and(|key| !keys.put(key, record.offset)) {
                                keys.reached_gap(record.offset);
                                is_full = true;
                                return Ok(false);
                            }
                        }
                    }
                }
                keys.reached(entry.last_offset.next());
                Ok(true)
            })?;
            if is_full {
                return Ok(true);
            }
            if !went_on {
                return Ok(false);
            }
            keys.reached_gap(source.end);
        }
        Ok(true)
    }

    /// Groups the segments below `end` so that each group fits into one segment.
    fn groups(&self, end: Offset) -> Vec<Range<usize>> {
        let entries = self.config.max_offset_entries().min(self.config.max_time_entries()) as u64;
        let most = self.config.segment_bytes.min(entries * u64::from(self.config.index_interval_bytes.max(1)));
        let mut groups: Vec<Range<usize>> = Vec::new();
        let mut bytes = 0;
        for (i, source) in self.sources.iter().enumerate().take_while(|(_, source)| source.base < end) {
            match groups.last_mut() {
                Some(group)
                    if bytes + source.size <= most
                        && source.end - self.sources[group.start].base <= i64::from(i32::MAX) =>
                {
                    group.end = i + 1;
                    bytes += source.size;
                }
                _ => {
                    groups.push(i..i + 1);
                    bytes = source.size;
                }
            }
        }
        groups
    }

    fn rewrite(
        &self,
        sources: &[Source],
        retention: &Retention<'_>,
        transactions: &mut Transactions,
        now: TimestampMs,
        pace: Pace<'_>,
    ) -> Result<Option<Rewritten>, LogError> {
        let mut out = Output::create(self, sources[0].base, now)?;
        let mut scratch = Scratch::default();
        let mut modified = None;
        for source in sources {
            let path = self.dir.join(segment_file_name(source.base, FileKind::Log));
            modified = modified.max(fs::metadata(&path).and_then(|file| file.modified()).ok());
            let mut written = 0;
            let went_on = each_batch(&path, source, pace, &mut |entry, bytes| {
                // Messages older than magic 2 are kept unchanged. Kafka rewrites them, but logbus cannot write that
                // format.
                let left = match &entry.header {
                    None => Left::All,
                    Some(header) => retention
                        .judge(header, bytes, transactions, &mut scratch)
                        .map_err(|error| damaged(&path, entry, &error.to_string()))?,
                };
                out.changes_markers |= left != Left::All && entry.header.is_some_and(|header| header.is_control());
                match left {
                    Left::All => written += out.push(entry, bytes)?,
                    Left::Some(batch) => {
                        out.is_changed = true;
                        written += out.push(entry, &batch)?;
                    }
                    Left::Nothing => out.is_changed = true,
                }
                Ok(true)
            })?;
            if !went_on || !pace(written) {
                return Ok(None);
            }
        }
        let is_changed = out.is_changed || sources.len() > 1;
        let aborted = transactions.take_left();
        if !is_changed {
            return Ok(Some(out.unchanged(self, sources)));
        }
        out.finish(self, sources, &aborted, modified).map(Some)
    }
}

/// Verifies the CRC of each batch of a segment and passes the batch to `visit`. Returns `false` if `pace` or `visit`
/// stopped early.
fn each_batch(path: &Path, source: &Source, pace: Pace<'_>, visit: Visit<'_>) -> Result<bool, LogError> {
    if source.size == 0 {
        return Ok(true);
    }
    let file = OPEN_FILES.with_room(|| File::open(path)).at("open", path)?;
    let mut scanner = Scanner::new(&file, path, 0, source.size, SCAN_CHUNK.min(source.size as usize));
    let (mut large, mut told) = (Vec::new(), 0);
    loop {
        let entry = match scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => return Ok(true),
            Step::Torn(reason) => {
                return Err(LogError::corrupt(
                    path,
                    format!("no valid batch at position {}: {reason}", scanner.position()),
                ));
            }
        };
        if entry.end() - told >= SCAN_CHUNK as u64 || entry.end() == source.size {
            if !pace((entry.end() - told) as usize) {
                return Ok(false);
            }
            told = entry.end();
        }
        let bytes = scanner.whole(&entry, &mut large)?;
        if entry.header.is_some_and(|header| compute_crc(bytes) != header.crc) {
            return Err(damaged(path, &entry, "CRC mismatch"));
        }
        if !visit(&entry, bytes)? {
            return Ok(false);
        }
    }
}

fn damaged(path: &Path, entry: &LogEntry, reason: &str) -> LogError {
    let (position, offset) = (entry.position, entry.base_offset);
    LogError::corrupt(path, format!("invalid batch at position {position}, offset {offset}: {reason}"))
}

/// Writes a cleaned segment next to the segments that it will replace.
struct Output {
    dir: Arc<Path>,
    base: Offset,
    /// Holds the indexes while they are built.
    segment: Segment,
    file: File,
    path: PathBuf,
    interval: u32,
    buffer: Vec<u8>,
    /// Position of the next batch.
    position: u64,
    is_changed: bool,
    changes_markers: bool,
    is_done: bool,
}

impl Output {
    fn create(compaction: &Compaction, base: Offset, now: TimestampMs) -> Result<Output, LogError> {
        let path = cleaned(&compaction.dir, base, FileKind::Log);
        let file = OPEN_FILES.with_room(|| File::create(&path)).at("create", &path)?;
        let mut segment = Segment::new(Arc::clone(&compaction.dir), base, 0, now);
        segment.reset_indexes(0, &compaction.config)?;
        Ok(Output {
            dir: Arc::clone(&compaction.dir),
            base,
            segment,
            file,
            path,
            interval: compaction.config.index_interval_bytes,
            buffer: Vec::with_capacity(SCAN_CHUNK),
            position: 0,
            is_changed: false,
            changes_markers: false,
            is_done: false,
        })
    }

    /// Appends `batch`, which is all or part of `entry`. Returns its size.
    fn push(&mut self, entry: &LogEntry, batch: &[u8]) -> Result<usize, LogError> {
        let header = entry.header.and_then(|_| BatchHeader::parse(batch).ok());
        let max_timestamp = header.map_or(entry.max_timestamp, |header| header.max_timestamp);
        let size = batch.len() as u64;
        let entry = LogEntry { position: self.position, size, header, max_timestamp, ..*entry };
        self.segment.note(&entry, self.interval);
        self.position += size;
        if self.buffer.len() + batch.len() > SCAN_CHUNK {
            self.write_out()?;
        }
        self.buffer.extend_from_slice(batch);
        Ok(batch.len())
    }

    fn write_out(&mut self) -> Result<(), LogError> {
        self.file.write_all(&self.buffer).at("write to", &self.path)?;
        self.buffer.clear();
        Ok(())
    }

    /// Syncs the segment under `.cleaned` names, which recovery does not load.
    fn finish(
        mut self,
        compaction: &Compaction,
        sources: &[Source],
        aborted: &[AbortedTxn],
        modified: Option<std::time::SystemTime>,
    ) -> Result<Rewritten, LogError> {
        self.write_out()?;
        if let Some(modified) = modified {
            // If records have no timestamps, retention uses the file's modification time.
            self.file.set_modified(modified).at("set the modification time of", &self.path)?;
        }
        self.file.sync_all().at("sync", &self.path)?;
        let (offsets, times) = self.segment.scanned_indexes();
        let aborted: Vec<u8> = aborted.iter().flat_map(AbortedTxn::encode).collect();
        let has_aborted = !aborted.is_empty();
        let mut kinds = vec![FileKind::Log];
        for (kind, content) in
            [(FileKind::OffsetIndex, offsets), (FileKind::TimeIndex, times), (FileKind::TxnIndex, aborted)]
        {
            if kind == FileKind::TxnIndex && !has_aborted {
                continue;
            }
            let path = cleaned(&self.dir, self.base, kind);
            let mut file = OPEN_FILES.with_room(|| File::create(&path)).at("create", &path)?;
            kinds.push(kind);
            file.write_all(&content).at("write to", &path)?;
            file.sync_all().at("sync", &path)?;
        }
        self.is_done = true;
        Ok(self.told(compaction, sources, kinds, has_aborted))
    }

    /// Discards the written file, because no record was removed.
    fn unchanged(self, compaction: &Compaction, sources: &[Source]) -> Rewritten {
        self.told(compaction, sources, Vec::new(), false)
    }

    fn told(&self, compaction: &Compaction, sources: &[Source], kinds: Vec<FileKind>, has_aborted: bool) -> Rewritten {
        Rewritten {
            dir: Arc::clone(&compaction.dir),
            cuts: compaction.cuts,
            sources: sources.to_vec(),
            size: self.position,
            kinds,
            has_aborted,
            changes_markers: self.changes_markers,
        }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if !self.is_done {
            // Recovery deletes any file that cannot be deleted now.
            FileKind::ALL.into_iter().for_each(|kind| drop(fs::remove_file(cleaned(&self.dir, self.base, kind))));
        }
    }
}

/// Returns the path of a segment file while a compaction is writing it.
pub(super) fn cleaned(dir: &Path, base: Offset, kind: FileKind) -> PathBuf {
    dir.join(format!("{}.cleaned", segment_file_name(base, kind)))
}
