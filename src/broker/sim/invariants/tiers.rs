//! A tiered log is complete: each record from the log start offset on is on disk or in a finished copy, until retention
//! or DeleteRecords deletes it.
//!
//! These checks compare records and not leader epochs, so they are independent of the code that they test. They also
//! apply after an unclean election.

use std::collections::BTreeMap;

use super::super::controller::TOPIC;
use super::super::log::{Batch, SimLog};
use super::super::message::{PartIndex, broker_index};
use super::super::remote::Remote;
use super::super::world::World;
use super::Oracle;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_tiering::{Limits, RemoteSegment, SegmentState};

const WITHIN_RETENTION: &str = "retention deletes only records past its limits";
const HAS_COPY: &str = "every record is on disk or in a finished copy";
const READS_LOG: &str = "a remote read returns the records of the log";

/// The highest log start offset of each leader. A replica that has not learned it yet may refer to deleted segments.
#[derive(Debug, Default)]
pub struct Expired(BTreeMap<(PartIndex, LeaderEpoch), Offset>);

impl Expired {
    /// Records that the leader of `epoch` has deleted the records below `start`.
    pub(crate) fn record(&mut self, part: PartIndex, epoch: LeaderEpoch, start: Offset) {
        let highest = self.0.entry((part, epoch)).or_insert(start);
        *highest = start.max(*highest);
    }

    /// Returns the highest log start offset of the leaders from `epoch` on.
    fn start_since(&self, part: PartIndex, epoch: LeaderEpoch) -> Offset {
        let starts = self.0.range((part, epoch)..(part + 1, LeaderEpoch::NONE));
        starts.map(|(_, start)| *start).max().unwrap_or(Offset::ZERO)
    }

    fn contains(&self, part: PartIndex, batch: &Batch) -> bool {
        batch.header.base_offset < self.start_since(part, batch.header.leader_epoch)
    }
}

impl Oracle {
    /// Checks a replica that is about to raise its log start offset to `to`. `leads` is its epoch if it is the leader.
    pub(crate) fn check_log_start(
        &mut self,
        part: PartIndex,
        leads: Option<LeaderEpoch>,
        log: &SimLog,
        to: Offset,
        limits: Limits,
        now: TimestampMs,
    ) {
        // After an unclean election, a replica may keep a log start offset that belongs to the lost records.
        if self.elections.unclean == 0 && log.start() > self.expired.start_since(part, LeaderEpoch::NONE) {
            let what = format!("a log of partition {part} starts at {}, above that of every leader", log.start());
            self.report_violation(WITHIN_RETENTION, what);
        }
        let is_past_limits = |batch: &Batch| {
            limits.ms.is_some_and(|ms| now.get() - batch.header.max_timestamp.get() > ms)
                || limits.bytes.is_some_and(|bytes| log.end() - batch.header.next_offset() >= bytes as i64)
        };
        let mut deleted = log.whole().take_while(|batch| batch.header.next_offset() <= to);
        if let Some(batch) = deleted.find(|b| !(self.expired.contains(part, b) || leads.is_some() && is_past_limits(b)))
        {
            let offset = batch.header.base_offset;
            let end = log.end();
            let what =
                format!("partition {part} is deleted below {to} of {end}, but offset {offset} is within {limits:?}");
            self.report_violation(WITHIN_RETENTION, what);
        }
        if let Some(epoch) = leads {
            self.expired.record(part, epoch, to);
        }
    }

    /// Checks a leader that is about to delete a finished copy above its log start offset.
    pub(crate) fn check_discarded(
        &mut self,
        part: PartIndex,
        log: &SimLog,
        segment: &RemoteSegment,
        remote: &Remote,
        now: TimestampMs,
    ) {
        let is_old = |b: &Batch| remote.rules.retention.ms.is_some_and(|ms| now - b.header.max_timestamp > ms);
        let mut batches = remote.bucket.get(&segment.id).into_iter().flat_map(|copy| &copy.batches);
        if batches.any(|batch| !is_old(batch) || log.whole().any(|own| own == batch)) {
            let what = format!("segment {} of partition {part} is deleted, but is in use or too young", segment.start);
            self.report_violation(WITHIN_RETENTION, what);
        }
        self.expired.record(part, segment.last_epoch(), segment.end);
    }

    /// Checks a fetch for which the leader found no remote segment.
    pub(crate) fn check_hole(&mut self, part: PartIndex, log: &SimLog, offset: Offset) {
        let batch = log.whole().find(|batch| batch.header.last_offset() >= offset);
        if !batch.is_some_and(|batch| self.expired.contains(part, batch)) {
            self.report_violation(READS_LOG, format!("partition {part} has no remote segment for offset {offset}"));
        }
    }

    /// Checks the batches that a leader has read from the bucket.
    pub(crate) fn check_remote_read(&mut self, part: PartIndex, log: &SimLog, offset: Offset, batches: &[Batch]) {
        let expected = log.whole().skip_while(|batch| batch.header.last_offset() < offset);
        if !expected.take(batches.len()).eq(batches) {
            self.report_violation(
                READS_LOG,
                format!("a fetch at offset {offset} of partition {part} got other records"),
            );
        }
    }
}

/// Returns the batches that are in no finished and stored copy.
fn without_copy<'a>(
    remote: &'a Remote,
    part: PartIndex,
    batches: impl IntoIterator<Item = &'a Batch>,
) -> impl Iterator<Item = &'a Batch> {
    // The rest of the copy that had the previous batch.
    let mut rest: &[Batch] = &[];
    batches.into_iter().filter(move |batch| {
        if rest.first() != Some(batch) {
            let offset = batch.header.base_offset;
            let finished = remote.log(part).finished_after(offset).take_while(|segment| segment.start <= offset);
            let mut copies = finished.filter_map(|segment| remote.bucket.get(&segment.id));
            let found = copies.find_map(|copy| Some(&copy.batches[copy.batches.iter().position(|b| b == *batch)?..]));
            rest = found.unwrap_or_default();
        }
        rest.split_off_first().is_none()
    })
}

/// Checks that the records that have left each running broker's disk are in the bucket.
pub(in super::super) fn check_copies(world: &mut World) {
    for (index, slot) in world.brokers.iter().enumerate() {
        for (part, replica) in slot.broker().into_iter().flat_map(|broker| broker.replicas().iter().enumerate()) {
            let mut missing = without_copy(&world.remote, part, replica.log().offloaded());
            if let Some(batch) = missing.find(|batch| !world.oracle.expired.contains(part, batch)) {
                let offset = batch.header.base_offset;
                let epoch = batch.header.leader_epoch;
                let what = format!("broker {index} has no copy of offset {offset}, epoch {epoch}, of partition {part}");
                world.oracle.report_violation(HAS_COPY, what);
            }
        }
    }
}

/// Returns the work that tiered storage has left to do in an idle cluster, if any.
pub(super) fn pending_work(world: &World) -> Option<String> {
    let remote = &world.remote;
    if !remote.rules.is_enabled {
        return None;
    }
    for (part, partition) in world.newest_image().topic(TOPIC)?.iter() {
        let part = part as PartIndex;
        let log = |id| Some(world.brokers[broker_index(id)?].broker()?.replicas()[part].log());
        let leader = log(partition.leader)?;
        let closed_end = leader.segments().last()?.base;
        let closed = leader.whole().take_while(|batch| batch.header.next_offset() <= closed_end);
        if let Some(batch) = without_copy(remote, part, closed).next() {
            return Some(format!("offset {} of partition {part} is not copied", batch.header.base_offset));
        }
        for id in &partition.replicas {
            let segments = log(*id)?.segments();
            let (first, Limits { ms, bytes }) = (segments.first()?, remote.rules.local_retention);
            let newer = (segments.last()?.end - first.end) as u64;
            // Every record of an idle partition reaches an age limit. A follower depends on the leader's segments.
            let is_copied = first.end <= closed_end || *id == partition.leader;
            if first.size > 0 && (ms.is_some() || is_copied && bytes.is_some_and(|max| newer >= max)) {
                return Some(format!("broker {id} keeps segment {} of partition {part} on disk", first.base));
            }
        }
        let segments = remote.log(part);
        if let Some(old) = segments.segments().find(|s| s.end <= leader.start() || s.state > SegmentState::CopyFinished)
        {
            return Some(format!("remote segment {} of partition {part} is not deleted", old.start));
        }
        if remote.bucket.iter().any(|(id, copy)| copy.part == part && !copy.is_late && segments.get(*id).is_none()) {
            return Some(format!("the bucket has objects of a deleted segment of partition {part}"));
        }
    }
    (!remote.is_idle()).then(|| "a request to the bucket or the metadata topic is in flight".to_owned())
}
