//! The slow part of a compaction, which needs no lock: reads the log and writes the retained records.
//!
//! This module and `replace` depend on each other, because they are two halves of one compaction and share its file
//! names.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::batches::{Throttler, for_each_batch};
use super::offset_map::KeyOffsets;
use super::replace::Rewritten;
use super::retain::{BatchFilter, FilterResult, LastRecord, Scratch};
use super::transactions::Transactions;
use crate::abort_check::AbortCheck;
use crate::catch_up::MAX_REPLICA_WAIT_MS;
use crate::config::LogConfig;
use crate::error::{IoContext, LogError};
use crate::files::{FileKind, segment_file_name};
use crate::open_files::OPEN_FILES;
use crate::scan::{LogEntry, SCAN_CHUNK};
use crate::segment::Segment;
use crate::txn_index::{AbortedTxn, read_txn_index};
use crate::validity::undecodable;
use logbus_model::{Offset, ProducerId, TimestampMs};
use logbus_removal::{DeleteCause, delete_file};
use logbus_wire::batch::{BatchError, BatchHeader, ControlRecordType, RecordsIter, decompressed};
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
pub(super) struct SourceSegment {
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
    pub(super) truncations: u64,
    pub(super) first_dirty: Offset,
    pub(super) sources: Vec<SourceSegment>,
    /// The segments after the sources, which may have the markers of their transactions.
    pub(super) later: Vec<SourceSegment>,
    pub(super) txn_indexes: Vec<PathBuf>,
    pub(super) producers: HashMap<ProducerId, LastRecord>,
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

/// The outcome of rewriting a group of segments.
enum Progress {
    Done(Rewritten),
    /// A callback aborted the compaction.
    Aborted,
    /// The range that counts as compacted has a message of magic 0 or 1 at this offset.
    DirtyFrom(Offset),
}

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
    /// A message of magic 0 or 1 makes the log dirty from its offset on, so [`Compacted::end`] may be below the previous
    /// checkpoint. Releases up to 0.4 skipped such messages, and a later tombstone may be all that hides their values.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if a batch is corrupt, or [`LogError::Io`].
    pub fn run(
        &self,
        keys: &mut KeyOffsets,
        rules: &CompactionRules,
        now: TimestampMs,
        pace: Throttler<'_>,
        replace: &mut dyn FnMut(Rewritten) -> Result<bool, LogError>,
    ) -> Result<Option<Compacted>, LogError> {
        let aborted = self.read_aborted_txns()?;
        if !self.build_offset_map(keys, self.first_dirty, aborted.clone(), pace)? {
            return Ok(None);
        }
        let producers = &self.producers;
        let delete_retention_ms = rules.delete_retention_ms;
        let expired_up_to = now + -self.extra_retention_ms;
        let mut transactions = Transactions::new(aborted.clone());
        let mut stats = Compacted::default();
        let mut first_dirty = self.first_dirty;
        let mut next = 0;
        while let Some(group) = self.next_group(next, keys.end()) {
            let batch_filter = BatchFilter { keys, producers, now, expired_up_to, delete_retention_ms };
            let transactions_before = transactions.clone();
            match self.rewrite(group, first_dirty, &batch_filter, &mut transactions, pace)? {
                Progress::Aborted => return Ok(None),
                Progress::DirtyFrom(offset) => {
                    (first_dirty, transactions) = (offset, transactions_before);
                    if !self.build_offset_map(keys, first_dirty, aborted.clone(), pace)? {
                        return Ok(None);
                    }
                }
                Progress::Done(rewritten) => {
                    next += group.len();
                    stats.before += group.iter().map(|source| source.size).sum::<u64>();
                    stats.after += rewritten.size;
                    if !rewritten.is_unchanged() && !replace(rewritten)? {
                        return Ok(None);
                    }
                }
            }
        }
        Ok(Some(Compacted { end: keys.end(), keys: keys.len(), ..stats }))
    }

    fn read_aborted_txns(&self) -> Result<Vec<AbortedTxn>, LogError> {
        let mut all = Vec::new();
        for index in &self.txn_indexes {
            all.extend(read_txn_index(index)?);
        }
        Ok(all)
    }

    /// Builds the offset map of the dirty range, until the map is full. Returns `false` if `pace` aborted it.
    fn build_offset_map(
        &self,
        keys: &mut KeyOffsets,
        first_dirty: Offset,
        aborted: Vec<AbortedTxn>,
        pace: Throttler<'_>,
    ) -> Result<bool, LogError> {
        keys.reset(first_dirty);
        let first_dirty_index = self.sources.partition_point(|source| source.end <= first_dirty);
        let mut check = AbortCheck::new(&aborted);
        let mut transactions = Transactions::new(aborted);
        let mut body = Vec::new();
        let mut is_full = false;
        for source in &self.sources[first_dirty_index..] {
            let path = self.dir.join(segment_file_name(source.base, FileKind::Log));
            let completed = for_each_batch(&path, source, pace, &mut |entry, header, bytes| {
                if header.next_offset() > first_dirty {
                    check.on_batch(&path, header, bytes)?;
                    let unreadable = |error: BatchError| undecodable(&path, entry, &error);
                    let records = decompressed(header, bytes, &mut body, DEFAULT_DECOMPRESSED_LIMIT);
                    let mut records = RecordsIter::new(header, records.map_err(unreadable)?);
                    if header.is_control() {
                        if let Some(record) = records.next() {
                            let kind = record.and_then(|record| ControlRecordType::from_key(record.key));
                            transactions.on_control_batch(header, kind.map_err(unreadable)?);
                        }
                    } else if !transactions.is_aborted(header) {
                        for record in records {
                            let record = record.map_err(unreadable)?;
                            let key = record.key.filter(|_| record.offset >= first_dirty);
                            if key.is_some_and(|key| !keys.put(key, record.offset)) {
                                keys.advance_past_gap(record.offset);
                                is_full = true;
                                return Ok(false);
                            }
                        }
                    }
                }
                keys.advance_past_batch(entry.last_offset.next());
                Ok(true)
            })?;
            if is_full {
                break;
            }
            if !completed {
                return Ok(false);
            }
            keys.advance_past_gap(source.end);
        }
        self.check_open_transactions(check, keys.end(), pace)
    }

    /// Reads on from `from` to the markers of the transactions that are open there. Returns `false` if `pace` aborted it.
    fn check_open_transactions(
        &self,
        mut check: AbortCheck,
        from: Offset,
        pace: Throttler<'_>,
    ) -> Result<bool, LogError> {
        for source in self.sources.iter().chain(&self.later).filter(|source| source.end > from) {
            if !check.has_open() {
                break;
            }
            let path = self.dir.join(segment_file_name(source.base, FileKind::Log));
            let completed = for_each_batch(&path, source, pace, &mut |_, header, bytes| {
                if header.is_control() && header.base_offset >= from {
                    check.on_batch(&path, header, bytes)?;
                }
                Ok(check.has_open())
            })?;
            if !completed && check.has_open() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the segments from index `from` on that start below `end` and fit into one segment together.
    fn next_group(&self, from: usize, end: Offset) -> Option<&[SourceSegment]> {
        let entries = self.config.max_offset_entries().min(self.config.max_time_entries()) as u64;
        let max_bytes = self.config.segment_bytes.min(entries * u64::from(self.config.index_interval_bytes.max(1)));
        let sources = &self.sources[from..];
        let first = sources.first().filter(|first| first.base < end)?;
        let mut bytes = first.size;
        let fits = |source: &&SourceSegment| {
            bytes += source.size;
            source.base < end && bytes <= max_bytes && source.end - first.base <= i64::from(i32::MAX)
        };
        Some(&sources[..=sources[1..].iter().take_while(fits).count()])
    }

    fn rewrite(
        &self,
        sources: &[SourceSegment],
        first_dirty: Offset,
        batch_filter: &BatchFilter<'_>,
        transactions: &mut Transactions,
        pace: Throttler<'_>,
    ) -> Result<Progress, LogError> {
        let now = batch_filter.now;
        let mut out = CleanedSegmentWriter::create(self, sources[0].base, now)?;
        let mut scratch = Scratch::default();
        let mut modified = None;
        for source in sources {
            let path = self.dir.join(segment_file_name(source.base, FileKind::Log));
            modified = modified.max(fs::metadata(&path).and_then(|file| file.modified()).ok());
            let mut written = 0;
            let mut dirty_from = None;
            let completed = for_each_batch(&path, source, pace, &mut |entry, header, bytes| {
                let is_converted = entry.header.is_none();
                if is_converted && header.base_offset < first_dirty {
                    dirty_from = Some(header.base_offset);
                    return Ok(false);
                }
                let result = batch_filter
                    .filter_batch(header, bytes, transactions, &mut scratch)
                    .map_err(|error| undecodable(&path, entry, &error))?;
                out.is_changed |= is_converted;
                out.changes_markers |= result != FilterResult::Keep && header.is_control();
                match result {
                    FilterResult::Keep => written += out.push(entry, bytes)?,
                    FilterResult::Replace(batch) => {
                        out.is_changed = true;
                        written += out.push(entry, &batch)?;
                    }
                    FilterResult::Delete => out.is_changed = true,
                }
                Ok(true)
            })?;
            if let Some(offset) = dirty_from {
                return Ok(Progress::DirtyFrom(offset));
            }
            if !completed || !pace(written) {
                return Ok(Progress::Aborted);
            }
        }
        let is_changed = out.is_changed || sources.len() > 1;
        let aborted = transactions.take_retained_aborted();
        if !is_changed {
            return Ok(Progress::Done(out.unchanged(self, sources)));
        }
        out.finish(self, sources, &aborted, modified).map(Progress::Done)
    }
}

/// Writes a cleaned segment next to the segments that it will replace.
struct CleanedSegmentWriter {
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

impl CleanedSegmentWriter {
    fn create(compaction: &Compaction, base: Offset, now: TimestampMs) -> Result<CleanedSegmentWriter, LogError> {
        let path = cleaned_path(&compaction.dir, base, FileKind::Log);
        let file = OPEN_FILES.open_with_retry(|| File::create(&path)).at("create", &path)?;
        let mut segment = Segment::new(Arc::clone(&compaction.dir), base, 0, now);
        segment.reset_indexes(0, &compaction.config)?;
        Ok(CleanedSegmentWriter {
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
        // Small messages of magic 0 and 1 grow when they are converted.
        if self.position + batch.len() as u64 > i32::MAX as u64 {
            return Err(LogError::corrupt(&self.path, "the cleaned segment would exceed the maximum size of 2 GiB"));
        }
        let header = BatchHeader::parse(batch).ok();
        let max_timestamp = header.map_or(entry.max_timestamp, |header| header.max_timestamp);
        let size = batch.len() as u64;
        let entry = LogEntry { position: self.position, size, header, max_timestamp, ..*entry };
        self.segment.index_entry(&entry, self.interval);
        self.position += size;
        if self.buffer.len() + batch.len() > SCAN_CHUNK {
            self.flush_buffer()?;
        }
        self.buffer.extend_from_slice(batch);
        Ok(batch.len())
    }

    fn flush_buffer(&mut self) -> Result<(), LogError> {
        self.file.write_all(&self.buffer).at("write to", &self.path)?;
        self.buffer.clear();
        Ok(())
    }

    /// Syncs the segment under `.cleaned` names, which recovery does not load.
    fn finish(
        mut self,
        compaction: &Compaction,
        sources: &[SourceSegment],
        aborted: &[AbortedTxn],
        modified: Option<std::time::SystemTime>,
    ) -> Result<Rewritten, LogError> {
        self.flush_buffer()?;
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
            let path = cleaned_path(&self.dir, self.base, kind);
            let mut file = OPEN_FILES.open_with_retry(|| File::create(&path)).at("create", &path)?;
            kinds.push(kind);
            file.write_all(&content).at("write to", &path)?;
            file.sync_all().at("sync", &path)?;
        }
        // A swap counts as complete once no `.cleaned` file remains, so none may be lost.
        crate::files::sync_dir(&self.dir)?;
        self.is_done = true;
        Ok(self.to_rewritten(compaction, sources, kinds, has_aborted))
    }

    /// Discards the written file, because no record was removed.
    fn unchanged(self, compaction: &Compaction, sources: &[SourceSegment]) -> Rewritten {
        self.to_rewritten(compaction, sources, Vec::new(), false)
    }

    fn to_rewritten(
        &self,
        compaction: &Compaction,
        sources: &[SourceSegment],
        kinds: Vec<FileKind>,
        has_aborted: bool,
    ) -> Rewritten {
        Rewritten {
            dir: Arc::clone(&compaction.dir),
            truncations: compaction.truncations,
            sources: sources.to_vec(),
            size: self.position,
            kinds,
            has_aborted,
            changes_markers: self.changes_markers,
        }
    }
}

impl Drop for CleanedSegmentWriter {
    fn drop(&mut self) {
        if !self.is_done {
            // Recovery deletes any file that cannot be deleted now.
            FileKind::ALL
                .into_iter()
                .for_each(|kind| drop(delete_file(&cleaned_path(&self.dir, self.base, kind), DeleteCause::Abandoned)));
        }
    }
}

/// Returns the path of a segment file while a compaction is writing it.
pub(super) fn cleaned_path(dir: &Path, base: Offset, kind: FileKind) -> PathBuf {
    dir.join(format!("{}.cleaned", segment_file_name(base, kind)))
}
