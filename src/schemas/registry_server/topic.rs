//! The Kafka requests for `_schemas`. Each has a short timeout, and the caller decides about retries.

use std::time::Duration;

use bytes::Bytes;

use crate::TOPIC;
use crate::error::{Code, Error, Result};
use logbus_client::{ClientError, Cluster, Connection, FetchOptions, OffsetAt, PartitionFetch, Target, Topics};
use logbus_model::{ErrorCode, Uuid, plural};
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::describe_groups::DescribeGroupsRequest;
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use logbus_wire::schema::Request;

/// The group in which the nodes of Confluent's registry and of Karapace elect their writer.
const ELECTION_GROUP: &str = "schema-registry";
const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The resource type of a topic in DescribeConfigs.
const TOPIC_RESOURCE: i8 = 2;
/// The first version of Produce and Fetch that identifies topics by id.
const TOPIC_ID_VERSION: i16 = 13;
const FETCH_BYTES: i32 = 4 << 20;
/// Timeout for requests that a broker responds to at once.
const SHORT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for requests that move data or wait for other brokers.
const LONG_TIMEOUT: Duration = Duration::from_secs(6);
/// The time that a broker may wait for other brokers.
const BROKER_TIMEOUT_MS: i32 = 5000;

/// The topic as the metadata describes it. Only its first partition is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    /// The topic id, which changes when the topic is deleted and created again.
    pub id: Uuid,
    pub leader: i32,
    pub leader_epoch: i32,
    pub partitions: usize,
}

/// Returns whether a retry is likely to succeed soon.
pub(crate) fn is_transient(error: &Error) -> bool {
    error.code == Code::NoLeader
}

/// Returns the cluster id, and the topic if it exists.
pub(crate) async fn locate(cluster: &Cluster) -> Result<(String, Option<Location>)> {
    let names = [TOPIC.to_owned()];
    let metadata = within(SHORT_TIMEOUT, "look up", cluster.metadata(Topics::Named(&names))).await;
    // The client has tried every broker, so a retry would only delay the error.
    let metadata = metadata.map_err(|e| Code::Store.error(e.message))?;
    let topic = metadata.topics.get(TOPIC).filter(|_| !metadata.brokers.is_empty());
    let topic = topic.ok_or_else(|| refused("look up", ErrorCode::BrokerNotAvailable))?;
    let location = match (topic.error, topic.partitions.first()) {
        (ErrorCode::UnknownTopicOrPartition, _) => None,
        (ErrorCode::None, Some(first)) if first.leader >= 0 => {
            let leader = first.leader;
            let leader_epoch = first.leader_epoch;
            Some(Location { id: topic.id, leader, leader_epoch, partitions: topic.partitions.len() })
        }
        (ErrorCode::None, _) => return Err(refused("read", ErrorCode::LeaderNotAvailable)),
        (code, _) => return Err(refused("look up", code)),
    };
    Ok((metadata.cluster_id.unwrap_or_default(), location))
}

/// Returns the log start offset or the high watermark. Unlike Fetch, ListOffsets fails while a new leader's high
/// watermark is behind that of the previous leader (KIP-207).
pub(crate) async fn offset(cluster: &Cluster, location: Location, at: OffsetAt) -> Result<i64> {
    let current_leader_epoch = location.leader_epoch;
    let timestamp = at.timestamp();
    let partitions = vec![ListOffsetsPartition { current_leader_epoch, timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, topics, timeout_ms: BROKER_TIMEOUT_MS, ..Default::default() };
    within(SHORT_TIMEOUT, "read", async {
        let response = cluster.connection(Target::Broker(location.leader)).await?.send(&request).await?;
        let partition = only(response.topics.into_iter().flat_map(|topic| topic.partitions))?;
        check(partition.error_code, None).map(|()| partition.offset)
    })
    .await
}

/// Returns the batches from an offset on, or `None` if the log does not contain that offset.
pub(crate) async fn fetch(cluster: &Cluster, location: Location, fetch_offset: i64) -> Result<Option<Bytes>> {
    let wanted =
        PartitionFetch::new((TOPIC.into(), 0), fetch_offset, FETCH_BYTES).in_leader_epoch(location.leader_epoch);
    let mut request = FetchOptions { max_bytes: FETCH_BYTES, ..Default::default() }.request(&[wanted]);
    request.topics.iter_mut().for_each(|topic| topic.topic_id = location.id);

    within(LONG_TIMEOUT, "read", async {
        let connection = cluster.connection(Target::Broker(location.leader)).await?;
        let response = send_by_id(&connection, &request, location.id).await?;
        check(response.error_code, None)?;
        let partition = only(response.responses.into_iter().flat_map(|topic| topic.partitions))?;
        if partition.error_code == ErrorCode::OffsetOutOfRange.code() {
            return Ok(None);
        }
        check(partition.error_code, None).map(|()| Some(partition.records.unwrap_or_default()))
    })
    .await
}

/// Sends a batch. Success does not mean that it was stored, and a transient error does not mean that it was not.
pub(crate) async fn append(writer: &Cluster, location: Location, batch: Bytes) -> Result<()> {
    let sent = timed(LONG_TIMEOUT, produce(writer, Target::Broker(location.leader), location.id, batch)).await;
    sent.map_err(|e| write_error(&e))
}

/// Returns an error if the caller may not write to the topic. A broker checks that before it looks for the topic or at
/// the records, so a request without records works even before the topic exists.
pub(crate) async fn authorize(writer: &Cluster) -> Result<()> {
    match timed(SHORT_TIMEOUT, produce(writer, Target::Any, Uuid::ZERO, Bytes::new())).await {
        Err(e) if e.code().is_none_or(|code| code == ErrorCode::TopicAuthorizationFailed) => Err(write_error(&e)),
        _ => Ok(()),
    }
}

async fn produce(writer: &Cluster, target: Target<'_>, topic_id: Uuid, batch: Bytes) -> Result<(), ClientError> {
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch) }];
    let topic_data = vec![TopicProduceData { name: TOPIC.into(), topic_id, partition_data }];
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: BROKER_TIMEOUT_MS, topic_data };
    let response = send_by_id(&writer.connection(target).await?, &request, topic_id).await?;
    let partition = only(response.responses.into_iter().flat_map(|topic| topic.partition_responses))?;
    check(partition.error_code, partition.error_message.as_deref())
}

fn write_error(error: &ClientError) -> Error {
    let failed = store_error("write to", error);
    match (error, error.code()) {
        (_, Some(ErrorCode::TopicAuthorizationFailed)) => {
            Code::Forbidden.error(format!("Changing schemas requires the Write permission on topic {TOPIC}"))
        }
        (ClientError::Guarded { .. }, _) => Code::Forbidden.error(failed.message),
        (ClientError::Sasl { .. }, _) => Code::Unauthenticated.error(failed.message),
        (_, Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)) => {
            Code::TooLarge.error(format!("The change is too large to store; raise max.message.bytes of topic {TOPIC}"))
        }
        (_, Some(ErrorCode::OutOfOrderSequenceNumber | ErrorCode::DuplicateSequenceNumber)) => {
            Code::NoLeader.error(format!("Cannot write to topic {TOPIC}: another node wrote first"))
        }
        _ => failed,
    }
}

/// Creates the topic, unless it exists.
pub(crate) async fn create(cluster: &Cluster) -> Result<()> {
    let created = within(LONG_TIMEOUT, "create", async {
        let replicas = cluster.metadata(Topics::None).await?.brokers.len().clamp(1, 3);
        let configs = [
            ("cleanup.policy", "compact"),
            ("min.insync.replicas", if replicas == 3 { "2" } else { "1" }),
            ("unclean.leader.election.enable", "false"),
        ];
        let topic = CreatableTopic {
            name: TOPIC.into(),
            num_partitions: 1,
            replication_factor: replicas as i16,
            configs: configs
                .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
                .into(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: BROKER_TIMEOUT_MS, validate_only: false };
        let result = only(cluster.request(Target::Controller, &request).await?.topics)?;
        if result.error_code == ErrorCode::TopicAlreadyExists.code() {
            return Ok(None);
        }
        check(result.error_code, result.error_message.as_deref()).map(|()| Some(replicas))
    });
    if let Some(replicas) = created.await? {
        tracing::info!("created topic {TOPIC} for the Schema Registry (1 partition, replication factor {replicas})");
    }
    Ok(())
}

/// Waits briefly until every broker knows the topic. A node that asks a broker that does not would report an empty
/// registry, so this must precede the first append.
pub(crate) async fn await_propagation(cluster: &Cluster) {
    let topics = Some(vec![MetadataRequestTopic { name: Some(TOPIC.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    let polled = timed(SHORT_TIMEOUT, async {
        for broker in cluster.metadata(Topics::None).await?.brokers.into_keys() {
            while let Ok(response) = cluster.send_to(broker, &request, SHORT_TIMEOUT).await
                && response.topics.iter().any(|topic| topic.error_code == unknown)
            {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        Ok(())
    });
    if let Err(e) = polled.await {
        tracing::warn!("cannot confirm that all brokers know the new topic {TOPIC}: {e}");
    }
}

/// Returns an error if the topic would lose or reorder schemas.
pub(crate) async fn validate(cluster: &Cluster, location: Location) -> Result<()> {
    if location.partitions != 1 {
        let found = plural(location.partitions, "partition");
        return Err(Code::Store.error(format!("Topic {TOPIC} has {found}; create it again with 1 partition")));
    }
    let resource = DescribeConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: TOPIC.into(),
        configuration_keys: Some(vec!["cleanup.policy".into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let policy = within(SHORT_TIMEOUT, "describe the config of", async {
        let result = only(cluster.request(Target::Any, &request).await?.results)?;
        check(result.error_code, result.error_message.as_deref())?;
        Ok(only(result.configs)?.value.unwrap_or_default())
    });
    match policy.await?.trim() {
        "compact" => Ok(()),
        other => Err(Code::Store.error(format!(
            "Topic {TOPIC} has cleanup.policy={other}, so retention can delete schemas; set cleanup.policy=compact"
        ))),
    }
}

/// Returns an error if another registry is running on the topic, because its writes are not conditional.
pub(crate) async fn require_no_other_registry(cluster: &Cluster) -> Result<()> {
    let action = format!("describe group {ELECTION_GROUP}, which shows whether another registry writes to");
    let members = within(SHORT_TIMEOUT, &action, async {
        // Without the offsets topic there are no groups, and looking for a coordinator would create that topic.
        let offsets = cluster.topic(OFFSETS_TOPIC, false).await;
        if offsets.is_err_and(|e| e.code() == Some(ErrorCode::UnknownTopicOrPartition)) {
            return Ok(0);
        }
        let request = DescribeGroupsRequest { groups: vec![ELECTION_GROUP.into()], ..Default::default() };
        let group = only(cluster.request(Target::Group(ELECTION_GROUP), &request).await?.groups)?;
        if group.error_code != ErrorCode::GroupIdNotFound.code() {
            check(group.error_code, group.error_message.as_deref())?;
        }
        Ok(group.members.len())
    });
    match members.await? {
        0 => Ok(()),
        members => Err(Code::Store.error(format!(
            "Another registry is using topic {TOPIC}: group {ELECTION_GROUP} has {}; stop that registry, or write \
             through it",
            plural(members, "member")
        ))),
    }
}

/// Identifies the topic by its id if the broker supports that, so that a request cannot reach a recreated topic.
async fn send_by_id<R: Request>(connection: &Connection, request: &R, id: Uuid) -> Result<R::Response, ClientError> {
    let version = match connection.versions().pick::<R>(TOPIC_ID_VERSION) {
        Some(version) if !id.is_zero() => version,
        _ => connection.version_of::<R>()?,
    };
    connection.send_in(request, version, LONG_TIMEOUT).await
}

async fn timed<T>(limit: Duration, work: impl Future<Output = Result<T, ClientError>>) -> Result<T, ClientError> {
    let timed_out = |_| Err(ClientError::TimedOut { what: "the request", broker: "the cluster".into(), after: limit });
    tokio::time::timeout(limit, work).await.unwrap_or_else(timed_out)
}

async fn within<T>(limit: Duration, action: &str, work: impl Future<Output = Result<T, ClientError>>) -> Result<T> {
    timed(limit, work).await.map_err(|e| store_error(action, &e))
}

fn store_error(action: &str, error: &ClientError) -> Error {
    let is_transient = error.is_unreachable() || error.code().is_some_and(ErrorCode::is_retriable);
    let reason = match error {
        ClientError::Refused { code, message, .. } => message.as_deref().unwrap_or(code.message()).to_owned(),
        other => other.to_string(),
    };
    (if is_transient { Code::NoLeader } else { Code::Store }).error(format!("Cannot {action} topic {TOPIC}: {reason}"))
}

fn refused(action: &str, code: ErrorCode) -> Error {
    store_error(action, &ClientError::refused(TOPIC, code, None))
}

fn check(code: i16, message: Option<&str>) -> Result<(), ClientError> {
    ClientError::check(code, message, || TOPIC.into())
}

/// Returns the one result of a request for one thing.
fn only<T>(results: impl IntoIterator<Item = T>) -> Result<T, ClientError> {
    let missing = || ClientError::refused(TOPIC, ErrorCode::UnknownServerError, Some("the response is empty".into()));
    results.into_iter().next().ok_or_else(missing)
}
