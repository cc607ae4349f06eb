//! Requests whose records a coordinator must not store.

use logbus::model::ErrorCode;
use logbus::wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus::wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use logbus::wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use logbus::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use logbus::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use logbus::wire::records::consumer_protocol::ConsumerProtocolSubscription;
use logbus::wire::schema::Message;

use super::group_types::consumer_join;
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
