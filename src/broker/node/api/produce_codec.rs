//! A hand-written codec for Produce. With one record per request, building the schema's structs would cost more than
//! the append. The tests compare both directions with the schema in every version.

use bytes::Bytes;
use smallvec::SmallVec;

use super::response::Response;
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::{DecodeError, Put as _, Reader};
use logbus_wire::messages::produce::{NodeEndpoint, PartitionProduceResponse, ProduceRequest, ProduceResponse};
use logbus_wire::schema::{Message as _, Wire as _};

/// A Produce request that shares its frame's bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProduceView {
    /// The transactional id, if there is one.
    transactional_id: Option<Bytes>,
    /// `acks` as sent.
    pub acks: i16,
    /// How long the client waits for replication, in milliseconds.
    pub timeout_ms: i32,
    /// The topics, in order.
    pub topics: SmallVec<TopicView, 2>,
    /// The partitions of all topics, in order.
    pub partitions: SmallVec<PartitionView, 4>,
    /// The size of the whole request in bytes.
    pub size: usize,
}

/// A topic in a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicView {
    name: Bytes,
    /// The topic id, in versions that have one.
    pub id: Uuid,
    /// The number of its partitions in the request.
    pub partitions: usize,
    /// The error of all its partitions, if the write was not authorized.
    pub denied: Option<ErrorCode>,
}

impl TopicView {
    /// Returns the topic name, which is empty in versions that use ids.
    pub fn name(&self) -> &str {
        // Validated as UTF-8 during decoding.
        std::str::from_utf8(&self.name).unwrap_or_default()
    }

    /// Copies the name out of the request's frame, so that the connection can reuse its receive buffer.
    pub(super) fn release_frame(&mut self) {
        self.name = Bytes::copy_from_slice(&self.name);
    }
}

/// A partition in a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionView {
    /// The partition index.
    pub index: i32,
    /// The records, shared with the frame; empty when null.
    pub records: Bytes,
}

impl ProduceView {
    /// Returns the transactional id, if there is one.
    pub fn transactional_id(&self) -> Option<&str> {
        // Validated as UTF-8 during decoding.
        self.transactional_id.as_deref().map(|id| std::str::from_utf8(id).unwrap_or_default())
    }

    /// Decodes a request in a supported version.
    ///
    /// # Errors
    /// Returns an error if the request is malformed.
    pub fn read(input: &mut Reader, version: i16) -> Result<ProduceView, DecodeError> {
        let flexible = ProduceRequest::is_flexible(version);
        let transactional_id = input.text_len(flexible, false)?.map(|len| text(input, len)).transpose()?;
        let acks = input.i16()?;
        let timeout_ms = input.i32()?;
        let mut view = ProduceView { transactional_id, acks, timeout_ms, ..Default::default() };
        for _ in 0..not_null(input, flexible)? {
            let mut topic = TopicView::default();
            if version >= 13 {
                topic.id = input.uuid()?;
            } else {
                let at = input.position();
                let len = input.text_len(flexible, false)?.ok_or(DecodeError::Length { len: -1, left: 0, at })?;
                topic.name = text(input, len)?;
            }
            topic.partitions = not_null(input, flexible)?;
            for _ in 0..topic.partitions {
                // Charge the decoder's memory budget, so that a hostile count cannot exhaust memory.
                input.charge(size_of::<PartitionView>())?;
                let index = input.i32()?;
                let records = input.text_len(flexible, true)?.map(|len| input.bytes(len)).transpose()?;
                view.partitions.push(PartitionView { index, records: records.unwrap_or_default() });
                if flexible {
                    input.skip_tags()?;
                }
            }
            if flexible {
                input.skip_tags()?;
            }
            input.charge(size_of::<TopicView>())?;
            view.topics.push(topic);
        }
        if flexible {
            input.skip_tags()?;
        }
        view.size = input.position();
        Ok(view)
    }
}

fn not_null(input: &mut Reader, flexible: bool) -> Result<usize, DecodeError> {
    let at = input.position();
    input.array_len(flexible)?.ok_or(DecodeError::Length { len: -1, left: 0, at })
}

fn text(input: &mut Reader, len: usize) -> Result<Bytes, DecodeError> {
    let at = input.position();
    let raw = input.bytes(len)?;
    std::str::from_utf8(&raw).map_err(|_| DecodeError::Utf8 { at })?;
    Ok(raw)
}

/// The result for one partition.
#[derive(Clone, Debug)]
pub(crate) enum PartitionResult {
    /// The batch was appended.
    Accepted {
        /// The partition index.
        index: i32,
        /// Offset of the first record.
        base_offset: i64,
        /// The broker's timestamp if the topic uses `LogAppendTime`, otherwise -1.
        log_append_time_ms: i64,
        /// The log start offset.
        log_start_offset: i64,
    },
    /// The batch was not appended, or not committed.
    Refused(Box<PartitionProduceResponse>),
}

impl PartitionResult {
    /// Returns the partition index.
    pub const fn index(&self) -> i32 {
        match self {
            PartitionResult::Accepted { index, .. } => *index,
            PartitionResult::Refused(refused) => refused.index,
        }
    }

    /// Returns the error response, if the batch failed.
    pub fn refused(&self) -> Option<&PartitionProduceResponse> {
        match self {
            PartitionResult::Accepted { .. } => None,
            PartitionResult::Refused(refused) => Some(refused),
        }
    }
}

/// Encodes a response. `results` covers the partitions of all topics, in request order.
pub(crate) fn encode_response(
    version: i16,
    correlation_id: i32,
    topics: &[TopicView],
    results: &[PartitionResult],
    nodes: &[NodeEndpoint],
) -> Response {
    let flexible = ProduceResponse::is_flexible(version);
    let mut out = Response::begin(ApiKey::Produce, version, correlation_id);
    out.put_array_len(Some(topics.len()), flexible);
    let mut rest = results;
    for topic in topics {
        if version >= 13 {
            out.put(&topic.id.0.to_be_bytes());
        } else {
            out.put_text(Some(topic.name()), flexible);
        }
        out.put_array_len(Some(topic.partitions), flexible);
        let (mine, others) = rest.split_at(topic.partitions.min(rest.len()));
        rest = others;
        for result in mine {
            match result {
                PartitionResult::Refused(refused) => refused.encode(&mut out, ProduceResponse::ctx(version)),
                PartitionResult::Accepted { index, base_offset, log_append_time_ms, log_start_offset } => {
                    out.put(&index.to_be_bytes());
                    out.put(&0i16.to_be_bytes());
                    out.put(&base_offset.to_be_bytes());
                    out.put(&log_append_time_ms.to_be_bytes());
                    if version >= 5 {
                        out.put(&log_start_offset.to_be_bytes());
                    }
                    if version >= 8 {
                        out.put_array_len(Some(0), flexible);
                        out.put_text(None, flexible);
                    }
                    if flexible {
                        out.put_uvarint(0);
                    }
                }
            }
        }
        if flexible {
            out.put_uvarint(0);
        }
    }
    out.put(&0i32.to_be_bytes());
    if flexible {
        if nodes.is_empty() || version < 10 {
            out.put_uvarint(0);
        } else {
            // Node endpoints are rare, so use the schema's encoder: the tagged fields are what it adds to an empty
            // response.
            let bare = ProduceResponse::default().to_bytes(version);
            let tagged = ProduceResponse { node_endpoints: nodes.to_vec(), ..Default::default() }.to_bytes(version);
            out.put(&tagged[bare.len() - 1..]);
        }
    }
    Response::finish(out, std::iter::empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::response::Chunk;
    use logbus_wire::messages::produce::{
        BatchIndexAndErrorMessage, LeaderIdAndEpoch, PartitionProduceData, TopicProduceData, TopicProduceResponse,
    };

    fn request(version: i16) -> ProduceRequest {
        let part = |index, records: Option<&'static [u8]>| PartitionProduceData {
            index,
            records: records.map(Bytes::from_static),
        };
        let topic = |name: &str, id, partition_data| TopicProduceData {
            name: if version < 13 { name.to_owned() } else { String::new() },
            topic_id: if version < 13 { Uuid(0) } else { Uuid(id) },
            partition_data,
        };
        ProduceRequest {
            transactional_id: Some("t".to_owned()),
            acks: -1,
            timeout_ms: 1500,
            topic_data: vec![
                topic("clicks", 7, vec![part(0, Some(b"abc")), part(5, None)]),
                topic("größen", 8, vec![]),
                topic("o", 9, vec![part(1, Some(b""))]),
            ],
        }
    }

    #[test]
    fn decodes_like_the_schema_in_every_version() {
        for version in ProduceRequest::VERSIONS {
            let original = request(version);
            let frame = Bytes::from(original.to_bytes(version).to_vec());
            let view = ProduceView::read(&mut Reader::new(frame.clone()), version).unwrap();
            assert_eq!((view.transactional_id(), view.acks, view.timeout_ms), (Some("t"), -1, 1500));
            let mut parts = view.partitions.iter();
            for (topic, original) in view.topics.iter().zip(&original.topic_data) {
                assert_eq!((topic.name(), topic.id), (original.name.as_str(), original.topic_id));
                assert_eq!(topic.partitions, original.partition_data.len());
                for (part, original) in parts.by_ref().take(topic.partitions).zip(&original.partition_data) {
                    assert_eq!(part.index, original.index);
                    assert_eq!(part.records, original.records.clone().unwrap_or_default());
                }
            }
            assert_eq!((view.topics.len(), view.partitions.len()), (3, 3));
            for cut in 0..frame.len() {
                assert!(
                    ProduceView::read(&mut Reader::new(frame.slice(..cut)), version).is_err(),
                    "{version} at {cut}"
                );
            }
        }
    }

    #[test]
    fn encodes_like_the_schema_in_every_version() {
        let refusal = PartitionProduceResponse {
            index: 5,
            error_code: 6,
            base_offset: -1,
            record_errors: vec![BatchIndexAndErrorMessage::default()],
            error_message: Some("no".to_owned()),
            current_leader: LeaderIdAndEpoch { leader_id: 2, leader_epoch: 3 },
            ..Default::default()
        };
        let accepted =
            PartitionResult::Accepted { index: 0, base_offset: 42, log_append_time_ms: 7, log_start_offset: 3 };
        let taken = PartitionProduceResponse {
            index: 0,
            base_offset: 42,
            log_append_time_ms: 7,
            log_start_offset: 3,
            ..Default::default()
        };
        let node = NodeEndpoint { node_id: 2, host: "h".to_owned(), port: 9, rack: None };
        for version in ProduceResponse::VERSIONS {
            for nodes in [vec![], vec![node.clone()]] {
                let frame = Bytes::from(request(version).to_bytes(version).to_vec());
                let view = ProduceView::read(&mut Reader::new(frame), version).unwrap();
                let results = [accepted.clone(), PartitionResult::Refused(Box::new(refusal.clone())), accepted.clone()];
                let written = encode_response(version, 11, &view.topics, &results, &nodes);
                let part = |list: Vec<PartitionProduceResponse>, t: &TopicView| TopicProduceResponse {
                    name: t.name().to_owned(),
                    topic_id: t.id,
                    partition_responses: list,
                };
                let whole = ProduceResponse {
                    responses: vec![
                        part(vec![taken.clone(), refusal.clone()], &view.topics[0]),
                        part(vec![], &view.topics[1]),
                        part(vec![taken.clone()], &view.topics[2]),
                    ],
                    node_endpoints: nodes,
                    ..Default::default()
                };
                let expected = Response::encode(&whole, ApiKey::Produce, version, 11);
                let (Chunk::Bytes(written), Chunk::Bytes(expected)) = (&written.chunks[0], &expected.chunks[0]) else {
                    panic!("expected byte chunks");
                };
                assert_eq!(written, expected, "version {version}");
            }
        }
    }

    #[test]
    fn topics_that_wait_for_acks_do_not_hold_the_receive_buffer() {
        let frame = request(9).to_bytes(9);
        let mut topics = ProduceView::read(&mut Reader::new(frame.clone()), 9).unwrap().topics;
        assert!(!frame.is_unique());
        topics.iter_mut().for_each(TopicView::release_frame);
        assert!(frame.is_unique());
        assert_eq!(topics[0].name(), request(9).topic_data[0].name);
    }
}
