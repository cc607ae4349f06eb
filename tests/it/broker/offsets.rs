//! Partition offsets after retention, record deletion and restarts.

use logbus::model::{ErrorCode, TimestampMs};
use logbus::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus::wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

use crate::support::harness::{Broker, logbus, ran, wait_until};
use crate::support::talk::{Talk, batch_of, code};

/// Returns the log start offset and the log end offset.
fn span(talk: &Talk, topic: &str) -> (i64, i64) {
    let ask = |timestamp| {
        let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
        let answer = talk.ask(&ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
        answer.topics[0].partitions[0].offset
    };
    (ask(-2), ask(-1))
}

fn done(broker: &Broker, words: &[&str]) {
    let done = ran(logbus(words).args(["-b", &broker.bootstrap()]).output().unwrap());
    assert_eq!(done.code, 0, "{words:?}: {done:?}");
}

#[test]
fn partition_emptied_by_retention_keeps_its_end_offset_after_a_restart() {
    let mut broker = Broker::with(&["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=100"]);
    let talk = Talk::with(&broker.bootstrap());
    talk.create("by-time", 1, &["retention.ms=500"]);
    talk.create("by-size", 1, &["retention.bytes=0"]);
    let topics = ["by-time", "by-size"];
    for (topic, _) in topics.iter().flat_map(|topic| [(topic, 0), (topic, 1), (topic, 2)]) {
        assert_eq!(code(&talk.produce(topic, 0, batch_of(b"old", TimestampMs::now()))), ErrorCode::None);
    }
    for (next, is_killed) in [(3, false), (4, true)] {
        for topic in topics {
            assert!(
                wait_until(|| span(&Talk::with(&broker.bootstrap()), topic) == (next, next)),
                "{topic}: {}",
                broker.log()
            );
        }
        if is_killed {
            broker.kill();
        } else {
            assert!(broker.terminate().success());
        }
        broker.start_again();
        let talk = Talk::with(&broker.bootstrap());
        for topic in topics {
            assert_eq!(span(&talk, topic), (next, next), "{topic}, killed: {is_killed}; log:\n{}", broker.log());
            let appended = talk.produce(topic, 0, batch_of(b"new", TimestampMs::now()));
            assert_eq!((code(&appended), appended.base_offset), (ErrorCode::None, next), "{topic}");
        }
    }
}

#[test]
fn deleted_records_stay_deleted_after_a_kill() {
    let mut broker = Broker::start();
    let talk = Talk::with(&broker.bootstrap());
    talk.create("t", 1, &[]);
    (0..5).for_each(|_| assert_eq!(code(&talk.produce("t", 0, batch_of(b"v", TimestampMs::now()))), ErrorCode::None));
    done(&broker, &["topics", "trim", "t", "--offset", "3", "--yes"]);
    broker.kill();
    broker.start_again();
    assert_eq!(span(&Talk::with(&broker.bootstrap()), "t"), (3, 5));
}

#[test]
fn delayed_fetch_returns_unknown_topic_when_the_topic_is_deleted() {
    let broker = Broker::start();
    let talk = Talk::with(&broker.bootstrap());
    talk.create("t", 1, &[]);
    assert_eq!(code(&talk.produce("t", 0, batch_of(b"v", TimestampMs::now()))), ErrorCode::None);
    let bootstrap = broker.bootstrap();
    let waiting = std::thread::spawn(move || {
        let partitions = vec![FetchPartition { fetch_offset: 1, partition_max_bytes: 1 << 20, ..Default::default() }];
        let topics = vec![FetchTopic { topic: "t".to_owned(), partitions, ..Default::default() }];
        let request = FetchRequest { max_wait_ms: 20_000, min_bytes: 1, topics, ..Default::default() };
        Talk::with(&bootstrap).ask_in(&request, 12).responses[0].partitions[0].error_code
    });
    done(&broker, &["topics", "delete", "t", "--yes"]);
    assert_eq!(ErrorCode::from_code(waiting.join().unwrap()), ErrorCode::UnknownTopicOrPartition);
}
