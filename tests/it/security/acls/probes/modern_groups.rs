//! Consumer, share and streams groups. No probe joins a group, because that would change the type of `m-group`.

use logbus_broker::runtime::security::origin::ListenerRole::Broker;
use logbus_wire::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use logbus_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::share_group_describe::ShareGroupDescribeRequest;
use logbus_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use logbus_wire::messages::streams_group_describe::StreamsGroupDescribeRequest;
use logbus_wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use logbus_wire::messages::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use logbus_wire::messages::{
    alter_share_group_offsets as alter, delete_share_group_offsets as delete, delete_share_group_state,
    describe_share_group_offsets as describe, initialize_share_group_state, read_share_group_state,
    read_share_group_state_summary, share_acknowledge, share_fetch, write_share_group_state,
};
use logbus_wire::schema::Wire;

use super::{Probe, REFUSALS, codes, join, probe, probe_with};

const MEMBER: &str = "AAAAAAAAAAAAAAAAAAAAAg";

/// Returns the authorization errors in a response, or "served" if there is none. UNKNOWN_TOPIC_ID is kept too, because
/// it takes the place of a denial if the topic was deleted.
fn refusals<M: Wire>(response: &M) -> String {
    let refusals =
        join(codes(response).split('+').filter(|code| REFUSALS.contains(code) || *code == "100").map(str::to_owned));
    if refusals.is_empty() { "served".to_owned() } else { refusals }
}

/// Creates the probe for a request to the share coordinator, about one partition.
macro_rules! state_probe {
    ($module:ident, $request:ident, $topic:ident) => {
        probe_with(
            Broker,
            0,
            "one",
            |ids| $module::$request {
                group_id: "m-group".into(),
                topics: vec![$module::$topic { topic_id: ids.topic, partitions: vec![Default::default()] }],
            },
            refusals,
        )
    };
}

pub fn probes() -> Vec<Probe> {
    let group = || "m-group".to_owned();
    let groups = || vec!["m-group".to_owned(), "m-none".to_owned()];
    let topics = || Some(vec!["m-topic".to_owned()]);
    vec![
        probe(Broker, 1, "stranger", move |_| ConsumerGroupHeartbeatRequest {
            group_id: group(),
            member_id: MEMBER.into(),
            member_epoch: 1,
            subscribed_topic_names: topics(),
            ..Default::default()
        }),
        probe(Broker, 1, "both", move |_| ConsumerGroupDescribeRequest { group_ids: groups(), ..Default::default() }),
        probe(Broker, 1, "stranger", move |_| ShareGroupHeartbeatRequest {
            group_id: group(),
            member_id: MEMBER.into(),
            member_epoch: 1,
            subscribed_topic_names: topics(),
            ..Default::default()
        }),
        probe(Broker, 1, "both", move |_| ShareGroupDescribeRequest { group_ids: groups(), ..Default::default() }),
        probe_with(
            Broker,
            1,
            "open",
            move |ids| share_fetch::ShareFetchRequest {
                group_id: Some(group()),
                member_id: Some(MEMBER.into()),
                max_records: 1,
                batch_size: 1,
                topics: vec![share_fetch::FetchTopic { topic_id: ids.topic, partitions: vec![Default::default()] }],
                ..Default::default()
            },
            refusals,
        ),
        probe_with(
            Broker,
            1,
            "close",
            move |ids| {
                let batch =
                    share_acknowledge::AcknowledgementBatch { acknowledge_types: vec![1], ..Default::default() };
                let partition = share_acknowledge::AcknowledgePartition {
                    partition_index: 0,
                    acknowledgement_batches: vec![batch],
                };
                share_acknowledge::ShareAcknowledgeRequest {
                    group_id: Some(group()),
                    member_id: Some(MEMBER.into()),
                    share_session_epoch: -1,
                    topics: vec![share_acknowledge::AcknowledgeTopic {
                        topic_id: ids.topic,
                        partitions: vec![partition],
                    }],
                    ..Default::default()
                }
            },
            refusals,
        ),
        probe_with(
            Broker,
            6,
            "share",
            |ids| FindCoordinatorRequest {
                key_type: 2,
                coordinator_keys: vec![format!("m-group:{}:0", ids.topic)],
                ..Default::default()
            },
            refusals,
        ),
        state_probe!(initialize_share_group_state, InitializeShareGroupStateRequest, InitializeStateData),
        state_probe!(read_share_group_state, ReadShareGroupStateRequest, ReadStateData),
        state_probe!(write_share_group_state, WriteShareGroupStateRequest, WriteStateData),
        state_probe!(delete_share_group_state, DeleteShareGroupStateRequest, DeleteStateData),
        state_probe!(read_share_group_state_summary, ReadShareGroupStateSummaryRequest, ReadStateSummaryData),
        probe(Broker, 0, "stranger", move |_| StreamsGroupHeartbeatRequest {
            group_id: group(),
            member_id: MEMBER.into(),
            member_epoch: 1,
            ..Default::default()
        }),
        probe(Broker, 0, "both", move |_| StreamsGroupDescribeRequest { group_ids: groups(), ..Default::default() }),
        probe(Broker, 0, "stranger", move |_| StreamsGroupTopologyDescriptionUpdateRequest {
            group_id: group(),
            member_id: MEMBER.into(),
            ..Default::default()
        }),
        probe(Broker, 1, "all", move |_| describe::DescribeShareGroupOffsetsRequest {
            groups: vec![describe::DescribeShareGroupOffsetsRequestGroup { group_id: group(), topics: None }],
        }),
        probe(Broker, 0, "one", move |_| alter::AlterShareGroupOffsetsRequest {
            group_id: group(),
            topics: vec![alter::AlterShareGroupOffsetsRequestTopic {
                topic_name: "m-topic".into(),
                partitions: vec![Default::default()],
            }],
        }),
        probe(Broker, 0, "one", move |_| delete::DeleteShareGroupOffsetsRequest {
            group_id: group(),
            topics: vec![delete::DeleteShareGroupOffsetsRequestTopic { topic_name: "m-topic".into() }],
        }),
    ]
}
