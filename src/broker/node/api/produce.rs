//! Produce (API 0): splits a request by partition, appends each batch, and responds once the requested acks are met.

use std::sync::Arc;

use smallvec::SmallVec;
use tokio::time::{Duration, Instant};

use super::call::{Call, ConnectionState, Dispatched, Reply, Service, close};
use super::produce_codec::{PartitionResult, PartitionView, ProduceView, TopicView, encode_response};
use super::produce_transactions::{Terms, check_txn, verify_txn};
use crate::runtime::broker::Broker;
use crate::runtime::monitoring::blocked_clients::Refusal;
use crate::runtime::monitoring::clients::Meter;
use crate::runtime::partitions::partition::flusher::Handover;
use crate::runtime::partitions::partition::{Appended, Appending, Partition, Produced};
use crate::runtime::partitions::waiters::Settled;
use crate::runtime::support::request_timer::RequestTimer;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, TimestampMs, Uuid};
use logbus_state::metadata::ConfigResource;
use logbus_state::partition::Acks;
use logbus_state::produce::{ProduceRefusal, TransactionTerms};
use logbus_wire::batch::{Attributes, MAGIC_OFFSET};
use logbus_wire::codec::Reader;
use logbus_wire::messages::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
};

/// The client id that is required to write to internal topics (`Topic.isInternal`).
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// The first version that identifies topics by id.
const PRODUCE_BY_ID: i16 = 13;

/// The least time that a request waits for this broker's disk. Kafka applies no timeout to that wait, so a client may
/// send one that no disk can meet.
const MIN_DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// Position of the last byte of a batch's attributes.
const ATTRIBUTES_END: usize = 22;

/// A batch whose result is still pending.
struct PendingBatch {
    position: BatchPosition,
    partition: Arc<Partition>,
    wait: Wait,
}

/// The position of a batch in [`Results`].
#[derive(Clone, Copy)]
struct BatchPosition {
    /// The index in `topics`.
    topic: usize,
    /// The index in `partitions`.
    result: usize,
}

enum Wait {
    /// Another task is appending the batch.
    Append { size: u64, appending: Appending },
    /// The batch is appended, but not yet durable or committed.
    Acks(PendingAcks),
}

/// Futures that resolve when an append is durable and when it is committed.
struct PendingAcks {
    durable: Option<Settled>,
    commit: Option<Settled>,
}

/// The placeholder for a result that is not known yet.
const PENDING: PartitionResult =
    PartitionResult::Accepted { index: -1, base_offset: -1, log_append_time_ms: -1, log_start_offset: -1 };

/// The results collected so far.
#[derive(Default)]
struct Results {
    topics: SmallVec<TopicView, 2>,
    partitions: SmallVec<PartitionResult, 4>,
    nodes: Vec<NodeEndpoint>,
    /// The request size, which counts against the produce quota.
    size: usize,
}

/// Handles Produce. When this returns, every batch is appended or queued in order behind earlier ones. Only the
/// response may come later.
pub(crate) fn serve_metered(
    service: &mut Service,
    call: Call,
    mut input: Reader,
    connection: ConnectionState<'_>,
) -> Dispatched {
    match ProduceView::read(&mut input, call.version) {
        Ok(request) => handle(&service.broker, &call, &connection, request),
        Err(error) => close(format!("{} version {}: {error}", call.key, call.version)),
    }
}

fn handle(broker: &Arc<Broker>, call: &Call, connection: &ConnectionState<'_>, mut request: ProduceView) -> Dispatched {
    let ConnectionState { meter, timer, .. } = *connection;
    let is_transactional = is_transactional(&request);
    if broker.access.is_on()
        && let Err(refusal) = authorize(broker, call, &mut request, is_transactional)
    {
        return append_all(broker, call, meter, timer, request, Err(refusal));
    }

    if !is_transactional {
        return append_all(broker, call, meter, timer, request, Ok(Terms::new()));
    }

    match check_txn(broker, call.version, &request) {
        Ok((terms, None)) => append_all(broker, call, meter, timer, request, Ok(terms)),
        Err(refusal) => append_all(broker, call, meter, timer, request, Err(refusal)),
        // Block later requests: the producer's next batch may need no verification, and must not overtake this one.
        Ok((mut terms, Some(unverified))) => {
            let broker = Arc::clone(broker);
            let call = call.clone();
            let meter = Arc::clone(meter);
            let timer = Arc::clone(timer);
            Dispatched::First(Box::pin(async move {
                verify_txn(&broker, call.version, unverified, &mut terms).await;
                append_all(&broker, &call, &meter, &timer, request, Ok(terms))
            }))
        }
    }
}

/// Marks the topics that the client is not authorized to write to.
///
/// # Errors
/// Fails the whole request if the client is not authorized for its transactional id.
fn authorize(
    broker: &Broker,
    call: &Call,
    request: &mut ProduceView,
    is_transactional: bool,
) -> Result<(), ProduceRefusal> {
    let permissions = broker.permissions(&call.origin);
    if is_transactional && let Some(id) = request.transactional_id() {
        permissions.check(Operation::Write, ResourceType::TransactionalId, id).map_err(produce_error)?;
    }

    if permissions.are_bounded() {
        let image = broker.metadata.peek();
        for topic in &mut request.topics {
            let authorized = if call.version >= PRODUCE_BY_ID {
                permissions.check_topic_id(Operation::Write, &image, topic.id)
            } else {
                permissions.check(Operation::Write, ResourceType::Topic, topic.name())
            };
            topic.denied = authorized.err();
        }
    }
    Ok(())
}

/// Appends each partition's batch, subject to its transaction terms.
fn append_all(
    broker: &Arc<Broker>,
    call: &Call,
    meter: &Meter,
    timer: &Arc<RequestTimer>,
    request: ProduceView,
    terms: Result<Terms, ProduceRefusal>,
) -> Dispatched {
    let now = TimestampMs::now();
    let acks = Acks::from_wire(request.acks);
    let validated = acks.map_err(produce_error).and_then(|acks| Ok((acks, terms?)));

    let ProduceView { topics, partitions, timeout_ms, size, .. } = request;
    let mut results = Results { topics, size, ..Default::default() };
    let mut waiting: SmallVec<PendingBatch, 4> = SmallVec::new();
    let handover = (partitions.len() > 1).then(Handover::begin);

    // The request lists the batches of all topics in one sequence.
    let mut batches = partitions.into_iter();
    for topic_index in 0..results.topics.len() {
        for batch in batches.by_ref().take(results.topics[topic_index].partitions) {
            let position = BatchPosition { topic: topic_index, result: results.partitions.len() };
            let topic = &results.topics[topic_index];
            let index = batch.index;
            let size = batch.records.len() as u64;

            let outcome = match (&validated, topic.denied) {
                (Err(refusal), _) => Err(refusal.clone()),
                (Ok(_), Some(code)) => Err(produce_error(code)),
                (Ok((acks, terms)), None) => {
                    let terms = terms.get(position.result).cloned().unwrap_or_else(|| Ok(Default::default()));
                    terms.and_then(|terms| append(broker, call, meter, topic, batch, (*acks, terms), now))
                }
            };

            let result = match outcome {
                Ok((partition, Produced::Now(appended))) => {
                    broker.metrics.produced(size, appended.records as u64);
                    let result = accepted(index, &appended);
                    if let Some(pending_acks) = PendingAcks::from_appended(appended) {
                        waiting.push(PendingBatch { position, partition, wait: Wait::Acks(pending_acks) });
                    }
                    result
                }
                Ok((partition, Produced::Soon(appending))) => {
                    waiting.push(PendingBatch { position, partition, wait: Wait::Append { size, appending } });
                    PENDING
                }
                Err(refusal) => {
                    record_refusal(broker, call, topic, size, &refusal);
                    PartitionResult::Refused(Box::new(results.refused(broker, call, topic_index, index, refusal)))
                }
            };
            results.partitions.push(result);
        }
    }
    drop(handover);

    if waiting.is_empty() {
        return Dispatched::Now(results.make_reply(broker, call, acks));
    }

    // A response that waits must not keep the receive buffer.
    results.topics.iter_mut().for_each(TopicView::release_frame);
    let broker = Arc::clone(broker);
    let call = call.clone();
    let timer = Arc::clone(timer);
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    // The future is first polled when all earlier responses are sent, so the time must start here.
    let started = Instant::now();
    Dispatched::Later(Box::pin(async move {
        // A batch that times out stays queued or appended, as one does that waits for its replicas.
        let disk_deadline = started + timeout.max(MIN_DISK_TIMEOUT);
        let mut uncommitted: SmallVec<(BatchPosition, Settled), 4> = SmallVec::new();
        for PendingBatch { position, partition, wait } in waiting {
            let pending_acks = match wait {
                Wait::Acks(pending_acks) => Some(pending_acks),
                Wait::Append { size, appending } => {
                    // Without acks, no client waits for a response, and an error would close the connection.
                    let appended = match acks {
                        Ok(Acks::None) => Some(appending.await),
                        _ => timer.timeout_at(disk_deadline, appending).await,
                    };
                    let outcome = match appended {
                        Some(Ok(outcome)) => outcome,
                        Some(Err(_)) => Err(produce_error(ErrorCode::NotLeaderOrFollower)),
                        None => Err(produce_error(ErrorCode::RequestTimedOut)),
                    };
                    results.appended(&broker, &call, position, size, &partition, outcome)
                }
            };

            let Some(PendingAcks { durable, commit }) = pending_acks else { continue };
            match (settled(durable, &timer, disk_deadline).await, commit) {
                (Ok(()), Some(commit)) => uncommitted.push((position, commit)),
                (Ok(()), None) => {}
                (Err(code), _) => results.fail(&broker, &call, position, code),
            }
        }

        for (position, commit) in uncommitted {
            // The outcome was fixed when the high watermark passed the append, however long other partitions take.
            if let Err(code) = settled(Some(commit), &timer, started + timeout).await {
                results.fail(&broker, &call, position, code);
            }
        }

        results.make_reply(&broker, &call, acks)
    }))
}

/// Returns whether a request has transactional records (`RequestUtils.hasTransactionalRecords`).
fn is_transactional(request: &ProduceView) -> bool {
    request.partitions.iter().filter_map(attributes).any(Attributes::is_transactional)
}

/// Returns the attributes of a batch that has not been validated yet.
fn attributes(batch: &PartitionView) -> Option<Attributes> {
    match batch.records.get(MAGIC_OFFSET..=ATTRIBUTES_END) {
        Some(&[2, .., high, low]) => Some(Attributes(i16::from_be_bytes([high, low]))),
        _ => None,
    }
}

/// Returns the topic's `max.decompressed.message.bytes`. Only a compressed batch needs the lookup.
fn max_record_bytes(broker: &Broker, partition: &Partition, batch: &PartitionView) -> Option<usize> {
    if attributes(batch)?.codec_bits() == 0 {
        return None;
    }

    let image = broker.metadata.peek();
    let overrides = image.config(&ConfigResource::topic(partition.name().topic.as_str()));
    broker.in_force.load().max_decompressed_message_bytes(overrides.map(Arc::as_ref))
}

/// Waits until `deadline` for one stage of an append, if it is pending.
async fn settled(wait: Option<Settled>, timer: &RequestTimer, deadline: Instant) -> Result<(), ErrorCode> {
    let Some(wait) = wait else { return Ok(()) };
    match timer.timeout_at(deadline, wait).await {
        Some(outcome) => outcome.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)),
        None => Err(ErrorCode::RequestTimedOut),
    }
}

impl PendingAcks {
    /// Returns the stages of an append that are still pending, if any.
    fn from_appended(Appended { durable, commit, .. }: Appended) -> Option<PendingAcks> {
        if durable.is_none() && commit.is_none() {
            return None;
        }
        Some(PendingAcks { durable, commit })
    }
}

impl Results {
    fn make_reply(&self, broker: &Broker, call: &Call, acks: Result<Acks, ErrorCode>) -> Reply {
        let reply = self.encode(call, acks);
        match (broker.quotas.produced(&call.origin, self.size), reply) {
            (0, reply) => reply,
            (throttle_ms, Reply::Send(response)) => Reply::Held(Some(response), throttle_ms),
            (throttle_ms, Reply::Nothing) => Reply::Held(None, throttle_ms),
            (_, reply) => reply,
        }
    }

    fn encode(&self, call: &Call, acks: Result<Acks, ErrorCode>) -> Reply {
        let Results { topics, partitions, nodes, .. } = self;
        if acks == Ok(Acks::None) {
            // There is no response to carry an error, so closing the connection is the only way to signal it.
            return match partitions.iter().find_map(PartitionResult::refused) {
                None => Reply::Nothing,
                Some(refused) => {
                    let code = ErrorCode::from_code(refused.error_code);
                    Reply::Close(format!("produce with acks=0 failed: {code}"))
                }
            };
        }

        let mut response = encode_response(call.version, call.correlation_id, topics, partitions, nodes);
        if partitions.iter().any(|partition| partition.refused().is_some()) {
            response.mark_failed();
        }
        Reply::Send(response)
    }

    /// Records the result of a batch that another task appended, and returns its pending stages.
    fn appended(
        &mut self,
        broker: &Broker,
        call: &Call,
        position: BatchPosition,
        size: u64,
        partition: &Partition,
        outcome: Result<Appended, ProduceRefusal>,
    ) -> Option<PendingAcks> {
        let index = partition.name().partition;
        match outcome {
            Ok(appended) => {
                broker.metrics.produced(size, appended.records as u64);
                self.partitions[position.result] = accepted(index, &appended);
                PendingAcks::from_appended(appended)
            }
            Err(refusal) => {
                record_failure(broker, partition);
                record_refusal(broker, call, &self.topics[position.topic], size, &refusal);
                let refused = self.refused(broker, call, position.topic, index, refusal);
                self.partitions[position.result] = PartitionResult::Refused(Box::new(refused));
                None
            }
        }
    }

    /// Replaces a successful result with an error, because the batch did not become durable or committed.
    fn fail(&mut self, broker: &Broker, call: &Call, position: BatchPosition, code: ErrorCode) {
        let index = self.partitions[position.result].index();
        let refused = self.refused(broker, call, position.topic, index, produce_error(code));
        self.partitions[position.result] = PartitionResult::Refused(Box::new(refused));
    }

    /// Builds an error result, with the current leader if the client sent the batch to the wrong broker (KIP-951). That
    /// includes partitions that only other brokers host.
    fn refused(
        &mut self,
        broker: &Broker,
        call: &Call,
        topic_index: usize,
        index: i32,
        mut refusal: ProduceRefusal,
    ) -> PartitionProduceResponse {
        let topic = &self.topics[topic_index];
        if topic.denied.is_none()
            && matches!(refusal.code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
        {
            refusal.code = broker.leader_elsewhere(topic.name(), topic.id, index).unwrap_or(refusal.code);
        }

        let mut result = refused(index, refusal);
        if result.error_code == ErrorCode::NotLeaderOrFollower.code() {
            result.current_leader = current_leader(broker, topic.name(), topic.id, index);
            let node_id = result.current_leader.leader_id;
            if self.nodes.iter().all(|node| node.node_id != node_id)
                && let Some((host, port, rack)) = broker.endpoint_of(node_id, &call.origin.listener)
            {
                self.nodes.push(NodeEndpoint { node_id, host, port, rack });
            }
        }
        result
    }
}

fn append(
    broker: &Arc<Broker>,
    call: &Call,
    meter: &Meter,
    topic: &TopicView,
    batch: PartitionView,
    (acks, terms): (Acks, TransactionTerms),
    now: TimestampMs,
) -> Result<(Arc<Partition>, Produced), ProduceRefusal> {
    let found = if call.version >= PRODUCE_BY_ID {
        broker.replicas.by_id(topic.id, batch.index)
    } else {
        broker.replicas.by_name(topic.name(), batch.index)
    };
    let partition = found.map_err(produce_error)?;
    if partition.name().topic.is_internal() && call.origin.client_id.as_deref() != Some(ADMIN_CLIENT_ID) {
        return Err(produce_error(ErrorCode::InvalidTopicException));
    }

    meter.count_topic(&partition.name().topic, batch.records.len(), 0);
    let record_limit = max_record_bytes(broker, &partition, &batch);
    match partition.produce_with_record_limit(batch.records, terms, record_limit, acks, call.version, now) {
        Ok(produced) => Ok((partition, produced)),
        Err(refusal) => {
            record_failure(broker, &partition);
            Err(refusal)
        }
    }
}

/// Counts a failed append.
fn record_failure(broker: &Broker, partition: &Partition) {
    broker.metrics.refused_of(&partition.name().topic, |refused| refused.produce += 1);
}

/// Records a refused batch in the metrics and for its client.
#[cold]
fn record_refusal(broker: &Broker, call: &Call, topic: &TopicView, batch_bytes: u64, refusal: &ProduceRefusal) {
    broker.metrics.produce_failed(refusal.code);
    // The authorizer has recorded these, with the resource that it denied.
    if matches!(refusal.code, ErrorCode::TopicAuthorizationFailed | ErrorCode::TransactionalIdAuthorizationFailed) {
        return;
    }

    let image = broker.metadata.peek();
    let name = image.topic_by_id(topic.id).map_or_else(|| topic.name(), |found| found.name.as_str());
    let message = refusal.records.first().map_or(&refusal.message, |(_, message)| message);
    let write = Refusal::new(refusal.code, Operation::Write, ResourceType::Topic, name);
    broker.blocked_clients().refused(&call.origin, &Refusal { message, batch_bytes, ..write });
}

fn produce_error(code: ErrorCode) -> ProduceRefusal {
    ProduceRefusal::new(code, "")
}

fn accepted(index: i32, appended: &Appended) -> PartitionResult {
    PartitionResult::Accepted {
        index,
        base_offset: appended.base_offset.get(),
        log_append_time_ms: appended.log_append_time.get(),
        log_start_offset: appended.log_start.get(),
    }
}

fn refused(index: i32, refusal: ProduceRefusal) -> PartitionProduceResponse {
    let records = refusal.records.into_iter().map(|(batch_index, message)| BatchIndexAndErrorMessage {
        batch_index,
        batch_index_error_message: Some(message),
    });

    PartitionProduceResponse {
        index,
        error_code: refusal.code.code(),
        base_offset: -1,
        log_append_time_ms: -1,
        log_start_offset: -1,
        record_errors: records.collect(),
        error_message: if refusal.message.is_empty() { None } else { Some(refusal.message) },
        ..Default::default()
    }
}

/// Returns the current leader hint for a response (KIP-951).
fn current_leader(broker: &Broker, topic: &str, topic_id: Uuid, partition: i32) -> LeaderIdAndEpoch {
    match broker.leader_hint(topic, topic_id, partition) {
        Some((leader, epoch)) => LeaderIdAndEpoch { leader_id: leader.get(), leader_epoch: epoch.get() },
        None => LeaderIdAndEpoch::default(),
    }
}
