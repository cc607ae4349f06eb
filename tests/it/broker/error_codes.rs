//! Error codes that producers and consumers get for topics, partitions and producer state that are missing, deleted or
//! not created yet.

use std::time::Duration;

use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TimestampMs, Uuid};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use logbus_wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};

use crate::support::harness::{Broker, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of, code};

/// Last Fetch version that identifies topics by name.
const FETCH_BY_NAME: i16 = 12;
/// Last OffsetCommit and OffsetFetch version that identifies topics by name.
const OFFSETS_BY_NAME: i16 = 9;

/// Builds a one-record batch with a producer ID.
fn batch(producer: i64, sequence: i32, transactional: bool) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        transactional,
        ..BuilderOptions::default()
    });
    builder.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(b"v"), ..Default::default() });
    builder.build().unwrap()
}

fn topic_id(client: &TestClient, topic: &str) -> Uuid {
    let topics = vec![MetadataRequestTopic { name: Some(topic.to_owned()), ..Default::default() }];
    client.send(&MetadataRequest { topics: Some(topics), ..Default::default() }).topics[0].topic_id
}

/// Deletes a topic and waits until it is gone from the broker's metadata.
fn delete(client: &TestClient, topic: &str) {
    let topics = vec![DeleteTopicState { name: Some(topic.to_owned()), ..Default::default() }];
    let response = client.send(&DeleteTopicsRequest { topics, timeout_ms: 30_000, ..Default::default() });
    assert_eq!(response.responses[0].error_code, 0);
    assert!(wait_until(|| topic_id(client, topic) == Uuid::ZERO));
}

/// Sends a fetch that waits for records, and returns the error that completes it.
fn wait_for_records(bootstrap: &str, topic: &str, topic_id: Uuid, version: i16) -> ErrorCode {
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let (by_name, topic_id) = if version <= FETCH_BY_NAME { (topic, Uuid::ZERO) } else { ("", topic_id) };
    let topics = vec![FetchTopic { topic: by_name.to_owned(), topic_id, partitions }];
    let request = FetchRequest { max_wait_ms: 25_000, min_bytes: 1, max_bytes: 1 << 20, topics, ..Default::default() };
    let response = TestClient::connect(bootstrap).send_version(&request, version);
    ErrorCode::from_code(response.responses[0].partitions[0].error_code)
}

#[test]
fn delayed_fetch_of_a_deleted_topic_gets_an_unknown_topic_error() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    let client = TestClient::connect(&broker.bootstrap());
    for version in [FETCH_BY_NAME, FETCH_BY_NAME + 1] {
        client.create("t", 1, &[]);
        let (at, id) = (broker.bootstrap(), topic_id(&client, "t"));
        let pending = std::thread::spawn(move || wait_for_records(&at, "t", id, version));
        // Whether or not the fetch is already waiting, it must not get a storage error.
        std::thread::sleep(Duration::from_millis(200));
        delete(&client, "t");
        let error = pending.join().unwrap();
        assert!(matches!(error, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId), "{version}: {error}");
    }
    assert!(!broker.log().contains("storage error"), "{}", broker.log());
}

#[test]
fn delayed_fetch_of_a_reassigned_partition_gets_not_leader() {
    let cluster = LocalCluster::start(3, &[]);
    let brokers = cluster.metadata().unwrap().brokers;
    let client = TestClient::connect(&brokers.values().next().unwrap().address());
    client.create("t", 1, &[]);
    let (leader, id) = (cluster.leader("t", 0), topic_id(&client, "t"));
    let at = brokers[&leader].address();
    let pending = std::thread::spawn(move || wait_for_records(&at, "t", id, FETCH_BY_NAME + 1));
    std::thread::sleep(Duration::from_millis(200));
    let other = *brokers.keys().find(|id| **id != leader).unwrap();
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![other]) }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions }];
    let moved = client.send(&AlterPartitionReassignmentsRequest { topics, ..Default::default() });
    assert_eq!((moved.error_code, moved.responses[0].partitions[0].error_code), (0, 0));
    assert_eq!(pending.join().unwrap(), ErrorCode::NotLeaderOrFollower);
}

#[test]
fn an_idempotent_producer_continues_its_sequence_in_a_recreated_topic() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    // The producer wrote sequences 0 to 2 to an earlier topic with this name.
    client.create("t", 1, &[]);
    for offset in 0..2 {
        let appended = client.produce("t", 0, batch(7, 3 + offset, false));
        assert_eq!((code(&appended), appended.base_offset), (ErrorCode::None, i64::from(offset)));
    }
    assert_eq!(code(&client.produce("t", 0, batch(7, 9, false))), ErrorCode::OutOfOrderSequenceNumber);
}

#[test]
fn transactional_batch_without_a_transactional_id_does_not_block_consumers() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let refused = client.produce("t", 0, batch(7, 0, true));
    assert_eq!(code(&refused), ErrorCode::TransactionalIdAuthorizationFailed, "the request has no transactional ID");
    assert_eq!(code(&client.produce("t", 0, batch_of(b"v", TimestampMs::now()))), ErrorCode::None);
    let fetched = client.fetch("t", 0, 0);
    assert_eq!((fetched.high_watermark, fetched.last_stable_offset), (1, 1));
}

fn commit(client: &TestClient, offset: i64) {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let request =
        OffsetCommitRequest { group_id: "g".into(), generation_id_or_member_epoch: -1, topics, ..Default::default() };
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    let done = || {
        // The first FindCoordinator request creates the offsets topic.
        client.send(&find);
        client.send_version(&request, OFFSETS_BY_NAME).topics[0].partitions[0].error_code == 0
    };
    assert!(wait_until(done), "the coordinator becomes available");
}

fn committed(client: &TestClient) -> i64 {
    let topics = vec![OffsetFetchRequestTopics { name: "t".into(), partition_indexes: vec![0], ..Default::default() }];
    let groups = vec![OffsetFetchRequestGroup { group_id: "g".into(), topics: Some(topics), ..Default::default() }];
    let request = OffsetFetchRequest { groups, ..Default::default() };
    let mut found = -2;
    let succeeded = || {
        let response = client.send_version(&request, OFFSETS_BY_NAME).groups.remove(0);
        found = response.topics.first().map_or(-2, |topic| topic.partitions[0].committed_offset);
        response.error_code == 0
    };
    assert!(wait_until(succeeded), "the coordinator becomes available");
    found
}

#[test]
fn recreated_topic_has_no_committed_offsets() {
    let mut broker = Broker::with(&["auto.create.topics.enable=false"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    commit(&client, 42);
    assert_eq!(committed(&client), 42);
    delete(&client, "t");
    client.create("t", 1, &[]);
    assert_eq!(committed(&client), -1);
    commit(&client, 3);
    // The restart replays the history of both topics.
    broker.terminate();
    broker.restart();
    let client = TestClient::connect(&broker.bootstrap());
    assert_eq!(committed(&client), 3);
}
