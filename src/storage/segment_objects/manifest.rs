//! The `.rsm-manifest` object: JSON that describes a segment's `.log` and `.indexes` objects.
//!
//! Aiven's plug-in rejects a manifest with an unknown field, so [`render`] must never add one.

use std::ops::Range;

use serde_json::{Map, Value, json};

use crate::chunks::Chunks;
use crate::error::{Invalid, damaged, unsupported};
use crate::indexes::{CHECKSUM_BYTES, IndexKind, IndexRanges, MAX_INDEX_BYTES};
use crate::keys::SegmentName;
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs, TopicName, Uuid};
use logbus_tiering::{RemotePartition, RemoteSegment};

/// The largest manifest that is read. Only the list of compressed chunks and the leader epochs make one long.
pub(crate) const MAX_MANIFEST_BYTES: u64 = 4 << 20;
/// The largest size or position in a manifest, which stores them as Java's `int`.
pub(crate) const MAX_SIZE: u64 = i32::MAX as u64;
/// The chunk size in our manifests. The object is not divided; Aiven's plug-in reads and caches in this unit.
const CHUNK_BYTES: u64 = 4 << 20;

const FIELDS: [&str; 6] =
    ["version", "chunkIndex", "segmentIndexes", "compression", "encryption", "remoteLogSegmentMetadata"];

/// A validated manifest.
#[derive(Debug)]
pub(crate) struct Manifest {
    /// The size of the original `.log` file.
    pub(crate) size: u64,
    /// The chunks, if the object is compressed.
    pub(crate) chunks: Option<Chunks>,
    /// The range of each [`IndexKind`] in the `.indexes` object. Indexes are never compressed.
    pub(crate) indexes: [Range<u64>; 5],
    pub(crate) description: Option<Description>,
}

/// A manifest's copy of its segment's metadata (`remoteLogSegmentMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The partition, the base offset and the ID.
    pub name: SegmentName,
    /// The base offset of the next segment. The manifest stores one less.
    pub end: Offset,
    /// The largest timestamp of the records.
    pub max_timestamp: TimestampMs,
    /// The broker that copied the segment.
    pub broker: BrokerId,
    /// The leader epochs with their first offsets, in ascending order.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

/// Returns the manifest of an uncompressed segment.
pub(crate) fn render(partition: &RemotePartition, segment: &RemoteSegment, indexes: IndexRanges) -> String {
    let mut ranges = Map::new();
    for (kind, range) in IndexKind::ALL.into_iter().zip(indexes) {
        let range = range.map(|range| json!({"position": range.start, "size": range.len()}));
        ranges.insert(kind.field().to_owned(), range.into());
    }
    let epochs: Map<String, Value> =
        segment.epochs.iter().map(|(epoch, offset)| (epoch.0.to_string(), offset.0.into())).collect();
    let last_chunk = segment.size - segment.size.saturating_sub(1) / CHUNK_BYTES * CHUNK_BYTES;
    json!({
        "version": "1",
        "chunkIndex": {
            "type": "fixed",
            "originalChunkSize": CHUNK_BYTES,
            "originalFileSize": segment.size,
            "transformedChunkSize": CHUNK_BYTES,
            "finalTransformedChunkSize": last_chunk,
        },
        "segmentIndexes": ranges,
        "compression": false,
        "remoteLogSegmentMetadata": {
            "remoteLogSegmentId": {
                "topicIdPartition": {
                    "topicId": partition.topic_id.to_string(),
                    "topicPartition": {"topic": &*partition.topic, "partition": partition.partition},
                },
                "id": segment.id.to_string(),
            },
            "startOffset": segment.start.0,
            "endOffset": segment.end.0.saturating_sub(1),
            "maxTimestampMs": segment.max_timestamp.0,
            "brokerId": segment.broker.0,
            "eventTimestampMs": segment.changed.0,
            "segmentLeaderEpochs": epochs,
            "txnIdxEmpty": !segment.has_txn_index,
        },
    })
    .to_string()
}

/// Parses the object as JSON.
pub(crate) fn parse_json(bytes: &[u8]) -> Result<Value, Invalid> {
    // The magic number of Iceberg's Puffin files.
    if bytes.starts_with(b"PFA1") {
        return unsupported("the segment is stored in an Iceberg table (segment.format=iceberg)");
    }
    serde_json::from_slice(bytes).or_else(|error| damaged(format!("it is not valid JSON: {error}")))
}

impl Manifest {
    /// Validates every size and position.
    pub(crate) fn from_json(json: &Value) -> Result<Manifest, Invalid> {
        match json["version"].as_str() {
            Some("1") => {}
            Some(other) => return unsupported(format!("it has version {other:?}, and logbus reads version 1")),
            None => return damaged("it has no version"),
        }
        if !json["encryption"].is_null() {
            return unsupported("the segment is encrypted (encryption.enabled), and logbus cannot decrypt segments");
        }
        // An unknown field could describe a transformation of the bytes.
        if let Some(name) = json.as_object().into_iter().flat_map(Map::keys).find(|name| !FIELDS.contains(&&***name)) {
            return unsupported(format!("it has the unknown field {name:?}"));
        }
        let Some(compression) = json["compression"].as_bool() else {
            return damaged("compression is not true or false");
        };
        let (size, chunks) = parse_chunk_index(&json["chunkIndex"], compression)?;
        let metadata = &json["remoteLogSegmentMetadata"];
        let description = parse_description(metadata);
        if description.is_none() && !metadata.is_null() {
            return damaged("remoteLogSegmentMetadata is incomplete or invalid");
        }
        Ok(Manifest { size, chunks, indexes: parse_indexes(&json["segmentIndexes"])?, description })
    }

    pub(crate) fn index(&self, kind: IndexKind) -> Range<u64> {
        self.indexes[kind as usize].clone()
    }

    /// Returns the size of the checksum before an index, which is 0 if it has none.
    pub(crate) fn checksum_size(&self, kind: IndexKind) -> u64 {
        gap_before(&self.indexes, kind)
    }

    /// Checks that the manifest belongs to the segment with this name. Topic names are not compared, because a name
    /// that is parsed from a key may include a prefix.
    pub(crate) fn check_name(&self, name: &SegmentName) -> Result<(), Invalid> {
        let identity = |name: &SegmentName| (name.partition.key(), name.start, name.id);
        match self.description.as_ref().map(|description| &description.name) {
            Some(own) if identity(own) != identity(name) => damaged(format!(
                "it describes another segment: {} at offset {} of {} (topic ID {})",
                own.id, own.start.0, own.partition, own.partition.topic_id
            )),
            _ => Ok(()),
        }
    }

    /// Checks that the manifest agrees with the segment's records in `__remote_log_metadata`.
    pub(crate) fn check_segment(&self, partition: &RemotePartition, segment: &RemoteSegment) -> Result<(), Invalid> {
        self.check_name(&SegmentName { partition: partition.clone(), start: segment.start, id: segment.id })?;
        if self.size != segment.size {
            return damaged(format!("it describes {} bytes, but the segment has {}", self.size, segment.size));
        }
        if let Some(own) = self.description.as_ref().filter(|own| own.end != segment.end) {
            let own = own.end.0;
            let recorded = segment.end.0;
            return damaged(format!("it ends before offset {own}, but the segment ends before {recorded}"));
        }
        if !segment.has_txn_index && !self.index(IndexKind::Transaction).is_empty() {
            return damaged("it has a transaction index, but the segment's metadata has none");
        }
        Ok(())
    }
}

fn size_field(object: &Value, object_name: &str, name: &str) -> Result<u64, Invalid> {
    match object[name].as_u64() {
        Some(size) if size <= MAX_SIZE => Ok(size),
        _ => damaged(format!("{object_name}.{name} is not a number from 0 to {MAX_SIZE}")),
    }
}

/// Returns the size of the original file, and its chunks if they are compressed.
fn parse_chunk_index(index: &Value, compression: bool) -> Result<(u64, Option<Chunks>), Invalid> {
    let field = |name| size_field(index, "chunkIndex", name);
    let chunk_size = field("originalChunkSize")?;
    let size = field("originalFileSize")?;
    if chunk_size == 0 {
        return damaged("chunkIndex.originalChunkSize is 0");
    }
    match (index["type"].as_str(), compression) {
        (Some("fixed"), false) => {
            let last_chunk = size - size.saturating_sub(1) / chunk_size * chunk_size;
            if (field("transformedChunkSize")?, field("finalTransformedChunkSize")?) != (chunk_size, last_chunk) {
                return damaged("the chunks are not compressed, but their sizes differ from the original sizes");
            }
            Ok((size, None))
        }
        (Some("variable"), true) => {
            let encoded = index["transformedChunks"].as_str().unwrap_or_default();
            Ok((size, Some(Chunks::parse(chunk_size, size, encoded)?)))
        }
        (Some(kind @ ("fixed" | "variable")), _) => {
            damaged(format!("the chunk index is {kind}, but compression is {compression}"))
        }
        (Some(other), _) => unsupported(format!("it has a chunk index of the unknown type {other:?}")),
        (None, _) => damaged("chunkIndex has no type"),
    }
}

fn parse_indexes(all: &Value) -> Result<[Range<u64>; 5], Invalid> {
    let mut ranges: [Range<u64>; 5] = Default::default();
    for kind in IndexKind::ALL {
        if kind == IndexKind::Transaction && all.get(kind.field()).is_some_and(Value::is_null) {
            continue;
        }
        let name = format!("segmentIndexes.{}", kind.field());
        let field = |field| size_field(&all[kind.field()], &name, field);
        let position = field("position")?;
        let size = field("size")?;
        if size > MAX_INDEX_BYTES {
            return unsupported(format!("its {kind} has {size} bytes; the limit is {MAX_INDEX_BYTES}"));
        }
        let range = position..position + size;
        if ranges.iter().any(|other| other.start.max(range.start) < other.end.min(range.end)) {
            return damaged(format!("{name} overlaps another index"));
        }
        ranges[kind as usize] = range;
    }
    match IndexKind::ALL.into_iter().find(|kind| !matches!(gap_before(&ranges, *kind), 0 | CHECKSUM_BYTES)) {
        Some(kind) => damaged(format!("segmentIndexes.{} does not follow the previous index", kind.field())),
        None => Ok(ranges),
    }
}

/// Returns the number of bytes between an index and the previous one. An empty index has no gap.
fn gap_before(ranges: &[Range<u64>; 5], kind: IndexKind) -> u64 {
    let start = ranges[kind as usize].start;
    start - ranges.iter().map(|range| range.end).filter(|end| *end <= start).max().unwrap_or(0)
}

fn parse_description(json: &Value) -> Option<Description> {
    let uuid = |value: &Value| value.as_str()?.parse::<Uuid>().ok();
    let int = |value: &Value| i32::try_from(value.as_i64()?).ok();
    let id = &json["remoteLogSegmentId"];
    let topic_partition = &id["topicIdPartition"]["topicPartition"];
    let partition = RemotePartition {
        topic: topic_partition["topic"].as_str().filter(|topic| TopicName::new(topic).is_ok())?.into(),
        topic_id: uuid(&id["topicIdPartition"]["topicId"])?,
        partition: int(&topic_partition["partition"])?,
    };
    let start = json["startOffset"].as_i64()?;
    let end = json["endOffset"].as_i64()?.checked_add(1)?;
    let mut epochs = Vec::new();
    for (epoch, offset) in json["segmentLeaderEpochs"].as_object()? {
        epochs.push((LeaderEpoch(epoch.parse().ok()?), Offset(offset.as_i64()?)));
    }
    (0..=end).contains(&start).then_some(Description {
        name: SegmentName { partition, start: Offset(start), id: uuid(&id["id"])? },
        end: Offset(end),
        max_timestamp: TimestampMs(json["maxTimestampMs"].as_i64()?),
        broker: BrokerId(int(&json["brokerId"])?),
        epochs,
    })
}
