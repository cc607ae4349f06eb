//! The share coordinator shard. Each operation changes the state at once and writes to the [`Journal`].

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;

use super::SharePartitionKey;
use super::partition::{Partition, SNAPSHOT, UNSET, UPDATE};
use crate::coordinator::{EncodedRecord, Journal, Machine, Millis, Now, Outcome, OutcomeOf, Replies, Reply, Token};
use crate::groups::GroupError;
use crate::metadata::MetadataImage;
use logbus_model::{ErrorCode, SHARE_STATE_TOPIC};
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::messages::{
    delete_share_group_state as delete, initialize_share_group_state as initialize, read_share_group_state as read,
    read_share_group_state_summary as summary, write_share_group_state as write,
};
use logbus_wire::records::share_group::{ShareSnapshotValue, ShareStateKey, ShareUpdateValue, StateBatch};
use logbus_wire::schema::Message;

/// Keeps a snapshot within the default `max.message.bytes`. A share partition has at most 10,000 records in flight.
pub(super) const MAX_STATE_BATCHES: usize = 40_000;
/// The encoded size of a state batch.
const STATE_BATCH_BYTES: usize = 20;
/// An upper bound for a record batch with one snapshot, apart from the group ID and the state batches.
const SNAPSHOT_OVERHEAD_BYTES: usize = 192;

/// Config of the share coordinator.
#[derive(Clone, Debug)]
pub struct ShareStateConfig {
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: u32,
    /// The topic's `max.message.bytes`.
    pub max_batch_bytes: usize,
}

impl Default for ShareStateConfig {
    fn default() -> ShareStateConfig {
        ShareStateConfig { updates_per_snapshot: 500, max_batch_bytes: 1_048_588 }
    }
}

/// The share partitions of one `__share_group_state` partition.
#[derive(Debug)]
pub struct Shard {
    config: Arc<ShareStateConfig>,
    image: Arc<MetadataImage>,
    pub(super) partitions: BTreeMap<SharePartitionKey, Partition>,
    journal: Journal<Shard>,
    /// The number of records in the log, counted from the last checkpoint.
    record_count: usize,
}

impl Shard {
    /// Replaces the metadata image.
    pub fn set_image(&mut self, image: Arc<MetadataImage>) {
        self.image = image;
    }

    /// Handles InitializeShareGroupState, which also resets a share partition that exists.
    ///
    /// # Errors
    /// FENCED_STATE_EPOCH, UNKNOWN_TOPIC_OR_PARTITION or INVALID_REQUEST.
    pub fn initialize(
        &mut self,
        key: &SharePartitionKey,
        request: &initialize::PartitionData,
        now: Now,
    ) -> Result<initialize::PartitionResult, GroupError> {
        check_not_negative("state epoch", request.state_epoch)?;
        check_topic(&self.image, key)?;
        check_snapshot_size(key, 0, self.config.max_batch_bytes)?;
        let previous = self.partitions.get(key).map(|partition| &partition.state);
        if previous.is_some_and(|state| state.state_epoch > request.state_epoch) {
            return Err(ErrorCode::FencedStateEpoch.into());
        }
        let state = ShareSnapshotValue {
            snapshot_epoch: previous.map_or(0, |state| state.snapshot_epoch.wrapping_add(1)),
            state_epoch: request.state_epoch,
            leader_epoch: 0,
            start_offset: request.start_offset,
            delivery_complete_count: if request.start_offset == i64::from(UNSET) { UNSET } else { 0 },
            create_timestamp: now.wall.get(),
            write_timestamp: now.wall.get(),
            state_batches: Vec::new(),
        };
        self.append(EncodedRecord::new(SNAPSHOT, &key.to_record(), &state));
        self.partitions.insert(key.clone(), Partition { state, updates: 0 });
        Ok(initialize::PartitionResult { partition: key.partition, ..Default::default() })
    }

    /// Handles ReadShareGroupState. A read in a new leader epoch fences the previous leader.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH, UNKNOWN_TOPIC_OR_PARTITION or INVALID_REQUEST.
    pub fn read(
        &mut self,
        key: &SharePartitionKey,
        request: &read::PartitionData,
        now: Now,
    ) -> Result<read::PartitionResult, GroupError> {
        let max_updates = self.config.updates_per_snapshot;
        let partition = self.partition_for_leader(key, request.leader_epoch, "Read")?;
        let state = &partition.state;
        let batches = state.state_batches.iter().map(|batch| read::StateBatch {
            first_offset: batch.first_offset,
            last_offset: batch.last_offset,
            delivery_state: batch.delivery_state,
            delivery_count: batch.delivery_count,
        });
        let result = read::PartitionResult {
            partition: key.partition,
            state_epoch: state.state_epoch,
            start_offset: state.start_offset,
            state_batches: batches.collect(),
            ..Default::default()
        };
        if request.leader_epoch > state.leader_epoch {
            let unchanged = partition.update_for(state.start_offset, state.delivery_complete_count, Vec::new());
            let update = ShareUpdateValue { leader_epoch: request.leader_epoch, ..unchanged };
            let record = partition.write(key, &update, max_updates, now.wall);
            self.append(record);
        }
        Ok(result)
    }

    /// Handles WriteShareGroupState.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, UNKNOWN_TOPIC_OR_PARTITION or INVALID_REQUEST.
    pub fn write(
        &mut self,
        key: &SharePartitionKey,
        request: &write::PartitionData,
        now: Now,
    ) -> Result<write::PartitionResult, GroupError> {
        check_not_negative("state epoch", request.state_epoch)?;
        let max_updates = self.config.updates_per_snapshot;
        let max_bytes = self.config.max_batch_bytes;
        let partition = self.partition_for_leader(key, request.leader_epoch, "Write")?;
        if partition.state.state_epoch > request.state_epoch {
            return Err(ErrorCode::FencedStateEpoch.into());
        }
        let batches = request.state_batches.iter().map(|batch| StateBatch {
            first_offset: batch.first_offset,
            last_offset: batch.last_offset,
            delivery_state: batch.delivery_state,
            delivery_count: batch.delivery_count,
        });
        let update = partition.update_for(request.start_offset, request.delivery_complete_count, batches.collect());
        let stored = &partition.state.state_batches;
        let kept = stored.len() - stored.partition_point(|batch| batch.last_offset < update.start_offset);
        // A new batch can split a stored one in two.
        check_snapshot_size(key, kept + 2 * update.state_batches.len(), max_bytes)?;
        let record = partition.write(key, &update, max_updates, now.wall);
        self.append(record);
        Ok(write::PartitionResult { partition: key.partition, ..Default::default() })
    }

    /// Handles ReadShareGroupStateSummary. A share partition that is not initialized has the start offset -1.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION or INVALID_REQUEST.
    pub fn summarize(&self, key: &SharePartitionKey) -> Result<summary::PartitionResult, GroupError> {
        check_topic(&self.image, key)?;
        let unset =
            summary::PartitionResult { partition: key.partition, start_offset: UNSET.into(), ..Default::default() };
        let Some(Partition { state, .. }) = self.partitions.get(key) else { return Ok(unset) };
        Ok(summary::PartitionResult {
            state_epoch: state.state_epoch,
            leader_epoch: state.leader_epoch,
            start_offset: state.start_offset,
            delivery_complete_count: state.delivery_complete_count,
            ..unset
        })
    }

    /// Handles DeleteShareGroupState. It succeeds for a share partition that is not initialized.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION or INVALID_REQUEST.
    pub fn delete(&mut self, key: &SharePartitionKey) -> Result<delete::PartitionResult, GroupError> {
        check_topic(&self.image, key)?;
        self.remove(key);
        Ok(delete::PartitionResult { partition: key.partition, ..Default::default() })
    }

    /// Deletes the share partitions of topics that are not in the image. The image must have caught up with the cluster.
    pub fn remove_deleted_topics(&mut self) {
        let deleted = self.partitions.keys().filter(|key| self.image.topic_by_id(key.topic_id).is_none());
        for key in deleted.cloned().collect::<Vec<_>>() {
            self.remove(&key);
        }
    }

    /// Writes a snapshot of every share partition, if that makes the log at least half as long. Returns whether it did.
    /// Once the snapshots are committed, all earlier records can be deleted.
    pub fn checkpoint(&mut self, now: Now) -> bool {
        if self.record_count == 0 || self.record_count < 2 * self.partitions.len() {
            return false;
        }
        let snapshots = self.partitions.iter_mut().map(|(key, partition)| partition.snapshot(key, now.wall));
        self.journal.records.extend(snapshots);
        self.record_count = self.partitions.len();
        true
    }

    fn partition_for_leader(
        &mut self,
        key: &SharePartitionKey,
        leader_epoch: i32,
        operation: &str,
    ) -> Result<&mut Partition, GroupError> {
        check_not_negative("leader epoch", leader_epoch)?;
        check_topic(&self.image, key)?;
        let partition = self.partitions.get_mut(key).ok_or_else(|| {
            GroupError::invalid_request(format!("{operation} operation on uninitialized share partition not allowed."))
        })?;
        if partition.state.leader_epoch > leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch.into());
        }
        Ok(partition)
    }

    fn remove(&mut self, key: &SharePartitionKey) {
        if self.partitions.remove(key).is_some() {
            self.append(EncodedRecord::tombstone(SNAPSHOT, &key.to_record()));
        }
    }

    fn append(&mut self, record: EncodedRecord) {
        self.journal.records.push(record);
        self.record_count += 1;
    }
}

/// Checks that a snapshot with this many state batches could be written.
fn check_snapshot_size(key: &SharePartitionKey, batches: usize, max_bytes: usize) -> Result<(), GroupError> {
    if batches > MAX_STATE_BATCHES {
        return Err(GroupError::invalid_request("The share partition has too many state batches."));
    }
    if SNAPSHOT_OVERHEAD_BYTES + key.group.len() + batches * STATE_BATCH_BYTES > max_bytes {
        let message = format!("The state exceeds max.message.bytes of {SHARE_STATE_TOPIC} ({max_bytes}).");
        return Err(GroupError::new(ErrorCode::MessageTooLarge, message));
    }
    Ok(())
}

fn check_not_negative(name: &str, value: i32) -> Result<(), GroupError> {
    if value < 0 {
        return Err(GroupError::invalid_request(format!("The {name} cannot be a negative number.")));
    }
    Ok(())
}

fn check_topic(image: &MetadataImage, key: &SharePartitionKey) -> Result<(), GroupError> {
    check_not_negative("partition id", key.partition)?;
    let partition = image.topic_by_id(key.topic_id).and_then(|topic| topic.partition(key.partition));
    partition.map(drop).ok_or_else(|| ErrorCode::UnknownTopicOrPartition.into())
}

fn decode<V: Message>(value: &[u8]) -> Result<V, DecodeError> {
    let mut input = Reader::new(Bytes::copy_from_slice(value));
    let version = input.i16()?;
    V::read(&mut input, version)
}

/// The shard has only journal records, and neither commands nor timers.
impl Machine for Shard {
    type Config = ShareStateConfig;
    type Command = Infallible;
    type Answer = Infallible;
    type Record = Infallible;

    fn new(config: Arc<ShareStateConfig>) -> Shard {
        Shard {
            config,
            image: Arc::default(),
            partitions: BTreeMap::new(),
            journal: Journal::default(),
            record_count: 0,
        }
    }

    fn configure(&mut self, config: Arc<ShareStateConfig>) {
        self.config = config;
    }

    fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<bool, DecodeError> {
        let mut key = Reader::new(Bytes::copy_from_slice(key));
        let key_type @ (SNAPSHOT | UPDATE) = key.i16()? else { return Ok(false) };
        let ShareStateKey { group_id, topic_id, partition } = ShareStateKey::read(&mut key, 0)?;
        let key = SharePartitionKey { group: group_id.into(), topic_id, partition };
        self.record_count += 1;
        match (key_type, value) {
            (SNAPSHOT, Some(value)) => {
                drop(self.partitions.insert(key, Partition { state: decode(value)?, updates: 0 }))
            }
            (SNAPSHOT, None) => drop(self.partitions.remove(&key)),
            (_, value) => {
                // If the snapshot of an update was pruned, a later snapshot or tombstone replaces the update too.
                if let (Some(partition), Some(value)) = (self.partitions.get_mut(&key), value) {
                    partition.apply(&decode(value)?);
                }
            }
        }
        Ok(true)
    }

    fn take_journal(&mut self) -> Journal<Shard> {
        std::mem::take(&mut self.journal)
    }

    fn apply(&mut self, record: Infallible, _now: Now) -> Replies<Infallible> {
        match record {}
    }

    fn loaded(&mut self, _now: Now) -> OutcomeOf<Shard> {
        Outcome::default()
    }

    fn can_come_again(command: &Infallible) -> bool {
        match *command {}
    }

    fn handle(&mut self, _to: Token, command: Infallible, _now: Now) -> OutcomeOf<Shard> {
        match command {}
    }

    fn next_deadline(&self) -> Option<Millis> {
        None
    }

    fn tick(&mut self, _now: Now) -> Vec<OutcomeOf<Shard>> {
        Vec::new()
    }

    fn write_failed(&mut self, _: Vec<Infallible>, _: Replies<Infallible>, _: ErrorCode, _: Now) -> OutcomeOf<Shard> {
        Outcome::default()
    }

    fn unload(self) -> Vec<Reply<Infallible>> {
        Vec::new()
    }
}
