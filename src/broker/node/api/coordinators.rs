//! FindCoordinator (10). The coordinator of a key is the leader of the internal topic partition that the key hashes to.

use super::group_context::{Endpoint, InternalTopics, RequestContext};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, partition_for_coordinator};
use logbus_state::share_state::SharePartitionKey;
use logbus_wire::messages::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};

/// The first version that supports multiple keys (KIP-699).
const BATCHED: i16 = 4;

/// The key type of a transactional id.
const TRANSACTION: i8 = 1;

/// The key type of a share partition, and the first version that has it (KIP-932).
const SHARE: i8 = 2;
const SHARE_VERSION: i16 = 6;

/// Handles FindCoordinator. If the internal topic does not exist yet, requests its creation and returns a retriable
/// error.
pub(crate) fn find_coordinator(
    topics: &dyn InternalTopics,
    cx: &RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let mut response = FindCoordinatorResponse::default();
    if cx.api_version < BATCHED {
        let (error, node) = locate(topics, cx, request.key_type, &request.key);
        response.error_code = error as i16;
        response.error_message = Some(error.message().to_owned());
        (response.node_id, response.host, response.port) = (node.node_id, node.host, node.port);
        return response;
    }
    let found = |key: String| {
        let (error, node) = locate(topics, cx, request.key_type, &key);
        let Endpoint { node_id, host, port } = node;
        // Kafka leaves the message empty.
        Coordinator { key, node_id, host, port, error_code: error as i16, error_message: Some(String::new()) }
    };
    response.coordinators = request.coordinator_keys.into_iter().map(found).collect();
    response
}

fn locate(topics: &dyn InternalTopics, cx: &RequestContext, key_type: i8, key: &str) -> (ErrorCode, Endpoint) {
    let no_node = Endpoint { node_id: -1, host: String::new(), port: -1 };
    let (topic, key) = match resolve(cx, key_type, key) {
        Ok(resolved) => resolved,
        Err(code) => return (code, no_node),
    };
    let Some(partitions) = topics.partitions(topic) else {
        topics.request_creation(topic);
        return (ErrorCode::CoordinatorNotAvailable, no_node);
    };
    let partition = partition_for_coordinator(&key, partitions);
    match topics.leader(topic, partition) {
        Some(node) => (ErrorCode::None, node),
        None => (ErrorCode::CoordinatorNotAvailable, no_node),
    }
}

/// Authorizes a lookup, and returns the internal topic and the text to hash.
fn resolve(cx: &RequestContext, key_type: i8, key: &str) -> Result<(&'static str, String), ErrorCode> {
    let (topic, kind) = match key_type {
        0 => (OFFSETS_TOPIC, ResourceType::Group),
        TRANSACTION => (TRANSACTIONS_TOPIC, ResourceType::TransactionalId),
        SHARE if cx.api_version >= SHARE_VERSION => {
            if !cx.rights.grant_cluster(Operation::ClusterAction) {
                return Err(ErrorCode::ClusterAuthorizationFailed);
            }
            let key = SharePartitionKey::parse(key).ok_or(ErrorCode::InvalidRequest)?;
            return Ok((SHARE_STATE_TOPIC, key.to_string()));
        }
        _ => return Err(ErrorCode::InvalidRequest),
    };
    cx.rights.check(Operation::Describe, kind, key).map(|()| (topic, key.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::api::group_context::testing::context;
    use crate::runtime::security::access::testing::{image_with, permissions_for};

    #[derive(Default)]
    struct Cluster {
        partitions: Option<i32>,
        creation_requests: AtomicUsize,
    }

    impl InternalTopics for Cluster {
        fn partitions(&self, _: &str) -> Option<i32> {
            self.partitions
        }
        fn leader(&self, topic: &str, partition: i32) -> Option<Endpoint> {
            (partition != 1).then(|| Endpoint { node_id: partition, host: topic.into(), port: 9 })
        }
        fn request_creation(&self, _: &str) {
            self.creation_requests.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn find(cluster: &Cluster, version: i16, key_type: i8, keys: &[&str]) -> FindCoordinatorResponse {
        let request = FindCoordinatorRequest {
            key: keys[0].into(),
            key_type,
            coordinator_keys: keys.iter().map(|k| (*k).to_owned()).collect(),
        };
        find_coordinator(cluster, &context(version), request)
    }

    #[test]
    fn coordinator_is_the_leader_of_the_keys_partition() {
        let cluster = Cluster { partitions: Some(50), ..Cluster::default() };
        let old = find(&cluster, 2, 0, &["console-consumer-1"]);
        assert_eq!((old.error_code, old.node_id, &*old.host, old.port), (0, 24, OFFSETS_TOPIC, 9));
        assert_eq!(old.error_message.as_deref(), Some("NONE"));
        let new = find(&cluster, 4, 0, &["a", "b"]);
        assert_eq!(new.coordinators.iter().map(|c| c.node_id).collect::<Vec<_>>(), [97 % 50, 98 % 50]);
    }

    #[test]
    fn transactional_ids_map_to_the_transaction_topic() {
        let cluster = Cluster { partitions: Some(50), ..Cluster::default() };
        let found = &find(&cluster, 6, TRANSACTION, &["a"]).coordinators[0];
        assert_eq!((found.error_code, found.node_id, &*found.host), (0, 97 % 50, TRANSACTIONS_TOPIC));
    }

    #[test]
    fn share_partitions_map_to_the_share_state_topic_for_brokers_only() {
        let cluster = Cluster { partitions: Some(50), ..Cluster::default() };
        let key = "a:b:AAAAAAAAAAAAAAAAAAAABw:3";
        let found = &find(&cluster, 6, SHARE, &[key]).coordinators[0];
        assert_eq!((found.node_id, &*found.host), (partition_for_coordinator(key, 50), SHARE_STATE_TOPIC));
        assert_eq!(find(&cluster, 5, SHARE, &[key]).coordinators[0].error_code, 42);
        let client = RequestContext { rights: permissions_for(&image_with(&[], &[])), ..context(6) };
        assert_eq!(resolve(&client, SHARE, key), Err(ErrorCode::ClusterAuthorizationFailed));
    }

    #[test]
    fn requests_creation_of_a_missing_topic() {
        let cluster = Cluster::default();
        let response = find(&cluster, 6, 0, &["g"]);
        let found = &response.coordinators[0];
        assert_eq!((found.error_code, found.node_id, found.port), (15, -1, -1));
        assert_eq!(cluster.creation_requests.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn leaderless_partition_has_no_coordinator() {
        let cluster = Cluster { partitions: Some(2), ..Cluster::default() };
        assert_eq!(find(&cluster, 4, 0, &["a"]).coordinators[0].error_code, 15);
    }

    #[test]
    fn rejects_malformed_share_keys_and_other_key_types() {
        let cluster = Cluster { partitions: Some(1), ..Cluster::default() };
        assert_eq!(find(&cluster, 6, 2, &["g:t:0"]).coordinators[0].error_code, 42);
        assert_eq!(find(&cluster, 1, 9, &["g"]).error_code, 42);
    }
}
