//! A consumer's fetch session reads only the partitions that changed, and must miss no record by that.

use std::thread;

use logbus_model::TimestampMs;
use logbus_wire::batch::batches;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};

use crate::support::harness::Broker;
use crate::support::test_client::{TestClient, batch_of};

const PARTITIONS: usize = 12;

struct Consumer {
    client: TestClient,
    session_id: i32,
    session_epoch: i32,
    offsets: [i64; PARTITIONS],
    /// The partitions that the next request lists.
    listed: Vec<i32>,
}

impl Consumer {
    /// Sends one fetch, and returns the partitions that had records.
    fn fetch(&mut self, min_bytes: i32, max_wait_ms: i32, forgotten: Vec<i32>) -> Vec<i32> {
        let at = |partition: i32| FetchPartition {
            partition,
            fetch_offset: self.offsets[partition as usize],
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let partitions = self.listed.iter().copied().map(at).collect();
        let response = self.client.send(&FetchRequest {
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            min_bytes,
            max_wait_ms,
            topics: vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }],
            forgotten_topics_data: vec![ForgottenTopic {
                topic: "t".into(),
                partitions: forgotten,
                ..Default::default()
            }],
            ..Default::default()
        });
        assert_eq!(response.error_code, 0);
        (self.session_id, self.session_epoch) = (response.session_id, self.session_epoch + 1);
        self.listed.clear();
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            assert_eq!(data.error_code, 0);
            if let Some(last) = batches(&data.records.unwrap_or_default()).last() {
                self.offsets[data.partition_index as usize] = last.unwrap().0.next_offset().get();
                self.listed.push(data.partition_index);
            }
        }
        self.listed.clone()
    }
}

fn start() -> (Broker, TestClient, Consumer) {
    let broker = Broker::with(&[]);
    let producer = TestClient::connect(&broker.bootstrap());
    producer.create("t", PARTITIONS as i32, &[]);
    let (client, listed) = (TestClient::connect(&broker.bootstrap()), (0..PARTITIONS as i32).collect());
    let mut consumer = Consumer { client, session_id: 0, session_epoch: 0, offsets: [0; PARTITIONS], listed };
    assert!(consumer.fetch(1, 0, Vec::new()).is_empty());
    assert_ne!(consumer.session_id, 0);
    (broker, producer, consumer)
}

#[test]
fn each_record_ends_the_wait_whatever_the_session_did_before() {
    let (_broker, producer, mut consumer) = start();
    let mut seed = 61_u64;
    let mut below = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        ((seed >> 33) as usize % bound) as i32
    };
    for round in 0..400 {
        match below(4) {
            0 => assert!(consumer.fetch(1 + below(2), 0, Vec::new()).is_empty()),
            1 => {
                // Like a client that pauses two partitions. They come back in each other's slots.
                let first = below(PARTITIONS - 1);
                consumer.fetch(1, 0, Vec::new());
                consumer.fetch(1, 0, vec![first, first + 1]);
                consumer.listed = vec![first, first + 1];
            }
            _ => {}
        }
        let (partition, min_bytes, is_concurrent) = (below(PARTITIONS), 1 + below(4) / 3, below(2) == 0);
        let produce = || assert_eq!(producer.produce("t", partition, batch_of(b"v", TimestampMs::now())).error_code, 0);
        let served = thread::scope(|scope| {
            if is_concurrent {
                scope.spawn(produce);
            } else {
                produce();
            }
            consumer.fetch(min_bytes, 60_000, Vec::new())
        });
        assert_eq!(served, [partition], "round {round}");
    }
    assert_eq!(consumer.offsets.iter().sum::<i64>(), 400);
}

#[test]
fn a_session_without_partitions_does_not_wait() {
    let (_broker, _producer, mut consumer) = start();
    assert!(consumer.fetch(1, i32::MAX, (0..PARTITIONS as i32).collect()).is_empty());
}

#[test]
fn min_bytes_does_not_delay_the_end_of_a_segment_before_a_backlog() {
    let broker = Broker::with(&[]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["segment.bytes=1048576"]);
    for _ in 0..4 {
        assert_eq!(client.produce("t", 0, batch_of(&vec![0; 400_000], TimestampMs::now())).error_code, 0);
    }
    let mut consumer = Consumer { client, session_id: 0, session_epoch: 0, offsets: [0; PARTITIONS], listed: vec![0] };
    assert_eq!(consumer.fetch(900_000, i32::MAX, Vec::new()), [0]);
    assert_eq!(consumer.offsets[0], 2);
}
