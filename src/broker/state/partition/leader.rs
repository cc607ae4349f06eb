//! A leader's follower state, and the high watermark and ISR changes derived from it (`Replica.scala`,
//! `Partition.maybeIncrementLeaderHW`, `maybeExpandIsr`, `maybeShrinkIsr`).

use super::isr::{Altered, IsrProposal};
use super::{Assignment, IsrRules};
use crate::metadata::{MetadataImage, Replicas};
use logbus_model::{BrokerId, ErrorCode, Offset, PartitionId, TimestampMs, Uuid};

/// End offsets of the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnds {
    /// The log end offset.
    pub end: Offset,
    /// Offset that counts towards the high watermark. It is lower while appends wait for a sync (`flush.messages`).
    pub counted: Offset,
}

/// A broker's state in the metadata. The default is an unregistered broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaEligibility {
    /// Broker epoch, if the broker is registered.
    pub epoch: Option<i64>,
    /// Whether the broker is neither fenced nor shutting down, and the replica's log directory is online.
    pub active: bool,
    /// Whether the replica is demoted. It then joins the ISR only to restore `min.insync.replicas`.
    pub demoted: bool,
}

impl ReplicaEligibility {
    /// Returns the eligibility of a broker, whatever the state of its log directories.
    pub fn of_broker(image: &MetadataImage, id: BrokerId) -> ReplicaEligibility {
        let broker = image.broker(id);
        ReplicaEligibility {
            epoch: broker.map(|broker| broker.epoch),
            active: broker.is_some_and(|broker| broker.is_active()),
            demoted: false,
        }
    }

    /// Returns the eligibility of a broker's replica of one partition.
    pub fn of_replica(image: &MetadataImage, id: BrokerId, (topic, index): (Uuid, PartitionId)) -> ReplicaEligibility {
        let broker = ReplicaEligibility::of_broker(image, id);
        let partition = image.topic_by_id(topic).and_then(|topic| topic.partition(index));
        let is_online = partition.is_some_and(|partition| image.is_replica_online(partition, id));
        let demoted = partition.is_some_and(|partition| image.is_demoted(partition, id));
        ReplicaEligibility { active: broker.active && is_online, demoted, ..broker }
    }
}

/// A follower's fetch of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The follower's broker ID.
    pub follower: BrokerId,
    /// Broker epoch in the request, or -1 if the request has none.
    pub broker_epoch: i64,
    /// Fetch offset, which is the follower's log end offset.
    pub offset: Offset,
    /// The offset below which the follower acknowledges the records, if it has fetched ahead of its syncs.
    pub synced_offset: Option<Offset>,
    /// The follower's log start offset, -1 if it is unknown, or -2 if the follower's disk is full.
    pub log_start: Offset,
    /// Whether the request has a leader epoch.
    pub knows_epoch: bool,
}

impl FollowerFetch {
    /// The log start offset that a follower reports while it has no disk space for records. It keeps fetching, because
    /// the leader's log start offset may free space. Kafka has no such state, because a full disk stops its broker.
    pub const OUT_OF_SPACE: Offset = Offset(-2);
}

/// The leader's state for one follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    /// Broker ID.
    pub id: BrokerId,
    /// The end of the records that the follower has acknowledged, or -1 until the first fetch from this leader.
    pub log_end: Offset,
    /// Log start offset, or -1 until the first fetch from this leader.
    pub log_start: Offset,
    /// Last time that the follower was caught up.
    pub caught_up: TimestampMs,
    /// Broker epoch of the last fetch.
    broker_epoch: Option<i64>,
    eligibility: ReplicaEligibility,
    /// The leader's log end offset at the last fetch.
    last_fetch_leader_end: Offset,
    /// Time of the last fetch.
    last_fetch_time: TimestampMs,
    /// An offset that the follower has fetched but not synced, and the time as of which its sync makes it caught up.
    awaited_sync: Option<(Offset, TimestampMs)>,
}

impl Follower {
    const fn new(id: BrokerId) -> Follower {
        Follower {
            id,
            log_end: Offset::NONE,
            log_start: Offset::NONE,
            caught_up: TimestampMs(0),
            broker_epoch: None,
            eligibility: ReplicaEligibility { epoch: None, active: false, demoted: false },
            last_fetch_leader_end: Offset::NONE,
            last_fetch_time: TimestampMs(0),
            awaited_sync: None,
        }
    }

    /// Returns whether the broker is neither fenced nor shutting down, according to the latest metadata.
    pub(crate) const fn is_active(&self) -> bool {
        self.eligibility.active
    }

    /// Resets the state for a new leader epoch (`resetReplicaState`). The log end offset is kept. An ISR member gets
    /// the full lag time to fetch, and any other follower must fetch before it can join.
    fn reset(&mut self, in_sync: bool, leader_end: Offset, now: TimestampMs) {
        let since = if in_sync { now } else { TimestampMs(0) };
        self.caught_up = since;
        self.last_fetch_time = since;
        self.awaited_sync = None;
        if self.log_end != Offset::NONE {
            self.last_fetch_leader_end = leader_end;
        }
    }

    /// Records a fetch. The follower is caught up now if it fetches at the leader's log end offset. It was caught up at
    /// its previous fetch if it has reached the log end offset of that time. This keeps the follower of a busy leader
    /// in sync. Either counts only once the follower has synced those records, so a hung disk takes it out of the ISR.
    fn record_fetch(
        &mut self,
        fetch: &FollowerFetch,
        eligibility: ReplicaEligibility,
        leader_end: Offset,
        now: TimestampMs,
    ) {
        let acknowledged = fetch.synced_offset.map_or(fetch.offset, |synced| synced.min(fetch.offset));
        self.awaited_sync.take_if(|(offset, _)| *offset > fetch.offset);
        if let Some((_, time)) = self.awaited_sync.take_if(|(offset, _)| *offset <= acknowledged) {
            self.caught_up = self.caught_up.max(time);
        }

        if fetch.offset >= leader_end.min(self.last_fetch_leader_end) {
            let time = if fetch.offset >= leader_end { now } else { self.last_fetch_time };
            if acknowledged == fetch.offset {
                self.caught_up = self.caught_up.max(time);
            } else {
                self.awaited_sync.get_or_insert((fetch.offset, time));
            }
        }

        self.log_end = acknowledged;
        self.log_start = fetch.log_start;
        self.broker_epoch = Some(fetch.broker_epoch);
        self.eligibility = eligibility;
        self.last_fetch_leader_end = self.last_fetch_leader_end.max(leader_end);
        self.last_fetch_time = now;

        if fetch.log_start == FollowerFetch::OUT_OF_SPACE {
            self.forget_progress();
        }
    }

    /// Stops counting on a follower that cannot continue. It does not hold back the high watermark from outside the ISR
    /// until it has caught up again.
    fn forget_progress(&mut self) {
        self.eligibility = ReplicaEligibility::default();
        self.caught_up = TimestampMs(0);
        self.last_fetch_time = TimestampMs(0);
        self.awaited_sync = None;
    }

    fn is_caught_up(&self, leader_end: Offset, max_lag_ms: i64, now: TimestampMs) -> bool {
        self.log_end == leader_end || now - self.caught_up <= max_lag_ms
    }

    /// Returns whether the follower may join the ISR: its broker is active, with the epoch of its last fetch (KIP-903).
    /// A demoted one must also be needed.
    fn is_eligible(&self, is_needed: bool) -> bool {
        let same_epoch = self.broker_epoch.is_some_and(|epoch| epoch == -1 || self.eligibility.epoch == Some(epoch));
        self.eligibility.active && same_epoch && (is_needed || !self.eligibility.demoted)
    }
}

/// State of a leader that has followers.
#[derive(Clone, Debug)]
pub(super) struct LeaderState {
    /// Start offset of the leader epoch. A follower must reach it to join the ISR.
    epoch_start: Offset,
    followers: Vec<Follower>,
    /// ISR in the pending AlterPartition request.
    proposed: Option<Replicas>,
}

impl LeaderState {
    pub(super) const fn new(epoch_start: Offset) -> LeaderState {
        LeaderState { epoch_start, followers: Vec::new(), proposed: None }
    }

    pub(super) const fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    pub(super) fn followers(&self) -> &[Follower] {
        &self.followers
    }

    /// Keeps one entry for each other replica. `new_epoch_start` is the log end offset if a new leader epoch starts.
    pub(super) fn update_assignment(
        &mut self,
        local_id: BrokerId,
        assignment: &Assignment,
        isr_before: &Replicas,
        new_epoch_start: Option<Offset>,
        now: TimestampMs,
    ) {
        self.followers.retain(|follower| assignment.replicas.contains(&follower.id) && follower.id != local_id);

        for id in assignment.replicas.iter().filter(|id| **id != local_id) {
            let in_sync = assignment.isr.contains(id);
            if let Some(follower) = self.followers.iter_mut().find(|follower| follower.id == *id) {
                if let Some(log_end) = new_epoch_start {
                    follower.reset(in_sync, log_end, now);
                }
                if isr_before.contains(id) && !in_sync {
                    // The controller removed this follower from the ISR.
                    follower.forget_progress();
                }
            } else {
                let mut follower = Follower::new(*id);
                follower.reset(in_sync, self.epoch_start, now);
                self.followers.push(follower);
            }
        }

        if let Some(log_end) = new_epoch_start {
            self.epoch_start = log_end;
            self.proposed = None;
        }
    }

    /// Records a follower's fetch. Returns `None` if the broker is not a replica.
    pub(super) fn record_fetch(
        &mut self,
        fetch: &FollowerFetch,
        eligibility: ReplicaEligibility,
        leader_end: Offset,
        now: TimestampMs,
    ) -> Option<Result<(), ErrorCode>> {
        let follower = self.followers.iter_mut().find(|follower| follower.id == fetch.follower)?;
        if fetch.broker_epoch != -1 && eligibility.epoch.is_some_and(|epoch| epoch > fetch.broker_epoch) {
            return Some(Err(ErrorCode::NotLeaderOrFollower));
        }
        follower.record_fetch(fetch, eligibility, leader_end, now);
        Some(Ok(()))
    }

    pub(super) fn broker_changed(&mut self, broker: BrokerId, eligibility: ReplicaEligibility) -> bool {
        let is_changed = |follower: &&mut Follower| follower.id == broker && follower.eligibility != eligibility;
        let Some(follower) = self.followers.iter_mut().find(is_changed) else { return false };
        follower.eligibility = eligibility;
        true
    }

    /// Returns the lowest log end offset among the replicas that must have a record before it is committed.
    pub(super) fn committed_offset(
        &self,
        isr: &Replicas,
        log_end: Offset,
        rules: IsrRules,
        now: TimestampMs,
    ) -> Offset {
        let mut committed = log_end;
        for follower in &self.followers {
            let counts = || {
                isr.contains(&follower.id)
                    || self.proposed.as_ref().is_some_and(|proposed| proposed.contains(&follower.id))
                    || (follower.is_eligible(false) && follower.is_caught_up(log_end, rules.max_lag_ms, now))
            };
            if follower.log_end < committed && counts() {
                committed = follower.log_end;
            }
        }
        committed
    }

    /// Returns the number of replicas that the pending proposal adds to the ISR.
    pub(super) fn pending_additions(&self, isr: &Replicas) -> usize {
        self.proposed.as_ref().map_or(0, |proposed| proposed.iter().filter(|id| !isr.contains(id)).count())
    }

    /// Proposes adding a follower to the ISR, unless a proposal is pending. The follower must have reached both the
    /// high watermark and the start of the leader epoch, because records of earlier epochs may be committed without the
    /// leader knowing.
    pub(super) fn expand(
        &mut self,
        follower: BrokerId,
        local_id: BrokerId,
        assignment: &Assignment,
        high_watermark: Offset,
        min_isr: usize,
    ) -> Option<IsrProposal> {
        if self.proposed.is_some() || assignment.isr.contains(&follower) {
            return None;
        }
        let state = self.followers.iter().find(|state| state.id == follower)?;
        let is_needed = assignment.isr.len() < min_isr;
        if !state.is_eligible(is_needed) || state.log_end < high_watermark || state.log_end < self.epoch_start {
            return None;
        }

        let mut isr = assignment.isr.clone();
        isr.push(follower);
        Some(self.propose(local_id, assignment, isr))
    }

    /// Proposes removing lagging followers from the ISR, unless a proposal is pending.
    pub(super) fn shrink(
        &mut self,
        local_id: BrokerId,
        assignment: &Assignment,
        log_end: Offset,
        max_lag_ms: i64,
        now: TimestampMs,
    ) -> Option<IsrProposal> {
        if self.proposed.is_some() {
            return None;
        }

        let stays = |id: &BrokerId| {
            let follower = self.followers.iter().find(|follower| follower.id == *id);
            *id == local_id || follower.is_some_and(|follower| follower.is_caught_up(log_end, max_lag_ms, now))
        };
        let isr: Replicas = assignment.isr.iter().copied().filter(stays).collect();
        if isr.len() == assignment.isr.len() {
            return None;
        }
        Some(self.propose(local_id, assignment, isr))
    }

    /// Proposes removing as many demoted followers as the minimum allows, unless a proposal is pending.
    pub(super) fn shrink_demoted(
        &mut self,
        local_id: BrokerId,
        assignment: &Assignment,
        min_isr: usize,
        is_demoted: impl Fn(BrokerId) -> bool,
    ) -> Option<IsrProposal> {
        if self.proposed.is_some() {
            return None;
        }

        let demoted = assignment.isr.iter().copied().filter(|id| *id != local_id && is_demoted(*id));
        let leaving: Replicas = demoted.take(assignment.isr.len().saturating_sub(min_isr)).collect();
        if leaving.is_empty() {
            return None;
        }

        let isr = assignment.isr.iter().copied().filter(|id| !leaving.contains(id)).collect();
        Some(self.propose(local_id, assignment, isr))
    }

    fn propose(&mut self, local_id: BrokerId, assignment: &Assignment, isr: Replicas) -> IsrProposal {
        // A follower that has not fetched yet has no epoch here. If its epoch changed, the controller has already
        // removed it.
        let epoch_of = |id: BrokerId| {
            let state = self.followers.iter().find(|follower| follower.id == id && id != local_id);
            state.and_then(|follower| follower.broker_epoch).unwrap_or(-1)
        };
        let proposal = IsrProposal {
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            isr: isr.iter().map(|id| (*id, epoch_of(*id))).collect(),
        };

        self.proposed = Some(isr);
        proposal
    }

    /// Returns whether a proposal is pending.
    pub(super) const fn has_proposal(&self) -> bool {
        self.proposed.is_some()
    }

    /// Returns whether `sent` is the pending proposal.
    pub(super) fn is_pending(&self, sent: &IsrProposal, assignment: &Assignment) -> bool {
        let has_same_members = |proposed: &Replicas| proposed.iter().eq(sent.isr.iter().map(|(id, _)| id));
        sent.leader_epoch == assignment.leader_epoch
            && sent.partition_epoch == assignment.partition_epoch
            && self.proposed.as_ref().is_some_and(has_same_members)
    }

    /// Clears the pending proposal.
    pub(super) fn clear_proposal(&mut self) {
        self.proposed = None;
    }

    /// Handles an AlterPartition error. Only two codes guarantee that the change was not and will not be applied. After
    /// any other, the proposed members keep counting until the next metadata update.
    pub(super) fn handle_error(&mut self, code: ErrorCode) -> Altered {
        match code {
            ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica => {
                self.clear_proposal();
                Altered::Withdrawn
            }
            ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::NewLeaderElected => Altered::GivenUp,
            _ => Altered::Retry,
        }
    }
}
