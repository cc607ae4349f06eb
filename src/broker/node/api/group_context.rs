//! The request context and the cluster lookups that the group handlers need.

use std::net::IpAddr;
use std::sync::Arc;

use crate::runtime::security::access::Permissions;
use logbus_model::{PartitionId, Uuid};

/// The client and version of a request.
#[derive(Clone, Debug)]
pub(crate) struct RequestContext {
    /// The API version.
    pub api_version: i16,
    /// The `client.id`, or empty if the client sent none.
    pub client_id: String,
    /// The client's address as Java prints it, `/127.0.0.1`.
    pub client_host: String,
    /// The client's permissions.
    pub rights: Permissions,
}

impl RequestContext {
    /// Creates the context of a request from `peer`, with all permissions.
    pub fn new(api_version: i16, client_id: Option<&str>, peer: IpAddr) -> RequestContext {
        RequestContext {
            api_version,
            client_id: client_id.unwrap_or_default().to_owned(),
            client_host: format!("/{peer}"),
            rights: Permissions::ALL,
        }
    }
}

/// Topic lookups for offset requests.
pub trait TopicLookup: Send + Sync {
    /// Returns the id of a topic, if it exists.
    fn topic_id(&self, name: &str) -> Option<Uuid>;
    /// Returns the name of the topic with this id, if it exists.
    fn topic_name(&self, id: Uuid) -> Option<Arc<str>>;
    /// Returns whether the partition exists.
    fn has_partition(&self, name: &str, partition: PartitionId) -> bool;
}

/// A broker's advertised address on one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The broker's `node.id`.
    pub node_id: i32,
    /// The host.
    pub host: String,
    /// The port.
    pub port: i32,
}

/// The internal topics whose partition leaders act as coordinators.
pub trait InternalTopics: Send + Sync {
    /// Returns the topic's partition count, or `None` if it does not exist yet.
    fn partitions(&self, topic: &str) -> Option<i32>;
    /// Returns the endpoint of a partition's leader on the request's listener, or `None` if there is no leader.
    fn leader(&self, topic: &str, partition: PartitionId) -> Option<Endpoint>;
    /// Requests creation of the topic. Returns immediately, and is safe to call repeatedly.
    fn request_creation(&self, topic: &str);
}

#[cfg(test)]
pub(super) mod testing {
    //! An in-memory coordinator and a cluster with one topic `t`, for handler tests.

    use super::*;
    use crate::runtime::coordinators::coordinator::MemoryLog;
    use crate::runtime::coordinators::groups::{CoordinatorSettings, GroupCoordinator};
    use logbus_model::LeaderEpoch;
    use logbus_state::groups::GroupConfig;

    pub(in crate::api) const TOPIC_ID: Uuid = Uuid(7);

    /// A cluster with one topic `t`, which has two partitions.
    pub(in crate::api) struct OneTopic;

    impl TopicLookup for OneTopic {
        fn topic_id(&self, name: &str) -> Option<Uuid> {
            (name == "t").then_some(TOPIC_ID)
        }
        fn topic_name(&self, id: Uuid) -> Option<Arc<str>> {
            (id == TOPIC_ID).then(|| "t".into())
        }
        fn has_partition(&self, name: &str, partition: PartitionId) -> bool {
            name == "t" && (0..2).contains(&partition)
        }
    }

    pub(in crate::api) fn context(api_version: i16) -> RequestContext {
        RequestContext::new(api_version, Some("app"), IpAddr::from([127, 0, 0, 1]))
    }

    pub(in crate::api) async fn coordinator() -> GroupCoordinator {
        let groups = GroupConfig { initial_rebalance_delay_ms: 0, ..GroupConfig::default() };
        let settings = CoordinatorSettings { groups, partitions: 1, ..CoordinatorSettings::default() };
        let coordinator = GroupCoordinator::new(Arc::new(MemoryLog::new()), settings);
        coordinator.engine().on_leadership(0, LeaderEpoch(0));
        while coordinator.list().is_err() {
            tokio::task::yield_now().await;
        }
        coordinator
    }
}
