//! The follower side of a simulated broker: fetching from partition leaders.

use super::super::context::Ctx;
use super::super::message::{Addr, FetchPartition, FetchedPartition, Message, PartIndex, broker_index};
use super::super::time::{FETCH_BACKOFF_MS, MS, REQUEST_TIMEOUT};
use super::Broker;
use logbus_model::{ErrorCode, LeaderEpoch, Offset};
use logbus_state::replication::{Action, AppendFailure, FetchOutcome, Want};

impl Broker {
    /// Sends the requests for all partitions that are followed from one leader, unless a fetch is in flight.
    pub(super) fn fetch_from(&mut self, leader: usize, ctx: &mut Ctx<'_>) {
        if leader == self.index || !self.opened {
            return;
        }
        if let Some(request) = self.fetching[leader] {
            if request.deadline > ctx.now {
                return;
            }
            self.fetching[leader] = None;
            for replica in self.replicas.iter_mut().filter(|replica| replica.follows() == Some(leader)) {
                if let Some(follower) = &mut replica.follower {
                    follower.delay(ctx.wall, FETCH_BACKOFF_MS);
                }
            }
        }
        let mut wants = Vec::new();
        let mut offset_queries = Vec::new();
        for replica in self.replicas.iter_mut().filter(|replica| replica.follows() == Some(leader)) {
            match replica.follower.as_ref().and_then(|follower| follower.wants(ctx.wall)) {
                Some(Want::Records(position)) => wants.push(FetchPartition { part: replica.part, position }),
                Some(Want::LeaderEnd(epoch)) => offset_queries.push((replica.part, epoch, true)),
                Some(Want::LeaderStart(epoch)) => offset_queries.push((replica.part, epoch, false)),
                None => {}
            }
        }
        for (part, epoch, end) in offset_queries {
            if self.replicas[part].locating.is_none_or(|request| request.deadline <= ctx.now) {
                let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
                self.replicas[part].locating = Some(request);
                ctx.send(self.me, Addr::Broker(leader), Message::ListOffsets { id: request.id, part, epoch, end });
            }
        }
        if !wants.is_empty() {
            let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
            self.fetching[leader] = Some(request);
            let follower = self.id;
            let broker_epoch = self.epoch;
            let message = Message::ReplicaFetch { id: request.id, follower, broker_epoch, wants };
            ctx.send(self.me, Addr::Broker(leader), message);
        }
    }

    pub(super) fn handle_fetch_response(&mut self, from: Addr, id: u64, got: Vec<FetchedPartition>, ctx: &mut Ctx<'_>) {
        let Addr::Broker(leader) = from else { return };
        if self.fetching[leader].take_if(|request| request.id == id).is_none() {
            return;
        }
        for got in got {
            self.replicas[got.part].apply_fetch_response(&got, self.index, ctx);
        }
        self.fetch_from(leader, ctx);
    }

    pub(super) fn handle_offset_response(
        &mut self,
        id: u64,
        part: PartIndex,
        epoch: LeaderEpoch,
        result: Result<Offset, ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        let replica = &mut self.replicas[part];
        if replica.locating.take_if(|request| request.id == id).is_none() {
            return;
        }
        let Some(follower) = &mut replica.follower else { return };
        let action = follower.located(epoch, result, &replica.log, ctx.wall, FETCH_BACKOFF_MS);
        replica.apply_truncation(action);
        if let Some(leader) = replica.follows() {
            self.fetch_from(leader, ctx);
        }
    }
}

impl super::Replica {
    /// Returns the index of the leader that this replica follows.
    pub(super) fn follows(&self) -> Option<usize> {
        let state = self.state.as_ref().filter(|_| self.follower.is_some())?;
        broker_index(state.assignment().leader)
    }

    /// Applies a leader's fetch response.
    fn apply_fetch_response(&mut self, got: &FetchedPartition, index: usize, ctx: &mut Ctx<'_>) {
        if self.is_offline() {
            if got.error != ErrorCode::None || got.diverging.is_some() || !got.batches.is_empty() {
                self.close();
            }
            return;
        }
        let (Some(follower), Some(state)) = (&mut self.follower, &mut self.state) else { return };
        if got.error == ErrorCode::OffsetMovedToTieredStorage {
            self.moved_at = Some(got.position);
        }
        let response = FetchOutcome { error: got.error, diverging: got.diverging };
        match follower.on_response(&got.position, &response, &self.log, ctx.wall, FETCH_BACKOFF_MS) {
            Action::Append => {
                let epochs = got.batches.iter().map(|batch| batch.header.leader_epoch);
                let good = follower.appendable_batches(epochs);
                if self.log.append_as_follower(&got.batches[..good]).is_err() {
                    follower.append_failed(AppendFailure::Records, ctx.wall, FETCH_BACKOFF_MS);
                    return;
                }
                let before = state.high_watermark();
                let moved = state.follow(got.high_watermark, self.log.end());
                // Advance the log start in the same step: records that the leader has deleted were never compared with
                // its log, so they must not be readable.
                let log_start = got.log_start.min(state.high_watermark());
                if ctx.remote.rules.is_enabled {
                    self.log.raise_start(log_start);
                } else {
                    self.log.delete_below(log_start);
                }
                if moved {
                    ctx.oracle.ledger.followed(self.part, index, before, state.high_watermark(), &self.log);
                }
                follower.appended(&self.log);
            }
            action => self.apply_truncation(action),
        }
    }

    /// Truncates the log as the state machine requests.
    fn apply_truncation(&mut self, action: Action) {
        if self.is_offline() {
            return self.close();
        }
        let (Some(follower), Some(state)) = (&mut self.follower, &mut self.state) else { return };
        match action {
            Action::Truncate(to) => self.log.truncate(to),
            Action::StartOver(to) => self.log.start_over(to),
            Action::Append | Action::Nothing => return,
        }
        state.clamp(self.log.start(), self.log.end());
        follower.truncated(&self.log);
    }
}

/// A backoff shorter than a broker tick would last until the next tick.
const _: () = assert!(super::super::time::BROKER_TICK <= FETCH_BACKOFF_MS as u64 * MS);
