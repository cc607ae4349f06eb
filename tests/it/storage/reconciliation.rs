//! A starting broker compares its directories with current metadata, and destroys only what it was told to.

use std::fs;
use std::path::{Path, PathBuf};

use logbus_log::files::stray_dir_name;
use logbus_model::{ErrorCode, Offset, TimestampMs, TopicName, TopicPartition};
use logbus_removal::SetAsideCause;
use logbus_removal::set_aside::{self, Manifest};

use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of, code};

const FIRST_SEGMENT: &str = "00000000000000000000.log";

fn tool(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split_whitespace()).args(["-b", &broker.bootstrap()]).output().unwrap())
}

fn produce(broker: &Broker, topic: &str, values: &[&str]) {
    let client = TestClient::connect(&broker.bootstrap());
    for value in values {
        let send = || code(&client.produce(topic, 0, batch_of(value.as_bytes(), TimestampMs::now())));
        assert!(wait_until(|| send() == ErrorCode::None), "{}", broker.log());
    }
}

fn consume(broker: &Broker, topic: &str) -> String {
    let result = tool(broker, &format!("consume {topic} --from-beginning --until end"));
    assert_eq!(result.code, 0, "{result:?}");
    result.out.replace('\n', " ")
}

fn with_orders(settings: &[&str]) -> Broker {
    let broker = Broker::with(settings);
    TestClient::connect(&broker.bootstrap()).create("orders", 1, &[]);
    produce(&broker, "orders", &["a", "b", "c"]);
    broker
}

/// Returns the directories of a topic's logs, with any suffix.
fn logs_of(log_dir: &Path, topic: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(log_dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(&format!("{topic}-0"))).collect()
}

/// Returns why the only log of a topic was set aside, and asserts that it still has records.
fn set_aside_reason(log_dir: &Path, topic: &str) -> Option<String> {
    let [stray] = &logs_of(log_dir, topic)[..] else { return None };
    let manifest: serde_json::Value =
        serde_json::from_slice(&fs::read(stray.join("logbus-set-aside.json")).ok()?).ok()?;
    assert!(fs::metadata(stray.join(FIRST_SEGMENT)).ok()?.len() > 0);
    manifest["reason"].as_str().filter(|_| stray.to_string_lossy().ends_with("-stray")).map(str::to_owned)
}

fn copy_dir(from: &Path, to: &Path) {
    assert!(std::process::Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

fn move_replica(cluster: &NodeCluster, topic: &str, to: i32) {
    cluster.tool(&format!("partitions reassign move {topic}:0 --replicas {to} --execute"));
    cluster.wait_for_isr(topic, &[to]);
}

/// Writes more metadata than a starting node replays in one step.
fn write_much_metadata(cluster: &NodeCluster) {
    let padding = vec!["0:0"; 7_000].join(",");
    for i in 0..45 {
        let setting = format!("leader.replication.throttled.replicas={padding}");
        cluster.client(0).create(&format!("padding{i}"), 1, &[&setting]);
        cluster.tool(&format!("topics delete padding{i} --yes"));
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn a_replica_that_left_and_returned_survives_a_restart() {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool("topics create ledger --assignment 2");
    cluster.produce(2, "ledger", b"entry");
    for broker in [1, 2] {
        write_much_metadata(&cluster);
        move_replica(&cluster, "ledger", broker);
    }
    cluster.nodes[2].stop();
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_for_status("ready");
    assert_eq!(cluster.client(2).read("ledger", 0, 1), [b"entry"]);
    assert!(!cluster.nodes[2].log().contains("ledger-0 dir="), "{}", cluster.nodes[2].log());
}

#[test]
fn a_returning_broker_deletes_deleted_topics_and_sets_moved_replicas_aside() {
    let mut cluster = NodeCluster::start(3, "");
    let data = cluster.nodes[2].path("data");
    for topic in ["gone", "moved", "recreated"] {
        cluster.tool(&format!("topics create {topic} --assignment 1:2"));
        cluster.produce(1, topic, b"old");
    }
    cluster.nodes[2].stop();
    cluster.tool("topics delete gone recreated --yes");
    cluster.tool("topics create recreated --assignment 1:2");
    move_replica(&cluster, "moved", 1);
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_for_status("ready");
    assert_eq!(set_aside_reason(&data, "moved").as_deref(), Some("not-assigned"));
    assert!(wait_until(|| logs_of(&data, "gone").is_empty() && logs_of(&data, "recreated").is_empty()));

    cluster.tool("topics delete moved --yes");
    assert!(wait_until(|| logs_of(&data, "moved").is_empty()), "records that were set aside go with their topic");
}

#[test]
fn a_replica_whose_directory_vanished_does_not_lead_and_is_copied_again() {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool("topics create orders --assignment 2:1");
    cluster.produce(2, "orders", b"a");
    for id in [1, 2] {
        cluster.nodes[id].stop();
    }
    fs::remove_dir_all(cluster.nodes[2].path("data/orders-0")).unwrap();
    [1, 2].into_iter().for_each(|id| cluster.nodes[id].restart());
    cluster.nodes[2].wait_for_log("the replica is offline until another one leads, because its directory is missing");
    cluster.nodes[1].wait_for_status("ready");
    let elect = || logbus(["partitions", "elect", "orders:0", "--unclean", "--yes", "-b", cluster.address(0)]).output();
    assert!(wait_until(|| elect().is_ok() && cluster.isr(0, "orders") == [1, 2]));
    assert_eq!(cluster.client(1).read("orders", 0, 1), [b"a"]);
    assert!(fs::metadata(cluster.nodes[2].path("data/orders-0").join(FIRST_SEGMENT)).unwrap().len() > 0);
}

#[test]
fn a_linked_partition_directory_is_served_and_goes_with_its_topic() {
    let mut broker = with_orders(&["log.segment.delete.delay.ms=0"]);
    broker.terminate();
    let other_disk = tempfile::tempdir().unwrap();
    let (link, target) = (broker.data().join("orders-0"), other_disk.path().join("orders-0"));
    fs::rename(&link, other_disk.path().join("unmounted")).unwrap();
    std::os::unix::fs::symlink(&target, &link).unwrap();

    broker.restart();
    broker.wait_for_log("a symbolic link whose target is missing");
    let refused = TestClient::connect(&broker.bootstrap()).produce("orders", 0, batch_of(b"x", TimestampMs::now()));
    assert_ne!(code(&refused), ErrorCode::None);
    finding(&broker.bootstrap(), "partitions-offline");
    broker.terminate();

    fs::rename(other_disk.path().join("unmounted"), &target).unwrap();
    broker.restart();
    produce(&broker, "orders", &["d"]);
    assert_eq!(consume(&broker, "orders"), "a b c d ");
    assert_eq!(tool(&broker, "topics delete orders --yes").code, 0);
    assert!(wait_until(|| !target.exists()));
}

#[test]
fn a_directory_that_is_put_back_while_the_broker_runs_is_not_overwritten() {
    let mut broker = with_orders(&[]);
    broker.terminate();
    let (dir, away) = (broker.data().join("orders-0"), broker.data().join("away"));
    fs::rename(&dir, &away).unwrap();
    fs::remove_file(broker.data().join("replication-offset-checkpoint")).unwrap();
    broker.restart();
    fs::rename(&away, &dir).unwrap();
    let refused = TestClient::connect(&broker.bootstrap()).produce("orders", 0, batch_of(b"x", TimestampMs::now()));
    assert_ne!(code(&refused), ErrorCode::None);
    broker.wait_for_log("segments that were not there when the broker started");
    broker.terminate();
    broker.restart();
    assert_eq!(consume(&broker, "orders"), "a b c ");
}

#[test]
fn the_only_replica_reports_a_missing_directory_and_continues_at_its_old_end() {
    let mut broker = with_orders(&[]);
    broker.terminate();
    fs::remove_dir_all(broker.data().join("orders-0")).unwrap();
    broker.restart();
    broker.wait_for_log("committed records were lost at offsets 0 to 2");
    let response = TestClient::connect(&broker.bootstrap()).produce("orders", 0, batch_of(b"d", TimestampMs::now()));
    assert_eq!((code(&response), response.base_offset), (ErrorCode::None, 3));
    broker.terminate();
    broker.restart();
    let health = tool(&broker, "health -o json");
    assert!(health.code == 5 && health.out.contains("records-lost"), "{health:?}");
}

#[test]
fn a_log_that_older_metadata_does_not_know_is_set_aside_and_returns_with_the_metadata() {
    let metadata = tempfile::tempdir().unwrap();
    let [current, old, new] = ["current", "old", "new"].map(|name| metadata.path().join(name));
    let mut broker = Broker::with(&[&format!("metadata.log.dir={}", current.display())]);
    broker.terminate();
    copy_dir(&current, &old);
    broker.restart();
    TestClient::connect(&broker.bootstrap()).create("orders", 1, &[]);
    produce(&broker, "orders", &["a", "b", "c"]);
    assert_eq!(tool(&broker, "topics trim orders --offset 1 --yes").code, 0);

    for (keep_as, restore) in [(&new, &old), (&old, &new)] {
        broker.terminate();
        fs::rename(&current, keep_as).unwrap();
        fs::rename(restore, &current).unwrap();
        broker.restart();
        let expected = (restore == &old).then_some("unknown-topic");
        if expected.is_some() {
            assert_eq!(set_aside_reason(&broker.data(), "orders").as_deref(), expected);
            TestClient::connect(&broker.bootstrap()).create("orders", 1, &[]);
            produce(&broker, "orders", &["of another topic with this name"]);
        }
    }
    assert_eq!(consume(&broker, "orders"), "b c ");
}

#[test]
fn a_partition_that_older_metadata_does_not_know_returns_although_another_disk_is_offline() {
    let root = tempfile::tempdir().unwrap();
    let [current, old, new] = ["metadata", "old", "new"].map(|name| root.path().join(name));
    let (mut broker, disks) = with_two_disks(root.path(), &[]);
    broker.terminate();
    copy_dir(&current, &old);
    broker.restart();
    assert_eq!(tool(&broker, "topics alter orders --partitions 2 --yes").code, 0);
    let append = |broker: &Broker| {
        let (client, mut offset) = (TestClient::connect(&broker.bootstrap()), -1);
        assert!(wait_until(|| {
            offset = client.produce("orders", 1, batch_of(b"d", TimestampMs::now())).base_offset;
            offset >= 0
        }));
        offset
    };
    assert_eq!(append(&broker), 0);
    let segment = current.join("__cluster_metadata-0").join(FIRST_SEGMENT);
    let assigns_directory = |line: &str| {
        ["PARTITION_CHANGE_RECORD", r#""partitionId":1,"#, "directories"].iter().all(|part| line.contains(part))
    };
    let dump = || logbus(["kafka-dump-log", "--cluster-metadata-decoder", "--files"]).arg(&segment).output().unwrap();
    assert!(wait_until(|| command_result(dump()).out.lines().any(assigns_directory)));

    for (keep_as, restore) in [(&new, &old), (&old, &new)] {
        broker.terminate();
        fs::rename(&current, keep_as).unwrap();
        fs::rename(restore, &current).unwrap();
        if restore == &new {
            let lock = disks.iter().find(|disk| disk.join("orders-0").exists()).unwrap().join(".lock");
            fs::remove_file(&lock).and_then(|()| fs::create_dir(&lock)).unwrap();
        }
        broker.restart();
    }
    assert_eq!(append(&broker), 1);
}

/// Starts a broker with the log directories `a` and `b`. Returns it with the one that holds `orders` first.
fn with_two_disks(root: &Path, settings: &[&str]) -> (Broker, [PathBuf; 2]) {
    let dirs = format!("log.dirs={0}/a,{0}/b", root.display());
    let broker =
        with_orders(&[&[&dirs[..], &format!("metadata.log.dir={}/metadata", root.display())], settings].concat());
    let mut disks = ["a", "b"].map(|name| root.join(name));
    disks.sort_by_key(|disk| !disk.join("orders-0").exists());
    (broker, disks)
}

#[test]
fn the_old_log_on_a_repaired_disk_does_not_replace_the_newer_one() {
    let root = tempfile::tempdir().unwrap();
    let (mut broker, [first, _]) = with_two_disks(root.path(), &["metadata.log.max.snapshot.interval.ms=200"]);
    let has_snapshot = |name: &String| name.ends_with(".checkpoint") && !name.starts_with("00000000000000000000-");
    let names = || fs::read_dir(root.path().join("metadata/__cluster_metadata-0")).unwrap();
    assert!(wait_until(|| names().any(|entry| has_snapshot(&entry.unwrap().file_name().into_string().unwrap()))));
    broker.terminate();
    let mut broker = Broker::with(&[
        &format!("log.dirs={0}/a,{0}/b", root.path().display()),
        &format!("metadata.log.dir={}/metadata", root.path().display()),
    ]);
    let probe = first.join("logbus-disk-probe");
    assert!(wait_until(|| {
        let _ = fs::remove_file(&probe);
        fs::create_dir(&probe).is_ok()
    }));
    broker.wait_for_log("log directory failed");
    let is_given_up = || broker.log().contains("committed records were lost at offsets 0 to 2");
    assert!(wait_until(|| tool(&broker, "partitions elect orders:0 --unclean --yes").code == 0 && is_given_up()));
    produce(&broker, "orders", &["new"]);
    broker.terminate();

    fs::remove_dir(&probe).unwrap();
    broker.restart();
    assert_eq!(consume(&broker, "orders"), "new ");
    assert_eq!(set_aside_reason(&first, "orders").as_deref(), Some("duplicate"));
}

#[test]
fn an_unfinished_copy_is_neither_deleted_nor_promoted_without_its_source() {
    let root = tempfile::tempdir().unwrap();
    let (mut broker, [source, target]) = with_two_disks(root.path(), &[]);
    broker.terminate();
    let future = target.join(format!("orders-0.{}-future", "0".repeat(32)));
    copy_dir(&source.join("orders-0"), &future);
    let segment = fs::File::options().write(true).open(future.join(FIRST_SEGMENT)).unwrap();
    segment.set_len(segment.metadata().unwrap().len() / 3).unwrap();

    let lock = source.join(".lock");
    fs::remove_file(&lock).and_then(|()| fs::create_dir(&lock)).unwrap();
    broker.restart();
    broker.wait_for_log("keeping the future log of a replica that is offline");
    broker.terminate();
    assert!(future.exists());

    // A broker without a config file formats a replaced disk.
    fs::remove_dir_all(&source).unwrap();
    broker.restart();
    broker.wait_for_log("the last in-sync replica is offline because its log directory is missing");
    assert_eq!(set_aside_reason(&target, "orders").as_deref(), Some("unfinished-move"));
}

#[test]
fn a_follower_sets_committed_records_aside_when_a_shorter_replica_leads() {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool("topics create orders --assignment 2:1");
    cluster.produce(2, "orders", b"kept");
    let segment = cluster.nodes[2].path("data/orders-0").join(FIRST_SEGMENT);
    let size = fs::metadata(&segment).unwrap().len();
    cluster.produce(2, "orders", b"lost");
    let checkpoint = cluster.nodes[1].path("data/replication-offset-checkpoint");
    assert!(wait_until(|| fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains("orders 0 2"))));
    for id in [1, 2] {
        cluster.nodes[id].stop();
    }
    fs::File::options().write(true).open(&segment).unwrap().set_len(size).unwrap();
    [1, 2].into_iter().for_each(|id| cluster.nodes[id].restart());

    for id in [1, 2] {
        cluster.nodes[id].wait_for_log("committed records were lost at offsets 1 to 1");
    }
    let files = fs::read_dir(cluster.nodes[1].path("data/orders-0")).unwrap().map(|entry| entry.unwrap().path());
    let saved: Vec<_> = files.filter_map(|dir| fs::read(dir.join("00000000000000000001.log")).ok()).collect();
    assert!(matches!(&saved[..], [batch] if batch.windows(4).any(|bytes| bytes == b"lost")));
}

/// Returns the output of `health`, once it has a finding that starts with `id`.
fn finding(bootstrap: &str, id: &str) -> String {
    let health = || command_result(logbus(["health", "-o", "json", "-b", bootstrap]).output().unwrap());
    assert!(wait_until(|| health().out.contains(&format!("\"id\": \"{id}"))), "{:?}", health());
    let result = health();
    assert_eq!(result.code, 5);
    result.out
}

fn remove_segment(dir: &Path, base: i64) {
    let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let is_part = |path: &PathBuf| path.file_name().unwrap().to_string_lossy().starts_with(&format!("{base:020}."));
    files.filter(is_part).for_each(|path| fs::remove_file(path).unwrap());
}

#[test]
fn a_replica_without_its_first_or_a_middle_segment_fetches_it_again() {
    let mut cluster = NodeCluster::start(3, "");
    let value = vec![b'x'; 600_000];
    for topic in ["first", "middle"] {
        cluster.tool(&format!("topics create {topic} --assignment 2:1 --config segment.bytes=1048576"));
        (0..3).for_each(|_| cluster.produce(2, topic, &value));
    }
    cluster.nodes[2].stop();
    let dirs = ["first", "middle"].map(|topic| cluster.nodes[2].path(&format!("data/{topic}-0")));
    (0..).zip(&dirs).for_each(|(base, dir)| remove_segment(dir, base));
    cluster.nodes[2].restart();
    let is_whole = |dir: &PathBuf| {
        (0..3).all(|base| fs::metadata(dir.join(format!("{base:020}.log"))).is_ok_and(|file| file.len() > 0))
    };
    assert!(wait_until(|| dirs.iter().all(is_whole)), "{}", cluster.nodes[2].log());
    assert!(!cluster.nodes[2].log().contains("records were lost"));
}

#[test]
fn the_only_replica_reports_missing_segments_once_and_keeps_its_start() {
    let mut broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("orders", 1, &["segment.bytes=1048576"]);
    let value = "x".repeat(600_000);
    produce(&broker, "orders", &[&value[..]; 4]);
    broker.terminate();
    [0, 2].into_iter().for_each(|base| remove_segment(&broker.data().join("orders-0"), base));
    for _ in 0..2 {
        broker.restart();
        assert!(finding(&broker.bootstrap(), "records-lost").contains("orders-0 lost the committed offsets 0, 2"));
        assert_eq!(tool(&broker, "consume orders --from-beginning --until end").out.lines().count(), 2);
        broker.terminate();
    }
    let names = fs::read_dir(broker.data().join("orders-0")).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().starts_with("logbus-set-aside-")).count(), 2);
}

#[test]
fn two_names_of_one_directory_are_one_log() {
    let root = tempfile::tempdir().unwrap();
    let (mut broker, disks) = with_two_disks(root.path(), &["logbus.log.set.aside.retention.ms=0"]);
    let [first, second] = disks.map(|disk| disk.join("orders-0"));
    for (from, to) in [(&first, &second), (&second, &first)] {
        broker.terminate();
        let _ = fs::remove_file(to);
        fs::rename(from, to).and_then(|()| std::os::unix::fs::symlink(to, from)).unwrap();
        broker.restart();
        broker.wait_for_log("ignoring a second name");
        assert_eq!(consume(&broker, "orders"), "a b c ");
    }
}

#[test]
fn an_older_copy_of_the_only_log_directory_is_reported() {
    let root = tempfile::tempdir().unwrap();
    let (mut broker, [disk, _]) = with_two_disks(root.path(), &[]);
    broker.terminate();
    copy_dir(&disk, &root.path().join("copy"));
    broker.restart();
    produce(&broker, "orders", &["d"]);
    broker.terminate();
    fs::remove_dir_all(&disk).and_then(|()| fs::rename(root.path().join("copy"), &disk)).unwrap();
    broker.restart();
    finding(&broker.bootstrap(), "records-lost:orders-0");
}

#[test]
fn a_loss_is_reported_although_its_last_copy_was_reassigned_while_its_broker_was_down() {
    let mut cluster = NodeCluster::start(3, "log.initial.task.delay.ms=0\nlog.retention.check.interval.ms=500");
    cluster.tool("topics create orders --assignment 2:1");
    cluster.produce(2, "orders", b"kept");
    cluster.nodes[1].stop();
    cluster.produce(2, "orders", b"lost");
    cluster.nodes[2].stop();
    cluster.nodes[1].restart();
    let elect = || logbus(["partitions", "elect", "orders:0", "--unclean", "--yes", "-b", cluster.address(0)]).output();
    assert!(wait_until(|| elect().is_ok() && cluster.isr(0, "orders") == [1]));
    move_replica(&cluster, "orders", 1);
    cluster.nodes[2].restart();
    assert!(finding(cluster.address(0), "records-lost").contains("orders-0 lost the committed offset 1"));
}

#[test]
fn a_copy_that_was_set_aside_does_not_replace_a_lost_disk() {
    [SetAsideCause::NotAssigned, SetAsideCause::UnknownTopic].into_iter().for_each(assert_stays_set_aside);
}

fn assert_stays_set_aside(reason: SetAsideCause) {
    let root = tempfile::tempdir().unwrap();
    let (mut broker, [disk, other]) = with_two_disks(root.path(), &[]);
    broker.terminate();
    let name = TopicPartition::new(TopicName::new("orders").unwrap(), 0);
    let stray = other.join(stray_dir_name(&name));
    copy_dir(&disk.join("orders-0"), &other.join("copy"));
    let manifest = Manifest::new(reason, Offset::ZERO, TimestampMs::now());
    set_aside::replica(&other.join("copy"), &stray, &name, manifest).unwrap();
    broker.restart();
    produce(&broker, "orders", &["d"]);
    broker.kill();

    fs::remove_dir_all(&disk).unwrap();
    broker.restart();
    broker.wait_for_log("the last in-sync replica is offline because its log directory is missing");
    finding(&broker.bootstrap(), "partitions-offline");
    assert_eq!(logs_of(&other, "orders"), [stray]);
}

#[test]
fn a_directory_that_is_put_back_after_a_kill_has_exactly_the_records_that_were_not_deleted() {
    let mut broker = with_orders(&[]);
    assert_eq!(tool(&broker, "topics trim orders --offset 1 --yes").code, 0);
    broker.terminate();
    let dir = broker.data().join("orders-0");
    fs::rename(&dir, broker.data().join("away")).unwrap();
    broker.restart();
    produce(&broker, "orders", &["new"]);
    // The log start offset is collected along with the high watermark, and any trim then writes it.
    let high_watermarks = broker.data().join("replication-offset-checkpoint");
    assert!(wait_until(|| fs::read_to_string(&high_watermarks).unwrap().contains("orders 0 4")));
    TestClient::connect(&broker.bootstrap()).create("other", 1, &[]);
    produce(&broker, "other", &["x", "y"]);
    assert_eq!(tool(&broker, "topics trim other --offset 1 --yes").code, 0);
    broker.kill();

    fs::remove_dir_all(&dir).and_then(|()| fs::rename(broker.data().join("away"), &dir)).unwrap();
    broker.restart();
    assert_eq!(consume(&broker, "orders"), "b c ");
}

#[test]
fn a_disk_that_is_retired_by_hand_leaves_no_empty_partition_offline() {
    let root = tempfile::tempdir().unwrap();
    let (mut broker, [retired, kept]) = with_two_disks(root.path(), &[]);
    TestClient::connect(&broker.bootstrap()).create("empty", 4, &[]);
    // The controller knows the directory of each replica once the broker has started.
    broker.terminate();
    broker.restart();
    assert_eq!(consume(&broker, "empty"), "");
    broker.terminate();
    let logs = fs::read_dir(&retired).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_dir());
    logs.for_each(|log| fs::rename(log.path(), kept.join(log.file_name())).unwrap());
    fs::remove_dir_all(&retired).unwrap();

    broker.restart();
    let health = || tool(&broker, "health --sample 0 --disk 100");
    assert!(wait_until(|| health().code == 0), "{:?}", health());
    assert_eq!(consume(&broker, "orders"), "a b c ");
}

#[test]
fn the_checkpoint_of_a_deleted_topic_says_nothing_about_its_successor() {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool("topics create orders --assignment 1:2");
    (0..5).for_each(|_| cluster.produce(1, "orders", b"old"));
    cluster.nodes[2].stop();
    fs::remove_dir_all(cluster.nodes[2].path("data/orders-0")).unwrap();
    cluster.tool("topics delete orders --yes");
    cluster.tool("topics create orders --assignment 1:2");
    cluster.produce(1, "orders", b"new");
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_for_status("ready");
    cluster.produce(1, "orders", b"newer");
    cluster.nodes[2].stop();
    let log = cluster.nodes[2].log();
    assert!(!log.contains("records were lost") && !log.contains("directory is missing"), "{log}");
}
