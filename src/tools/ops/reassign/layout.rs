//! The input for planning: brokers with their racks, and partitions with their replicas and sizes.

use std::collections::{BTreeMap, HashMap};

use crate::cluster::listed_brokers;
use crate::{Result, log_dirs};
use logbus_client::{At, ClientError, Cluster, ErrorKind, Topics};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_planner::{Broker, Partition, Replica, Snapshot, Status};

/// The current placement of replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The live brokers, with their `broker.rack`.
    pub brokers: BTreeMap<i32, Option<String>>,
    /// The brokers that are down, with their racks. Their replicas still count for rack awareness.
    pub down: BTreeMap<i32, Option<String>>,
    /// The partitions that may be moved.
    pub partitions: BTreeMap<At, Placed>,
}

/// The current state of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placed {
    /// Replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The leader, if there is one.
    pub leader: Option<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Size of one replica in bytes, which a new replica must copy.
    pub bytes: u64,
}

impl Layout {
    /// Returns a broker's rack. A broker without `broker.rack` counts as its own rack.
    pub(super) fn rack(&self, broker: i32) -> Rack<'_> {
        match self.brokers.get(&broker).or_else(|| self.down.get(&broker)) {
            Some(Some(rack)) => Rack::Named(rack),
            _ => Rack::Alone(broker),
        }
    }

    /// Returns the planner's input. It leaves out a partition without replicas, or with two on one broker.
    pub(super) fn snapshot(&self) -> Snapshot {
        let holders = self.partitions.values().flat_map(|placed| &placed.replicas);
        let broker = |id: &i32| {
            let status = if self.brokers.contains_key(id) { Status::Up } else { Status::Down };
            let rack = self.brokers.get(id).or_else(|| self.down.get(id)).cloned().flatten();
            Broker { id: *id, rack, status, disks: Vec::new() }
        };
        let partition = |((topic, partition), placed): (&At, &Placed)| {
            let bytes = Some(placed.bytes.min(1 << 50));
            let replica = |id: &i32| Replica { broker: *id, is_in_sync: placed.isr.contains(id), bytes, disk: 0 };
            let replicas = placed.replicas.iter().map(replica);
            let leader = placed.leader.filter(|id| placed.replicas.contains(id));
            Partition {
                topic: topic.clone(),
                partition: *partition,
                replicas: replicas.collect(),
                leader,
                ..Partition::default()
            }
        };
        let is_valid = |(_, p): &(&At, &Placed)| p.replicas.iter().to_set().len().max(1) == p.replicas.len();
        Snapshot {
            brokers: self
                .brokers
                .keys()
                .chain(self.down.keys())
                .chain(holders)
                .to_set()
                .into_iter()
                .map(broker)
                .collect(),
            partitions: self.partitions.iter().filter(is_valid).map(partition).collect(),
        }
    }

    /// Returns the number of racks that `replicas` span.
    pub fn spread(&self, replicas: &[i32]) -> usize {
        replicas.iter().map(|id| self.rack(*id)).to_set().len()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rack<'a> {
    Named(&'a str),
    Alone(i32),
}

/// Reads the layout of the given topics, or of all topics. If no broker reports a partition's size, it counts as empty.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or a topic does not exist.
pub async fn gather(cluster: &Cluster, topics: Option<&[String]>) -> Result<Layout> {
    if topics.is_none() {
        cluster.visibility().await?.ignoring_groups().require("cannot plan for the whole cluster")?;
    }
    let metadata = cluster.metadata(topics.map_or(Topics::All, Topics::Named)).await?;
    let mut layout = Layout::default();
    for broker in metadata.brokers.values() {
        layout.brokers.insert(broker.id, broker.rack.clone());
    }
    let replicas = metadata.topics.values().flat_map(|topic| &topic.partitions).flat_map(|p| &p.replicas);
    if replicas.into_iter().any(|id| !layout.brokers.contains_key(id))
        && let Ok(all) = listed_brokers(cluster).await
    {
        layout.down = all.nodes.into_iter().filter(|node| node.fenced).map(|node| (node.id, node.rack)).to_map();
    }
    for topic in metadata.topics.into_values() {
        if topic.error == ErrorCode::UnknownTopicOrPartition && topics.is_some() {
            return Err(ClientError::refused(topic.name, topic.error, Some("there is no such topic".into())).into());
        }
        if ErrorKind::of(topic.error) == ErrorKind::Denied {
            return Err(ClientError::refused(topic.name, topic.error, None).into());
        }
        for p in topic.partitions {
            let leader = (p.leader >= 0).then_some(p.leader);
            let placed = Placed { replicas: p.replicas, leader, isr: p.isr, bytes: 0 };
            layout.partitions.insert((topic.name.clone(), p.index), placed);
        }
    }
    let mut sizes: HashMap<(At, i32), u64> = HashMap::new();
    for (id, directories) in log_dirs::describe(cluster, &Vec::from_iter(layout.brokers.keys().copied())).await {
        // Another replica stands in for one on a broker that does not respond, or that may not report its size.
        for replica in directories.into_iter().flatten().flat_map(|dir| dir.replicas).filter(|r| !r.is_future) {
            sizes.insert(((replica.topic, replica.partition), id), u64::try_from(replica.size).unwrap_or(0));
        }
    }
    for (at, placed) in &mut layout.partitions {
        let size = |id: i32| sizes.get(&(at.clone(), id)).copied();
        // Followers copy the leader's log. If its size is unknown, use the largest replica.
        let largest = || placed.replicas.iter().filter_map(|id| size(*id)).max();
        placed.bytes = placed.leader.and_then(size).or_else(largest).unwrap_or(0);
    }
    Ok(layout)
}
