//! Full disks: appends are rejected until space is freed, and a disk usage limit keeps a disk from filling up.

use std::collections::BTreeSet;
use std::process::Command;

use logbus_log::files::RESERVE_FILE;
use logbus_log::{BatchToAppend, Log, RecoverySpec};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};
use logbus_wire::messages::produce::PartitionProduceResponse;

use crate::support::harness::{Broker, TinyDisk, UNSYNCED, command_result, logbus, wait_for_exit, wait_until};
use crate::support::http::log_syncs;
use crate::support::test_client::{TestClient, batch_of, code};

/// Produces 500 kB records until one is rejected. Returns the number accepted and the error response.
fn fill(client: &TestClient, topic: &str, partition: i32) -> (usize, PartitionProduceResponse) {
    let value = vec![b'x'; 500_000];
    for written in 0..200 {
        let response = client.produce(topic, partition, batch_of(&value, TimestampMs::now()));
        if code(&response) != ErrorCode::None {
            return (written, response);
        }
    }
    panic!("the disk did not fill up");
}

#[test]
fn a_segment_that_is_too_large_to_preallocate_still_accepts_records() {
    let Some(disk) = TinyDisk::mount("preallocation on a small disk", 64) else { return };
    let broker = Broker::with(&[&format!("log.dirs={}", disk.path().display())]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["preallocate=true"]);
    assert_eq!(code(&client.produce("t", 0, batch_of(b"x", TimestampMs::now()))), ErrorCode::None);
}

#[test]
fn full_disk_rejects_appends_serves_reads_and_does_not_affect_other_disks() {
    let Some(disk) = TinyDisk::mount("a full disk", 4) else { return };
    let healthy = tempfile::tempdir().unwrap();
    let log_dirs = format!("log.dirs={},{}", healthy.path().display(), disk.path().display());
    let broker = Broker::with(&[&log_dirs]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("spread", 4, &[]);
    let now = TimestampMs::now();
    // A partition has no directory before its first record.
    for partition in 0..4 {
        assert_eq!(code(&client.produce("spread", partition, batch_of(b"first", now))), ErrorCode::None);
    }
    let (full, other): (Vec<i32>, Vec<i32>) =
        (0..4).partition(|partition| disk.path().join(format!("spread-{partition}")).is_dir());
    assert_eq!((full.len(), other.len()), (2, 2), "partitions are spread over the directories");

    let (written, refused) = fill(&client, "spread", full[0]);
    assert!(written > 0);
    assert_eq!(code(&refused), ErrorCode::KafkaStorageError);
    let message = refused.error_message.unwrap();
    assert!(message.contains(&format!("The disk of {} is full", disk.path().display())), "{message}");
    for partition in &full {
        let produced = code(&client.produce("spread", *partition, batch_of(b"more", now)));
        assert_eq!(produced, ErrorCode::KafkaStorageError, "produce to spread-{partition}");
        assert_eq!(client.read("spread", *partition, 1)[0], b"first");
    }
    for partition in other {
        assert_eq!(code(&client.produce("spread", partition, batch_of(b"served", now))), ErrorCode::None);
        assert_eq!(client.read("spread", partition, 2), [&b"first"[..], b"served"]);
    }
    client.create("later", 2, &[]);
    for partition in 0..2 {
        let produced = code(&client.produce("later", partition, batch_of(b"served", now)));
        assert_eq!(produced, ErrorCode::None, "new partitions go to the directory with free space");
    }
    let grown = Command::new("mount").args(["-o", "remount,size=16m"]).arg(disk.path()).status();
    assert!(grown.unwrap().success());
    for partition in full {
        let again = || code(&client.produce("spread", partition, batch_of(b"more", now))) == ErrorCode::None;
        assert!(wait_until(again), "appends resume after space is freed; log:\n{}", broker.log());
    }
    let log = broker.wait_for_log("the disk has free space again");
    assert_eq!(
        log.lines().filter(|line| line.contains("the disk is full")).count(),
        1,
        "the full disk is logged once: {log}"
    );
}

#[test]
#[ignore = "slow: make test-full"]
fn broker_restarts_on_a_full_disk_and_accepts_requests_that_free_space() {
    let Some(disk) = TinyDisk::mount("a start on a full disk", 24) else { return };
    let mut broker = Broker::with(&[&format!("log.dirs={}", disk.path().display())]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("kept", 1, &[]);
    client.create("trimmed", 1, &[]);
    client.create("deleted", 1, &[]);
    let small =
        |client: &TestClient, topic: &str| code(&client.produce(topic, 0, batch_of(b"small", TimestampMs::now())));
    assert_eq!(small(&client, "kept"), ErrorCode::None);
    let value = vec![b'x'; 500_000];
    for topic in ["trimmed", "deleted"] {
        (0..10).for_each(|_| {
            assert_eq!(code(&client.produce(topic, 0, batch_of(&value, TimestampMs::now()))), ErrorCode::None)
        });
    }
    let mut kept = 1 + fill(&client, "kept", 0).0;
    for words in
        [["topics", "trim", "trimmed", "--all", "--yes"], ["topics", "delete", "deleted", "--yes", "--if-exists"]]
    {
        // Use up all remaining space.
        let mut rest = std::fs::File::create(disk.path().join(format!("rest-{kept}"))).unwrap();
        while std::io::Write::write(&mut rest, &[0; 4096]).is_ok_and(|n| n > 0) {}
        broker.kill();
        broker.restart();
        let client = TestClient::connect(&broker.bootstrap());
        assert_eq!(client.read("kept", 0, kept).len(), kept, "all records are readable");
        assert_eq!(small(&client, "kept"), ErrorCode::KafkaStorageError);
        let freed = command_result(logbus(words).args(["-b", &broker.bootstrap()]).output().unwrap());
        assert_eq!(freed.code, 0, "{words:?}: {freed:?}; log:\n{}", broker.log());
        let is_accepted = || small(&client, "kept") == ErrorCode::None;
        assert!(wait_until(is_accepted), "{words:?}: appends resume without a restart; log:\n{}", broker.log());
        kept += 1 + fill(&client, "kept", 0).0;
    }
    let trimmed = TestClient::connect(&broker.bootstrap()).fetch("trimmed", 0, 10);
    assert_eq!((trimmed.error_code, trimmed.log_start_offset, trimmed.high_watermark), (0, 10, 10));
}

#[test]
fn disk_filled_by_other_files_is_served_after_a_kill() {
    let Some(disk) = TinyDisk::mount("a start with no free space", 20) else { return };
    let mut broker = Broker::with(&[&format!("log.dirs={}", disk.path().display())]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("kept", 1, &[]);
    assert_eq!(code(&client.produce("kept", 0, batch_of(b"small", TimestampMs::now()))), ErrorCode::None);
    broker.kill();
    // The broker may already have released the reserve.
    let _ = std::fs::remove_file(disk.path().join(RESERVE_FILE));
    let rest = disk.path().join("rest");
    let mut others = std::fs::File::create(&rest).unwrap();
    while std::io::Write::write(&mut others, &[0; 4096]).is_ok_and(|n| n > 0) {}
    broker.restart();
    let client = TestClient::connect(&broker.bootstrap());
    assert_eq!(client.read("kept", 0, 1), [b"small"]);
    let deleted =
        command_result(logbus(["topics", "delete", "kept", "--yes", "-b", &broker.bootstrap()]).output().unwrap());
    assert_eq!(deleted.code, 0, "{deleted:?}; log:\n{}", broker.log());
}

#[test]
fn a_move_to_a_disk_that_is_too_small_is_cancelled_and_frees_it() {
    let Some(disk) = TinyDisk::mount("a move to a small disk", 4) else { return };
    let large = tempfile::tempdir().unwrap();
    let broker = Broker::with(&[&format!("log.dirs={},{}", large.path().display(), disk.path().display())]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("big", 2, &[]);
    let produce =
        |partition, size| code(&client.produce("big", partition, batch_of(&vec![b'x'; size], TimestampMs::now())));
    assert_eq!([produce(0, 1), produce(1, 1)], [ErrorCode::None; 2]);
    let moved = i32::from(large.path().join("big-1").is_dir());
    // A move copies two of these at once. Eight of them leave the disk full, whether or not its reserve exists yet.
    (0..12).for_each(|_| assert_eq!(produce(moved, 470_000), ErrorCode::None));

    let (partition, to) = (format!("big:{moved}"), disk.path().display().to_string());
    let args = ["partitions", "move-dir", &partition, "--broker", "1", "--to", &to, "-b", &broker.bootstrap()];
    logbus(args).output().unwrap();
    broker.wait_for_log("the destination is full");
    let names =
        || std::fs::read_dir(disk.path()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert!(wait_until(|| !names().any(|name| name.starts_with(&format!("big-{moved}.")))));
    assert!(wait_until(|| produce(1 - moved, 1) == ErrorCode::None));
    assert_eq!(client.read("big", moved, 13).len(), 13);
}

#[test]
fn a_full_disk_keeps_aborted_transactions_in_memory_until_their_index_fits() {
    let Some(disk) = TinyDisk::mount("recovery with no free space", 1) else { return };
    let (dir, now) = (disk.path().join("t-0"), TimestampMs::now());
    let open = |clean_shutdown| {
        Log::open(&dir, Default::default(), RecoverySpec { clean_shutdown, ..Default::default() }, now).unwrap().0
    };
    let (producer_id, producer_epoch) = (ProducerId(1), ProducerEpoch(0));
    let options = BuilderOptions {
        producer_id,
        producer_epoch,
        base_sequence: Sequence(0),
        transactional: true,
        ..Default::default()
    };
    let mut batch = BatchBuilder::new(options);
    batch.append(&RecordToWrite { timestamp: now, value: Some(b"v"), ..Default::default() });
    let abort = EndTxnMarker { committed: false, coordinator_epoch: 0 };
    let abort = end_txn_batch(producer_id, producer_epoch, abort, now, Offset(0), LeaderEpoch(0));
    let append = |log: &mut Log, bytes: &[u8]| {
        let batch = BatchToAppend { header: BatchHeader::parse(bytes).unwrap(), bytes };
        log.append(&[batch], LeaderEpoch(0), now, &Default::default()).unwrap();
    };
    let aborted = |log: &Log| log.aborted_transactions(Offset(0), Offset(2)).unwrap().len();
    let mut log = open(false);
    append(&mut log, &batch.build().unwrap());
    let filler = std::fs::File::create(disk.path().join("filler")).unwrap();
    let fill_disk = || assert!(std::io::copy(&mut std::io::repeat(0), &mut &filler).is_err());
    fill_disk();
    // The marker fits into the segment's last block.
    append(&mut log, &abort);
    assert_eq!((aborted(&log), log.fence_cause()), (1, None));
    drop(log);

    let mut log = open(false);
    assert_eq!(aborted(&log), 1);
    fill_disk();
    assert!(log.close_clean(now).unwrap_err().is_full());
    // Removing the file would free nothing while a process that another test is forking has it open.
    filler.set_len(0).unwrap();
    log.close_clean(now).unwrap();
    assert_eq!((aborted(&log), aborted(&open(true))), (1, 1));
}

#[test]
fn disk_usage_limit_deletes_the_oldest_closed_segments_across_partitions() {
    let Some(disk) = TinyDisk::mount("the disk usage limit", 16) else { return };
    let metadata = tempfile::tempdir().unwrap();
    let broker = Broker::with(&[
        &format!("log.dirs={}", disk.path().display()),
        &format!("metadata.log.dir={}", metadata.path().display()),
        "log.retention.disk.usage.percent=50",
        "log.retention.check.interval.ms=100",
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &["segment.bytes=1048576"]);
    client.create("clicks", 1, &["segment.bytes=1048576"]);
    // Alternate between the topics, so that their records have the same age. The total exceeds the limit but fits on
    // the disk.
    let value = vec![b'x'; 200_000];
    let start = TimestampMs::now() + -3_600_000;
    let mut turns = 0;
    for turn in 0..30 {
        for topic in ["orders", "clicks"] {
            assert_eq!(code(&client.produce(topic, 0, batch_of(&value, start + turn))), ErrorCode::None);
        }
        turns += 1;
    }
    let used = || {
        let stat = rustix::fs::statvfs(disk.path()).unwrap();
        (stat.f_blocks - stat.f_bfree) * 100 / stat.f_blocks
    };
    assert!(wait_until(|| used() <= 50), "{} percent used; log:\n{}", used(), broker.log());

    let files = |topic: &str| {
        let files = std::fs::read_dir(disk.path().join(format!("{topic}-0"))).unwrap();
        files.filter(|f| f.as_ref().unwrap().file_name().to_string_lossy().ends_with(".log")).count()
    };
    let lines =
        || broker.log().lines().filter(|line| line.contains("deleted segment because disk usage exceeds")).count();
    // Five records fit in a segment. Log lines arrive through a pipe, some time after the deletion.
    let all_logged = || files("orders") + files("clicks") + lines() == 2 * (turns / 5);
    assert!(wait_until(all_logged), "each deleted segment is logged; log:\n{}", broker.log());
    let log = broker.log();
    let deleted: Vec<&str> =
        log.lines().filter(|line| line.contains("deleted segment because disk usage exceeds")).collect();
    let field = |line: &str, name: &str| {
        let tail = line.split(&format!("{name}=")).nth(1).unwrap_or_else(|| panic!("no {name} in {line}"));
        tail.split(' ').next().unwrap().to_owned()
    };
    // Each record takes one offset, so a segment's base offset gives its age.
    let order: Vec<(i64, String)> =
        deleted.iter().map(|line| (field(line, "base_offset").parse().unwrap(), field(line, "partition"))).collect();
    assert!(order.windows(2).all(|pair| pair[0].0 <= pair[1].0), "the oldest segment is deleted first: {order:?}");
    let each_once: BTreeSet<_> = order.iter().collect();
    assert_eq!(each_once.len(), order.len(), "one line for each segment: {order:?}");
    for topic in ["orders", "clicks"] {
        let gone = order.iter().filter(|(_, partition)| *partition == format!("{topic}-0")).count();
        assert!(gone > 0, "both partitions lose segments: {order:?}");
        assert_eq!(files(topic) + gone, turns / 5, "each deleted segment is logged: {order:?}");
        let last = client.fetch(topic, 0, turns as i64 - 1);
        assert_eq!((last.error_code, last.high_watermark), (0, turns as i64), "the newest records stay");
    }
}

#[test]
fn produce_reports_a_full_disk_when_its_timeout_expires() {
    let Some(disk) = TinyDisk::mount("produce to a full disk", 4) else { return };
    let (metadata, log_dirs) = (tempfile::tempdir().unwrap(), format!("log.dirs={}", disk.path().display()));
    let broker = Broker::with(&[&log_dirs, &format!("metadata.log.dir={}", metadata.path().display())]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    fill(&client, "t", 0);
    // Unless --timeout overrides this, the command outlasts the test's own timeout.
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(config.path(), "delivery.timeout.ms=86400000").unwrap();
    let mut produce = logbus(["produce", "t", "--timeout", "4s", "-b", &broker.bootstrap(), "--command-config"]);
    let mut child =
        produce.arg(config.path()).arg("-f").arg(config.path()).stderr(std::process::Stdio::piped()).spawn().unwrap();
    wait_for_exit(&mut child);
    child.kill().unwrap();
    let ran = command_result(child.wait_with_output().unwrap());
    assert!(ran.code != 0 && ran.err.contains("is full"), "{}", ran.err);
}

#[test]
fn disk_usage_limit_spares_compacted_topics_and_first_removes_deleted_ones() {
    let Some(disk) = TinyDisk::mount("the disk usage limit", 16) else { return };
    let metadata = tempfile::tempdir().unwrap();
    let broker = Broker::with(&[
        &format!("log.dirs={}", disk.path().display()),
        &format!("metadata.log.dir={}", metadata.path().display()),
        "log.retention.disk.usage.percent=60",
        "log.retention.check.interval.ms=100",
        "log.cleaner.backoff.ms=3600000",
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    let value = vec![b'x'; 400_000];
    let write = |topic: &str, records: u8| {
        for key in 0..records {
            let mut batch = BatchBuilder::new(BuilderOptions::default());
            let timestamp = TimestampMs::now();
            batch.append(&RecordToWrite { timestamp, key: Some(&[key]), value: Some(&value), headers: &[] });
            assert_eq!(code(&client.produce(topic, 0, batch.build().unwrap())), ErrorCode::None);
        }
    };
    let has = |name: &str| {
        let mut names = std::fs::read_dir(disk.path()).unwrap().map(|entry| entry.unwrap().file_name());
        names.any(|found| found.to_string_lossy().starts_with(name))
    };
    client.create("schemas", 1, &["segment.bytes=1048576", "cleanup.policy=compact"]);
    client.create("orders", 1, &["segment.bytes=1048576"]);
    client.create("deleted", 1, &[]);
    write("schemas", 4);
    write("deleted", 15);
    let deletion = logbus(["topics", "delete", "deleted", "--yes", "-b", &broker.bootstrap()]).output().unwrap();
    assert!(deletion.status.success());
    write("orders", 10);
    assert!(wait_until(|| !has("deleted-0")));
    assert_eq!(client.read("orders", 0, 10).len(), 10);

    write("orders", 12);
    broker.wait_for_log("deleted segment because disk usage exceeds");
    assert_eq!(client.read("schemas", 0, 4).len(), 4);
}

#[test]
fn records_deleted_on_a_full_disk_do_not_return_after_a_restart() {
    let Some(disk) = TinyDisk::mount("a full disk", 4) else { return };
    let metadata = tempfile::tempdir().unwrap();
    let mut broker = Broker::with(&[
        &format!("log.dirs={}", disk.path().display()),
        &format!("metadata.log.dir={}", metadata.path().display()),
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    for value in ["a", "b", "c"] {
        assert_eq!(code(&client.produce("t", 0, batch_of(value.as_bytes(), TimestampMs::now()))), ErrorCode::None);
    }
    let mut rest = std::fs::File::create(disk.path().join("rest")).unwrap();
    while std::io::Write::write(&mut rest, &[0; 4096]).is_ok_and(|n| n > 0) {}
    let run = |broker: &Broker, words: &str| {
        let result = command_result(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap());
        assert_eq!(result.code, 0, "{result:?}");
        result.out
    };
    run(&broker, "topics trim t --offset 2 --yes");
    broker.kill();
    broker.restart();
    assert_eq!(run(&broker, "consume t --from-beginning --until end"), "c\n");
}

#[test]
fn a_missing_directory_on_a_full_disk_takes_only_its_partition_offline() {
    let Some(disk) = TinyDisk::mount("a full disk", 4) else { return };
    let metadata = tempfile::tempdir().unwrap();
    let mut broker = Broker::with(&[
        &format!("log.dirs={}", disk.path().display()),
        &format!("metadata.log.dir={}", metadata.path().display()),
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    for topic in ["kept", "missing"] {
        client.create(topic, 1, &[]);
        assert_eq!(code(&client.produce(topic, 0, batch_of(b"a", TimestampMs::now()))), ErrorCode::None);
    }
    broker.terminate();
    std::fs::remove_dir_all(disk.path().join("missing-0")).unwrap();
    let mut rest = std::fs::File::create(disk.path().join("rest")).unwrap();
    while std::io::Write::write(&mut rest, &[0; 4096]).is_ok_and(|n| n > 0) {}
    broker.restart();
    assert!(wait_until(|| ["needs free space", "records were lost"].iter().any(|text| broker.log().contains(text))));
    assert_eq!(TestClient::connect(&broker.bootstrap()).read("kept", 0, 1), [b"a"]);
}

#[test]
fn a_loss_that_is_found_on_a_full_disk_is_reported_once_there_is_space() {
    let Some(disk) = TinyDisk::mount("a full disk", 4) else { return };
    let metadata = tempfile::tempdir().unwrap();
    let mut broker = Broker::with(&[
        &format!("log.dirs={}", disk.path().display()),
        &format!("metadata.log.dir={}", metadata.path().display()),
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let batch = batch_of(b"a", TimestampMs::now());
    (0..2).for_each(|_| assert_eq!(code(&client.produce("t", 0, batch.clone())), ErrorCode::None));
    broker.terminate();
    let segment = std::fs::File::options().write(true).open(disk.path().join("t-0/00000000000000000000.log"));
    segment.unwrap().set_len(batch.len() as u64).unwrap();
    let mut rest = std::fs::File::create(disk.path().join("rest")).unwrap();
    let mut fill_up = || while std::io::Write::write(&mut rest, &[0; 4096]).is_ok_and(|n| n > 0) {};
    // The start would free the blocks of these.
    [".kafka_cleanshutdown", "t-0/00000000000000000002.snapshot"]
        .iter()
        .for_each(|name| std::fs::remove_file(disk.path().join(name)).unwrap());
    fill_up();
    broker.restart();
    broker.wait_for_log("committed records were lost at offsets 1 to 1");
    rest.set_len(0).unwrap();
    let health = || command_result(logbus(["health", "-b", &broker.bootstrap()]).output().unwrap()).out;
    assert!(wait_until(|| health().contains("t-0 lost the committed offset 1")), "{}", health());
}

#[test]
fn a_segment_is_synced_when_it_closes() {
    let broker = Broker::with(&[UNSYNCED, "log.initial.task.delay.ms=3600000", "logbus.log.writeback.enable=false"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["segment.bytes=1048576"]);
    let produce = || assert_eq!(client.produce("t", 0, batch_of(&vec![0; 600_000], TimestampMs::now())).error_code, 0);

    produce();
    assert_eq!(log_syncs(&broker), 0);
    produce();
    assert!(wait_until(|| log_syncs(&broker) == 1));
}
