//! A producer, with partitioning, batching, idempotence, ordered retries and transactions.
//!
//! The owner drives the producer. `send` and `flush` make progress, and `drive` waits for the next event (an expired
//! linger or a response), so it fits in a `select!` next to a source of records. The producer spawns one short task per
//! request and needs no lock.

mod partition_queue;
mod partitioner;
mod request;
mod settings;
mod transaction;
mod transactional;

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use partition_queue::{Batch, PartitionQueue};
pub use partitioner::Partitioner;
use request::{can_retry, find, is_out_of_order, request};
pub use settings::ProducerConfig;
use transaction::{MAX_EXPLICIT_PRODUCE_VERSION, Protocol, Transaction};

use super::backoff::{next_random, seed};
use super::{ClientError, Cluster, Result, Target, Topics};
use crate::BoxFuture;
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs};
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BuilderOptions, RecordToWrite};
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::produce::{ProduceRequest, ProduceResponse};

/// A record to send.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProducerRecord<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition. If unset, it is chosen by key, or by the sticky partitioner.
    pub partition: Option<i32>,
    /// The timestamp. Defaults to the current time.
    pub timestamp: Option<TimestampMs>,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value.
    pub value: Option<&'a [u8]>,
    /// Headers, in order.
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

/// The delivery result of a batch.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Number of records in the batch.
    pub count: i32,
    /// The base offset (-1 with acks=0), or the error.
    pub result: Result<i64>,
}

#[derive(Debug)]
struct TopicQueues {
    queues: Vec<PartitionQueue>,
    sticky: usize,
    sticky_bytes: usize,
}

/// The next request to one leader: its size so far, and at most one batch per partition.
type LeaderBatches = (usize, Vec<(String, i32, Batch)>);

/// The outcome of a Produce request.
struct ProduceOutcome {
    leader: i32,
    batches: Vec<(String, i32, Batch)>,
    /// Whether a connection was established. If not, nothing was sent.
    was_connected: bool,
    result: Result<Option<ProduceResponse>>,
}

/// A Kafka producer.
#[derive(Debug)]
pub struct Producer {
    cluster: Cluster,
    config: ProducerConfig,
    topics: HashMap<String, TopicQueues>,
    in_flight: JoinSet<ProduceOutcome>,
    requests: BTreeMap<i32, usize>,
    identity: Option<(ProducerId, ProducerEpoch)>,
    transaction: Option<Transaction>,
    buffered: usize,
    next_batch: u64,
    stale: bool,
    retry_at: Option<Instant>,
    failure: Option<ClientError>,
    deliveries: Vec<Delivery>,
    delivered: u64,
    rng_state: u64,
}

impl Producer {
    /// Creates a producer that connects on first use.
    pub fn new(cluster: Cluster, config: ProducerConfig) -> Producer {
        let transaction = config.transactional_id.clone().map(Transaction::new);
        Producer {
            cluster,
            config,
            topics: HashMap::new(),
            in_flight: JoinSet::new(),
            requests: BTreeMap::new(),
            identity: None,
            transaction,
            buffered: 0,
            next_batch: 0,
            stale: false,
            retry_at: None,
            failure: None,
            deliveries: Vec::new(),
            delivered: 0,
            rng_state: seed(),
        }
    }

    /// Returns the number of records acknowledged so far (or sent, with acks=0).
    pub const fn delivered(&self) -> u64 {
        self.delivered
    }

    /// Returns the error of an earlier failed batch. After such an error, nothing more can be sent.
    pub const fn failure(&self) -> Option<&ClientError> {
        self.failure.as_ref()
    }

    /// Takes the delivery results since the last call. They are recorded only if `report_deliveries` is set.
    pub fn take_deliveries(&mut self) -> Vec<Delivery> {
        std::mem::take(&mut self.deliveries)
    }

    /// Sets the partitioner of the records that follow.
    pub const fn set_partitioner(&mut self, partitioner: Partitioner) {
        self.config.partitioner = Some(partitioner);
    }

    /// Gets a producer id and the topic's metadata. See [`ProducerConfig::creates_topics`] for a missing topic.
    ///
    /// # Errors
    /// [`ClientError`] if the topic does not exist or the cluster does not respond.
    pub async fn prepare(&mut self, topic: &str) -> Result<()> {
        self.prepare_boxed(topic).await
    }

    fn prepare_boxed<'f>(&'f mut self, topic: &'f str) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            if self.transaction.is_some() && self.identity.is_none() {
                return Err(ClientError::Config(
                    "a producer with a transactional.id must call init_transactions first".into(),
                ));
            }
            if self.topics.is_empty() {
                self.cluster.config().guard.check_change("producing")?;
            }
            if self.config.idempotent && self.identity.is_none() {
                let request = InitProducerIdRequest {
                    transactional_id: None,
                    transaction_timeout_ms: i32::MAX,
                    ..Default::default()
                };
                let response = self.cluster.request(Target::Any, &request).await?;
                ClientError::check(response.error_code, None, || "cannot get a producer id".into())?;
                self.identity = Some((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)));
            }
            if !self.topics.contains_key(topic) {
                let names = [topic.to_owned()];
                let metadata = self.cluster.metadata(self.topics_named(&names)).await?;
                let found = metadata.topics.into_values().next();
                let error = found.as_ref().map_or(ErrorCode::UnknownTopicOrPartition, |t| t.error);
                if !error.is_ok() {
                    return Err(ClientError::refused(format!("cannot produce to {topic}"), error, None));
                }
                let queues = found.map_or(0, |t| t.partitions.len());
                let sticky = (next_random(&mut self.rng_state) as usize) % queues.max(1);
                let queues = (0..queues).map(|_| PartitionQueue::default()).collect();
                self.topics.insert(topic.to_owned(), TopicQueues { queues, sticky, sticky_bytes: 0 });
            }
            Ok(())
        })
    }

    const fn topics_named<'a>(&self, names: &'a [String]) -> Topics<'a> {
        if self.config.creates_topics { Topics::NamedOrCreated(names) } else { Topics::Named(names) }
    }

    /// Appends a record to its batch and returns its partition. Waits while the buffer is full.
    ///
    /// # Errors
    /// [`ClientError`] if the topic or partition does not exist, or if an earlier batch failed, because later records
    /// would be out of order.
    pub async fn send(&mut self, record: &ProducerRecord<'_>) -> Result<i32> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        if !self.topics.contains_key(record.topic) || (self.config.idempotent && self.identity.is_none()) {
            self.prepare(record.topic).await?;
        }
        while self.buffered > self.config.buffer_memory {
            self.drive().await?;
        }
        let to_write = RecordToWrite {
            timestamp: record.timestamp.unwrap_or_else(TimestampMs::now),
            key: record.key,
            value: record.value,
            headers: record.headers,
        };
        let size = logbus_wire::batch::BatchBuilder::record_size_bound(&to_write);
        if size > self.config.max_request_size {
            let limit = self.config.max_request_size;
            let text = format!("a record of {size} bytes is larger than this client's max.request.size={limit}");
            return Err(ClientError::refused(record.topic, ErrorCode::MessageTooLarge, Some(text)));
        }
        let options = self.builder_options();
        let batch_size = self.config.batch_size;
        let Some(topic) = self.topics.get_mut(record.topic) else { return Ok(-1) };
        let count = topic.queues.len();
        let partitioner = self.config.partitioner.unwrap_or_default();
        let index = match record.partition.or_else(|| partitioner.partition(record.key, count as i32)) {
            Some(partition) => usize::try_from(partition).unwrap_or(usize::MAX),
            None => {
                // Stay with one partition for a batch's worth of bytes, so that batches fill (KIP-480, KIP-794).
                if topic.sticky_bytes >= batch_size && count > 1 {
                    let step = 1 + next_random(&mut self.rng_state) as usize % (count - 1);
                    topic.sticky = (topic.sticky + step) % count;
                    topic.sticky_bytes = 0;
                }
                topic.sticky_bytes += size;
                topic.sticky
            }
        };
        let Some(queue) = topic.queues.get_mut(index) else {
            let text = format!(
                "partition {index} does not exist: {} has {}",
                record.topic,
                logbus_model::plural(count, "partition")
            );
            return Err(ClientError::refused("cannot produce", ErrorCode::UnknownTopicOrPartition, Some(text)));
        };
        if let Some(transaction) = &mut self.transaction {
            transaction.touch(record.topic, index as i32)?;
        }
        let mut closed = false;
        if queue.would_overflow(size, batch_size) {
            self.buffered += queue.close(&mut self.next_batch)?;
            closed = true;
        }
        let full = queue.append(&to_write, options, batch_size);
        if full || self.config.linger.is_zero() && closed {
            self.buffered += queue.close(&mut self.next_batch)?;
            closed = true;
        }
        if closed {
            self.close_lingering(false)?;
            self.dispatch().await?;
        }
        Ok(index as i32)
    }

    fn builder_options(&self) -> BuilderOptions {
        let (producer_id, producer_epoch) = self.identity.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        BuilderOptions {
            compression: self.config.compression,
            producer_id,
            producer_epoch,
            transactional: self.transaction.is_some(),
            ..BuilderOptions::default()
        }
    }

    /// Waits for the next event and handles it. Never returns if there is nothing to wait for. Cancel safe.
    ///
    /// # Errors
    /// [`ClientError`] if a batch could not be delivered.
    pub async fn drive(&mut self) -> Result<()> {
        let deadline = self.next_deadline().map(|at| at.saturating_duration_since(Instant::now()));
        // The timer rounds up to the next millisecond, so bypass it for work that is already due.
        if deadline != Some(Duration::ZERO) {
            tokio::select! {
                Some(done) = self.in_flight.join_next(), if !self.in_flight.is_empty() => {
                    if let Ok(sent) = done {
                        self.complete(sent);
                    }
                }
                () = tokio::time::sleep(deadline.unwrap_or_default()), if deadline.is_some() => {}
                else => std::future::pending().await,
            }
        }
        self.close_lingering(false)?;
        self.dispatch().await
    }

    /// Sends all open batches and waits for the next response. Returns `false` when nothing is left to wait for. This
    /// is one step of a flush, for callers that inspect deliveries in between.
    ///
    /// # Errors
    /// [`ClientError`] if a batch could not be delivered.
    pub async fn drain(&mut self) -> Result<bool> {
        self.close_lingering(true)?;
        self.dispatch().await?;
        if self.buffered == 0 {
            return Ok(false);
        }
        self.drive().await?;
        Ok(self.buffered > 0)
    }

    /// Sends everything and waits until all of it is acknowledged.
    ///
    /// # Errors
    /// [`ClientError`] when a batch could not be delivered.
    pub async fn flush(&mut self) -> Result<()> {
        while self.drain().await? {}
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn next_deadline(&self) -> Option<Instant> {
        let queues = self.topics.values().flat_map(|t| &t.queues);
        let linger = queues.filter_map(|queue| queue.opened_at()).min().map(|at| at + self.config.linger);
        [linger, self.retry_at].into_iter().flatten().min()
    }

    fn close_lingering(&mut self, all: bool) -> Result<()> {
        let now = Instant::now();
        for queue in self.topics.values_mut().flat_map(|t| &mut t.queues) {
            if queue.opened_at().is_some_and(|at| all || at + self.config.linger <= now) {
                self.buffered += queue.close(&mut self.next_batch)?;
            }
        }
        Ok(())
    }

    /// Sends the ready batches in one request per leader, up to the in-flight limit.
    fn dispatch(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            // Handle finished requests first to free capacity, even if the caller only ever calls `send`.
            while let Some(done) = self.in_flight.try_join_next() {
                if let Ok(sent) = done {
                    self.complete(sent);
                }
            }
            if let Some(failure) = &self.failure {
                return Err(failure.clone());
            }
            if self.retry_at.is_some_and(|at| at > Instant::now()) {
                return Ok(());
            }
            if self.stale {
                let names: Vec<String> = self.topics.keys().cloned().collect();
                match self.cluster.refresh_at_once(self.topics_named(&names)).await {
                    Err(e) if !e.is_unreachable() => return Err(e),
                    _ => self.stale = false,
                }
            }
            self.retry_at = None;
            self.add_partitions_to_txn().await?;
            let mut any = false;
            while self.dispatch_round() {
                any = true;
            }
            if any {
                // On a single-threaded runtime, a caller that never yields would block the socket writer.
                tokio::task::yield_now().await;
            }
            self.expire();
            self.failure.clone().map_or(Ok(()), Err)
        })
    }

    fn dispatch_round(&mut self) -> bool {
        let mut chosen: BTreeMap<i32, LeaderBatches> = BTreeMap::new();
        for (name, topic) in &mut self.topics {
            for (index, queue) in topic.queues.iter_mut().enumerate() {
                let Some(size) = queue.sendable(self.config.max_in_flight) else { continue };
                let Some(leader) = self.cluster.leader(name, index as i32) else {
                    self.stale = true;
                    self.retry_at = Some(Instant::now() + self.cluster.config().retry_backoff);
                    continue;
                };
                if self.requests.get(&leader).is_some_and(|&n| n >= self.config.max_in_flight) {
                    continue;
                }
                let (bytes, batches) = chosen.entry(leader).or_default();
                if *bytes > 0 && *bytes + size > self.config.max_request_size {
                    continue;
                }
                *bytes += size;
                batches.extend(queue.take().map(|batch| (name.clone(), index as i32, batch)));
            }
        }
        let any = !chosen.is_empty();
        let is_explicit = self.transaction.as_ref().is_some_and(|t| t.protocol() == Protocol::Explicit);
        let cap = if is_explicit { MAX_EXPLICIT_PRODUCE_VERSION } else { i16::MAX };
        let timeout = self.cluster.config().request_timeout;
        for (leader, (_, batches)) in chosen {
            *self.requests.entry(leader).or_default() += 1;
            let request = request(&batches, &self.config);
            let cluster = self.cluster.clone();
            let acks = self.config.acks;
            self.in_flight.spawn(async move {
                let connection = cluster.connection(Target::Broker(leader)).await;
                let was_connected = connection.is_ok();
                let response = match connection {
                    Ok(connection) if acks == 0 => connection.send_unanswered(&request).await.map(|()| None),
                    Ok(connection) => match connection.version_of::<ProduceRequest>() {
                        Ok(version) => connection.send_in(&request, version.min(cap), timeout).await.map(Some),
                        Err(e) => Err(e),
                    },
                    Err(e) => Err(e),
                };
                ProduceOutcome { leader, batches, was_connected, result: response }
            });
        }
        any
    }

    fn complete(&mut self, ProduceOutcome { leader, batches, was_connected, result: reply }: ProduceOutcome) {
        // Even with `retries=0`, a batch gets one real attempt.
        let may_retry = self.config.retries || !was_connected;
        if let Some(n) = self.requests.get_mut(&leader) {
            *n -= 1;
        }
        for (topic, partition, batch) in batches {
            let verdict = match &reply {
                Ok(None) => Ok(-1),
                Ok(Some(response)) => match find(response, &topic, partition) {
                    Some(p) => match ErrorCode::from_code(p.error_code) {
                        ErrorCode::None | ErrorCode::DuplicateSequenceNumber => Ok(p.base_offset),
                        code => Err(ClientError::refused(
                            format!("cannot produce to {topic}-{partition}"),
                            code,
                            p.error_message.clone(),
                        )),
                    },
                    None => Err(ClientError::refused(topic.clone(), ErrorCode::UnknownServerError, None)),
                },
                Err(e) => Err(e.clone()),
            };
            self.complete_batch(topic, partition, batch, verdict, may_retry);
        }
    }

    fn complete_batch(&mut self, topic: String, partition: i32, batch: Batch, verdict: Result<i64>, may_retry: bool) {
        let Some(queue) = self.topics.get_mut(&topic).and_then(|t| t.queues.get_mut(partition as usize)) else {
            return;
        };
        let plain = self.identity.filter(|_| self.transaction.is_none());
        if may_retry
            && let Err(e) = &verdict
            && (can_retry(e, &batch, queue)
                || is_out_of_order(e) && plain.is_some_and(|(_, epoch)| queue.request_epoch_bump(epoch)))
            && batch.closed_at.elapsed() < self.config.delivery_timeout
        {
            queue.retry(batch);
            self.stale = true;
            self.retry_at = Some(Instant::now() + self.cluster.config().retry_backoff);
            return;
        }
        queue.done(&batch);
        self.buffered -= batch.bytes.len();
        match &verdict {
            Ok(_) => self.delivered += batch.count as u64,
            Err(_) if self.config.goes_on => {}
            Err(e) => drop(self.failure.get_or_insert_with(|| e.clone())),
        }
        if self.config.report_deliveries {
            self.deliveries.push(Delivery { topic, partition, count: batch.count, result: verdict });
        }
    }

    /// Fails batches that found no leader within the delivery timeout.
    fn expire(&mut self) {
        let timeout = self.config.delivery_timeout;
        for (name, topic) in &mut self.topics {
            for (partition, queue) in topic.queues.iter_mut().enumerate() {
                for batch in queue.take_expired(timeout) {
                    self.buffered -= batch.bytes.len();
                    let text = format!("no leader accepted the records within {}", humantime::format_duration(timeout));
                    let subject = format!("cannot produce to {name}-{partition}");
                    let error = ClientError::refused(subject, ErrorCode::RequestTimedOut, Some(text));
                    if self.config.report_deliveries {
                        let topic = name.clone();
                        let partition = i32::try_from(partition).unwrap_or(-1);
                        let result = Err(error.clone());
                        self.deliveries.push(Delivery { topic, partition, count: batch.count, result });
                    }
                    if !self.config.goes_on {
                        self.failure.get_or_insert(error);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
