//! The planner's input. A figure that the cluster did not report is `None`, never zero.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Disk, PlanError};

/// The largest size or rate. Sums of millions of these still fit into 64 bits.
const MAX_BYTES: u64 = 1 << 50;

/// The state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// All brokers, sorted by ID, with those that only a replica list names.
    pub brokers: Vec<Broker>,
    /// The partitions that may move, sorted by topic and number.
    pub partitions: Vec<Partition>,
}

/// A broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Broker {
    /// `node.id`.
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether it can get replicas.
    pub status: Status,
    /// Its online disks. The list is empty if their size is unknown.
    #[serde(default)]
    pub disks: Vec<Disk>,
}

/// The state of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It accepts replicas.
    #[default]
    Up,
    /// All of its log directories are cordoned. The controller refuses every assignment that names it (KIP-1066).
    Cordoned,
    /// It is live, but has reported no online log directory.
    Unknown,
    /// It is fenced or not registered.
    Down,
}

/// A partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// The topic.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// The replicas, the preferred leader first.
    pub replicas: Vec<Replica>,
    /// The current leader.
    pub leader: Option<i32>,
    /// The number of in-sync replicas that `acks=all` needs.
    pub min_isr: Option<usize>,
    /// The bytes that producers write.
    pub bytes_in_per_second: Option<f64>,
    /// The number of groups that read it.
    pub readers: Option<u32>,
}

/// A replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replica {
    /// Its broker.
    pub broker: i32,
    /// Whether it is in the ISR.
    pub is_in_sync: bool,
    /// Its size.
    pub bytes: Option<u64>,
    /// Its position in the broker's list of disks.
    #[serde(default)]
    pub disk: usize,
}

impl Broker {
    /// Returns its ID and the log directory on one of its disks, unless it has no other.
    pub(crate) fn log_dir(&self, disk: usize) -> Option<(i32, String)> {
        (self.disks.len() > 1).then(|| (self.id, self.disks[disk].path.clone()))
    }
}

impl Partition {
    /// Returns `topic-partition`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    /// Returns the brokers of its replicas.
    pub fn brokers(&self) -> Vec<i32> {
        self.replicas.iter().map(|replica| replica.broker).collect()
    }

    /// Returns the size of the largest replica. An out-of-sync replica alone proves nothing.
    pub fn bytes(&self) -> Option<u64> {
        let known = || self.replicas.iter().filter(|replica| replica.bytes.is_some());
        known().filter_map(|replica| replica.bytes).max().filter(|_| known().any(|replica| replica.is_in_sync))
    }

    /// Returns the bytes per second that the leader sends to consumers and to the other `replicas`.
    pub(crate) fn output(&self, replicas: usize) -> f64 {
        self.bytes_in_per_second.unwrap_or(0.0)
            * (replicas.saturating_sub(1) as f64 + f64::from(self.readers.unwrap_or(0)))
    }
}

impl Snapshot {
    /// Returns a broker.
    pub fn broker(&self, id: i32) -> Option<&Broker> {
        self.broker_index(id).map(|index| &self.brokers[index])
    }

    /// Returns a partition.
    pub fn partition(&self, topic: &str, partition: i32) -> Option<&Partition> {
        self.partition_index(topic, partition).map(|index| &self.partitions[index])
    }

    pub(crate) fn broker_index(&self, id: i32) -> Option<usize> {
        self.brokers.binary_search_by_key(&id, |broker| broker.id).ok()
    }

    pub(crate) fn partition_index(&self, topic: &str, partition: i32) -> Option<usize> {
        self.partitions.binary_search_by(|p| (p.topic.as_str(), p.partition).cmp(&(topic, partition))).ok()
    }

    /// Returns the bytes that a new replica of each partition copies. An unknown size counts as the largest of its
    /// topic, or else of the cluster.
    pub(crate) fn copy_sizes(&self) -> Vec<u64> {
        let mut largest: BTreeMap<&str, Option<u64>> = BTreeMap::new();
        for topic in self.partitions.chunk_by(|a, b| a.topic == b.topic) {
            largest.insert(&topic[0].topic, topic.iter().filter_map(Partition::bytes).max());
        }
        let of_cluster = largest.values().flatten().max().copied().unwrap_or(0);
        let size = |p: &Partition| p.bytes().or_else(|| largest[p.topic.as_str()]).unwrap_or(of_cluster);
        self.partitions.iter().map(size).collect()
    }

    /// Checks what the planner relies on, because a snapshot may come from a file.
    pub(crate) fn validate(&self) -> Result<(), PlanError> {
        let invalid = |problem: String| Err(PlanError::InvalidSnapshot(problem));
        if !self.brokers.is_sorted_by(|a, b| a.id < b.id) {
            return invalid("the brokers are not sorted by ID, or one is listed twice".to_owned());
        }
        if !self.partitions.is_sorted_by(|a, b| (&a.topic, a.partition) < (&b.topic, b.partition)) {
            return invalid("the partitions are not sorted by topic and number, or one is listed twice".to_owned());
        }
        let is_wrong = |disk: &Disk| disk.total_bytes == 0 || disk.free_bytes > disk.total_bytes;
        if let Some(broker) = self.brokers.iter().find(|broker| broker.disks.iter().any(is_wrong)) {
            return invalid(format!("a disk of broker {} has no size, or more free space than its size", broker.id));
        }
        match self.partitions.iter().find_map(|p| Some((p, self.problem_of(p)?))) {
            Some((partition, problem)) => invalid(format!("{} {problem}", partition.name())),
            None => Ok(()),
        }
    }

    fn problem_of(&self, partition: &Partition) -> Option<&'static str> {
        let replicas = &partition.replicas;
        let mut seen = BTreeSet::new();
        let exists = |r: &Replica| self.broker(r.broker).is_some_and(|broker| r.disk < broker.disks.len().max(1));
        if replicas.is_empty() || !replicas.iter().all(|replica| seen.insert(replica.broker)) {
            Some("has no replica, or two on one broker")
        } else if !replicas.iter().all(exists) || partition.leader.is_some_and(|id| !seen.contains(&id)) {
            Some("names a broker or a disk that is not listed")
        } else if replicas.iter().any(|replica| replica.bytes > Some(MAX_BYTES))
            || partition.bytes_in_per_second.is_some_and(|rate| !(0.0..=MAX_BYTES as f64).contains(&rate))
        {
            Some("has a size or a rate that is out of range")
        } else {
            None
        }
    }
}
