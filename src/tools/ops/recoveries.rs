//! The state of unclean recovery (KIP-966), which only a logbus controller reports.

use crate::Result;
use logbus_client::{ClientError, Cluster, Target};
use logbus_wire::messages::describe_recoveries::{
    DescribeRecoveriesRequest, DescribeRecoveriesResponse, PartitionRecovery,
};

/// A controller responds from memory, and without one there is nothing to wait for.
const TIMEOUT_MS: i32 = 2_000;

/// Returns what the controller knows about each partition without a leader, or `None` if it does not compare logs.
pub(crate) async fn describe(cluster: &Cluster) -> Result<Option<Vec<PartitionRecovery>>> {
    Ok(request(cluster).await?.recoveries)
}

/// Returns the controller's whole response, which lists no reassignments.
pub(crate) async fn request(cluster: &Cluster) -> Result<DescribeRecoveriesResponse> {
    let request =
        DescribeRecoveriesRequest { timeout_ms: TIMEOUT_MS, topics: Some(Vec::new()), include_recoveries: true };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, None, || "cannot describe the partitions without a leader".to_owned())?;
    Ok(response)
}
