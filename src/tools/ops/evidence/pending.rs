//! Gathers evidence while a command does its own work, so that both share their round trips.

use std::time::Duration;

use tokio::time::Instant;

use super::Evidence;
use crate::Result;
use logbus_client::{ClientConfig, Cluster};
use logbus_tasks::JoinSet;

/// How long the command may take on a fast link before the evidence is too old to describe its result.
const MAX_AGE: Duration = Duration::from_secs(1);

/// Evidence that is being gathered. Dropping it stops that.
///
/// It has connections of its own. On the command's, it could wait behind a request that a broker without a controller
/// delays.
pub struct PendingEvidence {
    cluster: Cluster,
    started: Instant,
    task: JoinSet<Result<Evidence>>,
}

impl PendingEvidence {
    /// Starts to gather evidence on the current runtime.
    pub fn start(config: ClientConfig) -> PendingEvidence {
        let cluster = Cluster::new(config);

        let mut task = JoinSet::new();
        let handle = cluster.clone();
        task.spawn(async move { Evidence::gather(&handle).await });

        PendingEvidence { cluster, started: Instant::now(), task }
    }

    /// Returns the evidence. It is gathered again if the command took long, or if the cluster did not respond at first.
    ///
    /// # Errors
    /// [`crate::OpsError`] if no broker responds.
    pub async fn finish(mut self) -> Result<Evidence> {
        let is_recent = self.started.elapsed() < self.cluster.extend_for_latency(MAX_AGE);
        if is_recent && let Some(Ok(Ok(evidence))) = self.task.join_next().await {
            return Ok(evidence);
        }

        self.task.abort_all();
        Evidence::gather(&Cluster::new(self.cluster.config().clone())).await
    }
}
