//! The Kafka requests for the plan's topic. Each has a short timeout, and the caller decides about retries.

use std::time::Duration;

use bytes::Bytes;

use logbus_client::{
    ClientConfig, ClientError, Cluster, ErrorKind, FetchOptions, OffsetAt, PLAN_TOPIC, PartitionFetch, Target, Topics,
};
use logbus_model::ErrorCode;
use logbus_ops::{OpsError, Result};
use logbus_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use logbus_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use logbus_wire::schema::Request;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a broker may wait for other brokers.
const BROKER_TIMEOUT_MS: i32 = 4000;
/// A partition that the topic never has. A broker checks ACLs before it looks for the partition.
const NO_PARTITION: i32 = i32::MAX;
/// The offset with which DeleteRecords deletes everything.
const HIGH_WATERMARK: i64 = -1;

/// The preferred configs. One in-sync replica is enough, because replicas often have to move while brokers are down.
const CONFIGS: [(&str, &str); 6] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("max.message.bytes", "16777216"),
    ("min.insync.replicas", "1"),
    ("unclean.leader.election.enable", "false"),
];

/// A broker to send the requests for one partition to.
pub(super) struct Leader {
    cluster: Cluster,
    pub id: i32,
    epoch: i32,
    partition: i32,
    pub replicas: Vec<i32>,
    pub are_replicas_live: bool,
}

/// Returns a client to which a daemon's grants and a profile's protected names do not apply. They are about the users'
/// topics, and the action was checked against them.
pub(super) fn own_client(cluster: &Cluster) -> Cluster {
    let guard = cluster.config().guard.for_own_topic();
    if guard == cluster.config().guard {
        cluster.clone()
    } else {
        Cluster::new(ClientConfig { guard, ..cluster.config().clone() })
    }
}

fn check(code: i16, message: Option<&str>) -> Result<()> {
    Ok(ClientError::check(code, message, || format!("topic {PLAN_TOPIC}"))?)
}

fn refused(code: ErrorCode) -> OpsError {
    ClientError::refused(format!("topic {PLAN_TOPIC}"), code, None).into()
}

pub(super) fn missing() -> OpsError {
    refused(ErrorCode::UnknownTopicOrPartition)
}

/// Returns the one result of a request for one thing.
fn only<T>(results: impl IntoIterator<Item = T>) -> Result<T> {
    results.into_iter().next().ok_or_else(|| refused(ErrorCode::UnknownServerError))
}

impl Leader {
    /// Returns the leader, or `None` if the topic does not exist.
    pub(crate) async fn find(cluster: &Cluster) -> Result<Option<Leader>> {
        let cluster = if cluster.config().guard.grants().is_some() { own_client(cluster) } else { cluster.clone() };
        let metadata = cluster.metadata(Topics::Named(&[PLAN_TOPIC.to_owned()])).await?;
        let topic = metadata.topics.get(PLAN_TOPIC).ok_or_else(|| refused(ErrorCode::BrokerNotAvailable))?;
        match (topic.error, topic.partitions.first()) {
            (ErrorCode::UnknownTopicOrPartition, _) => Ok(None),
            (ErrorCode::None, Some(first)) if first.leader >= 0 => {
                let are_replicas_live = first.replicas.iter().all(|id| metadata.brokers.contains_key(id));
                Ok(Some(Leader {
                    cluster,
                    id: first.leader,
                    epoch: first.leader_epoch,
                    partition: 0,
                    replicas: first.replicas.clone(),
                    are_replicas_live,
                }))
            }
            (ErrorCode::None, _) => Err(refused(ErrorCode::LeaderNotAvailable)),
            (code, _) => Err(refused(code)),
        }
    }

    async fn send<R: Request>(&self, request: &R) -> Result<R::Response> {
        let broker = format!("broker {}", self.id);
        let timed_out = |_| Err(ClientError::TimedOut { what: R::KEY.name(), broker, after: REQUEST_TIMEOUT });
        let sent = tokio::time::timeout(REQUEST_TIMEOUT, self.cluster.send_to(self.id, request, REQUEST_TIMEOUT));
        Ok(sent.await.unwrap_or_else(timed_out)?)
    }

    /// Unlike Fetch, ListOffsets fails while a new leader's high watermark is behind that of the last one (KIP-207).
    pub(crate) async fn offset(&self, at: OffsetAt) -> Result<i64> {
        let partition =
            ListOffsetsPartition { current_leader_epoch: self.epoch, timestamp: at.timestamp(), ..Default::default() };
        let topics = vec![ListOffsetsTopic { name: PLAN_TOPIC.into(), partitions: vec![partition] }];
        let request =
            ListOffsetsRequest { replica_id: -1, topics, timeout_ms: BROKER_TIMEOUT_MS, ..Default::default() };
        let partition = only(self.send(&request).await?.topics.into_iter().flat_map(|topic| topic.partitions))?;
        check(partition.error_code, None).map(|()| partition.offset)
    }

    /// Returns the batch with this offset. A broker sends the first batch whole, whatever the limit.
    pub(crate) async fn fetch(&self, fetch_offset: i64) -> Result<Bytes> {
        let wanted =
            PartitionFetch::new((PLAN_TOPIC.into(), self.partition), fetch_offset, 1).in_leader_epoch(self.epoch);
        let response = self.send(&FetchOptions { max_bytes: 1, ..Default::default() }.request(&[wanted])).await?;
        check(response.error_code, None)?;
        let partition = only(response.responses.into_iter().flat_map(|topic| topic.partitions))?;
        let records = partition.records.unwrap_or_default();
        match ErrorCode::from_code(partition.error_code) {
            // The plan has ended since its offset was read, or the client is throttled.
            ErrorCode::OffsetOutOfRange | ErrorCode::None if records.is_empty() => {
                Err(refused(ErrorCode::OffsetNotAvailable))
            }
            code => check(code.code(), None).map(|()| records),
        }
    }

    /// Sends a batch. It is no error if another writer came first.
    pub(crate) async fn produce(&self, batch: Bytes) -> Result<()> {
        let partition_data = vec![PartitionProduceData { index: self.partition, records: Some(batch) }];
        let topic_data = vec![TopicProduceData { name: PLAN_TOPIC.into(), partition_data, ..Default::default() }];
        let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: BROKER_TIMEOUT_MS, topic_data };
        let result =
            only(self.send(&request).await?.responses.into_iter().flat_map(|topic| topic.partition_responses))?;
        match ErrorCode::from_code(result.error_code) {
            ErrorCode::OutOfOrderSequenceNumber | ErrorCode::DuplicateSequenceNumber => Ok(()),
            _ => check(result.error_code, result.error_message.as_deref()),
        }
    }

    pub(crate) async fn delete_records(self) -> Result<()> {
        let partitions = vec![DeleteRecordsPartition { partition_index: self.partition, offset: HIGH_WATERMARK }];
        let topics = vec![DeleteRecordsTopic { name: PLAN_TOPIC.into(), partitions }];
        let unguarded = Leader { cluster: own_client(&self.cluster), ..self };
        let response = unguarded.send(&DeleteRecordsRequest { topics, timeout_ms: BROKER_TIMEOUT_MS }).await?;
        check(only(response.topics.into_iter().flat_map(|topic| topic.partitions))?.error_code, None)
    }
}

/// Fails unless the principal may read, write and delete the topic. This works before the topic exists.
pub(super) async fn check_permissions(cluster: &Cluster, broker: i32) -> Result<()> {
    let probe = Leader {
        cluster: own_client(cluster),
        id: broker,
        epoch: -1,
        partition: NO_PARTITION,
        replicas: Vec::new(),
        are_replicas_live: true,
    };
    let only_denial = |result: Result<()>| {
        result.or_else(|error| if error.kind() == ErrorKind::Denied { Err(error) } else { Ok(()) })
    };
    only_denial(probe.fetch(0).await.map(drop))?;
    only_denial(probe.produce(Bytes::new()).await)?;
    only_denial(probe.delete_records().await)
}

/// Creates the topic. A policy may refuse its configs or its assignment, but a plan also works with the defaults.
pub(super) async fn create_topic(cluster: &Cluster, brokers: &[i32]) -> Result<()> {
    let preferred = CreatableTopic {
        name: PLAN_TOPIC.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: brokers.to_vec() }],
        configs: CONFIGS
            .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
            .into(),
    };
    let without_configs = CreatableTopic { configs: Vec::new(), ..preferred.clone() };
    let plain = CreatableTopic {
        num_partitions: 1,
        replication_factor: brokers.len() as i16,
        assignments: Vec::new(),
        ..without_configs.clone()
    };

    for topic in [preferred, without_configs] {
        match send_create(cluster, topic).await {
            // Managed services and policies report their refusals with various error codes.
            Err(error) if !error.is_retriable() && error.kind() != ErrorKind::Denied => {}
            result => return result,
        }
    }
    send_create(cluster, plain).await
}

async fn send_create(cluster: &Cluster, topic: CreatableTopic) -> Result<()> {
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: BROKER_TIMEOUT_MS, validate_only: false };
    let result = only(own_client(cluster).request(Target::Controller, &request).await?.topics)?;
    match ErrorCode::from_code(result.error_code) {
        ErrorCode::TopicAlreadyExists => Ok(()),
        _ => check(result.error_code, result.error_message.as_deref()),
    }
}

pub(super) async fn delete_topic(cluster: &Cluster) -> Result<()> {
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: Some(PLAN_TOPIC.into()), ..Default::default() }],
        topic_names: vec![PLAN_TOPIC.into()],
        timeout_ms: BROKER_TIMEOUT_MS,
    };
    let result = only(own_client(cluster).request(Target::Controller, &request).await?.responses)?;
    check(result.error_code, result.error_message.as_deref())
}

/// Waits until every broker that responds knows that the topic exists, or that it does not.
pub(super) async fn until_all_brokers_report(cluster: &Cluster, exists: bool) -> Result<()> {
    let topics = Some(vec![MetadataRequestTopic { name: Some(PLAN_TOPIC.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let cluster = own_client(cluster);
    for broker in cluster.metadata(Topics::None).await?.brokers.into_keys() {
        while let Ok(response) = cluster.send_to(broker, &request, REQUEST_TIMEOUT).await
            && response.topics.iter().any(|topic| topic.partitions.is_empty() == exists)
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, OnceLock};

    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::create_topics::{CreatableTopicResult, CreateTopicsResponse};

    /// Returns the topic that a broker creates under a policy.
    async fn created_under(is_allowed: fn(&CreatableTopic) -> bool) -> Result<CreatableTopic> {
        let created = Arc::new(OnceLock::new());
        let accepted = Arc::clone(&created);
        let cluster = scripted::cluster(move |request| {
            if request.key != ApiKey::CreateTopics {
                return None;
            }
            let topic = request.read::<CreateTopicsRequest>().topics.remove(0);
            let mut result = CreatableTopicResult { name: PLAN_TOPIC.into(), ..Default::default() };
            if is_allowed(&topic) {
                accepted.set(topic).unwrap();
            } else {
                result.error_code = ErrorCode::PolicyViolation.code();
            }
            request.answer(&CreateTopicsResponse { topics: vec![result], ..Default::default() })
        });
        create_topic(&cluster.await, &[1, 2]).await?;
        Ok(created.get().unwrap().clone())
    }

    #[tokio::test]
    async fn the_topic_gives_up_what_a_policy_refuses() {
        assert_eq!(created_under(|_| true).await.unwrap().configs.len(), CONFIGS.len());

        let without_configs = created_under(|topic| topic.configs.is_empty()).await.unwrap();
        assert_eq!(without_configs.assignments[0].broker_ids, [1, 2]);

        let plain = created_under(|topic| topic.assignments.is_empty()).await.unwrap();
        assert_eq!((plain.num_partitions, plain.replication_factor), (1, 2));

        assert!(created_under(|_| false).await.is_err());
    }
}
