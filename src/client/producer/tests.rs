use std::task::{Context, Poll, Waker};

use super::*;
use crate::ClientConfig;

#[test]
fn a_batch_that_is_due_does_not_wait_for_the_timer() {
    // A runtime without a timer: to sleep on it, however shortly, is a panic.
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let config = ProducerConfig { linger: Duration::ZERO, idempotent: false, ..ProducerConfig::default() };
    let mut producer = Producer::new(Cluster::new(ClientConfig::new(vec![])), config);
    let lanes = TopicLanes { lanes: vec![Lane::default()], sticky: 0, sticky_bytes: 0 };
    producer.topics.insert("t".to_owned(), lanes);
    let record = ProducerRecord { topic: "t", value: Some(b"v"), ..ProducerRecord::default() };
    assert_eq!(runtime.block_on(producer.send(&record)).unwrap(), 0);
    assert!(producer.next_deadline().is_some());
    {
        let mut driven = std::pin::pin!(producer.drive());
        let polled = driven.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(matches!(polled, Poll::Ready(Ok(()))), "{polled:?}");
    }
    assert!(producer.buffered > 0, "the batch is closed and looks for its leader");
}
