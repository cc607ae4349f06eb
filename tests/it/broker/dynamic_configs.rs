//! Dynamic broker configs: the precedence of topic defaults, and the changes that Kafka rejects.

use logbus_model::{ErrorCode, TimestampMs};

use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::test_client::{TestClient, batch_of, code};

fn tool(broker: &Broker, command_line: &str) -> CommandResult {
    let mut command = logbus(command_line.split_whitespace());
    command_result(command.args(["-b", &broker.bootstrap()]).output().unwrap())
}

fn set(broker: &Broker, command_line: &str) {
    let result = tool(broker, &format!("configs {command_line}"));
    assert_eq!(result.code, 0, "{command_line}\n{}{}", result.out, result.err);
}

#[test]
fn precedence_is_topic_then_broker_then_cluster_then_static_config() {
    let broker = Broker::with(&["message.max.bytes=2000"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("plain", 1, &[]);
    client.create("own", 1, &["max.message.bytes=5000"]);
    let accepts = |topic: &str, bytes: usize| {
        let response = client.produce(topic, 0, batch_of(&vec![0; bytes], TimestampMs::now()));
        match code(&response) {
            ErrorCode::None => true,
            ErrorCode::MessageTooLarge => false,
            other => panic!("{other}"),
        }
    };
    assert_eq!([accepts("plain", 1_500), accepts("plain", 2_500)], [true, false], "static config");
    set(&broker, "set --all-brokers message.max.bytes=1000");
    assert_eq!([accepts("plain", 500), accepts("plain", 1_500)], [true, false], "cluster-wide config");
    set(&broker, "set --broker 1 message.max.bytes=3000");
    assert_eq!([accepts("plain", 2_500), accepts("plain", 3_500)], [true, false], "per-broker config");
    assert!(accepts("own", 4_500), "topic config");
    client.create("later", 1, &[]);
    assert_eq!([accepts("later", 2_500), accepts("later", 3_500)], [true, false], "a topic created later");
    set(&broker, "unset --broker 1 message.max.bytes");
    assert!(!accepts("plain", 1_500), "cluster-wide config again");
    set(&broker, "unset --all-brokers message.max.bytes");
    assert_eq!([accepts("plain", 1_500), accepts("plain", 2_500)], [true, false], "static config again");
}

#[test]
fn cluster_wide_timestamp_type_and_retention_apply_to_existing_partitions_and_survive_a_restart() {
    let mut broker = Broker::with(&["log.retention.check.interval.ms=50", "log.initial.task.delay.ms=10"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    // The response contains the log append time only if the broker sets the timestamps.
    let is_stamped =
        |client: &TestClient| client.produce("t", 0, batch_of(b"x", TimestampMs::now())).log_append_time_ms >= 0;
    assert!(!is_stamped(&client));
    set(&broker, "set --all-brokers log.message.timestamp.type=LogAppendTime");
    assert!(is_stamped(&client));
    assert_eq!(client.fetch("t", 0, 0).log_start_offset, 0);
    set(&broker, "set --all-brokers log.retention.ms=1 --execute");
    assert!(wait_until(|| client.fetch("t", 0, 2).log_start_offset == 2), "nothing was deleted");
    broker.terminate();
    broker.restart();
    assert!(is_stamped(&TestClient::connect(&broker.bootstrap())));
}

#[test]
fn destructive_and_read_only_configs_are_rejected() {
    let broker = Broker::start();
    for (setting, message) in [
        ("log.retention.ms=0", "log.retention.ms must be unlimited (-1) or, greater than or equal to 1"),
        ("log.roll.ms=0", "log.roll.ms must be greater than or equal to 1"),
        ("log.retention.hours=5", "Cannot update these configs dynamically: [log.retention.hours]"),
    ] {
        for scope in ["--all-brokers", "--broker 1"] {
            let result = tool(&broker, &format!("configs set {scope} {setting}"));
            assert!(result.code != 0 && result.err.contains(message), "{scope} {setting}: {result:?}");
        }
    }
}
