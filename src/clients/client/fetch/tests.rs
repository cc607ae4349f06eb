use std::sync::Arc;

use parking_lot::Mutex;

use super::*;
use crate::scripted::{self, NODE};
use logbus_wire::api::ApiKey;
use logbus_wire::messages::fetch::FetchableTopicResponse;
use logbus_wire::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};

const CURRENT_EPOCH: i32 = 5;

/// Fetches from a leader at which earlier epochs end at `end_offset`. Returns the outcome and the requests.
async fn fetch(position: FetchPosition, end_offset: i64) -> (FetchOutcome, Vec<ApiKey>) {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&requests);
    let cluster = scripted::cluster(move |requested| {
        received.lock().push(requested.key);
        match requested.key {
            ApiKey::Metadata => {
                let mut topic = scripted::topic("t", &[NODE]);
                topic.partitions[0].leader_epoch = CURRENT_EPOCH;
                requested.metadata(&[topic])
            }
            ApiKey::OffsetForLeaderEpoch => {
                let partitions = vec![EpochEndOffset { leader_epoch: 2, end_offset, ..Default::default() }];
                let topics = vec![OffsetForLeaderTopicResult { topic: "t".into(), partitions }];
                requested.answer(&OffsetForLeaderEpochResponse { topics, ..Default::default() })
            }
            ApiKey::Fetch => {
                let request: FetchRequest = requested.read();
                assert_eq!(request.topics[0].partitions[0].current_leader_epoch, CURRENT_EPOCH);
                let partitions = vec![PartitionData::default()];
                let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
                requested.answer(&FetchResponse { responses: vec![topic], ..Default::default() })
            }
            _ => None,
        }
    })
    .await;
    cluster.refresh_leaders(&["t".to_owned()]).await.unwrap();

    let wanted = PartitionFetch { position, ..PartitionFetch::new(("t".into(), 0), position.offset, 1) };
    let mut fetched = cluster.fetch(NODE, vec![wanted], FetchOptions::default()).await.unwrap();

    let mut requests = requests.lock().clone();
    requests.retain(|key| !matches!(key, ApiKey::ApiVersions | ApiKey::Metadata));
    (fetched.partitions.remove(0).1, requests)
}

#[tokio::test]
async fn a_position_is_validated_once_for_each_election() {
    let (outcome, requests) = fetch(FetchPosition::after_batch(10, 2), 10).await;
    assert_eq!(requests, [ApiKey::OffsetForLeaderEpoch, ApiKey::Fetch]);

    let FetchOutcome::Records { position, .. } = outcome else { panic!("{outcome:?}") };
    assert_eq!(fetch(position, 10).await.1, [ApiKey::Fetch]);
}

#[tokio::test]
async fn a_new_position_and_one_of_the_current_epoch_need_no_validation() {
    for position in [FetchPosition::new(10), FetchPosition::after_batch(10, CURRENT_EPOCH)] {
        assert_eq!(fetch(position, 0).await.1, [ApiKey::Fetch]);
    }
}

#[tokio::test]
async fn a_truncation_is_found_with_or_without_the_epoch_of_a_batch() {
    for position in [FetchPosition::after_batch(10, 3), FetchPosition { validated_in: 3, ..FetchPosition::new(10) }] {
        let (outcome, _) = fetch(position, 7).await;
        let divergence = FetchPosition { offset: 7, batch_epoch: 2, validated_in: CURRENT_EPOCH };
        assert!(matches!(outcome, FetchOutcome::Truncated(to) if to == divergence), "{outcome:?}");
    }
}

#[tokio::test]
async fn a_log_without_epochs_is_read_on_at_the_same_offset() {
    let (outcome, _) = fetch(FetchPosition { validated_in: 3, ..FetchPosition::new(10) }, -1).await;
    assert!(matches!(outcome, FetchOutcome::Records { position, .. } if position.offset == 10));
}
