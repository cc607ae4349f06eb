//! The subscriptions and assignments that classic consumers exchange. Members can send arbitrary bytes, so parsing
//! returns `None` for malformed ones.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::command::Protocol;
use crate::metadata::MetadataImage;
use logbus_model::{CollectRows as _, PartitionId, Uuid};
use logbus_wire::codec::Reader;
use logbus_wire::records::consumer_assignment::{ConsumerProtocolAssignment, TopicPartition};
use logbus_wire::records::consumer_protocol::ConsumerProtocolSubscription;
use logbus_wire::schema::Message;

/// Protocol type whose member metadata is a consumer subscription.
pub(super) const CONSUMER: &str = "consumer";

/// The highest known version. Later versions only append fields.
const MAX_VERSION: i16 = 3;

fn read<M: Message>(bytes: &Bytes, max_version: i16) -> Option<M> {
    let mut input = Reader::new(bytes.clone());
    let version = input.i16().ok().filter(|version| *version >= 0)?;
    M::read(&mut input, version.min(max_version)).ok()
}

/// Returns the topics in a member's metadata. Every version starts like version 0, so only that is parsed.
pub(super) fn topics(metadata: &Bytes) -> Option<BTreeSet<String>> {
    read(metadata, 0).map(|subscription: ConsumerProtocolSubscription| subscription.topics.into_iter().to_set())
}

pub(super) fn parse(metadata: &Bytes) -> Option<ConsumerProtocolSubscription> {
    read(metadata, MAX_VERSION)
}

/// Parses an assignment. A member that has none yet has empty bytes.
pub(super) fn parse_assignment(assignment: &Bytes) -> Option<ConsumerProtocolAssignment> {
    if assignment.is_empty() { Some(ConsumerProtocolAssignment::default()) } else { read(assignment, MAX_VERSION) }
}

/// Returns the partitions that a member reports as its own, without those of unknown topics.
pub(super) fn owned_partitions(
    subscription: &ConsumerProtocolSubscription,
    image: &MetadataImage,
) -> impl Iterator<Item = (Uuid, PartitionId)> {
    subscription.owned_partitions.iter().flat_map(|topic| with_id(&topic.topic, &topic.partitions, image))
}

/// Returns the partitions of an assignment, without those of unknown topics.
pub(super) fn assigned_partitions(
    assignment: &ConsumerProtocolAssignment,
    image: &MetadataImage,
) -> impl Iterator<Item = (Uuid, PartitionId)> {
    assignment.assigned_partitions.iter().flat_map(|topic| with_id(&topic.topic, &topic.partitions, image))
}

fn with_id<'a>(
    topic: &str,
    partitions: &'a [PartitionId],
    image: &MetadataImage,
) -> impl Iterator<Item = (Uuid, PartitionId)> + use<'a> {
    image.topic_id(topic).into_iter().flat_map(move |id| partitions.iter().map(move |index| (id, *index)))
}

/// Encodes an assignment in the version of the member's subscription.
pub(super) fn encode_assignment(
    topics: Vec<(Uuid, Vec<PartitionId>)>,
    protocol: &Protocol,
    image: &MetadataImage,
) -> Bytes {
    let version = Reader::new(protocol.metadata.clone()).i16().unwrap_or(0).clamp(0, MAX_VERSION);
    let named =
        |(id, partitions)| Some(TopicPartition { topic: image.topic_by_id(id)?.name.as_str().to_owned(), partitions });
    let assigned_partitions = topics.into_iter().filter_map(named).collect();
    let mut out = version.to_be_bytes().to_vec();
    ConsumerProtocolAssignment { assigned_partitions, user_data: None }.write(&mut out, version);
    out.into()
}
