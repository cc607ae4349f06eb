//! Joins the metadata with the sizes that the brokers report.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::Unread;
use super::topics::{Coverage, Covered};
use crate::Unknown;
use logbus_client::At;
use logbus_model::SortRows as _;
use logbus_ops::health::{Absence, Fact, Inspection};

/// A partition that has a leader and records.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) leader: i32,
    /// The size of the leader's local segments.
    pub(crate) bytes: i64,
    /// The in-sync replicas whose sizes are known.
    pub(crate) replicas: Vec<ReplicaSize>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReplicaSize {
    pub(crate) broker: i32,
    pub(crate) bytes: i64,
    pub(crate) is_uncleanable: bool,
}

impl Log {
    pub(crate) fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }

    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    pub(crate) fn largest_replica(&self) -> ReplicaSize {
        self.replicas.iter().copied().max_by_key(|replica| replica.bytes).unwrap_or_default()
    }

    pub(crate) fn smallest_replica(&self) -> ReplicaSize {
        self.replicas.iter().copied().min_by_key(|replica| replica.bytes).unwrap_or_default()
    }
}

/// Returns the partitions that have a leader and records, by the size of their largest replica.
pub(super) fn largest_first(inspection: &Inspection) -> Covered<Vec<Log>> {
    let mut sizes: HashMap<(&str, i32), Vec<ReplicaSize>> = HashMap::new();
    for (&broker, dirs) in &inspection.facts.log_dirs {
        for replica in dirs.iter().flat_map(|dir| &dir.replicas).filter(|replica| !replica.is_future) {
            let size = ReplicaSize { broker, bytes: replica.size, is_uncleanable: replica.is_uncleanable };
            sizes.entry((&replica.topic, replica.partition)).or_default().push(size);
        }
    }

    let mut coverage = Coverage::default();
    coverage.add_unread(inspection.absences.of(Fact::LogDirs).map(|absence| match absence {
        Absence::NotOffered => Unread::NotOffered("the brokers do not report their log sizes".to_owned()),
        Absence::Failed(error) => Unread::Failed(Unknown::error(error)),
    }));

    let mut logs = Vec::new();
    for topic in inspection.metadata.topics.values() {
        for partition in &topic.partitions {
            let mut replicas = sizes.remove(&(topic.name.as_str(), partition.index)).unwrap_or_default();
            replicas.retain(|replica| partition.isr.contains(&replica.broker));

            let leader = partition.leader;
            let of_leader = replicas.iter().find(|replica| replica.broker == leader).map(|replica| replica.bytes);
            match of_leader {
                Some(bytes @ 1..) => {
                    logs.push(Log { topic: topic.name.clone(), partition: partition.index, leader, bytes, replicas });
                }
                Some(_) => {}
                None => _ = coverage.unchecked.insert(topic.name.clone()),
            }
        }
    }
    logs.sort_rows_by_key(|log| Reverse(log.largest_replica().bytes));
    Covered { value: logs, coverage }
}
