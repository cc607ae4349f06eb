//! Partition offsets after retention, record deletion and restarts.

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::test_client::{TestClient, batch_of, code};

/// Returns the log start offset and the log end offset.
fn offset_range(client: &TestClient, topic: &str) -> (i64, i64) {
    let list_offset = |timestamp| {
        let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
        let response = client.send(&ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
        response.topics[0].partitions[0].offset
    };
    (list_offset(-2), list_offset(-1))
}

fn run_ok(broker: &Broker, words: &[&str]) {
    let result = command_result(logbus(words).args(["-b", &broker.bootstrap()]).output().unwrap());
    assert_eq!(result.code, 0, "{words:?}: {result:?}");
}

#[test]
fn partition_emptied_by_retention_keeps_its_end_offset_after_a_restart() {
    let mut broker = Broker::with(&["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=100"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("by-time", 1, &["retention.ms=500"]);
    client.create("by-size", 1, &["retention.bytes=0"]);
    let topics = ["by-time", "by-size"];
    for (topic, _) in topics.iter().flat_map(|topic| [(topic, 0), (topic, 1), (topic, 2)]) {
        assert_eq!(code(&client.produce(topic, 0, batch_of(b"old", TimestampMs::now()))), ErrorCode::None);
    }
    for (next, is_killed) in [(3, false), (4, true)] {
        for topic in topics {
            assert!(
                wait_until(|| offset_range(&TestClient::connect(&broker.bootstrap()), topic) == (next, next)),
                "{topic}: {}",
                broker.log()
            );
        }
        if is_killed {
            broker.kill();
        } else {
            assert!(broker.terminate().success());
        }
        broker.restart();
        let client = TestClient::connect(&broker.bootstrap());
        for topic in topics {
            assert_eq!(
                offset_range(&client, topic),
                (next, next),
                "{topic}, killed: {is_killed}; log:\n{}",
                broker.log()
            );
            let appended = client.produce(topic, 0, batch_of(b"new", TimestampMs::now()));
            assert_eq!((code(&appended), appended.base_offset), (ErrorCode::None, next), "{topic}");
        }
    }
}

#[test]
fn deleted_records_stay_deleted_after_a_kill() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    (0..5).for_each(|_| assert_eq!(code(&client.produce("t", 0, batch_of(b"v", TimestampMs::now()))), ErrorCode::None));
    run_ok(&broker, &["topics", "trim", "t", "--offset", "3", "--yes"]);
    broker.kill();
    broker.restart();
    assert_eq!(offset_range(&TestClient::connect(&broker.bootstrap()), "t"), (3, 5));
}

#[test]
fn delayed_fetch_returns_unknown_topic_when_the_topic_is_deleted() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    assert_eq!(code(&client.produce("t", 0, batch_of(b"v", TimestampMs::now()))), ErrorCode::None);
    let bootstrap = broker.bootstrap();
    let waiting = std::thread::spawn(move || {
        let partitions = vec![FetchPartition { fetch_offset: 1, partition_max_bytes: 1 << 20, ..Default::default() }];
        let topics = vec![FetchTopic { topic: "t".to_owned(), partitions, ..Default::default() }];
        let request = FetchRequest { max_wait_ms: 20_000, min_bytes: 1, topics, ..Default::default() };
        TestClient::connect(&bootstrap).send_version(&request, 12).responses[0].partitions[0].error_code
    });
    run_ok(&broker, &["topics", "delete", "t", "--yes"]);
    assert_eq!(ErrorCode::from_code(waiting.join().unwrap()), ErrorCode::UnknownTopicOrPartition);
}
