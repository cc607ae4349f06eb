//! Coordinator lookup.

use logbus_client::{Broker, ClientError, Cluster, Topics};

/// Returns the broker ID and address of a group's coordinator.
pub(super) async fn find_coordinator(cluster: &Cluster, group: &str) -> Result<(i32, String), ClientError> {
    let id = cluster.coordinator(group).await?;
    let address = cluster.metadata(Topics::None).await?.brokers.get(&id).map(Broker::address);
    Ok((id, address.unwrap_or_default()))
}
