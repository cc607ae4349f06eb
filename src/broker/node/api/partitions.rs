//! Per-partition requests: ListOffsets (2), DeleteRecords (21), OffsetForLeaderEpoch (23) and DescribeProducers (61).

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use logbus_log::TimestampOffset;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, TimestampMs, TopicName, Uuid};
use logbus_state::partition::Isolation;
use logbus_wire::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use logbus_wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};
use logbus_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};
use logbus_wire::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};

/// The special timestamps of ListOffsets (`ListOffsetsRequest`).
mod special {
    pub(super) const LATEST: i64 = -1;
    pub(super) const EARLIEST: i64 = -2;
    pub(super) const MAX_TIMESTAMP: i64 = -3;
    pub(super) const EARLIEST_LOCAL: i64 = -4;
    pub(super) const LATEST_TIERED: i64 = -5;
    pub(super) const EARLIEST_PENDING_UPLOAD: i64 = -6;
}

/// How often DeleteRecords checks whether the followers have advanced their log start offsets.
const LOW_WATERMARK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The `replica_id` of a consumer.
const CONSUMER: i32 = -1;
/// The `replica_id` of debugging tools, which may query followers too.
const DEBUGGING_REPLICA: i32 = -2;

/// The options of a ListOffsets request.
#[derive(Clone, Copy)]
struct ListOptions {
    isolation: Isolation,
    leader_only: bool,
    version: i16,
    /// How long a lookup may wait for tiered storage, if the request says.
    timeout: Option<Duration>,
}

/// Returns the first version that supports a special timestamp.
const fn min_version(timestamp: i64) -> i16 {
    match timestamp {
        special::MAX_TIMESTAMP => 7,
        special::EARLIEST_LOCAL => 8,
        special::LATEST_TIERED => 9,
        special::EARLIEST_PENDING_UPLOAD => 11,
        _ => 1,
    }
}

impl Broker {
    /// Returns a local partition that is online, or the error to report.
    fn partition(&self, topic: &str, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        let found = self.replicas.by_name(topic, partition);
        found
            .and_then(|found| found.check_online().map(|()| found))
            .map_err(|code| self.missing_partition_error(topic, partition, code))
    }

    /// Refines the error for a partition that this broker does not host, because another broker may lead it.
    fn missing_partition_error(&self, topic: &str, partition: i32, code: ErrorCode) -> ErrorCode {
        match code {
            ErrorCode::UnknownTopicOrPartition => self.leader_elsewhere(topic, Uuid::ZERO, partition).unwrap_or(code),
            code => code,
        }
    }
}

/// Handles ListOffsets. Only the leader serves it, except for the debugging replica id -2.
pub(crate) async fn list_offsets(broker: Arc<Broker>, call: Call, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let isolation = match (request.replica_id, request.isolation_level) {
        (CONSUMER, 1) => Isolation::ReadCommitted,
        (CONSUMER, _) => Isolation::ReadUncommitted,
        _ => Isolation::Replica,
    };
    let timeout = u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
    let options =
        ListOptions { isolation, leader_only: request.replica_id != DEBUGGING_REPLICA, version: call.version, timeout };
    // The lookups in tiered storage run side by side.
    let mut searches = Vec::new();
    let permissions = broker.permissions(&call.origin);
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let denied = permissions.check(Operation::Describe, ResourceType::Topic, &topic.name).err();
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let mut occurrences: HashMap<i32, usize> = HashMap::with_capacity(topic.partitions.len());
        for requested in &topic.partitions {
            *occurrences.entry(requested.partition_index).or_default() += 1;
        }
        for requested in &topic.partitions {
            let index = requested.partition_index;
            let is_duplicate = occurrences.get(&index).is_some_and(|times| *times > 1);
            let found = match denied {
                Some(code) => Err(code),
                None if is_duplicate => Err(ErrorCode::InvalidRequest),
                None => broker.partition(&topic.name, index).and_then(|p| list_one(&broker, &p, requested, options)),
            };
            let found = found.map(|lookup| match lookup {
                Lookup::Done(listed) => listed,
                Lookup::Remote(search) => {
                    searches.push((topics.len(), partitions.len(), search));
                    NO_OFFSET
                }
            });
            partitions.push(offset_response(index, found));
        }
        topics.push(ListOffsetsTopicResponse { name: topic.name.clone(), partitions });
    }
    for (topic, partition, search) in searches {
        let response = &mut topics[topic].partitions[partition];
        *response = offset_response(response.partition_index, search.await);
    }
    ListOffsetsResponse { topics, ..Default::default() }
}

fn offset_response(partition_index: i32, found: Result<Listed, ErrorCode>) -> ListOffsetsPartitionResponse {
    match found {
        Ok((offset, timestamp, epoch)) => ListOffsetsPartitionResponse {
            partition_index,
            offset: offset.get(),
            timestamp: timestamp.get(),
            leader_epoch: epoch.get(),
            ..Default::default()
        },
        Err(code) => ListOffsetsPartitionResponse { partition_index, error_code: code.code(), ..Default::default() },
    }
}

enum Lookup {
    Done(Listed),
    /// A search in tiered storage that has started.
    Remote(Pin<Box<dyn Future<Output = Result<Listed, ErrorCode>> + Send>>),
}

type Listed = (Offset, TimestampMs, LeaderEpoch);

/// The result when no offset matches: offset -1, timestamp -1 and no error.
const NO_OFFSET: Listed = (Offset::NONE, TimestampMs::NONE, LeaderEpoch::NONE);

fn list_one(
    broker: &Broker,
    partition: &Arc<Partition>,
    requested: &ListOffsetsPartition,
    options: ListOptions,
) -> Result<Lookup, ErrorCode> {
    let inner = partition.inspect();
    if options.leader_only {
        inner.state.check_leader(LeaderEpoch(requested.current_leader_epoch))?;
    } else {
        inner.state.check_epoch(LeaderEpoch(requested.current_leader_epoch))?;
    }
    if requested.timestamp < special::EARLIEST_PENDING_UPLOAD || options.version < min_version(requested.timestamp) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    // A new leader does not know its high watermark yet (KIP-207), and a stale offset would move a consumer backwards.
    let known = match options.isolation {
        Isolation::Replica => Ok(()),
        _ if inner.state.knows_high_watermark() => Ok(()),
        _ if options.version >= 5 => Err(ErrorCode::OffsetNotAvailable),
        _ => Err(ErrorCode::LeaderNotAvailable),
    };
    let end = inner.readable_end(options.isolation);
    let visible = move |found: Option<TimestampOffset>| match found {
        Some(found) if found.offset < end => {
            Ok((found.offset, found.timestamp, found.epoch.unwrap_or(LeaderEpoch::NONE)))
        }
        _ => known.map(|()| NO_OFFSET),
    };
    let at = |offset| {
        // The first leader of a new partition records its epoch with the first append.
        let is_next = inner.state.is_leader() && offset == inner.log.end_offset();
        let epoch = inner.log.epoch_at(offset).or(is_next.then(|| inner.state.assignment().leader_epoch));
        Lookup::Done((offset, TimestampMs::NONE, epoch.unwrap_or(LeaderEpoch::NONE)))
    };
    let tiering = broker.replicas.tiering().filter(|_| inner.log.is_tiered());
    let found = match (requested.timestamp, tiering) {
        (special::LATEST, _) => {
            return known.map(|()| Lookup::Done((end, TimestampMs::NONE, inner.state.assignment().leader_epoch)));
        }
        (special::EARLIEST, _) => return Ok(at(inner.log.start_offset())),
        (special::EARLIEST_LOCAL, _) => return Ok(at(inner.log.local_start_offset())),
        (special::LATEST_TIERED | special::EARLIEST_PENDING_UPLOAD, None) => return Ok(Lookup::Done(NO_OFFSET)),
        (query @ (special::LATEST_TIERED | special::EARLIEST_PENDING_UPLOAD), Some(tiering)) => {
            let range = inner.remote_range();
            drop(inner);
            // Before the metadata has loaded, only a log without a remote part has an answer.
            let pending =
                tiering.copied_end(partition, &range).or((range.start == range.local_start).then_some(range.start));
            let offset = pending.map(|pending| if query == special::LATEST_TIERED { pending + -1 } else { pending });
            let found = |offset| TimestampOffset {
                timestamp: TimestampMs::NONE,
                offset,
                epoch: range.history().epoch_at(offset),
            };
            return visible(offset.filter(|offset| *offset >= range.start).map(found)).map(Lookup::Done);
        }
        // As in Kafka, this covers only the local segments.
        (special::MAX_TIMESTAMP, _) => inner.log.offset_of_max_timestamp(),
        (timestamp, Some(tiering)) if inner.log.start_offset() < inner.log.local_start_offset() => {
            let search = tiering.offset_for_timestamp(partition, TimestampMs(timestamp), options.timeout);
            return Ok(Lookup::Remote(Box::pin(async move { visible(search.await?) })));
        }
        (timestamp, _) => inner.log.offset_for_timestamp(TimestampMs(timestamp)),
    };
    // Release the lock, which an error needs in order to take the partition offline.
    drop(inner);
    visible(found.map_err(|error| partition.on_read_error(&error))?).map(Lookup::Done)
}

/// Handles DeleteRecords. A partition's result is ready once its low watermark has reached the requested offset.
pub(crate) async fn delete_records(
    broker: Arc<Broker>,
    call: Call,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let permissions = broker.permissions(&call.origin);
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let mut deleted = Vec::new();
    for topic in &request.topics {
        let denied = permissions.check(Operation::Delete, ResourceType::Topic, &topic.name).err();
        for requested in &topic.partitions {
            let found = if let Some(code) = denied {
                Err(code)
            // Internal topics hold the state of groups and transactions.
            } else if TopicName::new(&topic.name).is_ok_and(|name| name.is_internal()) {
                let is_known = broker.leader_of(&topic.name, Uuid::ZERO, requested.partition_index).is_some();
                Err(if is_known { ErrorCode::InvalidTopicException } else { ErrorCode::UnknownTopicOrPartition })
            } else {
                broker.partition(&topic.name, requested.partition_index)
            };
            deleted.push(found.and_then(|p| p.delete_records(requested.offset).map(|start| (p, start))));
        }
    }
    let unstored = broker.replicas.store_log_starts(deleted.iter().flatten().map(|(partition, _)| &**partition));
    let mut deleted = deleted.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (requested, deleted) in topic.partitions.iter().zip(deleted.by_ref()) {
            let outcome = match deleted {
                // After a restart, the records would be served again.
                Ok((partition, _)) if unstored.contains(&partition.key()) => Err(ErrorCode::KafkaStorageError),
                Ok((partition, start)) => wait_for_low_watermark(&partition, start, deadline).await,
                Err(code) => Err(code),
            };
            let (low_watermark, error_code) = match outcome {
                Ok(low_watermark) => (low_watermark.get(), ErrorCode::None.code()),
                Err(code) => (-1, broker.missing_partition_error(&topic.name, requested.partition_index, code).code()),
            };
            let partition_index = requested.partition_index;
            partitions.push(DeleteRecordsPartitionResult { partition_index, low_watermark, error_code });
        }
        topics.push(DeleteRecordsTopicResult { partitions, name: topic.name });
    }
    DeleteRecordsResponse { topics, ..Default::default() }
}

/// Waits until the low watermark reaches `start`. Followers learn the new log start offset from their next fetch.
async fn wait_for_low_watermark(partition: &Partition, start: Offset, deadline: Instant) -> Result<Offset, ErrorCode> {
    loop {
        partition.check_online()?;
        let low_watermark = partition.low_watermark()?;
        if low_watermark >= start {
            return Ok(low_watermark);
        }
        if Instant::now() >= deadline {
            return Err(ErrorCode::RequestTimedOut);
        }
        tokio::time::sleep(LOW_WATERMARK_POLL_INTERVAL).await;
    }
}

/// Handles OffsetForLeaderEpoch (KIP-101, KIP-320).
pub(crate) async fn offset_for_leader_epoch(
    broker: Arc<Broker>,
    call: Call,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let permissions = broker.permissions(&call.origin);
    let is_broker = permissions.allow_cluster(Operation::ClusterAction);
    let topics = request.topics.into_iter().map(|topic| {
        let may_describe = || permissions.check(Operation::Describe, ResourceType::Topic, &topic.topic);
        let denied = if is_broker { None } else { may_describe().err() };
        let partitions = topic.partitions.iter().map(|requested| {
            let partition = denied.map_or_else(|| broker.partition(&topic.topic, requested.partition), Err);
            let found = partition.and_then(|partition| {
                let inner = partition.inspect();
                inner.state.check_leader(LeaderEpoch(requested.current_leader_epoch))?;
                let current = inner.state.assignment().leader_epoch;
                // The current epoch ends at the log end offset, even if it has no records yet.
                if LeaderEpoch(requested.leader_epoch) == current {
                    return Ok((current, inner.log.end_offset()));
                }
                Ok(inner.log.end_offset_for_epoch(LeaderEpoch(requested.leader_epoch)))
            });
            let partition = requested.partition;
            match found {
                Ok((epoch, end)) => {
                    EpochEndOffset { partition, leader_epoch: epoch.get(), end_offset: end.get(), ..Default::default() }
                }
                Err(code) => EpochEndOffset { partition, error_code: code.code(), ..Default::default() },
            }
        });
        OffsetForLeaderTopicResult { partitions: partitions.collect(), topic: topic.topic }
    });
    OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() }
}

/// Handles DescribeProducers (KIP-664) on both leaders and followers.
pub(crate) async fn describe_producers(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let permissions = broker.permissions(&call.origin);
    let topics = request.topics.into_iter().map(|topic| {
        let unknown = match TopicName::new(&topic.name) {
            Err(reason) => Some((ErrorCode::InvalidTopicException, format!("Topic name is invalid: {reason}"))),
            Ok(_) => {
                let is_known = broker.metadata.peek().topic(&topic.name).is_some();
                let unknown = || if is_known { None } else { Some(ErrorCode::UnknownTopicOrPartition) };
                let denied = permissions.check(Operation::Read, ResourceType::Topic, &topic.name).err();
                denied.or_else(unknown).map(|code| (code, code.message().to_owned()))
            }
        };
        let partitions = topic.partition_indexes.iter().map(|&partition_index| {
            if let Some((code, text)) = &unknown {
                let error_code = code.code();
                let error_message = Some(text.clone());
                return PartitionResponse { partition_index, error_code, error_message, ..Default::default() };
            }
            let producers = broker.partition(&topic.name, partition_index).map(|partition| {
                let inner = partition.inspect();
                let state =
                    |(id, entry): (logbus_model::ProducerId, &logbus_log::producers::ProducerEntry)| ProducerState {
                        producer_id: id.get(),
                        producer_epoch: i32::from(entry.epoch.get()),
                        last_sequence: entry.last_sequence().get(),
                        last_timestamp: entry.last_timestamp.get(),
                        coordinator_epoch: entry.coordinator_epoch,
                        current_txn_start_offset: entry.txn_first_offset.unwrap_or(Offset::NONE).get(),
                    };
                inner.log.made().into_iter().flat_map(logbus_log::Log::producers).map(state).collect()
            });
            match producers {
                Ok(active_producers) => PartitionResponse { partition_index, active_producers, ..Default::default() },
                Err(code) => PartitionResponse { partition_index, error_code: code.code(), ..Default::default() },
            }
        });
        TopicResponse { partitions: partitions.collect(), name: topic.name }
    });
    DescribeProducersResponse { topics: topics.collect(), ..Default::default() }
}
