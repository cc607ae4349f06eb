//! How a partition is, on the word of those who answer: a replica on a broker that does not is no replica in sync, whatever
//! metadata says, and nothing is in sync on the word of brokers that have lost their controller.

use std::collections::BTreeSet;

use super::parts::Part;
use super::picture::Picture;
use super::samples::{BrokerStatus, PartitionSample, Snapshot};
use logbus_ops::in_sync;

/// How a partition is, worst last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// All replicas are in sync.
    #[default]
    Ok,
    /// A move makes replicas.
    Moving,
    /// Nobody vouches for what metadata says.
    NotKnown,
    /// A replica is out of sync.
    UnderReplicated,
    /// Too few are in sync for acks=all.
    UnderMinIsr,
    /// Its leader does not answer.
    Unanswered,
    /// It has no leader.
    Offline,
}

impl State {
    /// In a few words.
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

/// Whose word counts.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// Brokers that do not serve.
    pub away: BTreeSet<i32>,
    /// Whether an active controller stands behind what metadata says, and both are of now.
    pub is_vouched: bool,
}

impl Trust {
    /// Judges who counts now.
    pub fn of(picture: &Picture) -> Trust {
        let is_fresh = |part| picture.seen.failing(part).is_none() && picture.is_fresh(part);
        let Snapshot { brokers, leaderless, .. } = &picture.snapshot;
        Trust {
            away: brokers.iter().filter(|b| b.standing != BrokerStatus::Serves).map(|b| b.id).collect(),
            is_vouched: leaderless.is_none() && is_fresh(Part::Brokers) && is_fresh(Part::Partitions),
        }
    }

    fn in_sync(&self, p: &PartitionSample) -> Vec<i32> {
        p.isr.iter().copied().filter(|id| !self.away.contains(id)).collect()
    }

    fn count_in_sync(&self, p: &PartitionSample) -> usize {
        p.isr.iter().filter(|id| !self.away.contains(id)).count()
    }

    /// Replicas that should be in sync and are not.
    pub fn out(&self, p: &PartitionSample) -> Vec<i32> {
        // Of tens of thousands, nearly all are whole.
        if self.away.is_empty() && p.leader.is_some() && p.isr.len() == p.replicas.len() {
            return Vec::new();
        }
        in_sync::out_of_sync(&p.replicas, &self.in_sync(p), p.leader, &p.made)
    }

    /// How a partition is.
    pub fn state(&self, p: &PartitionSample, min_isr: Option<usize>) -> State {
        let Some(leader) = p.leader else { return State::Offline };
        if self.away.contains(&leader) {
            State::Unanswered
        } else if min_isr.is_some_and(|min| self.count_in_sync(p) < in_sync::needed(min, p.replicas.len())) {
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
    fn a_partition_with_fewer_replicas_than_min_isr_is_judged_by_its_replicas() {
        let well = trust(&[], true);
        assert_eq!(well.state(&partition(Some(1), &[1], &[1]), Some(2)), State::Ok);
        assert_eq!(well.state(&partition(Some(1), &[1, 2, 3], &[1]), Some(2)), State::UnderMinIsr);
        assert_eq!(well.state(&partition(Some(1), &[1, 2, 3], &[1]), None), State::UnderReplicated);
    }

    #[test]
    fn a_replica_that_a_move_makes_is_not_missing() {
        let moving = PartitionSample { made: vec![4], ..partition(Some(1), &[1, 2, 4], &[1, 2]) };
        assert_eq!(trust(&[], true).state(&moving, None), State::Moving);
        assert_eq!(trust(&[], true).out(&moving), Vec::<i32>::new());
    }

    #[test]
    fn old_word_of_metadata_puts_nothing_in_sync() {
        let listed_as_well = partition(Some(1), &[1, 2, 3], &[1, 2, 3]);
        assert_eq!(trust(&[], false).state(&listed_as_well, None), State::NotKnown);
        assert_eq!(trust(&[3], false).state(&listed_as_well, None), State::UnderReplicated);
        assert_eq!(trust(&[2, 3], false).state(&listed_as_well, Some(2)), State::UnderMinIsr);
        assert_eq!(trust(&[1], false).state(&listed_as_well, None), State::Unanswered);
        assert_eq!(trust(&[1], true).out(&partition(None, &[1], &[1])), [1], "an offline partition is out of sync");
    }
}
