//! DescribeCluster (60), with the tagged fields through which tools read this broker's load, its client table, its
//! blocked clients, its certificates and its storage notices.

mod blocked_clients;

use std::sync::Arc;

use super::call::Call;
use super::cluster;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::peers::security::PeerKind;
use crate::runtime::storage::storage_notices::bounded;
use logbus_credentials::Certificate;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{BrokerId, ErrorCode};
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;
use logbus_wire::messages::describe_load::{
    BrokerDemotion, DescribeLoadRequest, DescribeLoadResponse, ExhaustedPool, ListenerCertificate,
};

/// Handles DescribeCluster. The load needs Describe on the cluster, and replaces the list of brokers.
pub(super) async fn describe(broker: Arc<Broker>, call: Call, request: DescribeLoadRequest) -> DescribeLoadResponse {
    if request.include_storage_notices && !request.include_load {
        return describe_storage_notices(&broker, &call);
    }
    if !request.include_load {
        return describe_cluster(broker, call, &request).await;
    }
    let permissions = broker.permissions(&call.origin);
    if !permissions.grant_cluster(Operation::Describe) {
        return DescribeLoadResponse { error_code: ErrorCode::ClusterAuthorizationFailed.code(), ..Default::default() };
    }
    let mut load = broker.metrics.clients.describe(request.include_clients);
    for client in &mut load.clients {
        let count = client.topics.len();
        client.topics.retain(|topic| permissions.allow(Operation::Describe, ResourceType::Topic, &topic.name));
        client.has_other_topics |= client.topics.len() < count;
    }
    load.slow_dirs = Some(broker.replicas.slow_dirs());
    load.stalled_dirs = broker.replicas.stalled_dirs();
    load.demotions = demotions(&broker);
    load.exhausted_pools = exhausted_pools(&broker);
    load.certificates = Some(certificates(&broker));
    if request.include_blocked_clients {
        load.blocked_clients = Some(blocked_clients::describe(&broker, &permissions));
    }

    DescribeLoadResponse { cluster_id: broker.cluster_id.clone(), load: Some(load), ..Default::default() }
}

/// Returns the demotions of all brokers, so that tools need no response from a sick one.
fn demotions(broker: &Broker) -> Vec<BrokerDemotion> {
    let mut all = Vec::new();
    for registration in broker.metadata.peek().brokers() {
        let Some(demotion) = registration.demotion.as_ref().filter(|_| !registration.fenced) else { continue };
        let own_dirs = broker.replicas.dirs().iter().filter(|dir| demotion.dirs.contains(&dir.id()));
        all.push(BrokerDemotion {
            broker_id: registration.id.get(),
            cause: demotion.cause.code(),
            dirs: own_dirs.map(|dir| dir.path().display().to_string()).collect(),
            delay_ms: demotion.delay_ms,
            peer_delay_ms: demotion.peer_delay_ms,
        });
    }
    all
}

fn exhausted_pools(broker: &Broker) -> Vec<ExhaustedPool> {
    let mut exhausted = Vec::new();
    for pool in broker.metrics.memory_pools.lock().iter() {
        let Some(wait) = pool.longest_wait() else { continue };
        let name = pool.name().to_owned();
        exhausted.push(ExhaustedPool { name, limit_bytes: pool.limit() as i64, wait_ms: wait.as_millis() as i64 });
    }
    exhausted
}

/// Returns the certificates of this node's TLS listeners, and those that it has read from dedicated controllers.
fn certificates(broker: &Broker) -> Vec<ListenerCertificate> {
    let entry = |node: BrokerId, listener: String, certificate: Certificate| ListenerCertificate {
        node_id: node.get(),
        listener,
        subject: certificate.subject,
        not_before: certificate.not_before,
        not_after: certificate.not_after,
    };

    let mut all = Vec::new();
    for (listener, certificate) in broker.peers.certificates() {
        all.push(entry(broker.id, listener, certificate));
    }
    for (controller, certificate) in broker.peers.controller_certificates() {
        all.push(entry(controller, PeerKind::Controllers.listener(&broker.config), certificate));
    }
    all
}

/// Returns the notices about the topics that the caller may describe. Locations, and notices without a topic, need
/// Describe on the cluster.
fn describe_storage_notices(broker: &Broker, call: &Call) -> DescribeLoadResponse {
    let permissions = broker.permissions(&call.origin);
    let sees_cluster = permissions.allow_cluster(Operation::Describe);
    let mut notices = broker.storage_notices();
    notices.retain(|notice| match &*notice.topic {
        "" => sees_cluster,
        topic => permissions.allow(Operation::Describe, ResourceType::Topic, topic),
    });
    if !sees_cluster {
        notices.iter_mut().for_each(|notice| notice.location.clear());
    }
    let storage_notices = Some(bounded(notices));
    DescribeLoadResponse { cluster_id: broker.cluster_id.clone(), storage_notices, ..Default::default() }
}

/// Handles the request as Kafka defines it.
async fn describe_cluster(broker: Arc<Broker>, call: Call, request: &DescribeLoadRequest) -> DescribeLoadResponse {
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: request.include_cluster_authorized_operations,
        endpoint_type: request.endpoint_type,
        include_fenced_brokers: request.include_fenced_brokers,
    };
    let response = cluster::describe(broker, call, request).await;
    DescribeLoadResponse {
        throttle_time_ms: response.throttle_time_ms,
        error_code: response.error_code,
        error_message: response.error_message,
        endpoint_type: response.endpoint_type,
        cluster_id: response.cluster_id,
        controller_id: response.controller_id,
        brokers: response.brokers,
        cluster_authorized_operations: response.cluster_authorized_operations,
        load: None,
        storage_notices: None,
    }
}
