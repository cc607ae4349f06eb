//! A disk that blocks writes delays only its own partitions, and the broker continues when it returns.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};
use logbus_wire::messages::elect_leaders::ElectLeadersRequest;
use logbus_wire::messages::metadata::MetadataRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::support::harness::{Broker, UNSYNCED, test_timeout, wait_until};
use crate::support::http::metric_value;
use crate::support::node::{Node, NodeBuilder};
use crate::support::node_cluster::NodeCluster;
use crate::support::syscall_fault::InjectedFault;
use crate::support::test_client::{TestClient, batch_of, code};

/// With these configs, neither a timeout nor a demotion ends a wait for a replica.
const NO_TIMEOUTS: &str =
    "replica.lag.time.max.ms=600000\nbroker.session.timeout.ms=600000\nlogbus.broker.demotion.enable=false";
/// With these, only a demotion does.
const ONLY_DEMOTIONS: &str = "replica.lag.time.max.ms=600000\nbroker.session.timeout.ms=600000";
const SHORT_HANG_TIMEOUT: &str = "logbus.log.dir.hang.timeout.ms=2000\nbroker.heartbeat.interval.ms=200";
/// A write that is blocked for this long is slow, and is logged.
const BLOCKED_TIME: Duration = Duration::from_millis(1100);
/// The number of the system call that appends to a log.
const PWRITEV: &str = if cfg!(target_arch = "aarch64") { "70" } else { "296" };
/// The number of the system call that syncs a log.
const FDATASYNC: &str = if cfg!(target_arch = "aarch64") { "83" } else { "75" };

fn first_segment(node: &Node, topic: &str) -> PathBuf {
    node.data().join(format!("{topic}-0/00000000000000000000.log"))
}

/// Waits until the tracer holds this many threads of a node in a write.
fn wait_for_blocked_writes(node: &Node, count: usize) {
    wait_for_blocked_calls(node, PWRITEV, count);
}

fn wait_for_blocked_calls(node: &Node, number: &str, count: usize) {
    let is_blocked = |task: &fs::DirEntry| {
        let call = fs::read_to_string(task.path().join("syscall")).unwrap_or_default();
        call.split(' ').next() == Some(number)
    };
    let blocked = || fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap().flatten().filter(is_blocked).count();
    assert!(wait_until(|| blocked() >= count), "{} of {count} calls have begun:\n{}", blocked(), node.log());
}

/// Produces one record with `acks=all` on a new connection and in another thread.
fn produce_in_background(address: &str, topic: &str) -> thread::JoinHandle<ErrorCode> {
    let address = address.to_owned();
    let topic = topic.to_owned();
    thread::spawn(move || code(&TestClient::connect(&address).produce(&topic, 0, batch_of(b"x", TimestampMs::now()))))
}

/// Produces one record with `acks=1`.
fn produce_with_one_ack(address: &str, topic: &str) -> ErrorCode {
    let data = PartitionProduceData { index: 0, records: Some(batch_of(b"x", TimestampMs::now()).into()) };
    let topic = TopicProduceData { name: topic.to_owned(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data: vec![topic], ..Default::default() };
    code(&TestClient::connect(address).send(&request).responses[0].partition_responses[0])
}

/// Returns the leader and the leader epoch of partition 0, as broker 1 reports them.
fn leader_and_epoch(cluster: &NodeCluster, topic: &str) -> (i32, i32) {
    let topics = cluster.client(1).send(&MetadataRequest { topics: None, ..Default::default() }).topics;
    let found = topics.iter().find(|found| found.name.as_deref() == Some(topic)).unwrap();
    (found.partitions[0].leader_id, found.partitions[0].leader_epoch)
}

/// Changes the order of the replicas of partition 0.
fn reorder_replicas(cluster: &NodeCluster, topic: &str, replicas: &[i32]) {
    let partition = ReassignablePartition { partition_index: 0, replicas: Some(replicas.to_vec()) };
    let topics = vec![ReassignableTopic { name: topic.to_owned(), partitions: vec![partition] }];
    let request = AlterPartitionReassignmentsRequest { timeout_ms: 30_000, topics, ..Default::default() };
    assert!(wait_until(|| cluster.client(1).send(&request).error_code == 0));
}

/// Elects broker 1 for a partition that has its replicas on the brokers 0 and 1.
fn move_leader_to_broker_1(cluster: &NodeCluster, topic: &str) {
    reorder_replicas(cluster, topic, &[1, 0]);
    let elect = ElectLeadersRequest { timeout_ms: 10_000, topic_partitions: None, ..Default::default() };
    assert!(wait_until(|| {
        cluster.client(1).send(&elect);
        leader_and_epoch(cluster, topic).0 == 1
    }));
}

fn create_and_write(cluster: &NodeCluster, topic: &str) {
    cluster.tool(&format!("topics create {topic} --assignment 0:1"));
    cluster.produce(0, topic, b"first");
}

#[test]
fn a_leader_serves_its_other_partitions_while_more_appends_hang_than_it_has_workers() {
    let node = |id| NodeBuilder::combined(id).properties(NO_TIMEOUTS).env(&[("TOKIO_WORKER_THREADS", "3")]);
    let cluster = NodeCluster::of([node(0), node(1)]);
    let leader = &cluster.nodes[0];
    let hung = ["a", "b", "c", "d", "e"];
    for topic in hung.into_iter().chain(["healthy"]) {
        create_and_write(&cluster, topic);
    }

    let files = hung.map(|topic| first_segment(leader, topic));
    let Some(fault) = InjectedFault::hang_all("hung appends", leader.pid(), "pwritev", &files) else { return };
    let producers = hung.map(|topic| produce_in_background(cluster.address(0), topic));
    wait_for_blocked_writes(leader, hung.len());

    // The follower's fetches cover the hung partitions too.
    cluster.produce(0, "healthy", b"second");
    let client = cluster.client(0);
    for topic in hung {
        assert_eq!(client.fetch(topic, 0, 0).high_watermark, 1);
    }
    let described = client.send(&DescribeLogDirsRequest { topics: None });
    assert_eq!(described.results[0].topics.len(), hung.len() + 1);

    drop(fault);
    for (producer, topic) in producers.into_iter().zip(hung) {
        assert_eq!(producer.join().unwrap(), ErrorCode::None);
        assert_eq!(client.read(topic, 0, 2), [&b"first"[..], b"x"]);
    }
}

#[test]
fn a_hung_append_delays_no_metadata_and_is_not_acknowledged_by_a_former_leader() {
    let mut cluster = NodeCluster::start(3, NO_TIMEOUTS);
    cluster.tool("topics create hung --assignment 0:1:2");
    cluster.produce(0, "hung", b"first");
    let file = first_segment(&cluster.nodes[0], "hung");

    let Some(fault) = InjectedFault::hang("a hung append", cluster.nodes[0].pid(), "pwritev", &file) else { return };
    let address = cluster.address(0).to_owned();
    let producer = thread::spawn(move || produce_with_one_ack(&address, "hung"));
    wait_for_blocked_writes(&cluster.nodes[0], 1);

    // The hung partition loses a follower and then its leadership.
    cluster.nodes[2].stop();
    create_and_write(&cluster, "second");
    reorder_replicas(&cluster, "hung", &[1, 0, 2]);
    let elect = ElectLeadersRequest { timeout_ms: 10_000, topic_partitions: None, ..Default::default() };
    assert!(wait_until(|| {
        cluster.client(1).send(&elect);
        leader_and_epoch(&cluster, "hung").0 == 1
    }));
    cluster.tool("topics create third --assignment 1:0");
    cluster.produce(1, "third", b"first");
    assert_eq!(cluster.isr(1, "third"), [0, 1]);

    drop(fault);
    assert_eq!(producer.join().unwrap(), ErrorCode::NotLeaderOrFollower);
    cluster.produce(1, "hung", b"second");
    assert_eq!(cluster.client(1).read("hung", 0, 2), [&b"first"[..], b"second"]);
    assert_eq!(fs::read(first_segment(&cluster.nodes[1], "hung")).unwrap(), fs::read(&file).unwrap());
}

#[test]
fn a_follower_with_a_slow_disk_replicates_its_other_partitions_meanwhile() {
    let cluster = NodeCluster::start(2, NO_TIMEOUTS);
    let follower = &cluster.nodes[1];
    create_and_write(&cluster, "slow");
    create_and_write(&cluster, "healthy");
    let file = first_segment(follower, "slow");
    let hang = || InjectedFault::hang("a slow follower", follower.pid(), "pwritev", &file);

    // Only the end of the first write shows that the disk is slow.
    let Some(fault) = hang() else { return };
    let producer = produce_in_background(cluster.address(0), "slow");
    wait_for_blocked_writes(follower, 1);
    thread::sleep(BLOCKED_TIME);
    drop(fault);
    assert_eq!(producer.join().unwrap(), ErrorCode::None);

    let Some(fault) = hang() else { return };
    let producer = produce_in_background(cluster.address(0), "slow");
    wait_for_blocked_writes(follower, 1);
    cluster.produce(0, "healthy", b"second");
    assert!(!producer.is_finished(), "the follower acknowledged a record that it has not written");

    drop(fault);
    assert_eq!(producer.join().unwrap(), ErrorCode::None);
    assert_eq!(fs::read(first_segment(&cluster.nodes[0], "slow")).unwrap(), fs::read(&file).unwrap());
}

#[test]
fn a_follower_syncs_all_partitions_of_a_response_before_it_acknowledges_them() {
    let nodes = [NodeBuilder::combined(0), NodeBuilder::broker(1)];
    let cluster = NodeCluster::of(nodes.map(|node| node.properties(NO_TIMEOUTS)));
    let follower = &cluster.nodes[1];
    let signal = |name: &str| {
        assert!(Command::new("kill").args([name, &follower.pid().to_string()]).status().unwrap().success())
    };
    let synced = ["a", "b"];
    cluster.tool("topics create plain --assignment 0:1 -c flush.messages=9223372036854775807");
    cluster.produce(0, "plain", b"first");
    for topic in synced {
        cluster.tool(&format!("topics create {topic} --assignment 0:1"));
        cluster.produce(0, topic, b"first");
    }

    // The first record ends the follower's waiting fetch, so the next response has both of the others.
    signal("-STOP");
    for topic in ["plain", "a", "b"] {
        assert_eq!(produce_with_one_ack(cluster.address(0), topic), ErrorCode::None);
    }
    let files = synced.map(|topic| first_segment(follower, topic));
    let Some(fault) = InjectedFault::hang_all("a shared round", follower.pid(), "fdatasync", &files) else { return };
    signal("-CONT");

    // One thread syncs the logs of a fast disk in turn, so the second call may not begin.
    wait_for_blocked_calls(follower, FDATASYNC, 1);
    let client = cluster.client(0);
    let high_watermarks = || synced.map(|topic| client.fetch(topic, 0, 0).high_watermark);
    thread::sleep(BLOCKED_TIME);
    assert_eq!(high_watermarks(), [1, 1]);

    drop(fault);
    assert!(wait_until(|| high_watermarks() == [2, 2]));
}

#[test]
fn a_new_follower_syncs_its_records_before_it_acknowledges_them() {
    let no_periodic_sync = "log.initial.task.delay.ms=600000\nlog.flush.offset.checkpoint.interval.ms=600000";
    let cluster = NodeCluster::start(2, &format!("{NO_TIMEOUTS}\n{UNSYNCED}\n{no_periodic_sync}"));
    let former_leader = &cluster.nodes[0];

    // This leaves a record that is not synced, as a leader change between an append and its sync does.
    create_and_write(&cluster, "t");
    cluster.tool("configs set --topic t flush.messages=1");
    let file = first_segment(former_leader, "t");
    let Some(fault) = InjectedFault::hang("a new follower", former_leader.pid(), "fdatasync", &file) else { return };

    move_leader_to_broker_1(&cluster, "t");

    assert!(wait_until(|| produce_with_one_ack(cluster.address(1), "t") == ErrorCode::None));
    wait_for_blocked_calls(former_leader, FDATASYNC, 1);
    thread::sleep(BLOCKED_TIME);
    let client = cluster.client(1);
    assert!(client.fetch("t", 0, 0).high_watermark < 2);

    drop(fault);
    assert!(wait_until(|| client.fetch("t", 0, 0).high_watermark == 2));
}

#[test]
fn a_follower_whose_sync_hangs_keeps_fetching_and_acknowledges_nothing() {
    let cluster = NodeCluster::start(2, NO_TIMEOUTS);
    let follower = &cluster.nodes[1];
    cluster.tool("topics create t --assignment 0:1");
    cluster.produce(0, "t", b"first");
    let file = first_segment(follower, "t");
    let Some(fault) = InjectedFault::hang("fetching ahead", follower.pid(), "fdatasync", &file) else { return };

    let size = |node| fs::metadata(first_segment(node, "t")).unwrap().len();
    for _ in 0..3 {
        assert_eq!(produce_with_one_ack(cluster.address(0), "t"), ErrorCode::None);
        assert!(wait_until(|| size(follower) == size(&cluster.nodes[0])));
    }
    let client = cluster.client(0);
    assert_eq!(client.fetch("t", 0, 0).high_watermark, 1);

    drop(fault);
    assert!(wait_until(|| client.fetch("t", 0, 0).high_watermark == 4));
}

#[test]
fn a_new_leader_commits_no_record_until_its_own_sync_has_ended() {
    let cluster = NodeCluster::start(2, NO_TIMEOUTS);
    let follower = &cluster.nodes[1];
    cluster.tool("topics create t --assignment 0:1");
    cluster.produce(0, "t", b"first");

    let file = first_segment(follower, "t");
    let Some(fault) = InjectedFault::hang("a new leader", follower.pid(), "fdatasync", &file) else { return };
    assert_eq!(produce_with_one_ack(cluster.address(0), "t"), ErrorCode::None);
    let size = |node| fs::metadata(first_segment(node, "t")).unwrap().len();
    assert!(wait_until(|| size(follower) == size(&cluster.nodes[0])));
    move_leader_to_broker_1(&cluster, "t");

    let client = cluster.client(1);
    thread::sleep(BLOCKED_TIME);
    assert!(client.fetch("t", 0, 0).high_watermark < 2);

    drop(fault);
    assert!(wait_until(|| client.fetch("t", 0, 0).high_watermark == 2));
}

#[test]
fn slow_writes_are_counted_and_logged_with_their_directory() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    assert_eq!(produce_in_background(&broker.bootstrap(), "t").join().unwrap(), ErrorCode::None);
    let slow_writes = || metric_value(&broker, "logbus_log_dir_slow_writes_total{dir=");
    let before = slow_writes();

    let Some(fault) = InjectedFault::hang("slow writes", broker.pid(), "pwritev", &first_segment(&broker, "t")) else {
        return;
    };
    let producer = produce_in_background(&broker.bootstrap(), "t");
    wait_for_blocked_writes(&broker, 1);
    assert_eq!(slow_writes(), before, "a scrape does not wait for the write");
    thread::sleep(BLOCKED_TIME);
    drop(fault);

    assert_eq!(producer.join().unwrap(), ErrorCode::None);
    assert_eq!(slow_writes(), before + 1.0);
    let log = broker.wait_for_log("writes to the log directory are slow");
    let line = log.lines().find(|line| line.contains("are slow")).unwrap();
    assert!(line.contains(&broker.data().display().to_string()), "{line}");
}

/// Blocks the syncs of a node's test write, and of its metadata log if that is on the same disk.
fn stall_disk(node: &Node, has_metadata_log: bool) -> Option<InjectedFault> {
    let mut files = vec![node.data().join("logbus-disk-probe")];
    if has_metadata_log {
        files.push(first_segment(node, "__cluster_metadata"));
    }
    InjectedFault::hang_all("a stalled disk", node.pid(), "fdatasync", &files)
}

/// Returns whether a broker closes the connection in response to ApiVersions.
fn closes_connections(address: &str) -> bool {
    const API_VERSIONS_V0: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];

    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    stream.write_all(&API_VERSIONS_V0).and_then(|()| stream.read_exact(&mut [0])).is_err()
}

#[test]
fn a_broker_with_a_hung_disk_is_demoted_until_it_has_kept_up() {
    let cluster = NodeCluster::start(3, ONLY_DEMOTIONS);
    cluster.tool("topics create t --assignment 2:0:1");
    cluster.tool("topics create needed --assignment 2:0 -c min.insync.replicas=2");
    cluster.produce(2, "t", b"first");

    let Some(fault) = stall_disk(&cluster.nodes[2], false) else { return };
    assert!(wait_until(|| cluster.isr(1, "t") == [0, 1]));
    cluster.produce(0, "t", b"second");
    assert_eq!((leader_and_epoch(&cluster, "needed").0, cluster.isr(1, "needed").len()), (0, 2));

    // It keeps fetching.
    let records = |node: usize| fs::read(first_segment(&cluster.nodes[node], "t")).unwrap();
    assert!(wait_until(|| records(2) == records(0)));

    drop(fault);
    cluster.wait_for_isr("t", &[0, 1, 2]);
}

#[test]
fn a_demoted_broker_that_cannot_apply_metadata_refuses_clients_until_it_has_caught_up() {
    let broker = |id| NodeBuilder::broker(id).properties(ONLY_DEMOTIONS);
    let combined = NodeBuilder::combined(0).properties(ONLY_DEMOTIONS);
    let cluster = NodeCluster::of([combined, broker(1), broker(2)]);
    let hung = &cluster.nodes[2];
    cluster.tool("topics create t --assignment 2:0:1");
    cluster.produce(2, "t", b"first");

    let mut silent_client = TcpStream::connect(cluster.address(2)).unwrap();
    silent_client.set_read_timeout(Some(test_timeout())).unwrap();

    let Some(fault) = stall_disk(hung, true) else { return };
    assert!(wait_until(|| cluster.isr(1, "t") == [0, 1]));
    cluster.produce(0, "t", b"second");

    // It does not know that others have taken over, so it must not respond to clients.
    assert_eq!(silent_client.read(&mut [0]).unwrap(), 0);
    assert!(closes_connections(cluster.address(2)));

    drop(fault);
    assert!(wait_until(|| !closes_connections(cluster.address(2))));
}

#[test]
fn a_mostly_paused_broker_is_demoted_and_rejoins_an_isr_that_needs_it() {
    let broker = |id| NodeBuilder::broker(id).properties(ONLY_DEMOTIONS);
    let combined = NodeBuilder::combined(0).properties(ONLY_DEMOTIONS);
    let mut cluster = NodeCluster::of([combined, broker(1), broker(2)]);
    cluster.tool("topics create t --assignment 2:0:1");
    cluster.produce(2, "t", b"first");

    let pid = cluster.nodes[2].pid().to_string();
    let signal = |name: &str| assert!(Command::new("kill").args([name, &pid]).status().unwrap().success());
    assert!(wait_until(|| {
        signal("-STOP");
        thread::sleep(Duration::from_secs(3));
        signal("-CONT");
        cluster.isr(1, "t") == [0, 1]
    }));

    cluster.nodes[1].kill();
    assert!(wait_until(|| cluster.isr(0, "t") == [0, 2]));
    cluster.produce(0, "t", b"second");
}

#[test]
fn a_stall_of_every_disk_ends_by_itself_and_moves_no_leader() {
    let cluster = NodeCluster::start(3, &format!("{ONLY_DEMOTIONS}\nlogbus.log.dir.hang.timeout.ms=8000"));
    cluster.tool("topics create t --assignment 0:1:2");
    cluster.produce(0, "t", b"first");

    let faults: Option<Vec<InjectedFault>> = cluster.nodes.iter().map(|node| stall_disk(node, true)).collect();
    let Some(faults) = faults else { return };
    for node in &cluster.nodes {
        node.wait_for_log("did not complete a write");
    }
    drop(faults);

    for node in &cluster.nodes {
        node.wait_for_log("the disk responds again");
        node.wait_for_status("ready");
    }
    cluster.produce(0, "t", b"second");
    assert_eq!(leader_and_epoch(&cluster, "t"), (0, 0));
    assert_eq!(cluster.isr(0, "t"), [0, 1, 2]);
}

#[test]
#[ignore = "slow: make test-full"]
fn no_broker_is_demoted_while_the_disks_of_all_brokers_hang() {
    let config = format!("{ONLY_DEMOTIONS}\nlogbus.log.dir.hang.timeout.ms=8000");
    let cluster = NodeCluster::of([
        NodeBuilder::broker(0).properties(&config),
        NodeBuilder::broker(1).properties(&config),
        NodeBuilder::controller(101).properties(ONLY_DEMOTIONS),
    ]);
    let brokers = &cluster.nodes[..2];
    create_and_write(&cluster, "t");

    let faults: Option<Vec<InjectedFault>> = brokers.iter().map(|node| stall_disk(node, false)).collect();
    let Some(mut faults) = faults else { return };
    for node in brokers {
        node.wait_for_log("did not complete a write");
    }
    thread::sleep(Duration::from_secs(6));
    assert_eq!(leader_and_epoch(&cluster, "t"), (0, 0));
    assert!(!closes_connections(cluster.address(0)));

    drop(faults.pop());
    assert!(wait_until(|| leader_and_epoch(&cluster, "t") == (1, 1)));
}

#[test]
fn a_broker_that_cannot_send_heartbeats_refuses_clients_while_its_disk_hangs() {
    let config = format!("{SHORT_HANG_TIMEOUT}\nbroker.session.timeout.ms=2000");
    let mut cluster = NodeCluster::of([NodeBuilder::broker(0).properties(&config), NodeBuilder::controller(101)]);

    let Some(fault) = stall_disk(&cluster.nodes[0], false) else { return };
    cluster.nodes[1].kill();
    assert!(wait_until(|| closes_connections(cluster.address(0))));

    drop(fault);
    cluster.nodes[0].wait_for_log("the disk responds again");
    assert!(closes_connections(cluster.address(0)), "it may have been fenced meanwhile");

    cluster.nodes[1].restart();
    assert!(wait_until(|| !closes_connections(cluster.address(0))));
}

#[test]
fn an_active_controller_with_a_hung_disk_hands_over() {
    let controller = |id| NodeBuilder::controller(id).properties(SHORT_HANG_TIMEOUT);
    let cluster = NodeCluster::of([controller(101), controller(102), controller(103), NodeBuilder::broker(1)]);
    let controllers = &cluster.nodes[..3];
    let active = || {
        let request = DescribeQuorumRequest {
            topics: vec![DescribeQuorumRequestTopicData {
                topic_name: "__cluster_metadata".to_owned(),
                partitions: vec![DescribeQuorumRequestPartitionData::default()],
            }],
        };
        let response = cluster.client(3).send(&request);
        Some(response.topics.first()?.partitions.first().filter(|partition| partition.error_code == 0)?.leader_id)
    };
    let mut before = None;
    assert!(wait_until(|| {
        before = active();
        before.is_some()
    }));

    let hung = &controllers[usize::try_from(before.unwrap() - 101).unwrap()];
    let Some(_fault) = stall_disk(hung, true) else { return };
    assert!(wait_until(|| active().is_some_and(|id| Some(id) != before)), "{}", hung.log());
}
