//! Failover guarantees, tested with three real processes.
//!
//! Failover times are printed, but asserted only by `make test-timing`, which needs an idle machine.

use std::fs;
use std::time::{Duration, Instant};

use logbus_log::files::MetaProperties;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use serde_json::Value;

use crate::support::harness::{asserts_timing, command_result, logbus, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of, code};

/// A session timeout below Kafka's default of 9 s, so that tests see it expire.
const SESSION: &[&str] = &["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"];
const SESSION_TIME: Duration = Duration::from_secs(3);

/// Asserts that `took` is within the limit, if time limits apply to this run.
fn check_time(took: Duration, limit: Duration) {
    assert!(took <= limit || !asserts_timing(), "took {took:?}, limit {limit:?}");
}

#[test]
#[ignore = "slow: make test-full"]
fn three_nodes_all_serve_a_topic_and_elect_one_controller() {
    let cluster = LocalCluster::start(3, SESSION);
    assert_eq!(cluster.states(), ["ok", "ok", "ok"]);
    let status = cluster.status();
    let roles = |role: &str| status.iter().filter(|node| node["quorum"] == role).count();
    assert_eq!((roles("leader"), roles("voter")), (1, 2), "{status:?}");
    cluster.tool("topics create clicks --partitions 6 --replication-factor 3");
    cluster.wait_until_in_sync();
    let loads: Vec<_> = (0..6).map(|partition| cluster.load("clicks", partition)).collect();
    for (partition, load) in (0..).zip(loads) {
        let sent = load.stop();
        assert_eq!(cluster.read("clicks", partition), (0..sent.records).collect::<Vec<_>>());
    }
    let leaders: Vec<u64> = cluster.status().iter().filter_map(|node| node["leaders"].as_u64()).collect();
    assert!(leaders.iter().all(|leaders| *leaders >= 2), "{leaders:?}");
}

#[test]
fn writes_resume_without_loss_after_a_leader_is_killed() {
    let cluster = LocalCluster::start(3, SESSION);
    cluster.tool("topics create clicks --partitions 1 --replication-factor 3");
    cluster.wait_until_in_sync();
    let load = cluster.load("clicks", 0);
    let leader = cluster.leader("clicks", 0);
    let killed = Instant::now();
    cluster.run_ok(&format!("kill {leader}"));
    load.wait_for_more(20);
    let resumed = Instant::now();
    cluster.run_ok("start");
    cluster.wait_until_in_sync();
    let sent = load.stop();
    let gap = sent.max_latency(killed, resumed);
    eprintln!("writes resumed {gap:?} after the kill of the leader");
    check_time(gap, SESSION_TIME + Duration::from_secs(1));
    assert_eq!(cluster.read("clicks", 0), (0..sent.records).collect::<Vec<_>>());
}

#[test]
#[ignore = "slow: make test-full"]
fn a_dead_node_is_fenced_before_its_session_expires_and_can_restart_immediately() {
    // The session timeout is longer than every wait in this test.
    let cluster = LocalCluster::start(3, &["broker.session.timeout.ms=900000"]);
    let controller = cluster.controller();
    let others = (controller % 3 + 1, (controller + 1) % 3 + 1);
    for (topic, leader, second, third) in
        [("clicks", others.0, controller, others.1), ("visits", controller, others.0, others.1)]
    {
        cluster.tool(&format!("topics create {topic} --assignment {leader}:{second}:{third}"));
        cluster.wait_until_in_sync();
        let load = cluster.load(topic, 0);
        let killed = Instant::now();
        cluster.run_ok(&format!("kill {leader}"));
        load.wait_for_more(20);
        eprintln!("writes resumed {:?} after the kill of the leader of {topic}", killed.elapsed());
        cluster.run_ok("start");
        cluster.wait_until_in_sync();
        let sent = load.stop();
        assert_eq!(cluster.read(topic, 0), (0..sent.records).collect::<Vec<_>>());
    }
}

#[test]
fn a_pending_produce_returns_the_new_leader_after_a_leader_change() {
    let cluster = LocalCluster::start(3, &["broker.session.timeout.ms=900000"]);
    let paused = (1..=3).find(|id| *id != cluster.controller()).unwrap();
    let (old, new) = (paused % 3 + 1, (paused + 1) % 3 + 1);
    cluster.tool(&format!("topics create clicks --assignment {old}:{new}:{paused}"));
    cluster.wait_until_in_sync();
    let address = cluster.bootstrap().split(',').nth(old as usize - 1).unwrap().to_owned();
    let talk = TestClient::connect(&address);
    cluster.run_ok(&format!("pause {paused}"));
    let producing =
        std::thread::spawn(move || TestClient::connect(&address).produce("clicks", 0, batch_of(b"x", TimestampMs(1))));
    let log = cluster.node(old).join("data/clicks-0/00000000000000000000.log");
    assert!(wait_until(|| fs::metadata(&log).is_ok_and(|log| log.len() > 0)), "nothing is appended");
    elect_preferred(&talk, "clicks", [new, old, paused]);
    let refused = producing.join().unwrap();
    cluster.run_ok(&format!("resume {paused}"));
    assert_eq!(code(&refused), ErrorCode::NotLeaderOrFollower);
    assert_eq!((refused.current_leader.leader_id, refused.current_leader.leader_epoch), (new, 1));
}

/// Reorders the replicas of partition 0 and elects the first one as leader.
fn elect_preferred(talk: &TestClient, topic: &str, replicas: [i32; 3]) {
    let order = ReassignablePartition { partition_index: 0, replicas: Some(replicas.to_vec()) };
    let topics = vec![ReassignableTopic { name: topic.to_owned(), partitions: vec![order] }];
    let reordered = talk.send(&AlterPartitionReassignmentsRequest { topics, ..Default::default() });
    assert_eq!((reordered.error_code, reordered.responses[0].partitions[0].error_code), (0, 0), "{reordered:?}");
    let topic_partitions = Some(vec![TopicPartitions { topic: topic.to_owned(), partitions: vec![0] }]);
    let elected = talk.send(&ElectLeadersRequest { election_type: 0, topic_partitions, timeout_ms: 30_000 });
    assert_eq!(elected.replica_election_results[0].partition_result[0].error_code, 0, "{elected:?}");
}

#[test]
#[ignore = "slow: make test-full"]
fn controlled_shutdown_moves_leadership_before_the_session_expires() {
    // The session timeout is longer than every wait in this test.
    let cluster = LocalCluster::start(3, &["broker.session.timeout.ms=900000"]);
    cluster.tool("topics create clicks --partitions 1 --replication-factor 3");
    cluster.wait_until_in_sync();
    let load = cluster.load("clicks", 0);
    let leader = cluster.leader("clicks", 0);
    let from = Instant::now();
    cluster.run_ok(&format!("stop {leader}"));
    load.wait_for_more(20);
    let until = Instant::now();
    let sent = load.stop();
    let gap = sent.max_latency(from, until);
    eprintln!("the controlled shutdown of the leader delayed writes by {gap:?}");
    check_time(gap, Duration::from_millis(200));
    assert_eq!(cluster.read("clicks", 0), (0..sent.records).collect::<Vec<_>>());
}

#[test]
fn another_controller_takes_over_after_a_kill() {
    let cluster = LocalCluster::start(3, SESSION);
    let first = cluster.controller();
    let killed = Instant::now();
    cluster.run_ok(&format!("kill {first}"));
    let mut created = false;
    wait_until(|| {
        let mut create = logbus(["topics", "create", "after", "--partitions", "1", "--replication-factor", "2"]);
        create.args(["--if-not-exists", "--timeout", "2s", "-b", cluster.bootstrap()]);
        created = command_result(create.output().unwrap()).code == 0;
        created
    });
    let took = killed.elapsed();
    assert!(created, "cannot create a topic without node {first}");
    eprintln!("created a topic {took:?} after the active controller was killed");
    check_time(took, Duration::from_secs(3));
    assert_ne!(cluster.controller(), first);
    cluster.run_ok("start");
    assert_eq!(cluster.states(), ["ok", "ok", "ok"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_rolling_restart_under_load_causes_no_loss_and_no_error() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create clicks --partitions 3 --replication-factor 3");
    cluster.wait_until_in_sync();
    let loads: Vec<_> = (0..3).map(|partition| cluster.load("clicks", partition)).collect();
    for node in 1..=3 {
        cluster.run_ok(&format!("stop {node}"));
        cluster.run_ok(&format!("start {node}"));
        cluster.wait_until_in_sync();
    }
    for load in &loads {
        load.wait_for_more(20);
    }
    for (partition, load) in (0..).zip(loads) {
        let sent = load.stop();
        assert_eq!(cluster.read("clicks", partition), (0..sent.records).collect::<Vec<_>>());
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn a_wiped_node_restarts_empty_and_catches_up_before_it_leads() {
    let cluster = LocalCluster::start(3, SESSION);
    cluster.tool("topics create clicks --partitions 3 --replication-factor 3");
    cluster.wait_until_in_sync();
    let loads: Vec<_> = (0..3).map(|partition| cluster.load("clicks", partition)).collect();
    let wiped = (1..=3).find(|id| *id != cluster.controller()).unwrap();
    cluster.run_ok(&format!("kill {wiped}"));
    let meta = |id: i32| MetaProperties::read(&cluster.node(id).join("data")).unwrap().unwrap();
    let cluster_id = meta(wiped).cluster_id;
    fs::remove_dir_all(cluster.node(wiped).join("data")).unwrap();
    for load in &loads {
        load.wait_for_more(20);
    }
    cluster.run_ok(&format!("start {wiped}"));
    assert_eq!(meta(wiped).cluster_id, cluster_id, "it is formatted for the same cluster");
    cluster.wait_until_in_sync();
    let counts: Vec<u64> = loads.into_iter().map(|load| load.stop().records).collect();
    // Only the wiped node and one other remain. They must take over the third node's partitions with all records.
    let other = (1..=3).find(|id| *id != wiped && *id != cluster.controller()).unwrap();
    cluster.run_ok(&format!("stop {other}"));
    for (partition, count) in (0..).zip(counts) {
        assert_eq!(cluster.read("clicks", partition), (0..count).collect::<Vec<_>>());
    }
    let states: Vec<Value> = cluster.status().into_iter().map(|node| node["state"].clone()).collect();
    assert_eq!(states.iter().filter(|state| **state == "ok").count(), 2, "{states:?}");
}
