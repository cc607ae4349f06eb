//! The transaction coordinator's APIs: InitProducerId (22) with a transactional id, AddPartitionsToTxn (24),
//! AddOffsetsToTxn (25), EndTxn (26), WriteTxnMarkers (27), DescribeTransactions (65) and ListTransactions (66).

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::transactions::write_markers;
use crate::runtime::security::access::Permissions;
use logbus_java_regex::Re2Regex;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, OFFSETS_TOPIC, PartitionId, ProducerEpoch, ProducerId, TimestampMs, TopicName};
use logbus_state::transactions::{
    AddPartitions, End, Ending, Init, Level, Partition, Producer, Status, Transaction, Verify,
};
use logbus_wire::messages::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use logbus_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnResult,
    AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult, AddPartitionsToTxnTransaction,
};
use logbus_wire::messages::describe_transactions::{
    self, DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData,
};
use logbus_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use logbus_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use logbus_wire::messages::list_transactions::{self, ListTransactionsRequest, ListTransactionsResponse};
use logbus_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

/// The first version of AddPartitionsToTxn that is sent by brokers and batches several transactions.
const BATCHED: i16 = 4;

const fn producer(id: i64, epoch: i16) -> Producer {
    Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

/// Returns the error code for a client's version. Before version `first`, PRODUCER_FENCED becomes
/// INVALID_PRODUCER_EPOCH.
fn compatible_error(code: ErrorCode, version: i16, first: i16) -> i16 {
    if code == ErrorCode::ProducerFenced && version < first { ErrorCode::InvalidProducerEpoch } else { code }.code()
}

/// Handles InitProducerId for a transactional producer.
pub(crate) async fn init(
    broker: &Arc<Broker>,
    version: i16,
    id: &str,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    let result = if id.is_empty() {
        Err(ErrorCode::InvalidRequest)
    } else if request.enable2_pc {
        Err(ErrorCode::TransactionalIdAuthorizationFailed)
    } else if request.keep_prepared_txn {
        Err(ErrorCode::UnsupportedVersion)
    } else {
        begin(broker, id, request).await
    };
    match result {
        Ok(Producer { id, epoch }) => InitProducerIdResponse {
            producer_id: id.get(),
            producer_epoch: epoch.get(),
            ..InitProducerIdResponse::default()
        },
        Err(code) => InitProducerIdResponse {
            error_code: compatible_error(code, version, 4),
            producer_id: -1,
            producer_epoch: -1,
            ..InitProducerIdResponse::default()
        },
    }
}

async fn begin(broker: &Arc<Broker>, id: &str, request: &InitProducerIdRequest) -> Result<Producer, ErrorCode> {
    let init = Init {
        id: id.into(),
        timeout_ms: request.transaction_timeout_ms,
        expected: (request.producer_id >= 0).then(|| producer(request.producer_id, request.producer_epoch)),
        unused: None,
    };
    if let Some(started) = broker.transactions.init(init.clone()).await? {
        return Ok(started);
    }
    let unused = Some(broker.producer_ids.next(&broker.controller, &broker.metadata).await?);
    let started = broker.transactions.init(Init { unused, ..init }).await?;
    started.ok_or(ErrorCode::UnknownServerError)
}

fn flatten_partitions(topics: &[AddPartitionsToTxnTopic]) -> Vec<Partition> {
    let partitions = |topic: &AddPartitionsToTxnTopic| {
        let name: Arc<str> = topic.name.as_str().into();
        let of_name = move |partition: &PartitionId| (Arc::clone(&name), *partition);
        topic.partitions.iter().map(of_name).collect::<Vec<_>>()
    };
    topics.iter().flat_map(partitions).collect()
}

/// Handles AddPartitionsToTxn from a producer, or from a partition leader on behalf of producers.
pub(crate) async fn add_partitions(
    broker: Arc<Broker>,
    call: Call,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let permissions = broker.permissions(&call.origin);
    if call.version >= BATCHED {
        if !permissions.grant_cluster(Operation::ClusterAction) {
            let error_code = ErrorCode::ClusterAuthorizationFailed.code();
            return AddPartitionsToTxnResponse { error_code, ..Default::default() };
        }
        let mut results = Vec::with_capacity(request.transactions.len());
        for transaction in request.transactions {
            results.push(add_to(&broker, &Permissions::ALL, call.version, transaction).await);
        }
        return AddPartitionsToTxnResponse { results_by_transaction: results, ..Default::default() };
    }
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: request.v3_and_below_transactional_id,
        producer_id: request.v3_and_below_producer_id,
        producer_epoch: request.v3_and_below_producer_epoch,
        verify_only: false,
        topics: request.v3_and_below_topics,
    };
    let results_by_topic_v3_and_below = add_to(&broker, &permissions, call.version, transaction).await.topic_results;
    AddPartitionsToTxnResponse { results_by_topic_v3_and_below, ..Default::default() }
}

async fn add_to(
    broker: &Arc<Broker>,
    permissions: &Permissions,
    version: i16,
    transaction: AddPartitionsToTxnTransaction,
) -> AddPartitionsToTxnResult {
    let AddPartitionsToTxnTransaction { transactional_id, producer_id, producer_epoch, verify_only, topics } =
        transaction;
    let partitions = flatten_partitions(&topics);
    let producer = producer(producer_id, producer_epoch);
    let is_internal = |topic: &str| TopicName::new(topic).is_ok_and(|name| name.is_internal());
    // Brokers may add the partitions of internal topics, such as a group's offsets partition. Clients may not.
    let denied: Vec<&str> = topics
        .iter()
        .map(|topic| topic.name.as_str())
        .filter(|topic| {
            version < BATCHED
                && (is_internal(topic) || !permissions.grant(Operation::Write, ResourceType::Topic, topic))
        })
        .collect();
    let check = |(topic, partition): &Partition| match broker.metadata.peek().partition(topic, *partition) {
        _ if denied.contains(&&**topic) => Err(ErrorCode::TopicAuthorizationFailed),
        None => Err(ErrorCode::UnknownTopicOrPartition),
        Some(_) => Ok(()),
    };
    let id: Arc<str> = transactional_id.as_str().into();
    let codes = if let Err(code) = permissions.check(Operation::Write, ResourceType::TransactionalId, &id) {
        vec![code; partitions.len()]
    } else if !partitions.iter().all(|partition| check(partition).is_ok()) {
        // Either all partitions are added or none is.
        partitions.iter().map(|partition| check(partition).err().unwrap_or(ErrorCode::OperationNotAttempted)).collect()
    } else if verify_only {
        broker.transactions.verify(Verify { id, producer, partitions }).await
    } else {
        let count = partitions.len();
        let level = Level(if version >= BATCHED { 2 } else { 0 });
        vec![broker.transactions.add_partitions(AddPartitions { id, producer, partitions, level }).await; count]
    };
    let mut codes = codes.into_iter();
    let topic = |topic: AddPartitionsToTxnTopic| {
        let result = |(partition_index, code)| AddPartitionsToTxnPartitionResult {
            partition_index,
            partition_error_code: compatible_error(code, version, 2),
        };
        let results_by_partition = topic.partitions.into_iter().zip(codes.by_ref()).map(result).collect();
        AddPartitionsToTxnTopicResult { name: topic.name, results_by_partition }
    };
    let topic_results = topics.into_iter().map(topic).collect();
    AddPartitionsToTxnResult { transactional_id, topic_results }
}

/// Handles AddOffsetsToTxn, which adds a group's offsets partition to the transaction.
pub(crate) async fn add_offsets(
    broker: Arc<Broker>,
    call: Call,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let permissions = broker.permissions(&call.origin);
    let authorized = permissions
        .check(Operation::Write, ResourceType::TransactionalId, &request.transactional_id)
        .and_then(|()| permissions.check(Operation::Read, ResourceType::Group, &request.group_id));
    if let Err(code) = authorized {
        return AddOffsetsToTxnResponse { error_code: code.code(), ..Default::default() };
    }
    let partition = broker.groups.engine().partition_of(&request.group_id);
    let add = AddPartitions {
        id: request.transactional_id.into(),
        producer: producer(request.producer_id, request.producer_epoch),
        partitions: vec![(OFFSETS_TOPIC.into(), partition)],
        level: Level(0),
    };
    let code = broker.transactions.add_partitions(add).await;
    AddOffsetsToTxnResponse { error_code: compatible_error(code, call.version, 2), ..Default::default() }
}

/// Handles EndTxn.
pub(crate) async fn end(broker: Arc<Broker>, call: Call, request: EndTxnRequest) -> EndTxnResponse {
    let may_write = broker.permissions(&call.origin).check(
        Operation::Write,
        ResourceType::TransactionalId,
        &request.transactional_id,
    );
    if let Err(code) = may_write {
        return EndTxnResponse { error_code: code.code(), ..Default::default() };
    }

    let end = End {
        id: request.transactional_id.into(),
        producer: producer(request.producer_id, request.producer_epoch),
        ending: if request.committed { Ending::Commit } else { Ending::Abort },
        level: Level(if call.version >= 5 { 2 } else { 0 }),
        unused: None,
    };
    let ended = match broker.transactions.end(end.clone()).await {
        // The producer epoch is exhausted, so allocate a new producer id.
        Ok(None) => match broker.producer_ids.next(&broker.controller, &broker.metadata).await {
            Ok(id) => broker.transactions.end(End { unused: Some(id), ..end }).await,
            Err(code) => Err(code),
        },
        ended => ended,
    };
    match ended.and_then(|ended| ended.ok_or(ErrorCode::UnknownServerError)) {
        Ok(Producer { id, epoch }) => {
            EndTxnResponse { producer_id: id.get(), producer_epoch: epoch.get(), ..Default::default() }
        }
        Err(code) => EndTxnResponse { error_code: compatible_error(code, call.version, 2), ..Default::default() },
    }
}

/// Handles WriteTxnMarkers.
pub(crate) async fn markers(
    broker: Arc<Broker>,
    call: Call,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let permissions = broker.permissions(&call.origin);
    if !permissions.allow_cluster(Operation::Alter) && !permissions.grant_cluster(Operation::ClusterAction) {
        return markers_denied(request.markers);
    }

    write_markers(&broker, request).await
}

fn markers_denied(markers: Vec<WritableTxnMarker>) -> WriteTxnMarkersResponse {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    let partition = |partition_index| WritableTxnMarkerPartitionResult { partition_index, error_code };
    let markers = markers.into_iter().map(|marker| WritableTxnMarkerResult {
        producer_id: marker.producer_id,
        topics: marker
            .topics
            .into_iter()
            .map(|topic| WritableTxnMarkerTopicResult {
                name: topic.name,
                partitions: topic.partition_indexes.into_iter().map(partition).collect(),
            })
            .collect(),
    });
    WriteTxnMarkersResponse { markers: markers.collect() }
}

/// Handles DescribeTransactions.
pub(crate) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let permissions = broker.permissions(&call.origin);
    let state = |id: String| {
        let described = match permissions.check(Operation::Describe, ResourceType::TransactionalId, &id) {
            Ok(()) if id.is_empty() => Err(ErrorCode::InvalidRequest),
            Ok(()) => broker.transactions.describe(&id),
            Err(code) => Err(code),
        };
        match described {
            Ok(transaction) => {
                let mut state = transaction_state(id, &transaction);
                state.topics.retain(|topic| permissions.allow(Operation::Describe, ResourceType::Topic, &topic.topic));
                state
            }
            Err(code) => describe_transactions::TransactionState {
                error_code: code.code(),
                transactional_id: id,
                ..Default::default()
            },
        }
    };
    DescribeTransactionsResponse {
        transaction_states: request.transactional_ids.into_iter().map(state).collect(),
        ..Default::default()
    }
}

fn transaction_state(transactional_id: String, transaction: &Transaction) -> describe_transactions::TransactionState {
    let mut topics: BTreeMap<&str, Vec<PartitionId>> = BTreeMap::new();
    for (topic, partition) in &transaction.partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    let topic = |(topic, partitions): (&str, _)| TopicData { topic: topic.to_owned(), partitions };
    describe_transactions::TransactionState {
        error_code: 0,
        transactional_id,
        transaction_state: transaction.status.name().to_owned(),
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_start_time_ms: transaction.started.get(),
        producer_id: transaction.producer.id.get(),
        producer_epoch: transaction.producer.epoch.get(),
        topics: topics.into_iter().map(topic).collect(),
    }
}

/// Handles ListTransactions.
pub(crate) async fn list(
    broker: Arc<Broker>,
    call: Call,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let permissions = broker.permissions(&call.origin);
    let refuse = |code: ErrorCode| ListTransactionsResponse { error_code: code.code(), ..Default::default() };
    let all = match broker.transactions.list() {
        Ok(all) => all,
        Err(code) => return refuse(code),
    };
    let now = TimestampMs::now();
    let (states, unknown_state_filters): (Vec<String>, Vec<String>) =
        request.state_filters.into_iter().partition(|name| Status::is_name(name));
    let has_filter = !states.is_empty() || !unknown_state_filters.is_empty();
    let is_wanted = |id: &str, transaction: &Transaction| {
        let ids = &request.producer_id_filters;
        (ids.is_empty() || ids.contains(&transaction.producer.id.get()))
            && (!has_filter || states.iter().any(|state| state == transaction.status.name()))
            && (request.duration_filter < 0 || now - transaction.started > request.duration_filter)
            && permissions.allow(Operation::Describe, ResourceType::TransactionalId, id)
    };
    let wanted = all.into_iter().filter(|(id, transaction)| is_wanted(id, transaction));
    let state = |(id, transaction): (Arc<str>, Transaction)| list_transactions::TransactionState {
        transactional_id: id.to_string(),
        producer_id: transaction.producer.id.get(),
        transaction_state: transaction.status.name().to_owned(),
    };
    let listed = wanted.map(state).collect();
    let listed = match request.transactional_id_pattern.filter(|pattern| !pattern.is_empty()) {
        Some(pattern) => filter_by_pattern(listed, pattern).await,
        None => Ok(listed),
    };
    match listed {
        Ok(transaction_states) => {
            ListTransactionsResponse { unknown_state_filters, transaction_states, ..Default::default() }
        }
        Err(code) => refuse(code),
    }
}

/// Keeps the transactions whose id matches a client's RE2 pattern (KIP-1152).
///
/// Matching takes linear time, but a large pattern and many ids still add up. It therefore runs off the network threads, and
/// stops when the request is dropped.
async fn filter_by_pattern(
    mut listed: Vec<list_transactions::TransactionState>,
    pattern: String,
) -> Result<Vec<list_transactions::TransactionState>, ErrorCode> {
    let (send, receive) = oneshot::channel();
    logbus_tasks::spawn_blocking(move || {
        let matching = Re2Regex::whole(&pattern).map(|regex| {
            listed.retain(|state| !send.is_closed() && regex.is_match(&state.transactional_id));
            listed
        });
        let _ = send.send(matching);
    });
    receive.await.map_err(|_| ErrorCode::UnknownServerError)?.map_err(|_| ErrorCode::InvalidRegularExpression)
}
