//! One member of a consumer group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::command::Protocol;
use crate::coordinator::Lease;
use logbus_model::{CollectRows as _, PartitionId, Uuid};

/// A partition, by topic ID.
pub(super) type Partition = (Uuid, PartitionId);

/// A set of partitions.
pub(super) type Partitions = BTreeSet<Partition>;

/// Partitions, each with the member epoch at which it was assigned (KIP-1251).
pub(super) type Owned = BTreeMap<Partition, i32>;

/// Groups sorted partitions by topic.
pub(super) fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a Partition>) -> Vec<(Uuid, Vec<PartitionId>)> {
    let mut topics: Vec<(Uuid, Vec<PartitionId>)> = Vec::new();
    for (topic_id, index) in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if last == topic_id => indexes.push(*index),
            _ => topics.push((*topic_id, vec![*index])),
        }
    }
    topics
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) metadata: Metadata,
    pub(super) current: CurrentAssignment,
    /// Whether the member has reported exactly its assigned partitions since they last changed. It is not stored.
    pub(super) has_acknowledged: bool,
    pub(super) target: Partitions,
    pub(super) session: Lease,
    /// The step that the member must take within its rebalance timeout, and that deadline.
    pub(super) awaited: Option<(Step, Lease)>,
}

impl Default for Member {
    fn default() -> Member {
        Member {
            metadata: Metadata::default(),
            current: CurrentAssignment::default(),
            has_acknowledged: false,
            target: Partitions::new(),
            session: Lease::IDLE,
            awaited: None,
        }
    }
}

impl Member {
    pub(super) fn is_classic(&self) -> bool {
        self.metadata.classic.is_some()
    }

    pub(super) fn is_reconciled_to(&self, assignment_epoch: i32) -> bool {
        self.current.state == MemberState::Stable && self.current.epoch == assignment_epoch
    }
}

/// The member's description of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Metadata {
    pub(super) instance_id: Option<Arc<str>>,
    pub(super) rack: Option<Arc<str>>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    /// Subscribed topic names, sorted and distinct.
    pub(super) topics: Arc<[Arc<str>]>,
    pub(super) regex: Option<Arc<str>>,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) assignor: Option<Arc<str>>,
    /// Set if the member uses the classic protocol.
    pub(super) classic: Option<ClassicMetadata>,
}

/// Returns topic names in the form of [`Metadata::topics`].
pub(super) fn topic_names(names: impl IntoIterator<Item = String>) -> Arc<[Arc<str>]> {
    names.into_iter().to_set().into_iter().map(Arc::from).collect()
}

/// The JoinGroup fields of a member that uses the classic protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClassicMetadata {
    pub(super) session_timeout_ms: i32,
    pub(super) protocols: Vec<Protocol>,
}

/// A member's progress toward its target assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CurrentAssignment {
    pub(super) epoch: i32,
    /// The epoch before the last change. A member that lost the response to that change still sends it.
    pub(super) previous_epoch: i32,
    pub(super) state: MemberState,
    pub(super) assigned: Owned,
    /// Partitions that the member was told to revoke and may still be reading.
    pub(super) revoking: Owned,
}

impl Default for CurrentAssignment {
    fn default() -> CurrentAssignment {
        CurrentAssignment {
            epoch: 0,
            previous_epoch: -1,
            state: MemberState::Stable,
            assigned: Owned::new(),
            revoking: Owned::new(),
        }
    }
}

impl CurrentAssignment {
    /// Returns the partitions that no other member may get.
    pub(super) fn held(&self) -> impl Iterator<Item = &Partition> {
        self.assigned.keys().chain(self.revoking.keys())
    }
}

/// The reconciliation state of a member, with the codes that Kafka stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberState {
    /// The member has its whole target for its epoch.
    Stable = 0,
    /// The member must revoke partitions before it gets the next epoch.
    UnrevokedPartitions = 1,
    /// The member waits for other members to revoke partitions.
    UnreleasedPartitions = 2,
}

/// A step of a rebalance that the coordinator waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A heartbeat without the revoked partitions.
    Revoke,
    /// A classic member's JoinGroup.
    Join,
    /// A classic member's SyncGroup.
    Sync,
}
