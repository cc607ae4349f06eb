//! Classifies partitions. A replica on a broker that is down is out of sync, whatever the metadata says. No partition
//! counts as healthy while the brokers have no controller.

use std::collections::BTreeSet;

use super::parts::Part;
use super::samples::{BrokerSample, BrokerStatus, PartitionSample, Snapshot};
use super::snapshot::ClusterSnapshot;
use logbus_model::CollectRows as _;
use logbus_ops::in_sync;

/// The state of a partition, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// All replicas are in sync.
    #[default]
    Ok,
    /// A reassignment is adding replicas.
    Moving,
    /// The metadata may be stale.
    NotKnown,
    /// A replica is out of sync.
    UnderReplicated,
    /// Too few replicas are in sync for `acks=all`.
    UnderMinIsr,
    /// The leader is unreachable.
    Unanswered,
    /// There is no leader.
    Offline,
}

impl State {
    /// Returns the label, which is also the value in JSON output.
    pub const fn text(self) -> &'static str {
        match self {
            State::Ok => "ok",
            State::Moving => "moving",
            State::NotKnown => "not known",
            State::UnderReplicated => "under-replicated",
            State::UnderMinIsr => "under min ISR",
            State::Unanswered => "no answer",
            State::Offline => "offline",
        }
    }
}

/// The facts that decide how far the metadata can be trusted.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// Brokers that are fenced, or that do not respond and show no sign of being live.
    pub away: BTreeSet<i32>,
    /// Whether a controller is active, and both the broker list and the partition metadata are fresh.
    pub is_vouched: bool,
}

impl Trust {
    /// Derives these facts from the current cluster state.
    pub fn of(snapshot: &ClusterSnapshot) -> Trust {
        let is_fresh = |part| snapshot.seen.failing(part).is_none() && snapshot.is_fresh(part);
        let Snapshot { brokers, leaderless, .. } = &snapshot.snapshot;
        Trust {
            away: down_brokers(brokers),
            is_vouched: leaderless.is_none() && is_fresh(Part::Brokers) && is_fresh(Part::Partitions),
        }
    }

    fn in_sync(&self, p: &PartitionSample) -> Vec<i32> {
        p.isr.iter().copied().filter(|id| !self.away.contains(id)).collect()
    }

    fn count_in_sync(&self, p: &PartitionSample) -> usize {
        p.isr.iter().filter(|id| !self.away.contains(id)).count()
    }

    /// Returns the replicas that should be in sync but are not.
    pub fn out(&self, p: &PartitionSample) -> Vec<i32> {
        // Fast path: nearly all of tens of thousands of partitions are fully in sync.
        if self.away.is_empty() && p.leader.is_some() && p.isr.len() == p.replicas.len() {
            return Vec::new();
        }
        in_sync::out_of_sync(&p.replicas, &self.in_sync(p), p.leader, &p.made)
    }

    /// Returns the state of a partition. `needed` is the number of in-sync replicas that `acks=all` needs.
    pub fn state(&self, p: &PartitionSample, needed: Option<usize>) -> State {
        let Some(leader) = p.leader else { return State::Offline };
        if self.away.contains(&leader) {
            State::Unanswered
        } else if needed.is_some_and(|needed| self.count_in_sync(p) < needed) {
            State::UnderMinIsr
        } else if !self.out(p).is_empty() {
            State::UnderReplicated
        } else if !self.is_vouched {
            State::NotKnown
        } else if p.made.is_empty() {
            State::Ok
        } else {
            State::Moving
        }
    }
}

/// Returns the IDs for [`Trust::away`].
pub(super) fn down_brokers(brokers: &[BrokerSample]) -> BTreeSet<i32> {
    let is_live = |broker: &BrokerSample| {
        broker.standing == BrokerStatus::Serves || broker.out.as_ref().is_some_and(|out| out.liveness().is_some())
    };
    brokers.iter().filter(|broker| !is_live(broker)).map(|broker| broker.id).to_set()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> PartitionSample {
        PartitionSample { leader, replicas: replicas.to_vec(), isr: isr.to_vec(), ..Default::default() }
    }

    fn trust(away: &[i32], is_vouched: bool) -> Trust {
        Trust { away: away.iter().copied().collect(), is_vouched }
    }

    #[test]
    fn min_isr_is_capped_at_the_replica_count() {
        let trusted = trust(&[], true);
        assert_eq!(trusted.state(&partition(Some(1), &[1], &[1]), Some(1)), State::Ok);
        assert_eq!(trusted.state(&partition(Some(1), &[1, 2, 3], &[1]), Some(2)), State::UnderMinIsr);
        assert_eq!(trusted.state(&partition(Some(1), &[1, 2, 3], &[1]), None), State::UnderReplicated);
    }

    #[test]
    fn adding_replica_is_not_out_of_sync() {
        let moving = PartitionSample { made: vec![4], ..partition(Some(1), &[1, 2, 4], &[1, 2]) };
        assert_eq!(trust(&[], true).state(&moving, None), State::Moving);
        assert_eq!(trust(&[], true).out(&moving), Vec::<i32>::new());
    }

    #[test]
    fn stale_metadata_is_never_healthy() {
        let full_isr = partition(Some(1), &[1, 2, 3], &[1, 2, 3]);
        assert_eq!(trust(&[], false).state(&full_isr, None), State::NotKnown);
        assert_eq!(trust(&[3], false).state(&full_isr, None), State::UnderReplicated);
        assert_eq!(trust(&[2, 3], false).state(&full_isr, Some(2)), State::UnderMinIsr);
        assert_eq!(trust(&[1], false).state(&full_isr, None), State::Unanswered);
        assert_eq!(trust(&[1], true).out(&partition(None, &[1], &[1])), [1], "an offline partition is out of sync");
    }
}
