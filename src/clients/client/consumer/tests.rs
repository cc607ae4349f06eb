use super::*;
use crate::scripted::{self, MockRequest, NODE};
use crate::{ClientConfig, assignor};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use logbus_wire::messages::heartbeat::HeartbeatResponse;
use logbus_wire::messages::join_group::JoinGroupResponse;
use logbus_wire::messages::offset_fetch::OffsetFetchResponse;
use logbus_wire::messages::sync_group::SyncGroupResponse;

/// More failures than the retries of a single request cover.
const DROPPED_REQUESTS: usize = 20;

/// Acts as a coordinator that assigns one leaderless partition and triggers a rebalance on every heartbeat.
fn coordinate(requested: &MockRequest) -> Option<Bytes> {
    match requested.key {
        ApiKey::Metadata => requested.metadata(&[scripted::topic("t", &[-1])]),
        ApiKey::JoinGroup => requested.answer(&JoinGroupResponse { member_id: "m".into(), ..Default::default() }),
        ApiKey::SyncGroup => {
            let assignment = assignor::encode_assignment(&[("t".into(), 0)]);
            requested.answer(&SyncGroupResponse { assignment, ..Default::default() })
        }
        ApiKey::Heartbeat => requested
            .answer(&HeartbeatResponse { error_code: ErrorCode::RebalanceInProgress.code(), ..Default::default() }),
        ApiKey::OffsetFetch => requested.answer(&OffsetFetchResponse::default()),
        _ => None,
    }
}

#[tokio::test]
async fn a_member_survives_coordinator_loss_at_any_step() {
    for step in [ApiKey::Heartbeat, ApiKey::SyncGroup, ApiKey::OffsetFetch] {
        let (sender, answered) = std::sync::mpsc::channel();
        let mut tries = 0;
        let cluster = scripted::cluster(move |requested| {
            tries += usize::from(requested.key == step);
            if requested.key == step && (2..=DROPPED_REQUESTS).contains(&tries) {
                return None;
            }
            if requested.key == ApiKey::OffsetFetch && tries > DROPPED_REQUESTS {
                sender.send(()).unwrap();
            }
            coordinate(requested)
        });
        let config = ConsumerConfig { group: Some("g".into()), heartbeat: Duration::ZERO, ..ConsumerConfig::default() };
        let mut consumer = Consumer::subscribe(cluster.await, config, vec!["t".into()]).unwrap();
        while answered.try_recv().is_err() {
            consumer.poll(Duration::ZERO).await.unwrap();
            let must_join = matches!(&consumer.member, Some(Member::Classic(member)) if member.must_join);
            assert!(
                must_join || consumer.positions().count() == 1,
                "{step:?}: the member has an assignment but no position"
            );
        }
        assert_eq!(consumer.positions().count(), 1, "{step:?}");
    }
}

#[tokio::test]
async fn delivers_consumed_records_before_an_error() {
    let mut was_fetched = false;
    let scripted = scripted::cluster(move |requested| match requested.key {
        ApiKey::Metadata if was_fetched => Some(Bytes::new()),
        ApiKey::Metadata => requested.metadata(&[scripted::topic("t", &[NODE, NODE])]),
        ApiKey::Fetch => {
            was_fetched = true;
            let mut batch = BatchBuilder::new(BuilderOptions::default());
            batch.append(&RecordToWrite { value: Some(b"v"), ..Default::default() });
            let read = PartitionData { records: Some(batch.build().unwrap().into()), ..Default::default() };
            let error_code = ErrorCode::NotLeaderOrFollower.code();
            let moved = PartitionData { partition_index: 1, error_code, ..Default::default() };
            let topic =
                FetchableTopicResponse { topic: "t".into(), partitions: vec![read, moved], ..Default::default() };
            requested.answer(&FetchResponse { responses: vec![topic], ..Default::default() })
        }
        _ => None,
    });
    let cluster = Cluster::new(ClientConfig { retry_backoff: Duration::ZERO, ..scripted.await.config().clone() });
    let wanted = [0, 1].map(|partition| (("t".into(), partition), StartAt::Offset(0)));
    let mut consumer = Consumer::assign(cluster, ConsumerConfig::default(), wanted.into()).await.unwrap();
    let timeout = Duration::from_secs(600);
    assert_eq!(consumer.poll(timeout).await.unwrap().len(), 1);
    assert!(matches!(consumer.poll(timeout).await, Err(ClientError::Malformed { .. })));
}
