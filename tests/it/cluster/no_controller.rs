//! Loss of the controller majority, and controlled shutdown of the active controller.

use logbus::model::ErrorCode;
use logbus::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus::wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};

use crate::support::harness::wait_until;
use crate::support::local_cluster::LocalCluster;
use crate::support::talk::Talk;

#[test]
fn a_controller_that_lost_its_majority_reports_since_when_and_logs_once() {
    let cluster = LocalCluster::start(3, &[]);
    let active = cluster.controller();
    is_alone(&cluster, active);
}

#[test]
fn a_follower_that_lost_the_controller_reports_since_when_and_logs_once() {
    let cluster = LocalCluster::start(3, &[]);
    let active = cluster.controller();
    is_alone(&cluster, active % 3 + 1);
}

/// Kills all nodes but `survivor`, and checks its responses and its log.
fn is_alone(cluster: &LocalCluster, survivor: i32) {
    let gone = [survivor % 3 + 1, (survivor + 1) % 3 + 1];
    let address = cluster.bootstrap().split(',').nth(usize::try_from(survivor - 1).unwrap()).unwrap().to_owned();
    let talk = Talk::with(&address);
    let log = || std::fs::read_to_string(cluster.node(survivor).join("broker.log")).unwrap();
    // A slow start may have logged the warning too. The recovery message repeats the same words, so skip it.
    let is_warning = |line: &&str| line.contains(" no active controller since ") && !line.contains("active again");
    let told_in_log = || log().lines().filter(is_warning).count();
    let before = told_in_log();
    cluster.done(&format!("kill {} {}", gone[0], gone[1]));
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topics = vec![DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let request = DescribeQuorumRequest { topics };
    let mut told = String::new();
    let is_told = wait_until(|| {
        told = talk.ask(&request).error_message.unwrap_or_default();
        told.starts_with("no active controller since ")
    });
    assert!(is_told, "{told}");
    assert!(told.contains("Z (for ") && told.ends_with("s)"), "{told}");

    let topic = CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, ..CreateTopicsRequest::default() };
    let answer = talk.ask(&create).topics.remove(0);
    assert!(ErrorCode::from_code(answer.error_code).is_retriable(), "{answer:?}");
    assert!(answer.error_message.unwrap_or_default().starts_with("no active controller since "));

    assert!(wait_until(|| told_in_log() > before), "{}", log());
    for _ in 0..50 {
        talk.ask(&create);
    }
    // One line at the start, and periodic reminders on a slow machine, but not one per request.
    assert!(told_in_log() < before + 5, "{}", log());
    cluster.done("start");
    assert!(wait_until(|| talk.ask(&create).topics.remove(0).error_code == 0), "{}", log());
    assert!(wait_until(|| log().contains("a controller is active again")), "{}", log());
}

#[test]
fn a_stopping_controller_transfers_leadership() {
    let cluster = LocalCluster::start(3, &[]);
    let active = cluster.controller();
    cluster.done(&format!("stop {active}"));
    let log = std::fs::read_to_string(cluster.node(active).join("broker.log")).unwrap();
    assert!(log.contains("transferred leadership of the metadata quorum"), "{log}");
    assert_ne!(cluster.controller(), active);
}
