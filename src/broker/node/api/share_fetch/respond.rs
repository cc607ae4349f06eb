//! Builds the ShareFetch and ShareAcknowledge responses.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::call::{Call, Reply};
use crate::api::response::{Chunk, Response};
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::share_fetch::Batches;
use crate::runtime::coordinators::share_fetch::Delivered;
use logbus_model::{CollectRows as _, ErrorCode, Uuid};
use logbus_state::share_partition::{ShareError, SharePartitionKey};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::{Put as _, Writer};
use logbus_wire::messages::share_acknowledge::{self, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse};
use logbus_wire::messages::share_fetch::{LeaderIdAndEpoch, NodeEndpoint, ShareFetchResponse};
use logbus_wire::schema::{Message as _, Wire as _};

/// The results of the partitions that have records, an error or acknowledgements.
pub(super) type Results = BTreeMap<SharePartitionKey, PartitionResult>;

#[derive(Debug, Default)]
pub(super) struct PartitionResult {
    pub(super) delivered: Delivered,
    pub(super) fetch_error: Option<ShareError>,
    pub(super) acknowledge_error: Option<ShareError>,
}

impl PartitionResult {
    fn error_codes(&self) -> impl Iterator<Item = ErrorCode> {
        self.fetch_error.into_iter().chain(self.acknowledge_error).map(|error| error.code)
    }
}

/// The current leaders of the partitions that this broker does not lead (KIP-951).
#[derive(Default)]
struct LeaderHints {
    leaders: BTreeMap<SharePartitionKey, LeaderIdAndEpoch>,
    endpoints: Vec<NodeEndpoint>,
}

impl LeaderHints {
    fn new(broker: &Broker, call: &Call, results: &Results) -> LeaderHints {
        let mut hints = LeaderHints::default();
        for (key, result) in results {
            if !result.error_codes().any(|code| code == ErrorCode::NotLeaderOrFollower) {
                continue;
            }
            let hint = broker.leader_hint("", key.0, key.1);
            let (leader_id, leader_epoch) = hint.map_or((-1, -1), |(leader, epoch)| (leader.get(), epoch.get()));
            hints.leaders.insert(*key, LeaderIdAndEpoch { leader_id, leader_epoch });
            if hints.endpoints.iter().all(|node| node.node_id != leader_id)
                && let Some((host, port, rack)) = broker.endpoint_of(leader_id, &call.origin.listener)
            {
                hints.endpoints.push(NodeEndpoint { node_id: leader_id, host, port, rack });
            }
        }
        hints
    }

    fn of(&self, key: SharePartitionKey) -> LeaderIdAndEpoch {
        self.leaders.get(&key).cloned().unwrap_or_default()
    }
}

fn by_topic(results: &Results) -> Vec<(Uuid, Vec<(i32, &PartitionResult)>)> {
    let mut topics: Vec<(Uuid, Vec<_>)> = Vec::new();
    for ((topic_id, index), result) in results {
        match topics.last_mut() {
            Some((last, partitions)) if last == topic_id => partitions.push((*index, result)),
            _ => topics.push((*topic_id, vec![(*index, result)])),
        }
    }
    topics
}

pub(super) fn fetch_error(call: &Call, error: ShareError) -> Reply {
    let error_code = error.code.code();
    let error_message = Some(error.message.to_owned());
    let response = ShareFetchResponse { error_code, error_message, ..Default::default() };
    Reply::Send(Response::encode(&response, call.key, call.version, call.correlation_id))
}

/// Builds a ShareFetch response. A client that exceeds its quota still gets the records, because they are locked for it.
/// It is throttled afterwards.
pub(super) fn fetch(broker: &Broker, call: &Call, results: &Results, lock_duration_ms: i32) -> Reply {
    let hints = LeaderHints::new(broker, call, results);
    let response = encode_fetch(call.version, call.correlation_id, results, lock_duration_ms, &hints);
    let bytes: usize = results.values().map(|result| result.delivered.bytes()).sum();
    broker.metrics.fetched(bytes as u64);
    match broker.quotas.share_fetched(&call.origin, bytes) {
        0 => Reply::Send(response),
        throttle_ms => Reply::Held(Some(response), throttle_ms),
    }
}

/// Encodes a ShareFetch response around its records, which stay in the page cache. Fields are written in the order of
/// the schema, and the test compares every version with it.
fn encode_fetch(version: i16, correlation_id: i32, results: &Results, lock_ms: i32, hints: &LeaderHints) -> Response {
    const NO_TAGGED_FIELDS: u32 = 0;
    let put_error = |out: &mut Writer, error: Option<ShareError>| {
        out.put(&error.map_or(0, |error| error.code.code()).to_be_bytes());
        out.put_text(error.map(|error| error.message), true);
    };
    let ctx = ShareFetchResponse::ctx(version);
    let topics = by_topic(results);
    let mut head = None;
    let mut chunks = Vec::new();
    let mut out = Response::begin(ApiKey::ShareFetch, version, correlation_id);
    out.put(&0i32.to_be_bytes());
    put_error(&mut out, None);
    out.put(&lock_ms.to_be_bytes());
    out.put_array_len(Some(topics.len()), true);
    for (topic_id, partitions) in topics {
        topic_id.encode(&mut out, ctx);
        out.put_array_len(Some(partitions.len()), true);
        for (index, PartitionResult { delivered, fetch_error, acknowledge_error }) in partitions {
            out.put(&index.to_be_bytes());
            put_error(&mut out, *fetch_error);
            put_error(&mut out, *acknowledge_error);
            hints.of((topic_id, index)).encode(&mut out, ctx);
            out.put_array_len(Some(delivered.bytes()), true);
            if !delivered.batches.is_empty() {
                let written = std::mem::replace(&mut out, Writer::with_capacity(64));
                match head {
                    None => head = Some(written),
                    Some(_) => chunks.push(Chunk::Bytes(written.into())),
                }
                chunks.extend(delivered.batches.iter().cloned().map(|batches| match batches {
                    Batches::File(slice) => Chunk::File(slice),
                    Batches::Remote(bytes) => Chunk::Bytes(bytes),
                }));
            }
            delivered.acquired.encode(&mut out, ctx);
            out.put_uvarint(NO_TAGGED_FIELDS);
        }
        out.put_uvarint(NO_TAGGED_FIELDS);
    }
    hints.endpoints.encode(&mut out, ctx);
    out.put_uvarint(NO_TAGGED_FIELDS);
    let response = match head {
        Some(head) => Response::finish(head, chunks.into_iter().chain([Chunk::Bytes(out.into())])),
        None => Response::finish(out, std::iter::empty()),
    };
    let errors: BTreeSet<ErrorCode> = results.values().flat_map(PartitionResult::error_codes).to_set();
    Response { errors: (!errors.is_empty()).then(|| errors.into_iter().collect()), ..response }
}

pub(super) fn acknowledge_error(error: ShareError) -> ShareAcknowledgeResponse {
    let error_code = error.code.code();
    let error_message = Some(error.message.to_owned());
    ShareAcknowledgeResponse { error_code, error_message, ..Default::default() }
}

pub(super) fn acknowledge(broker: &Broker, call: &Call, results: &Results, lock_ms: i32) -> ShareAcknowledgeResponse {
    let hints = LeaderHints::new(broker, call, results);
    let responses = by_topic(results).into_iter().map(|(topic_id, partitions)| {
        let partitions = partitions.into_iter().map(|(partition_index, result)| {
            let LeaderIdAndEpoch { leader_id, leader_epoch } = hints.of((topic_id, partition_index));
            share_acknowledge::PartitionData {
                partition_index,
                error_code: result.acknowledge_error.map_or(0, |error| error.code.code()),
                error_message: result.acknowledge_error.map(|error| error.message.to_owned()),
                current_leader: share_acknowledge::LeaderIdAndEpoch { leader_id, leader_epoch },
            }
        });
        ShareAcknowledgeTopicResponse { topic_id, partitions: partitions.collect() }
    });
    let responses = responses.collect();
    let endpoint =
        |NodeEndpoint { node_id, host, port, rack }| share_acknowledge::NodeEndpoint { node_id, host, port, rack };
    let node_endpoints = hints.endpoints.into_iter().map(endpoint).collect();
    ShareAcknowledgeResponse { acquisition_lock_timeout_ms: lock_ms, responses, node_endpoints, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::Arc;

    use super::*;
    use logbus_log::FileSlice;
    use logbus_model::Offset;
    use logbus_wire::messages::share_fetch::{AcquiredRecords, PartitionData, ShareFetchableTopicResponse};

    fn flatten(response: &Response) -> Vec<u8> {
        let bytes = response.chunks.iter().flat_map(|chunk| match chunk {
            Chunk::Bytes(bytes) => bytes.to_vec(),
            Chunk::File(slice) => {
                let mut bytes = vec![0; slice.len];
                slice.read_exact_at(&mut bytes, 0).unwrap();
                bytes
            }
        });
        bytes.collect()
    }

    #[test]
    fn encodes_a_fetch_response_as_the_schema_does() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"0123456789").unwrap();
        let file = Arc::new(file);
        let segment_base = Offset::ZERO;
        let upper_bound = Offset::ZERO;
        let all = FileSlice { file, position: 0, len: 10, segment_base, hot: true, upper_bound, unchecked: None };
        let acquired = vec![AcquiredRecords { first_offset: 3, last_offset: 4, delivery_count: 2 }];
        let with_records = || {
            let batches = [all.first(2), FileSlice { position: 7, ..all.first(3) }].map(Batches::File).into();
            PartitionResult { delivered: Delivered { acquired: acquired.clone(), batches }, ..Default::default() }
        };
        let failed = PartitionResult {
            fetch_error: Some(ShareError::new(ErrorCode::NotLeaderOrFollower, "moved")),
            acknowledge_error: Some(ShareError::new(ErrorCode::InvalidRecordState, "late")),
            ..Default::default()
        };
        let results =
            Results::from([((Uuid(1), 0), with_records()), ((Uuid(1), 5), failed), ((Uuid(2), 0), with_records())]);
        let leader = LeaderIdAndEpoch { leader_id: 2, leader_epoch: 9 };
        let endpoints = vec![NodeEndpoint { node_id: 2, host: "b".to_owned(), port: 1, rack: None }];
        let hints = LeaderHints { leaders: BTreeMap::from([((Uuid(1), 5), leader.clone())]), endpoints };

        let served =
            PartitionData { records: "01789".into(), acquired_records: acquired.clone(), ..Default::default() };
        let failed = PartitionData {
            partition_index: 5,
            error_code: 6,
            error_message: Some("moved".to_owned()),
            acknowledge_error_code: 121,
            acknowledge_error_message: Some("late".to_owned()),
            current_leader: leader,
            ..Default::default()
        };
        let expected = ShareFetchResponse {
            acquisition_lock_timeout_ms: 30,
            responses: vec![
                ShareFetchableTopicResponse { topic_id: Uuid(1), partitions: vec![served.clone(), failed] },
                ShareFetchableTopicResponse { topic_id: Uuid(2), partitions: vec![served] },
            ],
            node_endpoints: hints.endpoints.clone(),
            ..Default::default()
        };
        for version in ApiKey::ShareFetch.versions() {
            let expected = Response::encode(&expected, ApiKey::ShareFetch, version, 7);
            assert_eq!(flatten(&encode_fetch(version, 7, &results, 30, &hints)), flatten(&expected));
        }
    }
}
