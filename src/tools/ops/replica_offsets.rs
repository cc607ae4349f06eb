//! Requests offsets from each replica of a partition. Other lookups go only to its leader.

use std::collections::{BTreeMap, BTreeSet};

use logbus_client::{At, ClientError, Cluster, ErrorKind, OffsetAt, Target};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_tasks::JoinSet;
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// The replica ID that may request offsets from a follower (`ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
const DEBUGGING_REPLICA: i32 = -2;

/// Offsets by broker and partition. Those that a broker does not report are missing.
#[derive(Debug)]
pub struct ReplicaOffsets(BTreeMap<i32, Result<BTreeMap<At, i64>, ClientError>>);

impl ReplicaOffsets {
    /// Requests the same kind of offset for these replicas, from all their brokers at once.
    pub async fn read(cluster: &Cluster, replicas: Vec<(i32, At)>, offset: OffsetAt) -> ReplicaOffsets {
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

    /// Returns the offset of one replica.
    pub fn get(&self, broker: i32, at: &At) -> Option<i64> {
        self.0.get(&broker)?.as_ref().ok()?.get(at).copied()
    }

    /// Returns a sentence that names the missing ACL, if a broker has denied the request, as Kafka does from 4.5 on.
    pub fn denial(&self) -> Option<&'static str> {
        let is_denied = self.errors().any(|(_, error)| error.kind() == ErrorKind::Denied);
        is_denied.then_some("the offsets of followers need the ClusterAction ACL on the cluster")
    }

    /// Returns the brokers whose request failed.
    pub fn errors(&self) -> impl Iterator<Item = (i32, &ClientError)> {
        self.0.iter().filter_map(|(broker, offsets)| Some((*broker, offsets.as_ref().err()?)))
    }
}

async fn read_from(
    cluster: &Cluster,
    broker: i32,
    partitions: &BTreeSet<At>,
    offset: OffsetAt,
) -> Result<BTreeMap<At, i64>, ClientError> {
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
    let response = cluster.connection(Target::Broker(broker)).await?.send(&request).await?;

    let mut offsets = BTreeMap::new();
    let mut denial = None;
    for topic in response.topics {
        for partition in topic.partitions {
            if partition.error_code == 0 && partition.offset >= 0 {
                offsets.insert((topic.name.clone(), partition.partition_index), partition.offset);
            }
            let code = ErrorCode::from_code(partition.error_code);
            if ErrorKind::of(code) == ErrorKind::Denied {
                denial = Some(code);
            }
        }
    }

    match denial {
        Some(code) if offsets.is_empty() => {
            Err(ClientError::refused(format!("cannot read the offsets of broker {broker}"), code, None))
        }
        _ => Ok(offsets),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::{Topics, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::list_offsets::{
        ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
    };

    #[tokio::test]
    async fn a_denial_names_the_missing_acl() {
        let script = |request: &scripted::MockRequest| {
            let error_code = ErrorCode::ClusterAuthorizationFailed.code();
            let partitions = vec![ListOffsetsPartitionResponse { error_code, ..Default::default() }];
            let topics = vec![ListOffsetsTopicResponse { name: "t".to_owned(), partitions }];
            (request.key == ApiKey::ListOffsets)
                .then(|| request.answer(&ListOffsetsResponse { topics, ..Default::default() }))?
        };
        let cluster = scripted::cluster(script).await;
        cluster.metadata(Topics::None).await.unwrap();

        let offsets =
            ReplicaOffsets::read(&cluster, vec![(scripted::NODE, ("t".to_owned(), 0))], OffsetAt::Latest).await;
        assert!(offsets.denial().is_some_and(|denial| denial.contains("ClusterAction")));
    }
}
