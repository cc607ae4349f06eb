//! Single cases that random damage does not reach.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use serde_json::Value;

use super::sources::copy_tree;
use super::{damage, dump_log};
use crate::support::harness::{Broker, command_result, logbus, repository, run_with_stdin};
use crate::support::test_client::TestClient;

const FIRST: &str = "00000000000000000000.log";

/// Copies a log of Kafka's with five segments and transactions.
fn kafka_log(root: &Path, name: &str) -> PathBuf {
    let dir = root.join(name).join("t-0");
    copy_tree(&repository().join("tests/data/fixtures/segments/kafka-log/t-0"), &dir);
    dir
}

pub fn flip(path: &Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

fn batch(offset: i64, epoch: i32, value: &[u8]) -> Vec<u8> {
    let options =
        BuilderOptions { base_offset: Offset(offset), leader_epoch: LeaderEpoch(epoch), ..Default::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(&RecordToWrite { timestamp: TimestampMs(1), value: Some(value), ..Default::default() });
    batch.build().unwrap()
}

fn log_of(root: &Path, name: &str, batches: impl IntoIterator<Item = Vec<u8>>) -> PathBuf {
    let dir = root.join(name).join("t-0");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join(FIRST), batches.into_iter().flatten().collect::<Vec<u8>>()).unwrap();
    dir
}

#[test]
fn a_bad_batch_stops_the_repair_of_its_log() {
    let root = tempfile::tempdir().unwrap();
    let dir = kafka_log(root.path(), "a");
    flip(&dir.join("00000000000000000054.log"), 70);
    ["00000000000000000000.index", "00000000000000000103.txnindex"].iter().for_each(|name| flip(&dir.join(name), 7));
    let before = damage::files(&dir);
    let result = dump_log(&dir, "--rebuild-indexes");
    assert!(result.code == 1 && result.err.contains("the log is damaged at offset 54"), "{result:?}");
    assert_eq!(damage::files(&dir), before);
    assert!(dump_log(&dir, "").err.contains("00054.log --print-data-log --from-offset 44`"));
}

#[test]
fn a_repair_keeps_owner_and_mode_and_changes_only_the_named_segment() {
    let root = tempfile::tempdir().unwrap();
    let dir = kafka_log(root.path(), "a");
    let [wrong, missing, other] =
        ["00000.index", "00000.timeindex", "00054.index"].map(|name| dir.join(format!("000000000000000{name}")));
    [&wrong, &other].iter().for_each(|path| flip(path, 7));
    fs::remove_file(&missing).unwrap();
    fs::set_permissions(&wrong, fs::Permissions::from_mode(0o600)).unwrap();
    fs::set_permissions(dir.join(FIRST), fs::Permissions::from_mode(0o640)).unwrap();
    // Only root can give a file away.
    chown(dir.join(FIRST), Some(4242), Some(4243)).ok();
    let (segment, before) = (fs::metadata(dir.join(FIRST)).unwrap(), fs::read(&other).unwrap());
    assert_eq!(dump_log(&dir.join(FIRST), "--rebuild-indexes").code, 0);
    let found = [wrong, missing]
        .map(|path| fs::metadata(path).unwrap())
        .map(|file| (file.uid(), file.gid(), file.mode() & 0o777));
    assert_eq!(found, [0o600, 0o640].map(|mode| (segment.uid(), segment.gid(), mode)));
    assert_eq!((dump_log(&other, "--verify-index-only").code, fs::read(&other).unwrap()), (4, before));
}

#[test]
fn batches_inside_a_damaged_record_are_not_taken_for_the_log() {
    let root = tempfile::tempdir().unwrap();
    let inner = [batch(5, 0, b"inner"), batch(6, 0, b"inner")].concat();
    let dir = log_of(root.path(), "a", [batch(0, 0, b"a"), batch(1, 0, &inner), batch(2, 0, b"c")]);
    flip(&dir.join(FIRST), batch(0, 0, b"a").len() + 30);
    let result = dump_log(&dir, "-p -o name");
    assert_eq!((result.code, result.out.as_str()), (4, "t-0:0\nt-0:2\n"));
}

#[test]
fn a_damaged_length_costs_no_record() {
    let root = tempfile::tempdir().unwrap();
    for at in [8, 11, 16] {
        let dir = log_of(root.path(), "a", (0..3).map(|offset| batch(offset, 0, b"a")));
        flip(&dir.join(FIRST), batch(0, 0, b"a").len() + at);
        let result = dump_log(&dir, "-p -o name");
        assert_eq!((result.code, result.out.as_str()), (4, "t-0:0\nt-0:1\nt-0:2\n"), "byte {at}");
    }
}

#[test]
fn a_summary_up_to_an_offset_shows_how_its_transactions_ended() {
    let root = tempfile::tempdir().unwrap();
    let dir = kafka_log(root.path(), "a");
    let states = |options: &str| {
        let document: Value =
            serde_json::from_str(&dump_log(&dir, &format!("--summary transactions -o json {options}")).out).unwrap();
        let rows = document["data"].as_array().unwrap().iter();
        rows.filter_map(|row| Some((row["first_offset"].as_i64()?, row["state"].to_string()))).collect::<Vec<_>>()
    };
    let all = states("");
    let (first, _) = all.iter().find(|(_, state)| state.contains("aborted")).unwrap();
    let part = states(&format!("--to-offset {first}"));
    assert!(part.iter().all(|row| all.contains(row)) && part.iter().any(|(at, _)| at == first), "{part:?}");
}

#[test]
fn a_comparison_prefers_the_later_epoch_and_warns_of_the_records_that_it_lacks() {
    let root = tempfile::tempdir().unwrap();
    let replica = |name: &str, end: i64, new_from: i64| {
        log_of(
            root.path(),
            name,
            (0..end).map(|at| if at < new_from { batch(at, 1, b"old") } else { batch(at, 2, b"new") }),
        )
    };
    let (short, old, new) = (replica("short", 3, 9), replica("old", 8, 9), replica("new", 6, 4));
    let result =
        dump_log(&short, &format!("{} {} --compare -o csv --columns last,state", old.display(), new.display()));
    assert_eq!((result.code, result.out.as_str()), (5, "LAST,STATE\n2,behind\n7,diverged at 4\n5,longest\n"));
    assert!(result.err.contains("old/t-0 has records from offset 4 on that"), "{}", result.err);
    assert_eq!(dump_log(&new, &format!("{} --compare", replica("same", 6, 4).display())).code, 0);
    let other = log_of(root.path(), "other", (0..3).map(|at| batch(at, 1, b"other")));
    let result = dump_log(&short, &format!("{} --compare -o name", other.display()));
    assert!(
        result.code == 5 && result.out.is_empty() && result.err.contains("No replica is the longest"),
        "{result:?}"
    );
}

/// Writes a compacted log whose records are `(offset, key, value)`, in one leader epoch that starts at the first.
fn compacted_log(root: &Path, name: &str, records: &[(i64, &str, Option<&str>)]) -> PathBuf {
    let keyed = |&(offset, key, value): &(i64, &str, Option<&str>)| {
        let options =
            BuilderOptions { base_offset: Offset(offset), leader_epoch: LeaderEpoch(1), ..Default::default() };
        let mut batch = BatchBuilder::new(options);
        let key = Some(key.as_bytes());
        batch.append(&RecordToWrite { key, value: value.map(str::as_bytes), ..Default::default() });
        batch.build().unwrap()
    };
    let dir = log_of(root, name, records.iter().map(keyed));
    fs::write(dir.join("leader-epoch-checkpoint"), format!("0\n1\n1 {}\n", records[0].0)).unwrap();
    dir
}

#[test]
fn compacted_replicas_match_if_each_key_has_the_same_latest_record() {
    let root = tempfile::tempdir().unwrap();
    let all = [
        (0, "deleted", Some("1")),
        (1, "a", Some("1")),
        (2, "cold", Some("1")),
        (3, "deleted", None),
        (4, "a", Some("2")),
        (5, "b", Some("1")),
    ];
    let whole = compacted_log(root.path(), "whole", &all);
    let compare = |name: &str, offsets: &[usize]| {
        let other = compacted_log(root.path(), name, &Vec::from_iter(offsets.iter().map(|offset| all[*offset])));
        dump_log(&whole, &format!("{} --compare", other.display()))
    };
    let cleaned = compare("cleaned", &[2, 4, 5]);
    assert!(cleaned.code == 0 && cleaned.out.contains("sparser") && !cleaned.err.contains("warning"), "{cleaned:?}");
    for (name, offsets) in [("lacks-a-key", &[1, 4, 5][..]), ("lacks-a-tombstone", &[0, 2, 4, 5])] {
        let result = compare(name, offsets);
        assert!(result.code == 5 && result.err.contains("some keys have another latest record"), "{result:?}");
    }
}

#[test]
fn a_comparison_suspects_a_trim_only_if_a_replica_has_records_below_its_leader_epochs() {
    let root = tempfile::tempdir().unwrap();
    let records = [(0, "a", Some("1")), (1, "b", Some("1")), (2, "c", Some("1"))];
    let [one, two] = ["one", "two"].map(|name| compacted_log(root.path(), name, &records));
    fs::write(two.join("leader-epoch-checkpoint"), "0\n1\n1 2\n").unwrap();
    let result = dump_log(&one, &format!("{} --compare", two.display()));
    assert!(result.err.contains("below offset 2 were probably deleted"), "{result:?}");
}

#[test]
fn a_start_repairs_corrupt_leader_epochs_as_the_hint_says() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    client.produce_all("t", 0, logbus_wire::compression::Codec::None, [b"a".to_vec(), b"b".to_vec()]);
    broker.terminate();
    let replica = broker.data().join("t-0");
    for contents in ["\0\0\0\0\0\0\0\0", "0\n2\n1 1\n0 0\n"] {
        fs::write(replica.join("leader-epoch-checkpoint"), contents).unwrap();
        let result = dump_log(&replica, "");
        assert!(result.code == 4 && result.err.contains("rebuilds this file from the batches"), "{result:?}");
        broker.restart();
        assert_eq!(TestClient::connect(&broker.bootstrap()).read("t", 0, 2).len(), 2);
        broker.terminate();
        assert_eq!(dump_log(&replica, "").code, 0);
    }
}

#[test]
fn a_log_directory_without_partitions_is_intact_unless_its_checkpoints_have_some() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("meta.properties"), "version=1\nnode.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n")
        .unwrap();
    for options in ["", "-p", "--summary producers", "--rebuild-indexes"] {
        assert_eq!(dump_log(root.path(), options).code, 0, "{options}");
    }
    let document: Value = serde_json::from_str(&dump_log(root.path(), "-o json").out).unwrap();
    assert_eq!(document["data"], serde_json::json!([]));
    fs::write(root.path().join("recovery-point-offset-checkpoint"), "0\n1\nt 0 5\n").unwrap();
    fs::write(root.path().join(".kafka_cleanshutdown"), "").unwrap();
    let result = dump_log(root.path(), "");
    assert!(result.code == 4 && result.err.contains("t-0: the directory is missing"), "{result:?}");
}

#[test]
fn a_check_waits_for_a_compaction_that_is_replacing_a_segment() {
    let root = tempfile::tempdir().unwrap();
    let dir = kafka_log(root.path(), "a");
    let segment = dir.join("00000000000000000054.log");
    let swap = segment.with_added_extension("swap");
    fs::rename(&segment, &swap).unwrap();
    let set_modified = |time| fs::File::open(&dir).unwrap().set_modified(time).unwrap();
    set_modified(SystemTime::UNIX_EPOCH);
    assert!(dump_log(&dir, "").err.contains("a compaction was interrupted"));

    set_modified(SystemTime::now());
    std::thread::scope(|scope| {
        let check = scope.spawn(|| dump_log(&dir, ""));
        std::thread::sleep(Duration::from_millis(300));
        fs::rename(&swap, &segment).unwrap();
        let result = check.join().unwrap();
        assert_eq!(result.code, 0, "{result:?}");
    });
}

#[test]
fn a_replay_refuses_a_second_replica_and_a_directory_without_a_partition() {
    let (root, broker) = (tempfile::tempdir().unwrap(), Broker::start());
    TestClient::connect(&broker.bootstrap()).create("t", 2, &["retention.ms=-1"]);
    let [one, two] = ["a", "b"].map(|name| log_of(root.path(), name, (0..3).map(|offset| batch(offset, 0, b"v"))));
    let replay = |dump: String| {
        run_with_stdin(&mut logbus(["produce", "t", "--input-format", "json", "-b", &broker.bootstrap()]), &dump)
    };
    let twice = replay(dump_log(&one, &format!("{} -p -o json", two.display())).out);
    assert!(twice.code == 1 && twice.err.contains("repeats the offsets of t-0 at 0"), "{twice:?}");
    let renamed = one.with_file_name("t-1-copy-0");
    fs::rename(&one, &renamed).unwrap();
    assert!(replay(dump_log(&renamed, "-p -o json").out).err.contains("does not identify a partition"));
}

#[test]
fn a_segment_of_a_renamed_copy_shows_its_deleted_records() {
    let root = tempfile::tempdir().unwrap();
    let copy = root.path().join("saved");
    fs::rename(log_of(root.path(), "a", (0..3).map(|offset| batch(offset, 0, b"v"))), &copy).unwrap();
    fs::write(copy.join("leader-epoch-checkpoint"), "0\n1\n0 2\n").unwrap();
    let result = dump_log(&copy.join(FIRST), "-p -o csv --columns offset,deleted");
    assert_eq!(result.out, "OFFSET,DELETED\n0,probably\n1,probably\n2,\n");
}

#[test]
fn the_files_of_a_running_and_of_a_stopped_broker_get_no_complaint() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 2, &["segment.bytes=1048576"]);
    client.produce_all("orders", 0, logbus_wire::compression::Codec::None, (0..30).map(|_| vec![7; 100_000]));
    assert_eq!(dump_log(&broker.data(), "").code, 0);
    broker.terminate();
    assert_eq!(dump_log(&broker.data(), "").code, 0);
    assert!(dump_log(&broker.data(), "--rebuild-indexes").err.contains("nothing to rebuild"));

    let future = broker.data().join(format!("orders-0.{}-future", "a".repeat(32)));
    fs::rename(broker.data().join("orders-0"), &future).unwrap();
    assert_eq!(dump_log(&broker.data(), "").code, 0);
    fs::rename(future, broker.data().join("moved")).unwrap();
    assert_eq!(dump_log(&broker.data().join("meta.properties"), "-p").code, 1);
    assert!(dump_log(&broker.data(), "").err.contains("orders-0: the directory is missing"));

    let shell = |words: &str| {
        command_result(logbus(["metadata", "shell", "-s"]).arg(broker.data()).args(words.split(' ')).output().unwrap())
    };
    assert_eq!(shell("ls /image/topics/byName").out, "orders\n");
    assert_eq!(["cat /nope", "cat /image", "frob"].map(|words| shell(words).code), [1; 3]);
}
