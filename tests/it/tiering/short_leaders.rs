//! A new leader has fewer records than the bucket.

use super::*;
use logbus_model::{ProducerEpoch, ProducerId, Sequence};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

#[test]
fn the_only_replica_continues_after_the_bucket_when_its_disk_is_restored_from_an_older_copy() {
    let mut tiered = Tiered::start(3, "");
    tiered.create("t", "--assignment 1");
    produce(&tiered.cluster.client(1), 0, 0..7);
    let [current, older] = ["data", "older"].map(|name| tiered.cluster.nodes[1].path(name));
    tiered.while_stopped(1, || copy_dir(&current, &older));
    produce(&tiered.cluster.client(1), 0, 7..23);
    wait_for_offset(&tiered.cluster.client(1), LATEST_TIERED, 19);
    tiered.while_stopped(1, || {
        fs::remove_dir_all(&current).unwrap();
        fs::rename(&older, &current).unwrap();
    });
    let leader = tiered.cluster.client(1);
    produce(&leader, 0, 21..22);
    assert_eq!(list_offset(&leader, LATEST).unwrap().0, 22);
    assert_reads(&leader, (0..20).chain([21]));
}

#[test]
fn a_stale_replica_that_is_elected_continues_after_the_bucket_and_keeps_its_leader_epochs() {
    let mut tiered = Tiered::start(3, "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=300\n");
    tiered.create("t", &format!("--assignment 1:2 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(1), 0, 0..7);
    tiered.cluster.nodes[2].stop();
    produce(&tiered.cluster.client(1), 0, 7..23);
    wait_for_offset(&tiered.cluster.client(1), EARLIEST_LOCAL, 20);
    tiered.cluster.nodes[1].stop();
    tiered.cluster.nodes[2].restart();
    tiered.cluster.nodes[2].wait_for_status("ready");
    let leader = tiered.cluster.client(2);
    assert!(wait_until(
        || tiered.run("partitions elect t:0 --unclean --yes").code == 0 || list_offset(&leader, LATEST).is_ok()
    ));
    produce(&leader, 0, 21..28);
    assert_eq!((list_offset(&leader, EARLIEST), list_offset(&leader, LATEST).unwrap().0), (Ok((0, 0)), 28));
    assert_reads(&leader, (0..20).chain(21..28));

    tiered.cluster.nodes[1].restart();
    tiered.cluster.wait_for_isr("t", &[1, 2]);
    tiered.cluster.nodes[2].stop();
    produce(&tiered.cluster.client(1), 0, 28..29);
    assert_reads(&tiered.cluster.client(1), (0..20).chain(21..29));
}

/// Cuts the log of a stopped broker to its first seven records, as a power cut can.
fn lose_tail(dir: &Path) {
    let is_later =
        |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with('0') && base_offset(path) > 5;
    files(dir).into_iter().filter(is_later).for_each(|path| fs::remove_file(path).unwrap());
    let segment = fs::File::options().write(true).open(dir.join("00000000000000000005.log")).unwrap();
    segment.set_len(2 * BATCH_BYTES as u64).unwrap();
}

#[test]
fn a_leader_that_lost_its_tail_uploads_what_only_it_has_and_continues_after_the_bucket() {
    let mut tiered = Tiered::start(1, "");
    tiered.create("t", "-p 1");
    produce(&tiered.cluster.client(0), 0, 0..23);
    wait_for_offset(&tiered.cluster.client(0), LATEST_TIERED, 19);
    tiered.cluster.nodes[0].kill();
    lose_tail(&tiered.cluster.nodes[0].path("data/t-0"));
    fs::remove_file(tiered.objects().remove(0)).unwrap();
    tiered.cluster.nodes[0].restart();
    tiered.cluster.nodes[0].wait_for_status("ready");
    let leader = tiered.cluster.client(0);
    produce(&leader, 0, 21..22);
    tiered.wait_for_no_finding("remote-segment-unreadable");
    assert_reads(&leader, (0..20).chain([21]));
}

/// Sends an idempotent producer's batch of one record, and returns its offset.
fn send_idempotently(client: &TestClient, sequence: i32) -> i64 {
    let mut batch = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        ..BuilderOptions::default()
    });
    // An older timestamp would let the producer expire.
    batch.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(&[0; 203]), ..Default::default() });
    let batch = batch.build().unwrap();

    assert!(wait_until(|| code(&client.produce("t", 0, batch.clone())) == ErrorCode::None));
    client.produce("t", 0, batch).base_offset
}

#[test]
fn a_leader_that_continues_after_the_bucket_recognizes_the_retry_of_its_last_batch() {
    let mut tiered = Tiered::start(1, "");
    tiered.create("t", "-p 1");
    let leader = tiered.cluster.client(0);
    for sequence in 0..23 {
        send_idempotently(&leader, sequence);
    }
    wait_for_offset(&leader, LATEST_TIERED, 19);

    tiered.cluster.nodes[0].kill();
    lose_tail(&tiered.cluster.nodes[0].path("data/t-0"));
    tiered.cluster.nodes[0].restart();
    tiered.cluster.nodes[0].wait_for_status("ready");

    let leader = tiered.cluster.client(0);
    assert_eq!([19, 20].map(|sequence| send_idempotently(&leader, sequence)), [19, 21]);
}

#[test]
fn a_leader_continues_after_the_bucket_although_the_last_remote_segment_is_missing() {
    let mut tiered = Tiered::start(1, "");
    tiered.create("t", "-p 1");
    produce(&tiered.cluster.client(0), 0, 0..23);
    wait_for_offset(&tiered.cluster.client(0), LATEST_TIERED, 19);
    tiered.cluster.nodes[0].kill();
    lose_tail(&tiered.cluster.nodes[0].path("data/t-0"));
    let last = files(&tiered.bucket()).into_iter().filter(|path| base_offset(path) == 15);
    last.for_each(|path| fs::remove_file(path).unwrap());
    tiered.cluster.nodes[0].restart();
    tiered.cluster.nodes[0].wait_for_status("ready");
    let leader = tiered.cluster.client(0);
    produce(&leader, 0, 21..22);
    tiered.cluster.nodes[0].wait_for_log("consumers now skip them");
    assert_eq!(offsets_in(&fetch(&leader, &fetch_request(&[(0, 21)]))[0]), [21]);
}

#[test]
fn a_restarted_leader_serves_nothing_until_it_can_read_the_remote_metadata() {
    let mut tiered = Tiered::start(3, "");
    tiered.cluster.tool("topics create __remote_log_metadata --assignment 2");
    tiered.create("t", "--assignment 0");
    produce(&tiered.cluster.client(0), 0, 0..3);
    tiered.cluster.nodes[2].stop();
    let leader = tiered.restart_with(0, "");
    let is_waiting = || {
        leader.produce("t", 0, record(3)).error_message.is_some_and(|message| message.contains("__remote_log_metadata"))
    };
    assert!(wait_until(is_waiting));
    assert_eq!(list_offset(&leader, LATEST), Err(ErrorCode::NotLeaderOrFollower));
    tiered.cluster.nodes[2].restart();
    produce(&leader, 0, 3..4);
    assert_reads(&leader, 0..4);
}
