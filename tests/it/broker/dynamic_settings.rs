//! Dynamic broker configs: the precedence of topic defaults, and the changes that Kafka rejects.

use logbus::model::{ErrorCode, TimestampMs};

use crate::support::harness::{Broker, Ran, logbus, ran, wait_until};
use crate::support::talk::{Talk, batch_of, code};

fn tool(broker: &Broker, words: &str) -> Ran {
    let mut command = logbus(words.split_whitespace());
    ran(command.args(["-b", &broker.bootstrap()]).output().unwrap())
}

fn set(broker: &Broker, words: &str) {
    let ran = tool(broker, &format!("configs {words}"));
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
}

#[test]
fn precedence_is_topic_then_broker_then_cluster_then_static_config() {
    let broker = Broker::with(&["message.max.bytes=2000"]);
    let talk = Talk::with(&broker.bootstrap());
    talk.create("plain", 1, &[]);
    talk.create("own", 1, &["max.message.bytes=5000"]);
    let takes = |topic: &str, bytes: usize| {
        let answer = talk.produce(topic, 0, batch_of(&vec![0; bytes], TimestampMs::now()));
        match code(&answer) {
            ErrorCode::None => true,
            ErrorCode::MessageTooLarge => false,
            other => panic!("{other}"),
        }
    };
    assert_eq!([takes("plain", 1_500), takes("plain", 2_500)], [true, false], "static config");
    set(&broker, "set --all-brokers message.max.bytes=1000");
    assert_eq!([takes("plain", 500), takes("plain", 1_500)], [true, false], "cluster-wide config");
    set(&broker, "set --broker 1 message.max.bytes=3000");
    assert_eq!([takes("plain", 2_500), takes("plain", 3_500)], [true, false], "per-broker config");
    assert!(takes("own", 4_500), "topic config");
    talk.create("later", 1, &[]);
    assert_eq!([takes("later", 2_500), takes("later", 3_500)], [true, false], "a topic created later");
    set(&broker, "unset --broker 1 message.max.bytes");
    assert!(!takes("plain", 1_500), "cluster-wide config again");
    set(&broker, "unset --all-brokers message.max.bytes");
    assert_eq!([takes("plain", 1_500), takes("plain", 2_500)], [true, false], "static config again");
}

#[test]
fn cluster_wide_timestamp_type_and_retention_apply_to_existing_partitions_and_survive_a_restart() {
    let mut broker = Broker::with(&["log.retention.check.interval.ms=50", "log.initial.task.delay.ms=10"]);
    let talk = Talk::with(&broker.bootstrap());
    talk.create("t", 1, &[]);
    // The response contains the log append time only if the broker sets the timestamps.
    let is_stamped = |talk: &Talk| talk.produce("t", 0, batch_of(b"x", TimestampMs::now())).log_append_time_ms >= 0;
    assert!(!is_stamped(&talk));
    set(&broker, "set --all-brokers log.message.timestamp.type=LogAppendTime");
    assert!(is_stamped(&talk));
    assert_eq!(talk.fetch("t", 0, 0).log_start_offset, 0);
    set(&broker, "set --all-brokers log.retention.ms=1");
    assert!(wait_until(|| talk.fetch("t", 0, 2).log_start_offset == 2), "nothing was deleted");
    broker.terminate();
    broker.start_again();
    assert!(is_stamped(&Talk::with(&broker.bootstrap())));
}

#[test]
fn destructive_and_read_only_configs_are_rejected() {
    let broker = Broker::start();
    for (setting, said) in [
        ("log.retention.ms=0", "log.retention.ms must be unlimited (-1) or, greater than or equal to 1"),
        ("log.roll.ms=0", "log.roll.ms must be greater than or equal to 1"),
        ("log.retention.hours=5", "Cannot update these configs dynamically: [log.retention.hours]"),
    ] {
        for whose in ["--all-brokers", "--broker 1"] {
            let ran = tool(&broker, &format!("configs set {whose} {setting}"));
            assert!(ran.code != 0 && ran.err.contains(said), "{whose} {setting}: {ran:?}");
        }
    }
}
