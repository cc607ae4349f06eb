//! A broker's replication state for one partition: append validation, the high watermark and the ISR
//! (`Partition.scala`, KIP-101, KIP-497, KIP-903, KIP-966).
//!
//! # Usage
//! [`PartitionState`] has no log and no clock, so the caller passes in offsets and time. Create it with
//! [`PartitionState::new`], and call [`PartitionState::begin`] once the log end offset is known. Then:
//! - Pass partition metadata to [`PartitionState::assign`], and broker fencing or re-registration to
//!   [`PartitionState::broker_changed`].
//! - On the leader, call [`PartitionState::advance`] after each append, [`PartitionState::follower_fetched`] for each
//!   follower fetch (after validating its epoch and offset), and [`PartitionState::shrink`] periodically.
//! - The last two may return an [`IsrProposal`] to send in AlterPartition. At most one is in flight. Pass the response
//!   to [`PartitionState::altered`]. Call `advance` after [`Altered::Committed`] and [`Altered::Withdrawn`], and resend
//!   the proposal after [`Altered::Retry`].
//! - On a follower, call [`PartitionState::follow`] with the leader's high watermark, and [`PartitionState::clamp`]
//!   after a truncation. [`crate::replication`] decides what to fetch.

mod isr;
mod leader;
mod rejected_batches;
#[cfg(test)]
mod tests;
mod verification;

pub use isr::{AlterOutcome, Altered, IsrProposal};
pub use leader::{Follower, FollowerFetch, LogEnds, ReplicaEligibility};
pub use rejected_batches::RejectedBatches;
pub use verification::{VerificationGuard, Verifications};

use self::leader::LeaderState;
use crate::metadata::Replicas;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs};

/// The `acks` setting of a produce request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// No response.
    None,
    /// Respond after the leader's append.
    Leader,
    /// Respond once all in-sync replicas have the batch.
    All,
}

impl Acks {
    /// Parses the `acks` field.
    ///
    /// # Errors
    /// INVALID_REQUIRED_ACKS for any value other than 0, 1 and -1.
    pub const fn from_wire(acks: i16) -> Result<Acks, ErrorCode> {
        match acks {
            0 => Ok(Acks::None),
            1 => Ok(Acks::Leader),
            -1 => Ok(Acks::All),
            _ => Err(ErrorCode::InvalidRequiredAcks),
        }
    }
}

/// Upper bound of the records that a fetch may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Up to the high watermark.
    ReadUncommitted,
    /// Up to the last stable offset.
    ReadCommitted,
    /// Up to the log end offset, for followers.
    Replica,
}

/// Partition state from the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The leader, or none.
    pub leader: BrokerId,
    /// Leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// Partition epoch.
    pub partition_epoch: i32,
    /// All replicas, the preferred leader first.
    pub replicas: Replicas,
    /// In-sync replicas.
    pub isr: Replicas,
}

/// Topic and broker configs that govern the ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrRules {
    /// `min.insync.replicas`.
    pub min_insync: usize,
    /// `replica.lag.time.max.ms`.
    pub max_lag_ms: i64,
}

/// Result of [`PartitionState::assign`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assigned {
    /// The assignment is older than the current one, and was ignored.
    Stale,
    /// The assignment was applied, with the same leader epoch.
    Updated,
    /// This broker leads a new leader epoch, which starts at the log end offset.
    Leads,
    /// This broker does not lead the new leader epoch.
    Follows,
}

/// Replication state of a partition on its leader or a follower.
#[derive(Clone, Debug)]
pub struct PartitionState {
    local_id: BrokerId,
    assignment: Assignment,
    high_watermark: Offset,
    /// `None` unless this broker leads and there are other replicas.
    leader_state: Option<Box<LeaderState>>,
    /// Whether tiered storage may have records beyond the end of this replica's log.
    may_lack_remote_records: bool,
}

impl PartitionState {
    /// Creates the state from the controller's assignment and the checkpointed high watermark.
    pub const fn new(local_id: BrokerId, assignment: Assignment, high_watermark: Offset) -> PartitionState {
        PartitionState { local_id, assignment, high_watermark, leader_state: None, may_lack_remote_records: false }
    }

    /// Returns the current assignment, including accepted AlterPartition responses.
    pub const fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// Returns whether this broker is the leader in `assignment`.
    pub fn leads_in(&self, assignment: &Assignment) -> bool {
        assignment.leader == self.local_id
    }

    /// Returns whether this broker is the leader.
    pub fn is_leader(&self) -> bool {
        self.assignment.leader == self.local_id
    }

    /// Returns the high watermark, the first offset that consumers may not read yet.
    pub const fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns whether this broker is in the ISR, according to its latest metadata.
    pub fn is_in_sync(&self) -> bool {
        self.assignment.isr.contains(&self.local_id)
    }

    /// Starts the initial leader epoch, once the log end offset is known.
    pub fn begin(&mut self, log_end: Offset, now: TimestampMs) {
        self.update_leader_state(&Replicas::new(), true, log_end, now);
    }

    /// Applies an assignment from the controller, unless it is stale. An equal partition epoch is accepted, because an
    /// AlterPartition response may have arrived first.
    pub fn assign(&mut self, assignment: Assignment, log_end: Offset, now: TimestampMs) -> Assigned {
        let current = &self.assignment;
        if assignment.partition_epoch < current.partition_epoch || assignment.leader_epoch < current.leader_epoch {
            return Assigned::Stale;
        }

        let is_new_epoch = assignment.leader_epoch > current.leader_epoch;
        let is_newer = is_new_epoch || assignment.partition_epoch > current.partition_epoch;
        let previous = std::mem::replace(&mut self.assignment, assignment);
        if is_newer && let Some(leader_state) = &mut self.leader_state {
            // The partition epoch moved on, so any pending proposal was either applied or rejected.
            leader_state.clear_proposal();
        }
        self.update_leader_state(&previous.isr, is_new_epoch, log_end, now);

        match (is_new_epoch, self.is_leader()) {
            (false, _) => Assigned::Updated,
            (true, true) => Assigned::Leads,
            (true, false) => Assigned::Follows,
        }
    }

    /// Creates, updates or drops the follower state, which only a leader with followers has.
    fn update_leader_state(&mut self, isr_before: &Replicas, is_new_epoch: bool, log_end: Offset, now: TimestampMs) {
        if !self.is_leader() || self.assignment.replicas.len() < 2 {
            self.leader_state = None;
            return;
        }

        let is_new_state = self.leader_state.is_none();
        let epoch_start = if is_new_epoch || is_new_state { Some(log_end) } else { None };
        let leader_state = self.leader_state.get_or_insert_with(|| Box::new(LeaderState::new(log_end)));
        let isr_before = if is_new_state { &self.assignment.isr } else { isr_before };
        leader_state.update_assignment(self.local_id, &self.assignment, isr_before, epoch_start, now);
    }

    /// Validates a client's leader epoch (KIP-320). -1 skips the check.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH if the client is behind, UNKNOWN_LEADER_EPOCH if it is ahead. NOT_LEADER_OR_FOLLOWER while the
    /// leader of a tiered partition does not know where its log ends.
    pub fn check_epoch(&self, client: LeaderEpoch) -> Result<(), ErrorCode> {
        let current = self.assignment.leader_epoch;
        if self.is_resuming() {
            Err(ErrorCode::NotLeaderOrFollower)
        } else if client == LeaderEpoch::NONE || client == current {
            Ok(())
        } else if client < current {
            Err(ErrorCode::FencedLeaderEpoch)
        } else {
            Err(ErrorCode::UnknownLeaderEpoch)
        }
    }

    /// Checks that this broker is the leader in the client's leader epoch.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, or an error from `check_epoch`.
    pub fn check_leader(&self, client: LeaderEpoch) -> Result<(), ErrorCode> {
        self.check_epoch(client)?;
        if self.is_leader() { Ok(()) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Returns the ISR size that an acks=all append needs, capped at the replication factor.
    fn effective_min_isr(&self, min_insync: usize) -> usize {
        min_insync.min(self.assignment.replicas.len())
    }

    /// Returns whether the ISR is too small for the high watermark to advance.
    pub fn is_under_min_isr(&self, min_insync: usize) -> bool {
        self.assignment.isr.len() < self.effective_min_isr(min_insync)
    }

    /// Returns whether the ISR would be below the minimum without its leader. The next leader could then not advance the
    /// high watermark, so the followers must learn it promptly, or committed records would stay hidden.
    pub fn needs_every_isr_member(&self, min_insync: usize) -> bool {
        self.assignment.isr.len() <= self.effective_min_isr(min_insync)
    }

    /// Validates an append before it is written, and returns the leader epoch.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, or NOT_ENOUGH_REPLICAS for acks=all while the ISR is below the minimum.
    pub fn validate_append(&self, acks: Acks, min_insync: usize) -> Result<LeaderEpoch, ErrorCode> {
        if !self.is_leader() || self.may_lack_remote_records {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if acks == Acks::All && self.is_under_min_isr(min_insync) {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        Ok(self.assignment.leader_epoch)
    }

    /// Checks the ISR size once the high watermark has passed an acks=all append (`checkEnoughReplicasReachOffset`).
    /// Replicas in a pending ISR expansion count.
    ///
    /// # Errors
    /// NOT_ENOUGH_REPLICAS_AFTER_APPEND if the ISR has shrunk below the minimum.
    pub fn check_enough_replicas(&self, min_insync: usize) -> Result<(), ErrorCode> {
        let joining =
            self.leader_state.as_ref().map_or(0, |leader_state| leader_state.pending_additions(&self.assignment.isr));
        if self.assignment.isr.len() + joining < self.effective_min_isr(min_insync) {
            return Err(ErrorCode::NotEnoughReplicasAfterAppend);
        }
        Ok(())
    }

    /// Advances the high watermark to the lowest log end offset in the ISR and any pending expansion, and returns
    /// `true` if it moved. `log_end` is how far the local log counts. It does not advance while the ISR is below
    /// `min.insync.replicas` (Kafka 4.x, KIP-966).
    ///
    /// A recently caught-up follower outside the ISR also holds it back. Otherwise that follower could never catch up
    /// with a leader that is alone in the ISR (`maybeIncrementLeaderHW`).
    pub fn advance(&mut self, log_end: Offset, rules: IsrRules, now: TimestampMs) -> bool {
        if !self.is_leader() || self.assignment.isr.len() < self.effective_min_isr(rules.min_insync) {
            return false;
        }

        let committed = match &self.leader_state {
            None => log_end,
            Some(leader_state) => leader_state.committed_offset(&self.assignment.isr, log_end, rules, now),
        };
        let moved = committed > self.high_watermark;
        self.high_watermark = self.high_watermark.max(committed);
        moved
    }

    /// Returns whether the leader's high watermark has reached the start of its epoch (KIP-207).
    pub fn knows_high_watermark(&self) -> bool {
        self.leader_state.as_ref().is_none_or(|leader_state| leader_state.epoch_start() <= self.high_watermark)
    }

    /// Handles a follower fetch with a valid epoch and offset. Updates the follower's position, proposes an ISR
    /// expansion if it has caught up or a shrink if its disk is full, and advances the high watermark. An error skips
    /// the last two.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER for a stale broker epoch (KIP-903). For a broker that is not a known replica,
    /// UNKNOWN_LEADER_EPOCH, or NOT_LEADER_OR_FOLLOWER if the fetch has no leader epoch.
    pub fn follower_fetched(
        &mut self,
        fetch: &FollowerFetch,
        eligibility: ReplicaEligibility,
        log: LogEnds,
        rules: IsrRules,
        now: TimestampMs,
    ) -> Result<Fetched, ErrorCode> {
        let unknown_replica =
            if fetch.knows_epoch { ErrorCode::UnknownLeaderEpoch } else { ErrorCode::NotLeaderOrFollower };
        let min_isr = self.effective_min_isr(rules.min_insync);
        let leader_state = self.leader_state.as_mut().ok_or(unknown_replica)?;
        leader_state.record_fetch(fetch, eligibility, log.end, now).ok_or(unknown_replica)??;

        let proposal = if fetch.log_start == FollowerFetch::OUT_OF_SPACE {
            leader_state.shrink(self.local_id, &self.assignment, log.end, rules.max_lag_ms, now)
        } else {
            leader_state.expand(fetch.follower, self.local_id, &self.assignment, self.high_watermark, min_isr)
        };
        let advanced = self.advance(log.counted, rules, now);
        Ok(Fetched { advanced, proposal })
    }

    /// Updates a broker that was fenced or has a new epoch. If this returns `true`, call [`PartitionState::advance`].
    pub fn broker_changed(&mut self, broker: BrokerId, eligibility: ReplicaEligibility) -> bool {
        self.leader_state.as_mut().is_some_and(|leader_state| leader_state.broker_changed(broker, eligibility))
    }

    /// Proposes an ISR without the replicas that have not caught up within `replica.lag.time.max.ms`.
    pub fn shrink(&mut self, log_end: Offset, rules: IsrRules, now: TimestampMs) -> Option<IsrProposal> {
        self.leader_state.as_mut()?.shrink(self.local_id, &self.assignment, log_end, rules.max_lag_ms, now)
    }

    /// Proposes an ISR without the demoted followers, as far as `min.insync.replicas` allows.
    pub fn shrink_demoted(&mut self, rules: IsrRules, is_demoted: impl Fn(BrokerId) -> bool) -> Option<IsrProposal> {
        let min_isr = self.effective_min_isr(rules.min_insync);
        self.leader_state.as_mut()?.shrink_demoted(self.local_id, &self.assignment, min_isr, is_demoted)
    }

    /// Returns whether this leader has proposed an ISR, and does not know the outcome yet.
    pub fn has_isr_proposal(&self) -> bool {
        self.leader_state.as_ref().is_some_and(|leader_state| leader_state.has_proposal())
    }

    /// Handles the controller's response to a proposal (`handleAlterPartitionUpdate`, `handleAlterPartitionError`).
    pub fn altered(&mut self, sent: &IsrProposal, outcome: &AlterOutcome) -> Altered {
        let Some(leader_state) = &mut self.leader_state else { return Altered::Late };
        if !leader_state.is_pending(sent, &self.assignment) {
            return Altered::Late;
        }

        match outcome {
            AlterOutcome::Accepted { leader_epoch, partition_epoch, isr } => {
                let current = &mut self.assignment;
                if *leader_epoch != current.leader_epoch || *partition_epoch < current.partition_epoch {
                    return Altered::Late;
                }

                current.isr.clone_from(isr);
                current.partition_epoch = *partition_epoch;
                leader_state.clear_proposal();
                Altered::Committed
            }
            AlterOutcome::Refused(code) => leader_state.handle_error(*code),
        }
    }

    /// Returns the state of the followers. Empty unless this broker is the leader.
    pub fn followers(&self) -> &[Follower] {
        self.leader_state.as_ref().map_or(&[], |leader_state| leader_state.followers())
    }

    /// Returns the in-sync followers that can serve `offset`, for fetching from the closest replica (KIP-392).
    pub fn readable_at(&self, offset: Offset) -> impl Iterator<Item = &Follower> {
        self.followers().iter().filter(move |follower| {
            self.assignment.isr.contains(&follower.id) && follower.log_start <= offset && offset <= follower.log_end
        })
    }

    /// Returns the lowest log start offset among active or in-sync replicas, which DeleteRecords waits for
    /// (`lowWatermarkIfLeader`).
    pub fn low_watermark(&self, log_start: Offset) -> Offset {
        let counts = |follower: &&Follower| follower.is_active() || self.assignment.isr.contains(&follower.id);
        self.followers().iter().filter(counts).map(|follower| follower.log_start).fold(log_start, Offset::min)
    }

    /// Adopts the leader's high watermark, capped at the local log end offset, and returns `true` if it moved. It never
    /// decreases, even if a new leader reports a lower value.
    pub fn follow(&mut self, high_watermark: Offset, log_end: Offset) -> bool {
        let before = self.high_watermark;
        self.high_watermark = before.max(high_watermark.min(log_end));
        self.high_watermark != before
    }

    /// Restores the high watermark from a checkpoint.
    pub fn recall(&mut self, high_watermark: Offset) {
        self.high_watermark = self.high_watermark.max(high_watermark);
    }

    /// Lowers the high watermark to the log end offset after a truncation, or raises it to the log start offset.
    pub fn clamp(&mut self, log_start: Offset, log_end: Offset) {
        self.high_watermark = self.high_watermark.max(log_start).min(log_end);
    }
}

/// The state of a tiered partition whose log may end below the records in tiered storage.
impl PartitionState {
    /// Returns whether tiered storage may have records beyond the end of this replica's log.
    pub const fn may_lack_remote_records(&self) -> bool {
        self.may_lack_remote_records
    }

    /// Sets whether tiered storage may have such records. A leader then serves nothing, because it would reuse offsets and
    /// make its followers truncate.
    pub const fn set_may_lack_remote_records(&mut self, may_lack: bool) {
        self.may_lack_remote_records = may_lack;
    }

    /// Returns whether this broker is the leader, but has yet to compare its log with tiered storage.
    pub fn is_resuming(&self) -> bool {
        self.may_lack_remote_records && self.is_leader()
    }
}

/// Effects of a follower fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    /// Whether the high watermark advanced.
    pub advanced: bool,
    /// ISR change to send to the controller.
    pub proposal: Option<IsrProposal>,
}
