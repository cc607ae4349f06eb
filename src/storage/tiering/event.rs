//! The records of `__remote_log_metadata`.

use bytes::Bytes;

use crate::segment::{RemotePartition, RemoteSegment, SegmentState};
use logbus_model::{BrokerId, LeaderEpoch, Offset, PartitionId, SortRows as _, TimestampMs, Uuid, partition_for_key};
use logbus_wire::codec::{DecodeError, Put as _, Reader, Writer};
use logbus_wire::records::remote_log::{
    RemoteLogSegmentIdEntry, RemoteLogSegmentMetadataRecord, RemoteLogSegmentMetadataUpdateRecord,
    RemotePartitionDeleteMetadataRecord, SegmentLeaderEpochEntry, TopicIdPartitionEntry,
};
use logbus_wire::schema::Message;

/// The topic that stores the metadata of remote segments.
pub const METADATA_TOPIC: &str = "__remote_log_metadata";

const FRAME_VERSION: u32 = 1;
const SEGMENT: u32 = 0;
const UPDATE: u32 = 1;
const PARTITION_DELETE: u32 = 2;
/// `RemotePartitionDeleteState.DELETE_PARTITION_FINISHED`.
const PARTITION_DELETE_FINISHED: i8 = 2;

/// A change to the remote segments of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A copy started.
    Added {
        /// The partition.
        partition: RemotePartition,
        /// The segment.
        segment: RemoteSegment,
    },
    /// A segment changed its state.
    Updated {
        /// The partition.
        partition: RemotePartition,
        /// The segment's ID.
        id: Uuid,
        /// The new state.
        state: SegmentState,
        /// What the storage plug-in attached to the segment.
        custom: Option<Bytes>,
        /// The broker that made the change.
        broker: BrokerId,
        /// When it did.
        time: TimestampMs,
    },
    /// A step in the deletion of a whole partition. Kafka defines this record, but neither it nor logbus writes one.
    PartitionDeleted {
        /// The partition.
        partition: RemotePartition,
        /// Whether all objects are deleted.
        is_finished: bool,
    },
}

/// The reason why a record is not an [`Event`].
#[derive(Debug, thiserror::Error)]
pub enum EventError {
    /// It is truncated or malformed.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// A newer broker wrote it.
    #[error("unknown record type {kind}, version {version}, frame version {frame}")]
    Unknown {
        /// The frame version.
        frame: u32,
        /// The record type.
        kind: u32,
        /// The record version.
        version: u32,
    },
    /// A field has an impossible value.
    #[error("invalid {0}")]
    Invalid(&'static str),
}

impl Event {
    /// Creates the event that moves a segment to `state`.
    pub fn update(
        partition: &RemotePartition,
        segment: &RemoteSegment,
        state: SegmentState,
        broker: BrokerId,
        time: TimestampMs,
    ) -> Event {
        let partition = partition.clone();
        let custom = segment.custom.clone();
        Event::Updated { partition, id: segment.id, state, custom, broker, time }
    }

    /// Returns the partition that the event is about.
    pub const fn partition(&self) -> &RemotePartition {
        match self {
            Event::Added { partition, .. }
            | Event::Updated { partition, .. }
            | Event::PartitionDeleted { partition, .. } => partition,
        }
    }

    /// Encodes the value of the record. Its key is null.
    pub fn encode(&self) -> Bytes {
        let topic_id_partition = {
            let RemotePartition { topic, topic_id, partition } = self.partition();
            TopicIdPartitionEntry { name: topic.to_string(), id: *topic_id, partition: *partition }
        };
        match self {
            Event::Added { segment, .. } => {
                let entry = |&(epoch, offset): &(LeaderEpoch, Offset)| SegmentLeaderEpochEntry {
                    leader_epoch: epoch.get(),
                    offset: offset.get(),
                };
                let record = RemoteLogSegmentMetadataRecord {
                    remote_log_segment_id: RemoteLogSegmentIdEntry { topic_id_partition, id: segment.id },
                    start_offset: segment.start.get(),
                    end_offset: segment.end.get() - 1,
                    broker_id: segment.broker.get(),
                    max_timestamp_ms: segment.max_timestamp.get(),
                    event_timestamp_ms: segment.changed.get(),
                    segment_leader_epochs: segment.epochs.iter().map(entry).collect(),
                    segment_size_in_bytes: i32::try_from(segment.size).unwrap_or(i32::MAX),
                    custom_metadata: segment.custom.clone(),
                    remote_log_segment_state: segment.state as i8,
                    txn_index_empty: !segment.has_txn_index,
                };
                framed(SEGMENT, &record)
            }
            Event::Updated { id, state, custom, broker, time, .. } => {
                let record = RemoteLogSegmentMetadataUpdateRecord {
                    remote_log_segment_id: RemoteLogSegmentIdEntry { topic_id_partition, id: *id },
                    broker_id: broker.get(),
                    event_timestamp_ms: time.get(),
                    custom_metadata: custom.clone(),
                    remote_log_segment_state: *state as i8,
                };
                framed(UPDATE, &record)
            }
            Event::PartitionDeleted { is_finished, .. } => {
                let record = RemotePartitionDeleteMetadataRecord {
                    topic_id_partition,
                    remote_partition_delete_state: if *is_finished { PARTITION_DELETE_FINISHED } else { 0 },
                    ..Default::default()
                };
                framed(PARTITION_DELETE, &record)
            }
        }
    }

    /// Decodes the value of a record.
    ///
    /// # Errors
    /// [`EventError`]. The reader must not skip such a record, because it may be the only trace of a segment.
    pub fn decode(value: &[u8]) -> Result<Event, EventError> {
        let mut input = Reader::new(Bytes::copy_from_slice(value));
        match (input.uvarint()?, input.uvarint()?, input.uvarint()?) {
            (FRAME_VERSION, SEGMENT, 0) => added(RemoteLogSegmentMetadataRecord::read(&mut input, 0)?),
            (FRAME_VERSION, UPDATE, 0) => {
                let record = RemoteLogSegmentMetadataUpdateRecord::read(&mut input, 0)?;
                Ok(Event::Updated {
                    partition: partition_of(&record.remote_log_segment_id.topic_id_partition),
                    id: record.remote_log_segment_id.id,
                    state: state_of(record.remote_log_segment_state)?,
                    custom: record.custom_metadata,
                    broker: BrokerId(record.broker_id),
                    time: TimestampMs(record.event_timestamp_ms),
                })
            }
            (FRAME_VERSION, PARTITION_DELETE, 0) => {
                let record = RemotePartitionDeleteMetadataRecord::read(&mut input, 0)?;
                let is_finished = record.remote_partition_delete_state == PARTITION_DELETE_FINISHED;
                Ok(Event::PartitionDeleted { partition: partition_of(&record.topic_id_partition), is_finished })
            }
            (frame, kind, version) => Err(EventError::Unknown { frame, kind, version }),
        }
    }
}

/// Returns the partition of [`METADATA_TOPIC`] that has a partition's events (`RemoteLogMetadataTopicPartitioner`).
pub fn metadata_partition((topic_id, partition): (Uuid, PartitionId), partitions: i32) -> PartitionId {
    // Java's `Objects.hash` of the low half, the high half and the index.
    let long_hash = |half: u64| (half ^ (half >> 32)) as i32;
    let parts = [long_hash(topic_id.0 as u64), long_hash((topic_id.0 >> 64) as u64), partition];
    let hash = parts.into_iter().fold(1i32, |hash, part| hash.wrapping_mul(31).wrapping_add(part));
    partition_for_key(&hash.to_be_bytes(), partitions)
}

fn framed(kind: u32, record: &impl Message) -> Bytes {
    let mut out = Writer::new();
    [FRAME_VERSION, kind, 0].into_iter().for_each(|number| out.put_uvarint(number));
    record.write(&mut out, 0);
    out.into()
}

fn added(record: RemoteLogSegmentMetadataRecord) -> Result<Event, EventError> {
    let end = record.end_offset.checked_add(1).filter(|end| (0..*end).contains(&record.start_offset));
    let mut epochs: Vec<_> = record
        .segment_leader_epochs
        .iter()
        .map(|entry| (LeaderEpoch(entry.leader_epoch), Offset(entry.offset)))
        .collect();
    epochs.sort_rows();
    let segment = RemoteSegment {
        id: record.remote_log_segment_id.id,
        start: Offset(record.start_offset),
        end: Offset(end.ok_or(EventError::Invalid("offset range"))?),
        max_timestamp: TimestampMs(record.max_timestamp_ms),
        size: u64::try_from(record.segment_size_in_bytes).map_err(|_| EventError::Invalid("segment size"))?,
        epochs: epochs.into(),
        has_txn_index: !record.txn_index_empty,
        custom: record.custom_metadata,
        state: state_of(record.remote_log_segment_state)?,
        broker: BrokerId(record.broker_id),
        changed: TimestampMs(record.event_timestamp_ms),
    };
    Ok(Event::Added { partition: partition_of(&record.remote_log_segment_id.topic_id_partition), segment })
}

fn partition_of(entry: &TopicIdPartitionEntry) -> RemotePartition {
    RemotePartition { topic: entry.name.as_str().into(), topic_id: entry.id, partition: entry.partition }
}

const fn state_of(code: i8) -> Result<SegmentState, EventError> {
    match code {
        0 => Ok(SegmentState::CopyStarted),
        1 => Ok(SegmentState::CopyFinished),
        2 => Ok(SegmentState::DeleteStarted),
        3 => Ok(SegmentState::DeleteFinished),
        _ => Err(EventError::Invalid("segment state")),
    }
}
