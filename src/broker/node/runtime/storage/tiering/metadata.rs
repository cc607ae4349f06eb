//! Follows `__remote_log_metadata` into the catalog, with one task per broker that leads some of its partitions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{RwLock, RwLockReadGuard};
use tokio::sync::Notify;
use tracing::{debug, info};

use super::{StepError, Tiering, check};
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::internal_topics::request_creation;
use crate::runtime::partitions::partition::run_blocking;
use crate::runtime::storage::pending_maintenance::PartitionKey;
use crate::runtime::support::log_limit::limited;
use logbus_log::LogError;
use logbus_model::{BrokerId, ErrorCode, Offset, PartitionId, TimestampMs, Uuid};
use logbus_tasks::JoinHandle;
use logbus_tiering::{Catalog, Event, METADATA_TOPIC, RemoteLog, Snapshot, metadata_partition};
use logbus_wire::batch::{BatchError, RecordsIter, batches, validate_crc};
use logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// Interval for checking the leaders of the topic, and the pause after an error.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const CREATION_INTERVAL: Duration = Duration::from_secs(2);
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(300);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES: i32 = 1 << 20;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The catalog, and how current it is.
#[derive(Debug, Default)]
pub(super) struct RemoteMetadata {
    state: RwLock<Replayed>,
    advanced: Notify,
}

#[derive(Debug, Default)]
pub(super) struct Replayed {
    pub(super) catalog: Catalog,
    pub(super) topic_id: Uuid,
    /// The next offset to read, by partition. It is empty until the topic exists.
    pub(super) positions: Vec<Offset>,
    /// The end of each partition when this process first asked for it.
    ends: Vec<Option<Offset>>,
}

impl Replayed {
    /// Returns the partition of the metadata topic that has a partition's events.
    pub(super) fn index_of(&self, key: PartitionKey) -> Option<PartitionId> {
        (!self.positions.is_empty()).then(|| metadata_partition(key, self.positions.len() as i32))
    }

    fn has_loaded(&self, index: usize) -> bool {
        self.ends[index].is_some_and(|end| self.positions[index] >= end)
    }

    /// Returns whether every partition has been read up to where it ended when this process started.
    pub(super) fn is_loaded(&self) -> bool {
        (0..self.positions.len()).all(|index| self.has_loaded(index))
    }

    /// Returns a partition's remote segments, or `None` while some may be missing.
    pub(super) fn log(&self, key: PartitionKey) -> Option<&RemoteLog> {
        self.has_loaded(self.index_of(key)? as usize).then(|| self.catalog.log(key))
    }
}

impl RemoteMetadata {
    /// Locks the catalog. Do not lock a partition while holding it.
    pub(super) fn read(&self) -> RwLockReadGuard<'_, Replayed> {
        self.state.read()
    }

    /// Records whether a finished copy lacks an object. Returns whether that has changed.
    pub(super) fn set_missing(&self, key: PartitionKey, id: Uuid, is_missing: bool) -> bool {
        self.state.write().catalog.set_missing(key, id, is_missing)
    }

    /// Continues from a snapshot or, without one, from the current catalog. Known segments stay even if the topic was
    /// recreated, because their objects do.
    fn attach(&self, topic_id: Uuid, partitions: usize, snapshot: Option<Snapshot>) {
        let mut state = self.state.write();
        if let Some(Snapshot { topic_id, positions, catalog }) = snapshot {
            *state = Replayed { catalog, topic_id, positions, ends: Vec::new() };
        }
        if std::mem::replace(&mut state.topic_id, topic_id) != topic_id {
            state.positions.clear();
        }
        state.positions.resize(partitions, Offset::ZERO);
        state.ends = vec![None; partitions];
    }
}

impl Tiering {
    /// Syncs this broker's replica of the metadata partition with a partition's events, if it has one. Appends to it are
    /// synced before they count, but a process that was killed in between leaves records that count without a sync.
    pub(super) fn sync_metadata_of(&self, broker: &Broker, key: PartitionKey) -> Result<(), LogError> {
        let state = self.metadata.read();
        let topic_id = state.topic_id;
        let index = state.index_of(key);
        drop(state);
        let replica = index.and_then(|index| broker.replicas.by_id(topic_id, index).ok());
        let Some(replica) = replica.filter(|replica| replica.check_online().is_ok()) else { return Ok(()) };
        let inner = replica.lock();
        if inner.log.recovery_point() >= inner.log.end_offset() {
            return Ok(());
        }
        drop(inner);
        replica
            .sync(TimestampMs::now(), |_| Ok(()))
            .inspect_err(|error| broker.replicas.handle_log_error(&replica, error))
    }

    /// Waits until the catalog has all events of a partition that are committed now. Fails while it is loading.
    pub(super) async fn catch_up(&self, broker: &Broker, key: PartitionKey) -> Result<(), StepError> {
        let (topic_id, index) = {
            let state = self.metadata.read();
            (state.topic_id, state.log(key).and(state.index_of(key)).ok_or(StepError::Superseded)?)
        };
        let (leader, _) =
            broker.leader_hint("", topic_id, index).ok_or(StepError::Code(ErrorCode::LeaderNotAvailable))?;
        // The connection of the reader is busy with a fetch that waits for records.
        let response =
            broker.peers.send_keyed(leader, (METADATA_TOPIC, index), &offsets_request(&[index], LATEST)).await?;
        let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let found = found.ok_or(StepError::Code(ErrorCode::UnknownServerError))?;
        check(found.error_code)?;
        let reached = tokio::time::timeout(CATCH_UP_TIMEOUT, self.reach(index, Offset(found.offset))).await;
        reached.map_err(|_| StepError::Other(format!("cannot read {METADATA_TOPIC}-{index} to its end: timed out")))
    }

    /// Waits until the catalog has the events below `end` of a partition of the metadata topic.
    pub(super) async fn reach(&self, index: PartitionId, end: Offset) {
        loop {
            let advanced = self.metadata.advanced.notified();
            if self.metadata.read().positions.get(index as usize).is_some_and(|next| *next >= end) {
                return;
            }
            advanced.await;
        }
    }

    pub(super) async fn follow_metadata(self: Arc<Self>) {
        let mut readers: HashMap<BrokerId, JoinHandle<_>> = HashMap::new();
        let mut attached = None;
        let mut requested_at = None;
        let mut saved_at = Instant::now();
        let mut saved_positions = Vec::new();
        while let Some(broker) = self.broker() {
            let image = broker.metadata.image();
            if let Some(topic) = image.topic(METADATA_TOPIC) {
                let shape = (topic.id, topic.partitions.len());
                if attached != Some(shape) {
                    readers.drain().for_each(|(_, reader)| reader.abort());
                    let snapshot = attached.is_none().then(|| run_blocking(|| self.load_snapshot(&broker))).flatten();
                    self.metadata.attach(shape.0, shape.1, snapshot);
                    attached = Some(shape);
                }
                readers.retain(|_, reader| !reader.is_finished());
                for leader in
                    topic.partitions.iter().map(|partition| partition.leader).filter(|id| *id != BrokerId::NONE)
                {
                    readers
                        .entry(leader)
                        .or_insert_with(|| self.tasks.spawn(Arc::clone(&self).read_from(leader, shape.0)));
                }
            } else if broker.replicas.has_tiered_topics()
                && requested_at.is_none_or(|at: Instant| at.elapsed() >= CREATION_INTERVAL)
            {
                requested_at = Some(Instant::now());
                request_creation(&broker, METADATA_TOPIC);
            }
            if saved_at.elapsed() >= SNAPSHOT_INTERVAL && saved_positions != self.metadata.read().positions {
                (saved_at, saved_positions) = (Instant::now(), self.metadata.read().positions.clone());
                run_blocking(|| self.save_snapshot(&broker));
            }
            drop((image, broker));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads the partitions that `leader` leads, until there are none.
    async fn read_from(self: Arc<Self>, leader: BrokerId, topic_id: Uuid) {
        while let Some(broker) = self.broker() {
            let count = self.metadata.read().positions.len() as PartitionId;
            let is_led =
                |index: &PartitionId| broker.leader_of("", topic_id, *index).is_some_and(|(id, _)| id == leader);
            let partitions: Vec<PartitionId> = (0..count).filter(is_led).collect();
            if partitions.is_empty() {
                return;
            }
            let reader = Reader { tiering: &self, broker: &broker, leader, topic_id };
            if let Err(error) = reader.poll(&partitions).await {
                match &error {
                    StepError::Code(code) if code.is_retriable() => {
                        debug!(%leader, %error, "cannot read {METADATA_TOPIC}")
                    }
                    _ => limited!(warn, %leader, %error, "cannot read {METADATA_TOPIC}; tiered storage waits for it"),
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

struct Reader<'a> {
    tiering: &'a Tiering,
    broker: &'a Broker,
    leader: BrokerId,
    topic_id: Uuid,
}

impl Reader<'_> {
    /// Sends one fetch. The failure of one partition does not hold back the others.
    async fn poll(&self, partitions: &[PartitionId]) -> Result<(), StepError> {
        let metadata = &self.tiering.metadata;
        let mut outcome = Ok(());
        let is_unknown = |index: &PartitionId| metadata.read().ends.get(*index as usize) == Some(&None);
        let unknown: Vec<PartitionId> = partitions.iter().copied().filter(is_unknown).collect();
        for (index, end) in self.list_offsets(&unknown, LATEST).await? {
            match end {
                Ok(end) => self.update(index, |state, at| state.ends[at] = Some(end)),
                Err(error) => outcome = Err(error),
            }
        }
        let position = |index: PartitionId| Some((index, *metadata.read().positions.get(index as usize)?));
        let positions: HashMap<PartitionId, Offset> = partitions.iter().copied().filter_map(position).collect();
        let wanted = positions.iter().map(|(index, position)| FetchPartition {
            partition: *index,
            fetch_offset: position.get(),
            partition_max_bytes: FETCH_BYTES,
            ..Default::default()
        });
        let topic =
            FetchTopic { topic: METADATA_TOPIC.to_owned(), topic_id: self.topic_id, partitions: wanted.collect() };
        let request = FetchRequest {
            max_wait_ms: FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes: 4 * FETCH_BYTES,
            topics: vec![topic],
            ..Default::default()
        };
        let response = self.broker.peers.send_keyed(self.leader, METADATA_TOPIC, &request).await?;
        check(response.error_code)?;
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let Some(&position) = positions.get(&data.partition_index) else { continue };
            let result = match check(data.error_code) {
                Ok(()) => self.replay(data.partition_index, position, &data.records.unwrap_or_default()),
                Err(StepError::Code(ErrorCode::OffsetOutOfRange)) => self.rewind(data.partition_index, position).await,
                Err(error) => Err(error),
            };
            outcome = outcome.and(result);
        }
        outcome
    }

    async fn list_offsets(
        &self,
        partitions: &[PartitionId],
        timestamp: i64,
    ) -> Result<Vec<(PartitionId, Result<Offset, StepError>)>, StepError> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let request = offsets_request(partitions, timestamp);
        let response = self.broker.peers.send_keyed(self.leader, METADATA_TOPIC, &request).await?;
        let found = response.topics.into_iter().flat_map(|topic| topic.partitions);
        Ok(found.map(|found| (found.partition_index, check(found.error_code).map(|()| Offset(found.offset)))).collect())
    }

    fn replay(&self, index: PartitionId, position: Offset, records: &[u8]) -> Result<(), StepError> {
        let (events, next) = decode(records, position).map_err(|reason| {
            StepError::Other(format!("partition {index} has an invalid record at or after offset {position}: {reason}"))
        })?;
        if next > position {
            self.update(index, |state, at| {
                // The reader of the previous leader may have been faster.
                if state.positions[at] == position {
                    events.into_iter().for_each(|event| state.catalog.apply(event));
                    state.positions[at] = next;
                }
            });
        }
        Ok(())
    }

    /// Starts again from the beginning of a partition that was trimmed or truncated.
    async fn rewind(&self, index: PartitionId, position: Offset) -> Result<(), StepError> {
        for (index, start) in self.list_offsets(&[index], EARLIEST).await? {
            let start = start?;
            limited!(warn, partition = index, %position, %start, "{METADATA_TOPIC} no longer has the next offset; reading it from its start. Segments whose records are gone cannot be found");
            self.update(index, |state, at| (state.positions[at], state.ends[at]) = (start, None));
        }
        Ok(())
    }

    fn update(&self, index: PartitionId, change: impl FnOnce(&mut Replayed, usize)) {
        let metadata = &self.tiering.metadata;
        let at = index as usize;
        let mut state = metadata.state.write();
        if state.topic_id != self.topic_id || at >= state.positions.len() {
            return;
        }
        let was_loaded = state.has_loaded(at);
        change(&mut state, at);
        if !was_loaded && state.has_loaded(at) {
            self.tiering.next_round.notify_one();
            if state.is_loaded() {
                info!(partitions = state.catalog.partitions().count(), "loaded the metadata of remote segments");
            }
        }
        drop(state);
        metadata.advanced.notify_waiters();
    }
}

fn offsets_request(partitions: &[PartitionId], timestamp: i64) -> ListOffsetsRequest {
    let query = |index: &PartitionId| ListOffsetsPartition { partition_index: *index, timestamp, ..Default::default() };
    let topic =
        ListOffsetsTopic { name: METADATA_TOPIC.to_owned(), partitions: partitions.iter().map(query).collect() };
    ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }
}

/// Returns the events from `position` on, and the offset after them.
fn decode(records: &[u8], position: Offset) -> Result<(Vec<Event>, Offset), String> {
    let mut events = Vec::new();
    let mut next = position;
    let mut scratch = Vec::new();
    let text = |error: BatchError| error.to_string();
    for batch in batches(records) {
        let (header, bytes) = match batch {
            // The response's size limit cut off the last batch.
            Err(BatchError::Truncated { .. }) => break,
            batch => batch.map_err(text)?,
        };
        validate_crc(bytes).map_err(text)?;
        for record in RecordsIter::of(&header, bytes, &mut scratch, DEFAULT_DECOMPRESSED_LIMIT).map_err(text)? {
            let record = record.map_err(text)?;
            if let Some(value) = record.value.filter(|_| record.offset >= position && !header.is_control()) {
                events.push(Event::decode(value).map_err(|error| format!("offset {}: {error}", record.offset))?);
            }
        }
        next = next.max(header.next_offset());
    }
    Ok((events, next))
}
