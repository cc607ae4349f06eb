//! Reads from the bucket: for consumers, and for followers that start their log after a remote segment.

use super::super::context::Ctx;
use super::super::log::{Batch, SimLog};
use super::super::message::{Addr, FetchPartition, Message, PartIndex};
use super::super::time::REQUEST_TIMEOUT;
use super::Broker;
use super::tiering::history;
use logbus_model::{ErrorCode, LeaderEpoch, Offset};
use logbus_tiering::RemoteSegment;

/// A leader's responses to the ListOffsets and OffsetForLeaderEpoch requests of a follower that starts from the bucket.
#[derive(Clone)]
pub struct LeaderLog {
    log: SimLog,
    /// The first offset without a copy, if the leader's metadata has loaded.
    copied_end: Option<Offset>,
}

impl std::fmt::Debug for LeaderLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let LeaderLog { log, copied_end } = self;
        write!(
            f,
            "start {}, local start {}, copied {copied_end:?}, {:?}",
            log.start(),
            log.local_start(),
            log.history()
        )
    }
}

impl Broker {
    /// Serves a fetch below the local log start offset.
    pub(super) fn read_remote(
        &self,
        part: PartIndex,
        (offset, limit): (Offset, Offset),
        max: usize,
        ctx: &mut Ctx<'_>,
    ) -> Result<Vec<Batch>, ErrorCode> {
        let log = &self.replicas[part].log;
        let remote = self.remote_metadata.log(part, ctx.bug).ok_or(ErrorCode::ReplicaNotAvailable)?;
        let Some(piece) = remote.contiguous(history(log, ctx.bug), offset).next() else {
            ctx.oracle.check_hole(part, log, offset);
            return Err(ErrorCode::UnknownServerError);
        };
        let objects = ctx.remote.get(self.index, piece.segment.id, ctx.now).ok_or(ErrorCode::UnknownServerError)?;
        let from = objects.batches.iter().skip_while(|batch| batch.header.last_offset() < offset);
        let within = from.take_while(|batch| batch.header.next_offset() <= piece.to.min(limit));
        let batches: Vec<Batch> = within.take(max).copied().collect();
        ctx.oracle.check_remote_read(part, log, offset, &batches);
        ctx.remote.usage.reads += 1;
        Ok(batches)
    }

    /// Serves a follower from the bucket if there is no remote segment that it could start after.
    pub(super) fn read_for_stranded_follower(
        &self,
        want: &FetchPartition,
        max: usize,
        ctx: &mut Ctx<'_>,
    ) -> Option<Vec<Batch>> {
        let log = &self.replicas[want.part].log;
        let remote = self.remote_metadata.log(want.part, ctx.bug)?;
        if remote.has_follower_start(history(log, ctx.bug), log.local_start()) || ctx.bug.strands_followers() {
            return None;
        }
        self.read_remote(want.part, (want.position.offset, log.end()), max, ctx).ok()
    }

    /// Requests the leader's offsets if a fetch has failed with OFFSET_MOVED_TO_TIERED_STORAGE.
    pub(super) fn request_leader_log(&mut self, part: PartIndex, ctx: &mut Ctx<'_>) {
        let replica = &mut self.replicas[part];
        let (Some(position), Some(leader)) = (replica.moved_at, replica.follows()) else { return };
        if replica.locating.is_none_or(|request| request.deadline <= ctx.now) {
            let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
            self.replicas[part].locating = Some(request);
            let epoch = position.leader_epoch;
            ctx.send(self.me, Addr::Broker(leader), Message::DescribeLog { id: request.id, part, epoch });
        }
    }

    pub(super) fn describe_log(&self, part: PartIndex, epoch: LeaderEpoch, ctx: &Ctx<'_>) -> Option<Box<LeaderLog>> {
        self.replicas[part].leading(epoch).ok()?;
        let log = self.replicas[part].log.clone();
        let remote = self.remote_metadata.log(part, ctx.bug);
        let copied_end = remote.map(|remote| remote.copied_end(history(&log, ctx.bug), log.local_start()));
        Some(Box::new(LeaderLog { log, copied_end }))
    }

    /// Restarts a follower's log after a remote segment. If that fails, its next fetch starts another attempt.
    pub(super) fn start_from_bucket(
        &mut self,
        id: u64,
        part: PartIndex,
        leader: Option<Box<LeaderLog>>,
        ctx: &mut Ctx<'_>,
    ) {
        let replica = &mut self.replicas[part];
        if replica.locating.take_if(|request| request.id == id).is_none() {
            return;
        }
        let position = replica.moved_at.take();
        let remote = self.remote_metadata.log(part, ctx.bug);
        let (Some(follower), Some(state)) = (&mut replica.follower, &mut replica.state) else { return };
        let (Some(leader), Some(remote), true) = (leader, remote, position == Some(follower.position())) else {
            return;
        };
        // Every second broker has `follower.fetch.last.tiered.offset.enable`.
        let local_start = leader.log.local_start();
        let target = leader.copied_end.filter(|_| self.index.is_multiple_of(2)).unwrap_or(local_start);
        let is_confirmed = |segment: &&RemoteSegment| {
            let (epoch, end) = leader.log.end_offset_for(segment.last_epoch());
            (epoch == segment.last_epoch() && end >= segment.end) || ctx.bug.ignores_segment_epochs()
        };
        let Some(segment) = remote.follower_starts(local_start, target).into_iter().find(is_confirmed) else { return };
        let Some(objects) = ctx.remote.get(self.index, segment.id, ctx.now) else { return };
        replica.log.start_after(segment.end, objects.checkpoints.clone(), &leader.log);
        state.clamp(segment.end, segment.end);
        follower.truncated(&replica.log);
        ctx.remote.usage.follower_starts += 1;
        ctx.remote.needs_check = true;
    }
}
