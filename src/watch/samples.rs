//! What is known of a cluster, part by part. Plain data.
//!
//! A recording of `top` has it as JSON: what a field is called here, and what it means, is a format that later versions read
//! (`recording` says more). Fields are added, never renamed; what an older file lacks is the default.

use serde::{Deserialize, Serialize};

use super::recording::keyed;
use logbus_model::{Uuid, uuid_as_text};
use logbus_ops::lag::Activity;
use logbus_ops::quorum::Quorum;
use logbus_ops::reassign::progress::Progress;
use logbus_ops::transactions::Described;

/// What was answered last of every part, joined.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Snapshot {
    /// The cluster's id, or empty where it has none.
    pub cluster_id: String,
    /// The active controller, where the cluster says which it is.
    pub controller: Option<i32>,
    /// Since when no controller is active; what brokers tell of partitions may be as old as that.
    pub leaderless: Option<Since>,
    /// Every registered broker, by id.
    #[serde(with = "keyed")]
    pub brokers: Vec<BrokerSample>,
    /// Every topic that we may see, by name.
    #[serde(with = "keyed")]
    pub topics: Vec<TopicSample>,
    /// Every consumer group, by id.
    #[serde(with = "keyed")]
    pub groups: Vec<GroupSample>,
    /// What moves, once it was asked for.
    pub moves: Option<Progress>,
    /// The quorum of the metadata log, once it was asked for.
    pub quorum: Option<Quorum>,
    /// Open transactions, once they were asked for.
    pub transactions: Option<Vec<Described>>,
}

/// Since when something is as it is, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Since {
    /// In milliseconds since the epoch.
    pub at: i64,
    /// Whether it was so when we first looked, and so may be for longer.
    pub or_before: bool,
    /// In the words of whoever told.
    pub why: String,
}

/// Whether a broker serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BrokerStatus {
    /// It answers.
    #[default]
    Serves,
    /// The cluster takes it for one that serves, and it does not answer.
    Silent,
    /// Registered, but out of the cluster.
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
    /// Whether it serves.
    pub standing: BrokerStatus,
    /// Since when it does not.
    pub out: Option<Since>,
    /// Bytes in its log directories, where DescribeLogDirs is allowed.
    pub log_bytes: Option<u64>,
    /// Total bytes of the volumes under its log directories (KIP-827).
    pub disk_total: Option<u64>,
    /// Usable bytes of these volumes (KIP-827).
    pub disk_free: Option<u64>,
    /// The fullest of these volumes in percent, where it is full.
    pub full_disk: Option<u8>,
    /// Log directories that went offline.
    pub failed_dirs: usize,
}

/// A topic and its partitions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicSample {
    /// Its name.
    pub name: String,
    /// Its id: another one is another topic of the same name.
    #[serde(with = "uuid_as_text")]
    pub id: Uuid,
    /// Kafka's own (`__consumer_offsets`).
    pub internal: bool,
    /// `min.insync.replicas` in force, where DescribeConfigs is allowed.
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
    /// The leader; none means offline.
    pub leader: Option<i32>,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// Brokers that should hold it, preferred leader first.
    pub replicas: Vec<i32>,
    /// Brokers in sync with the leader.
    pub isr: Vec<i32>,
    /// Replicas that a move is making: not in sync yet, and nothing is wrong with that.
    pub made: Vec<i32>,
    /// The first offset that can be read.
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
    /// `classic`, `consumer`, …; empty where the broker does not say.
    pub kind: String,
    /// The broker that coordinates it.
    pub coordinator: Option<i32>,
    /// How many members it has.
    pub members: usize,
    /// Where it stands in each partition that it consumes.
    #[serde(with = "keyed")]
    pub offsets: Vec<GroupOffset>,
    /// Since when it is not told any more; what is shown is as it was then.
    pub untold: Option<Since>,
}

/// Where a group stands in a partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The committed offset, where there is one.
    pub committed: Option<i64>,
    /// The first offset that can be read, where it is known.
    pub start: Option<i64>,
    /// The partition's high watermark, where it is known.
    pub end: Option<i64>,
    /// Records that it has not read, by the rule of every face.
    pub lag: Option<u64>,
    /// When the next record to consume was written, by its timestamp.
    pub waiting: Option<Waiting>,
    /// The member that owns it, by its place in the group.
    pub member: Option<usize>,
    /// That member's client id.
    pub client_id: Option<String>,
    /// Why a figure is missing: nobody leads the partition, the leader does not answer.
    pub untold: Option<String>,
}

/// When the next record of a group was written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waiting {
    /// The committed offset that was looked at.
    pub committed: i64,
    /// The record's timestamp, in milliseconds since the epoch; none when it had read all.
    pub written: Option<i64>,
    /// When it was looked at.
    pub looked: i64,
    /// Whose open transaction keeps the group from reading it.
    pub held_by: Option<String>,
    /// The group's recent commits and rebalances, as of the offset in `committed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity: Option<Activity>,
}

impl Waiting {
    /// For how long the next record has been waiting, for a group that stands at `committed` now. Once it has read on,
    /// what it was at the last look is the best there is; what waits after all was read has come since then.
    pub fn ms(&self, committed: Option<i64>, now: i64) -> u64 {
        let ms = match self.written {
            None => now - self.looked,
            Some(written) if committed == Some(self.committed) => now - written,
            Some(written) => self.looked - written,
        };
        u64::try_from(ms).unwrap_or(0)
    }
}
