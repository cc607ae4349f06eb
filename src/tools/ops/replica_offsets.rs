//! Requests offsets from each replica of a partition. Other lookups go only to its leader.

use std::collections::{BTreeMap, BTreeSet};

use logbus_client::{At, Cluster, OffsetAt, Target};
use logbus_model::CollectRows as _;
use logbus_tasks::JoinSet;
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// The replica ID that may request offsets from a follower (`ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
const DEBUGGING_REPLICA: i32 = -2;

/// Offsets by broker and partition. Those that a broker does not report are missing.
pub(crate) struct ReplicaOffsets(BTreeMap<i32, BTreeMap<At, i64>>);

impl ReplicaOffsets {
    /// Requests the same kind of offset for these replicas, from all their brokers at once.
    pub(crate) async fn read(cluster: &Cluster, replicas: Vec<(i32, At)>, offset: OffsetAt) -> ReplicaOffsets {
        let mut by_broker: BTreeMap<i32, BTreeSet<At>> = BTreeMap::new();
        for (broker, at) in replicas {
            by_broker.entry(broker).or_default().insert(at);
        }

        let mut requests = JoinSet::new();
        for (broker, partitions) in by_broker {
            let cluster = cluster.clone();
            requests.spawn(async move { (broker, read_from(&cluster, broker, &partitions, offset).await) });
        }
        ReplicaOffsets(requests.join_all().await.into_iter().to_map())
    }

    pub(crate) fn get(&self, broker: i32, at: &At) -> Option<i64> {
        self.0.get(&broker)?.get(at).copied()
    }
}

async fn read_from(cluster: &Cluster, broker: i32, partitions: &BTreeSet<At>, offset: OffsetAt) -> BTreeMap<At, i64> {
    let timestamp = offset.timestamp();
    let mut by_topic: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (topic, partition) in partitions {
        let wanted = ListOffsetsPartition { partition_index: *partition, timestamp, current_leader_epoch: -1 };
        by_topic.entry(topic.as_str()).or_default().push(wanted);
    }

    let topic =
        |(name, partitions): (&str, Vec<ListOffsetsPartition>)| ListOffsetsTopic { name: name.to_owned(), partitions };
    let request = ListOffsetsRequest {
        replica_id: DEBUGGING_REPLICA,
        topics: by_topic.into_iter().map(topic).collect(),
        ..Default::default()
    };
    let Ok(connection) = cluster.connection(Target::Broker(broker)).await else { return BTreeMap::new() };
    let Ok(response) = connection.send(&request).await else { return BTreeMap::new() };

    let mut offsets = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            if partition.error_code == 0 && partition.offset >= 0 {
                offsets.insert((topic.name.clone(), partition.partition_index), partition.offset);
            }
        }
    }
    offsets
}
