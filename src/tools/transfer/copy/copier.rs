//! Copies one topic, in as many steps as its caller likes.
//!
//! `open` checks that saved progress still applies and is not `outdated`, `records` decides what to do with each batch and record,
//! `destinations` tracks what the destination has acknowledged, and `checkpoints` saves that.

mod checkpoints;
mod destinations;
mod open;
mod outdated;
mod records;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use self::destinations::Destination;
pub use self::destinations::readable_configs;
use super::job::{CopyProgress, Counts, Job, Notice, Options, Until};
use super::progress::{CompletedOffsets, OffsetTracker};
use super::route::{Partitioning, Route};
use super::state::Checkpoint;
use super::tail::Tail;
use super::translate::Copied;
use crate::bounded::Omission;
use crate::fetch::{self, Batch, Chunk};
use crate::transfer::preflight::{Configs, tombstone_retention_ms};
use crate::transfer::{Expiry, FramingSample, OffsetMap, Position, SourceReader, TransferError, Writer, cleaned};
use logbus_client::CommittedOffset;
use logbus_client::{At, OffsetAt};
use logbus_model::{CollectRows as _, TimestampMs, Warning, format, plural};
use logbus_ops::OpsError;

/// Interval at which the stop flag is checked while the copy waits.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const CHANGE_HINT: &str =
    "with --state or --group, the same command says how to continue; otherwise delete the copy first";

type Result<T, E = TransferError> = std::result::Result<T, E>;

/// The reason why a step of a copy has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// It has reached the offsets that it was given.
    CaughtUp,
    /// The time to pause has come.
    Paused,
    /// The stop flag was set.
    Stopped,
    /// It has copied as many records as the job allows.
    LimitReached,
    /// The checkpoint cannot hold another range of offsets.
    CheckpointFull,
}

/// What a copy has to say besides its counts.
#[derive(Clone, Debug, Default)]
pub struct Remarks {
    /// Things that the operator should know.
    pub warnings: Vec<Warning>,
    /// Ways in which the copy now differs from its source.
    pub gaps: Vec<String>,
    /// Offsets that retention deleted, and whose loss is expected.
    pub deleted: Vec<Omission>,
    /// The topics that dead letters name, but that they cannot be sent to.
    pub bad_origins: BTreeMap<String, BadOrigin>,
}

impl Remarks {
    /// Returns the warnings, and one for the records that the source itself no longer has.
    pub fn all_warnings(&self) -> impl Iterator<Item = Warning> {
        let deleted = self.deleted.iter().map(|omission| Warning::observation(omission.to_string()));
        self.warnings.iter().cloned().chain(deleted)
    }
}

/// A topic that a redrive cannot send to. Its dead letters count as unrouted, and remain for a later run.
#[derive(Clone, Debug)]
pub struct BadOrigin {
    /// The error.
    pub cause: String,
    /// Number of dead letters.
    pub records: u64,
}

/// The progress of one source partition.
struct Partition {
    tracker: OffsetTracker,
    /// The end of the last batch that was read.
    read: Option<Position>,
    /// The end offset when the copy first saw the partition, until it has read from it. Retention may run ahead of a new
    /// copy up to there, without leaving a hole in it.
    new_until: Option<i64>,
    /// The timestamp of the last batch that was read.
    timestamp_ms: Option<i64>,
    /// The new offsets, if the records keep their partition in one topic.
    map: Option<OffsetMap>,
    /// The source offsets that were sent, and are not in the map yet.
    unmapped: VecDeque<Range<i64>>,
}

/// The search for the records that a killed run sent after its checkpoint.
struct Recovery {
    /// The source offsets that the run cannot have reached.
    ends: BTreeMap<i32, i64>,
    tail: Tail,
    /// Whether the source has had an election since, which may have removed such records.
    had_election: bool,
}

/// Copies records and checkpoints its progress. After a retriable error it can continue; after another one, it must be
/// opened again.
pub struct Copier {
    job: Arc<Job>,
    options: Options,
    writer: Writer,
    partitions: BTreeMap<i32, Partition>,
    destinations: BTreeMap<String, Destination>,
    /// The last checkpoint, with the end offsets of any destination that was added since.
    state: Checkpoint,
    /// The end of what was written to each partition of a single destination topic.
    written: BTreeMap<i32, Position>,
    /// The end of what each destination partition has acknowledged.
    acknowledged: BTreeMap<At, i64>,
    /// The offsets that the copy will never pass, if it has an end.
    bounds: BTreeMap<i32, i64>,
    recovery: Option<Recovery>,
    counts: Counts,
    /// The number of records that a redrive has sent to each topic.
    redriven: BTreeMap<String, u64>,
    /// The sent records that each destination topic may delete at once.
    pub(super) expiries: BTreeMap<String, Expiry>,
    /// Whether a checkpoint of an earlier run was found, once the copier has been opened.
    is_resumed: Option<bool>,
    remarks: Remarks,
    framing_sample: FramingSample,
    /// The configs of the source, once they were needed.
    source_configs: Option<Configs>,
    has_reported_tombstones: bool,
    /// Whether checkpoints also go to the topic for lasting progress.
    keeps_lasting_copy: bool,
    /// Whether this run has added to [`Checkpoint::has_gap`].
    has_gap: bool,
    /// Whether the caller says when the copy was complete, because it knows how old its end offsets are.
    is_timed_by_caller: bool,
    /// Earliest time at which the rate limits allow the next record.
    due: Instant,
    pause_at: Option<Instant>,
    saved_at: Instant,
    /// What the group is known to have from this run.
    committed: Vec<(At, CommittedOffset)>,
    has_unsaved_progress: bool,
}

impl Copier {
    /// Creates a copier, which must be opened next.
    pub fn new(job: Job, options: Options) -> Copier {
        Copier {
            writer: destinations::new_writer(&job, &options),
            keeps_lasting_copy: job.keeps_rest,
            job: Arc::new(job),
            options,
            partitions: BTreeMap::new(),
            destinations: BTreeMap::new(),
            state: Checkpoint::default(),
            written: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            bounds: BTreeMap::new(),
            recovery: None,
            counts: Counts::default(),
            redriven: BTreeMap::new(),
            expiries: BTreeMap::new(),
            has_gap: false,
            is_resumed: None,
            remarks: Remarks::default(),
            framing_sample: FramingSample::default(),
            source_configs: None,
            has_reported_tombstones: false,
            is_timed_by_caller: false,
            due: Instant::now(),
            pause_at: None,
            saved_at: Instant::now(),
            committed: Vec::new(),
            has_unsaved_progress: false,
        }
    }

    /// Returns the job.
    pub(crate) fn job(&self) -> &Job {
        &self.job
    }

    /// Returns the counts since the copier was created.
    pub const fn counts(&self) -> Counts {
        self.counts
    }

    /// Describes the copied records that the destination may delete at once although the source keeps them, unless the
    /// user has allowed that.
    pub(super) fn expiry_losses(&self) -> Vec<String> {
        let expiries = self.expiries.iter().filter(|_| !self.options.allows_partial);
        expiries.filter_map(|(topic, expiry)| expiry.loss(topic)).collect()
    }

    /// Returns the number of records that a redrive has sent to each topic.
    pub(crate) const fn redriven(&self) -> &BTreeMap<String, u64> {
        &self.redriven
    }

    /// Returns whether the copy continues an earlier run.
    pub(crate) fn is_resumed(&self) -> bool {
        self.is_resumed == Some(true)
    }

    /// Returns the next offset to read in each source partition.
    pub fn positions(&self) -> BTreeMap<i32, i64> {
        self.partitions.iter().map(|(index, partition)| (*index, partition.tracker.position())).to_map()
    }

    /// Returns the offset from which a later run resumes in each source partition.
    pub(crate) fn resume_offsets(&self) -> BTreeMap<i32, i64> {
        self.partitions.iter().map(|(index, partition)| (*index, partition.tracker.done().next)).to_map()
    }

    /// Returns the timestamp of the last record that was read from each source partition.
    pub fn timestamps(&self) -> BTreeMap<i32, i64> {
        self.partitions.iter().filter_map(|(index, partition)| Some((*index, partition.timestamp_ms?))).to_map()
    }

    /// Returns whether the destination has acknowledged every record that was read.
    pub const fn is_flushed(&self) -> bool {
        self.writer.is_idle()
    }

    /// Returns what is needed to translate offsets. Call it only while the copier [is flushed](Copier::is_flushed).
    pub fn copied(&self) -> Copied {
        let maps = self.partitions.iter().filter_map(|(index, partition)| Some((*index, partition.map.clone()?)));
        let rewrites_ids = self.options.schemas.as_ref().is_some_and(|schemas| schemas.rewrites_ids());
        let job = Arc::clone(&self.job);
        let next = self.resume_offsets();
        let foreign = self.state.foreign.clone();
        let source_id = Some(self.state.id.clone()).filter(|id| !id.is_empty());
        let Checkpoint { has_gap, since, filter, .. } = &self.state;
        let is_whole = !self.has_gap && !has_gap && since.is_none() && filter.is_none();
        Copied { job, source_id, next, maps: maps.to_map(), foreign, rewrites_ids, is_whole }
    }

    /// Sets the time at which the source last had no record that the copy lacks, if it is known.
    pub fn note_complete_at(&mut self, time_ms: Option<i64>) {
        (self.state.caught_up_ms, self.is_timed_by_caller) = (self.state.caught_up_ms.max(time_ms), true);
    }

    /// Returns the remarks since the last call.
    pub fn take_remarks(&mut self) -> Remarks {
        std::mem::take(&mut self.remarks)
    }

    /// Returns the destination topic if it is meant to hold what the source holds, which a redrive's is not.
    fn mirror_topic(&self) -> Option<&str> {
        match &self.job.route {
            Route::Topic(topic) if !self.job.keeps_rest => Some(topic),
            _ => None,
        }
    }

    /// Returns whether each partition has a copy of its own.
    fn keeps_partitions(&self) -> bool {
        self.mirror_topic().is_some() && self.job.partitioning == Partitioning::Keep
    }

    fn at(&self, partition: i32) -> At {
        (self.job.from.clone(), partition)
    }

    /// Makes [`Copier::copy_to`] return soon after this time.
    pub const fn pause_at(&mut self, time: Instant) {
        self.pause_at = Some(time);
    }

    fn must_pause(&self) -> bool {
        self.pause_at.is_some_and(|time| Instant::now() >= time)
    }

    /// Copies the records below `ends`. Records may still be unacknowledged afterwards.
    ///
    /// # Errors
    /// Fails if a cluster or a registry does, or if the source has changed so that the copy would have a gap.
    pub async fn copy_to(
        &mut self,
        ends: &BTreeMap<i32, i64>,
        stop: &AtomicBool,
        mut on_progress: impl FnMut(CopyProgress),
    ) -> Result<Flow> {
        if let Some(recovery) = &self.recovery {
            // Look for duplicates only in the range that the killed run may have sent. A later dead letter can be
            // identical to a record that is already at its destination.
            let flow = self.read_to(&recovery.ends.clone(), ends, stop, &mut on_progress).await?;
            if flow != Flow::CaughtUp {
                return Ok(flow);
            }
            self.end_recovery().await?;
        }
        let started = TimestampMs::now().0;
        let flow = self.read_to(ends, ends, stop, &mut on_progress).await?;
        if flow == Flow::CaughtUp {
            self.has_reported_tombstones = false;
            self.state.caught_up_ms = if self.is_timed_by_caller { self.state.caught_up_ms } else { Some(started) };
        }
        Ok(flow)
    }

    /// Copies up to `ends`, and reports the progress towards `goal`.
    async fn read_to(
        &mut self,
        ends: &BTreeMap<i32, i64>,
        goal: &BTreeMap<i32, i64>,
        stop: &AtomicBool,
        on_progress: &mut impl FnMut(CopyProgress),
    ) -> Result<Flow> {
        let range =
            |(index, end): (&i32, &i64)| Some((self.at(*index), self.partitions.get(index)?.tracker.position()..*end));
        let ranges = ends.iter().filter_map(range).collect();
        let id = (!self.state.id.is_empty()).then(|| (self.job.from.clone(), self.state.id.clone()));
        let positions = self.read_positions().into_iter().map(|(index, position)| (self.at(index), position)).to_map();
        let mut reader = SourceReader::new(&self.job.source, ranges, id, positions, CHANGE_HINT).with_whole_batches();
        loop {
            let left =
                |(index, end): (&i32, &i64)| u64::try_from(end - self.partitions.get(index)?.tracker.position()).ok();
            let progress = CopyProgress { counts: self.counts, left: Some(goal.iter().filter_map(left).sum()) };
            on_progress(progress);
            if self.job.is_limit_reached(self.counts) {
                return Ok(Flow::LimitReached);
            }
            if self.must_pause() {
                return Ok(Flow::Paused);
            }
            let chunks = tokio::select! {
                biased;
                () = stopped(stop) => return Ok(Flow::Stopped),
                chunks = reader.next() => chunks?,
            };
            let Some(chunks) = chunks else { return Ok(Flow::CaughtUp) };
            for chunk in &chunks {
                if let Some(flow) = self.copy_chunk(chunk, stop).await? {
                    return Ok(flow);
                }
            }
            self.make_room().await?;
            self.checkpoint_if_due().await?;
        }
    }

    /// Returns the reason to stop within the chunk, if there is one.
    async fn copy_chunk(&mut self, chunk: &Chunk, stop: &AtomicBool) -> Result<Option<Flow>> {
        let index = chunk.at.1;
        if chunk.was_deleted {
            self.note_deleted(index, chunk.offsets.end)?;
        }
        let records: i64 = chunk.batches.iter().map(Batch::record_count).sum();
        if records < chunk.offsets.end - chunk.offsets.start {
            self.check_tombstones(chunk).await?;
        }
        for batch in &chunk.batches {
            let partition = self.partition(index);
            partition.new_until = None;
            partition.note_read(Position {
                offset: batch.header.next_offset().0,
                leader_epoch: batch.header.leader_epoch.0,
            });
            if let Some(flow) = self.copy_batch(&chunk.at, batch, chunk.offsets.end, stop).await? {
                return Ok(Some(flow));
            }
            self.partition(index).timestamp_ms = Some(batch.header.max_timestamp.0).filter(|ms| *ms >= 0);
        }
        let partition = self.partition(index);
        chunk.end.into_iter().for_each(|end| partition.note_read(end));
        partition.tracker.advance_to(chunk.offsets.end);
        self.has_unsaved_progress = true;
        Ok(None)
    }

    /// Reports a hole in the source's offsets if the cleaner has had the time to remove tombstones that were never copied.
    async fn check_tombstones(&mut self, chunk: &Chunk) -> Result<()> {
        let is_open = self.mirror_topic().is_some() && !self.has_reported_tombstones && !chunk.was_deleted;
        let Some(caught_up_ms) = self.state.caught_up_ms.filter(|_| is_open) else { return Ok(()) };
        let kept_ms = tombstone_retention_ms(self.source_configs().await?);
        let Some(kept_ms) = kept_ms.filter(|kept_ms| TimestampMs::now().0 - caught_up_ms > *kept_ms) else {
            return Ok(());
        };

        let job = Arc::clone(&self.job);
        if cleaned::may_lack_tombstones(&job.source, &chunk.at, chunk.offsets.clone(), kept_ms).await != Some(false) {
            self.report_deleted_keys();
        }
        Ok(())
    }

    async fn source_configs(&mut self) -> Result<&Configs> {
        let configs = match self.source_configs.take() {
            Some(configs) => configs,
            None => readable_configs(&self.job.source, &self.job.from).await?,
        };
        Ok(self.source_configs.insert(configs))
    }

    fn report_deleted_keys(&mut self) {
        self.note_gap(format!(
            "the copy of {} was behind for longer than its delete.retention.ms, so it may keep deleted keys",
            self.job.from
        ));
        self.has_reported_tombstones = true;
        self.state.may_keep_deleted_keys = self.job.until == Until::Never || !self.options.must_be_exact;
    }

    fn partition(&mut self, index: i32) -> &mut Partition {
        self.partitions.entry(index).or_insert_with(|| Partition::new(CompletedOffsets::default()))
    }

    /// Accounts for the unread offsets below a new log start offset, or fails if they would be a hole in the copy.
    fn note_deleted(&mut self, index: i32, log_start: i64) -> Result<()> {
        if self.options.is_purged {
            return Ok(());
        }
        let partition = self.partition(index);
        let is_expected = partition.new_until.is_some_and(|end| log_start <= end);
        let count = partition.tracker.done().pending_below(log_start);
        let deleted = Omission::deleted(&std::iter::once((self.at(index), count)).to_map());

        if is_expected {
            self.remarks.deleted.extend(deleted);
            return Ok(());
        }
        // The remaining dead letters are still worth sending.
        if self.job.keeps_rest {
            self.remarks.gaps.extend(deleted.iter().map(Omission::fact));
            return Ok(());
        }
        deleted.iter().try_for_each(|omission| self.accept_gap(omission.fact()))
    }

    fn warn(&mut self, warning: Warning) {
        match self.options.on_notice {
            Some(on_notice) => on_notice(Notice::Warning(warning)),
            None => self.remarks.warnings.push(warning),
        }
    }

    fn note_gap(&mut self, fact: String) {
        self.options.on_notice.inspect(|on_notice| on_notice(Notice::Shortfall(fact.clone())));
        self.remarks.gaps.push(fact);
        self.has_gap = true;
    }

    /// Notes a gap if the user has accepted gaps, and fails otherwise.
    fn accept_gap(&mut self, fact: String) -> Result<()> {
        if self.options.accepts_gaps {
            self.note_gap(fact);
            return Ok(());
        }
        let destination = self.mirror_topic().unwrap_or("the destination topic");
        let exact = match self.options.has_failed_over {
            true => format!(
                "{destination} is in use after a failover, so use the standby's latest --state, or another name"
            ),
            false => format!(
                "for an exact copy, delete {destination} in the destination, and run the command again with --create-topics"
            ),
        };
        let hint = format!("add --accept-gaps to continue all the same; {exact}");
        Err(TransferError::Ops(OpsError::blocked(format!("cannot continue the copy: {fact}"), hint)))
    }

    /// Saves the result of the recovery, after which the trackers start again at the first deferred record.
    async fn end_recovery(&mut self) -> Result<()> {
        self.flush().await?;
        // The next recovery starts behind everything that this one has looked at.
        let partitions: Vec<At> =
            self.state.ends.keys().filter(|(topic, index)| self.queue(topic, *index).is_some()).cloned().collect();
        self.acknowledged.extend(fetch::log_offsets(&self.job.destination, &partitions, OffsetAt::Latest).await?);
        let Some(recovery) = self.recovery.take() else { return Ok(()) };
        let is_suspect = recovery.had_election && !self.options.has_failed_over;
        if let (Some(topic), true, count @ 1..) = (self.mirror_topic(), is_suspect, recovery.tail.len()) {
            let records = plural(format::grouped(count as u64), "record");
            let from = &self.job.from;
            self.note_gap(format!(
                "the destination's {topic} has {records} that the source's {from} lacks: an election removed them from \
                 the source, or another producer wrote them"
            ));
        }
        self.partitions.values_mut().for_each(|each| each.tracker = OffsetTracker::new(each.tracker.done()));
        if self.job.keeps_rest {
            // The deferred records are read again, so do not count them twice.
            let Counts { read, filtered, unrouted, .. } = self.counts;
            self.counts = Counts { read: read - filtered - unrouted, filtered: 0, unrouted: 0, ..self.counts };
            self.remarks.bad_origins.clear();
        }
        self.finish().await?;
        self.check_progress_is_latest().await
    }
}

impl Partition {
    fn new(done: CompletedOffsets) -> Partition {
        let tracker = OffsetTracker::new(done);
        let unmapped = VecDeque::new();
        Partition { tracker, read: None, new_until: None, timestamp_ms: None, map: None, unmapped }
    }

    /// Advances `read`. A redrive reads its deferred records again, which must not move it back.
    fn note_read(&mut self, end: Position) {
        if self.read.is_none_or(|read| end.offset >= read.offset) {
            self.read = Some(end);
        }
    }
}

/// Returns once the flag is set.
async fn stopped(stop: &AtomicBool) {
    while !stop.load(Ordering::Acquire) {
        tokio::time::sleep(STOP_CHECK_INTERVAL).await;
    }
}
