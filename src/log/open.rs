//! Opening a log: what an unclean stop left half done is found, mended and told.

mod listing;
mod producers;
mod segments;

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use self::listing::{finish_swaps, list};
pub(super) use self::listing::{names, remove_all};
use super::catch_up::{CATCH_UP_FILE, CatchUp};
use super::config::LogConfig;
use super::epochs::LeaderEpochs;
use super::error::{IoContext, LogError, unless_full};
use super::files::{FileKind, LEADER_EPOCH_FILE};
use super::handle::Log;
use super::producers::ProducerStates;
use super::scan::{LOOKUP_CHUNK, Scanner, Step};
use super::segment::Segment;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_wire::batch::BatchHeader;

/// What the checkpoints of the log directory say of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct RecoverySpec {
    /// Everything below was synced, from `recovery-point-offset-checkpoint`; 0 if it does not name the log.
    pub recovery_point: Offset,
    /// From `log-start-offset-checkpoint`; 0 if it does not name the log.
    pub log_start_offset: Offset,
    /// Everything below was written, its index and a producer snapshot too ([`Log::mark`]), by a process that the
    /// system has outlived: the page cache holds it, whether it was synced or not. 0 if that is not known.
    pub written: Offset,
    /// From `replication-offset-checkpoint`; 0 if it does not name the log. Says where the log ended, should nothing be left.
    pub high_watermark: Offset,
    /// The directory was closed in order: nothing needs a check.
    pub clean_shutdown: bool,
    /// Only what a crash may have torn is cut off. Where sound batches stand behind one that is not, the log is damaged
    /// and does not open: what stands behind was acknowledged, and may be nowhere else.
    pub only_torn: bool,
}

impl RecoverySpec {
    /// Everything below needs no scan.
    fn trusted(&self) -> Offset {
        self.recovery_point.max(self.written)
    }
}

/// What opening a log did.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct RecoveryReport {
    /// Each thing that was found wrong and what was done about it, in words, in order. Empty if all was well.
    pub notes: Vec<String>,
    /// Bytes whose checksums were verified.
    pub scanned_bytes: u64,
    /// Bytes cut off or dropped because no good batch stood there.
    pub truncated_bytes: u64,
}

impl RecoveryReport {
    fn note(&mut self, note: impl Into<String>) {
        self.notes.push(note.into());
    }
}

impl Log {
    /// Opens the log in `dir`, made if it is not there. No segment file is made before the first append.
    ///
    /// # Errors
    /// [`LogError`] if the disk fails, or something is wrong that cannot be mended from the batches.
    pub fn open(
        dir: &Path,
        config: Arc<LogConfig>,
        spec: RecoverySpec,
        now: TimestampMs,
    ) -> Result<(Log, RecoveryReport), LogError> {
        fs::create_dir_all(dir).at("create", dir)?;
        let dir: Arc<Path> = Arc::from(dir);
        let mut report = RecoveryReport::default();
        let mut found = names(&dir)?;
        if finish_swaps(&dir, &found, &mut report)? {
            found = names(&dir)?;
        }
        let catch_up = if found.iter().any(|name| name == CATCH_UP_FILE) { CatchUp::read(&dir)? } else { None };
        let listing = list(&dir, found, &mut report)?;

        let mut segments: Vec<Segment> = Vec::with_capacity(listing.logs.len().max(1));
        for (&base, &size) in &listing.logs {
            let mut segment = Segment::new(Arc::clone(&dir), Offset(base), size, now);
            segment.has_aborted = listing.indexes.contains(&(base, FileKind::TxnIndex));
            segments.push(segment);
        }
        let epochs = match LeaderEpochs::load(Arc::clone(&dir), spec.clean_shutdown) {
            Ok(epochs) => epochs,
            Err(LogError::Corrupt { reason, .. }) => {
                let mut epochs = LeaderEpochs::empty(Arc::clone(&dir));
                note_epochs(&segments, &mut epochs)?;
                // Kafka leaves the file empty until the log has its first epoch.
                let is_unused = epochs.entries().is_empty()
                    && fs::metadata(dir.join(LEADER_EPOCH_FILE)).is_ok_and(|file| file.len() == 0);
                if !is_unused {
                    report
                        .note(format!("leader-epoch-checkpoint was not readable ({reason}); rebuilt from the batches"));
                }
                epochs.write()?;
                epochs
            }
            Err(e) => return Err(e),
        };
        let mut log = Log {
            dir,
            config,
            segments,
            start: Offset::ZERO,
            end: Offset::ZERO,
            recovery_point: Offset::ZERO,
            cuts: 0,
            cut_to: None,
            producers: ProducerStates::default(),
            last_snapshot: Offset::ZERO,
            epochs,
            last_flush: now,
            fence: None,
            retired: VecDeque::new(),
            has_dir: true,
            unmarked: 0,
            untold: 0,
            marked: Offset::ZERO,
            damage: None,
            has_left_indexes: false,
            lost_end: Offset::ZERO,
            catch_up,
        };
        let recovered = log.recover_segments(&listing, spec, &mut report)?;
        log.settle_offsets(spec, &listing.snapshots, now, &mut report)?;
        log.doubt_epochs(&mut report)?;
        log.recover_producers(listing.snapshots, recovered, now, &mut report)?;
        log.segments.iter().for_each(Segment::release);
        if !spec.clean_shutdown && log.end < spec.written && log.lost_end == Offset::ZERO {
            // Not all is there that was said to be written, so that nothing of it is to be believed.
            let claimed = spec.written;
            let spec = RecoverySpec { written: Offset::ZERO, ..spec };
            let config = Arc::clone(&log.config);
            let (log, second) = Log::open(&log.dir, config, spec, now)?;
            report.note(format!("the log ends before {claimed}, up to which it was said to be written: scanned again"));
            report.notes.extend(second.notes);
            report.scanned_bytes += second.scanned_bytes;
            report.truncated_bytes += second.truncated_bytes;
            return Ok((log, report));
        }
        log.marked = if spec.clean_shutdown { log.end } else { spec.trusted().min(log.end) };
        // What had to be scanned now would have to be scanned again.
        log.unmarked = report.scanned_bytes;
        Ok((log, report))
    }

    /// The log of a directory that is not there: it begins, empty, at `start`. No system call is made before the first
    /// append, which makes the directory.
    pub fn unborn(dir: &Path, config: Arc<LogConfig>, start: Offset, now: TimestampMs) -> Log {
        let dir: Arc<Path> = Arc::from(dir);
        Log {
            segments: vec![Segment::new(Arc::clone(&dir), start, 0, now)],
            epochs: LeaderEpochs::empty(Arc::clone(&dir)),
            dir,
            config,
            start,
            end: start,
            recovery_point: start,
            producers: ProducerStates::default(),
            last_snapshot: start,
            last_flush: now,
            fence: None,
            retired: VecDeque::new(),
            has_dir: false,
            unmarked: 0,
            untold: 0,
            marked: start,
            damage: None,
            cuts: 0,
            cut_to: None,
            has_left_indexes: false,
            lost_end: Offset::ZERO,
            catch_up: None,
        }
    }

    /// A log that could not be opened: empty, and closed to every write for that reason.
    pub fn broken(dir: &Path, config: Arc<LogConfig>, cause: &LogError, now: TimestampMs) -> Log {
        Log { fence: Some(cause.to_string().into()), ..Log::unborn(dir, config, Offset::ZERO, now) }
    }

    /// Start, end and recovery point from what stands.
    fn settle_offsets(
        &mut self,
        spec: RecoverySpec,
        snapshots: &BTreeSet<i64>,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let mut is_named = true;
        match self.segments.last().map(Segment::next_offset).transpose()? {
            None => {
                self.end = self.emptied_at(spec, snapshots);
                if self.end > Offset::ZERO {
                    report.note(format!(
                        "no segment is left: the log goes on at {}, up to which it was deleted",
                        self.end
                    ));
                }
                is_named = self.begin_with_segment(now)?;
            }
            Some(end) if end < spec.log_start_offset => {
                report.note(format!(
                    "the log ends at {end}, below its log start offset {}: begun anew there, without records",
                    spec.log_start_offset
                ));
                self.end = spec.log_start_offset;
                let gone = std::mem::take(&mut self.segments);
                self.begin_with_segment(now)?;
                for mut segment in gone {
                    report.truncated_bytes += segment.size;
                    remove_all(segment.retire()?)?;
                }
                self.forget_producers()?;
            }
            Some(end) => self.end = end,
        }
        self.start = spec.log_start_offset.max(self.segments[0].base);
        self.recovery_point = if spec.clean_shutdown { self.end } else { spec.recovery_point.min(self.end) };
        if !is_named {
            // The terms go on telling where the log ends.
            return Ok(());
        }
        if spec.recovery_point > self.end && self.lost_end == Offset::ZERO {
            report.note(format!(
                "the recovery point checkpoint says {}, past the log's end {}: ignored",
                spec.recovery_point, self.end
            ));
        }
        let cut_end = self.epochs.truncate_from_end(self.end);
        let cut_start = self.epochs.truncate_from_start(self.start);
        if cut_end || cut_start {
            self.epochs.write()?;
        }
        Ok(())
    }

    /// Where a log goes on of which no segment is left. Earlier versions let the last one go without another that is named
    /// after the end; but what stands of the first term was brought up to there then.
    ///
    /// Files may say that it ended even later. Then its segments went without retention, and others may have the records: a
    /// leader goes on behind them ([`Log::lost_end`]), a follower fetches them.
    fn emptied_at(&mut self, spec: RecoverySpec, snapshots: &BTreeSet<i64>) -> Offset {
        let start_of = |term: Option<&(LeaderEpoch, Offset)>| term.map_or(Offset::ZERO, |(_, start)| *start);
        let end = start_of(self.epochs.entries().first()).max(spec.log_start_offset);
        let newest = snapshots.last().copied().map_or(Offset::ZERO, Offset);
        let told = spec.trusted().max(spec.high_watermark);
        let known = start_of(self.epochs.entries().last()).max(newest).max(told);
        self.lost_end = if known > end { known } else { Offset::ZERO };
        end
    }

    /// Begins with an empty segment at the log's end. Whether its name is in the directory, where it is needed.
    fn begin_with_segment(&mut self, now: TimestampMs) -> Result<bool, LogError> {
        let mut first = Segment::new(Arc::clone(&self.dir), self.end, 0, now);
        let named = if self.end > Offset::ZERO { first.found() } else { Ok(()) };
        self.segments.push(first);
        let is_named = named.is_ok();
        unless_full(named).map(|()| is_named)
    }

    /// Holds the newest terms against the batches with which they began, and the last batch against them: their file has no
    /// checksum, and followers cut their logs by it.
    fn doubt_epochs(&mut self, report: &mut RecoveryReport) -> Result<(), LogError> {
        const LOOKED_AT: usize = 8;
        let known = self.epochs.entries();
        let mut wrong =
            known.windows(2).find(|pair| pair[0].0 >= pair[1].0 || pair[0].1 >= pair[1].1).map(|pair| pair[0]);
        for &(epoch, start) in known.iter().skip(known.len().saturating_sub(LOOKED_AT)) {
            if wrong.is_none() && !self.begins_at(epoch, start)? {
                wrong = Some((epoch, start));
            }
        }
        if wrong.is_none() && self.start < self.end {
            let last = self.header_at(self.end + -1)?.filter(|last| last.leader_epoch != LeaderEpoch::NONE);
            wrong = last
                .filter(|last| self.epochs.at_offset(last.base_offset.max(self.start)) != Some(last.leader_epoch))
                .map(|last| (self.epochs.latest().unwrap_or(LeaderEpoch::NONE), last.base_offset));
        }
        let Some((epoch, start)) = wrong else { return Ok(()) };
        let mut epochs = LeaderEpochs::empty(Arc::clone(&self.dir));
        note_epochs(&self.segments, &mut epochs)?;
        epochs.truncate_from_start(self.start);
        if epochs.entries() == self.epochs.entries() {
            // Terms go back in a log that moved to a new cluster.
            return Ok(());
        }
        report.note(format!(
            "leader-epoch-checkpoint says epoch {epoch} of offset {start}, and the batches do not; rebuilt"
        ));
        epochs.write()?;
        self.epochs = epochs;
        Ok(())
    }

    /// The header of the batch that has an offset, or the next behind it. None where it cannot be read.
    fn header_at(&self, offset: Offset) -> Result<Option<BatchHeader>, LogError> {
        match self.segments[self.segment_index(offset)].entry_of(offset) {
            Ok(entry) => Ok(entry.and_then(|entry| entry.header)),
            Err(LogError::Corrupt { .. }) => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    /// Whether the batches say as well that a term begins at an offset. What cannot be read says nothing.
    fn begins_at(&self, epoch: LeaderEpoch, start: Offset) -> Result<bool, LogError> {
        let from = start.max(self.start);
        // Compaction may have taken what stood at the start, or all of the term.
        let begins = |h: BatchHeader| h.leader_epoch == epoch || (h.base_offset > from && h.leader_epoch > epoch);
        if !self.header_at(from)?.is_none_or(begins) {
            return Ok(false);
        }
        Ok(start <= self.start || self.header_at(start + -1)?.is_none_or(|h| h.leader_epoch < epoch))
    }
}

fn note_epochs(segments: &[Segment], epochs: &mut LeaderEpochs) -> Result<(), LogError> {
    for segment in segments.iter().filter(|segment| segment.size > 0) {
        let (file, path) = (segment.file()?, segment.path(FileKind::Log));
        let mut scanner = Scanner::new(&file, &path, 0, segment.size, 16 * LOOKUP_CHUNK);
        while let Step::Entry(entry) = scanner.next()? {
            if let Some(header) = entry.header {
                epochs.note(header.leader_epoch, header.base_offset);
            }
        }
        segment.release();
    }
    Ok(())
}
