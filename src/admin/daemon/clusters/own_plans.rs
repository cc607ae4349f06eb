//! Resumes the reassignment that the daemon was running when it stopped, and reports how its plans end. It starts no plan
//! by itself.

use std::sync::Weak;
use std::time::Duration;

use super::{ClusterContext, ManagedCluster};
use logbus_actions::partitions::PlanEnd;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

impl ClusterContext {
    /// Returns the end of the daemon's last plan. It names topics of the whole cluster.
    pub(crate) fn last_plan_end(&self) -> Option<PlanEnd> {
        if self.sees_everything() { self.managed.reassignments.last_end() } else { None }
    }
}

/// Runs until the cluster is dropped or stopped. It sends no request unless the daemon has a plan.
pub(super) async fn resume(managed: Weak<ManagedCluster>) {
    let mut last_error = None;
    let mut reported = None;
    while let Some(cluster) = managed.upgrade().filter(|cluster| !cluster.reassignments.is_stopped()) {
        if let Some(end) = cluster.reassignments.last_end()
            && reported.as_ref() != Some(&end)
        {
            cluster.recorder.note(end.text.clone());
            reported = Some(end);
        }

        match cluster.reassignments.resume_own_plan(&cluster.own.client).await {
            Ok(Some(title)) => {
                tracing::info!("resuming the plan to {title} on cluster {}", cluster.config.name);
                cluster.recorder.note(format!("the admin daemon resumed its plan to {title}"));
            }
            Ok(None) => {}
            Err(error) if last_error.as_ref() != Some(&error.message) => {
                tracing::warn!("cannot resume the reassignment on cluster {}: {}", cluster.config.name, error.message);
                last_error = Some(error.message);
            }
            Err(_) => {}
        }
        drop(cluster);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
