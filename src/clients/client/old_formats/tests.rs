use std::time::Duration;

use crate::{Cluster, Consumer, ConsumerConfig, Peeked, StartAt, Target, scripted};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::MAGIC_OFFSET;
use logbus_wire::legacy::LegacyMessage;
use logbus_wire::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};

fn segment(name: &str) -> Vec<u8> {
    std::fs::read(format!("../../../tests/data/fixtures/old-formats/{name}.log")).unwrap()
}

/// Starts a broker that responds to every fetch with these bytes.
async fn serving(bytes: Vec<u8>) -> Cluster {
    let partitions = vec![PartitionData { records: Some(bytes.into()), high_watermark: 15, ..Default::default() }];
    let responses = vec![FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() }];
    let response = FetchResponse { responses, ..Default::default() };
    let cluster = scripted::cluster(move |request| match request.key {
        ApiKey::Metadata => request.metadata(&[scripted::topic("t", &[scripted::NODE])]),
        ApiKey::Fetch => request.answer(&response),
        _ => None,
    });
    let cluster = cluster.await;
    cluster.refresh_leaders(&["t".to_owned()]).await.unwrap();
    cluster
}

async fn poll(bytes: Vec<u8>, from: i64) -> crate::Result<Vec<i64>> {
    let wanted = [(("t".to_owned(), 0), StartAt::Offset(from))].into_iter().collect();
    let mut consumer = Consumer::assign(serving(bytes).await, ConsumerConfig::default(), wanted).await?;
    let mut offsets = Vec::new();
    for records in consumer.poll(Duration::from_secs(60)).await? {
        records.for_each(|record| {
            offsets.push(record.offset.0);
            true
        })?;
    }
    Ok(offsets)
}

#[tokio::test]
async fn a_consumer_reads_all_formats_from_inside_a_wrapper() {
    assert_eq!(poll(segment("mixed"), 1).await.unwrap(), Vec::from_iter(1..15));
}

#[tokio::test]
async fn a_consumer_reports_what_it_cannot_parse() {
    let mut corrupt = segment("v0-none");
    corrupt[30] ^= 1;
    let error = poll(corrupt, 0).await.unwrap_err().to_string();
    assert!(error.starts_with("cannot fetch t-0 at offset 0: This message has failed its CRC"), "{error}");
    let mut unknown = segment("v0-none");
    unknown[MAGIC_OFFSET] = 3;
    let error = poll(unknown, 0).await.unwrap_err().to_string();
    assert_eq!(error, "t-0 at offset 0: the batch has magic 3, expected 2");
}

#[tokio::test]
async fn a_follower_gets_the_stored_bytes() {
    let cluster = serving(segment("mixed")).await;
    let connection = cluster.connection(Target::Any).await.unwrap();
    let response = connection.send(&FetchRequest { replica_id: 2, ..Default::default() }).await.unwrap();
    assert_eq!(response.responses[0].partitions[0].records.as_deref(), Some(&segment("mixed")[..]));
}

#[tokio::test]
async fn a_peek_finds_the_timestamp_of_magic_1_and_none_for_magic_0() {
    let peek = async |name: &str| {
        let cluster = serving(segment(name)[..61].to_vec()).await;
        cluster.peek_times(&[(("t".to_owned(), 0), 0)]).await.into_values().next()
    };
    let written = LegacyMessage::parse(&segment("v1-none")).unwrap().timestamp.0;
    assert_eq!((peek("v1-none").await, peek("v0-none").await), (Some(Peeked::Written(written)), None));
}
