//! The partitions of the groups that have a finding, or had one. Rules need them to decide whether a broker explains
//! a problem, and whether a problem is over.

use std::collections::{BTreeMap, BTreeSet};

use logbus_lag::Assessment;

/// The groups that rules follow, and how far the absence of a group is evidence.
#[derive(Debug, Default)]
pub struct Followed {
    /// The groups, by ID.
    pub groups: BTreeMap<String, FollowedGroup>,
    /// The topics that open findings name, and that the metadata does not list.
    pub missing_topics: BTreeSet<String>,
    /// Whether every coordinator has listed its groups.
    pub is_listing_complete: bool,
    /// Whether ACLs or grants hide a part of the cluster.
    pub is_partial_view: bool,
    /// Whether the ages and sizes behind the retention forecasts are current.
    pub are_backlogs_current: bool,
}

/// One group.
#[derive(Debug, Default)]
pub struct FollowedGroup {
    /// Whether its last poll has succeeded. Otherwise the other fields are its last known state.
    pub is_described: bool,
    /// Whether it has members.
    pub has_members: bool,
    /// Its coordinator.
    pub coordinator: Option<i32>,
    /// The partition of the offsets topic that stores its commits.
    pub offsets_partition: i32,
    /// The partitions that it consumes.
    pub partitions: Vec<FollowedPartition>,
}

/// A group's state in one partition.
#[derive(Debug, Default)]
pub struct FollowedPartition {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub index: i32,
    /// The leader.
    pub leader: Option<i32>,
    /// The committed offset.
    pub committed: Option<i64>,
    /// The log start offset.
    pub start: Option<i64>,
    /// Whether the lag is known.
    pub has_lag: bool,
    /// The result of the state machine.
    pub assessment: Assessment,
}

impl FollowedGroup {
    pub(crate) fn partition(&self, (topic, index): (&str, i32)) -> Option<&FollowedPartition> {
        self.partitions.iter().find(|partition| partition.index == index && partition.topic == topic)
    }
}
