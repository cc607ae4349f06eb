//! The [`Log`] type and its accessors.

use std::collections::VecDeque;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::catch_up::CatchUp;
use super::config::LogConfig;
use super::epochs::LeaderEpochs;
use super::error::{IoContext, LogError};
use super::files::{FileKind, parse_file_name};
use super::markers::Markers;
use super::open::list_file_names;
use super::producers::{ProducerEntry, ProducerStates};
use super::recent::RecentAppends;
use super::segment::Segment;
use super::unsynced::Changes;
use super::verify::Corruption;
use logbus_model::{LeaderEpoch, Offset, ProducerId, TimestampMs};

/// An append-only log in its own directory.
///
/// It has no internal lock, so the owner must lock it. Reads only need `&self`. Any disk error during a write fences
/// the log. It must then be reopened, which recovers the actual state from disk.
#[derive(Debug)]
pub struct Log {
    pub(super) dir: Arc<Path>,
    pub(super) config: Arc<LogConfig>,
    /// The segments, by ascending base offset. The last one is the active segment. Never empty.
    pub(super) segments: Vec<Segment>,
    pub(super) start: Offset,
    /// The offset below which records were deleted on purpose. It is below `start` in a log that was restarted.
    pub(super) deleted_to: Offset,
    pub(super) end: Offset,
    pub(super) recovery_point: Offset,
    /// Number of truncations so far.
    pub(super) truncations: u64,
    /// The lowest truncation offset since the last call to [`Log::take_truncation_offset`].
    pub(super) truncated_to: Option<Offset>,
    pub(super) producers: ProducerStates,
    /// Offset of the latest producer snapshot.
    pub(super) last_snapshot: Offset,
    /// The previous snapshot, which is unlinked but still open. See [`Log::take_unlinked`].
    pub(super) unlinked: Option<std::fs::File>,
    pub(super) epochs: LeaderEpochs,
    pub(super) last_flush: TimestampMs,
    pub(super) fence: Option<Arc<str>>,
    /// Files renamed for deletion, with the time at which to remove each.
    pub(super) retired: VecDeque<(TimestampMs, PathBuf)>,
    /// Whether the directory exists.
    pub(super) has_dir: bool,
    /// Bytes appended since the last checkpoint.
    pub(super) uncheckpointed: u64,
    /// Bytes appended since [`Log::take_appended`] last returned ranges.
    pub(super) unreported: u64,
    /// The offset up to which indexes and a producer snapshot have been written, though not necessarily synced.
    pub(super) written_offset: Offset,
    pub(super) recent: RecentAppends,
    /// The corruption found so far, if any.
    pub(super) corruption: Option<Box<Corruption>>,
    /// The offsets of an earlier run whose transactions have not been compared with the transaction indexes yet.
    pub(super) unverified_aborts: Vec<Range<Offset>>,
    /// Whether the indexes of a sealed segment are unwritten because the disk was full.
    pub(super) has_pending_indexes: bool,
    /// The former log end offset if all segments were lost, and it is above the current one.
    pub(super) lost_end: Offset,
    /// The content of `logbus-catch-up`.
    pub(super) catch_up: Option<CatchUp>,
    /// Whether the log may start below its first segment, in tiered storage.
    pub(super) is_tiered: bool,
    /// The offset up to which the segments of a tiered log are known to have a remote copy.
    pub(super) deletable_end: Offset,
    /// Whether a cleaner may leave gaps, which recovery must then distinguish from lost records.
    pub(super) is_compacted: bool,
    pub(super) markers: Markers,
    /// The creations and removals of segments and transaction indexes in the directory.
    pub(super) entries: Changes,
    /// The creation of the directory itself.
    pub(super) own_entry: Changes,
    pub(super) has_set_aside: bool,
    /// Whether a segment was closed since the last call of [`Log::take_has_rolled`].
    pub(super) has_rolled: bool,
}

impl Log {
    /// Returns the log's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the log's configuration.
    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// Replaces the configuration, effective from the next append.
    pub fn set_config(&mut self, config: Arc<LogConfig>) {
        self.config = config;
    }

    /// Returns the log start offset: the first offset that can be read.
    pub const fn start_offset(&self) -> Offset {
        self.start
    }

    /// Returns the entry for `log-start-offset-checkpoint`, or zero if the first segment implies it. The entry deletes
    /// what is below it, also from a directory that is put back, so a restart of the log at an offset does not raise it.
    pub fn start_offset_checkpoint(&self) -> Offset {
        if self.is_tiered || self.start > self.segments[0].base {
            self.start
        } else if self.deleted_to < self.start || self.has_unsynced_entries() {
            // A directory that is put back, or a power cut, could bring back a deleted segment.
            self.deleted_to.min(self.start)
        } else {
            Offset::ZERO
        }
    }

    /// Returns the log end offset: the next offset to be written.
    pub const fn end_offset(&self) -> Offset {
        self.end
    }

    /// Returns the former log end offset, if other files show it after the segments were lost. A leader must not append
    /// below it.
    pub const fn lost_end(&self) -> Offset {
        self.lost_end
    }

    /// Returns the recovery point. Everything below it is synced to disk.
    pub const fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// Creates the directory if it does not exist. Call this before writing any file to it. An append does so itself.
    pub fn ensure_dir(&mut self) -> Result<(), LogError> {
        if !self.has_dir {
            fs::create_dir_all(&self.dir).at("create", &self.dir)?;
            self.refuse_foreign_segments()?;
            self.has_dir = true;
            self.own_entry.add();
        }
        Ok(())
    }

    /// Fails if a directory with records has appeared in the place of a new log. Appends would overwrite them.
    fn refuse_foreign_segments(&self) -> Result<(), LogError> {
        let is_segment = |name: &String| matches!(parse_file_name(name), Some((_, FileKind::Log, _)));
        if list_file_names(&self.dir)?.iter().any(is_segment) {
            let reason = "it has segments that were not there when the broker started; restart the broker to load them";
            return Err(LogError::corrupt(&self.dir, reason));
        }
        Ok(())
    }

    /// Sets whether the topic is compacted.
    pub const fn set_compacted(&mut self, is_compacted: bool) {
        self.is_compacted = is_compacted;
    }

    /// Returns the number of bytes appended since the last checkpoint, which recovery after a kill would have to scan.
    pub const fn uncheckpointed_bytes(&self) -> u64 {
        self.uncheckpointed
    }

    /// Returns the offset of the last checkpoint. Indexes and a producer snapshot have been written up to it, though
    /// not necessarily synced.
    pub const fn written_offset(&self) -> Offset {
        self.written_offset
    }

    /// Returns the total size of all segments.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
    }

    /// Returns the number of segments, including the active one.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Returns the base offset of the active segment.
    pub fn active_base_offset(&self) -> Offset {
        self.active().base
    }

    /// Returns the base offset and size of every segment, in ascending order.
    pub fn segments(&self) -> impl Iterator<Item = (Offset, u64)> {
        self.segments.iter().map(|segment| (segment.base, segment.size))
    }

    /// Returns the error that fenced the log, if any.
    pub fn fence_cause(&self) -> Option<&str> {
        self.fence.as_deref()
    }

    /// Returns the latest leader epoch in the log.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// Returns the leader epoch in which the record at `offset` was written.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.at_offset(offset)
    }

    /// Returns every leader epoch with its start offset, in ascending order.
    pub fn leader_epochs(&self) -> &[(LeaderEpoch, Offset)] {
        self.epochs.entries()
    }

    /// Returns the largest epoch up to `epoch` and its end offset, or (-1, -1) if undefined (OffsetForLeaderEpoch).
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.epochs.end_offset_for(epoch, self.end)
    }

    /// Records that a leader epoch starts at `start`. The checkpoint file is written with the epoch's first append.
    pub fn assign_epoch_start(&mut self, epoch: LeaderEpoch, start: Offset) -> Result<(), LogError> {
        self.check_fence()?;
        self.epochs.assign_deferred(epoch, start);
        Ok(())
    }

    /// Returns the last stable offset for a high watermark, which is the limit for `read_committed` consumers. A
    /// transaction that began below the log start offset holds it at the log start offset.
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let first_unstable = self.producers.first_unstable_offset(high_watermark);
        first_unstable.map_or(high_watermark, |first| first.max(self.start).min(high_watermark))
    }

    /// Drops the completed transactions below the new high watermark.
    pub fn on_high_watermark(&mut self, high_watermark: Offset) {
        self.producers.on_high_watermark(high_watermark);
    }

    /// Returns every producer that has state in this log.
    pub fn producers(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        self.producers.iter()
    }

    /// Returns the producer state.
    pub const fn producer_states(&self) -> &ProducerStates {
        &self.producers
    }

    /// Expires idle producers. Returns how many were removed.
    pub fn expire_producers(&mut self, now: TimestampMs) -> usize {
        self.producers.expire(now, self.config.producer_id_expiration_ms)
    }

    pub(super) fn active(&self) -> &Segment {
        self.segments.last().expect("a log always has an active segment")
    }

    pub(super) fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log always has an active segment")
    }

    pub(super) fn check_fence(&self) -> Result<(), LogError> {
        match &self.fence {
            None => Ok(()),
            Some(cause) => Err(LogError::Fenced { path: self.dir.to_path_buf(), cause: Arc::clone(cause) }),
        }
    }

    /// Fences the log because its directory is about to be removed. Another log may then reuse the name.
    pub fn retire(&mut self) {
        self.fence = Some("the partition was removed from this broker".into());
        // An open file would keep its blocks after the deletion.
        self.segments.iter().for_each(Segment::release);
    }

    /// Fences the log on an error, unless it is already fenced.
    pub(super) fn fence_on_error<T>(&mut self, result: Result<T, LogError>) -> Result<T, LogError> {
        if let Err(error) = &result
            && self.fence.is_none()
        {
            self.fence = Some(error.to_string().into());
        }
        result
    }

    /// Like [`Log::fence_on_error`], except for a disk-full error, which changes nothing and can be retried.
    pub(super) fn fence_unless_disk_full<T>(&mut self, result: Result<T, LogError>) -> Result<T, LogError> {
        match result {
            Err(error) if error.is_full() => Err(error),
            result => self.fence_on_error(result),
        }
    }

    /// Preallocates `bytes` more for the active segment, so that other writers cannot use up the space.
    ///
    /// # Errors
    /// [`LogError`] if its file cannot be opened.
    pub fn preallocate(&mut self, bytes: u64) -> Result<(), LogError> {
        self.active_mut().preallocate(bytes)
    }

    /// Writes the indexes that had to stay in memory because the disk was full.
    pub(super) fn write_pending_indexes(&mut self) -> Result<(), LogError> {
        if self.has_pending_indexes {
            let active = self.segments.len() - 1;
            self.segments[..active].iter_mut().try_for_each(Segment::seal)?;
            self.segments.iter_mut().try_for_each(Segment::write_pending_aborted)?;
            self.has_pending_indexes = false;
            self.entries.add();
        }
        Ok(())
    }

    /// Closes the files of all segments except the active one.
    pub fn release_closed(&self) {
        let active = self.segments.len() - 1;
        self.segments[..active].iter().for_each(Segment::release);
    }

    /// Closes the files and frees the indexes that no reader or writer is using. The indexes are written first, so that
    /// later reads can use them. This is cheap if the log is already idle.
    ///
    /// # Errors
    /// [`LogError`] if an index cannot be written. The log is then fenced.
    pub fn release_idle(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        let sealed = self.write_pending_indexes().and_then(|()| self.active_mut().seal());
        self.fence_unless_disk_full(sealed)?;
        self.segments.iter().for_each(Segment::release);
        self.unlinked = None;
        Ok(())
    }
}
