use super::*;
use logbus_client::scripted;
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use logbus_wire::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use logbus_wire::messages::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
};

/// Returns a batch of ten records that has 1,000 bytes.
fn sampled_batch() -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    (0..9).for_each(|_| builder.append(&RecordToWrite::default()));
    builder.append(&RecordToWrite { value: Some(&[0; 867]), ..RecordToWrite::default() });
    builder.build().unwrap()
}

/// Measures a partition with offsets 0 to 1,000. Without `local_bytes`, the broker returns no log directories.
async fn size_of(local_start: i64, local_bytes: Option<i64>) -> LogSize {
    let cluster = scripted::cluster(move |request| match request.key {
        ApiKey::Metadata => request.metadata(&[scripted::topic("t", &[scripted::NODE])]),
        ApiKey::ListOffsets => {
            let offset = match request.read::<ListOffsetsRequest>().topics[0].partitions[0].timestamp {
                -2 => 0,
                -4 => local_start,
                _ => 1_000,
            };
            let partitions = vec![ListOffsetsPartitionResponse { offset, ..Default::default() }];
            let topics = vec![ListOffsetsTopicResponse { name: "t".into(), partitions }];
            request.answer(&ListOffsetsResponse { topics, ..Default::default() })
        }
        ApiKey::DescribeLogDirs => {
            let directory = |partition_size| {
                let partitions = vec![DescribeLogDirsPartition { partition_size, ..Default::default() }];
                let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions }];
                DescribeLogDirsResult { topics, ..Default::default() }
            };
            let results = local_bytes.map(directory).into_iter().collect();
            request.answer(&DescribeLogDirsResponse { results, ..Default::default() })
        }
        ApiKey::Fetch => {
            let partitions = vec![PartitionData { records: Some(sampled_batch().into()), ..Default::default() }];
            let responses = vec![FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() }];
            request.answer(&FetchResponse { responses, ..Default::default() })
        }
        _ => None,
    });
    measure(&cluster.await, &[("t".to_owned(), 0)], &[scripted::NODE]).await.unwrap().topic_size("t")
}

#[tokio::test]
async fn a_local_log_has_an_exact_size() {
    let size = size_of(0, Some(5_000)).await;
    assert_eq!((size.bytes(), size.is_estimate()), (Some(5_000), false));
}

#[tokio::test]
async fn the_remote_tier_is_estimated_from_the_local_records() {
    let size = size_of(950, Some(5_000)).await;
    assert_eq!(size.remote, Some(RemoteTier { records: Some(950), estimated_bytes: Some(95_000), is_exact: false }));
    assert_eq!((size.bytes(), size.is_estimate()), (Some(100_000), true));
}

#[tokio::test]
async fn without_local_records_the_remote_tier_is_sampled() {
    assert_eq!(sampled_batch().len(), 1_000);
    assert_eq!(size_of(1_000, Some(0)).await.bytes(), Some(100_000));
}

#[tokio::test]
async fn a_size_that_is_not_reported_is_unknown() {
    assert_eq!(size_of(0, None).await.bytes(), None);
    assert_eq!(size_of(950, None).await.bytes(), None);
}

#[test]
fn a_sum_with_an_unknown_part_is_unknown() {
    let known = LogSize { local_bytes: Some(1), remote: None };
    let unknown_tier =
        LogSize { remote: Some(RemoteTier { records: Some(5), estimated_bytes: None, is_exact: false }), ..known };
    assert_eq!(LogSize::sum([known, known]).bytes(), Some(2));
    assert_eq!(LogSize::sum([known, LogSize::default()]).bytes(), None);
    assert_eq!(LogSize::sum([unknown_tier, known]).bytes(), None);
}
