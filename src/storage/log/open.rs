//! Opens a log, and repairs and reports any inconsistency left by an unclean shutdown.

mod epochs;
mod holes;
mod listing;
mod producers;
mod scan;
mod segments;
mod swaps;
mod trust;

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use self::epochs::load_epochs;
use self::listing::list;
pub(super) use self::listing::list_file_names;
use self::swaps::finish_swaps;
pub use self::trust::TopicTraits;
use self::trust::Trust;
use super::catch_up::{CATCH_UP_FILE, CatchUp};
use super::config::LogConfig;
use super::epochs::LeaderEpochs;
use super::error::{IoContext, LogError, ignore_disk_full};
use super::files::{FileKind, sync_dir};
use super::handle::Log;
use super::markers::{Marker, Markers};
use super::producers::ProducerStates;
use super::recent::RecentAppends;
use super::segment::{Disposal, Segment};
use super::unsynced::Changes;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_removal::set_aside::TAIL_PREFIX;
use logbus_removal::{DeleteCause, delete_file};

/// The inputs to log recovery, mostly from the checkpoint files of the log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct RecoverySpec {
    /// The offset below which everything was synced, from `recovery-point-offset-checkpoint`. 0 if the log is not
    /// listed.
    pub recovery_point: Offset,
    /// The offset from `log-start-offset-checkpoint`. 0 if the log is not listed.
    pub log_start_offset: Offset,
    /// The offset of the last [`Log::checkpoint_unsynced`] since the system booted, or 0 if unknown. The data, indexes
    /// and producer snapshot below it are in the page cache, even if they were not synced.
    pub written: Offset,
    /// The offset from `replication-offset-checkpoint`, or 0 if the log is not listed. It shows where the log ended if
    /// all segments are lost.
    pub high_watermark: Offset,
    /// Whether the last shutdown was clean, in which case nothing needs to be verified.
    pub clean_shutdown: bool,
    /// Whether to truncate only torn writes. If valid batches follow an invalid one, opening then fails, because they
    /// were acknowledged and may have no other copy.
    pub only_torn: bool,
}

impl RecoverySpec {
    /// Returns the offset below which no scan is needed.
    fn trusted(&self) -> Offset {
        self.recovery_point.max(self.written)
    }
}

/// The result of log recovery.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct RecoveryReport {
    /// A description of each problem found and its repair, in order. Empty if the log was healthy.
    pub notes: Vec<String>,
    /// Number of bytes whose checksums were verified.
    pub scanned_bytes: u64,
    /// Number of bytes removed from the log, from the first invalid or missing batch on.
    pub truncated_bytes: u64,
}

impl RecoveryReport {
    fn note(&mut self, note: impl Into<String>) {
        self.notes.push(note.into());
    }
}

impl Log {
    /// Opens the log in `dir`, creating the directory if needed. No segment file is created before the first append.
    ///
    /// # Errors
    /// [`LogError`] on an I/O error, or on corruption that cannot be repaired from the batches.
    pub fn open(
        dir: &Path,
        config: Arc<LogConfig>,
        spec: RecoverySpec,
        now: TimestampMs,
    ) -> Result<(Log, RecoveryReport), LogError> {
        Log::open_tiered(dir, config, spec, false, now)
    }

    /// Like [`Log::open`]. If `is_tiered` is set, the log keeps a start offset and leader epochs below its first segment.
    ///
    /// # Errors
    /// As for [`Log::open`].
    pub(crate) fn open_tiered(
        dir: &Path,
        config: Arc<LogConfig>,
        spec: RecoverySpec,
        is_tiered: bool,
        now: TimestampMs,
    ) -> Result<(Log, RecoveryReport), LogError> {
        Log::open_of_topic(dir, config, spec, TopicTraits { is_replica: false, is_tiered, compacted_to: None }, now)
    }

    /// Like [`Log::open`], with what is known about the topic.
    ///
    /// # Errors
    /// As for [`Log::open`].
    pub fn open_of_topic(
        dir: &Path,
        config: Arc<LogConfig>,
        spec: RecoverySpec,
        topic: TopicTraits,
        now: TimestampMs,
    ) -> Result<(Log, RecoveryReport), LogError> {
        fs::create_dir_all(dir).at("create", dir)?;
        let dir: Arc<Path> = Arc::from(dir);
        let mut report = RecoveryReport::default();
        let mut found = list_file_names(&dir)?;
        // Until the first leader epoch has advanced, only a retired segment shows that the log's start moved by order.
        let retired = found.iter().position(|name| name.ends_with(".log.deleted")).map(|i| dir.join(found.remove(i)));
        if finish_swaps(&dir, &found, &mut report)? {
            found = list_file_names(&dir)?;
        }
        let catch_up = if found.iter().any(|name| name == CATCH_UP_FILE) { CatchUp::read(&dir)? } else { None };
        let markers = Markers::among(&found);
        if !spec.clean_shutdown && !markers.is_empty() {
            // The last run may have been killed before it synced a marker on which this one relies.
            ignore_disk_full(sync_dir(&dir))?;
        }
        let has_set_aside = found.iter().any(|name| name.starts_with(TAIL_PREFIX));
        let spec = spec.corrected_by(&markers);
        let trust = Trust::new(spec, topic, &markers);
        let listing = list(&dir, found, &mut report)?;

        let mut segments: Vec<Segment> = Vec::with_capacity(listing.logs.len().max(1));
        for (&base, &size) in &listing.logs {
            let mut segment = Segment::new(Arc::clone(&dir), Offset(base), size, now);
            segment.has_aborted = listing.indexes.contains(&(base, FileKind::TxnIndex));
            segments.push(segment);
        }
        let epochs = load_epochs(&dir, &segments, spec.clean_shutdown, &mut report)?;
        let mut log = Log {
            segments,
            epochs,
            has_dir: true,
            catch_up,
            is_tiered: topic.is_tiered,
            markers,
            has_set_aside,
            ..Log::new_lazy(&dir, config, Offset::ZERO, now)
        };
        log.epochs.is_durable = topic.is_tiered;
        let recovered = log.recover_segments(&listing, &trust, now, &mut report)?;
        let has_first_epoch =
            topic.is_replica && retired.is_none() && !topic.is_tiered && log.markers.get(Marker::TieredFrom).is_none();
        let head = if has_first_epoch { log.keep_log_start(&trust, now)? } else { None };
        log.recover_offsets(spec, &listing.snapshots, now, &mut report)?;
        log.verify_epochs(&mut report)?;
        if let Some(path) = retired {
            log.epochs.sync()?;
            delete_file(&path, DeleteCause::Retired)?;
        }
        log.recover_producers(listing.snapshots, &recovered, now, &mut report)?;
        log.find_holes(head, &trust, &mut report)?;
        log.finish_recovery(spec, &recovered)?;
        log.segments.iter().for_each(Segment::release);
        if !spec.clean_shutdown && log.end < spec.written && log.lost_end == Offset::ZERO {
            // Some data below the written offset is missing, so the written offset cannot be trusted at all.
            let claimed = spec.written;
            let spec = RecoverySpec { written: Offset::ZERO, ..spec };
            let config = Arc::clone(&log.config);
            let (log, second) = Log::open_of_topic(&log.dir, config, spec, topic, now)?;
            report.note(format!("the log ends below its checkpointed written offset {claimed}; scanned it again"));
            report.notes.extend(second.notes);
            report.scanned_bytes += second.scanned_bytes;
            report.truncated_bytes += second.truncated_bytes;
            return Ok((log, report));
        }
        log.written_offset = if spec.clean_shutdown { log.end } else { spec.trusted().min(log.end) };
        if log.has_pending_indexes {
            log.written_offset = log.recovery_point;
        }
        // Until the next checkpoint, another recovery would scan the same bytes again.
        log.uncheckpointed = report.scanned_bytes;
        log.unverified_aborts.push(log.start..log.end);
        Ok((log, report))
    }

    /// Creates an empty log at `start` whose directory does not exist yet. It makes no system call until the first
    /// append, which creates the directory.
    pub fn new_lazy(dir: &Path, config: Arc<LogConfig>, start: Offset, now: TimestampMs) -> Log {
        let dir: Arc<Path> = Arc::from(dir);
        Log {
            segments: vec![Segment::new(Arc::clone(&dir), start, 0, now)],
            epochs: LeaderEpochs::empty(Arc::clone(&dir)),
            dir,
            config,
            start,
            deleted_to: Offset::ZERO,
            end: start,
            recovery_point: start,
            producers: ProducerStates::default(),
            last_snapshot: start,
            unlinked: None,
            has_rolled: false,
            recent: RecentAppends::NONE,
            last_flush: now,
            fence: None,
            retired: VecDeque::new(),
            has_dir: false,
            uncheckpointed: 0,
            unreported: 0,
            written_offset: start,
            corruption: None,
            unverified_aborts: Vec::new(),
            truncations: 0,
            truncated_to: None,
            has_pending_indexes: false,
            lost_end: Offset::ZERO,
            catch_up: None,
            is_tiered: false,
            deletable_end: Offset::ZERO,
            is_compacted: false,
            markers: Markers::default(),
            entries: Changes::default(),
            own_entry: Changes::default(),
            has_set_aside: false,
        }
    }

    /// Creates a placeholder for a log that could not be opened. It is empty, and fenced with `cause`.
    pub fn broken(dir: &Path, config: Arc<LogConfig>, cause: &LogError, now: TimestampMs) -> Log {
        Log { fence: Some(cause.to_string().into()), ..Log::new_lazy(dir, config, Offset::ZERO, now) }
    }

    /// Completes the work that markers stand for, and records what the last run may have left unsynced.
    fn finish_recovery(&mut self, spec: RecoverySpec, recovered: &segments::Recovered) -> Result<(), LogError> {
        if !spec.clean_shutdown {
            self.entries.add();
            self.own_entry.add();
            let first = self.segment_index(self.recovery_point + -1);
            self.segments[first..].iter_mut().for_each(|segment| segment.indexes.add());
        }
        self.expect_records_to(spec.high_watermark)?;
        if self.start < self.local_start_offset() {
            self.mark_tiered()?;
        }
        let is_marked = |marker| self.markers.get(marker).is_some();
        if (is_marked(Marker::RebuildingFrom) || is_marked(Marker::TruncatingTo)) && !self.has_pending_indexes {
            let active = self.active().base;
            let changed = |segment: &&mut Segment| recovered.from.contains_key(&segment.base) || segment.base == active;
            self.segments.iter_mut().filter(changed).try_for_each(Segment::sync_files)?;
            self.sync_entries_now()?;
            if self.markers.get(Marker::CompactedTo).is_some_and(|offset| offset > self.end) {
                // The log was restored, with whatever holes it has.
                ignore_disk_full(self.set_marker(Marker::LostTo, self.end))?;
                self.lower_markers()?;
            }
            self.markers.clear(&self.dir, Marker::RebuildingFrom)?;
            self.markers.clear(&self.dir, Marker::TruncatingTo)?;
        }
        Ok(())
    }

    /// Derives the log start offset, log end offset and recovery point from the recovered segments.
    fn recover_offsets(
        &mut self,
        spec: RecoverySpec,
        snapshots: &BTreeSet<i64>,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let mut has_file = true;
        match self.segments.last().map(Segment::next_offset).transpose()? {
            None => {
                self.end = self.recover_empty_log_end(spec, snapshots);
                if self.end > Offset::ZERO {
                    report.note(format!("all segments were deleted; the log continues at offset {}", self.end));
                }
                has_file = self.create_first_segment(now)?;
            }
            Some(end) if end < spec.log_start_offset => {
                report.note(format!(
                    "log end offset {end} is below log start offset {}; restarted the log there, without records",
                    spec.log_start_offset
                ));
                report.truncated_bytes += self.size();
                self.end = end;
                self.restart_at(spec.log_start_offset, &Disposal::Delete(DeleteCause::BelowLogStart), now)?;
            }
            Some(end) => self.end = end,
        }
        self.start = spec.log_start_offset.max(if self.is_tiered { Offset::ZERO } else { self.segments[0].base });
        self.deleted_to = spec.log_start_offset;
        self.recovery_point = if spec.clean_shutdown { self.end } else { spec.recovery_point.min(self.end) };
        if !has_file {
            // Keep the leader epochs, which are the only record of the log end offset.
            return Ok(());
        }
        if spec.recovery_point > self.end && self.lost_end == Offset::ZERO {
            report.note(format!(
                "ignored the checkpointed recovery point {}, which is above log end offset {}",
                spec.recovery_point, self.end
            ));
        }
        let truncated_end = self.epochs.truncate_from_end(self.end);
        let truncated_start = self.epochs.truncate_from_start(self.start);
        if truncated_end || truncated_start {
            self.epochs.write()?;
        }
        Ok(())
    }

    /// Returns the offset at which a log with no segments continues.
    ///
    /// Earlier versions deleted the last segment without creating one named after the log end offset. They did advance
    /// the start of the first leader epoch to that offset.
    ///
    /// Other files may show that the log ended even later. The segments were then not deleted by retention, and other
    /// replicas may still have the records. A leader continues after them ([`Log::lost_end`]), and a follower fetches
    /// them.
    fn recover_empty_log_end(&mut self, spec: RecoverySpec, snapshots: &BTreeSet<i64>) -> Offset {
        let start_of = |entry: Option<&(LeaderEpoch, Offset)>| entry.map_or(Offset::ZERO, |(_, start)| *start);
        let end = start_of(self.epochs.entries().first()).max(spec.log_start_offset);
        let newest = snapshots.last().copied().map_or(Offset::ZERO, Offset);
        let checkpointed = spec.trusted().max(spec.high_watermark);
        let known = start_of(self.epochs.entries().last()).max(newest).max(checkpointed);
        self.lost_end = if known > end { known } else { Offset::ZERO };
        end
    }

    /// Starts an empty segment at the log end offset. Returns `false` if its file is needed but the disk is full.
    fn create_first_segment(&mut self, now: TimestampMs) -> Result<bool, LogError> {
        let mut first = Segment::new(Arc::clone(&self.dir), self.end, 0, now);
        let created = if self.end > Offset::ZERO { first.create(None) } else { Ok(()) };
        self.entries.add();
        self.segments.push(first);
        let has_file = created.is_ok();
        ignore_disk_full(created).map(|()| has_file)
    }
}
