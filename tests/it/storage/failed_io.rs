//! Transient I/O errors: a failed operation is never treated as successful, even if the disk works again afterwards.

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

use crate::support::harness::{Broker, wait_until};
use crate::support::syscall_fault::InjectedFault;
use crate::support::test_client::{TestClient, batch_of, code};

#[test]
fn failed_write_or_sync_is_neither_retried_nor_acknowledged_later() {
    for call in ["fdatasync", "pwritev"] {
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let log_dirs = format!("log.dirs={},{}", first.path().display(), second.path().display());
        let mut broker = Broker::with(&[&log_dirs]);
        let client = TestClient::connect(&broker.bootstrap());
        client.create("careful", 2, &[]);
        let produce = |client: &TestClient, partition: i32, value: &str| {
            code(&client.produce("careful", partition, batch_of(value.as_bytes(), TimestampMs::now())))
        };
        for partition in 0..2 {
            assert_eq!(produce(&client, partition, "first"), ErrorCode::None);
        }
        // The first directory holds the metadata log.
        let failing = (0..2).find(|p| second.path().join(format!("careful-{p}")).is_dir()).unwrap();
        let file = second.path().join(format!("careful-{failing}/00000000000000000000.log"));
        let Some(fault) = InjectedFault::next("a disk that fails once", broker.pid(), call, &file) else { return };
        assert_eq!(produce(&client, failing, "failed"), ErrorCode::KafkaStorageError, "{call}");
        for _ in 0..3 {
            assert_eq!(
                produce(&client, failing, "again"),
                ErrorCode::KafkaStorageError,
                "{call}: the directory stays offline after the disk recovers"
            );
        }
        drop(fault);
        assert_eq!(
            produce(&client, failing, "later"),
            ErrorCode::KafkaStorageError,
            "{call}: the directory stays offline after strace detaches"
        );
        assert_eq!(produce(&client, 1 - failing, "other"), ErrorCode::None, "{call}: the other directory stays online");
        let log = broker.wait_for_log("is offline until the broker restarts");
        assert!(log.contains("Input/output error") && log.contains(&file.display().to_string()), "{call}: {log}");

        broker.terminate();
        broker.restart();
        let client = TestClient::connect(&broker.bootstrap());
        // The controller learns that the directory is back shortly after the broker starts.
        let mut served = ErrorCode::NotLeaderOrFollower;
        wait_until(|| {
            served = produce(&client, failing, "after");
            served != ErrorCode::NotLeaderOrFollower
        });
        assert_eq!(served, ErrorCode::None, "{call}");
        let end = client.fetch("careful", failing, 0).high_watermark;
        let values = client.read("careful", failing, usize::try_from(end).unwrap());
        // Of the unacknowledged records, only the first attempt may be in the log.
        let expected: [&[&[u8]]; 2] = [&[b"first", b"after"], &[b"first", b"failed", b"after"]];
        assert!(expected.iter().any(|expected| values.iter().eq(expected.iter())), "{call}: {values:?}");
        assert_eq!(client.read("careful", 1 - failing, 2), [&b"first"[..], b"other"], "{call}");
    }
}

#[test]
fn failed_timestamp_lookup_takes_only_its_log_directory_offline() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let log_dirs = format!("log.dirs={},{}", first.path().display(), second.path().display());
    let broker = Broker::with(&[&log_dirs]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("timed", 2, &[]);
    for partition in 0..2 {
        assert_eq!(code(&client.produce("timed", partition, batch_of(b"x", TimestampMs(1_000)))), ErrorCode::None);
    }
    let failing = (0..2).find(|p| second.path().join(format!("timed-{p}")).is_dir()).unwrap();
    let file = second.path().join(format!("timed-{failing}/00000000000000000000.log"));
    let look_up = |client: &TestClient, partition: i32| {
        let wanted = ListOffsetsPartition { partition_index: partition, timestamp: 500, ..Default::default() };
        let topics = vec![ListOffsetsTopic { name: "timed".into(), partitions: vec![wanted] }];
        let response = client.send(&ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
        ErrorCode::from_code(response.topics[0].partitions[0].error_code)
    };
    let Some(fault) = InjectedFault::next("a failed timestamp lookup", broker.pid(), "pread64", &file) else { return };
    assert_eq!(look_up(&client, failing), ErrorCode::KafkaStorageError);
    drop(fault);
    assert_eq!(look_up(&client, 1 - failing), ErrorCode::None, "the other directory stays online");
    assert!(broker.wait_for_log("is offline until the broker restarts").contains("Input/output error"));
    assert_eq!(
        look_up(&client, failing),
        ErrorCode::KafkaStorageError,
        "the directory stays offline after the disk recovers"
    );
}

#[test]
fn retention_deletes_a_segment_that_a_full_disk_cannot_rename() {
    let broker = Broker::with(&["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &["segment.bytes=1048576", "retention.bytes=1000000"]);
    let produce = || code(&client.produce("orders", 0, batch_of(&[b'x'; 600_000], TimestampMs::now())));
    assert_eq!(produce(), ErrorCode::None);
    let first = broker.data().join("orders-0/00000000000000000000.log");
    let Some(_fault) = InjectedFault::no_space("a failed rename", broker.pid(), "/^rename", &first) else { return };
    assert_eq!([produce(), produce()], [ErrorCode::None; 2]);
    assert!(wait_until(|| !first.exists()), "{}", broker.log());
    assert!(!first.with_added_extension("deleted").exists());
    assert_eq!(produce(), ErrorCode::None);
}

#[test]
fn a_marker_whose_sync_finds_no_space_is_not_taken_for_written() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("table", 1, &["cleanup.policy=compact", "segment.bytes=1048576"]);
    for _ in 0..2 {
        assert_eq!(code(&client.produce("table", 0, batch_of(&[b'x'; 600_000], TimestampMs::now()))), ErrorCode::None);
    }
    let dir = broker.data().join("table-0");
    let Some(_fault) = InjectedFault::no_space("a failed sync of a marker", broker.pid(), "fsync", &dir) else {
        return;
    };
    broker.terminate();
    let names: Vec<_> = std::fs::read_dir(&dir).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert!(names.iter().any(|name| name.to_string_lossy().starts_with("logbus-compacted-to-")), "{names:?}");
    assert!(!broker.data().join(".kafka_cleanshutdown").exists());
}
