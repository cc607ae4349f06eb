//! Lasting properties of a cluster or a principal that change what a snapshot means.

use serde::{Deserialize, Serialize};

use logbus_client::{ClientError, Cluster};
use logbus_ops::in_sync::MinIsrRule;

/// A property that no later poll will fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Caveat {
    /// ACLs or grants hide a part of the cluster.
    PartialView,
    /// The cluster does not cap `min.insync.replicas` at the replica count.
    UncappedMinIsr,
}

impl Caveat {
    pub(crate) async fn all_of(cluster: &Cluster) -> Result<Vec<Caveat>, ClientError> {
        let mut caveats = Vec::new();
        if cluster.visibility().await?.gap().is_some() {
            caveats.push(Caveat::PartialView);
        }
        if MinIsrRule::of(cluster).await? == MinIsrRule::Uncapped {
            caveats.push(Caveat::UncappedMinIsr);
        }
        Ok(caveats)
    }
}
