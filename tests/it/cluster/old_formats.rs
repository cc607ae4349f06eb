//! Logs with messages of magic 0 and 1 are replicated, moved and loaded like any others.

use std::fs;
use std::path::PathBuf;

use logbus_wire::messages::offset_fetch::OffsetFetchRequest;

use crate::support::harness::{repository, wait_until};
use crate::support::node::Node;
use crate::support::node_cluster::NodeCluster;

const SEGMENT: &str = "00000000000000000000.log";
const FIXTURES: [&str; 10] = [
    "v0-none",
    "v0-gzip",
    "v0-snappy",
    "v0-lz4",
    "v1-none",
    "v1-gzip",
    "v1-snappy",
    "v1-lz4",
    "v1-append-time",
    "mixed",
];

fn fixture(name: &str) -> Vec<u8> {
    fs::read(repository().join(format!("tests/data/fixtures/old-formats/{name}.log"))).unwrap()
}

fn directory(node: &Node, topic: &str) -> Option<PathBuf> {
    ["a", "b"].map(|dir| node.path(&format!("{dir}/{topic}-0"))).into_iter().find(|dir| dir.exists())
}

/// Replaces the log of a stopped node with one segment.
fn replace_log(node: &Node, topic: &str, segment: &[u8]) {
    let dir = directory(node, topic).unwrap();
    let files = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| !file.ends_with("partition.metadata")).for_each(|file| fs::remove_file(file).unwrap());
    fs::write(dir.join(SEGMENT), segment).unwrap();
}

#[test]
fn old_messages_are_replicated_and_moved_byte_for_byte() {
    let mut cluster = NodeCluster::start(2, "log.dirs=@HOME/a,@HOME/b\nlog.retention.ms=-1");
    for name in FIXTURES {
        cluster.tool(&format!("topics create {name} --assignment 0 --config cleanup.policy=compact"));
        cluster.produce(0, name, b"creates the directory");
    }
    cluster.nodes[0].stop();
    FIXTURES.iter().for_each(|name| replace_log(&cluster.nodes[0], name, &fixture(name)));
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");

    let plan = cluster.nodes[0].path("plan.json");
    let moves = FIXTURES.map(|topic| serde_json::json!({"topic": topic, "partition": 0, "replicas": [0, 1]}));
    fs::write(&plan, serde_json::json!({"version": 1, "partitions": moves}).to_string()).unwrap();
    cluster.tool(&format!("partitions reassign apply {}", plan.display()));
    for name in FIXTURES {
        cluster.wait_for_isr(name, &[0, 1]);
        let (node, original) = (&cluster.nodes[1], fixture(name));
        let replica = directory(node, name).unwrap();
        assert_eq!(fs::read(replica.join(SEGMENT)).unwrap(), original, "{name}");
        if ["v0-none", "v1-gzip", "mixed"].contains(&name) {
            let to = node.path(if replica.starts_with(node.path("a")) { "b" } else { "a" });
            cluster.tool(&format!("partitions move-dir {name}:0 --broker 1 --to {}", to.display()));
            let moved = to.join(format!("{name}-0")).join(SEGMENT);
            assert!(wait_until(|| fs::read(&moved).is_ok_and(|bytes| bytes == original)), "{name}");
        }
    }
    cluster.produce(0, "v1-gzip", b"new");
    cluster.tool("partitions elect v1-gzip:0");
    assert_eq!(cluster.client(1).read("v1-gzip", 0, 6)[5], b"new");
}

/// Encodes the commit of offset 42 for `t-0` by group `g`, as a message of magic 1 with a value of version 1.
fn old_offset_commit() -> Vec<u8> {
    let now = logbus_model::TimestampMs::now().get();
    let key = [0, 1, 0, 1, b'g', 0, 1, b't', 0, 0, 0, 0];
    let value = [&[0, 1][..], &42i64.to_be_bytes(), &[0, 0], &now.to_be_bytes(), &i64::MAX.to_be_bytes()].concat();
    let sized = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let body = [&[1, 0][..], &now.to_be_bytes(), &sized(&key), &sized(&value)].concat();
    let shift = |crc: u32, _| (crc >> 1) ^ if crc & 1 == 1 { 0xedb8_8320 } else { 0 };
    let crc = !body.iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift));
    [&[0; 8][..], &sized(&[&crc.to_be_bytes()[..], &body].concat())].concat()
}

#[test]
fn the_group_coordinator_loads_old_messages() {
    let settings = "log.dirs=@HOME/a\noffsets.topic.num.partitions=1\noffsets.topic.replication.factor=1";
    let mut cluster = NodeCluster::start(1, settings);
    cluster.tool("topics create t --assignment 0");
    cluster.tool("groups reset-offsets g --topic t --to-earliest --create --execute");
    cluster.nodes[0].stop();
    replace_log(&cluster.nodes[0], "__consumer_offsets", &old_offset_commit());
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    let request = OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() };
    let committed = || Some(cluster.client(0).send_version(&request, 7).topics.first()?.partitions[0].committed_offset);
    assert!(wait_until(|| committed() == Some(42)), "{:?}", committed());
}
