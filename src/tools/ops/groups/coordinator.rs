//! Coordinator lookup.

use logbus_client::{Broker, ClientError, Cluster};

/// Returns the broker ID and address of a group's coordinator.
pub(super) async fn find_coordinator(cluster: &Cluster, group: &str) -> Result<(i32, String), ClientError> {
    let (id, metadata) = tokio::join!(cluster.coordinator(group), cluster.recent_metadata(&[]));
    let id = id?;
    let address = metadata?.brokers.get(&id).map(Broker::address);
    Ok((id, address.unwrap_or_default()))
}
