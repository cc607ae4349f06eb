//! Loss of the controller majority, and controlled shutdown of the active controller.

use std::time::{Duration, Instant};

use logbus_client::{ClientConfig, Connection};
use logbus_model::ErrorCode;
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use crate::support::harness::wait_until;
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::TestClient;

#[test]
#[ignore = "slow: make test-full"]
fn a_controller_that_lost_its_majority_reports_since_when_and_logs_once() {
    let cluster = LocalCluster::start(3, &[]);
    let active = cluster.controller();
    check_survivor(&cluster, active);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_follower_that_lost_the_controller_reports_since_when_and_logs_once() {
    let cluster = LocalCluster::start(3, &[]);
    let active = cluster.controller();
    check_survivor(&cluster, active % 3 + 1);
}

/// Kills all nodes but `survivor`, and checks its responses and its log.
fn check_survivor(cluster: &LocalCluster, survivor: i32) {
    let gone = [survivor % 3 + 1, (survivor + 1) % 3 + 1];
    let address = cluster.bootstrap().split(',').nth(usize::try_from(survivor - 1).unwrap()).unwrap().to_owned();
    let talk = TestClient::connect(&address);
    let log = || std::fs::read_to_string(cluster.node(survivor).join("broker.log")).unwrap();
    // A slow start may have logged the warning too. The recovery message repeats the same words, so skip it.
    let is_warning = |line: &&str| line.contains(" no active controller since ") && !line.contains("active again");
    let logged_warnings = || log().lines().filter(is_warning).count();
    let before = logged_warnings();
    cluster.run_ok(&format!("kill {} {}", gone[0], gone[1]));
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topics = vec![DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let request = DescribeQuorumRequest { topics };
    let mut message = String::new();
    let is_reported = wait_until(|| {
        message = talk.send(&request).error_message.unwrap_or_default();
        message.starts_with("no active controller since ")
    });
    assert!(is_reported, "{message}");
    assert!(message.contains("Z (for ") && message.ends_with("s)"), "{message}");
    check_that_a_voter_waits(cluster, survivor, gone[0]);

    let topic = CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, ..CreateTopicsRequest::default() };
    let response = talk.send(&create).topics.remove(0);
    assert!(ErrorCode::from_code(response.error_code).is_retriable(), "{response:?}");
    assert!(response.error_message.unwrap_or_default().starts_with("no active controller since "));

    assert!(wait_until(|| logged_warnings() > before), "{}", log());
    for _ in 0..50 {
        talk.send(&create);
    }
    // One line at the start, and periodic reminders on a slow machine, but not one per request.
    assert!(logged_warnings() < before + 5, "{}", log());
    cluster.run_ok("start");
    assert!(wait_until(|| talk.send(&create).topics.remove(0).error_code == 0), "{}", log());
    assert!(wait_until(|| log().contains("a controller is active again")), "{}", log());
}

/// A voter that runs Apache Kafka would repeat a fetch that fails at once in a busy loop.
fn check_that_a_voter_waits(cluster: &LocalCluster, survivor: i32, voter: i32) {
    let config = std::fs::read_to_string(cluster.node(survivor).join("server.properties")).unwrap();
    let address = config.split_once("CONTROLLER://").unwrap().1.split([',', '\n']).next().unwrap();
    let topic = FetchTopic {
        topic: "__cluster_metadata".into(),
        partitions: vec![FetchPartition::default()],
        ..FetchTopic::default()
    };
    let request = FetchRequest { replica_id: voter, max_wait_ms: 300, topics: vec![topic], ..FetchRequest::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let connection = runtime.block_on(Connection::open(address, &ClientConfig::new(Vec::new()))).unwrap();
    let sent = Instant::now();
    let response = runtime.block_on(connection.send_in(&request, 12, Duration::from_secs(60))).unwrap();
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NotLeaderOrFollower.code());
    assert!(sent.elapsed() >= Duration::from_millis(300));
}

#[test]
fn a_stopping_controller_transfers_leadership() {
    let cluster = LocalCluster::start(3, &[]);
    let active = cluster.controller();
    cluster.run_ok(&format!("stop {active}"));
    let log = std::fs::read_to_string(cluster.node(active).join("broker.log")).unwrap();
    assert!(log.contains("transferred leadership of the metadata quorum"), "{log}");
    assert_ne!(cluster.controller(), active);
}
