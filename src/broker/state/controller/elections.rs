//! Leader election and ISR, ELR and replica changes for one partition (`PartitionChangeBuilder`).

use smallvec::SmallVec;

use crate::metadata::{DirectoryId, PartitionImage, RecoveryState, Replicas};
use logbus_model::{BrokerId, PartitionId, Uuid};
use logbus_wire::records::metadata::PartitionChangeRecord;

/// Type of leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) enum Election {
    /// Keeps the current leader if possible, otherwise elects from the ISR or the ELR (KIP-966).
    #[default]
    Online,
    /// Like `Online`, but falls back to any live replica, which can lose records (`unclean.leader.election.enable`).
    Unclean,
    /// Prefers the first replica.
    Preferred,
}

/// Predicate for whether a broker may lead a partition.
pub(crate) type Acceptable<'a> = dyn Fn(&PartitionImage, BrokerId) -> bool + 'a;

/// Desired state of a partition, before leader election and reassignment completion are applied.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Target {
    /// In-sync replicas.
    pub isr: Replicas,
    /// All replicas, including those being removed.
    pub replicas: Replicas,
    /// Replicas being removed by a reassignment.
    pub removing: Replicas,
    /// Replicas being added by a reassignment.
    pub adding: Replicas,
    /// Leader recovery state.
    pub recovery: RecoveryState,
    /// Log directories of new or moved replicas.
    pub directories: SmallVec<(BrokerId, Uuid), 1>,
}

impl Target {
    /// Returns the partition's current state.
    pub fn of(partition: &PartitionImage) -> Target {
        Target {
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing: partition.removing().into(),
            adding: partition.adding().into(),
            recovery: partition.recovery,
            directories: SmallVec::new(),
        }
    }

    /// Completes the ongoing reassignment once every added replica is in the ISR. One that lowers the replication factor
    /// waits for all remaining replicas, so that it does not shrink the ISR further than asked
    /// (`PartitionReassignmentReplicas.maybeCompleteReassignment`).
    fn complete_reassignment(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let remaining =
            |ids: &Replicas| -> Replicas { ids.iter().copied().filter(|id| !self.removing.contains(id)).collect() };
        let replicas = remaining(&self.replicas);
        let isr = remaining(&self.isr);
        // A replica that an earlier plan added and this one removes is in both lists.
        let adding = remaining(&self.adding);
        let required = if adding.len() < self.removing.len() { &replicas } else { &adding };
        if isr.is_empty() || !required.iter().all(|id| isr.contains(id)) {
            return;
        }
        (self.replicas, self.isr) = (replicas, isr);
        self.removing.clear();
        self.adding.clear();
    }
}

/// Builder for a change to one partition (`PartitionChangeBuilder`).
pub(crate) struct PartitionEdit<'a> {
    /// Topic ID.
    pub topic: Uuid,
    /// Partition index.
    pub index: PartitionId,
    /// Current state of the partition.
    pub partition: &'a PartitionImage,
    /// Whether a broker may lead.
    pub acceptable: &'a Acceptable<'a>,
    /// The topic's `min.insync.replicas`, capped at its replication factor.
    pub min_isr: usize,
    /// Whether `eligible.leader.replicas.version` is enabled.
    pub elr_enabled: bool,
    /// Whether an ISR shrink must bump the leader epoch, as brokers need with a `metadata.version` before 3.6
    /// (KAFKA-15021).
    pub epoch_on_shrink: bool,
    /// Type of election.
    pub election: Election,
    /// A broker that restarted after an unclean shutdown, and so may have lost committed records.
    pub unclean_shutdown: Option<BrokerId>,
}

fn raw_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.get()).collect()
}

impl PartitionEdit<'_> {
    /// Returns the record that sets the ISR to `target_isr` and elects the best leader, or `None` if nothing changes.
    pub fn record(&self, target_isr: Replicas) -> Option<PartitionChangeRecord> {
        self.change(Target { isr: target_isr, ..Target::of(self.partition) })
    }

    /// Returns the record that applies `target`, elects the best leader and completes a finished reassignment, or
    /// `None` if nothing changes.
    pub fn change(&self, mut target: Target) -> Option<PartitionChangeRecord> {
        let before = self.partition;
        let unchanged = PartitionChangeRecord {
            topic_id: self.topic,
            partition_id: self.index,
            ..PartitionChangeRecord::default()
        };
        let mut record = unchanged.clone();
        // Until the logs are compared, a replica that is being removed may be the most complete one.
        if before.unclean_isr_member().is_none() {
            target.complete_reassignment();
        }
        let mut elr = self.target_elr(&target);
        let (leader, unclean) = self.elect(&target, &elr);
        let mut forced_isr = false;
        if leader != before.leader {
            if elr.contains(&leader) {
                target.isr = Replicas::from([leader]);
                // If the new leader alone satisfies the minimum, it commits records that the others lack.
                elr.retain(|id| *id != leader && self.min_isr > 1);
            }
            record.leader = leader.get();
            if unclean {
                target.isr = Replicas::from([leader]);
                forced_isr = true;
                if before.recovery != RecoveryState::Recovering {
                    record.leader_recovery_state = RecoveryState::Recovering.code();
                }
            }
        } else if !before.replicas.iter().all(|id| target.replicas.contains(id)) {
            // Bump the leader epoch to fence the removed replicas.
            record.leader = before.leader.get();
        }
        if forced_isr || !self.elr_enabled {
            elr.clear();
        }
        if *elr != *before.elr() {
            record.eligible_leader_replicas = Some(raw_ids(&elr));
        }
        // Without ELR the last replica stays in the ISR even if it is not the leader, because it is the only candidate.
        if forced_isr || ((!target.isr.is_empty() || self.elr_enabled) && target.isr != before.isr) {
            record.isr = Some(raw_ids(&target.isr));
        }
        let shrinks = record.isr.is_some() && !before.isr.iter().all(|id| target.isr.contains(id));
        if self.epoch_on_shrink && shrinks && record.leader == PartitionImage::NO_LEADER_CHANGE {
            record.leader = before.leader.get();
        }
        self.update_last_known_leader(&mut record);
        self.update_assignment(&target, &mut record);
        if target.recovery != before.recovery {
            record.leader_recovery_state = target.recovery.code();
        }
        (record != unchanged).then_some(record)
    }

    /// Returns the new ELR: replicas that left the ISR while it was, or fell, below min ISR, and so have every
    /// committed record.
    fn target_elr(&self, target: &Target) -> Replicas {
        if !self.elr_enabled || target.isr.len() >= self.min_isr {
            return if self.elr_enabled { Replicas::new() } else { self.partition.elr().into() };
        }
        let unclean = [self.unclean_shutdown, self.partition.unclean_isr_member()];
        let kept =
            |id: &BrokerId| !target.isr.contains(id) && target.replicas.contains(id) && !unclean.contains(&Some(*id));
        let mut elr: Replicas = self.partition.elr().iter().chain(&self.partition.isr).copied().filter(kept).collect();
        elr.sort();
        elr.dedup();
        elr
    }

    fn elect(&self, target: &Target, elr: &Replicas) -> (BrokerId, bool) {
        let partition = self.partition;
        let mut isr = target.isr.clone();
        isr.retain(|id| Some(*id) != partition.unclean_isr_member());
        let acceptable = |id: BrokerId| (self.acceptable)(partition, id);
        let may_lead = |id: BrokerId| (isr.contains(&id) || (isr.is_empty() && elr.contains(&id))) && acceptable(id);
        if self.election == Election::Preferred
            && let Some(preferred) = target.replicas.first()
            && may_lead(*preferred)
        {
            return (*preferred, false);
        }
        if may_lead(partition.leader) {
            return (partition.leader, false);
        }
        if let Some(id) = target.replicas.iter().copied().find(|id| may_lead(*id)) {
            return (id, false);
        }
        // If the ISR and ELR are empty, Kafka elects the last known leader. Here unclean recovery compares the logs first,
        // unless there is only one.
        if (self.election == Election::Unclean || target.replicas.len() == 1)
            && elr.is_empty()
            && isr.is_empty()
            && let Some(last) = partition.last_known_leader()
            && target.replicas.contains(&last)
            && acceptable(last)
        {
            return (last, true);
        }
        if self.election == Election::Unclean
            && let Some(id) = target.replicas.iter().copied().find(|id| acceptable(*id))
        {
            return (id, true);
        }
        (BrokerId::NONE, false)
    }

    fn update_last_known_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.elr_enabled {
            return;
        }
        let before = self.partition;
        let becomes_empty = record.isr.as_ref().is_some_and(Vec::is_empty);
        // A leader can lose its role before it leaves the ISR, and by then the partition no longer names it.
        let loses_leader = record.leader == BrokerId::NONE.get();
        let keeps_leader =
            record.leader >= 0 || (before.leader != BrokerId::NONE && record.leader != BrokerId::NONE.get());
        if (loses_leader || becomes_empty) && *before.last_known_elr() != [before.leader] {
            if before.leader != BrokerId::NONE {
                record.last_known_elr = Some(vec![before.leader.get()]);
            } else if !before.last_known_elr().iter().any(|id| before.has_replica(*id)) {
                // The last leader was cleared or reassigned while the ISR waited for an election.
                record.last_known_elr = before.isr.first().map(|id| vec![id.get()]);
            }
        } else if keeps_leader && !before.last_known_elr().is_empty() {
            record.last_known_elr = Some(Vec::new());
        }
    }

    fn update_assignment(&self, target: &Target, record: &mut PartitionChangeRecord) {
        let before = self.partition;
        let directory = |id: BrokerId| {
            let given = target.directories.iter().find(|(broker, _)| *broker == id).map(|(_, directory)| *directory);
            given.or_else(|| before.directory_of(id)).unwrap_or(DirectoryId::UNASSIGNED)
        };
        let directories: SmallVec<Uuid, 4> = target.replicas.iter().map(|id| directory(*id)).collect();
        if *directories != *before.directories {
            record.directories = Some(directories.to_vec());
        }
        if target.replicas != before.replicas {
            record.replicas = Some(raw_ids(&target.replicas));
        }
        if *target.removing != *before.removing() {
            record.removing_replicas = Some(raw_ids(&target.removing));
        }
        if *target.adding != *before.adding() {
            record.adding_replicas = Some(raw_ids(&target.adding));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::ExtraReplicaLists;

    fn ids(raw: &[i32]) -> Replicas {
        raw.iter().copied().map(BrokerId).collect()
    }

    fn partition(replicas: &[i32], isr: &[i32], leader: i32) -> PartitionImage {
        PartitionImage {
            replicas: ids(replicas),
            directories: replicas.iter().map(|id| Uuid(800 + *id as u128)).collect(),
            isr: ids(isr),
            leader: BrokerId(leader),
            ..PartitionImage::default()
        }
    }

    fn edit<'a>(partition: &'a PartitionImage, acceptable: &'a Acceptable<'a>) -> PartitionEdit<'a> {
        PartitionEdit {
            topic: Uuid(7000),
            index: 0,
            partition,
            acceptable,
            min_isr: 1,
            elr_enabled: true,
            epoch_on_shrink: false,
            election: Election::Online,
            unclean_shutdown: None,
        }
    }

    #[test]
    fn elects_the_next_isr_member() {
        let partition = partition(&[1, 2, 3], &[1, 2], 1);
        let record = edit(&partition, &|_, id| id != BrokerId(1)).record(ids(&[2])).unwrap();
        assert_eq!((record.leader, record.isr), (2, Some(vec![2])));
        assert_eq!((record.leader_recovery_state, record.eligible_leader_replicas), (-1, None));
    }

    #[test]
    fn last_isr_member_joins_elr_and_is_elected_on_return() {
        let before = partition(&[1], &[1], 1);
        let down = edit(&before, &|_, _| false).record(ids(&[])).unwrap();
        assert_eq!((down.leader, down.isr.as_deref()), (-1, Some(&[][..])));
        assert_eq!(down.eligible_leader_replicas, Some(vec![1]));
        assert_eq!(down.last_known_elr, Some(vec![1]));

        let exceptions =
            ExtraReplicaLists { elr: ids(&[1]), last_known_elr: ids(&[1]), ..ExtraReplicaLists::default() }.boxed();
        let waiting = PartitionImage { exceptions, ..partition(&[1], &[], -1) };
        let up = edit(&waiting, &|_, _| true).record(ids(&[])).unwrap();
        assert_eq!((up.leader, up.isr), (1, Some(vec![1])));
        assert_eq!((up.leader_recovery_state, up.eligible_leader_replicas), (-1, Some(vec![])));
        assert_eq!(up.last_known_elr, Some(vec![]));
    }

    #[test]
    fn last_known_leader_recovers_after_unclean_shutdown() {
        let before = partition(&[1], &[1], 1);
        let lost = PartitionEdit { unclean_shutdown: Some(BrokerId(1)), ..edit(&before, &|_, _| false) };
        let record = lost.record(ids(&[])).unwrap();
        assert_eq!((record.leader, record.eligible_leader_replicas), (-1, None));
        assert_eq!(record.last_known_elr, Some(vec![1]));

        let exceptions = ExtraReplicaLists { last_known_elr: ids(&[1]), ..ExtraReplicaLists::default() }.boxed();
        let waiting = PartitionImage { exceptions, ..partition(&[1], &[], -1) };
        let up = edit(&waiting, &|_, _| true).record(ids(&[])).unwrap();
        assert_eq!((up.leader, up.isr, up.leader_recovery_state), (1, Some(vec![1]), 1));
    }

    #[test]
    fn last_known_leader_is_recorded_even_if_it_stays_in_the_isr() {
        let before = partition(&[1, 2], &[1], 1);
        let record = edit(&before, &|_, _| false).record(ids(&[1])).unwrap();
        assert_eq!((record.leader, record.isr, record.last_known_elr), (-1, None, Some(vec![1])));
    }

    #[test]
    fn last_isr_member_stands_in_for_a_last_leader_that_was_cleared() {
        let before = partition(&[1, 2], &[2], -1);
        let lost = PartitionEdit { unclean_shutdown: Some(BrokerId(2)), ..edit(&before, &|_, _| false) };
        assert_eq!(lost.record(ids(&[])).unwrap().last_known_elr, Some(vec![2]));
    }

    #[test]
    fn last_replica_stays_in_isr_without_elr() {
        let before = partition(&[1], &[1], 1);
        let down = PartitionEdit { elr_enabled: false, ..edit(&before, &|_, _| false) }.record(ids(&[])).unwrap();
        assert_eq!((down.leader, down.isr), (-1, None));
    }

    #[test]
    fn unclean_election_runs_only_if_enabled() {
        let exceptions = ExtraReplicaLists { elr: ids(&[1]), ..ExtraReplicaLists::default() }.boxed();
        let before = PartitionImage { exceptions, ..partition(&[1, 2], &[], -1) };
        let only_two = |_: &PartitionImage, id: BrokerId| id == BrokerId(2);
        assert_eq!(edit(&before, &only_two).record(ids(&[])), None);
        let unclean = PartitionEdit { election: Election::Unclean, ..edit(&before, &only_two) };
        let record = unclean.record(ids(&[])).unwrap();
        assert_eq!((record.leader, record.isr, record.leader_recovery_state), (2, Some(vec![2]), 1));
    }

    #[test]
    fn unchanged_partition_yields_no_record() {
        let partition = partition(&[1, 2], &[1, 2], 1);
        assert_eq!(edit(&partition, &|_, _| true).record(ids(&[1, 2])), None);
    }

    #[test]
    fn preferred_election_picks_the_first_replica() {
        let partition = partition(&[1, 2], &[1, 2], 2);
        let preferred = PartitionEdit { election: Election::Preferred, ..edit(&partition, &|_, _| true) };
        assert_eq!(preferred.record(ids(&[1, 2])).unwrap().leader, 1);
    }
}
