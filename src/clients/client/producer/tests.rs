use std::task::{Context, Poll, Waker};

use super::*;
use crate::{ClientConfig, scripted};
use logbus_wire::api::ApiKey;
use logbus_wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};

#[test]
fn a_batch_that_is_due_does_not_wait_for_the_timer() {
    // This runtime has no timer, so any sleep panics.
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let config = ProducerConfig { linger: Duration::ZERO, idempotent: false, ..ProducerConfig::default() };
    let mut producer = Producer::new(Cluster::new(ClientConfig::new(vec![])), config);
    let queues = TopicQueues { queues: vec![PartitionQueue::default()], sticky: 0, sticky_bytes: 0 };
    producer.topics.insert("t".to_owned(), queues);
    let record = ProducerRecord { topic: "t", value: Some(b"v"), ..ProducerRecord::default() };
    assert_eq!(runtime.block_on(producer.send(&record)).unwrap(), 0);
    assert!(producer.next_deadline().is_some());
    {
        let mut driven = std::pin::pin!(producer.drive());
        let polled = driven.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(matches!(polled, Poll::Ready(Ok(()))), "{polled:?}");
    }
    assert!(producer.buffered > 0, "the batch is closed and waits for a leader");
}

#[tokio::test]
async fn without_retries_a_batch_waits_for_its_leader_and_is_sent_once() {
    let (sender, requests) = std::sync::mpsc::channel();
    let mut metadata_requests = 0;
    let cluster = scripted::cluster(move |requested| {
        let topics = vec![scripted::topic("t", &[scripted::NODE])];
        metadata_requests += usize::from(requested.key == ApiKey::Metadata);
        match requested.key {
            ApiKey::Metadata if metadata_requests <= 5 => {
                let node_id = scripted::NODE;
                let host = "127.0.0.1".into();
                let down = MetadataResponseBroker { node_id, host, port: 1, ..Default::default() };
                let port = i32::from(requested.local_address.port());
                let up = MetadataResponseBroker { node_id: node_id + 1, port, ..down.clone() };
                requested.answer(&MetadataResponse { brokers: vec![down, up], topics, ..Default::default() })
            }
            ApiKey::Metadata => requested.metadata(&topics),
            ApiKey::Produce => sender.send(()).ok().and(None),
            _ => None,
        }
    });
    let config = ProducerConfig { retries: false, idempotent: false, ..ProducerConfig::default() };
    let mut producer = Producer::new(cluster.await, config);
    producer.send(&ProducerRecord { topic: "t", value: Some(b"v"), ..ProducerRecord::default() }).await.unwrap();
    let failed = producer.flush().await.unwrap_err();
    assert!(matches!(failed, ClientError::Disconnected { .. }), "{failed}");
    assert_eq!(requests.try_iter().count(), 1);
}
