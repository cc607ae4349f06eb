//! Topics and partitions in the image.

use std::sync::Arc;

use smallvec::SmallVec;

use super::apply::ApplyError;
use logbus_model::{BrokerId, LeaderEpoch, PartitionId, TopicName, Uuid};
use logbus_wire::records::metadata::{PartitionChangeRecord, PartitionRecord};

/// A replica list. Up to four entries are stored inline, so a typical partition needs no heap allocation.
pub type Replicas = SmallVec<BrokerId, 4>;

/// The reserved directory ids of KIP-858.
#[derive(Debug)]
pub struct DirectoryId;

impl DirectoryId {
    /// Used by a broker that is migrating from ZooKeeper. logbus reads it, but never assigns it.
    pub const MIGRATING: Uuid = Uuid(0);
    /// No directory is assigned yet.
    pub const UNASSIGNED: Uuid = Uuid(1);
    /// The replica is in an unknown offline directory.
    pub const LOST: Uuid = Uuid(2);

    /// Returns whether an ID is among the first 100, which Kafka reserves.
    pub const fn is_reserved(id: Uuid) -> bool {
        id.0 < 100
    }
}

/// Leader recovery state (KIP-704).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum RecoveryState {
    /// The leader was elected from the ISR, or has finished recovery.
    #[default]
    Recovered,
    /// The leader was elected uncleanly. Data may be missing until it reports that it has recovered.
    Recovering,
}

impl RecoveryState {
    /// Returns the code used in records and requests.
    pub const fn code(self) -> i8 {
        match self {
            RecoveryState::Recovered => 0,
            RecoveryState::Recovering => 1,
        }
    }

    /// Returns the state for a code. Any value other than 1 is `Recovered`.
    const fn from_code(code: i8) -> RecoveryState {
        if code == 1 { RecoveryState::Recovering } else { RecoveryState::Recovered }
    }
}

/// A topic and its consecutively numbered partitions.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicImage {
    /// Topic name.
    pub name: TopicName,
    /// Topic ID, generated at creation.
    pub id: Uuid,
    /// Partitions by index.
    pub partitions: Vec<Arc<PartitionImage>>,
}

impl TopicImage {
    /// Returns one partition.
    pub fn partition(&self, index: PartitionId) -> Option<&Arc<PartitionImage>> {
        self.partitions.get(usize::try_from(index).ok()?)
    }

    /// Iterates over the partitions with their indexes.
    pub fn iter(&self) -> impl Iterator<Item = (PartitionId, &Arc<PartitionImage>)> {
        self.partitions.iter().enumerate().map(|(i, p)| (i as PartitionId, p))
    }
}

/// The controller's state of one partition (`PartitionRegistration`).
#[derive(Clone, Debug, PartialEq, Default)]
pub struct PartitionImage {
    /// Assigned replicas; the first is the preferred leader.
    pub replicas: Replicas,
    /// The log directory of each replica, in the order of `replicas`.
    pub directories: SmallVec<Uuid, 1>,
    /// In-sync replicas.
    pub isr: Replicas,
    /// Replica lists that are usually empty. `None` if all of them are.
    pub exceptions: Option<Box<ExtraReplicaLists>>,
    /// The leader, or [`BrokerId::NONE`].
    pub leader: BrokerId,
    /// Leader recovery state.
    pub recovery: RecoveryState,
    /// Incremented on every leader change.
    pub leader_epoch: LeaderEpoch,
    /// Incremented on every change.
    pub partition_epoch: i32,
}

/// Replica lists that are always empty for most partitions. They are boxed, so that only partitions that use them need
/// the memory.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct ExtraReplicaLists {
    /// Eligible leader replicas (KIP-966): not in the ISR, but known to have every committed record.
    pub elr: Replicas,
    /// Last known leader, kept for when no ISR or ELR member can lead.
    pub last_known_elr: Replicas,
    /// Replicas being removed by a reassignment.
    pub removing: Replicas,
    /// Replicas being added by a reassignment.
    pub adding: Replicas,
}

impl ExtraReplicaLists {
    /// Boxes the lists, or returns `None` if all are empty.
    pub(crate) fn boxed(self) -> Option<Box<ExtraReplicaLists>> {
        (self != ExtraReplicaLists::default()).then(|| Box::new(self))
    }
}

pub(super) fn replicas(ids: &[i32]) -> Replicas {
    ids.iter().copied().map(BrokerId).collect()
}

pub(super) fn raw(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.get()).collect()
}

impl PartitionImage {
    /// The "leader does not change" value of `PartitionChangeRecord`.
    pub(crate) const NO_LEADER_CHANGE: i32 = -2;

    /// Returns whether `broker` is a replica.
    pub fn has_replica(&self, broker: BrokerId) -> bool {
        self.replicas.contains(&broker)
    }

    /// Returns the log directory of `broker`'s replica, if it has one.
    pub fn directory_of(&self, broker: BrokerId) -> Option<Uuid> {
        let at = self.replicas.iter().position(|id| *id == broker)?;
        self.directories.get(at).copied()
    }

    fn extra_list(&self, list: impl FnOnce(&ExtraReplicaLists) -> &Replicas) -> &[BrokerId] {
        self.exceptions.as_deref().map_or(&[], |exceptions| list(exceptions))
    }

    /// Returns the eligible leader replicas.
    pub fn elr(&self) -> &[BrokerId] {
        self.extra_list(|e| &e.elr)
    }

    /// Returns the last known leader, which is kept while no replica can lead.
    pub fn last_known_elr(&self) -> &[BrokerId] {
        self.extra_list(|e| &e.last_known_elr)
    }

    /// Returns the last member of the ISR, if it may have lost records and so waits for unclean recovery.
    ///
    /// Without ELR, the ISR cannot be empty. The controller instead leaves the partition without a leader in the state
    /// RECOVERING, which every `metadata.version` can store, and from which Kafka elects that member as usual.
    pub(crate) fn unclean_isr_member(&self) -> Option<BrokerId> {
        self.last_isr_member().filter(|_| self.recovery == RecoveryState::Recovering)
    }

    /// Returns whether the metadata shows that `broker`'s replica has every committed record.
    pub(crate) fn is_known_complete(&self, broker: BrokerId) -> bool {
        let is_eligible = self.isr.contains(&broker) || self.elr().contains(&broker);
        is_eligible && self.unclean_isr_member() != Some(broker)
    }

    /// Returns the replica that stays in the ISR of a replicated partition without a leader, because ELR is disabled.
    pub(super) fn last_isr_member(&self) -> Option<BrokerId> {
        let [member] = *self.isr else { return None };
        let is_waiting = self.leader == BrokerId::NONE && self.replicas.len() > 1;
        (is_waiting && self.last_known_elr().is_empty()).then_some(member)
    }

    /// Returns the replica that Kafka elects if none is known to be complete.
    pub(crate) fn last_known_leader(&self) -> Option<BrokerId> {
        match *self.last_known_elr() {
            [id] => Some(id),
            _ => self.unclean_isr_member(),
        }
    }

    /// Returns whether `broker`'s log may be authoritative for the partition: it is in the ISR, the ELR or the last
    /// known ELR.
    pub fn relies_on(&self, broker: BrokerId) -> bool {
        self.authoritative_replicas().any(|id| id == broker)
    }

    /// Returns whether the log of a broker other than `broker` may be authoritative.
    pub fn relies_on_others_than(&self, broker: BrokerId) -> bool {
        self.authoritative_replicas().any(|id| id != broker)
    }

    fn authoritative_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.isr.iter().chain(self.elr()).chain(self.last_known_elr()).copied()
    }

    /// Returns the replicas being removed by a reassignment.
    pub(crate) fn removing(&self) -> &[BrokerId] {
        self.extra_list(|e| &e.removing)
    }

    /// Returns the replicas being added by a reassignment.
    pub fn adding(&self) -> &[BrokerId] {
        self.extra_list(|e| &e.adding)
    }

    /// Returns whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding().is_empty() || !self.removing().is_empty()
    }

    /// Clears the ELR and the last known ELR.
    pub(super) fn clear_elr(&mut self) {
        if let Some(exceptions) = self.exceptions.take() {
            let ExtraReplicaLists { removing, adding, .. } = *exceptions;
            self.exceptions = ExtraReplicaLists { removing, adding, ..ExtraReplicaLists::default() }.boxed();
        }
    }

    pub(super) fn from_record(record: &PartitionRecord) -> Result<PartitionImage, ApplyError> {
        let directories: SmallVec<Uuid, 1> = if record.directories.is_empty() {
            record.replicas.iter().map(|_| DirectoryId::MIGRATING).collect()
        } else {
            record.directories.iter().copied().collect()
        };
        if directories.len() != record.replicas.len() {
            return Err(ApplyError::Directories { topic: record.topic_id, partition: record.partition_id });
        }
        Ok(PartitionImage {
            replicas: replicas(&record.replicas),
            directories,
            isr: replicas(&record.isr),
            exceptions: ExtraReplicaLists {
                elr: replicas(record.eligible_leader_replicas.as_deref().unwrap_or_default()),
                last_known_elr: replicas(record.last_known_elr.as_deref().unwrap_or_default()),
                removing: replicas(&record.removing_replicas),
                adding: replicas(&record.adding_replicas),
            }
            .boxed(),
            leader: BrokerId(record.leader),
            recovery: RecoveryState::from_code(record.leader_recovery_state),
            leader_epoch: LeaderEpoch(record.leader_epoch),
            partition_epoch: record.partition_epoch,
        })
    }

    /// Returns the partition with a change record applied. Fields that the record omits are unchanged
    /// (`PartitionRegistration.merge`).
    ///
    /// # Errors
    /// Fails if the numbers of directories and replicas differ.
    pub(crate) fn merged(&self, record: &PartitionChangeRecord) -> Result<PartitionImage, ApplyError> {
        let mut next = self.clone();
        let mut exceptions = next.exceptions.take().map_or_else(ExtraReplicaLists::default, |exceptions| *exceptions);
        let set = |slot: &mut Replicas, ids: &Option<Vec<i32>>| {
            if let Some(ids) = ids {
                *slot = replicas(ids);
            }
        };
        set(&mut next.replicas, &record.replicas);
        set(&mut next.isr, &record.isr);
        set(&mut exceptions.elr, &record.eligible_leader_replicas);
        set(&mut exceptions.last_known_elr, &record.last_known_elr);
        set(&mut exceptions.removing, &record.removing_replicas);
        set(&mut exceptions.adding, &record.adding_replicas);
        next.exceptions = exceptions.boxed();
        if let Some(directories) = &record.directories {
            next.directories = directories.iter().copied().collect();
        } else if record.replicas.is_some() {
            // Records from before KIP-858 change the replicas without listing directories.
            let kept = |id: &BrokerId| self.directory_of(*id).unwrap_or(DirectoryId::MIGRATING);
            next.directories = next.replicas.iter().map(kept).collect();
        }
        if next.directories.len() != next.replicas.len() {
            return Err(ApplyError::Directories { topic: record.topic_id, partition: record.partition_id });
        }
        if record.leader != Self::NO_LEADER_CHANGE {
            next.leader = BrokerId(record.leader);
            next.leader_epoch = self.leader_epoch.next();
        }
        if record.leader_recovery_state >= 0 {
            next.recovery = RecoveryState::from_code(record.leader_recovery_state);
        }
        next.partition_epoch += 1;
        Ok(next)
    }

    /// Returns the record that recreates this partition.
    pub(crate) fn to_record(&self, topic: Uuid, partition: PartitionId) -> PartitionRecord {
        let nullable = |ids: &[BrokerId]| (!ids.is_empty()).then(|| raw(ids));
        PartitionRecord {
            partition_id: partition,
            topic_id: topic,
            replicas: raw(&self.replicas),
            isr: raw(&self.isr),
            removing_replicas: raw(self.removing()),
            adding_replicas: raw(self.adding()),
            leader: self.leader.get(),
            leader_recovery_state: self.recovery.code(),
            leader_epoch: self.leader_epoch.get(),
            partition_epoch: self.partition_epoch,
            directories: self.directories.to_vec(),
            eligible_leader_replicas: nullable(self.elr()),
            last_known_elr: nullable(self.last_known_elr()),
        }
    }
}
