//! A partition replica: its log and its leader or follower state machine.

use super::super::context::Ctx;
use super::super::log::{Batch, SimLog};
use super::super::message::{Addr, Message, PartIndex};
use super::InFlight;
use super::tiering::Task;
use logbus_log::producers::{AppendDecision, ProducerRefusal};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use logbus_state::metadata::PartitionImage;
use logbus_state::partition::{
    Acks, AlterOutcome, Altered, Assigned, Assignment, Fetched, FollowerFetch, IsrProposal, IsrRules, LogEnds,
    PartitionState, ReplicaEligibility,
};
use logbus_state::replication::{FollowerState, Position};

/// A produce request that waits until its records are committed.
#[derive(Debug)]
struct PendingProduce {
    end: Offset,
    base: Offset,
    to: Addr,
    id: u64,
}

/// One partition on one broker.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(super) part: PartIndex,
    pub(super) log: SimLog,
    /// `None` until the metadata assigns the partition to this broker.
    pub(super) state: Option<PartitionState>,
    /// Set while the replica is a follower.
    pub(super) follower: Option<FollowerState>,
    /// The in-flight ListOffsets request to the leader.
    pub(super) locating: Option<InFlight>,
    /// The position at which a fetch failed with OFFSET_MOVED_TO_TIERED_STORAGE.
    pub(super) moved_at: Option<Position>,
    /// The running copy to the bucket.
    pub(super) copying: Option<Task>,
    /// The running deletion from the bucket.
    pub(super) deleting: Option<Task>,
    /// The high watermark last sent to each follower in this leader epoch, by follower index.
    sent_high_watermarks: Vec<Offset>,
    pending: Vec<PendingProduce>,
    /// Whether its log directory has failed.
    offline: bool,
}

impl Replica {
    pub(super) const fn new(part: PartIndex, log: SimLog) -> Replica {
        Replica {
            part,
            log,
            state: None,
            follower: None,
            locating: None,
            moved_at: None,
            copying: None,
            deleting: None,
            sent_high_watermarks: Vec::new(),
            pending: Vec::new(),
            offline: false,
        }
    }

    pub(super) fn into_log(self) -> SimLog {
        self.log
    }

    pub(super) fn sync(&mut self) {
        if !self.offline {
            self.log.sync();
        }
    }

    /// Returns whether its log directory has failed.
    pub const fn is_offline(&self) -> bool {
        self.offline
    }

    /// Stops serving the partition, because its log directory has failed.
    pub(super) fn go_offline(&mut self, me: BrokerId, keeps_fetching: bool, ctx: &mut Ctx<'_>) {
        self.offline = true;
        self.locating = None;
        self.fail_pending(me, ctx);
        if !keeps_fetching || self.follower.is_none() {
            self.close();
        }
    }

    /// Stops leading or following.
    pub(super) fn close(&mut self) {
        (self.state, self.follower, self.locating) = (None, None, None);
    }

    pub const fn log(&self) -> &SimLog {
        &self.log
    }

    /// Deletes all committed records, as retention would.
    pub(super) fn expire(&mut self) {
        if let Some(high_watermark) = self.high_watermark().filter(|_| !self.offline) {
            self.log.delete_below(high_watermark);
        }
    }

    /// Returns the high watermark, once the replica is assigned.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.state.as_ref().map(PartitionState::high_watermark)
    }

    /// Returns the leader epoch if this replica is the leader.
    pub fn leader_epoch(&self) -> Option<LeaderEpoch> {
        let state = self.state.as_ref().filter(|state| state.is_leader())?;
        Some(state.assignment().leader_epoch)
    }

    /// Returns whether the replica is idle. For a leader, every replica must be in sync and every record committed.
    pub fn is_settled(&self) -> bool {
        self.state.as_ref().is_none_or(|state| {
            let assignment = state.assignment();
            let whole = assignment.isr.len() == assignment.replicas.len() && state.high_watermark() == self.log.end();
            if state.is_leader() { whole && self.pending.is_empty() } else { self.follower.is_some() }
        })
    }

    /// Returns the partition state if this replica is the leader and `epoch` is its leader epoch.
    pub(super) fn leading(&self, epoch: LeaderEpoch) -> Result<&PartitionState, ErrorCode> {
        let state = self.state.as_ref().ok_or(ErrorCode::NotLeaderOrFollower)?;
        state.check_leader(epoch)?;
        Ok(state)
    }

    /// Applies an assignment from the controller.
    pub(super) fn assign(
        &mut self,
        me: BrokerId,
        index: usize,
        image: &PartitionImage,
        checkpoint: Offset,
        rules: IsrRules,
        ctx: &mut Ctx<'_>,
    ) {
        if self.offline {
            return;
        }
        let assignment = Assignment {
            leader: image.leader,
            leader_epoch: image.leader_epoch,
            partition_epoch: image.partition_epoch,
            replicas: image.replicas.clone(),
            isr: image.isr.clone(),
        };
        let end = self.log.end();
        let assigned = match &mut self.state {
            None => {
                let mut state = PartitionState::new(me, assignment, checkpoint.min(end).max(self.log.start()));
                state.begin(end, ctx.wall);
                let assigned = if state.is_leader() { Assigned::Leads } else { Assigned::Follows };
                self.state = Some(state);
                assigned
            }
            Some(state) => state.assign(assignment, end, ctx.wall),
        };
        let epoch = image.leader_epoch;
        match assigned {
            Assigned::Stale => return,
            Assigned::Leads => {
                ctx.oracle.leaders.record_leader(self.part, epoch, index);
                self.log.begin_epoch(epoch);
                (self.follower, self.locating) = (None, None);
                self.sent_high_watermarks.clear();
                // Records from an earlier leader epoch may still be committed. Their producers retry.
                self.fail_pending(me, ctx);
            }
            Assigned::Follows => {
                self.fail_pending(me, ctx);
                if ctx.bug.truncates_to_high_watermark()
                    && let Some(state) = &mut self.state
                {
                    self.log.truncate(state.high_watermark());
                    state.clamp(self.log.start(), self.log.end());
                }
                self.follower = Some(FollowerState::new(epoch, &self.log));
                self.locating = None;
            }
            Assigned::Updated => {}
        }
        self.advance(index, rules, ctx);
    }

    /// Deletes the replica and its log after the partition was reassigned to other brokers.
    pub(super) fn leave(&mut self, me: BrokerId, ctx: &mut Ctx<'_>) {
        self.fail_pending(me, ctx);
        *self = Replica { offline: self.offline, ..Replica::new(self.part, SimLog::default()) };
    }

    fn fail_pending(&mut self, me: BrokerId, ctx: &mut Ctx<'_>) {
        let from = Addr::Broker(me.get() as usize - 1);
        for pending in std::mem::take(&mut self.pending) {
            let result = Err(ErrorCode::NotLeaderOrFollower);
            ctx.send(from, pending.to, Message::Produced { id: pending.id, part: self.part, result });
        }
    }

    /// Advances the high watermark as far as possible. Returns whether it changed.
    pub(super) fn advance(&mut self, index: usize, rules: IsrRules, ctx: &mut Ctx<'_>) -> bool {
        let Some(state) = &mut self.state else { return false };
        let before = state.high_watermark();
        if !state.advance(self.log.end(), rules, ctx.wall) {
            return false;
        }
        self.on_high_watermark_advanced(before, index, rules, ctx);
        true
    }

    /// Completes the produce requests that the new high watermark covers.
    fn on_high_watermark_advanced(&mut self, before: Offset, index: usize, rules: IsrRules, ctx: &mut Ctx<'_>) {
        let Some(state) = &self.state else { return };
        let high_watermark = state.high_watermark();
        let epoch = state.assignment().leader_epoch;
        ctx.oracle.watermarks.leader(self.part, epoch, index, high_watermark);
        ctx.oracle.ledger.committed(self.part, index, epoch, before, high_watermark, &self.log);
        let part = self.part;
        self.pending.retain(|pending| {
            if pending.end > high_watermark {
                return true;
            }
            let result = state.check_enough_replicas(rules.min_insync).map(|()| pending.base);
            ctx.send(Addr::Broker(index), pending.to, Message::Produced { id: pending.id, part, result });
            false
        });
    }

    /// Validates and appends a producer's batch. Returns the result if it is already known.
    pub(super) fn produce(
        &mut self,
        from: Addr,
        id: u64,
        batch: Batch,
        rules: IsrRules,
        bug: super::super::bug::Bug,
    ) -> Option<Result<Offset, ErrorCode>> {
        let Some(state) = &self.state else { return Some(Err(ErrorCode::NotLeaderOrFollower)) };
        let epoch = match state.validate_append(Acks::All, rules.min_insync) {
            Ok(epoch) => epoch,
            Err(code) => return Some(Err(code)),
        };
        let (base, end) = match self.log.validate(&batch.header) {
            Ok(AppendDecision::Duplicate(_)) if bug.appends_duplicates() => {
                (self.log.append(batch, epoch), self.log.end())
            }
            Ok(AppendDecision::Duplicate(known)) => (known.first_offset(), known.last_offset.next()),
            Ok(AppendDecision::Append) => (self.log.append(batch, epoch), self.log.end()),
            Err(ProducerRefusal::OutOfOrderSequence { .. }) => {
                return Some(Err(ErrorCode::OutOfOrderSequenceNumber));
            }
            Err(_) => return Some(Err(ErrorCode::InvalidProducerEpoch)),
        };
        if bug.acks_before_commit() {
            return Some(Ok(base));
        }
        if end <= state.high_watermark() {
            return Some(state.check_enough_replicas(rules.min_insync).map(|()| base));
        }
        self.pending.push(PendingProduce { end, base, to: from, id });
        None
    }

    /// Records a follower's fetch whose epoch and offset are valid.
    pub(super) fn follower_fetched(
        &mut self,
        fetch: &FollowerFetch,
        eligibility: ReplicaEligibility,
        index: usize,
        rules: IsrRules,
        ctx: &mut Ctx<'_>,
    ) -> Result<Fetched, ErrorCode> {
        let state = self.state.as_mut().ok_or(ErrorCode::NotLeaderOrFollower)?;
        let before = state.high_watermark();
        let ends = LogEnds { end: self.log.end(), counted: self.log.end() };
        let fetched = state.follower_fetched(fetch, eligibility, ends, rules, ctx.wall)?;
        if fetched.advanced {
            self.on_high_watermark_advanced(before, index, rules, ctx);
        }
        Ok(fetched)
    }

    /// Applies the controller's response to an ISR proposal. Returns whether to retry it.
    pub(super) fn altered(
        &mut self,
        sent: &IsrProposal,
        outcome: &AlterOutcome,
        index: usize,
        rules: IsrRules,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        let Some(state) = &mut self.state else { return false };
        match state.altered(sent, outcome) {
            Altered::Committed | Altered::Withdrawn => {
                self.advance(index, rules, ctx);
                false
            }
            Altered::Retry => true,
            Altered::Late | Altered::GivenUp => false,
        }
    }

    /// Returns whether the high watermark is higher than the one last sent to a follower.
    pub(super) fn has_newer_high_watermark(&self, follower: usize, high_watermark: Offset) -> bool {
        self.sent_high_watermarks.get(follower).copied().unwrap_or(Offset::NONE) < high_watermark
    }

    /// Records the high watermark sent to a follower.
    pub(super) fn record_sent_high_watermark(&mut self, follower: usize, high_watermark: Offset) {
        if self.sent_high_watermarks.len() <= follower {
            self.sent_high_watermarks.resize(follower + 1, Offset::NONE);
        }
        self.sent_high_watermarks[follower] = high_watermark;
    }
}
