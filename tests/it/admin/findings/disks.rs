//! The fix for a full disk ends the incident.

use std::fs;

use logbus_model::TimestampMs;
use serde_json::Value;

use super::traffic::Traffic;
use crate::support::harness::{Broker, CommandResult, TinyDisk, command_result, logbus, wait_until};
use crate::support::node::NodeBuilder;
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of};

const MIB: u64 = 1 << 20;
const FAST_DELETION: [&str; 3] =
    ["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0", "log.segment.delete.delay.ms=0"];

fn write(client: &TestClient, partition: i32, bytes: usize) {
    let records = batch_of(&vec![b'x'; bytes], TimestampMs::now());
    assert!(wait_until(|| client.produce("t", partition, records.clone()).error_code == 0));
}

/// Writes 60 MiB to the two partitions of `t`, and adds another file, so that a disk of 400 MiB is 88% full.
fn fill(disk: &TinyDisk, client: &TestClient) {
    (0..120).for_each(|batch| write(client, batch % 2, MIB as usize / 2));

    let space = rustix::fs::statvfs(disk.path()).unwrap();
    fs::write(disk.path().join("other"), vec![1; (space.f_bavail * space.f_frsize - 48 * MIB) as usize]).unwrap();
}

pub(super) fn run(bootstrap: &str, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).args(["-b", bootstrap]).output().unwrap())
}

fn full_disk(bootstrap: &str) -> Option<Value> {
    let ran = run(bootstrap, "health -o json");
    let report: Value = serde_json::from_str(&ran.out).unwrap();
    let mut findings = report["data"][0]["findings"].as_array().unwrap().iter();
    findings.find(|finding| finding["id"].as_str().unwrap().starts_with("disk-full")).cloned()
}

/// Runs the command in a finding's next step, and waits until the disk is no longer full.
fn apply_fix(bootstrap: &str, finding: &Value) {
    let command = finding["next"].as_str().unwrap().split('`').nth(1).unwrap();
    let words = command.trim_start_matches("logbus ").trim_end_matches(" --dry-run");
    let ran = run(bootstrap, &format!("{words} --yes"));

    assert_eq!(ran.code, 0, "{ran:?}");
    assert!(wait_until(|| full_disk(bootstrap).is_none()), "{finding}");
}

fn broker_on(disk: &TinyDisk) -> Broker {
    let log_dirs = format!("log.dirs={}/data", disk.path().display());
    Broker::with(&[&FAST_DELETION[..], &[&log_dirs]].concat())
}

#[test]
fn a_size_limit_for_the_largest_topic_relieves_the_only_broker() {
    let Some(disk) = TinyDisk::mount("a full disk", 400) else { return };
    let broker = broker_on(&disk);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 2, &["segment.bytes=2097152"]);
    fill(&disk, &client);

    let finding = full_disk(&broker.bootstrap()).unwrap();
    assert_eq!((&finding["evidence"]["topic"], &finding["fix"]["segment_bytes"]), (&"t".into(), &Value::Null));
    assert!(finding["next"].as_str().unwrap().contains("deletes the oldest records"), "{finding}");
    apply_fix(&broker.bootstrap(), &finding);
}

#[test]
fn a_topic_that_grows_within_one_segment_gets_smaller_ones_and_its_client_is_named() {
    let Some(disk) = TinyDisk::mount("a full disk", 400) else { return };
    let broker = broker_on(&disk);
    let client = TestClient::with_client_id("importer", &broker.bootstrap());
    client.create("t", 2, &[]);
    fill(&disk, &client);

    let mut finding = None;
    assert!(wait_until(|| {
        write(&client, 0, 1_000);
        finding = full_disk(&broker.bootstrap()).filter(|finding| finding["evidence"]["client"] == "importer");
        finding.is_some()
    }));

    // These records reach the new limit, and leave space on the disk even if the fix takes long.
    let bootstrap = broker.bootstrap();
    let mut batches = 0;
    let _traffic = Traffic::repeat(move || {
        let configs = run(&bootstrap, "topics describe t");
        while configs.out.contains("retention.bytes") && batches < 32 {
            write(&client, batches % 2, MIB as usize / 2);
            batches += 1;
        }
    });
    apply_fix(&broker.bootstrap(), &finding.unwrap());
}

#[test]
fn a_move_to_a_broker_with_free_space_is_preferred() {
    let (Some(full), Some(empty)) = (TinyDisk::mount("a full disk", 400), TinyDisk::mount("a full disk", 400)) else {
        return;
    };
    let node = |builder: NodeBuilder, disk: &TinyDisk| {
        builder.properties(&format!("log.dirs={}/data\n{}", disk.path().display(), FAST_DELETION.join("\n")))
    };
    let cluster = NodeCluster::of([node(NodeBuilder::combined(0), &empty), node(NodeBuilder::broker(1), &full)]);
    cluster.tool("topics create t --assignment 1,1");
    fill(&full, &cluster.client(1));

    let finding = full_disk(&cluster.bootstrap()).unwrap();
    assert_eq!(finding["fix"]["onto"], serde_json::json!([0]), "{finding}");
    apply_fix(&cluster.bootstrap(), &finding);
}
