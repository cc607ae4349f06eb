//! What a returning replica truncates, and what it reports: an alarm needs evidence that committed records are gone.

use std::fs;
use std::process::Command;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::support::harness::{command_result, logbus, run_with_stdin, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{batch_of, code};

const QUICK_CHECKS: &str =
    "log.cleaner.backoff.ms=100\nlog.initial.task.delay.ms=0\nlog.retention.check.interval.ms=500";
const COMPACTED: &str =
    "--config cleanup.policy=compact --config segment.bytes=1048576 --config min.cleanable.dirty.ratio=0.01";

/// Returns the IDs of the findings about records that were lost or set aside.
fn findings(cluster: &NodeCluster) -> Vec<String> {
    let health = logbus(["health", "--sample", "0", "-o", "json", "-b", cluster.address(0)]).output().unwrap();
    let document: serde_json::Value = serde_json::from_str(&command_result(health).out).unwrap();
    let found = document["data"].as_array().unwrap().iter().flat_map(|check| check["findings"].as_array().unwrap());
    found.map(|finding| finding["id"].as_str().unwrap().to_owned()).filter(|id| id.starts_with("records-")).collect()
}

/// Overwrites the only key until the cleaner of `leader` has removed every earlier record.
fn overwrite_until_compacted(cluster: &NodeCluster, leader: usize) {
    (0..3).for_each(|_| cluster.produce(leader, "table", b"early"));
    (0..4).for_each(|_| cluster.produce(leader, "table", &[b'x'; 600_000]));
    let first = cluster.nodes[leader].path("data/table-0/00000000000000000000.log");
    let is_compacted = |bytes: Vec<u8>| !bytes.windows(5).any(|part| part == b"early");
    assert!(wait_until(|| fs::read(&first).is_ok_and(is_compacted)));
}

/// Writes a key that is never overwritten, so that a copy of the compacted log still has the first epoch.
fn write_cold_key(cluster: &NodeCluster) {
    let mut produce = logbus(["produce", "table", "--key", "cold", "-b", cluster.address(0)]);
    assert_eq!(run_with_stdin(&mut produce, "value\n").code, 0);
}

fn reassign(cluster: &NodeCluster, replicas: Vec<i32>) {
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas) }];
    let topics = vec![ReassignableTopic { name: "table".to_owned(), partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    assert!(wait_until(|| cluster.client(0).send(&request).error_code == 0));
}

fn has_record(cluster: &NodeCluster, node: usize, value: &[u8]) -> bool {
    let files = fs::read_dir(cluster.nodes[node].path("data/table-0")).unwrap().map(|entry| entry.unwrap().path());
    let mut segments = files.filter(|path| path.extension().is_some_and(|kind| kind == "log")).flat_map(fs::read);
    segments.any(|bytes| bytes.windows(value.len()).any(|part| part == value))
}

/// Kills leader 2 with a record that follower 1 does not have.
fn kill_leader_with_a_tail(cluster: &mut NodeCluster) {
    let signal =
        |name: &str, pid: u32| assert!(Command::new("kill").args([name, &pid.to_string()]).status().unwrap().success());
    signal("-STOP", cluster.nodes[1].pid());
    // The first record may still reach the follower's socket, in the response to its last fetch.
    for value in [&b"early, and perhaps replicated"[..], b"unreplicated"] {
        let records = Some(batch_of(value, TimestampMs::now()).into());
        let partition_data = vec![PartitionProduceData { index: 0, records }];
        let topic_data = vec![TopicProduceData { name: "table".to_owned(), partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 600, topic_data, ..Default::default() };
        cluster.client(2).send(&request);
    }
    assert!(has_record(cluster, 2, b"unreplicated"));
    cluster.nodes[2].kill();
    signal("-CONT", cluster.nodes[1].pid());
}

#[test]
fn a_crashed_leader_drops_its_tail_without_a_warning_after_the_others_have_compacted_and_restarted() {
    let mut cluster = NodeCluster::start(3, &format!("{QUICK_CHECKS}\nbroker.session.timeout.ms=60000"));
    cluster.tool(&format!("topics create table --assignment 2:1 {COMPACTED}"));
    cluster.produce(2, "table", b"early");
    kill_leader_with_a_tail(&mut cluster);
    overwrite_until_compacted(&cluster, 1);
    cluster.nodes[1].stop();
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_status("ready");

    cluster.nodes[2].restart();
    cluster.wait_for_isr("table", &[1, 2]);
    assert!(!has_record(&cluster, 2, b"unreplicated"));
    assert_eq!(findings(&cluster), [""; 0]);
}

#[test]
fn a_crashed_leader_drops_its_tail_although_the_new_leader_has_copied_a_compacted_log() {
    let mut cluster = NodeCluster::start(3, &format!("{QUICK_CHECKS}\nbroker.session.timeout.ms=60000"));
    cluster.tool(&format!("topics create table --assignment 2:1 {COMPACTED}"));
    write_cold_key(&cluster);
    kill_leader_with_a_tail(&mut cluster);
    overwrite_until_compacted(&cluster, 1);
    reassign(&cluster, vec![0]);
    cluster.wait_for_isr("table", &[0]);
    reassign(&cluster, vec![0, 2]);

    cluster.nodes[2].restart();
    cluster.wait_for_isr("table", &[0, 2]);
    assert!(has_record(&cluster, 2, b"cold") && !has_record(&cluster, 2, b"unreplicated"));
    assert_eq!(findings(&cluster), [""; 0]);
}

#[test]
fn a_tail_that_an_unclean_election_discards_is_reported_although_no_checkpoint_shows_it() {
    let mut cluster = NodeCluster::start(3, "replica.high.watermark.checkpoint.interval.ms=3600000");
    cluster.tool("topics create table --assignment 2:1");
    cluster.produce(2, "table", b"kept");
    cluster.nodes[1].stop();
    cluster.produce(2, "table", b"committed");
    cluster.nodes[2].kill();
    cluster.nodes[1].restart();
    let elect = || logbus(["partitions", "elect", "table:0", "--unclean", "--yes", "-b", cluster.address(0)]).output();
    assert!(wait_until(|| elect().is_ok_and(|output| output.status.success()) && cluster.isr(0, "table") == [1]));
    cluster.nodes[2].restart();
    cluster.wait_for_isr("table", &[1, 2]);
    assert!(wait_until(|| findings(&cluster) == ["records-set-aside:2"]), "{:?}", findings(&cluster));
}

#[test]
fn an_epoch_that_compaction_emptied_is_not_reported_as_lost() {
    for replicas in [vec![0, 2], vec![0]] {
        let mut cluster = NodeCluster::start(3, QUICK_CHECKS);
        cluster.tool(&format!("topics create table --assignment 1:2 {COMPACTED}"));
        write_cold_key(&cluster);
        reassign(&cluster, vec![2, 1]);
        let elect = || logbus(["partitions", "elect", "table:0", "-b", cluster.address(0)]).output().unwrap();
        let send = || code(&cluster.client(2).produce("table", 0, batch_of(b"early", TimestampMs::now())));
        assert!(wait_until(|| elect().status.success() && send() == ErrorCode::None));
        cluster.nodes[2].stop();
        overwrite_until_compacted(&cluster, 1);

        reassign(&cluster, vec![0, 1, 2]);
        cluster.wait_for_isr("table", &[0, 1]);
        reassign(&cluster, vec![0]);
        cluster.wait_for_isr("table", &[0]);
        reassign(&cluster, replicas.clone());
        cluster.nodes[2].restart();
        cluster.nodes[2].wait_for_status("ready");
        let set_aside = || logbus(["storage", "set-aside", "-o", "json"]).arg(cluster.nodes[2].path("data")).output();
        let is_settled = || {
            let listed: serde_json::Value = serde_json::from_slice(&set_aside().unwrap().stdout).unwrap();
            let manifest = listed["data"][0]["path"].as_str().map(|dir| format!("{dir}/logbus-set-aside.json"));
            manifest.and_then(|path| fs::read_to_string(path).ok()).is_some_and(|text| !text.contains("unconfirmed"))
        };
        assert!(wait_until(is_settled), "{}", cluster.nodes[2].log());
        assert_eq!(findings(&cluster), [""; 0], "replicas {replicas:?}");
    }
}
