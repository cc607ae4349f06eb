//! The broker services that the group and coordinator handlers need: request context and topic lookup.

use std::sync::Arc;

use super::call::Call;
use super::group_context::{Endpoint, InternalTopics, RequestContext, TopicLookup};
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::internal_topics;
use crate::runtime::security::origin::Origin;
use logbus_model::{PartitionId, Uuid};

/// Builds the group coordinator's context for a request.
pub(crate) fn context(broker: &Broker, call: &Call) -> RequestContext {
    let context = RequestContext::new(call.version, call.origin.client_id.as_deref(), call.origin.peer.ip());
    RequestContext { rights: broker.permissions(&call.origin), ..context }
}

impl TopicLookup for Broker {
    fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.metadata.peek().topic_id(name)
    }

    fn topic_name(&self, id: Uuid) -> Option<Arc<str>> {
        self.metadata.peek().topic_by_id(id).map(|topic| Arc::from(topic.name.as_str()))
    }

    fn has_partition(&self, name: &str, partition: PartitionId) -> bool {
        self.metadata.peek().partition(name, partition).is_some()
    }
}

/// The coordinators' internal topics, with leader endpoints for one listener.
pub(crate) struct CoordinatorTopics<'a> {
    /// The broker.
    pub broker: &'a Arc<Broker>,
    /// The origin of the request.
    pub origin: &'a Arc<Origin>,
}

impl InternalTopics for CoordinatorTopics<'_> {
    fn partitions(&self, topic: &str) -> Option<i32> {
        self.broker.metadata.peek().topic(topic).and_then(|t| i32::try_from(t.partitions.len()).ok())
    }

    fn leader(&self, topic: &str, partition: PartitionId) -> Option<Endpoint> {
        let (leader, _) = self.broker.leader_of(topic, Uuid::ZERO, partition)?;
        let (host, port, _) = self.broker.endpoint_of(leader.get(), &self.origin.listener)?;
        Some(Endpoint { node_id: leader.get(), host, port })
    }

    fn request_creation(&self, topic: &str) {
        internal_topics::request_creation(self.broker, topic);
    }
}
