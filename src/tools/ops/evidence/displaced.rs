//! Finds a broker in whose place another one responds, because it advertises the other's address.

use std::collections::BTreeMap;

use super::Missing;
use logbus_client::{Broker, Cluster, Connection, FailureReason, Metadata, Permission, Target, is_same_address};
use logbus_model::SortRows as _;
use logbus_wire::messages::api_versions::ApiVersionsRequest;

/// First ApiVersions version that identifies a broker (KIP-1242). An older broker needs DescribeConfigs.
const NODE_ID_VERSION: i16 = 5;
/// Maximum number of IDs to try on a broker that responds at the address of another.
const MAX_CANDIDATES: usize = 8;

/// A broker that responds at the address of another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OtherBroker {
    /// Its ID, if that is known.
    pub(crate) id: Option<i32>,
}

/// Returns the peer of a connection if it reports that it is not broker `id`.
pub(crate) async fn other_broker(connection: &Connection, id: i32, metadata: &Metadata) -> Option<OtherBroker> {
    if !connection.is_other_node(id, metadata.cluster_id.clone()).await {
        return None;
    }

    let mut candidates = Vec::from_iter(metadata.brokers.values().filter(|other| other.id != id));
    candidates.sort_rows_by_key(|other| !is_same_address(&other.address(), connection.address()));
    for candidate in candidates.into_iter().take(MAX_CANDIDATES) {
        if !connection.is_other_node(candidate.id, metadata.cluster_id.clone()).await && !connection.is_closed() {
            return Some(OtherBroker { id: Some(candidate.id) });
        }
    }
    Some(OtherBroker { id: None })
}

/// Does the same for the client's own connection to a broker, unless ACLs are known to deny the request.
pub(crate) async fn other_broker_at(cluster: &Cluster, id: i32, metadata: &Metadata) -> Option<OtherBroker> {
    let connection = cluster.connection(Target::Broker(id)).await.ok()?;
    let needs_configs = connection.version_of::<ApiVersionsRequest>().is_ok_and(|newest| newest < NODE_ID_VERSION);
    if needs_configs && cluster.was_denied(&Permission::DescribeBrokerConfigs) {
        return None;
    }
    other_broker(&connection, id, metadata).await
}

/// Returns the brokers whose address another one advertises too.
pub(super) fn sharing(metadata: &Metadata) -> Vec<&Broker> {
    let mut by_address: BTreeMap<(&str, i32), Vec<&Broker>> = BTreeMap::new();
    for broker in metadata.brokers.values() {
        by_address.entry((&broker.host, broker.port)).or_default().push(broker);
    }
    by_address.into_values().filter(|brokers| brokers.len() > 1).flatten().collect()
}

/// Describes broker `id`, in whose place `other` responds.
pub(crate) fn missing(id: i32, address: String, other: OtherBroker) -> Missing {
    let other_id = other.id.map(|id| format!(", {id}")).unwrap_or_default();
    let why = FailureReason::new(format!("the address leads to another broker{other_id}"));
    Missing::Broker { id, address, why, is_displaced: true }
}
