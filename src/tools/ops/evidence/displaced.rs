//! Finds a broker in whose place another one responds, because it advertises the other's address.

use std::collections::BTreeMap;

use super::Missing;
use logbus_client::{Broker, Cluster, Connection, Metadata, Permission, Target, is_same_address};
use logbus_model::SortRows as _;
use logbus_wire::messages::api_versions::ApiVersionsRequest;

/// First ApiVersions version that identifies a broker (KIP-1242). An older broker needs DescribeConfigs.
const NODE_ID_VERSION: i16 = 5;
/// Maximum number of IDs to try on a broker that responds at the address of another.
const MAX_CANDIDATES: usize = 8;
/// The start of the reason why a broker is missing. The released type has only a string for it.
const DISPLACED: &str = "the address leads to another broker";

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
    let why = other.id.map_or_else(|| DISPLACED.to_owned(), |other| format!("{DISPLACED}, {other}"));
    Missing::Broker { id, address, why }
}

impl Missing {
    /// Returns whether it is a broker in whose place another one responds.
    pub fn is_displaced(&self) -> bool {
        matches!(self, Missing::Broker { why, .. } if why.starts_with(DISPLACED))
    }
}
