//! CreateTopics (19), DeleteTopics (20) and CreatePartitions (37). They are forwarded to the controller, and the
//! response waits until this broker has applied the change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::call::Call;
use super::changes;
use super::screening::forward;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::default_replication::with_configured_factor;
use crate::runtime::coordinators::internal_topics;
use logbus_model::{CollectRows as _, ErrorCode, Offset};
use logbus_state::controller::Refusal;
use logbus_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
};
use logbus_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use logbus_wire::messages::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};

/// Upper bound on the request's timeout when waiting for a change to apply locally.
const MAX_APPLY_WAIT: Duration = Duration::from_secs(60);

/// How long a Metadata request waits for the controller to auto-create topics. It is short because later requests on
/// the connection wait behind it, and the client retries anyway.
const AUTO_CREATE_TIMEOUT_MS: i32 = 1_000;

/// Waits until this broker has applied the metadata up to `offset`, at most for the client's timeout. The change is
/// committed either way, so opening the logs late is not an error.
async fn wait_until_applied(broker: &Broker, offset: Offset, timeout_ms: i32) {
    let wait = u64::try_from(timeout_ms).map_or(Duration::ZERO, Duration::from_millis).min(MAX_APPLY_WAIT);
    let _ = tokio::time::timeout(wait, broker.metadata.wait_served(offset)).await;
}

/// Handles CreateTopics. The new partitions accept a Produce request immediately after the response.
pub(crate) async fn create(broker: Arc<Broker>, call: Call, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let names: Vec<String> = request.topics.iter().map(|topic| topic.name.clone()).collect();
    let timeout_ms = request.timeout_ms;

    match forward(&broker, &call, with_configured_factor(&broker.config, request)).await {
        Ok(forwarded) => {
            wait_until_applied(&broker, forwarded.offset, timeout_ms).await;
            forwarded.answer
        }
        Err(refusal) => {
            let topics = names.into_iter().map(|name| CreatableTopicResult {
                name,
                error_code: refusal.code.code(),
                error_message: Some(refusal.text()),
                ..CreatableTopicResult::default()
            });
            CreateTopicsResponse { topics: topics.collect(), ..CreateTopicsResponse::default() }
        }
    }
}

/// Handles DeleteTopics.
pub(crate) async fn delete(broker: Arc<Broker>, call: Call, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let topics: Vec<_> = request
        .topics
        .iter()
        .map(|topic| (topic.name.clone(), topic.topic_id))
        .chain(request.topic_names.iter().map(|name| (Some(name.clone()), logbus_model::Uuid::ZERO)))
        .collect();
    let refuse = |refusal: Refusal| {
        let responses = topics.iter().map(|(name, topic_id)| DeletableTopicResult {
            name: name.clone(),
            topic_id: *topic_id,
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
        });
        DeleteTopicsResponse { responses: responses.collect(), ..DeleteTopicsResponse::default() }
    };

    if !broker.config.delete_topic_enable() {
        let code = if call.version < 3 { ErrorCode::InvalidRequest } else { ErrorCode::TopicDeletionDisabled };
        return refuse(code.into());
    }

    let timeout_ms = request.timeout_ms;
    match forward(&broker, &call, request).await {
        Ok(forwarded) => {
            wait_until_applied(&broker, forwarded.offset, timeout_ms).await;
            forwarded.answer
        }
        Err(refusal) => refuse(refusal),
    }
}

/// Handles CreatePartitions.
pub(crate) async fn create_partitions(
    broker: Arc<Broker>,
    call: Call,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let names: Vec<String> = request.topics.iter().map(|topic| topic.name.clone()).collect();
    let timeout_ms = request.timeout_ms;

    match forward(&broker, &call, request).await {
        Ok(forwarded) => {
            wait_until_applied(&broker, forwarded.offset, timeout_ms).await;
            forwarded.answer
        }
        Err(refusal) => {
            let results = names.into_iter().map(|name| CreatePartitionsTopicResult {
                name,
                error_code: refusal.code.code(),
                error_message: Some(refusal.text()),
            });
            CreatePartitionsResponse { results: results.collect(), ..CreatePartitionsResponse::default() }
        }
    }
}

/// Auto-creates topics, using the dedicated configs for internal ones. Returns the errors by topic name. A topic that
/// another request created concurrently is not an error.
pub(crate) async fn create_on_demand(
    broker: &Arc<Broker>,
    call: &Call,
    names: Vec<String>,
) -> BTreeMap<String, ErrorCode> {
    let ordinary =
        |name| CreatableTopic { name, num_partitions: -1, replication_factor: -1, ..CreatableTopic::default() };
    let topics = names
        .into_iter()
        .map(|name| internal_topics::spec(&name, &broker.config).unwrap_or_else(|| ordinary(name)))
        .collect();
    let request = CreateTopicsRequest { topics, timeout_ms: AUTO_CREATE_TIMEOUT_MS, validate_only: false };
    let request = with_configured_factor(&broker.config, request);
    let names: Vec<String> = request.topics.iter().map(|topic| topic.name.clone()).collect();

    let audit = changes::begin_audit(broker, call, &request);
    let Ok(forwarded) = broker.controller.forward(&call.origin, request).await else {
        return names.into_iter().map(|name| (name, ErrorCode::LeaderNotAvailable)).to_map();
    };
    if let Some(audit) = audit {
        // Clients repeat a failed auto-creation with every metadata refresh, which would flood the audit log.
        let topics = forwarded.answer.topics.iter().filter(|topic| topic.error_code == 0).cloned().collect();
        audit.finish(&CreateTopicsResponse { topics, ..CreateTopicsResponse::default() });
    }
    wait_until_applied(broker, forwarded.offset, 30_000).await;

    // Report permanent errors unchanged, and all others as the retriable unknown topic error
    // (`AutoTopicCreationManager`).
    let failed = forwarded.answer.topics.into_iter().filter_map(|topic| match ErrorCode::from_code(topic.error_code) {
        ErrorCode::None | ErrorCode::TopicAlreadyExists => None,
        error @ (ErrorCode::InvalidReplicationFactor | ErrorCode::InvalidTopicException) => Some((topic.name, error)),
        _ => Some((topic.name, ErrorCode::UnknownTopicOrPartition)),
    });
    failed.to_map()
}
