//! `flush.messages` and `flush.ms`: records are flushed as the topic config requires, which the recovery point shows.

use logbus_model::{ErrorCode, TimestampMs};

use crate::support::harness::{Broker, wait_until};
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
fn flush_messages_flushes_before_the_response_only_where_it_is_set() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("careful", 1, &["flush.messages=1"]);
    client.create("every-third", 1, &["flush.messages=3"]);
    client.create("easy", 1, &[]);
    for n in 1..=4 {
        for topic in ["careful", "every-third", "easy"] {
            let response = client.produce(topic, 0, batch_of(b"value", TimestampMs::now()));
            assert_eq!(code(&response), ErrorCode::None);
        }
        assert_eq!(recovery_point(&broker, "careful"), n);
        assert_eq!(recovery_point(&broker, "every-third"), n / 3 * 3);
    }
    assert_eq!(recovery_point(&broker, "easy"), 0, "by default, flushing is left to the operating system");
}

#[test]
fn flush_ms_flushes_an_idle_partition() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("timed", 1, &["flush.ms=50"]);
    assert_eq!(code(&client.produce("timed", 0, batch_of(b"value", TimestampMs::now()))), ErrorCode::None);
    assert!(wait_until(|| recovery_point(&broker, "timed") == 1), "log:\n{}", broker.log());
}
