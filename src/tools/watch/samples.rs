//! The cluster state as plain data.
//!
//! Recordings of `top` store these types as JSON, so the field names and their meanings are a file format (see
//! `recording`). Fields may be added but never renamed. A field that an older file lacks takes its default.

use serde::{Deserialize, Serialize};

use super::parts::ByPartition;
use super::recording::keyed;
use logbus_client::Liveness;
use logbus_lag::{Assessment, Gap, ReadError};
use logbus_model::{Uuid, uuid_as_text};
use logbus_ops::groups::Deliveries;
use logbus_ops::lag::Activity;
use logbus_ops::quorum::Quorum;
use logbus_ops::reassign::progress::Progress;
use logbus_ops::transactions::Described;

/// The latest data of all parts, merged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Snapshot {
    /// The cluster ID, or empty if there is none.
    pub cluster_id: String,
    /// The active controller, if the cluster reports it.
    pub controller: Option<i32>,
    /// Since when no controller has been active. The brokers' partition metadata may be that old.
    pub leaderless: Option<Since>,
    /// Every registered broker, by id.
    #[serde(with = "keyed")]
    pub brokers: Vec<BrokerSample>,
    /// Every topic that the client may describe, sorted by name.
    #[serde(with = "keyed")]
    pub topics: Vec<TopicSample>,
    /// Every consumer group, by id.
    #[serde(with = "keyed")]
    pub groups: Vec<GroupSample>,
    /// Reassignments in progress, once polled.
    pub moves: Option<Progress>,
    /// The metadata quorum, once polled.
    pub quorum: Option<Quorum>,
    /// Open transactions, once polled.
    pub transactions: Option<Vec<Described>>,
}

/// The start time and the reason of a condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Since {
    /// The start time, in milliseconds since the epoch.
    pub at: i64,
    /// Whether the condition already held at the first poll, so that it may have started earlier.
    pub or_before: bool,
    /// The reason, as reported.
    pub why: String,
    /// What is known about an outage of a broker or of the controller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<OutageCause>,
}

impl Since {
    /// Returns the evidence that an unreachable broker is not down.
    pub(crate) const fn liveness(&self) -> Option<Liveness> {
        match self.cause {
            Some(OutageCause::UnreachableFromHere) => Some(Liveness::Running),
            Some(OutageCause::StillListed) => Some(Liveness::Listed),
            _ => None,
        }
    }
}

/// What is known about an outage beyond its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutageCause {
    /// The broker is running. Only the connections from this machine fail.
    UnreachableFromHere,
    /// The broker is unreachable, and the cluster still lists it as live.
    StillListed,
    /// Only replica lists name the broker.
    NotRegistered,
    /// The controller has lost ZooKeeper.
    ZookeeperDown,
}

impl From<Liveness> for OutageCause {
    fn from(liveness: Liveness) -> OutageCause {
        match liveness {
            Liveness::Running => OutageCause::UnreachableFromHere,
            Liveness::Listed => OutageCause::StillListed,
        }
    }
}

/// The status of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BrokerStatus {
    /// The broker responds to requests.
    #[default]
    Serves,
    /// The cluster lists the broker as active, but it is unreachable.
    Silent,
    /// The broker is registered but fenced.
    Fenced,
}

/// A broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerSample {
    /// `node.id`.
    pub id: i32,
    /// `host:port` as advertised.
    pub endpoint: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The status.
    pub standing: BrokerStatus,
    /// Since when it has been unreachable or fenced.
    pub out: Option<Since>,
    /// Bytes in its log directories, if DescribeLogDirs is allowed.
    pub log_bytes: Option<u64>,
    /// Total bytes of the volumes under its log directories (KIP-827).
    pub disk_total: Option<u64>,
    /// Usable bytes of these volumes (KIP-827).
    pub disk_free: Option<u64>,
    /// Usage of the fullest volume in percent, if it counts as full.
    pub full_disk: Option<u8>,
    /// Number of offline log directories.
    pub failed_dirs: usize,
}

/// A topic and its partitions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicSample {
    /// The name.
    pub name: String,
    /// The topic ID, which changes if the topic is recreated.
    #[serde(with = "uuid_as_text")]
    pub id: Uuid,
    /// Whether it is an internal topic, such as `__consumer_offsets`.
    pub internal: bool,
    /// The effective `min.insync.replicas`, if DescribeConfigs is allowed.
    pub min_isr: Option<usize>,
    /// Its partitions, by index.
    #[serde(with = "keyed")]
    pub partitions: Vec<PartitionSample>,
}

/// A partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionSample {
    /// Its index in the topic.
    pub index: i32,
    /// The leader, or `None` if the partition is offline.
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The assigned replicas, preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Replicas that a reassignment is adding. They are expected to be out of sync.
    pub made: Vec<i32>,
    /// The log start offset.
    pub start: Option<i64>,
    /// The high watermark.
    pub end: Option<i64>,
    /// Bytes of the leader's replica.
    pub size: Option<u64>,
}

/// A consumer group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupSample {
    /// `group.id`.
    pub id: String,
    /// `Stable`, `Empty`, …, as Kafka names it.
    pub state: String,
    /// `classic`, `consumer`, …, or empty if the broker does not report it.
    pub kind: String,
    /// The group coordinator.
    pub coordinator: Option<i32>,
    /// Number of members.
    pub members: usize,
    /// Its position in each partition that it consumes.
    #[serde(with = "keyed")]
    pub offsets: Vec<GroupOffset>,
    /// Since when the group could not be described. The other fields hold its last known state.
    pub untold: Option<Since>,
}

/// A group's position in a partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The committed offset, if any.
    pub committed: Option<i64>,
    /// The log start offset, if known.
    pub start: Option<i64>,
    /// The high watermark, if known.
    pub end: Option<i64>,
    /// Number of unconsumed records, computed as in every other frontend.
    pub lag: Option<u64>,
    /// The timestamp of the next unconsumed record.
    pub waiting: Option<Waiting>,
    /// Index of the assigned member in the group.
    pub member: Option<usize>,
    /// That member's client id.
    pub client_id: Option<String>,
    /// The reason why a value is missing, such as a missing or unreachable leader.
    pub untold: Option<String>,
}

impl GroupSample {
    /// Returns the evidence of its offsets.
    pub(crate) fn waiting(&self) -> ByPartition<Waiting> {
        let of_topic = |offsets: &[GroupOffset]| {
            let partitions = offsets.iter().filter_map(|offset| Some((offset.partition, offset.waiting.clone()?)));
            (offsets[0].topic.clone(), partitions.collect())
        };
        self.offsets.chunk_by(|a, b| a.topic == b.topic).map(of_topic).collect()
    }

    /// Replaces the evidence of its offsets.
    pub(crate) fn set_waiting(&mut self, mut waiting: ByPartition<Waiting>) {
        for offset in &mut self.offsets {
            offset.waiting = waiting.get_mut(&offset.topic).and_then(|topic| topic.remove(&offset.partition));
        }
    }

    /// Returns the deliveries of a share group, if the leaders of all its partitions report them.
    pub fn deliveries(&self) -> Option<Deliveries> {
        Deliveries::total(self.offsets.iter().map(GroupOffset::deliveries))
    }

    /// Returns the deliveries from one partition.
    pub fn deliveries_from(&self, topic: &str, partition: i32) -> Option<Deliveries> {
        let at = self.offsets.binary_search_by(|offset| (&*offset.topic, offset.partition).cmp(&(topic, partition)));
        self.offsets[at.ok()?].deliveries()
    }
}

impl GroupOffset {
    fn deliveries(&self) -> Option<Deliveries> {
        self.waiting.as_ref()?.activity?.deliveries
    }
}

/// The timestamp of a group's next unconsumed record.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waiting {
    /// The committed offset at the time of the poll.
    pub committed: i64,
    /// The record's timestamp, in milliseconds since the epoch. `None` if the group had consumed everything.
    pub written: Option<i64>,
    /// Whether the record could not be read, so that `written` says nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_record: bool,
    /// Whether that is because the topic may not be read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_denied: bool,
    /// The time of the poll.
    pub looked: i64,
    /// The owner of the open transaction that blocks the record.
    pub held_by: Option<String>,
    /// The group's recent commits and rebalances, as of the offset in `committed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity: Option<Activity>,
}

impl Waiting {
    /// Adds to an assessment what only the poller knows: why evidence is missing, and whether a commit has jumped.
    pub(crate) fn complete(&self, assessment: &mut Assessment) {
        let activity = self.activity.as_ref();
        assessment.jump = activity.and_then(|activity| activity.jump);
        assessment.read_error = match assessment.gap {
            Some(Gap::Record) => self.is_denied.then_some(ReadError::Denied),
            Some(Gap::History) => activity.and_then(|activity| activity.history_error),
            _ => None,
        };
    }

    /// Returns the age of the next record for a group whose committed offset is now `committed`. If the group has
    /// advanced since the poll, the age at the poll is the best estimate. If it had consumed everything, any record
    /// arrived after the poll.
    pub(crate) fn ms(&self, committed: Option<i64>, now: i64) -> u64 {
        let ms = match self.written {
            None => now - self.looked,
            Some(written) if committed == Some(self.committed) => now - written,
            Some(written) => self.looked - written,
        };
        u64::try_from(ms).unwrap_or(0)
    }
}
