//! Creates the repartition and changelog topics of a streams group, as the client whose heartbeat found them missing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::api::call::Call;
use crate::api::changes;
use crate::api::log_limit::limited;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::default_replication::with_configured_factor;
use crate::runtime::security::access::Permissions;
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::groups::streams::StatusCode;
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatResponse;

/// The maximum number of creation errors in a status.
const MAX_ERRORS: usize = 3;

/// The maximum length of the text that is added to a status, which must remain a valid protocol string.
const MAX_DETAIL_CHARS: usize = 7_000;

/// Starts to create the topics in the background. If they cannot be created, adds the reason to the response's status.
pub(super) fn create(
    broker: &Arc<Broker>,
    call: &Call,
    permissions: &Permissions,
    mut topics: Vec<CreatableTopic>,
    response: &mut StreamsGroupHeartbeatResponse,
) {
    let names = || topics.iter().map(|topic| topic.name.as_str());
    if !permissions.allow_cluster(Operation::Create) {
        let denied: Vec<&str> =
            names().filter(|t| !permissions.grant(Operation::Create, ResourceType::Topic, t)).collect();
        if !denied.is_empty() {
            return explain(response, &format!("Unauthorized to CREATE on topics {}", denied.join(", ")));
        }
    }
    let attempts = broker.groups.topic_creations();
    let errors: Vec<String> =
        names().filter_map(|topic| Some(format!("{topic} ({})", attempts.error(topic)?))).collect();
    match errors.split_at(errors.len().min(MAX_ERRORS)) {
        ([], _) => {}
        (all, []) => explain(response, &format!("Creation failed: {}", all.join(", "))),
        (first, more) => explain(response, &format!("Creation failed: {} and {} more", first.join(", "), more.len())),
    }
    let timeout_ms = response.heartbeat_interval_ms.saturating_mul(2);
    let now = Instant::now();
    let backoff = Duration::from_millis(timeout_ms.unsigned_abs().into());
    topics.retain(|topic| attempts.try_start(&topic.name, now, backoff));
    if !topics.is_empty() {
        let request = CreateTopicsRequest { topics, timeout_ms, validate_only: false };
        let request = with_configured_factor(&broker.config, request);
        logbus_tasks::spawn(forward(Arc::clone(broker), call.clone(), request));
    }
}

fn explain(response: &mut StreamsGroupHeartbeatResponse, reason: &str) {
    let mut statuses = response.status.iter_mut().flatten();
    if let Some(status) = statuses.find(|status| status.status_code == StatusCode::MissingInternalTopics as i8) {
        status.status_detail += &format!("; {reason:.MAX_DETAIL_CHARS$}.");
    }
}

async fn forward(broker: Arc<Broker>, call: Call, request: CreateTopicsRequest) {
    let fail = |topic: &str, error: String| {
        limited!(warn, "failed to create the internal topic {topic} of a streams group: {error:?}");
        broker.groups.topic_creations().fail(topic, error);
    };
    let names: Vec<String> = request.topics.iter().map(|topic| topic.name.clone()).collect();
    let audit = changes::begin_audit(&broker, &call, &request);
    let results = match broker.controller.forward(&call.origin, request).await {
        Ok(done) => done.answer.topics,
        Err(refusal) => return names.iter().for_each(|topic| fail(topic, refusal.text())),
    };
    let (created, failed): (Vec<_>, Vec<_>) = results.into_iter().partition(|topic| topic.error_code == 0);
    if let Some(audit) = audit {
        // A failed creation is repeated for as long as the application runs, which would flood the audit log.
        audit.finish(&CreateTopicsResponse { topics: created, ..CreateTopicsResponse::default() });
    }
    for topic in failed {
        let code = ErrorCode::from_code(topic.error_code);
        if code != ErrorCode::TopicAlreadyExists {
            let message = topic.error_message.filter(|message| !message.is_empty());
            fail(&topic.name, message.unwrap_or_else(|| code.message().to_owned()));
        }
    }
}
