//! The follower side of a simulated broker: fetching from partition leaders.

use super::super::context::Ctx;
use super::super::message::{Addr, Message, PartIndex, ReplicaGot, ReplicaWant, broker_at};
use super::super::time::{FETCH_BACKOFF_MS, MS, REQUEST_TIMEOUT};
use super::Broker;
use logbus_model::{ErrorCode, LeaderEpoch, Offset};
use logbus_state::replication::{Action, AppendFailure, FetchAnswer, Want};

impl Broker {
    /// Sends the requests for all partitions that are followed from one leader, unless a fetch is in flight.
    pub(super) fn fetch_from(&mut self, leader: usize, ctx: &mut Ctx<'_>) {
        if leader == self.place || !self.opened {
            return;
        }
        if let Some(asked) = self.fetching[leader] {
            if asked.until > ctx.now {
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
        let mut questions = Vec::new();
        for replica in self.replicas.iter_mut().filter(|replica| replica.follows() == Some(leader)) {
            match replica.follower.as_ref().and_then(|follower| follower.wants(ctx.wall)) {
                Some(Want::Records(position)) => wants.push(ReplicaWant { part: replica.part, position }),
                Some(Want::LeaderEnd(epoch)) => questions.push((replica.part, epoch, true)),
                Some(Want::LeaderStart(epoch)) => questions.push((replica.part, epoch, false)),
                None => {}
            }
        }
        for (part, epoch, end) in questions {
            if self.replicas[part].locating.is_none_or(|asked| asked.until <= ctx.now) {
                let asked = self.ask(ctx.now + REQUEST_TIMEOUT);
                self.replicas[part].locating = Some(asked);
                ctx.send(self.me, Addr::Broker(leader), Message::Locate { id: asked.id, part, epoch, end });
            }
        }
        if !wants.is_empty() {
            let asked = self.ask(ctx.now + REQUEST_TIMEOUT);
            self.fetching[leader] = Some(asked);
            let (follower, broker_epoch) = (self.id, self.epoch);
            let message = Message::ReplicaFetch { id: asked.id, follower, broker_epoch, wants };
            ctx.send(self.me, Addr::Broker(leader), message);
        }
    }

    pub(super) fn fetched(&mut self, from: Addr, id: u64, got: Vec<ReplicaGot>, ctx: &mut Ctx<'_>) {
        let Addr::Broker(leader) = from else { return };
        if self.fetching[leader].take_if(|asked| asked.id == id).is_none() {
            return;
        }
        for got in got {
            self.replicas[got.part].take(&got, self.place, ctx);
        }
        self.fetch_from(leader, ctx);
    }

    pub(super) fn located(
        &mut self,
        id: u64,
        part: PartIndex,
        epoch: LeaderEpoch,
        result: Result<Offset, ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        let replica = &mut self.replicas[part];
        if replica.locating.take_if(|asked| asked.id == id).is_none() {
            return;
        }
        let Some(follower) = &mut replica.follower else { return };
        let action = follower.located(epoch, result, &replica.log, ctx.wall, FETCH_BACKOFF_MS);
        replica.cut(action);
        if let Some(leader) = replica.follows() {
            self.fetch_from(leader, ctx);
        }
    }
}

impl super::Replica {
    /// Returns the index of the leader that this replica follows.
    pub(super) fn follows(&self) -> Option<usize> {
        let state = self.state.as_ref().filter(|_| self.follower.is_some())?;
        broker_at(state.assignment().leader)
    }

    /// Applies a leader's fetch response.
    fn take(&mut self, got: &ReplicaGot, place: usize, ctx: &mut Ctx<'_>) {
        let (Some(follower), Some(state)) = (&mut self.follower, &mut self.state) else { return };
        let answer = FetchAnswer { error: got.error, diverging: got.diverging };
        match follower.answered(&got.position, &answer, &self.log, ctx.wall, FETCH_BACKOFF_MS) {
            Action::Append => {
                let terms = got.batches.iter().map(|batch| batch.header.leader_epoch);
                let good = follower.of_this_term(terms);
                if self.log.append_copies(&got.batches[..good]).is_err() {
                    follower.append_failed(AppendFailure::Records, ctx.wall, FETCH_BACKOFF_MS);
                    return;
                }
                let before = state.high_watermark();
                let moved = state.follow(got.high_watermark, self.log.end());
                // Advance the log start in the same step: records that the leader has deleted were never compared with
                // its log, so they must not be readable.
                self.log.delete_below(got.log_start.min(state.high_watermark()));
                if moved {
                    ctx.oracle.ledger.followed(self.part, place, before, state.high_watermark(), &self.log);
                }
                follower.appended(&self.log);
            }
            action => self.cut(action),
        }
    }

    /// Truncates the log as the state machine requests.
    fn cut(&mut self, action: Action) {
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
