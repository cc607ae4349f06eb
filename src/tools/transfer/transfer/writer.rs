//! Appends the batches of a source to a cluster, once each and in order.
//!
//! Unlike a producer, the writer takes whole batches, reports the offset of each, and never creates a topic or starts
//! a new producer epoch: both would hide that the destination has lost records.

mod packer;
mod queue;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;

use self::packer::Packer;
pub(crate) use self::queue::ProducerState;
use self::queue::Queue;
use crate::fetch::{Batch, batch_error};
use logbus_client::{At, ClientError, Cluster, Target};
use logbus_model::{CollectRows as _, ErrorCode, ProducerEpoch, ProducerId, Sequence, format};
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BatchError, Record};
use logbus_wire::compression::{Codec, Compression};
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};

/// Size of the waiting records above which [`Writer::make_room`] waits.
const MAX_QUEUED_BYTES: usize = 4 << 20;
/// Number of batches of a partition that a broker can recognize as duplicates.
const MAX_REQUESTS_PER_LEADER: usize = 5;
/// Size after which a request takes no more batches.
const MAX_REQUEST_BYTES: usize = 1 << 20;

/// Options for a [`Writer`].
pub(crate) struct WriterOptions {
    /// The compression of all batches, or `None` to keep that of the source.
    pub(crate) compression: Option<Compression>,
    pub(crate) is_idempotent: bool,
    /// Maximum number of batches of one partition in flight.
    pub(crate) max_in_flight: usize,
    /// Time without an acknowledgement after which waiting returns a retriable error. The batches stay queued.
    pub(crate) patience: Duration,
}

/// A partition of a [`Writer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueId(usize);

/// Records that a partition has acknowledged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ack {
    pub(crate) queue: QueueId,
    pub(crate) base_offset: i64,
    pub(crate) records: i64,
}

/// A leader, the batches that it was sent, and its response.
type Exchange = (i32, Vec<(QueueId, usize)>, Result<ProduceResponse, ClientError>);

pub(crate) struct Writer {
    cluster: Cluster,
    options: WriterOptions,
    partitions: Vec<(Packer, Queue)>,
    /// The partitions that have records to send or in flight.
    active: BTreeSet<QueueId>,
    /// The size of those records.
    bytes: usize,
    producer: Option<ProducerState>,
    requests: JoinSet<Exchange>,
    requests_by_leader: BTreeMap<i32, usize>,
    /// The time at which to refresh the leaders, and the error that calls for it.
    retry: Option<(Instant, OpsError)>,
    last_error: Option<OpsError>,
    /// The error after which nothing can be sent.
    failure: Option<OpsError>,
    acks: Vec<Ack>,
}

impl Writer {
    pub(crate) fn new(cluster: &Cluster, options: WriterOptions) -> Writer {
        Writer {
            cluster: cluster.clone(),
            producer: (!options.is_idempotent).then_some(ProducerState::NONE),
            options,
            partitions: Vec::new(),
            active: BTreeSet::new(),
            bytes: 0,
            requests: JoinSet::new(),
            requests_by_leader: BTreeMap::new(),
            retry: None,
            last_error: None,
            failure: None,
            acks: Vec::new(),
        }
    }

    /// Adds a partition that ends at `end`. With `producer`, the writer continues the sequence of an earlier one.
    pub(crate) fn add(&mut self, at: At, end: i64, max_message_bytes: i64, producer: Option<ProducerState>) -> QueueId {
        let packer = Packer::new(usize::try_from(max_message_bytes).unwrap_or(0), self.options.compression);
        self.partitions.push((packer, Queue::new(at, end, producer)));
        QueueId(self.partitions.len() - 1)
    }

    pub(crate) fn partition(&self, id: QueueId) -> &At {
        &self.partitions[id.0].1.at
    }

    pub(crate) fn append_batch(&mut self, id: QueueId, batch: &Batch) -> Result<()> {
        self.pack(id, batch.header.base_offset.0, |packer| packer.add_batch(batch))
    }

    /// Appends a record from a batch with this codec.
    pub(crate) fn append_record(&mut self, id: QueueId, record: &Record<'_>, codec: Codec) -> Result<()> {
        self.pack(id, record.offset.0, |packer| packer.add_record(record, codec))
    }

    /// Finishes the open batches, so that they can be sent.
    pub(crate) fn close_batches(&mut self) -> Result<()> {
        self.active.clone().into_iter().try_for_each(|id| self.pack(id, -1, Packer::close))
    }

    fn pack(
        &mut self,
        id: QueueId,
        offset: i64,
        step: impl FnOnce(&mut Packer) -> Result<(), BatchError>,
    ) -> Result<()> {
        let (packer, queue) = &mut self.partitions[id.0];
        let before = packer.open_bytes() + queue.bytes;
        if let Err(source) = step(packer) {
            return Err(self.failure.insert(batch_error(&queue.at, offset, source)).clone());
        }
        packer.closed.drain(..).for_each(|batch| queue.push(batch));
        self.bytes = self.bytes + packer.open_bytes() + queue.bytes - before;
        if before == 0 {
            self.active.insert(id);
        }
        Ok(())
    }

    /// Returns whether the caller should wait with [`Writer::make_room`] before it appends more.
    pub(crate) const fn is_full(&self) -> bool {
        self.bytes > MAX_QUEUED_BYTES
    }

    /// Returns whether every record is acknowledged.
    pub(crate) const fn is_idle(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the acknowledgements since the last call, in order for each partition.
    pub(crate) fn take_acks(&mut self) -> Vec<Ack> {
        std::mem::take(&mut self.acks)
    }

    /// Sends all records that can be sent now, and waits while too many are unacknowledged.
    pub(crate) async fn make_room(&mut self) -> Result<()> {
        self.wait_for(if self.is_full() { MAX_QUEUED_BYTES / 2 } else { MAX_QUEUED_BYTES }).await
    }

    /// Waits until every record is acknowledged.
    pub(crate) async fn flush(&mut self) -> Result<()> {
        self.wait_for(0).await
    }

    async fn wait_for(&mut self, max_bytes: usize) -> Result<()> {
        self.close_batches()?;
        let mut deadline = Instant::now() + self.options.patience;
        let mut acks = self.acks.len();
        loop {
            while let Some(exchange) = self.requests.try_join_next() {
                self.complete(exchange);
            }
            self.failure.clone().map_or(Ok(()), Err)?;
            self.send().await?;
            if self.bytes <= max_bytes {
                // On a single thread, the requests leave only if the caller gives way.
                tokio::task::yield_now().await;
                return Ok(());
            }
            if self.acks.len() > acks {
                (deadline, acks) = (Instant::now() + self.options.patience, self.acks.len());
            } else if Instant::now() >= deadline {
                return Err(self.stall_error());
            }
            let wake = self.retry.as_ref().map_or(deadline, |(at, _)| deadline.min(*at));
            tokio::select! {
                Some(exchange) = self.requests.join_next() => self.complete(exchange),
                () = tokio::time::sleep_until(wake.into()) => {}
            }
        }
    }

    fn stall_error(&self) -> OpsError {
        self.last_error.clone().unwrap_or_else(|| {
            let partition = self.active.first().map(|id| self.partition(*id)).map(|(t, p)| format!("{t}-{p}"));
            let reason = format!("no acknowledgement within {}", format::duration(self.options.patience));
            let subject = format!("cannot produce to {}", partition.unwrap_or_default());
            ClientError::refused(subject, ErrorCode::RequestTimedOut, Some(reason)).into()
        })
    }

    fn retry_later(&mut self, error: OpsError) {
        let at = Instant::now() + self.cluster.config().retry_backoff;
        self.last_error = Some(error.clone());
        self.retry.get_or_insert((at, error));
    }

    async fn send(&mut self) -> Result<()> {
        if self.active.is_empty() || self.retry.as_ref().is_some_and(|(at, _)| Instant::now() < *at) {
            return Ok(());
        }
        match self.prepare().await {
            Err(error) if error.is_retriable() => self.retry_later(error),
            Err(error) => return Err(error),
            Ok(()) => while self.send_round() {},
        }
        Ok(())
    }

    /// Gets a producer ID, and new leaders after an error.
    async fn prepare(&mut self) -> Result<()> {
        if self.retry.take().is_some() {
            let topics: BTreeSet<String> = self.active.iter().map(|id| self.partition(*id).0.clone()).to_set();
            self.cluster.refresh_leaders(&topics.into_iter().collect::<Vec<_>>()).await?;
        }
        if self.producer.is_none() && self.active.iter().any(|id| self.partitions[id.0].1.producer.is_none()) {
            let request = InitProducerIdRequest {
                transactional_id: None,
                transaction_timeout_ms: i32::MAX,
                ..Default::default()
            };
            let response = self.cluster.request(Target::Any, &request).await?;
            ClientError::check(response.error_code, None, || "cannot get a producer id".into())?;
            let id = ProducerId(response.producer_id);
            let epoch = ProducerEpoch(response.producer_epoch);
            self.producer = Some(ProducerState { id, epoch, next_sequence: Sequence(0) });
        }
        Ok(())
    }

    /// Sends each leader one request, with at most one batch of each partition. Returns whether there was any.
    fn send_round(&mut self) -> bool {
        let mut requests: BTreeMap<i32, (usize, Vec<(QueueId, usize, Bytes)>)> = BTreeMap::new();
        let max_in_flight = if self.options.is_idempotent { self.options.max_in_flight } else { 1 };
        let now = Instant::now();
        let mut leaderless = None;
        for &id in &self.active {
            let queue = &mut self.partitions[id.0].1;
            let Some(leader) = self.cluster.leader(&queue.at.0, queue.at.1) else {
                leaderless = Some(format!("{}-{}", queue.at.0, queue.at.1));
                continue;
            };
            let (size, batches) = requests.entry(leader).or_default();
            let in_flight = self.requests_by_leader.get(&leader).copied().unwrap_or(0);
            queue.producer = queue.producer.or(self.producer);
            if in_flight < MAX_REQUESTS_PER_LEADER
                && *size < MAX_REQUEST_BYTES
                && let Some((index, bytes)) = queue.take(leader, max_in_flight, now)
            {
                *size += bytes.len();
                batches.push((id, index, bytes));
            }
        }
        if let Some(partitions) = leaderless {
            self.retry_later(OpsError::Leaderless { partitions });
        }
        requests.retain(|_, (_, batches)| !batches.is_empty());
        for (&leader, (_, batches)) in &requests {
            let cluster = self.cluster.clone();
            let request = self.request(batches);
            let sent = batches.iter().map(|(id, index, _)| (*id, *index)).collect();
            *self.requests_by_leader.entry(leader).or_default() += 1;
            self.requests.spawn(async move {
                (leader, sent, cluster.send_to(leader, &request, cluster.config().request_timeout).await)
            });
        }
        !requests.is_empty()
    }

    fn request(&self, batches: &[(QueueId, usize, Bytes)]) -> ProduceRequest {
        let mut topics: BTreeMap<&String, Vec<PartitionProduceData>> = BTreeMap::new();
        for (id, _, bytes) in batches {
            let (topic, index) = self.partition(*id);
            topics.entry(topic).or_default().push(PartitionProduceData { index: *index, records: Some(bytes.clone()) });
        }
        let topic = |(name, partition_data): (&String, _)| TopicProduceData {
            name: name.clone(),
            partition_data,
            ..Default::default()
        };
        ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: i32::try_from(self.cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: topics.into_iter().map(topic).collect(),
        }
    }

    fn complete(&mut self, exchange: Result<Exchange, tokio::task::JoinError>) {
        let (leader, sent, response) = match exchange {
            Ok(exchange) => exchange,
            Err(error) => return self.failure = Some(OpsError::task_failed(&error)),
        };
        self.requests_by_leader.entry(leader).and_modify(|count| *count -= 1);
        for (id, index) in sent {
            let (packer, queue) = &mut self.partitions[id.0];
            let outcome = response.as_ref().map_err(ClientError::clone).and_then(|found| base_offset(found, &queue.at));
            let before = queue.bytes;
            let acks = self.acks.len();
            let mut on_ack = |base_offset, records| self.acks.push(Ack { queue: id, base_offset, records });
            let completed = queue.complete(index, outcome, Instant::now(), &mut on_ack);
            self.bytes = self.bytes + queue.bytes - before;
            if queue.is_empty() && packer.open_bytes() == 0 {
                self.active.remove(&id);
            }
            match completed {
                Ok(None) if self.acks.len() > acks => self.last_error = None,
                Ok(None) => {}
                Ok(Some(error)) => self.retry_later(error.into()),
                Err(error) => drop(self.failure.get_or_insert(error)),
            }
        }
    }
}

fn base_offset(response: &ProduceResponse, (topic, index): &At) -> Result<i64, ClientError> {
    let of_topic = response.responses.iter().filter(|each| each.name == *topic);
    let found = of_topic.flat_map(|each| &each.partition_responses).find(|each| each.index == *index);
    match (found, found.map_or(ErrorCode::UnknownServerError, |found| ErrorCode::from_code(found.error_code))) {
        (Some(found), ErrorCode::None | ErrorCode::DuplicateSequenceNumber) => Ok(found.base_offset),
        (_, code) => {
            let message = found.and_then(|found| found.error_message.clone());
            Err(ClientError::refused(format!("cannot produce to {topic}-{index}"), code, message))
        }
    }
}
