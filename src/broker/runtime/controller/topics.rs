//! Controller commands that create and delete topics and partitions, subject to controller mutation quotas.

use super::{Active, Answered, Controller, seed};
use crate::runtime::origin::Requester;
use logbus_model::{TimestampMs, Uuid};
use logbus_state::controller::{ConfigRules, Decision, Refusal, create_partitions, create_topics, delete_topics};
use logbus_state::metadata::{ConfigKind, MetadataImage};
use logbus_state::quotas::{Asker, MutationQuotas, Span};
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
use logbus_wire::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};

/// Returns the window over which the mutation rate is measured.
pub(super) fn quota_span(rules: &dyn ConfigRules) -> Span {
    let number = |name| rules.default_value(ConfigKind::Broker, name).and_then(|text| text.trim().parse().ok());
    let samples = number("controller.quota.window.num").unwrap_or(11);
    Span::new(samples, number("controller.quota.window.size.seconds").unwrap_or(1))
}

/// Applies the requester's mutation quota to a decision. `strict_from` is the first request version whose clients
/// understand THROTTLING_QUOTA_EXCEEDED.
fn held<A>(
    active: &mut Active,
    who: &Requester,
    strict_from: i16,
    decision: Decision<A>,
    hold: impl FnOnce(&mut MutationQuotas, &MetadataImage, Asker<'_>, TimestampMs, Decision<A>) -> Decision<A>,
) -> Decision<A> {
    let Some((client_id, version)) = &who.client else { return decision };
    let asker = Asker { user: &who.principal.name, client_id, is_strict: *version >= strict_from };
    hold(&mut active.mutations, &active.tip, asker, TimestampMs::steady(), decision)
}

impl Controller {
    /// Handles CreateTopics. The request handler then waits for [`super::MetadataCache::wait_served`].
    ///
    /// # Errors
    /// `NOT_CONTROLLER` if this node is not the active controller. Other errors are in the response.
    pub async fn create_topics(
        &self,
        request: CreateTopicsRequest,
        who: Requester,
    ) -> Result<Answered<CreateTopicsResponse>, Refusal> {
        let seed = seed();
        self.decide(move |active, _| {
            let decision = create_topics(&active.ctx(), &request, &mut Uuid::random, seed);
            Ok(held(active, &who, 6, decision, MutationQuotas::create_topics))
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
        who: Requester,
    ) -> Result<Answered<DeleteTopicsResponse>, Refusal> {
        self.decide(move |active, _| {
            let decision = delete_topics(&active.ctx(), &request);
            Ok(held(active, &who, 5, decision, MutationQuotas::delete_topics))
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
        who: Requester,
    ) -> Result<Answered<CreatePartitionsResponse>, Refusal> {
        let seed = seed();
        self.decide(move |active, _| {
            let decision = create_partitions(&active.ctx(), &request, seed);
            Ok(held(active, &who, 3, decision, |quotas, image, asker, now, decision| {
                quotas.create_partitions(image, asker, now, &request, decision)
            }))
        })
        .await
    }
}
