//! Object keys: `PREFIXTOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID.SUFFIX`. A *stem* is a key without its suffix.

use bytes::Bytes;

use crate::error::{Invalid, damaged};
use logbus_model::{Offset, PartitionId, Uuid};
use logbus_tiering::{RemotePartition, RemoteSegment};
use logbus_wire::codec::{DecodeError, Reader};

/// The length of an ID in Kafka's base64.
const ID_LEN: usize = 22;

/// One of the three objects of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// The record batches.
    Log,
    /// All indexes, concatenated.
    Indexes,
    /// The description of the other two. It is written last and deleted first.
    Manifest,
}

impl ObjectKind {
    const fn suffix(self) -> &'static str {
        match self {
            ObjectKind::Log => ".log",
            ObjectKind::Indexes => ".indexes",
            ObjectKind::Manifest => ".rsm-manifest",
        }
    }

    /// Returns the key of this object of a segment.
    pub fn key(self, stem: &str) -> String {
        format!("{stem}{}", self.suffix())
    }

    /// Splits a key or URL into its stem and its kind. Returns `None` for any other suffix.
    pub fn split(key: &str) -> Option<(&str, ObjectKind)> {
        let kinds = [ObjectKind::Log, ObjectKind::Indexes, ObjectKind::Manifest];
        kinds.into_iter().find_map(|kind| Some((key.strip_suffix(kind.suffix())?, kind)))
    }
}

/// What an object's key says about its segment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    /// The partition. Its topic includes the end of a key prefix that does not end with a slash.
    pub partition: RemotePartition,
    /// The base offset.
    pub start: Offset,
    /// The ID of the attempt to copy the segment.
    pub id: Uuid,
}

impl SegmentName {
    /// Parses the last three components of a stem, which may be part of a URL.
    pub fn parse(stem: &str) -> Option<SegmentName> {
        let mut components = stem.rsplit('/');
        let (start, id) = split_id(components.next()?)?;
        let partition: PartitionId = components.next()?.parse().ok().filter(|index| *index >= 0)?;
        let (topic, topic_id) = split_id(components.next()?)?;
        let start = start.parse().ok().filter(|offset| start.len() == 20 && *offset >= 0)?;
        let partition = RemotePartition { topic: topic.into(), topic_id, partition };
        Some(SegmentName { partition, start: Offset(start), id })
    }
}

/// Returns whether `name` is that of a topic's directory, which is `TOPIC-ID`.
pub(crate) fn is_topic_directory(name: &str) -> bool {
    split_id(name).is_some()
}

/// Splits `TEXT-ID`. Both parts may contain dashes.
fn split_id(text: &str) -> Option<(&str, Uuid)> {
    let (head, id) = text.split_at_checked(text.len().checked_sub(ID_LEN)?)?;
    Some((head.strip_suffix('-')?, id.parse().ok()?))
}

/// Returns the directory of a partition's objects, without the prefix.
pub(crate) fn directory(partition: &RemotePartition) -> String {
    format!("{}-{}/{}", partition.topic, partition.topic_id, partition.partition)
}

/// Returns the stem of a segment's objects, without the prefix.
pub(crate) fn stem(partition: &RemotePartition, segment: &RemoteSegment) -> String {
    format!("{}/{:020}-{}", directory(partition), segment.start.0, segment.id)
}

/// The location that Aiven's plug-in can record in a segment's custom metadata (`custom.metadata.fields.include`).
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct CustomLocation {
    /// The `key.prefix` at the time of the copy, from the root of the bucket.
    pub(crate) prefix: Option<String>,
    /// The stem without that prefix.
    pub(crate) stem: Option<String>,
}

impl CustomLocation {
    /// Reads a segment's custom metadata. The location must be that of this segment, so that a wrong record cannot
    /// make the broker read or delete other objects.
    pub(crate) fn of(segment: &RemoteSegment) -> Result<CustomLocation, Invalid> {
        let Some(bytes) = segment.custom.as_ref().filter(|bytes| !bytes.is_empty()) else {
            return Ok(CustomLocation::default());
        };
        let Ok(Some(location)) = CustomLocation::decode(bytes.clone()) else {
            return damaged("the segment's custom metadata is not in the format of Aiven's plug-in");
        };
        let names_segment = |stem: &str| SegmentName::parse(stem).is_some_and(|name| name.id == segment.id);
        if let Some(stem) = location.stem.as_deref().filter(|stem| !names_segment(stem)) {
            return damaged(format!("the segment's custom metadata has the key {stem:?}, which is not this segment's"));
        }
        let mut texts = location.prefix.iter().chain(&location.stem);
        if let Some(text) = texts.find(|text| text.split('/').any(|component| component == "..")) {
            return damaged(format!("the segment's custom metadata has the invalid path {text:?}"));
        }
        Ok(location)
    }

    /// Decodes a section of tagged fields: 0 is the size of the objects, 1 the prefix and 2 the stem. Returns `None`
    /// if bytes are left over.
    fn decode(bytes: Bytes) -> Result<Option<CustomLocation>, DecodeError> {
        let mut reader = Reader::new(bytes);
        let mut location = CustomLocation::default();
        for _ in 0..reader.uvarint()? {
            let tag = reader.uvarint()?;
            let len = reader.uvarint()?;
            let mut field = reader.sub(len as usize)?;
            let slot = match tag {
                1 => &mut location.prefix,
                2 => &mut location.stem,
                _ => continue,
            };
            *slot = field.text_len(true, false)?.map(|len| field.text(len)).transpose()?;
        }
        Ok((reader.remaining() == 0).then_some(location))
    }
}
