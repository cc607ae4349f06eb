//! A simulated broker's remote log manager. It reads the metadata topic, and executes the real [`plan`].

use super::super::bug::Bug;
use super::super::context::Ctx;
use super::super::controller::{TOPIC, TOPIC_ID};
use super::super::log::SimLog;
use super::super::message::PartIndex;
use super::super::remote::{Objects, Request, Response};
use super::super::time::{Micros, SECOND};
use super::Broker;
use logbus_model::{LeaderEpoch, Offset, Uuid};
use logbus_tiering::{
    Catalog, Event, History, LocalLog, LocalSegment, RemoteLog, RemotePartition, RemoteSegment, SegmentState, plan,
};

/// Maximum number of metadata records that a broker reads in one tick.
const EVENTS_PER_TICK: usize = 200;

/// A broker's copy of the metadata topic. It is empty after a restart.
#[derive(Debug, Default)]
pub(super) struct MetadataReader {
    catalog: Catalog,
    position: usize,
    /// The time at which loading starts, and the end of the topic when the broker started.
    loading: Option<(Micros, usize)>,
}

impl MetadataReader {
    fn poll(&mut self, broker: usize, ctx: &mut Ctx<'_>) {
        let end = ctx.remote.events.len();
        let (starts_at, _) = *self.loading.get_or_insert_with(|| (ctx.now + ctx.rng.below(3 * SECOND), end));
        if ctx.now < starts_at.max(ctx.remote.outages[broker].reads_stall) || ctx.rng.chance(30) {
            return;
        }
        for mut event in ctx.remote.events[self.position..].iter().take(EVENTS_PER_TICK).cloned() {
            if let Event::Added { segment, .. } = &mut event {
                if ctx.bug.trusts_started_copies() {
                    segment.state = SegmentState::CopyFinished;
                }
                if ctx.bug.ignores_segment_epochs() {
                    segment.epochs = NO_EPOCHS.into();
                }
            }
            self.catalog.apply(event);
            self.position += 1;
        }
    }

    /// Returns the remote segments of a partition, once the metadata has loaded.
    pub(super) fn log(&self, part: PartIndex, bug: Bug) -> Option<&RemoteLog> {
        let is_loaded = self.loading.is_some_and(|(_, end)| self.position >= end);
        (is_loaded || bug.trusts_unloaded_metadata()).then(|| self.catalog.log(Broker::key(part)))
    }
}

/// A history in which all records have the same leader epoch, for an injected bug.
const NO_EPOCHS: [(LeaderEpoch, Offset); 1] = [(LeaderEpoch(0), Offset::ZERO)];

/// Returns the history against which remote segments are validated.
pub(super) fn history(log: &SimLog, bug: Bug) -> History<'_> {
    if bug.ignores_segment_epochs() { History { epochs: &NO_EPOCHS, end: log.end() } } else { log.history() }
}

/// The request that a task is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Publish(SegmentState),
    Upload,
    /// Deletes the objects of a segment that was deleted during its upload.
    UndoUpload,
    Delete,
}

/// A leader's copy of one segment, or its deletion of several.
#[derive(Debug)]
pub(super) struct Task {
    epoch: LeaderEpoch,
    /// The remaining segments, with the current one last.
    segments: Vec<RemoteSegment>,
    step: Step,
    response: Response,
    /// The position in the metadata topic that the broker must reach before the next step.
    awaited: Option<usize>,
}

impl Broker {
    /// Runs the periodic work of a tiered topic.
    pub(super) fn run_tiering(&mut self, ctx: &mut Ctx<'_>) {
        self.remote_metadata.poll(self.index, ctx);
        for part in 0..self.replicas.len() {
            if self.replicas[part].state.is_none() || self.replicas[part].is_offline() {
                continue;
            }
            // A random size gives each replica its own segment boundaries.
            self.replicas[part].log.roll(ctx.rng.between(5, 150) as i64);
            self.request_leader_log(part, ctx);
            let copying = self.replicas[part].copying.take();
            let deleting = self.replicas[part].deleting.take();
            self.replicas[part].copying = copying.and_then(|task| self.resume(part, task, ctx));
            self.replicas[part].deleting = deleting.and_then(|task| self.resume(part, task, ctx));
            if ctx.rng.chance(25) {
                self.execute_plan(part, ctx);
            }
        }
    }

    fn execute_plan(&mut self, part: PartIndex, ctx: &mut Ctx<'_>) {
        let replica = &mut self.replicas[part];
        let (leads, Some(high_watermark)) = (replica.leader_epoch(), replica.high_watermark()) else { return };
        let log = &mut replica.log;
        let start = log.start();
        let segments = log.segments();
        let epochs = history(log, ctx.bug).epochs.to_vec();
        let local = LocalLog { leads, start, high_watermark, last_stable: high_watermark, segments, epochs };
        let remote = self.remote_metadata.log(part, ctx.bug);
        let mut rules = ctx.remote.rules;
        if let Some(remote) = remote.filter(|_| ctx.bug.counts_both_tiers()) {
            let overlap = remote.copied_end(local.history(), local.local_start()) - local.local_start();
            rules.retention.bytes = rules.retention.bytes.map(|max| max.saturating_sub(overlap as u64));
        }
        let plan = plan(&rules, &local, remote, ctx.wall);

        ctx.oracle.check_log_start(part, leads, log, plan.log_start, ctx.remote.rules.retention, ctx.wall);
        log.raise_start(plan.log_start);
        log.delete_segments(plan.local_start);
        ctx.remote.needs_check |= log.local_start() > local.local_start();
        if plan.roll {
            log.roll(1);
        }
        let (Some(epoch), Some(remote)) = (leads, remote) else { return };
        if self.replicas[part].deleting.is_none() {
            let segments: Vec<_> = plan.delete.iter().rev().filter_map(|id| remote.get(*id)).cloned().collect();
            for segment in segments.iter().filter(|s| s.state == SegmentState::CopyFinished && s.end > plan.log_start) {
                ctx.oracle.check_discarded(part, &self.replicas[part].log, segment, ctx.remote, ctx.wall);
            }
            self.replicas[part].deleting =
                self.send(part, epoch, segments, Step::Publish(SegmentState::DeleteStarted), ctx);
        }
        if let (None, Some(local)) = (&self.replicas[part].copying, plan.copy.first()) {
            let segments = vec![self.new_attempt(part, local, ctx)];
            self.replicas[part].copying =
                self.send(part, epoch, segments, Step::Publish(SegmentState::CopyStarted), ctx);
        }
    }

    fn new_attempt(&self, part: PartIndex, local: &LocalSegment, ctx: &mut Ctx<'_>) -> RemoteSegment {
        RemoteSegment {
            id: Uuid(ctx.rng.next().into()),
            start: local.base,
            end: local.end,
            max_timestamp: local.timestamp,
            size: local.size,
            epochs: self.replicas[part].log.history().within(local.base..local.end).into(),
            has_txn_index: false,
            custom: None,
            state: SegmentState::CopyStarted,
            broker: self.id,
            changed: ctx.wall,
        }
    }

    /// Sends a task's next request if the previous one is complete. Returns `None` when the task ends.
    fn resume(&self, part: PartIndex, mut task: Task, ctx: &mut Ctx<'_>) -> Option<Task> {
        // A log is not truncated within the epoch in which its replica leads.
        if self.replicas[part].leader_epoch() != Some(task.epoch) {
            return None;
        }
        if ctx.now < task.response.at {
            return Some(task);
        }
        if !task.response.is_ok {
            return None;
        }
        if matches!(task.step, Step::Publish(_))
            && self.remote_metadata.position < *task.awaited.get_or_insert(ctx.remote.events.len())
        {
            return Some(task);
        }
        let step = match task.step {
            Step::Publish(SegmentState::CopyStarted) => Step::Upload,
            Step::Upload => Step::Publish(SegmentState::CopyFinished),
            Step::Publish(SegmentState::CopyFinished) => {
                let known = self.remote_metadata.log(part, ctx.bug)?.get(task.segments.last()?.id);
                known.is_none_or(|segment| segment.state >= SegmentState::DeleteStarted).then_some(Step::UndoUpload)?
            }
            Step::UndoUpload => return None,
            Step::Publish(SegmentState::DeleteStarted) if !ctx.bug.leaves_objects() => Step::Delete,
            Step::Publish(SegmentState::DeleteStarted) | Step::Delete => Step::Publish(SegmentState::DeleteFinished),
            Step::Publish(SegmentState::DeleteFinished) => {
                task.segments.pop();
                Step::Publish(SegmentState::DeleteStarted)
            }
        };
        self.send(part, task.epoch, task.segments, step, ctx)
    }

    /// Sends the request of a step for the last of `segments`. Returns `None` if there is nothing to send.
    fn send(
        &self,
        part: PartIndex,
        epoch: LeaderEpoch,
        segments: Vec<RemoteSegment>,
        step: Step,
        ctx: &mut Ctx<'_>,
    ) -> Option<Task> {
        let segment = segments.last()?;
        let log = &self.replicas[part].log;
        let partition = RemotePartition { topic: TOPIC.into(), topic_id: TOPIC_ID, partition: part as i32 };
        let request = match step {
            Step::Publish(SegmentState::CopyStarted) => {
                Request::Publish(Event::Added { partition, segment: segment.clone() })
            }
            Step::Publish(state) => Request::Publish(Event::update(&partition, segment, state, self.id, ctx.wall)),
            // Retention has deleted the segment since the plan was made.
            Step::Upload if segment.start < log.first_base() => return None,
            Step::Upload => {
                let batches = log.read(segment.start, segment.end, log.batches().len()).to_vec();
                let objects = Objects { part, batches, checkpoints: log.checkpoints(segment.end), is_late: false };
                Request::Upload(segment.id, Box::new(objects))
            }
            Step::UndoUpload | Step::Delete => Request::Delete(segment.id),
        };
        let response = ctx.remote.send(self.index, request, ctx.now, ctx.rng);
        Some(Task { epoch, segments, step, response, awaited: None })
    }

    /// Handles DeleteRecords for a random committed offset, if this broker leads the tiered partition.
    pub fn delete_records(&mut self, part: PartIndex, ctx: &mut Ctx<'_>) {
        let replica = &mut self.replicas[part];
        let (Some(epoch), Some(high_watermark)) = (replica.leader_epoch(), replica.high_watermark()) else { return };
        let ends = replica.log.whole().map(|batch| batch.header.next_offset());
        let committed: Vec<Offset> = ends.take_while(|end| *end <= high_watermark).collect();
        if let Some(offset) = ctx.rng.pick(&committed) {
            ctx.oracle.expired.record(part, epoch, *offset);
            replica.log.raise_start(*offset);
        }
    }
}
