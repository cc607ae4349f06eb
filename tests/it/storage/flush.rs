//! `flush.messages` and `flush.ms`: records are flushed as the topic config requires, which the recovery point shows.

use logbus_model::{ErrorCode, TimestampMs};

use crate::support::harness::{Broker, UNSYNCED, wait_until};
use crate::support::http::get;
use crate::support::test_client::{TestClient, batch_of, code};

/// Returns the offset up to which a partition has been flushed.
fn recovery_point(broker: &Broker, topic: &str) -> i64 {
    let page = get(broker, "/metrics").body;
    let name = format!("logbus_log_recoverypoint{{topic=\"{topic}\",partition=\"0\"}} ");
    let line = page.lines().find_map(|line| line.strip_prefix(&name)).unwrap_or_else(|| panic!("{page}"));
    line.parse().unwrap()
}

#[test]
fn every_record_is_synced_before_its_response_unless_flush_messages_is_set() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("default", 1, &[]);
    client.create("timed", 1, &["flush.ms=3600000"]);
    client.create("every-third", 1, &["flush.messages=3"]);
    client.create("off", 1, &["flush.messages=9223372036854775807"]);

    for n in 1..=4 {
        for (topic, synced) in [("default", n), ("timed", n), ("every-third", n / 3 * 3), ("off", 0)] {
            let response = client.produce(topic, 0, batch_of(b"value", TimestampMs::now()));
            assert_eq!(code(&response), ErrorCode::None);
            assert_eq!(recovery_point(&broker, topic), synced, "{topic}");
        }
    }
}

#[test]
fn a_topic_overrides_a_broker_that_does_not_sync() {
    let broker = Broker::with(&[UNSYNCED]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("default", 1, &[]);
    client.create("on", 1, &["flush.messages=1"]);

    for (topic, synced) in [("default", 0), ("on", 1)] {
        assert_eq!(code(&client.produce(topic, 0, batch_of(b"value", TimestampMs::now()))), ErrorCode::None);
        assert_eq!(recovery_point(&broker, topic), synced, "{topic}");
    }
}

#[test]
fn flush_ms_flushes_an_idle_partition() {
    let broker = Broker::with(&[UNSYNCED]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("timed", 1, &["flush.ms=50"]);
    assert_eq!(code(&client.produce("timed", 0, batch_of(b"value", TimestampMs::now()))), ErrorCode::None);
    assert!(wait_until(|| recovery_point(&broker, "timed") == 1), "log:\n{}", broker.log());
}
