use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;
use crate::{ErrorKind, scripted};
use logbus_model::ErrorCode;
use logbus_wire::messages::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use logbus_wire::messages::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use logbus_wire::messages::create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse};
use logbus_wire::messages::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use logbus_wire::messages::list_transactions::ListTransactionsRequest;
use logbus_wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use logbus_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

/// Returns a broker that disconnects on every request but the harmless ones.
async fn kafka_2_8() -> Cluster {
    scripted::cluster(|request| match request.key {
        ApiKey::ListGroups => request.answer(&ListGroupsResponse::default()),
        ApiKey::ListOffsets => request.answer(&ListOffsetsResponse::default()),
        ApiKey::CreateDelegationToken => request.answer(&CreateDelegationTokenResponse::default()),
        _ => request.versions_of_kafka_2_8(),
    })
    .await
}

async fn refusal<R: crate::Routed>(cluster: &Cluster, request: R) -> String {
    let error = cluster.request(Target::Any, &request).await.err().unwrap();
    assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    error.to_string().split_once(" does not support ").unwrap().1.to_owned()
}

#[tokio::test]
async fn a_request_that_would_lose_a_field_names_the_release_that_it_needs() {
    let cluster = kafka_2_8().await;
    assert_eq!(
        refusal(&cluster, ListGroupsRequest { types_filter: vec!["Share".into()], ..Default::default() }).await,
        "ListGroups: filtering by group type needs Kafka 3.8 or later"
    );
    let keeps_factor =
        AlterPartitionReassignmentsRequest { allow_replication_factor_change: false, ..Default::default() };
    assert!(refusal(&cluster, keeps_factor).await.ends_with("replication factor needs Kafka 4.1 or later"));
    let for_another = CreateDelegationTokenRequest { owner_principal_name: Some("team".into()), ..Default::default() };
    assert!(refusal(&cluster, for_another).await.ends_with("another owner needs Kafka 3.3 or later"));
    assert_eq!(
        refusal(&cluster, UpdateFeaturesRequest { validate_only: true, ..Default::default() }).await,
        "UpdateFeatures: a dry run needs Kafka 3.3 or later"
    );
    let feature_updates = vec![FeatureUpdateKey { upgrade_type: 2, ..Default::default() }];
    assert_eq!(
        refusal(&cluster, UpdateFeaturesRequest { feature_updates, ..Default::default() }).await,
        "UpdateFeatures: the field upgrade_type needs Kafka 3.3 or later"
    );
    assert_eq!(
        refusal(&cluster, ListTransactionsRequest::default()).await,
        "ListTransactions: the API needs Kafka 3.0 or later"
    );
}

#[tokio::test]
async fn unset_null_and_ignorable_fields_are_left_out() {
    let cluster = kafka_2_8().await;
    cluster.request(Target::Any, &ListGroupsRequest::default()).await.unwrap();
    let own_token =
        CreateDelegationTokenRequest { owner_principal_type: None, owner_principal_name: None, ..Default::default() };
    cluster.request(Target::Any, &own_token).await.unwrap();
    let with_timeout = ListOffsetsRequest { timeout_ms: 5, ..Default::default() };
    cluster.connection(Target::Any).await.unwrap().send(&with_timeout).await.unwrap();
}

#[tokio::test]
async fn capabilities_follow_from_the_api_versions() {
    let old = kafka_2_8().await;
    let new = scripted::cluster(|_| None).await;
    let max_timestamp = Capability::OffsetSpec(OffsetAt::MaxTimestamp);
    for capability in [Capability::KRaft, Capability::CappedMinIsr, Capability::GroupConfigs, max_timestamp] {
        assert!(new.supports(capability).await.unwrap() && !old.supports(capability).await.unwrap(), "{capability:?}");
    }
    old.require(Capability::OffsetSpec(OffsetAt::Earliest)).await.unwrap();
    let error = old.require(Capability::KRaft).await.unwrap_err().to_string();
    assert!(error.ends_with("a metadata quorum needs Kafka 3.3 or later in KRaft mode"), "{error}");
}

#[tokio::test]
async fn with_zookeeper_a_controller_request_goes_to_the_controller() {
    let created = |code: ErrorCode| CreateTopicsResponse {
        topics: vec![CreatableTopicResult { error_code: code.code(), ..Default::default() }],
        ..Default::default()
    };
    let controller = scripted::cluster(move |request| match request.key {
        ApiKey::CreateTopics => request.answer(&created(ErrorCode::None)),
        _ => request.versions_of_kafka_2_8(),
    })
    .await;
    let address: std::net::SocketAddr = controller.config().bootstrap[0].parse().unwrap();
    let misdirected = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&misdirected);
    let other = scripted::cluster(move |request| match request.key {
        ApiKey::Metadata => {
            let host = address.ip().to_string();
            let port = i32::from(address.port());
            let brokers = vec![MetadataResponseBroker { node_id: 7, host, port, ..Default::default() }];
            request.answer(&MetadataResponse { brokers, controller_id: 7, ..Default::default() })
        }
        ApiKey::CreateTopics => {
            counter.fetch_add(1, Ordering::Relaxed);
            request.answer(&created(ErrorCode::NotController))
        }
        _ => request.versions_of_kafka_2_8(),
    })
    .await;
    let response = other.request(Target::Controller, &CreateTopicsRequest::default()).await.unwrap();
    assert_eq!((response.topics[0].error_code, misdirected.load(Ordering::Relaxed)), (0, 0));
}
