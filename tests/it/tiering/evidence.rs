//! What a deletion in either tier must rest on, and what `health` reports when it is missing.

use super::*;
use crate::support::syscall_fault::InjectedFault;

#[test]
fn a_cluster_that_starts_from_older_metadata_keeps_the_objects_of_newer_topics() {
    let mut tiered = Tiered::start(1, "metadata.log.dir=@HOME/metadata\n");
    tiered.create("older", "-p 1");
    tiered.cluster.nodes[0].wait_for_log("loaded the metadata of remote segments");
    let [current, older] = ["metadata", "older"].map(|name| tiered.cluster.nodes[0].path(name));
    tiered.while_stopped(0, || copy_dir(&current, &older));
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(0), 0, 0..23);
    wait_for_offset(&tiered.cluster.client(0), EARLIEST_LOCAL, 20);
    tiered.while_stopped(0, || {
        fs::remove_dir_all(&current).unwrap();
        fs::rename(&older, &current).unwrap();
    });
    let finding = tiered.wait_for_finding("remote-segments-orphaned");
    assert_eq!((&finding["evidence"]["topic"], &finding["evidence"]["last_offset"]), (&"t".into(), &19.into()));
    assert_eq!(files(&tiered.bucket()).len(), 12);
    fs::remove_dir_all(tiered.objects()[0].parent().unwrap()).unwrap();
    tiered.wait_for_no_finding("remote-segments-orphaned");
}

#[test]
fn a_local_segment_stays_until_the_record_of_its_copy_is_synced() {
    let tiered = Tiered::start(1, "rlmm.config.remote.log.metadata.topic.num.partitions=1\n");
    tiered.cluster.tool("topics create __remote_log_metadata -p 1 -c flush.messages=1000000");
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    let (client, node) = (tiered.cluster.client(0), &tiered.cluster.nodes[0]);
    produce(&client, 0, 0..6);
    wait_for_offset(&client, EARLIEST_LOCAL, 5);
    let log = node.path("data/__remote_log_metadata-0/00000000000000000000.log");
    let size = || fs::metadata(&log).unwrap().len();
    let synced = size();
    let Some(fault) = InjectedFault::hang("a hanging sync", node.pid(), "fdatasync", &log) else { return };
    produce(&client, 0, 6..11);
    assert!(wait_until(|| size() > synced));
    std::thread::sleep(std::time::Duration::from_millis(500));
    assert_eq!((tiered.objects().len(), tiered.local_segments(0)), (1, vec![5, 10]));
    drop(fault);
    wait_for_offset(&client, EARLIEST_LOCAL, 10);
}

#[test]
fn a_follower_with_a_bucket_of_its_own_keeps_its_segments_and_is_reported() {
    let mut tiered = Tiered::start(2, "");
    let other = tempfile::tempdir().unwrap();
    tiered.restart_with(1, &format!("logbus.remote.storage.url=file://{}\n", other.path().display()));
    tiered.create("t", &format!("--assignment 0:1 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(0), 0, 0..11);
    tiered.cluster.nodes[1].wait_for_log("cannot read the copy of a local segment");
    let names_follower =
        |finding: serde_json::Value| finding["evidence"]["brokers"].as_array().unwrap().contains(&1.into());
    assert!(wait_until(|| tiered.finding("bucket-not-shared").is_some_and(names_follower)));
    assert_eq!(tiered.local_segments(1), [0, 5, 10]);
    tiered.restart_with(1, &format!("logbus.remote.storage.url=file://{}\n", tiered.bucket().display()));
    assert!(wait_until(|| tiered.local_segments(0) == [10] && tiered.local_segments(1) == [10]));
    tiered.wait_for_no_finding("bucket-not-shared");
    assert_reads(&tiered.cluster.client(0), 0..11);
}

#[test]
fn a_broker_whose_default_policy_would_compact_a_tiered_topic_does_not_start() {
    let (mut tiered, _client) = Tiered::filled();
    let node = &mut tiered.cluster.nodes[0];
    node.stop();
    fs::write(node.config(), fs::read_to_string(node.config()).unwrap() + "\nlog.cleanup.policy=compact\n").unwrap();
    node.restart();
    node.wait_for_failure("tiered topics that inherit it: t.");
}

#[test]
fn a_topic_stays_tiered_when_a_compacting_default_takes_effect_later() {
    let (mut tiered, _client) = Tiered::filled();
    tiered.cluster.tool("configs set --broker 0 log.cleanup.policy=delete --yes");
    let client = tiered.restart_with(0, "log.cleanup.policy=compact\n");
    tiered.cluster.tool("configs unset --broker 0 log.cleanup.policy --yes");
    tiered.cluster.nodes[0].wait_for_log("neither compacts nor expires it");
    tiered.cluster.tool("configs set --topic t segment.ms=999999999999 cleanup.policy=delete --yes");
    assert_reads(&client, 0..23);
}

#[test]
fn a_missing_object_is_reported_before_a_consumer_needs_it() {
    let (tiered, _client) = Tiered::filled();
    let (object, away) = (tiered.objects().remove(1), tiered.root.path().join("away"));
    fs::rename(&object, &away).unwrap();
    let evidence = tiered.wait_for_finding("remote-segment-unreadable")["evidence"].take();
    assert_eq!((&evidence["first_offset"], &evidence["last_offset"]), (&5.into(), &9.into()));
    fs::rename(&away, &object).unwrap();
    tiered.wait_for_no_finding("remote-segment-unreadable");
}

#[test]
fn switching_off_is_reported_while_it_fails_and_finishes_after_its_config_is_unset() {
    let (mut tiered, _client) = Tiered::filled();
    tiered.set_bucket_down(true);
    tiered.cluster.tool("configs set --topic t remote.storage.enable=false remote.log.delete.on.disable=true --yes");
    tiered.cluster.tool("configs unset --topic t remote.log.delete.on.disable --yes");
    assert_eq!(tiered.wait_for_finding("remote-deletion-overdue")["evidence"]["last_offset"], 19);
    tiered.restart_with(0, "");
    tiered.set_bucket_down(false);
    assert!(wait_until(|| files(&tiered.bucket()).is_empty()));
}

#[test]
fn an_unreachable_bucket_is_reported_although_nothing_is_uploaded_or_read() {
    let (tiered, _client) = Tiered::filled();
    tiered.set_bucket_down(true);
    assert_eq!(tiered.wait_for_finding("bucket-unreachable")["evidence"]["brokers"], serde_json::json!([0]));
    tiered.set_bucket_down(false);
    tiered.wait_for_no_finding("bucket-unreachable");
}

#[test]
fn objects_that_the_restored_remote_metadata_does_not_list_are_kept_and_reported() {
    let (mut tiered, _client) = Tiered::filled();
    let [current, older] = ["data", "older"].map(|name| tiered.cluster.nodes[0].path(name));
    tiered.while_stopped(0, || copy_dir(&current, &older));
    produce(&tiered.cluster.client(0), 0, 23..33);
    wait_for_offset(&tiered.cluster.client(0), EARLIEST_LOCAL, 30);
    tiered.while_stopped(0, || {
        fs::remove_dir_all(&current).unwrap();
        fs::rename(&older, &current).unwrap();
    });
    let evidence = tiered.wait_for_finding("remote-segments-orphaned")["evidence"].take();
    assert!(evidence["first_offset"] == 20 && evidence["reason"].as_str().unwrap().contains("6 objects"), "{evidence}");
    let unlisted = files(&tiered.bucket()).into_iter().filter(|path| base_offset(path) >= 20);
    unlisted.for_each(|path| fs::remove_file(path).unwrap());
    tiered.wait_for_no_finding("remote-segments-orphaned");
}
