//! A bucket that is down, hangs or has lost an object.

use std::net::TcpListener;

use super::*;
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};

/// Returns a server that accepts connections and never responds, and the configs that make it the bucket.
fn hanging_store(timeout_ms: u32) -> (TcpListener, String) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let prefix = "logbus.remote.storage";
    let settings = format!(
        "{prefix}.url=s3://tiers\n{prefix}.endpoint=http://{}\n{prefix}.region=us-east-1\n{prefix}.access.key.id=id\n\
         {prefix}.secret.access.key=secret\n{prefix}.request.timeout.ms={timeout_ms}\n",
        server.local_addr().unwrap()
    );
    (server, settings)
}

#[test]
fn an_upload_that_hangs_times_out_and_its_segment_stays_on_disk() {
    let (_server, settings) = hanging_store(300);
    let mut tiered = Tiered::start(1, &settings);
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    let client = tiered.cluster.client(0);
    produce(&client, 0, 0..12);
    tiered.cluster.nodes[0].wait_for_log("failures=2");
    assert!(tiered.cluster.nodes[0].log().contains("s3://tiers/t-"));
    assert_eq!(tiered.local_segments(0), [0, 5, 10]);

    let config = tiered.cluster.nodes[0].config();
    fs::write(&config, fs::read_to_string(&config).unwrap().replace(&settings, "")).unwrap();
    let client = tiered.restart_with(0, "logbus.remote.storage.request.timeout.ms=1000\n");
    wait_for_offset(&client, EARLIEST_LOCAL, 10);
    tiered.cluster.nodes[0].wait_for_log("deleted remote segment");
    tiered.wait_for_objects(&[0, 5]);
    assert_reads(&client, 0..12);
}

#[test]
fn a_hanging_bucket_delays_neither_producers_nor_local_reads_in_the_same_fetch() {
    let tiered = &mut Tiered::start(1, "");
    tiered.create("t", &format!("-p 2 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(0), 0, 0..6);
    wait_for_offset(&tiered.cluster.client(0), EARLIEST_LOCAL, 5);
    let (_server, settings) = hanging_store(3_600_000);
    let client = tiered.restart_with(0, &settings);
    wait_for_leader(&client);
    for offset in 0..12 {
        produce(&client, 1, offset..offset + 1);
        let response = fetch(&client, &fetch_request(&[(0, 0), (1, offset)]));
        let found: Vec<_> = response.iter().map(|data| (data.error_code, offsets_in(data))).collect();
        assert_eq!(found, [(0, vec![]), (0, vec![offset])]);
    }
    tiered.cluster.nodes[0].stop();
}

#[test]
fn retention_of_the_whole_log_holds_while_the_bucket_is_down() {
    let (tiered, client) = Tiered::filled();
    tiered.set_bucket_down(true);
    produce(&client, 0, 23..43);
    tiered.cluster.nodes[0].wait_for_log("cannot copy a segment");
    assert_eq!(tiered.local_segments(0), [20, 25, 30, 35, 40]);
    tiered.cluster.tool(&format!("configs set --topic t retention.bytes={} --yes", 8 * BATCH_BYTES));
    assert!(wait_until(|| tiered.local_segments(0) == [35, 40]));
    tiered.set_bucket_down(false);
    tiered.wait_for_objects(&[35]);
    assert_reads(&client, 35..43);
}

#[test]
fn a_missing_or_damaged_object_is_an_error_that_names_it() {
    let (tiered, client) = Tiered::filled();
    let objects = tiered.objects();
    fs::remove_file(&objects[1]).unwrap();
    let mut bytes = fs::read(&objects[2]).unwrap();
    bytes[100] ^= 1;
    fs::write(&objects[2], bytes).unwrap();
    fs::write(&objects[0], "cut").unwrap();
    let (missing, damaged) = (ErrorCode::UnknownServerError, ErrorCode::CorruptMessage);
    for (offset, object, code) in [(5, 1, missing), (10, 2, damaged), (0, 0, damaged)] {
        let data = fetch(&client, &fetch_request(&[(0, offset)])).remove(0);
        assert_eq!((ErrorCode::from_code(data.error_code), offsets_in(&data)), (code, vec![]));
        assert_eq!(list_offset(&client, timestamp_of(offset)), Err(code));
        tiered.cluster.nodes[0].wait_for_log(objects[object].to_str().unwrap());
    }
    assert_eq!(offsets_in(&fetch(&client, &fetch_request(&[(0, 15)]))[0]), [15, 16, 17, 18, 19]);
}

#[test]
fn a_damaged_object_is_a_finding_from_a_failed_read_until_it_is_restored() {
    let (tiered, client) = Tiered::filled();
    let object = tiered.objects().remove(2);
    let intact = fs::read(&object).unwrap();
    let mut damaged = intact.clone();
    damaged[100] ^= 1;
    fs::write(&object, damaged).unwrap();
    assert_eq!(fetch(&client, &fetch_request(&[(0, 10)]))[0].error_code, ErrorCode::CorruptMessage.code());
    // An audit that has seen the later problem has also checked the earlier one again.
    tiered.set_bucket_down(true);
    tiered.wait_for_finding("bucket-unreachable");
    tiered.set_bucket_down(false);
    tiered.wait_for_no_finding("bucket-unreachable");
    assert_eq!(tiered.finding("remote-segment-unreadable").unwrap()["evidence"]["first_offset"], 10);
    fs::write(&object, intact).unwrap();
    tiered.wait_for_no_finding("remote-segment-unreadable");
}

#[test]
fn a_corrupt_local_segment_is_not_copied() {
    let tiered = Tiered::start(1, "");
    tiered.create("t", "-p 1 -c remote.log.copy.disable=true");
    produce(&tiered.cluster.client(0), 0, 0..11);
    let is_second = |path: &PathBuf| path.ends_with("t-0/00000000000000000005.log");
    let segment = files(&tiered.cluster.nodes[0].path("")).into_iter().find(is_second).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&fs::File::options().write(true).open(segment).unwrap(), b"?", 100)
        .unwrap();
    tiered.cluster.tool("configs set --topic t remote.log.copy.disable=false --yes");
    tiered.cluster.nodes[0].wait_for_log("the log is corrupt");
    tiered.wait_for_objects(&[0]);
}

#[test]
fn a_broker_with_another_bucket_leaves_its_deletions_unfinished() {
    let (mut tiered, client) = Tiered::filled();
    tiered.create("gone", &format!("-p 1 {ONLY_REMOTE}"));
    for offset in 0..6 {
        assert!(wait_until(|| code(&client.produce("gone", 0, record(offset))) == ErrorCode::None));
    }
    // A segment that is still on disk would be uploaded to the other bucket, which then counts as the right one.
    tiered.cluster.nodes[0].wait_for_log("deleted segment partition=gone-0");
    tiered.set_bucket_down(true);
    fs::create_dir(tiered.bucket()).unwrap();
    let client = tiered.restart_with(0, "");
    tiered.cluster.tool(&format!("configs set --topic t retention.bytes={} --yes", 13 * BATCH_BYTES));
    tiered.cluster.nodes[0].wait_for_log("cannot delete a remote segment");
    tiered.cluster.tool("topics delete gone --yes");
    tiered.cluster.nodes[0].wait_for_log("cannot delete the remote segments of a deleted topic");
    tiered.set_bucket_down(false);
    tiered.wait_for_objects(&[10, 15]);
    assert_reads(&client, 10..23);
}

#[test]
fn records_whose_metadata_is_lost_are_an_error_and_not_skipped() {
    let (mut tiered, client) = Tiered::filled();
    let topics = vec![DeleteTopicState { name: Some("__remote_log_metadata".to_owned()), ..Default::default() }];
    assert_eq!(
        client.send(&DeleteTopicsRequest { topics, timeout_ms: 30_000, ..Default::default() }).responses[0].error_code,
        0
    );
    let node = &mut tiered.cluster.nodes[0];
    node.kill();
    fs::remove_file(node.path("data/logbus-remote-log-metadata")).unwrap();
    node.restart();
    node.wait_for_status("ready");
    let client = tiered.cluster.client(0);
    // The leader uploads its active segment, because a follower would have no other to start after.
    wait_for_offset(&client, LATEST_TIERED, 22);
    assert_eq!(list_offset(&client, EARLIEST), Ok((0, 0)));
    assert_eq!(fetch(&client, &fetch_request(&[(0, 0)]))[0].error_code, ErrorCode::UnknownServerError.code());
    tiered.cluster.nodes[0].wait_for_log("lists no segment with offset 0");
}
