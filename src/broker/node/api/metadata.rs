//! Metadata (3) and DescribeTopicPartitions (75).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::call::{Call, Dispatched, Reply, Service};
use super::response::Response;
use super::topics::create_on_demand;
use crate::runtime::broker::Broker;
use crate::runtime::monitoring::blocked_clients::Refusal;
use crate::runtime::security::access::Permissions;
use crate::runtime::support::response_cache::{CacheKey, Stamp};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, TopicName, Uuid};
use logbus_state::access::CLUSTER;
use logbus_state::metadata::{MetadataImage, PartitionImage, TopicImage};
use logbus_wire::codec::Reader;
use logbus_wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, DescribeTopicPartitionsResponseCursor,
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic, TopicRequest,
};
use logbus_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
    MetadataResponseTopic,
};
use logbus_wire::schema::Message as _;

/// The value of an authorized operations field that was not requested.
pub(super) const NO_OPERATIONS: i32 = i32::MIN;

/// Returns the client's authorized operations on the cluster as a bit field. It is 0 without Describe on the cluster.
pub(super) fn cluster_operations(permissions: &Permissions) -> i32 {
    if permissions.allow_cluster(Operation::Describe) {
        permissions.operations(ResourceType::Cluster, CLUSTER)
    } else {
        0
    }
}

/// Returns the broker to report as the controller: the active controller if it is also a broker, otherwise any live
/// broker.
pub(super) fn controller_of(broker: &Broker, image: &MetadataImage, listener: &str) -> i32 {
    let leader = broker.controller.quorum().leadership().borrow().leader;
    reachable_controller(image, leader, listener)
}

fn reachable_controller(image: &MetadataImage, leader: Option<BrokerId>, listener: &str) -> i32 {
    let reachable = |id: &BrokerId| is_alive(image, *id, listener);
    let any = || image.brokers().map(|b| b.id).find(reachable);
    leader.filter(reachable).or_else(any).unwrap_or(BrokerId::NONE).get()
}

fn is_alive(image: &MetadataImage, id: BrokerId, listener: &str) -> bool {
    image.broker(id).is_some_and(|broker| !broker.fenced && broker.endpoint(listener).is_some())
}

fn raw_ids(ids: impl IntoIterator<Item = BrokerId>) -> Vec<i32> {
    ids.into_iter().map(BrokerId::get).collect()
}

/// Returns the replicas whose broker is unavailable or whose log directory is offline.
fn offline_replicas(image: &MetadataImage, partition: &PartitionImage, listener: &str) -> Vec<i32> {
    let is_offline = |id: &BrokerId| !image.is_replica_online(partition, *id) || !is_alive(image, *id, listener);
    raw_ids(partition.replicas.iter().copied().filter(is_offline))
}

/// Returns the error for a partition's leader, or `ErrorCode::None` if clients can reach it.
fn leader_error(image: &MetadataImage, leader: BrokerId, listener: &str, knows_listeners: bool) -> ErrorCode {
    match image.broker(leader) {
        Some(broker) if !broker.fenced && broker.endpoint(listener).is_some() => ErrorCode::None,
        Some(broker) if !broker.fenced && knows_listeners => ErrorCode::ListenerNotFound,
        _ => ErrorCode::LeaderNotAvailable,
    }
}

/// Returns the brokers to list in a response: the unfenced ones, or all registered brokers if none is live, as when the
/// last one stops or the first one starts. librdkafka forgets brokers that are not listed, and would never recover from
/// an empty list.
fn advertised_brokers(image: &MetadataImage, listener: &str) -> Vec<MetadataResponseBroker> {
    let is_any_in_service = image.brokers().any(|b| is_alive(image, b.id, listener));
    let named = image.brokers().filter(|b| !b.fenced || !is_any_in_service).filter_map(|b| {
        let endpoint = b.endpoint(listener)?;
        Some(MetadataResponseBroker {
            node_id: b.id.get(),
            host: endpoint.host.to_string(),
            port: i32::from(endpoint.port),
            rack: b.rack.as_deref().map(str::to_owned),
        })
    });
    named.collect()
}

fn topic_response(image: &MetadataImage, topic: &TopicImage, call: &Call, operations: i32) -> MetadataResponseTopic {
    let partitions = topic.iter().map(|(index, partition)| {
        let error = leader_error(image, partition.leader, &call.origin.listener, call.version >= 6);
        MetadataResponsePartition {
            error_code: error.code(),
            partition_index: index,
            leader_id: if error == ErrorCode::None { partition.leader.get() } else { BrokerId::NONE.get() },
            leader_epoch: partition.leader_epoch.get(),
            replica_nodes: raw_ids(partition.replicas.iter().copied()),
            isr_nodes: raw_ids(partition.isr.iter().copied()),
            offline_replicas: offline_replicas(image, partition, &call.origin.listener),
        }
    });
    MetadataResponseTopic {
        error_code: ErrorCode::None.code(),
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: topic.name.is_internal(),
        partitions: partitions.collect(),
        topic_authorized_operations: operations,
    }
}

fn topic_error(name: Option<String>, topic_id: Uuid, error: ErrorCode) -> MetadataResponseTopic {
    let is_internal = name.as_deref().and_then(|name| TopicName::new(name).ok()).is_some_and(|name| name.is_internal());
    MetadataResponseTopic { error_code: error.code(), name, topic_id, is_internal, ..MetadataResponseTopic::default() }
}

/// Handles Metadata. Responses are cached for as long as the metadata image is unchanged.
pub(crate) fn serve(service: &mut Service, call: Call, mut input: Reader) -> Dispatched {
    let broker = Arc::clone(&service.broker);
    // Defer the lookup until earlier requests on the connection complete, because one of them may create the topic.
    Dispatched::Later(Box::pin(async move {
        let key = call.key;
        let version = call.version;
        let correlation_id = call.correlation_id;
        let lookup_key = cache_key(&broker, &call, input.rest());
        if let Some(body) = broker.response_cache.get(broker.stamped_image().1, &lookup_key) {
            return Reply::Send(Response::of_body(body, key, version, correlation_id));
        }
        let request = match MetadataRequest::read(&mut input, version) {
            Ok(request) => request,
            Err(e) => return Reply::Close(format!("{key} version {version}: {e}")),
        };
        // Boxed, so that cache hits do not pay for the size of this future.
        let (response, stamp) = Box::pin(metadata(&broker, call, request)).await;
        let body = response.to_bytes(version);
        let mut encoded = Response::of_body(body.clone(), key, version, correlation_id);
        // Do not cache topic errors: auto-creation can change the result without a change to the image.
        if response.topics.iter().all(|topic| topic.error_code == ErrorCode::None.code()) {
            broker.response_cache.put(stamp, &lookup_key, body);
        } else {
            encoded.mark_failed();
        }
        Reply::Send(encoded)
    }))
}

/// Returns the response cache key. With an authorizer it includes the principal and host, so that clients never share
/// responses.
fn cache_key(broker: &Broker, call: &Call, body: Bytes) -> CacheKey {
    if !broker.access.is_on() {
        return call.cache_key(body);
    }
    let principal = call.origin.principal.to_string();
    let host = call.origin.peer.ip().to_string();
    let lengths = [principal.len(), host.len()].map(|len| u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes());
    let is_own = [u8::from(call.origin.is_own)];
    let key = [&is_own[..], &lengths.concat(), principal.as_bytes(), host.as_bytes(), &body].concat();
    call.cache_key(key.into())
}

/// Builds the response, and returns the stamp of the image that it is based on.
async fn metadata(broker: &Arc<Broker>, call: Call, request: MetadataRequest) -> (MetadataResponse, Stamp) {
    let wanted = match request.topics {
        None => None,
        // Version 0 has no null, so an empty list means all topics.
        Some(topics) if topics.is_empty() && call.version == 0 => None,
        Some(topics) => Some(topics),
    };
    let mut errors = BTreeMap::new();
    if let Some(wanted) = wanted.as_deref().filter(|_| request.allow_auto_topic_creation) {
        errors = create_missing(broker, &call, wanted).await;
    }
    let (image, stamp) = broker.stamped_image();
    let permissions = broker.access.permissions(&image, &call.origin);
    let view = TopicView {
        image: &image,
        call: &call,
        permissions: &permissions,
        include_operations: request.include_topic_authorized_operations,
    };
    let topics: Vec<MetadataResponseTopic> = match &wanted {
        None => image
            .topics()
            .filter(|topic| view.may_describe(topic.name.as_str()))
            .map(|topic| view.topic(topic))
            .collect(),
        Some(wanted) => wanted.iter().map(|topic| view.describe_requested(topic, &errors)).collect(),
    };
    view.record_refusals(broker, &topics, request.allow_auto_topic_creation);

    let response = MetadataResponse {
        brokers: advertised_brokers(&image, &call.origin.listener),
        cluster_id: Some(broker.metadata.cluster_id().to_owned()),
        controller_id: reachable_controller(&image, stamp.controller, &call.origin.listener),
        topics,
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            cluster_operations(&permissions)
        } else {
            NO_OPERATIONS
        },
        ..MetadataResponse::default()
    };
    (response, stamp)
}

/// The topics as one client is authorized to see them.
struct TopicView<'a> {
    image: &'a MetadataImage,
    call: &'a Call,
    permissions: &'a Permissions,
    /// Whether the client requested its authorized operations.
    include_operations: bool,
}

impl TopicView<'_> {
    fn may_describe(&self, topic: &str) -> bool {
        self.permissions.allow(Operation::Describe, ResourceType::Topic, topic)
    }

    /// Like `may_describe`, for a topic that the client explicitly requested by name or id.
    fn authorize_describe(&self, topic: &str) -> bool {
        self.permissions.grant(Operation::Describe, ResourceType::Topic, topic)
    }

    /// Records the topics with an error. A producer that gets no metadata never sends a Produce request.
    fn record_refusals(&self, broker: &Broker, topics: &[MetadataResponseTopic], allows_topic_creation: bool) {
        /// One request must not fill the table.
        const MAX_TOPICS: usize = 16;

        for topic in topics.iter().filter(|topic| topic.error_code != 0).take(MAX_TOPICS) {
            let Some(name) = &topic.name else { continue };
            let error = match ErrorCode::from_code(topic.error_code) {
                // The topic is missing, and the client may not create it.
                ErrorCode::TopicAuthorizationFailed if self.may_describe(name) => ErrorCode::UnknownTopicOrPartition,
                error => error,
            };

            let describe = Refusal::new(error, Operation::Describe, ResourceType::Topic, name);
            broker.blocked_clients().refused(&self.call.origin, &Refusal { allows_topic_creation, ..describe });
        }
    }

    fn operations(&self, topic: &str) -> i32 {
        if self.include_operations { self.permissions.operations(ResourceType::Topic, topic) } else { NO_OPERATIONS }
    }

    fn topic(&self, topic: &TopicImage) -> MetadataResponseTopic {
        topic_response(self.image, topic, self.call, self.operations(topic.name.as_str()))
    }

    /// Describes a requested topic. For an unauthorized topic, the result reveals neither whether it exists nor the
    /// name behind an id.
    fn describe_requested(
        &self,
        wanted: &MetadataRequestTopic,
        errors: &BTreeMap<String, ErrorCode>,
    ) -> MetadataResponseTopic {
        let by_id = !wanted.topic_id.is_zero();
        let version = self.call.version;
        match &wanted.name {
            // Topic ids were added in version 10, but are only usable since version 12 (KIP-516).
            _ if by_id && version < 12 => topic_error(wanted.name.clone(), wanted.topic_id, ErrorCode::InvalidRequest),
            None if !by_id && version < 12 => topic_error(Some(String::new()), Uuid::ZERO, ErrorCode::InvalidRequest),
            _ if by_id => match self.image.topic_by_id(wanted.topic_id) {
                Some(topic) if !self.authorize_describe(topic.name.as_str()) => {
                    topic_error(None, wanted.topic_id, ErrorCode::TopicAuthorizationFailed)
                }
                Some(topic) => self.topic(topic),
                None => topic_error(None, wanted.topic_id, ErrorCode::UnknownTopicId),
            },
            None => topic_error(None, Uuid::ZERO, ErrorCode::UnknownTopicId),
            Some(name) if !self.authorize_describe(name) => MetadataResponseTopic {
                is_internal: false,
                ..topic_error(Some(name.clone()), Uuid::ZERO, ErrorCode::TopicAuthorizationFailed)
            },
            Some(name) => match self.image.topic(name).filter(|_| !errors.contains_key(name)) {
                Some(topic) => self.topic(topic),
                None => {
                    let unknown = match TopicName::new(name) {
                        Ok(_) => errors.get(name).copied().unwrap_or(ErrorCode::UnknownTopicOrPartition),
                        Err(_) => ErrorCode::InvalidTopicException,
                    };
                    let topic_authorized_operations = match unknown {
                        ErrorCode::TopicAuthorizationFailed => NO_OPERATIONS,
                        _ => self.operations(name),
                    };
                    let error = topic_error(Some(name.clone()), Uuid::ZERO, unknown);
                    MetadataResponseTopic { topic_authorized_operations, ..error }
                }
            },
        }
    }
}

/// Auto-creates the requested topics that do not exist, and returns the error to report for each.
///
/// As in Kafka, the request that creates a topic gets UNKNOWN_TOPIC_OR_PARTITION for it, and the client's retry finds it.
async fn create_missing(
    broker: &Arc<Broker>,
    call: &Call,
    wanted: &[MetadataRequestTopic],
) -> BTreeMap<String, ErrorCode> {
    if !broker.config.auto_create_topics() {
        return BTreeMap::new();
    }
    let missing: BTreeSet<String> = {
        let image = broker.metadata.peek();
        let names = wanted.iter().filter(|topic| topic.topic_id.is_zero()).filter_map(|topic| topic.name.as_ref());
        names.filter(|name| TopicName::new(name).is_ok() && image.topic(name).is_none()).cloned().to_set()
    };
    let permissions = broker.permissions(&call.origin);
    let may = |operation, name: &str| permissions.allow(operation, ResourceType::Topic, name);
    let seen = missing.into_iter().filter(|name| may(Operation::Describe, name));
    let may_create_all = permissions.allow_cluster(Operation::Create);
    let (allowed, denied): (Vec<String>, Vec<String>) =
        seen.partition(|name| may_create_all || permissions.grant(Operation::Create, ResourceType::Topic, name));
    let mut errors: BTreeMap<String, ErrorCode> =
        allowed.iter().map(|name| (name.clone(), ErrorCode::UnknownTopicOrPartition)).to_map();
    if !allowed.is_empty() {
        errors.extend(create_on_demand(broker, call, allowed).await);
    }
    errors.extend(denied.into_iter().map(|name| (name, ErrorCode::TopicAuthorizationFailed)));
    errors
}

/// Handles DescribeTopicPartitions (KIP-966). Returns topics in name order up to the partition limit, with a cursor for
/// the next page.
pub(crate) async fn describe_topic_partitions(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    if let Some(cursor) = &request.cursor
        && (cursor.partition_index < 0
            || !request.topics.is_empty() && request.topics.iter().all(|topic| topic.name != cursor.topic_name))
    {
        // The response has no top-level error code.
        let refused = |topic: TopicRequest| DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::InvalidRequest.code(),
            name: Some(topic.name),
            topic_authorized_operations: NO_OPERATIONS,
            ..DescribeTopicPartitionsResponseTopic::default()
        };
        let topics = request.topics.into_iter().map(refused).collect();
        return DescribeTopicPartitionsResponse { topics, ..DescribeTopicPartitionsResponse::default() };
    }
    let image = broker.metadata.image();
    let permissions = broker.access.permissions(&image, &call.origin);
    let wants_all = request.topics.is_empty();
    let mut names: Vec<String> = if wants_all {
        image.topics().map(|topic| topic.name.to_string()).collect()
    } else {
        request.topics.into_iter().map(|topic| topic.name).collect()
    };
    names.sort();
    names.dedup();
    let may_describe = |name: &String| {
        let authorize = if wants_all { Permissions::allow } else { Permissions::grant };
        authorize(&permissions, Operation::Describe, ResourceType::Topic, name)
    };
    let (names, denied): (Vec<String>, Vec<String>) = names.into_iter().partition(may_describe);
    let (from_topic, from_partition) =
        request.cursor.map_or((String::new(), 0), |cursor| (cursor.topic_name, cursor.partition_index));
    let limit = broker.config.max_request_partition_size_limit().min(request.response_partition_limit).max(1);
    let mut left = usize::try_from(limit).unwrap_or(1);
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names.into_iter().filter(|name| *name >= from_topic) {
        let first = if name == from_topic { usize::try_from(from_partition).unwrap_or(0) } else { 0 };
        if left == 0 {
            response.next_cursor =
                Some(DescribeTopicPartitionsResponseCursor { topic_name: name, partition_index: first as i32 });
            break;
        }
        let Some(topic) = image.topic(&name) else {
            let error = match TopicName::new(&name) {
                Ok(_) => ErrorCode::UnknownTopicOrPartition,
                Err(_) => ErrorCode::InvalidTopicException,
            };
            response.topics.push(DescribeTopicPartitionsResponseTopic {
                error_code: error.code(),
                topic_authorized_operations: permissions.operations(ResourceType::Topic, &name),
                name: Some(name),
                ..DescribeTopicPartitionsResponseTopic::default()
            });
            continue;
        };
        let end = topic.partitions.len().min(first.saturating_add(left));
        let partitions =
            (first..end).map(|at| partition_description(&image, at, &topic.partitions[at], &call.origin.listener));
        let partitions: Vec<_> = partitions.collect();
        left -= partitions.len();
        response.topics.push(DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::None.code(),
            name: Some(name.clone()),
            topic_id: topic.id,
            is_internal: topic.name.is_internal(),
            partitions,
            topic_authorized_operations: permissions.operations(ResourceType::Topic, &name),
        });
        if end < topic.partitions.len() {
            response.next_cursor =
                Some(DescribeTopicPartitionsResponseCursor { topic_name: name, partition_index: end as i32 });
            break;
        }
    }
    let refused = |name| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        name: Some(name),
        ..DescribeTopicPartitionsResponseTopic::default()
    };
    let reported = denied.into_iter().filter(|name| !wants_all && *name >= from_topic);
    response.topics.extend(reported.map(refused));
    response
}

fn partition_description(
    image: &MetadataImage,
    at: usize,
    partition: &PartitionImage,
    listener: &str,
) -> DescribeTopicPartitionsResponsePartition {
    let error = leader_error(image, partition.leader, listener, true);
    DescribeTopicPartitionsResponsePartition {
        error_code: error.code(),
        partition_index: at as i32,
        leader_id: if error == ErrorCode::None { partition.leader.get() } else { BrokerId::NONE.get() },
        leader_epoch: partition.leader_epoch.get(),
        replica_nodes: raw_ids(partition.replicas.iter().copied()),
        isr_nodes: raw_ids(partition.isr.iter().copied()),
        eligible_leader_replicas: Some(raw_ids(partition.elr().iter().copied())),
        last_known_elr: Some(raw_ids(partition.last_known_elr().iter().copied())),
        offline_replicas: offline_replicas(image, partition, listener),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_state::metadata::MetadataChanges;
    use logbus_wire::records::metadata::{BrokerEndpoint, MetadataRecord, RegisterBrokerRecord};

    fn named(fenced: [bool; 2]) -> Vec<i32> {
        let mut image = MetadataImage::default();
        for (id, fenced) in (1..).zip(fenced) {
            let name = "PLAINTEXT".to_owned();
            let host = "127.0.0.1".to_owned();
            let end_points = vec![BrokerEndpoint { name, host, port: 9092, security_protocol: 0 }];
            let record = RegisterBrokerRecord { broker_id: id, end_points, fenced, ..Default::default() };
            image.apply(&MetadataRecord::RegisterBrokerRecord(record), &mut MetadataChanges::default()).unwrap();
        }
        advertised_brokers(&image, "PLAINTEXT").into_iter().map(|broker| broker.node_id).collect()
    }

    #[test]
    fn lists_unfenced_brokers_or_all_if_none_is_live() {
        assert_eq!(named([false, true]), [1]);
        assert_eq!(named([true, true]), [1, 2]);
    }
}
