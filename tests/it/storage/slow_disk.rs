//! Each disk is maintained on its own, so that a slow one delays no other.

use std::fs;
use std::path::Path;
use std::process::Command;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};

use crate::support::harness::{Broker, TinyDisk, UNSYNCED, command_result, logbus, wait_until};
use crate::support::test_client::{TestClient, batch_of, code};

const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

const FREQUENT_MAINTENANCE: [&str; 4] = [
    UNSYNCED,
    "log.initial.task.delay.ms=0",
    "log.retention.check.interval.ms=500",
    "log.flush.offset.checkpoint.interval.ms=500",
];

fn start_broker(first: &Path, second: &Path) -> Broker {
    let log_dirs = format!("log.dirs={},{}", first.display(), second.display());
    Broker::with(&[&[log_dirs.as_str()], &FREQUENT_MAINTENANCE[..]].concat())
}

fn produce(client: &TestClient, partition: i32) {
    assert_eq!(code(&client.produce("t", partition, batch_of(b"x", TimestampMs::now()))), ErrorCode::None);
}

fn has_recovery_point(log_dir: &Path, partition: i32, offset: i64) -> bool {
    let checkpoint = fs::read_to_string(log_dir.join(RECOVERY_POINTS)).unwrap_or_default();
    checkpoint.lines().any(|line| line == format!("t {partition} {offset}"))
}

#[test]
fn syncs_and_retention_continue_while_another_disk_hangs() {
    let Some(hung) = TinyDisk::mount("a hung disk", 64) else { return };
    let healthy = tempfile::tempdir().unwrap();
    let broker = start_broker(healthy.path(), hung.path());
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 2, &[]);
    (0..2).for_each(|partition| produce(&client, partition));
    let (on_hung, on_healthy) = if hung.path().join("t-0").is_dir() { (0, 1) } else { (1, 0) };
    assert!(wait_until(|| has_recovery_point(hung.path(), on_hung, 1)), "{}", broker.log());

    // Opening a FIFO blocks until it has a reader, so the next checkpoint on this disk never ends.
    let fifo = hung.path().join(format!("{RECOVERY_POINTS}.tmp"));
    assert!(Command::new("mkfifo").arg(fifo).status().unwrap().success());
    produce(&client, on_hung);

    for end_offset in 2..=3 {
        produce(&client, on_healthy);
        assert!(wait_until(|| has_recovery_point(healthy.path(), on_healthy, end_offset)), "{}", broker.log());
    }

    let mut alter = logbus(["kafka-configs", "--alter", "--topic", "t", "--add-config", "retention.ms=1"]);
    let altered = command_result(alter.args(["--bootstrap-server", &broker.bootstrap()]).output().unwrap());
    assert_eq!(altered.code, 0, "{altered:?}");
    assert!(wait_until(|| client.fetch("t", on_healthy, 3).log_start_offset == 3), "{}", broker.log());
    assert!(has_recovery_point(hung.path(), on_hung, 1), "the disk still hangs");
}

#[test]
fn a_replica_that_moves_to_another_disk_is_synced_there() {
    let Some(second) = TinyDisk::mount("a move between disks", 64) else { return };
    let first = tempfile::tempdir().unwrap();
    let broker = start_broker(first.path(), second.path());
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    produce(&client, 0);

    let target = if first.path().join("t-0").is_dir() { second.path() } else { first.path() };
    let topics = vec![AlterReplicaLogDirTopic { name: "t".to_owned(), partitions: vec![0] }];
    let dirs = vec![AlterReplicaLogDir { path: target.display().to_string(), topics }];
    assert_eq!(client.send(&AlterReplicaLogDirsRequest { dirs }).results[0].partitions[0].error_code, 0);
    assert!(wait_until(|| target.join("t-0").is_dir()), "{}", broker.log());

    produce(&client, 0);
    assert!(wait_until(|| has_recovery_point(target, 0, 2)), "{}", broker.log());
}
