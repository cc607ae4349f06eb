//! Requests whose records a coordinator must not store.

use logbus_model::ErrorCode;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use logbus_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use logbus_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use logbus_wire::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology};
use logbus_wire::messages::sync_group::SyncGroupRequest;
use logbus_wire::records::consumer_protocol::ConsumerProtocolSubscription;
use logbus_wire::schema::Message;

use super::group_types::{consumer_join, tool};
use crate::support::harness::{Broker, wait_until};
use crate::support::test_client::TestClient;

/// Starts a broker with topic `t` and consumer group `g`, and waits for its coordinators.
fn start() -> (Broker, TestClient) {
    let broker = Broker::with(&[
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
        "offset.metadata.max.bytes=100000",
        "group.initial.rebalance.delay.ms=0",
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    for key_type in [0, 1] {
        let find = FindCoordinatorRequest { key_type, coordinator_keys: vec!["g".into()], ..Default::default() };
        assert!(wait_until(|| client.send(&find).coordinators[0].error_code == 0));
    }
    assert!(
        wait_until(|| client.send(&consumer_join()).error_code == 0 && init_producer(&client, "p").error_code == 0)
    );
    (broker, client)
}

fn init_producer(client: &TestClient, id: &str) -> InitProducerIdResponse {
    client.send(&InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    })
}

fn classic_join(group: &str, member_id: &str, user_data_bytes: usize) -> JoinGroupRequest {
    let (mut metadata, user_data) = (vec![0, 0], Some(vec![0; user_data_bytes].into()));
    ConsumerProtocolSubscription { topics: vec!["t".into()], user_data, ..Default::default() }.write(&mut metadata, 0);
    JoinGroupRequest {
        group_id: group.into(),
        member_id: member_id.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: metadata.into() }],
        ..Default::default()
    }
}

fn share_join(client: &TestClient, topic: &str, rack: &str) -> i16 {
    let request = ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "m".into(),
        member_epoch: 0,
        rack_id: Some(rack.into()),
        subscribed_topic_names: Some(vec![topic.into()]),
    };
    client.send(&request).error_code
}

fn commit(client: &TestClient, metadata: &str) -> i16 {
    let partitions =
        vec![OffsetCommitRequestPartition { committed_metadata: Some(metadata.into()), ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: "simple".into(), topics, ..Default::default() };
    client.send_version(&request, 9).topics[0].partitions[0].error_code
}

#[test]
fn a_string_that_kafka_could_not_load_is_not_stored() {
    let (_broker, client) = start();
    let store = |text: &str| {
        let codes = [
            init_producer(&client, text).error_code,
            client.send(&classic_join("g", text, 0)).error_code,
            share_join(&client, text, "r"),
            share_join(&client, "t", text),
            commit(&client, text),
        ];
        codes.map(ErrorCode::from_code)
    };
    let invalid = ErrorCode::InvalidRequest;
    assert_eq!(store(&"x".repeat(32_768)), [invalid, invalid, invalid, invalid, ErrorCode::OffsetMetadataTooLarge]);
    assert_eq!(store(&"x".repeat(32_767)), [ErrorCode::None; 5]);
}

fn streams_join(client: &TestClient, group: &str, process_id: &str, topics: usize) -> i16 {
    let source_topics = (0..topics).map(|index| format!("topic-{index}")).collect();
    let subtopologies = vec![Subtopology { subtopology_id: "0".into(), source_topics, ..Default::default() }];
    let request = StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 600_000,
        topology: Some(Topology { epoch: 0, subtopologies }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(process_id.into()),
        ..Default::default()
    };
    client.send(&request).error_code
}

/// Forms a classic group of one static member, and returns the error code of its SyncGroup.
fn classic_sync(client: &TestClient, group: &str, user_data_bytes: usize) -> i16 {
    let joined = client
        .send(&JoinGroupRequest { group_instance_id: Some("i".into()), ..classic_join(group, "", user_data_bytes) });
    let request = SyncGroupRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id,
        ..Default::default()
    };
    client.send_version(&request, 3).error_code
}

#[test]
fn coordinators_apply_the_max_message_bytes_of_their_topics() {
    let (broker, client) = start();
    assert_eq!(client.send(&classic_join("g", "c", 1_100_000)).error_code, ErrorCode::UnknownServerError.code());
    let large = "x".repeat(10_000);
    for (limit, fits) in [(10_000, false), (11_000, true)] {
        for topic in ["__transaction_state", "__consumer_offsets"] {
            tool(&broker, &format!("configs set --topic {topic} max.message.bytes={limit} --yes"));
        }
        for (name, code, error) in [
            ("consumer group", client.send(&classic_join("g", "c", 10_000)).error_code, ErrorCode::UnknownServerError),
            ("classic group", classic_sync(&client, "classic", 10_000), ErrorCode::UnknownServerError),
            ("share group", share_join(&client, "t", &large), ErrorCode::InvalidRequest),
            ("streams member", streams_join(&client, "s1", &large, 1), ErrorCode::InvalidRequest),
            ("topology", streams_join(&client, "s2", "p", 1_020), ErrorCode::InvalidRequest),
            ("offset", commit(&client, &large), ErrorCode::InvalidCommitOffsetSize),
            ("transaction", init_producer(&client, &large).error_code, ErrorCode::UnknownServerError),
        ] {
            assert_eq!(ErrorCode::from_code(code), if fits { ErrorCode::None } else { error }, "{name} at {limit}");
        }
    }
    assert!(!broker.log().contains("reloading"));
}
