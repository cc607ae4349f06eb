//! Quota throttling (KIP-219). The response is sent immediately with the throttle time, and the connection is then
//! muted for that time.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};

use super::Session;
use crate::api::call::Reply;
use crate::api::response::{Chunk, Response};
use crate::api::table::{self, Api, Quota, ThrottleField};
use crate::runtime::security::quotas::Resource;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::schema::Message;

/// A completed request, for quota accounting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CompletedRequest {
    /// The API key.
    pub key: i16,
    /// The API version.
    pub version: i16,
    /// The time that this broker spent processing it.
    pub time: Duration,
}

/// A future that produces a reply.
type ReplyFuture = Pin<Box<dyn Future<Output = Reply> + Send>>;

impl Session {
    /// Returns whether any quota is configured.
    #[inline]
    pub(crate) fn has_quotas(&self) -> bool {
        self.service.broker.quotas.hold_anybody()
    }

    /// Records a request against the quotas, writes the throttle time into its response, and returns that time in
    /// milliseconds. If several quotas are exceeded, the longest throttle time applies.
    pub(crate) fn apply_quotas(&self, request: CompletedRequest, reply: &mut Reply) -> u32 {
        let throttle_ms = self.throttle(request, reply);
        if throttle_ms > 0 {
            self.metering.meter.count_throttle(throttle_ms);
            if request.key == ApiKey::Produce.code() {
                self.record_throttled_producer(reply, throttle_ms);
            }
        }
        throttle_ms
    }

    #[cold]
    fn record_throttled_producer(&self, reply: &Reply, throttle_ms: u32) {
        let broker = &self.service.broker;
        let resource = match reply {
            Reply::Held(_, bytes_ms) if *bytes_ms == throttle_ms => Resource::Produce,
            _ => Resource::Request,
        };

        if let Some(limit) = broker.quotas.limit(resource, &self.origin) {
            broker.blocked_clients().throttled(&self.origin, resource, limit, throttle_ms);
        }
    }

    fn throttle(&self, request: CompletedRequest, reply: &mut Reply) -> u32 {
        let quotas = &self.service.broker.quotas;
        let origin = &self.origin;
        let (response, bytes_ms) = match reply {
            Reply::Send(response) => (response, 0),
            Reply::Held(Some(response), ms) => (response, *ms),
            // With acks=0 only the byte-rate quota applies, as in Kafka.
            Reply::Held(None, ms) => return *ms,
            Reply::Exempt(_) | Reply::Nothing | Reply::Close(_) | Reply::Last(_) => return 0,
        };
        // Quotas do not apply before authentication, because the principal is not known yet.
        let api = table::find(origin.face, request.key).filter(|api| api.quota != Quota::Exempt);
        let Some(api) = api.filter(|_| self.max_frame_bytes().is_none()) else { return 0 };
        let request_ms = quotas.worked(origin, request.time);
        let mutations_ms =
            if api.quota == Quota::Mutations { read_throttle_time(response, api.key, request.version) } else { 0 };
        if mutations_ms > request_ms {
            quotas.paused_by_controller(origin, mutations_ms);
        }
        let throttle_ms = bytes_ms.max(request_ms).max(mutations_ms);
        if throttle_ms > mutations_ms {
            set_throttle_time(response, api, request.version, throttle_ms);
        }
        throttle_ms
    }

    /// Records processing time that belongs to no response. Any throttling is reported with the next one.
    #[inline]
    pub(crate) fn count(&self, time: Duration) {
        let quotas = &self.service.broker.quotas;
        if quotas.hold(Resource::Request) {
            quotas.worked_on(&self.origin, time);
        }
    }

    /// Wraps a pending reply so that the time spent polling it counts against the request quota, if there is one.
    pub(crate) fn counted(&self, mut future: ReplyFuture) -> ReplyFuture {
        if !self.service.broker.quotas.hold(Resource::Request) {
            return future;
        }
        let broker = Arc::clone(&self.service.broker);
        let origin = Arc::clone(&self.origin);
        Box::pin(poll_fn(move |cx| {
            let since = Instant::now();
            let reply = future.as_mut().poll(cx);
            broker.quotas.worked_on(&origin, since.elapsed());
            reply
        }))
    }
}

/// Returns the offset of a response body, after the length, the correlation id and any empty tagged field section.
const fn body_offset(key: ApiKey, version: i16) -> usize {
    8 + key.response_header_version(version) as usize
}

/// Reads the throttle time from the first field of an encoded response.
fn read_throttle_time(response: &Response, key: ApiKey, version: i16) -> u32 {
    let Some(Chunk::Bytes(head)) = response.chunks.first() else { return 0 };
    let field = head.get(body_offset(key, version)..).and_then(<[u8]>::first_chunk);
    field.map_or(0, |ms| u32::try_from(i32::from_be_bytes(*ms)).unwrap_or(0))
}

/// Sets the throttle time in an encoded response.
fn set_throttle_time(response: &mut Response, api: &Api, version: i16, ms: u32) {
    let ms = i32::try_from(ms).unwrap_or(i32::MAX);
    match api.throttle_field {
        ThrottleField::First { since } if version >= since => overwrite(response, body_offset(api.key, version), ms),
        ThrottleField::First { .. } | ThrottleField::Absent => {}
        ThrottleField::Later(set) => set(response, version, ms),
    }
}

/// Overwrites an `i32` in an encoded response. A chunk that is shared with other responses is copied first.
fn overwrite(response: &mut Response, mut at: usize, number: i32) {
    for chunk in &mut response.chunks {
        let len = chunk.len();
        if at >= len {
            at -= len;
            continue;
        }
        if let Chunk::Bytes(bytes) = chunk
            && at + 4 <= len
        {
            let mut own = std::mem::take(bytes).try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
            own[at..at + 4].copy_from_slice(&number.to_be_bytes());
            *bytes = own.freeze();
        }
        return;
    }
}

/// Decodes, modifies and re-encodes a response. Only a few small responses need this.
pub(in crate::api) fn rewrite<M: Message>(
    response: &mut Response,
    key: ApiKey,
    version: i16,
    change: impl FnOnce(&mut M),
) {
    let mut whole = BytesMut::new();
    for chunk in &response.chunks {
        let Chunk::Bytes(bytes) = chunk else { return };
        whole.extend_from_slice(bytes);
    }
    let whole: Bytes = whole.freeze();
    let Some(correlation_id) = whole.get(4..).and_then(<[u8]>::first_chunk) else { return };
    // Decoding fails for an unsupported-version error, which is encoded in a different version.
    if let Ok(mut message) = M::read(&mut Reader::new(whole.slice(body_offset(key, version)..)), version) {
        change(&mut message);
        response.chunks = Response::encode(&message, key, version, i32::from_be_bytes(*correlation_id)).chunks;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use crate::api::table::TABLE;

    fn row(key: ApiKey) -> &'static Api {
        TABLE.iter().find(|api| api.key == key && api.quota != Quota::Exempt).unwrap()
    }

    /// Sets a throttle time in an empty response of each version, and checks that it decodes correctly.
    fn check<M: Message>(key: ApiKey) {
        for version in M::VERSIONS {
            let mut response = Response::encode(&M::default(), key, version, 7);
            set_throttle_time(&mut response, row(key), version, 1_234);
            let [Chunk::Bytes(written)] = response.chunks.as_slice() else {
                panic!("{key} must be a single byte chunk")
            };
            let read = M::read(&mut Reader::new(written.slice(body_offset(key, version)..)), version).unwrap();
            let mut expected = M::default().to_json(version);
            if let Some(field) = expected.get_mut("throttleTimeMs") {
                *field = json!(1_234);
            }
            assert_eq!(read.to_json(version), expected, "{key} version {version}");
        }
    }

    macro_rules! answers {
        ($($key:ident $module:ident $answer:ident;)*) => {
            [$((ApiKey::$key, check::<logbus_wire::messages::$module::$answer> as fn(ApiKey))),*]
        };
    }

    #[test]
    fn sets_throttle_time_in_every_version_of_every_throttled_api() {
        let responses = answers! {
            Produce produce ProduceResponse;
            Fetch fetch FetchResponse;
            ListOffsets list_offsets ListOffsetsResponse;
            Metadata metadata MetadataResponse;
            OffsetCommit offset_commit OffsetCommitResponse;
            OffsetFetch offset_fetch OffsetFetchResponse;
            FindCoordinator find_coordinator FindCoordinatorResponse;
            JoinGroup join_group JoinGroupResponse;
            Heartbeat heartbeat HeartbeatResponse;
            LeaveGroup leave_group LeaveGroupResponse;
            SyncGroup sync_group SyncGroupResponse;
            DescribeGroups describe_groups DescribeGroupsResponse;
            ListGroups list_groups ListGroupsResponse;
            ApiVersions api_versions ApiVersionsResponse;
            CreateTopics create_topics CreateTopicsResponse;
            DeleteTopics delete_topics DeleteTopicsResponse;
            DeleteRecords delete_records DeleteRecordsResponse;
            InitProducerId init_producer_id InitProducerIdResponse;
            OffsetForLeaderEpoch offset_for_leader_epoch OffsetForLeaderEpochResponse;
            AddPartitionsToTxn add_partitions_to_txn AddPartitionsToTxnResponse;
            AddOffsetsToTxn add_offsets_to_txn AddOffsetsToTxnResponse;
            EndTxn end_txn EndTxnResponse;
            TxnOffsetCommit txn_offset_commit TxnOffsetCommitResponse;
            DescribeAcls describe_acls DescribeAclsResponse;
            CreateAcls create_acls CreateAclsResponse;
            DeleteAcls delete_acls DeleteAclsResponse;
            DescribeConfigs describe_configs DescribeConfigsResponse;
            AlterConfigs alter_configs AlterConfigsResponse;
            AlterReplicaLogDirs alter_replica_log_dirs AlterReplicaLogDirsResponse;
            DescribeLogDirs describe_log_dirs DescribeLogDirsResponse;
            CreatePartitions create_partitions CreatePartitionsResponse;
            CreateDelegationToken create_delegation_token CreateDelegationTokenResponse;
            RenewDelegationToken renew_delegation_token RenewDelegationTokenResponse;
            ExpireDelegationToken expire_delegation_token ExpireDelegationTokenResponse;
            DescribeDelegationToken describe_delegation_token DescribeDelegationTokenResponse;
            DeleteGroups delete_groups DeleteGroupsResponse;
            ElectLeaders elect_leaders ElectLeadersResponse;
            IncrementalAlterConfigs incremental_alter_configs IncrementalAlterConfigsResponse;
            AlterPartitionReassignments alter_partition_reassignments AlterPartitionReassignmentsResponse;
            ListPartitionReassignments list_partition_reassignments ListPartitionReassignmentsResponse;
            OffsetDelete offset_delete OffsetDeleteResponse;
            DescribeClientQuotas describe_client_quotas DescribeClientQuotasResponse;
            AlterClientQuotas alter_client_quotas AlterClientQuotasResponse;
            DescribeUserScramCredentials describe_user_scram_credentials DescribeUserScramCredentialsResponse;
            AlterUserScramCredentials alter_user_scram_credentials AlterUserScramCredentialsResponse;
            DescribeQuorum describe_quorum DescribeQuorumResponse;
            UpdateFeatures update_features UpdateFeaturesResponse;
            DescribeCluster describe_cluster DescribeClusterResponse;
            DescribeProducers describe_producers DescribeProducersResponse;
            UnregisterBroker unregister_broker UnregisterBrokerResponse;
            DescribeTransactions describe_transactions DescribeTransactionsResponse;
            ListTransactions list_transactions ListTransactionsResponse;
            ListConfigResources list_config_resources ListConfigResourcesResponse;
            DescribeTopicPartitions describe_topic_partitions DescribeTopicPartitionsResponse;
            AddRaftVoter add_raft_voter AddRaftVoterResponse;
            RemoveRaftVoter remove_raft_voter RemoveRaftVoterResponse;
            UnregisterController unregister_controller UnregisterControllerResponse;
            ConsumerGroupHeartbeat consumer_group_heartbeat ConsumerGroupHeartbeatResponse;
            ConsumerGroupDescribe consumer_group_describe ConsumerGroupDescribeResponse;
            ShareGroupHeartbeat share_group_heartbeat ShareGroupHeartbeatResponse;
            ShareGroupDescribe share_group_describe ShareGroupDescribeResponse;
            ShareFetch share_fetch ShareFetchResponse;
            ShareAcknowledge share_acknowledge ShareAcknowledgeResponse;
            StreamsGroupHeartbeat streams_group_heartbeat StreamsGroupHeartbeatResponse;
            StreamsGroupDescribe streams_group_describe StreamsGroupDescribeResponse;
            DescribeShareGroupOffsets describe_share_group_offsets DescribeShareGroupOffsetsResponse;
            AlterShareGroupOffsets alter_share_group_offsets AlterShareGroupOffsetsResponse;
            DeleteShareGroupOffsets delete_share_group_offsets DeleteShareGroupOffsetsResponse;
            StreamsGroupTopologyDescriptionUpdate streams_group_topology_description_update StreamsGroupTopologyDescriptionUpdateResponse;
        };
        responses.iter().for_each(|(key, check)| check(*key));
        let counted = TABLE.iter().filter(|api| api.quota != Quota::Exempt).map(|api| api.key);
        let checked: BTreeSet<ApiKey> = responses.iter().map(|(key, _)| *key).collect();
        assert_eq!(counted.collect::<BTreeSet<_>>(), checked, "this test and the API table list different APIs");
    }

    #[test]
    fn copies_a_shared_body_before_modifying_it() {
        let body = Bytes::from_static(&[0, 0, 0, 0, 9]);
        let mut response = Response::of_body(body.clone(), ApiKey::Metadata, 12, 7);
        set_throttle_time(&mut response, row(ApiKey::Metadata), 12, 5);
        let [_, Chunk::Bytes(modified)] = response.chunks.as_slice() else {
            panic!("expected a header chunk and a body chunk")
        };
        assert_eq!((&**modified, &*body), (&[0, 0, 0, 5, 9][..], &[0, 0, 0, 0, 9][..]));
    }
}
