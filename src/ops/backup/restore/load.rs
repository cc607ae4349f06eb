//! Produces the records of a backup, each at the offset that the plan expects.
//!
//! Records are packed into new batches, because a broker rejects batches with the gaps that compaction leaves, and
//! because a request carries only one batch per partition, however small it is.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use tokio::task::JoinHandle;

use super::super::pace::Pace;
use super::super::{Backup, OnProgress};
use super::target::TargetTopic;
use crate::fetch::{Batch, append_record, batch_error};
use crate::{OpsError, Result};
use logbus_client::{At, Backoff, ClientError, Cluster, Target};
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};
use logbus_wire::batch::{BatchBuilder, BatchError, BatchHeader, BuilderOptions};
use logbus_wire::compression::{Codec, Compression};
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// Maximum number of partitions that are written to at once. Each has one request in flight.
const MAX_IN_FLIGHT: usize = 8;
/// Size of a batch before compression, unless it has a single larger record.
const MAX_BATCH_BYTES: i64 = 512 << 10;

/// The state of an idempotent producer in one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProducerState {
    id: ProducerId,
    epoch: ProducerEpoch,
    next_sequence: Sequence,
}

impl ProducerState {
    /// Returns the state of the producer that wrote a batch.
    ///
    /// A killed restore may have sent a batch that is not visible yet. If the next restore continues as the same
    /// producer, the broker recognizes that batch by its sequence number and does not append it twice.
    pub(super) fn after(header: &BatchHeader) -> Option<ProducerState> {
        header.has_producer_id().then(|| ProducerState {
            id: header.producer_id,
            epoch: header.producer_epoch,
            next_sequence: header.last_sequence().advance(1),
        })
    }

    async fn allocate(cluster: &Cluster) -> Result<ProducerState> {
        let request =
            InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: i32::MAX, ..Default::default() };
        let response = cluster.request(Target::Any, &request).await?;
        ClientError::check(response.error_code, None, || "cannot get a producer id".into())?;
        let (id, epoch) = (ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch));
        Ok(ProducerState { id, epoch, next_sequence: Sequence(0) })
    }
}

/// A batch to send, and the offsets that its records must get.
struct PackedBatch {
    bytes: Bytes,
    offsets: Range<i64>,
}

/// Packs the records of one partition into batches.
struct Packer {
    destination: At,
    producer: ProducerState,
    max_batch_bytes: usize,
    /// The new offsets of the records that the partition lacks.
    missing: Range<i64>,
    /// The new offset of the backup's next record.
    position: i64,
    open: Option<(Codec, BatchBuilder)>,
}

impl Packer {
    fn pack(&mut self, batches: &[Batch], scratch: &mut Vec<u8>) -> Result<Vec<PackedBatch>, BatchError> {
        let mut packed = Vec::new();
        for batch in batches {
            if self.position + batch.record_count() <= self.missing.start {
                self.position += batch.record_count();
                continue;
            }
            if self.position >= self.missing.end {
                break;
            }
            let codec = batch.header.codec()?;
            for record in batch.records(scratch)?.take((self.missing.end - self.position) as usize) {
                let record = record?;
                if self.position >= self.missing.start {
                    let fits = |(open_codec, builder): &(Codec, BatchBuilder)| {
                        *open_codec == codec
                            && builder.uncompressed_size() + record.size_in_bytes <= self.max_batch_bytes
                    };
                    if !self.open.as_ref().is_some_and(fits) {
                        packed.extend(self.close()?);
                    }
                    let (_, builder) = self.open.get_or_insert_with(|| (codec, new_batch(self.producer, codec)));
                    append_record(builder, builder.len() as i32, &record);
                }
                self.position += 1;
            }
        }
        packed.extend(self.close()?);
        Ok(packed)
    }

    fn close(&mut self) -> Result<Option<PackedBatch>, BatchError> {
        let Some((_, builder)) = self.open.take() else { return Ok(None) };
        let count = builder.len() as i32;
        self.producer.next_sequence = self.producer.next_sequence.advance(count);
        Ok(Some(PackedBatch {
            bytes: builder.build()?.into(),
            offsets: self.position - i64::from(count)..self.position,
        }))
    }
}

fn new_batch(producer: ProducerState, codec: Codec) -> BatchBuilder {
    BatchBuilder::new(BuilderOptions {
        compression: Compression::of(codec),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        base_sequence: producer.next_sequence,
        ..BuilderOptions::default()
    })
}

/// Writes the missing records, until all are acknowledged or `stop` is set. Returns the number written for each topic
/// of the backup.
pub(super) async fn load(
    cluster: &Cluster,
    backup: &Backup,
    topics: &BTreeMap<String, TargetTopic>,
    mut pace: Pace,
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<BTreeMap<String, i64>> {
    let mut written = BTreeMap::new();
    let mut packers = packers(cluster, topics).await?;
    if packers.is_empty() {
        return Ok(written);
    }
    let (mut reader, mut scratch) = (backup.records(), Vec::new());
    let mut in_flight: VecDeque<(At, JoinHandle<Result<()>>)> = VecDeque::new();
    while let Some(records) = reader.next(on_progress)? {
        // Skipping records does not wait for anything, but requests and signals must still be served.
        tokio::task::yield_now().await;
        let Some(packer) = packers.get_mut(&records.at) else { continue };
        let first_offset = records.batches.first().map_or(0, |batch| batch.header.base_offset.0);
        let packed =
            packer.pack(&records.batches, &mut scratch).map_err(|e| batch_error(&records.at, first_offset, e))?;
        while !packed.is_empty() && !stop.load(Ordering::Acquire) && pace.pause().await {}
        if stop.load(Ordering::Acquire) {
            break;
        }
        let (Some(first), Some(last)) = (packed.first(), packed.last()) else { continue };
        *written.entry(records.at.0.clone()).or_default() += last.offsets.end - first.offsets.start;
        pace.add(packed.iter().map(|batch| batch.bytes.len()).sum());
        while in_flight.len() >= MAX_IN_FLIGHT || in_flight.iter().any(|(at, _)| *at == records.at) {
            wait_for_oldest(&mut in_flight).await?;
        }
        let (cluster, destination) = (cluster.clone(), packer.destination.clone());
        let task = tokio::spawn(async move {
            for batch in &packed {
                produce(&cluster, &destination, batch).await?;
            }
            Ok(())
        });
        in_flight.push_back((records.at, task));
    }
    while !in_flight.is_empty() {
        wait_for_oldest(&mut in_flight).await?;
    }
    Ok(written)
}

/// Returns a packer for each partition of the backup whose target lacks records.
async fn packers(cluster: &Cluster, topics: &BTreeMap<String, TargetTopic>) -> Result<BTreeMap<At, Packer>> {
    let (mut packers, mut allocated) = (BTreeMap::new(), None);
    for (from, topic) in topics {
        for (index, partition) in (0..).zip(&topic.partitions).filter(|(_, each)| each.end < each.survey.records) {
            let producer = match partition.producer.or(allocated) {
                Some(producer) => producer,
                None => *allocated.insert(ProducerState::allocate(cluster).await?),
            };
            let packer = Packer {
                destination: (topic.name.clone(), index),
                producer,
                max_batch_bytes: (topic.max_message_bytes / 2).clamp(0, MAX_BATCH_BYTES) as usize,
                missing: partition.end..partition.survey.records,
                position: 0,
                open: None,
            };
            packers.insert((from.clone(), index), packer);
        }
    }
    Ok(packers)
}

async fn wait_for_oldest(in_flight: &mut VecDeque<(At, JoinHandle<Result<()>>)>) -> Result<()> {
    let Some((_, task)) = in_flight.pop_front() else { return Ok(()) };
    let result = task.await.unwrap_or_else(|e| Err(OpsError::task_failed(&e)));
    if result.is_err() {
        in_flight.iter().for_each(|(_, task)| task.abort());
    }
    result
}

/// Sends a batch until it is acknowledged, and checks where it was appended.
async fn produce(cluster: &Cluster, at: &At, batch: &PackedBatch) -> Result<()> {
    let mut backoff = Backoff::new(cluster.config());
    let base_offset = loop {
        match try_produce(cluster, at, batch).await {
            Err(e) if e.is_retriable() && backoff.pause().await => {
                // If the refresh fails, so does the next attempt, with an error that names the partition's leader.
                let _ = cluster.refresh_leaders(std::slice::from_ref(&at.0)).await;
            }
            result => break result?,
        }
    };
    if base_offset == batch.offsets.start {
        return Ok(());
    }
    Err(OpsError::blocked(
        format!(
            "another producer wrote to {}-{} during the restore: records were appended at offset {base_offset} instead \
             of {}",
            at.0, at.1, batch.offsets.start
        ),
        "stop the topic's producers, then restore it under another name with --rename OLD=NEW",
    ))
}

async fn try_produce(cluster: &Cluster, (topic, index): &At, batch: &PackedBatch) -> Result<i64> {
    let leaderless = || OpsError::Leaderless { partitions: format!("{topic}-{index}") };
    let leader = cluster.leader(topic, *index).ok_or_else(leaderless)?;
    let timeout = cluster.config().request_timeout;
    let partition_data = vec![PartitionProduceData { index: *index, records: Some(batch.bytes.clone()) }];
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: vec![TopicProduceData { name: topic.clone(), partition_data, ..Default::default() }],
    };
    let response = cluster.send_to(leader, &request, timeout).await?;
    let result = response.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
    let code = result.as_ref().map_or(ErrorCode::UnknownServerError, |result| ErrorCode::from_code(result.error_code));
    match result {
        Some(result) if code.is_ok() => Ok(result.base_offset),
        _ => {
            let message = result.and_then(|result| result.error_message);
            Err(ClientError::refused(format!("cannot write to {topic}-{index}"), code, message).into())
        }
    }
}
