//! Log recovery after a kill plus additional file damage: the next start repairs the log and logs each repair.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use logbus_log::files::{RECOVERY_POINT_CHECKPOINT, write_offsets};
use logbus_model::{Offset, TopicName, TopicPartition};
use logbus_wire::compression::Codec;

use crate::support::harness::Broker;
use crate::support::test_client::{TestClient, batch_of};

/// Returns a partition's files with the given suffix, sorted by offset.
fn files(partition: &Path, suffix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(partition).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = entries.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    found.sort();
    found
}

fn name(path: &Path) -> String {
    path.file_name().unwrap().to_string_lossy().into_owned()
}

/// Returns the broker's log lines about recovery.
fn recovery_lines(broker: &Broker) -> Vec<String> {
    broker.log().lines().filter(|line| line.contains("recovery:")).map(str::to_owned).collect()
}

#[test]
fn every_kind_of_damage_is_repaired_and_logged_without_losing_records() {
    let mut broker = Broker::start();
    let values: Vec<Vec<u8>> = (0..5000).map(|n| format!("{n:01000}").into_bytes()).collect();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &["segment.bytes=1048576"]);
    client.produce_all("orders", 0, Codec::None, values.clone());
    broker.kill();

    let partition = broker.data().join("orders-0");
    let logs = files(&partition, ".log");
    assert!(logs.len() >= 4, "{logs:?}");
    let torn_tail = logs.last().unwrap();
    let half = batch_of(b"never acknowledged", logbus_model::TimestampMs(0));
    OpenOptions::new().append(true).open(torn_tail).unwrap().write_all(&half[..half.len() / 2]).unwrap();
    let missing_index = logs[1].with_extension("index");
    fs::remove_file(&missing_index).unwrap();
    let half_written = files(&partition, ".snapshot").pop().unwrap();
    let whole = fs::read(&half_written).unwrap();
    fs::write(&half_written, &whole[..whole.len() / 2]).unwrap();
    let orders = TopicPartition::new(TopicName::new("orders").unwrap(), 0);
    let too_high = [(orders, Offset(1_000_000))].into();
    write_offsets(&broker.data().join(RECOVERY_POINT_CHECKPOINT), &too_high).unwrap();

    broker.restart();
    let client = TestClient::connect(&broker.bootstrap());
    assert!(client.read("orders", 0, values.len()) == values, "every record is read once, in order");
    for (subject, action) in [
        (name(torn_tail), "truncated"),
        (name(&missing_index), "rebuilt missing index"),
        (name(&half_written), "discarded"),
        ("recovery point".to_owned(), "1000000, which is above log end offset"),
    ] {
        broker.wait_for_log(action);
        let logged = recovery_lines(&broker);
        let lines: Vec<_> = logged.iter().filter(|line| line.contains(&subject) && line.contains(action)).collect();
        assert_eq!(lines.len(), 1, "expected one line with `{subject}` and `{action}`, got:\n{}", logged.join("\n"));
        assert!(lines[0].contains("WARN") && lines[0].contains("orders-0"), "{}", lines[0]);
    }

    client.produce_all("orders", 0, Codec::None, [b"after".to_vec()]);
    assert_eq!(client.read("orders", 0, values.len() + 1).pop().unwrap(), b"after");
    broker.terminate();
    broker.restart();
    assert_eq!(recovery_lines(&broker), [""; 0], "the next start needs no repairs");
}
