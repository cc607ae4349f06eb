//! The leader side of a partition: ISR management and replication throttling.

use tracing::{info, warn};

use super::{Inner, Partition};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_state::partition::{AlterOutcome, Altered, IsrProposal, PartitionState, ReplicaEligibility};
use logbus_state::replication::{ReplicaKey, ThrottledReplicas};

impl Partition {
    /// Returns the key that identifies this replica to the controller.
    pub(crate) const fn replica_key(&self) -> ReplicaKey {
        self.key()
    }

    /// Handles a broker being fenced or unfenced.
    pub(crate) fn broker_changed(&self, broker: BrokerId, eligibility: ReplicaEligibility, now: TimestampMs) {
        let mut inner = self.inner.lock_for_read();
        if inner.state.broker_changed(broker, eligibility) && inner.unopened.is_none() {
            inner.maybe_advance_high_watermark(0, now);
            self.mark_active(&mut inner);
        }
    }

    /// Proposes to the controller an ISR without the followers that have not caught up within
    /// `replica.lag.time.max.ms`, if there are any.
    pub(crate) fn shrink_isr(&self, now: TimestampMs) {
        let mut inner = self.inner.lock_for_read();
        if inner.unopened.is_some() || self.is_offline() {
            return;
        }
        let end = inner.log.end_offset();
        let rules = inner.config.isr_rules();
        if let Some(proposal) = inner.state.shrink(end, rules, now) {
            let old_isr = join_ids(inner.state.assignment().isr.iter().copied());
            let new_isr = join_ids(proposal.isr.iter().map(|(id, _)| *id));
            info!(partition = %self.name(), high_watermark = %inner.state.high_watermark(), end = %end, followers = %describe_followers(&inner, now), "shrinking ISR from {old_isr} to {new_isr}");
            self.propose(&inner, proposal);
        }
    }

    /// Proposes to the controller an ISR without the demoted followers that it can spare, if there are any.
    pub(crate) fn shrink_demoted(&self, is_demoted: impl Fn(BrokerId) -> bool) {
        let mut inner = self.inner.lock_for_read();
        if inner.unopened.is_some() || self.is_offline() {
            return;
        }

        let rules = inner.config.isr_rules();
        if let Some(proposal) = inner.state.shrink_demoted(rules, is_demoted) {
            let old_isr = join_ids(inner.state.assignment().isr.iter().copied());
            let new_isr = join_ids(proposal.isr.iter().map(|(id, _)| *id));
            info!(partition = %self.name(), "shrinking ISR from {old_isr} to {new_isr}, because a follower is demoted");
            self.propose(&inner, proposal);
        }
    }

    /// Handles the controller's response to an AlterPartition request.
    pub(crate) fn altered(&self, sent: &IsrProposal, outcome: &AlterOutcome, now: TimestampMs) -> Altered {
        let mut inner = self.inner.lock_for_read();
        let altered = self.count_isr_change(&mut inner.state, |state| state.altered(sent, outcome));
        match altered {
            Altered::Committed | Altered::Withdrawn => {
                let assignment = inner.state.assignment();
                let change =
                    if altered == Altered::Withdrawn { "change was rejected; it remains" } else { "updated to" };
                let isr_ids = join_ids(assignment.isr.iter().copied());
                info!(partition = %self.name(), isr = ?assignment.isr.iter().map(|id| id.get()).collect::<Vec<_>>(), partition_epoch = assignment.partition_epoch, withdrawn = altered == Altered::Withdrawn, "ISR {change} {isr_ids}");
                if inner.unopened.is_none() {
                    inner.maybe_advance_high_watermark(0, now);
                    // The high watermark may have advanced and must be checkpointed.
                    self.mark_active(&mut inner);
                }
            }
            Altered::Retry => {
                warn!(partition = %self.name(), ?outcome, "failed to update the ISR; retrying");
            }
            Altered::Late | Altered::GivenUp => {}
        }
        altered
    }

    /// Applies an update, and counts the shrink or expansion that this leader has proposed. It arrives in the metadata and
    /// in an AlterPartition response, and either can be first. As in Kafka, the controller's own changes do not count.
    pub(super) fn count_isr_change<T>(
        &self,
        state: &mut PartitionState,
        update: impl FnOnce(&mut PartitionState) -> T,
    ) -> T {
        let before = state.assignment().isr.len();
        let was_proposed = state.has_isr_proposal();

        let result = update(state);
        if was_proposed && state.is_leader() {
            self.background.proposals.changed(before, state.assignment().isr.len());
        }
        result
    }

    /// Returns whether fetches from `follower` are throttled (KIP-73). This applies to followers outside the ISR, if
    /// the topic lists this replica as throttled.
    pub(crate) fn is_leader_throttled(&self, follower: BrokerId) -> bool {
        let listed = {
            let config = self.config.load();
            config.leader_throttled != ThrottledReplicas::None
        };
        listed && {
            let inner = self.inspect();
            let assignment = inner.state.assignment();
            !assignment.isr.contains(&follower)
                && inner.config.leader_throttled.has(self.name.partition, assignment.leader)
        }
    }

    /// Returns whether this replica's own fetches are throttled while it is outside the ISR.
    pub(crate) fn is_follower_throttled(&self, broker_id: BrokerId) -> bool {
        self.config.load().follower_throttled.has(self.name.partition, broker_id)
    }

    /// Returns whether this replica is in the ISR, according to the broker's latest metadata.
    pub(crate) fn is_in_isr(&self) -> bool {
        self.inner.lock_for_read().state.is_in_sync()
    }

    /// Returns whether this replica is in the ISR, or the ISR is below `min.insync.replicas`.
    pub(crate) fn is_needed_in_isr(&self) -> bool {
        let inner = self.inner.lock_for_read();
        inner.state.is_in_sync() || inner.state.is_under_min_isr(inner.config.min_insync)
    }

    pub(super) fn propose(&self, inner: &Inner, proposal: IsrProposal) {
        debug_assert!(inner.state.is_leader());
        self.background.proposals.submit(self.replica_key(), proposal);
    }

    /// Returns the lowest log start offset of all live replicas, for DeleteRecords.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, or KAFKA_STORAGE_ERROR, after which the new log start offset may not be on disk.
    pub(crate) fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        self.check_online()?;
        let inner = self.inspect();
        inner.state.check_leader(LeaderEpoch::NONE)?;
        Ok(inner.state.low_watermark(inner.log.start_offset()))
    }
}

fn describe_followers(inner: &Inner, now: TimestampMs) -> String {
    let follower = |f: &logbus_state::partition::Follower| {
        let since = if f.caught_up.get() == 0 { "never".to_owned() } else { format!("{} ms ago", now - f.caught_up) };
        format!("broker {} at offset {}, last caught up {since}", f.id, f.log_end)
    };
    inner.state.followers().iter().map(follower).collect::<Vec<_>>().join("; ")
}

/// Formats broker ids as Kafka's logs do, for example `1,2,3`.
fn join_ids(ids: impl Iterator<Item = BrokerId>) -> String {
    ids.map(|id| id.get().to_string()).collect::<Vec<_>>().join(",")
}
