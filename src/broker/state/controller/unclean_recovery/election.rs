//! When a partition without a leader gets one, and which.

use super::logs::most_complete;
use crate::controller::edits::TopicEdits;
use crate::controller::elections::{Election, PartitionEdit, Target};
use crate::controller::partitions::default_directory;
use crate::metadata::{MetadataImage, PartitionImage, RecoveryState, Replicas, TopicImage};
use logbus_model::{BrokerId, PartitionId, TimestampMs};
use logbus_wire::messages::describe_recoveries::{self, ReplicaRecovery};
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;
use logbus_wire::records::metadata::PartitionChangeRecord;

/// What the controller knows about a replica.
#[derive(Clone, Copy, Debug)]
pub(super) enum Replica<'a> {
    /// Its broker is not registered.
    Unregistered,
    /// Its broker is fenced, or cannot read the log. A disk may return, as a broker may.
    Down,
    /// Its broker is fenced, and the last known leader has synced every committed record that it has.
    Superseded,
    /// Its broker is fenced, but in contact with the controller.
    Starting,
    /// Its broker is active, and has not reported the log yet.
    Recovering,
    /// Its broker is active, and has not reported yet whether the offline log has a valid prefix.
    OfflineUnreported,
    /// Its broker is active, and runs a release that does not report logs.
    CannotReport,
    /// Its broker is active, and has reported the log.
    Reported(&'a ReplicaLogInfo),
    /// Its broker is active, and has reported the part of the log before a corrupt batch that keeps it offline.
    ValidPrefix(&'a ReplicaLogInfo),
}

impl<'a> Replica<'a> {
    const fn log(self) -> Option<&'a ReplicaLogInfo> {
        match self {
            Replica::Reported(log) | Replica::ValidPrefix(log) => Some(log),
            _ => None,
        }
    }

    const fn has_responded(self) -> bool {
        matches!(self, Replica::CannotReport | Replica::Reported(_))
    }

    const fn may_still_respond(self) -> bool {
        matches!(self, Replica::Down | Replica::Starting | Replica::Recovering | Replica::OfflineUnreported)
    }
}

/// A partition without a leader.
pub(super) struct PartitionRecovery<'a> {
    pub(super) image: &'a MetadataImage,
    pub(super) topic: &'a TopicImage,
    pub(super) index: PartitionId,
    pub(super) partition: &'a PartitionImage,
    /// In the order of the assignment.
    pub(super) replicas: Vec<(BrokerId, Replica<'a>)>,
    /// When the last of the running replicas returned, or saw the partition lose its leader.
    pub(super) last_return: Option<TimestampMs>,
}

impl<'a> PartitionRecovery<'a> {
    /// Returns whether any replica meets a condition.
    pub(super) fn has(&self, condition: impl Fn(Replica<'_>) -> bool) -> bool {
        self.replicas.iter().any(|(_, replica)| condition(*replica))
    }

    /// Returns the time until the controller elects a leader by itself, or `None` if it does not.
    ///
    /// If a replica is complete, or with `unclean.leader.election.enable`, it waits only for running brokers (the KIP's
    /// strategy Aggressive). Their logs show it if a disk has lost synced records.
    /// Otherwise it waits without a limit for the ISR, the ELR and the last known leader, and for a limited time for the
    /// other replicas (Balanced).
    pub(super) fn remaining_ms(&self, edits: &TopicEdits, timeout_ms: i64, now: TimestampMs) -> Option<i64> {
        let is_aggressive = edits.allows_unclean() || self.complete_replica().is_some();
        let may_elect =
            if is_aggressive { self.has(|replica| replica.has_responded()) } else { self.is_left_to_last_leader() };
        if !may_elect {
            return None;
        }
        let awaits_down_replicas = !is_aggressive && self.can_compare_logs();
        let is_awaited = |replica: Replica<'_>| match replica {
            Replica::Down => awaits_down_replicas,
            other => other.may_still_respond(),
        };
        let waited_ms = self.last_return.map_or(0, |since| now - since);
        Some(if self.has(is_awaited) { (timeout_ms - waited_ms).max(0) } else { 0 })
    }

    /// Returns the record that elects the most complete of the replicas that have reported. Without reports to compare,
    /// Kafka's order applies: the last known leader, and then the assignment.
    pub(super) fn elect(&self, edits: &TopicEdits) -> Option<PartitionChangeRecord> {
        self.elect_with(edits, PartitionImage::is_known_complete)
    }

    /// Returns the replica with the longest log among those that have proven to have every committed record.
    fn complete_replica(&self) -> Option<BrokerId> {
        let complete = |(id, replica): &(BrokerId, Replica<'a>)| match *replica {
            Replica::Reported(log) if log.is_complete => Some((*id, log)),
            _ => None,
        };
        most_complete(&Vec::from_iter(self.replicas.iter().filter_map(complete)), None)
    }

    /// Returns the record that elects a complete replica like a member of the ELR.
    fn elect_cleanly(&self, edits: &TopicEdits, leader: BrokerId) -> Option<PartitionChangeRecord> {
        let acceptable = |_: &PartitionImage, id: BrokerId| id == leader;
        // Without ELR, the last member of the ISR can only win this type of election after a crash.
        let edit = PartitionEdit { election: Election::Unclean, ..edits.edit(self.index, self.partition, &acceptable) };
        let isr = Replicas::from([leader]);
        edit.change(Target { isr, recovery: RecoveryState::Recovered, ..Target::of(self.partition) })
            .filter(|record| record.leader >= 0)
    }

    /// `may_be_silent` returns whether a replica can lead although others have reported and it has not.
    fn elect_with(
        &self,
        edits: &TopicEdits,
        may_be_silent: fn(&PartitionImage, BrokerId) -> bool,
    ) -> Option<PartitionChangeRecord> {
        if let Some(leader) = self.complete_replica() {
            return self.elect_cleanly(edits, leader);
        }

        let logs = Vec::from_iter(self.replicas.iter().filter_map(|(id, replica)| Some((*id, replica.log()?))));
        let best = most_complete(&logs, self.partition.last_known_leader()).filter(|_| self.can_compare_logs());
        let has_responses = self.has(|replica| replica.has_responded());
        let acceptable = |partition: &PartitionImage, id: BrokerId| match self.replica(id) {
            Some(Replica::Reported(_)) => best.is_none_or(|best| best == id),
            // If no other log can be opened, the operator may prefer to repair this one.
            Some(Replica::ValidPrefix(_)) => has_responses && best == Some(id),
            Some(Replica::CannotReport) => true,
            // `PartitionEdit` prefers a replica that is known to be complete.
            Some(Replica::Recovering) => !has_responses || may_be_silent(partition, id),
            _ => false,
        };
        let edit = PartitionEdit { election: Election::Unclean, ..edits.edit(self.index, self.partition, &acceptable) };
        let mut target = Target::of(self.partition);
        let record = edit.change(target.clone()).filter(|record| record.leader >= 0)?;

        let leader = BrokerId(record.leader);
        if self.image.is_replica_online(self.partition, leader) {
            return Some(record);
        }
        target.directories.push((leader, default_directory(self.image, leader)));
        edit.change(target)
    }

    /// Describes the replicas, and what an election would do now.
    pub(super) fn describe(
        &self,
        edits: &TopicEdits,
        timeout_ms: i64,
        now: TimestampMs,
    ) -> describe_recoveries::PartitionRecovery {
        let describe = |(id, replica): &(BrokerId, Replica<'_>)| ReplicaRecovery {
            broker_id: id.get(),
            is_awaited: replica.may_still_respond(),
            last_leader_epoch: replica.log().and_then(|log| log.leader_epochs.last()).map_or(-1, |last| last.epoch),
            log_end_offset: replica.log().map_or(-1, |log| log.log_end_offset),
        };
        describe_recoveries::PartitionRecovery {
            topic: self.topic.name.to_string(),
            partition: self.index,
            // A silent member of the ISR may be dead and not yet fenced, so a preview does not count on it.
            candidate: self.elect_with(edits, |_, _| false).map_or(-1, |record| record.leader),
            remaining_ms: self.remaining_ms(edits, timeout_ms, now).unwrap_or(-1),
            replicas: self.replicas.iter().map(describe).collect(),
            is_candidate_complete: self.complete_replica().is_some(),
        }
    }

    /// Returns whether Kafka would elect the last known leader now, although unclean elections are disabled.
    fn is_left_to_last_leader(&self) -> bool {
        let last_leader = self.partition.last_known_leader().and_then(|id| self.replica(id));
        let has_complete_replica = self.replicas.iter().any(|(id, _)| self.partition.is_known_complete(*id));
        !has_complete_replica && last_leader.is_some_and(Replica::has_responded)
    }

    fn can_compare_logs(&self) -> bool {
        !self.has(|replica| matches!(replica, Replica::CannotReport))
    }

    fn replica(&self, id: BrokerId) -> Option<Replica<'_>> {
        self.replicas.iter().find(|(other, _)| *other == id).map(|(_, replica)| *replica)
    }
}
