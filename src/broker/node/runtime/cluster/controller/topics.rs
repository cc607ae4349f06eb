//! Controller commands that create and delete topics and partitions, subject to controller mutation quotas.

use super::{Active, Controller, ControllerReply, seed};
use crate::runtime::security::origin::Requester;
use crate::runtime::support::log_limit::limited;
use logbus_model::{TimestampMs, Uuid};
use logbus_state::controller::{
    ConfigRules, Decision, FULL_REPLICATION, Refusal, create_partitions, create_topics, default_replication_factor,
    delete_topics,
};
use logbus_state::metadata::{ConfigKind, MetadataImage};
use logbus_state::quotas::{MutationQuotas, QuotaClient, Span};
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
use logbus_wire::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};

/// Returns the window over which the mutation rate is measured.
pub(super) fn quota_window(rules: &dyn ConfigRules) -> Span {
    let number = |name| rules.default_value(ConfigKind::Broker, name).and_then(|text| text.trim().parse().ok());
    let samples = number("controller.quota.window.num").unwrap_or(11);
    Span::new(samples, number("controller.quota.window.size.seconds").unwrap_or(1))
}

/// Applies the requester's mutation quota to a decision. `strict_from` is the first request version whose clients
/// understand THROTTLING_QUOTA_EXCEEDED.
fn apply_quota<A>(
    active: &mut Active,
    requester: &Requester,
    strict_from: i16,
    decision: Decision<A>,
    enforce: impl FnOnce(&mut MutationQuotas, &MetadataImage, QuotaClient<'_>, TimestampMs, Decision<A>) -> Decision<A>,
) -> Decision<A> {
    let Some((client_id, version)) = &requester.client else { return decision };
    let client = QuotaClient { user: &requester.principal.name, client_id, is_strict: *version >= strict_from };
    enforce(&mut active.mutations, &active.tip, client, TimestampMs::steady(), decision)
}

/// Logs a new topic that gets fewer replicas by default because brokers are cordoned.
fn log_reduced_replication(active: &Active, request: &CreateTopicsRequest, decision: &Decision<CreateTopicsResponse>) {
    let factor = default_replication_factor(&active.tip);
    let is_reduced = (factor as usize) < active.tip.brokers().count().min(FULL_REPLICATION);
    if !is_reduced || active.settings.defaults.replication_factor.is_some() || decision.records.is_empty() {
        return;
    }

    for topic in request.topics.iter().filter(|topic| topic.replication_factor == -1 && topic.assignments.is_empty()) {
        if decision.answer.topics.iter().any(|result| result.name == topic.name && result.error_code == 0) {
            limited!(
                warn,
                topic = topic.name,
                "creating the topic with replication factor {factor}, because the other brokers are cordoned; when \
                 more brokers can take replicas, raise it with `logbus topics alter --replication-factor`"
            );
        }
    }
}

impl Controller {
    /// Handles CreateTopics. The request handler then waits for [`super::MetadataCache::wait_served`].
    ///
    /// # Errors
    /// `NOT_CONTROLLER` if this node is not the active controller. Other errors are in the response.
    pub async fn create_topics(
        &self,
        request: CreateTopicsRequest,
        requester: Requester,
    ) -> Result<ControllerReply<CreateTopicsResponse>, Refusal> {
        let seed = seed();
        self.execute(move |active, _| {
            let decision = create_topics(&active.ctx(), &request, &mut Uuid::random, seed);
            log_reduced_replication(active, &request, &decision);
            Ok(apply_quota(active, &requester, 6, decision, MutationQuotas::create_topics))
        })
        .await
    }

    /// Handles DeleteTopics.
    ///
    /// # Errors
    /// See [`Controller::create_topics`].
    pub async fn delete_topics(
        &self,
        request: DeleteTopicsRequest,
        requester: Requester,
    ) -> Result<ControllerReply<DeleteTopicsResponse>, Refusal> {
        self.execute(move |active, _| {
            let decision = delete_topics(&active.ctx(), &request);
            Ok(apply_quota(active, &requester, 5, decision, MutationQuotas::delete_topics))
        })
        .await
    }

    /// Handles CreatePartitions.
    ///
    /// # Errors
    /// See [`Controller::create_topics`].
    pub async fn create_partitions(
        &self,
        request: CreatePartitionsRequest,
        requester: Requester,
    ) -> Result<ControllerReply<CreatePartitionsResponse>, Refusal> {
        let seed = seed();
        self.execute(move |active, _| {
            let decision = create_partitions(&active.ctx(), &request, seed);
            Ok(apply_quota(active, &requester, 3, decision, |quotas, image, client, now, decision| {
                quotas.create_partitions(image, client, now, &request, decision)
            }))
        })
        .await
    }
}
