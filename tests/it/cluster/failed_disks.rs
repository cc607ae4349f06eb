//! Log directories that fail, hang or lose files: replicas leave the ISR, and a node that cannot continue exits.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use logbus_wire::messages::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic};

use crate::support::harness::{command_result, logbus, signal_term, wait_until};
use crate::support::node::Node;
use crate::support::node_cluster::NodeCluster;
use crate::support::syscall_fault::InjectedFault;
use crate::support::test_client::{batch_of, code};

/// With this lag time, only the report of a failure can end the wait for a follower.
const TWO_DISKS: &str = "log.dirs=@HOME/a,@HOME/b\nmetadata.log.dir=@HOME/metadata\nreplica.lag.time.max.ms=600000";
const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// Makes the next test write to a directory fail, without any traffic.
fn break_dir(node: &Node, dir: &str) {
    let probe = node.path(dir).join("logbus-disk-probe");
    assert!(wait_until(|| {
        let _ = fs::remove_file(&probe);
        fs::create_dir(&probe).is_ok()
    }));
}

fn repair_dir(node: &Node, dir: &str) {
    fs::remove_dir(node.path(dir).join("logbus-disk-probe")).unwrap();
}

#[test]
fn a_quiet_replica_on_a_failed_disk_stays_out_of_the_isr() {
    let mut cluster = NodeCluster::start(3, TWO_DISKS);
    for topic in ["quiet", "busy"] {
        cluster.tool(&format!("topics create {topic} --assignment 0:1"));
        cluster.produce(0, topic, b"first");
    }
    let dir = ["a", "b"].into_iter().find(|dir| cluster.nodes[1].path(dir).join("quiet-0").exists()).unwrap();
    break_dir(&cluster.nodes[1], dir);
    cluster.wait_for_isr("quiet", &[0]);
    for _ in 0..20 {
        cluster.produce(0, "busy", b"keeps the fetch session going");
        assert_eq!((cluster.isr(0, "quiet"), cluster.isr(0, "busy")), (vec![0], vec![0, 1]));
        std::thread::sleep(Duration::from_millis(100));
    }
    cluster.produce(0, "quiet", b"second");
    let history = logbus(["cluster", "history", "--topic", "quiet", "--metadata-dir"])
        .arg(cluster.nodes[0].path("metadata"))
        .output();
    let history = command_result(history.unwrap());
    assert!(history.out.contains("a log directory of broker 1 failed"), "{history:?}");

    cluster.nodes[1].stop();
    repair_dir(&cluster.nodes[1], dir);
    fs::write(cluster.nodes[1].path(dir).join("quiet-0").join(FIRST_SEGMENT), "").unwrap();
    cluster.nodes[1].restart();
    cluster.wait_for_isr("quiet", &[0, 1]);
    cluster.nodes[0].stop();
    assert_eq!(cluster.client(1).read("quiet", 0, 2), [&b"first"[..], b"second"]);
}

#[test]
fn a_node_exits_when_it_cannot_continue_on_other_directories() {
    let cases: [(&str, &[&str], &str, &str); 4] = [
        ("metadata.log.dir=@HOME/metadata", &[], "data", "no other log directory is online"),
        ("log.dirs=@HOME/a,@HOME/b", &[], "a", "it holds the metadata log"),
        (TWO_DISKS, &[], "metadata", "it holds the metadata log"),
        (TWO_DISKS, &["--release-version", "3.6"], "b", "only from metadata.version 3.7"),
    ];
    let broken = cases.map(|(settings, format_args, dir, reason)| {
        let cluster = NodeCluster::formatted(1, settings, format_args);
        break_dir(&cluster.nodes[0], dir);
        (cluster, reason)
    });
    for (mut cluster, reason) in broken {
        cluster.nodes[0].wait_for_failure(reason);
    }
}

#[test]
fn a_broker_exits_if_no_controller_records_its_failed_directory() {
    let mut cluster = NodeCluster::start(2, &format!("{TWO_DISKS}\nlog.dir.failure.timeout.ms=1000"));
    cluster.nodes[1].kill();
    break_dir(&cluster.nodes[0], "b");
    cluster.nodes[0].wait_for_failure("within log.dir.failure.timeout.ms");
}

#[test]
fn a_coordinator_on_a_failed_disk_redirects_transactional_offset_commits() {
    let offsets_topic = "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1";
    let cluster = NodeCluster::start(1, &format!("{TWO_DISKS}\n{offsets_topic}"));
    cluster.tool("topics create t --assignment 0");
    cluster.tool("groups reset-offsets g --topic t --to-earliest --create --execute");
    let node = &cluster.nodes[0];
    break_dir(node, ["a", "b"].into_iter().find(|dir| node.path(dir).join("__consumer_offsets-0").exists()).unwrap());
    cluster.wait_for_isr("__consumer_offsets", &[]);

    let topic =
        TxnOffsetCommitRequestTopic { name: "t".into(), partitions: vec![Default::default()], ..Default::default() };
    let request = TxnOffsetCommitRequest {
        transactional_id: "txn".into(),
        group_id: "g".into(),
        topics: vec![topic],
        ..Default::default()
    };
    let response = cluster.client(0).send_version(&request, 5);
    assert_eq!(ErrorCode::from_code(response.topics[0].partitions[0].error_code), ErrorCode::NotCoordinator);
}

#[test]
fn a_shutdown_does_not_wait_for_a_hung_disk() {
    let mut cluster = NodeCluster::start(1, "logbus.log.dir.hang.timeout.ms=2000");
    let node = &mut cluster.nodes[0];
    // Opening a pipe blocks until it has a reader.
    let (pipe, mode) = (node.path("pipe"), rustix::fs::Mode::RWXU);
    rustix::fs::mknodat(rustix::fs::CWD, &pipe, rustix::fs::FileType::Fifo, mode, 0).unwrap();
    fs::rename(pipe, node.path("data/logbus-disk-probe")).unwrap();
    // A clean shutdown writes this file.
    rustix::fs::mknodat(
        rustix::fs::CWD,
        node.path("data/.kafka_cleanshutdown.tmp"),
        rustix::fs::FileType::Fifo,
        mode,
        0,
    )
    .unwrap();
    node.wait_for_log("did not complete a write");
    assert!(!node.has_exited());

    signal_term(node.pid());
    node.wait_for_failure("repair or replace its disk");
}

#[test]
#[cfg_attr(feature = "portable", ignore = "Linux only: written offsets")]
fn recovery_after_a_disk_failure_finds_a_hole_below_the_written_offset() {
    let mut cluster = NodeCluster::start(3, "log.initial.task.delay.ms=600000");
    cluster.tool("topics create t --assignment 0:1");
    (0..70).for_each(|_| cluster.produce(0, "t", &vec![b'x'; 1_000_000]));
    let [intact, damaged] = [0, 1].map(|id| cluster.nodes[id].path("data/t-0").join(FIRST_SEGMENT));
    let node = &mut cluster.nodes[1];
    let written = node.path("data/logbus-written-offset-checkpoint");
    assert!(wait_until(|| fs::read_to_string(&written).is_ok_and(|text| text.contains("\nt 0 "))));
    break_dir(node, "data");
    node.wait_for_failure("no other log directory is online");
    repair_dir(node, "data");
    fs::File::options().write(true).open(&damaged).unwrap().write_all_at(&vec![0; 1 << 20], 1 << 20).unwrap();
    node.restart();
    node.wait_for_status("ready");
    assert!(fs::read(intact).unwrap() == fs::read(damaged).unwrap(), "the replicas differ");
}

#[test]
fn a_log_without_a_topic_id_is_not_adopted_by_a_new_topic() {
    let mut cluster = NodeCluster::start(3, "");
    let topics = ["missing", "empty"];
    for topic in topics {
        cluster.tool(&format!("topics create {topic} --assignment 0:1"));
        cluster.produce(0, topic, b"old");
    }
    cluster.nodes[1].stop();
    fs::remove_file(cluster.nodes[1].path("data/missing-0/partition.metadata")).unwrap();
    fs::write(cluster.nodes[1].path("data/empty-0/partition.metadata"), "").unwrap();
    for topic in topics {
        cluster.tool(&format!("topics delete {topic} --yes"));
        cluster.tool(&format!("topics create {topic} --assignment 0:1"));
        cluster.produce(0, topic, b"new");
    }
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_status("ready");
    cluster.nodes[0].stop();
    for topic in topics {
        assert_eq!(cluster.client(1).read(topic, 0, 1), [b"new"]);
    }
}

#[test]
fn the_only_replica_keeps_its_records_until_its_topic_id_is_restored() {
    let mut cluster = NodeCluster::start(1, "");
    cluster.tool("topics create t --assignment 0");
    cluster.produce(0, "t", b"kept");
    cluster.nodes[0].stop();
    let file = cluster.nodes[0].path("data/t-0/partition.metadata");
    let content = fs::read_to_string(&file).unwrap();
    fs::remove_file(&file).unwrap();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_log(content.lines().last().unwrap());
    let refused = cluster.client(0).produce("t", 0, batch_of(b"x", TimestampMs::now()));
    assert_eq!(code(&refused), ErrorCode::NotLeaderOrFollower);

    cluster.nodes[0].stop();
    fs::write(file, content).unwrap();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    assert_eq!(cluster.client(0).read("t", 0, 1), [b"kept"]);
}

#[test]
fn a_blocked_checkpoint_for_delete_records_delays_no_produce() {
    let settings = "replica.lag.time.max.ms=600000\nreplica.high.watermark.checkpoint.interval.ms=500";
    let cluster = NodeCluster::start(2, settings);
    for topic in ["trimmed", "trimmed", "other"] {
        cluster.tool(&format!("topics create {topic} --assignment 0:1 --if-not-exists"));
        cluster.produce(0, topic, b"x");
    }
    let checkpoint = |node: &Node| node.path("data/log-start-offset-checkpoint.tmp");
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 1 }];
    let topics = vec![DeleteRecordsTopic { name: "trimmed".into(), partitions }];
    let (request, client) = (DeleteRecordsRequest { topics, timeout_ms: 60_000 }, cluster.client(0));
    std::thread::scope(|scope| {
        let hang = |node: &Node| InjectedFault::hang("a blocked checkpoint", node.pid(), "fsync", &checkpoint(node));
        let Some(mut faults) = cluster.nodes.iter().map(hang).collect::<Option<Vec<_>>>() else { return };
        let deletion = scope.spawn(|| client.send(&request));
        assert!(wait_until(|| cluster.nodes.iter().all(|node| checkpoint(node).exists())));
        // The leader's disk recovers first.
        while !faults.is_empty() {
            for _ in 0..10 {
                cluster.produce(0, "other", b"y");
                std::thread::sleep(Duration::from_millis(100));
            }
            assert!(!deletion.is_finished(), "the deletion is not durable on every replica");
            faults.remove(0);
        }
        assert_eq!(deletion.join().unwrap().topics[0].partitions[0].low_watermark, 1);
    });
}

#[test]
#[cfg_attr(feature = "portable", ignore = "Linux only: zero-copy sends")]
fn a_segment_that_cannot_be_sent_fails_its_directory_and_no_other() {
    let cluster = NodeCluster::start(2, TWO_DISKS);
    let node = &cluster.nodes[0];
    for (topic, replicas) in [("unreadable", "0"), ("truncated", "1"), ("healthy", "0:1")] {
        cluster.tool(&format!("topics create {topic} --assignment {replicas}"));
        cluster.produce(usize::from(topic == "truncated"), topic, &[b'x'; 100_000]);
    }
    let segment = |node: &Node, topic: &str| {
        let files = ["a", "b"].map(|dir| node.path(&format!("{dir}/{topic}-0/{FIRST_SEGMENT}")));
        files.into_iter().find(|file| file.exists()).unwrap()
    };
    let consume = |id: usize, topic: &str| {
        let mut command = logbus(["consume", topic, "--from-beginning", "--until", "end", "--timeout", "1s"]);
        command.args(["-b", cluster.address(id)]).output().unwrap()
    };
    let file = segment(node, "unreadable");
    let Some(_fault) = InjectedFault::always("an unreadable segment", node.pid(), "sendfile", &file) else { return };
    consume(0, "unreadable");
    node.wait_for_log(&format!("send records from {}", file.display()));
    cluster.wait_for_isr("unreadable", &[]);
    cluster.produce(0, "healthy", b"replicated");
    assert_eq!(cluster.isr(0, "healthy"), [0, 1]);

    let file = segment(&cluster.nodes[1], "truncated");
    fs::File::options().write(true).open(&file).unwrap().set_len(50_000).unwrap();
    consume(1, "truncated");
    cluster.nodes[1].wait_for_log(&format!("send records from {}", file.display()));
}
