//! The leader side of a simulated broker: requests from producers, consumers and followers.

use super::super::bug::Bug;
use super::super::context::Ctx;
use super::super::log::Batch;
use super::super::message::{Addr, FetchPartition, FetchedPartition, Message, PartIndex, broker_index};
use super::super::time::FETCH_WAIT;
use super::{Broker, DelayedFetch};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use logbus_state::partition::FollowerFetch;

/// Maximum number of batches per partition in a response to a follower.
const REPLICA_BATCHES: usize = 40;

impl Broker {
    pub(super) fn produce(&mut self, from: Addr, id: u64, part: PartIndex, batch: Batch, ctx: &mut Ctx<'_>) {
        let rules = self.rules;
        let index = self.index;
        let replica = &mut self.replicas[part];
        let end = replica.log.end();
        if let Some(result) = replica.produce(from, id, batch, rules, ctx.bug) {
            ctx.send(self.me, from, Message::Produced { id, part, result });
        }
        if replica.log.end() != end {
            replica.advance(index, rules, ctx);
            self.wake(part, ctx);
        }
    }

    pub(super) fn consumer_fetch(
        &self,
        part: PartIndex,
        offset: Offset,
        epoch: LeaderEpoch,
        max: usize,
        ctx: &mut Ctx<'_>,
    ) -> Result<(Offset, LeaderEpoch, Vec<Batch>), ErrorCode> {
        let replica = &self.replicas[part];
        let state = replica.leading(epoch)?;
        if offset < replica.log.start() || offset > replica.log.end() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let high_watermark = state.high_watermark();
        let batches = if offset < replica.log.local_start() {
            self.read_remote(part, (offset, high_watermark), max, ctx)?
        } else {
            replica.log.read(offset, high_watermark, max).to_vec()
        };
        Ok((high_watermark, state.assignment().leader_epoch, batches))
    }

    pub(super) fn locate(&self, part: PartIndex, epoch: LeaderEpoch, end: bool) -> Result<Offset, ErrorCode> {
        let replica = &self.replicas[part];
        replica.leading(epoch)?;
        Ok(if end { replica.log.end() } else { replica.log.start() })
    }

    /// Returns the end offset for consumers. Fails on a new leader that does not know yet how much of its log is
    /// committed (KIP-207).
    pub(super) fn readable_end(&self, part: PartIndex, epoch: LeaderEpoch, bug: Bug) -> Result<Offset, ErrorCode> {
        let state = self.replicas[part].leading(epoch)?;
        if state.knows_high_watermark() || bug.reports_unknown_end_offset() {
            Ok(state.high_watermark())
        } else {
            Err(ErrorCode::OffsetNotAvailable)
        }
    }

    pub(super) fn replica_fetch(
        &mut self,
        from: Addr,
        id: u64,
        follower: BrokerId,
        broker_epoch: i64,
        wants: Vec<FetchPartition>,
        ctx: &mut Ctx<'_>,
    ) {
        let mut moved = Vec::new();
        let mut rejected = Vec::new();
        for want in &wants {
            let eligibility = self.eligibility(follower, want.part);
            let replica = &mut self.replicas[want.part];
            if replica.check_position(want, ctx.bug.truncates_to_high_watermark()) != PositionCheck::Matches {
                continue;
            }
            let fetch = FollowerFetch {
                follower,
                broker_epoch,
                offset: want.position.offset,
                synced_offset: None,
                log_start: Offset::ZERO,
                knows_epoch: true,
            };
            match replica.follower_fetched(&fetch, eligibility, self.index, self.rules, ctx) {
                Ok(fetched) => {
                    if let Some(proposal) = fetched.proposal {
                        self.alter.submit(Broker::key(want.part), proposal);
                    }
                    if fetched.advanced {
                        moved.push(want.part);
                    }
                }
                Err(code) => rejected.push((want.part, code)),
            }
        }
        let delayed = DelayedFetch { from, id, follower, wants, deadline: ctx.now + FETCH_WAIT };
        self.respond_or_delay(delayed, &rejected, ctx);
        for part in moved {
            self.wake(part, ctx);
        }
        self.propose(ctx);
    }

    fn respond_or_delay(&mut self, delayed: DelayedFetch, rejected: &[(PartIndex, ErrorCode)], ctx: &mut Ctx<'_>) {
        let index = broker_index(delayed.follower).unwrap_or_default();
        let fenced = ctx.bug.truncates_to_high_watermark();
        let is_due = !rejected.is_empty() || delayed.deadline <= ctx.now;
        if !is_due && !delayed.wants.iter().any(|want| self.replicas[want.part].has_response(want, index, fenced)) {
            self.delayed_fetches.push(delayed);
            return;
        }
        let mut got = Vec::with_capacity(delayed.wants.len());
        for want in &delayed.wants {
            let mut response = self.replicas[want.part].fetch_response(want, fenced);
            if response.error == ErrorCode::OffsetMovedToTieredStorage
                && let Some(batches) = self.read_for_stranded_follower(want, REPLICA_BATCHES, ctx)
            {
                (response.error, response.batches) = (ErrorCode::None, batches);
            }
            if let Some((_, code)) = rejected.iter().find(|(part, _)| *part == want.part) {
                response.error = *code;
                response.batches.clear();
            }
            if response.error == ErrorCode::None {
                self.replicas[want.part].record_sent_high_watermark(index, response.high_watermark);
            }
            got.push(response);
        }
        ctx.send(self.me, delayed.from, Message::ReplicaFetched { id: delayed.id, got });
    }

    /// Tries to complete the delayed fetches of a partition.
    fn wake(&mut self, part: PartIndex, ctx: &mut Ctx<'_>) {
        self.wake_if(|delayed| delayed.wants.iter().any(|want| want.part == part), ctx);
    }

    /// Tries to complete all delayed fetches.
    pub(super) fn wake_all(&mut self, ctx: &mut Ctx<'_>) {
        self.wake_if(|_| true, ctx);
    }

    /// Completes the delayed fetches that have timed out.
    pub(super) fn expire_delayed_fetches(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now;
        self.wake_if(|delayed| delayed.deadline <= now, ctx);
    }

    fn wake_if(&mut self, predicate: impl Fn(&DelayedFetch) -> bool, ctx: &mut Ctx<'_>) {
        if !self.delayed_fetches.iter().any(&predicate) {
            return;
        }
        for delayed in std::mem::take(&mut self.delayed_fetches) {
            if predicate(&delayed) {
                self.respond_or_delay(delayed, &[], ctx);
            } else {
                self.delayed_fetches.push(delayed);
            }
        }
    }
}

/// Rereads the records of a fetch response at delivery time. A real response refers to a range of the leader's file,
/// which can contain other records if the broker has since lost leadership and truncated its log.
pub(crate) fn read_late(leader: &Broker, got: &mut [FetchedPartition]) {
    for FetchedPartition { part, batches, .. } in got {
        let Some(first) = batches.first().map(|batch| batch.header.base_offset) else { continue };
        let log = &leader.replicas[*part].log;
        let found = log.read(first, log.end(), batches.len());
        if found.len() == batches.len() && found[0].header.base_offset == first {
            batches.copy_from_slice(found);
        }
    }
}

/// How a follower's position relates to a leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PositionCheck {
    /// The leader has all records before the position.
    Matches,
    /// The logs diverge before the position.
    Diverges(LeaderEpoch, Offset),
    /// The leader rejects the position.
    Rejected(ErrorCode),
}

impl super::Replica {
    /// Validates a follower's position (`Partition.readRecords`). `skip_epoch_check` omits the divergence check of
    /// KIP-101 and KIP-595.
    pub(super) fn check_position(&self, want: &FetchPartition, skip_epoch_check: bool) -> PositionCheck {
        let position = &want.position;
        if let Err(code) = self.leading(position.leader_epoch) {
            return PositionCheck::Rejected(code);
        }
        if position.last_epoch != LeaderEpoch::NONE && !skip_epoch_check {
            let (epoch, end) = self.log.end_offset_for(position.last_epoch);
            if epoch == LeaderEpoch::NONE {
                return PositionCheck::Rejected(ErrorCode::OffsetOutOfRange);
            }
            if epoch < position.last_epoch || end < position.offset {
                return PositionCheck::Diverges(epoch, end);
            }
        }
        if position.offset < self.log.start() || position.offset > self.log.end() {
            return PositionCheck::Rejected(ErrorCode::OffsetOutOfRange);
        }
        if position.offset < self.log.local_start() {
            return PositionCheck::Rejected(ErrorCode::OffsetMovedToTieredStorage);
        }
        PositionCheck::Matches
    }

    fn has_response(&self, want: &FetchPartition, follower: usize, skip_epoch_check: bool) -> bool {
        let high_watermark = self.high_watermark().unwrap_or(Offset::ZERO);
        self.check_position(want, skip_epoch_check) != PositionCheck::Matches
            || want.position.offset < self.log.end()
            || self.has_newer_high_watermark(follower, high_watermark)
    }

    fn fetch_response(&self, want: &FetchPartition, skip_epoch_check: bool) -> FetchedPartition {
        let mut got = FetchedPartition {
            part: want.part,
            position: want.position,
            error: ErrorCode::None,
            diverging: None,
            high_watermark: self.high_watermark().unwrap_or(Offset::ZERO),
            log_start: self.log.start(),
            batches: Vec::new(),
        };
        match self.check_position(want, skip_epoch_check) {
            PositionCheck::Matches => {
                got.batches = self.log.read(want.position.offset, self.log.end(), REPLICA_BATCHES).to_vec();
            }
            PositionCheck::Diverges(epoch, end) => got.diverging = Some((epoch, end)),
            PositionCheck::Rejected(code) => got.error = code,
        }
        got
    }
}
