//! Retention, deletion and switching off.

use super::*;
use logbus_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};

#[test]
fn retention_by_size_and_by_time_covers_both_tiers() {
    let (tiered, client) = Tiered::filled();
    tiered.cluster.tool(&format!("configs set --topic t retention.bytes={} --yes", 12 * BATCH_BYTES));
    tiered.wait_for_objects(&[10, 15]);
    assert_reads(&client, 10..23);
    assert_eq!(fetch(&client, &fetch_request(&[(0, 9)]))[0].error_code, ErrorCode::OffsetOutOfRange.code());
    tiered.cluster.tool("configs set --topic t retention.ms=1000 --yes");
    wait_for_offset(&client, EARLIEST, 23);
    assert!(wait_until(|| files(&tiered.bucket()).is_empty() && tiered.local_segments(0) == [23]));
}

#[test]
fn deleted_records_stay_deleted_inside_a_remote_segment() {
    let (mut tiered, client) = Tiered::filled();
    let topics = vec![DeleteRecordsTopic {
        name: "t".to_owned(),
        partitions: vec![DeleteRecordsPartition { partition_index: 0, offset: 12 }],
    }];
    assert_eq!(
        client.send(&DeleteRecordsRequest { topics, timeout_ms: 30_000 }).topics[0].partitions[0].low_watermark,
        12
    );
    tiered.wait_for_objects(&[10, 15]);
    let client = tiered.restart_with(0, "");
    wait_for_leader(&client);
    assert_eq!((list_offset(&client, EARLIEST), list_offset(&client, 0)), (Ok((12, 0)), Ok((12, 0))));
    assert_reads(&client, 12..23);
}

#[test]
fn a_deleted_topic_leaves_no_object_although_the_bucket_was_down_and_its_name_is_reused() {
    let (tiered, client) = Tiered::filled();
    let old = tiered.objects()[0].parent().unwrap().to_owned();
    tiered.set_bucket_down(true);
    tiered.cluster.tool("topics delete t --yes");
    tiered.cluster.nodes[0].wait_for_log("cannot delete the remote segments of a deleted topic");
    tiered.set_bucket_down(false);
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    produce(&client, 0, 0..6);
    assert!(wait_until(|| files(&old).is_empty()));
    tiered.wait_for_objects(&[0]);
    assert_reads(&client, 0..6);
}

#[test]
fn a_restarted_broker_finishes_the_deletion_of_a_topic_that_it_no_longer_knows() {
    let (mut tiered, _client) = Tiered::filled();
    tiered.set_bucket_down(true);
    tiered.cluster.tool("topics delete t --yes");
    tiered.cluster.nodes[0].wait_for_log("cannot delete the remote segments of a deleted topic");
    tiered.restart_with(0, "");
    tiered.set_bucket_down(false);
    assert!(wait_until(|| files(&tiered.bucket()).is_empty()));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_topic_that_is_deleted_while_its_remote_metadata_is_offline_loses_its_objects() {
    let settings =
        "rlmm.config.remote.log.metadata.topic.num.partitions=1\nmetadata.log.max.snapshot.interval.ms=100\n";
    let mut tiered = Tiered::start(3, settings);
    tiered.cluster.tool("topics create __remote_log_metadata --assignment 1");
    tiered.create("t", &format!("--assignment 0 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(0), 0, 0..11);
    tiered.wait_for_objects(&[0, 5]);
    tiered.cluster.nodes[1].stop();
    let topics = vec![DeleteTopicState { name: Some("t".to_owned()), ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: 30_000, ..Default::default() };
    assert!(wait_until(|| tiered.cluster.client(0).send(&request).responses[0].error_code == 0));
    tiered.cluster.nodes[0].kill();
    [0, 1].into_iter().for_each(|node| tiered.cluster.nodes[node].restart());
    assert!(wait_until(|| files(&tiered.bucket()).is_empty()));
}

#[test]
fn a_topic_keeps_its_remote_part_without_copies_and_loses_it_when_switched_off() {
    let (tiered, client) = Tiered::filled();
    tiered.cluster.tool("configs set --topic t remote.log.copy.disable=true local.retention.bytes=-2 --yes");
    produce(&client, 0, 23..33);
    assert_reads(&client, 0..33);
    assert_eq!(list_offset(&client, LATEST_TIERED), Ok((19, 0)));
    tiered.cluster.tool("configs set --topic t remote.storage.enable=false remote.log.delete.on.disable=true --yes");
    assert!(wait_until(|| files(&tiered.bucket()).is_empty()));
    assert_reads(&client, 20..33);
}

#[test]
fn an_idle_topic_ends_up_entirely_in_the_bucket() {
    let tiered = Tiered::start(1, "");
    tiered.create("t", "-p 1");
    let client = tiered.cluster.client(0);
    produce(&client, 0, 0..7);
    tiered.cluster.tool("configs set --topic t local.retention.ms=1000 --yes");
    wait_for_offset(&client, EARLIEST_LOCAL, 7);
    assert_eq!(list_offset(&client, EARLIEST_PENDING_UPLOAD), Ok((-1, -1)));
    assert_reads(&client, 0..7);
}

#[test]
fn a_restart_reads_only_the_metadata_after_its_snapshot() {
    let (mut tiered, client) = Tiered::filled();
    let trim = |partition_index| DeleteRecordsPartition { partition_index, offset: -1 };
    let topics =
        vec![DeleteRecordsTopic { name: "__remote_log_metadata".to_owned(), partitions: vec![trim(0), trim(1)] }];
    let trimmed = client.send(&DeleteRecordsRequest { topics, timeout_ms: 30_000 }).topics.remove(0).partitions;
    assert_eq!(trimmed.iter().map(|partition| partition.low_watermark).sum::<i64>(), 8, "two records per segment");
    assert_reads(&tiered.restart_with(0, ""), 0..23);
}

#[test]
fn a_broker_with_a_remote_part_does_not_start_without_its_bucket() {
    let (mut tiered, _client) = Tiered::filled();
    let node = &mut tiered.cluster.nodes[0];
    node.kill();
    fs::write(node.config(), fs::read_to_string(node.config()).unwrap() + "\nremote.log.storage.system.enable=false\n")
        .unwrap();
    node.restart();
    node.wait_for_failure("remote.storage.enable=true");
}

#[test]
fn a_move_to_another_log_directory_keeps_the_remote_part() {
    let disks = tempfile::tempdir().unwrap();
    let [a, b] = ["a", "b"].map(|name| disks.path().join(name));
    let mut tiered = Tiered::start(1, &format!("log.dirs={},{}\n", a.display(), b.display()));
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    let client = tiered.cluster.client(0);
    produce(&client, 0, 0..23);
    wait_for_offset(&client, EARLIEST_LOCAL, 20);
    let to = if a.join("t-0").is_dir() { b } else { a };
    tiered.reassign(&serde_json::json!({"topic": "t", "partition": 0, "replicas": [0], "log_dirs": [to]}));
    assert!(wait_until(|| to.join("t-0").is_dir()));
    produce(&client, 0, 23..28);
    wait_for_offset(&client, EARLIEST_LOCAL, 25);
    let client = tiered.restart_with(0, "");
    wait_for_leader(&client);
    assert_eq!(list_offset(&client, EARLIEST), Ok((0, 0)));
    assert_reads(&client, 0..28);
}

#[test]
fn an_object_that_no_record_names_is_deleted_with_its_topic() {
    let tiered = Tiered::start(1, "logbus.remote.storage.request.timeout.ms=1000\n");
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(0), 0, 0..6);
    wait_for_offset(&tiered.cluster.client(0), EARLIEST_LOCAL, 5);
    let object = tiered.objects().remove(0);
    tiered.cluster.tool("configs set --topic t retention.ms=1 --yes");
    tiered.cluster.nodes[0].wait_for_log("deleted remote segment");
    fs::create_dir_all(object.parent().unwrap()).unwrap();
    fs::write(object, "an upload that arrived late").unwrap();
    tiered.cluster.tool("topics delete t --yes");
    tiered.wait_for_objects(&[]);
}
