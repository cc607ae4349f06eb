//! The task that writes a share partition's rejected and undeliverable records to the dead-letter topic (KIP-1191).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tracing::info;

use super::live::{LiveSharePartition, Phase};
use super::log::{Batches, LogRead};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::default_replication::with_configured_factor;
use crate::runtime::partitions::partition::{Produced, run_blocking};
use crate::runtime::security::origin::Origin;
use crate::runtime::support::log_limit::limited;
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, Offset, PartitionId, TimestampMs, Uuid};
use logbus_state::metadata::ConfigResource;
use logbus_state::partition::{Acks, Isolation};
use logbus_state::share_partition::{DeadLetterCause, DeadLetterConfig, DeadLetters};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, HEADER_LEN, RecordToWrite, RecordsIter};
use logbus_wire::legacy::upconvert;
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// Maximum number of records that are written before they are archived.
const MAX_RECORDS_PER_ROUND: i64 = 1_000;
/// The pauses between the attempts to write a batch. The group's start offset cannot advance in the meantime.
const BACKOFFS_MS: [u64; 6] = [100, 500, 1_000, 2_000, 4_000, 8_000];
const TIMEOUT_MS: i32 = 30_000;

enum Failure {
    Retriable(String),
    Permanent(String),
    /// This broker no longer leads the source partition. Its next leader writes the records.
    NotLeader,
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Failure {
        let reason = format!("{code}: {}", code.message());
        if code.is_retriable() { Failure::Retriable(reason) } else { Failure::Permanent(reason) }
    }
}

/// The partition of the dead-letter topic to write to.
struct Target {
    topic_id: Uuid,
    partition: PartitionId,
    leader: BrokerId,
    max_batch_bytes: usize,
    is_compacted: bool,
}

/// The keys and values of one batch of the source partition, by offset.
#[derive(Default)]
struct Originals {
    records: BTreeMap<i64, (Option<Vec<u8>>, Option<Vec<u8>>)>,
    end: i64,
}

/// Writes one round of records.
struct Writer<'a> {
    broker: &'a Arc<Broker>,
    share: &'a LiveSharePartition,
    config: &'a DeadLetterConfig,
    written: u64,
    /// The offsets that turned out to have no record.
    gaps: BTreeSet<i64>,
}

impl LiveSharePartition {
    pub(super) fn start_dead_lettering(self: &Arc<Self>) {
        logbus_tasks::spawn(Arc::clone(self).write_dead_letters());
    }

    async fn write_dead_letters(self: Arc<Self>) {
        while let (Some(broker), Some(letters)) = (self.broker.upgrade(), self.next_dead_letters()) {
            let config = self.config();
            // The topic may have been removed from the group's config since the records were rejected.
            if let Some(config) = &config.dead_letter {
                let mut writer = Writer { broker: &broker, share: &self, config, written: 0, gaps: BTreeSet::new() };
                let result = writer.write(&letters).await;
                let counters = &broker.groups.share_leader().counters;
                counters.dead_lettered.fetch_add(writer.written, Ordering::Relaxed);
                match result {
                    Ok(()) => {}
                    // The loop ends once the metadata has closed the share partition.
                    Err(Failure::NotLeader) => {
                        tokio::time::sleep(Duration::from_millis(BACKOFFS_MS[0])).await;
                        continue;
                    }
                    Err(Failure::Retriable(reason) | Failure::Permanent(reason)) => {
                        let all = letters.iter().flat_map(|letters| letters.offsets.clone());
                        let offsets = || all.clone().filter(|offset| !writer.gaps.contains(offset));
                        let failed = offsets().count() as u64 - writer.written;
                        counters.dead_letters_failed.fetch_add(failed, Ordering::Relaxed);
                        limited!(error, group = &*self.group, partition = %self.partition.name(), records = failed,
                            first_offset = offsets().nth(writer.written as usize), last_offset = offsets().next_back(),
                            "archiving records without writing them to dead-letter topic {}: {reason}", config.topic);
                    }
                }
            }
            self.change(&mut self.inner.lock(), &config.rules, |state| state.archive(&letters));
        }
    }

    fn next_dead_letters(&self) -> Option<Vec<DeadLetters>> {
        let mut inner = self.inner.lock();
        let letters = match &inner.phase {
            Phase::Loaded(state) => state.dead_letters(MAX_RECORDS_PER_ROUND),
            _ => Vec::new(),
        };
        inner.is_dead_lettering = !letters.is_empty();
        inner.is_dead_lettering.then_some(letters)
    }

    /// Reads the batch that contains `offset`. The result is empty if it has been deleted or is corrupt.
    async fn read_originals(&self, offset: i64) -> Result<Originals, Failure> {
        loop {
            // A new leader's high watermark may be behind the records that the previous one delivered.
            if self.partition.leads_above_high_watermark(Offset(offset)) {
                tokio::time::sleep(Duration::from_millis(BACKOFFS_MS[0])).await;
                continue;
            }
            match run_blocking(|| self.read_log(offset, 1, true, Isolation::ReadUncommitted)) {
                Ok(LogRead { loading: Some(loading), .. }) => loading.wait().await,
                // The record still exists, and the next attempt or the next leader can copy it.
                Err(ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch | ErrorCode::KafkaStorageError) => {
                    return Err(Failure::NotLeader);
                }
                read => {
                    let decode = |read: LogRead| run_blocking(|| self.decode_originals(&read.batches?.0));
                    return Ok(read.ok().and_then(decode).unwrap_or_default());
                }
            }
        }
    }

    fn decode_originals(&self, batches: &Batches) -> Option<Originals> {
        let batch = batches.read_at(0, batches.len()).ok()?;
        let mut scratch = Vec::new();
        let batch = upconvert(&batch).map_or(batch, |converted| converted.bytes);
        let header = BatchHeader::parse(&batch).ok()?;
        let limit = self.partition.config().produce.decompressed_limit;
        let records = RecordsIter::of(&header, &batch, &mut scratch, limit).ok()?.map(|record| {
            record
                .map(|record| (record.offset.get(), (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec))))
        });
        Some(Originals { records: records.try_to_map().ok()?, end: header.next_offset().get() })
    }
}

impl Writer<'_> {
    async fn write(&mut self, letters: &[DeadLetters]) -> Result<(), Failure> {
        let Target { max_batch_bytes: max_bytes, is_compacted, .. } = self.with_retries(None).await?;
        let is_source_compacted = self.share.partition.config().produce.compacted;
        let group = &*self.share.group;
        let source = self.share.partition.name();
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        let mut originals = Originals::default();
        for letters in letters {
            // Locks cover whole ranges of offsets. A consumer whose locks expire has not reported the gaps in them.
            let may_have_gaps = is_source_compacted && letters.cause == DeadLetterCause::DeliveryCountExceeded;
            for offset in letters.offsets.clone() {
                if (self.config.copies_records || may_have_gaps) && offset >= originals.end {
                    originals = self.share.read_originals(offset).await?;
                }
                if may_have_gaps && offset < originals.end && !originals.records.contains_key(&offset) {
                    self.gaps.insert(offset);
                    continue;
                }
                let headers = letters.headers(group, source, offset);
                let headers = headers.each_ref().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
                // A compacted topic rejects a whole batch for one record without a key, and removes one without a value.
                let own_key = is_compacted.then(|| format!("{group}:{source}:{offset}"));
                let key = own_key.as_deref().map(str::as_bytes);
                let value = is_compacted.then_some(&b""[..]);
                let bare = RecordToWrite { timestamp: TimestampMs::now(), key, value, headers: &headers };
                let copy = originals.records.get(&offset).filter(|_| self.config.copies_records);
                let copy = copy.map(|(key, value)| RecordToWrite {
                    key: key.as_deref().or(bare.key),
                    value: value.as_deref(),
                    ..bare
                });
                let copy = copy.filter(|copy| HEADER_LEN + BatchBuilder::record_size_bound(copy) <= max_bytes);
                if self.config.copies_records && copy.is_none() {
                    limited!(warn, group, partition = %source, offset,
                        "writing only headers to dead-letter topic {}: the record is deleted, unreadable or larger than the topic's max.message.bytes", self.config.topic);
                }
                let record = copy.unwrap_or(bare);
                if !batch.is_empty() && batch.uncompressed_size() + BatchBuilder::record_size_bound(&record) > max_bytes
                {
                    self.flush(std::mem::replace(&mut batch, BatchBuilder::new(BuilderOptions::default()))).await?;
                }
                batch.append(&record);
            }
        }
        if batch.is_empty() { Ok(()) } else { self.flush(batch).await }
    }

    async fn flush(&mut self, batch: BatchBuilder) -> Result<(), Failure> {
        let records = batch.len() as u64;
        let batch = batch.build().map_err(|error| Failure::Permanent(error.to_string()))?;
        self.with_retries(Some(batch.into())).await?;
        self.written += records;
        Ok(())
    }

    /// Finds or creates the topic, and writes the batch if there is one.
    async fn with_retries(&self, batch: Option<Bytes>) -> Result<Target, Failure> {
        let mut backoffs = BACKOFFS_MS.into_iter();
        loop {
            let attempt = async {
                let target = self.target().await?;
                if let Some(batch) = &batch {
                    self.produce(&target, batch.clone()).await?;
                }
                Ok(target)
            };
            match (attempt.await, backoffs.next()) {
                (Err(Failure::Retriable(_)), Some(ms)) => tokio::time::sleep(Duration::from_millis(ms)).await,
                (result, _) => return result,
            }
            if matches!(self.share.inner.lock().phase, Phase::Closed) {
                return Err(Failure::NotLeader);
            }
        }
    }

    async fn target(&self) -> Result<Target, Failure> {
        let image = self.broker.metadata.image();
        let name = self.config.topic.as_str();
        let enable = image.config(&ConfigResource::topic(name)).and_then(|all| all.get(DeadLetterConfig::TOPIC_ENABLE));
        let is_enabled = enable.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        self.config.validate(image.topic(name).map(|_| is_enabled)).map_err(Failure::Permanent)?;
        let (Some(topic), Some(topic_id)) = (image.topic(name), image.topic_id(name)) else {
            self.create_topic().await?;
            // The next attempt finds the topic in the metadata.
            return Err(ErrorCode::UnknownTopicOrPartition.into());
        };
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1);
        let partition = self.share.partition.name().partition % count;
        let leader = topic.partition(partition).map(|state| state.leader).filter(|leader| *leader != BrokerId::NONE);
        let config = self.broker.topic_config(&image, name);
        let max_batch_bytes = config.max_message_bytes as usize;
        let is_compacted = config.cleanup_policy.compact;
        Ok(Target {
            topic_id,
            partition,
            leader: leader.ok_or(ErrorCode::LeaderNotAvailable)?,
            max_batch_bytes,
            is_compacted,
        })
    }

    async fn create_topic(&self) -> Result<(), Failure> {
        let set =
            |name: &str, value: &str| CreatableTopicConfig { name: name.to_owned(), value: Some(value.to_owned()) };
        let topic = CreatableTopic {
            name: self.config.topic.clone(),
            num_partitions: -1,
            replication_factor: -1,
            configs: vec![set(DeadLetterConfig::TOPIC_ENABLE, "true"), set("message.timestamp.type", "CreateTime")],
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
        let request = with_configured_factor(&self.broker.config, request);

        let origin = Origin::internal(&self.broker.config);
        let reply = self.broker.controller.forward(&origin, request).await.map_err(|refusal| refusal.code)?;
        match reply.answer.topics.first().map(|topic| ErrorCode::from_code(topic.error_code)) {
            Some(ErrorCode::None) => {
                info!(topic = self.config.topic, group = &*self.share.group, "created dead-letter topic")
            }
            Some(ErrorCode::TopicAlreadyExists) | None => {}
            Some(code) => return Err(code.into()),
        }
        Ok(())
    }

    /// Writes a batch with acks=all.
    async fn produce(&self, target: &Target, batch: Bytes) -> Result<(), Failure> {
        if target.leader == self.broker.id {
            let appended = tokio::time::timeout(Duration::from_millis(TIMEOUT_MS as u64), self.append(target, batch));
            return Ok(appended.await.unwrap_or(Err(ErrorCode::RequestTimedOut))?);
        }
        let partition_data = vec![PartitionProduceData { index: target.partition, records: Some(batch) }];
        let topic = TopicProduceData { name: self.config.topic.clone(), topic_id: target.topic_id, partition_data };
        let request =
            ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data: vec![topic] };
        let response = self.broker.peers.send_keyed(target.leader, (target.topic_id, target.partition), &request).await;
        let response = response.map_err(|error| Failure::Retriable(error.to_string()))?;
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        Ok(result.map_or(ErrorCode::UnknownServerError, |result| ErrorCode::from_code(result.error_code)).check()?)
    }

    async fn append(&self, target: &Target, batch: Bytes) -> Result<(), ErrorCode> {
        let partition = self.broker.replicas.by_id(target.topic_id, target.partition)?;
        let version = *ApiKey::Produce.versions().end();
        let bytes = batch.len();
        let appended = match partition.produce(batch, Acks::All, version, TimestampMs::now()) {
            Ok(Produced::Now(appended)) => Ok(appended),
            Ok(Produced::Soon(appending)) => appending.await.map_err(|_| ErrorCode::NotLeaderOrFollower)?,
            Err(refusal) => Err(refusal),
        };
        let appended = appended.map_err(|refusal| refusal.code)?;
        self.broker.metrics.produced(bytes as u64, appended.records.unsigned_abs().into());
        match appended.commit {
            Some(commit) => commit.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)),
            None => Ok(()),
        }
    }
}
