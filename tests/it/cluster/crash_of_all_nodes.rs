//! Elections after a crash of all nodes, with synced replicas and with replicas that have lost acknowledged records.

use std::fs;
use std::path::Path;
use std::process::Command;

use logbus_log::files::{
    FENCED_BROKERS_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT, WRITTEN_CHECKPOINT,
    read_synced_replicas,
};

use crate::support::harness::{UNSYNCED, command_result, logbus, wait_until};
use crate::support::node::Node;
use crate::support::node_cluster::NodeCluster;

const RECORDS: usize = 100;
const SEGMENT: &str = "00000000000000000000.log";

fn values() -> Vec<Vec<u8>> {
    (0..RECORDS).map(|n| format!("{n:03}").into_bytes()).collect()
}

/// Kills three unsynced nodes that have a topic for each entry of `short`, whose nodes then lose 40 of its records.
fn crash(short: &[(&str, &[usize])]) -> NodeCluster {
    crash_formatted(short, &[])
}

fn crash_formatted(short: &[(&str, &[usize])], format_args: &[&str]) -> NodeCluster {
    let mut cluster = NodeCluster::formatted(3, &format!("min.insync.replicas=2\n{UNSYNCED}"), format_args);
    for (topic, _) in short {
        cluster.tool(&format!("topics create {topic} --assignment 0:1:2"));
        values().iter().for_each(|value| cluster.produce(0, topic, value));
    }
    kill_together(&mut cluster.nodes);
    for (topic, id) in short.iter().flat_map(|(topic, ids)| ids.iter().map(move |id| (topic, *id))) {
        let path = cluster.nodes[id].path(&format!("data/{topic}-0/{SEGMENT}"));
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_len(file.metadata().unwrap().len() / 100 * 60).unwrap();
    }
    cluster
}

fn kill_together(nodes: &mut [Node]) {
    // Stop all nodes first, so that no controller sees another node die.
    let pids = nodes.iter().map(|node| node.pid().to_string());
    assert!(Command::new("sh").args(["-c", "kill -STOP $*", "sh"]).args(pids).status().unwrap().success());
    nodes.iter_mut().for_each(|node| node.kill());
}

fn last_offset(dir: &Path) -> i64 {
    let dump = command_result(logbus(["dump-log"]).arg(dir.join("*.log")).output().unwrap());
    let line = dump.out.lines().rfind(|line| line.starts_with("baseOffset")).unwrap_or_else(|| panic!("{dump:?}"));
    line.split(' ').skip_while(|word| *word != "lastOffset:").nth(1).unwrap().parse().unwrap()
}

/// Starts node 2 after the others, and checks that every replica ends up with every record.
fn start_and_check(cluster: &mut NodeCluster, topics: &[&str]) {
    for ids in [0..2, 2..3] {
        cluster.nodes[ids.clone()].iter_mut().for_each(|node| node.restart());
        cluster.nodes[ids].iter().for_each(|node| node.wait_for_status("ready"));
    }
    for topic in topics {
        cluster.wait_for_isr(topic, &[0, 1, 2]);
        for node in &cluster.nodes {
            let end = || last_offset(&node.path(&format!("data/{topic}-0")));
            assert!(wait_until(|| end() == RECORDS as i64 - 1), "{topic} ends at offset {}", end());
        }
        assert_eq!(cluster.client(0).read(topic, 0, RECORDS), values(), "{topic}");
    }
}

#[test]
fn synced_replicas_continue_without_a_node_that_does_not_return() {
    for format_args in [&[][..], &["--release-version", "3.9"]] {
        let mut cluster = NodeCluster::formatted(3, "min.insync.replicas=2", format_args);
        let lists = |cluster: &NodeCluster, count: usize| {
            cluster.nodes.iter().all(|node| read_synced_replicas(&node.path("data")).unwrap().len() == count)
        };
        for topic in ["t", "unsynced"] {
            cluster.tool(&format!("topics create {topic} --assignment 2:0:1"));
        }
        values().iter().for_each(|value| cluster.produce(2, "t", value));
        assert!(wait_until(|| lists(&cluster, 2)));
        cluster.tool("configs set --topic unsynced flush.messages=1000");
        assert!(wait_until(|| lists(&cluster, 1)));

        kill_together(&mut cluster.nodes);
        cluster.nodes[..2].iter_mut().for_each(|node| node.restart());
        cluster.nodes[..2].iter().for_each(|node| node.wait_for_status("ready"));
        cluster.wait_for_isr("t", &[0, 1]);

        // The logs are equal, so the first of them in the assignment leads.
        cluster.produce(0, "t", b"after");
        let expected = [values(), vec![b"after".to_vec()]].concat();
        assert_eq!(cluster.client(0).read("t", 0, RECORDS + 1), expected);
        assert!(!cluster.isr(0, "unsynced").contains(&0) && !cluster.isr(0, "unsynced").contains(&1));

        cluster.nodes[2].restart();
        cluster.nodes[2].wait_for_status("ready");
        cluster.wait_for_isr("t", &[0, 1, 2]);
        for node in &cluster.nodes {
            let log = node.log();
            assert!(!log.contains("records were lost") && !log.contains("may have been committed"), "{log}");
        }
    }
}

#[test]
fn nothing_is_lost_whichever_replicas_are_short() {
    let short: [(&str, &[usize]); 5] =
        [("late", &[2]), ("leader", &[0]), ("follower", &[1]), ("two", &[0, 2]), ("early", &[0, 1])];
    start_and_check(&mut crash(&short), &short.map(|(topic, _)| topic));
}

#[test]
fn the_last_node_to_start_does_not_truncate_the_others_at_the_feature_levels_of_kafka_3_9() {
    let short: [(&str, &[usize]); 2] = [("late", &[2]), ("early", &[0, 1])];
    let mut cluster = crash_formatted(&short, &["--release-version", "3.9"]);
    start_and_check(&mut cluster, &short.map(|(topic, _)| topic));
}

#[test]
fn the_valid_prefix_of_a_corrupt_log_wins_over_shorter_logs() {
    let mut cluster = crash(&[("t", &[0, 2])]);
    let path = cluster.nodes[1].path(&format!("data/t-0/{SEGMENT}"));
    let mut bytes = fs::read(&path).unwrap();
    let end_of_batch_90 = bytes.len() / RECORDS * 91;
    bytes[end_of_batch_90 - 2] ^= 1;
    fs::write(&path, bytes).unwrap();
    // Recovery scans only what these do not cover.
    for checkpoint in [RECOVERY_POINT_CHECKPOINT, WRITTEN_CHECKPOINT] {
        fs::write(cluster.nodes[1].path("data").join(checkpoint), "").unwrap();
    }
    // Without this checkpoint, a node that repairs its log as a follower before the election cannot know that the
    // records which it sets aside were committed. Whether it does that depends on the order in which the nodes register.
    fs::write(cluster.nodes[1].path("data").join(REPLICATION_OFFSET_CHECKPOINT), "0\n1\nt 0 100\n").unwrap();

    cluster.nodes.iter_mut().for_each(|node| node.restart());
    cluster.nodes.iter().for_each(|node| node.wait_for_status("ready"));
    cluster.wait_for_isr("t", &[0, 1, 2]);
    cluster.nodes[1].wait_for_log("committed records were lost at offsets 90 to 99");
    assert_eq!(cluster.client(1).read("t", 0, 90), values()[..90]);
}

#[test]
fn a_node_that_was_out_before_the_crash_is_not_awaited() {
    let mut cluster = NodeCluster::start(3, &format!("min.insync.replicas=2\n{UNSYNCED}"));
    cluster.tool("topics create t --assignment 0:1:2");
    cluster.produce(0, "t", b"a");
    cluster.nodes[2].stop();
    cluster.produce(0, "t", b"b");
    let checkpoint = cluster.nodes[0].path("data").join(FENCED_BROKERS_CHECKPOINT);
    assert!(wait_until(|| checkpoint.exists()));

    kill_together(&mut cluster.nodes[..2]);
    cluster.nodes[..2].iter_mut().for_each(|node| node.restart());
    cluster.nodes[..2].iter().for_each(|node| node.wait_for_status("ready"));
    cluster.produce(0, "t", b"c");
    assert_eq!(cluster.client(0).read("t", 0, 3), [b"a", b"b", b"c"]);
}

#[test]
fn health_names_the_dead_broker_and_the_election_that_goes_on_with_the_longest_replica() {
    let mut cluster = crash(&[("t", &[0])]);
    cluster.nodes[..2].iter_mut().for_each(|node| node.restart());
    cluster.nodes[..2].iter().for_each(|node| node.wait_for_status("ready"));
    let run = |line: &str| command_result(logbus(line.split(' ')).args(["-b", cluster.address(0)]).output().unwrap());
    let health = || run("health --sample 0 -o json");
    assert!(wait_until(|| health().out.contains("the controller waits for broker 2,")), "{:?}", health());
    assert!(health().out.contains("logbus partitions elect t:0 --unclean --dry-run"), "{:?}", health());

    let preview = || run("partitions elect t:0 --unclean --dry-run");
    assert!(wait_until(|| preview().out.contains("0=60 1=100 2=unknown")), "{:?}", preview());
    assert!(preview().out.contains("would get a new leader: broker 1\n"), "{:?}", preview());
    assert_eq!(run("partitions elect t:0 --unclean --yes").code, 0);
    cluster.wait_for_isr("t", &[0, 1]);
    assert_eq!(cluster.client(1).read("t", 0, RECORDS), values());
}

#[test]
fn a_replica_that_had_left_the_isr_is_awaited_only_until_the_timeout() {
    let mut cluster = NodeCluster::start(3, &format!("unclean.recovery.timeout.ms=500\n{UNSYNCED}"));
    cluster.tool("topics create t --assignment 0:1");
    cluster.nodes[1].stop();
    cluster.wait_for_isr("t", &[0]);
    cluster.produce(0, "t", b"a");
    cluster.nodes[0].kill();
    // The crash came before the sync that follows the fencing.
    fs::write(cluster.nodes[0].path("data").join(FENCED_BROKERS_CHECKPOINT), "0\n0\n").unwrap();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    cluster.produce(0, "t", b"b");
    assert_eq!(cluster.client(0).read("t", 0, 2), [b"a", b"b"]);
}

#[test]
fn a_copy_that_gets_the_log_start_offset_hides_the_deleted_records() {
    let mut cluster = NodeCluster::start(1, "");
    cluster.tool("topics create t --assignment 0");
    values()[..10].iter().for_each(|value| cluster.produce(0, "t", value));
    cluster.tool("topics trim t --offset 5 --yes");
    cluster.nodes[0].kill();
    let (replica, copy) = (cluster.nodes[0].path("data/t-0"), cluster.nodes[0].path("t-0"));
    assert!(Command::new("cp").arg("-pR").args([&replica, &copy]).status().unwrap().success());
    let compared = command_result(logbus(["dump-log", "--compare"]).args([&replica, &copy]).output().unwrap());
    assert!(compared.err.contains("the records below offset 5 were deleted"), "{compared:?}");
    fs::write(replica.join("logbus-starts-at-5"), "").unwrap();
    fs::remove_file(replica.with_file_name("log-start-offset-checkpoint")).unwrap();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    cluster.produce(0, "t", b"new");
    assert_eq!(cluster.client(0).fetch("t", 0, 5).log_start_offset, 5);
}
