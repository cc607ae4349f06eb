//! Ends the plans whose moves have all finished, but whose process has not waited for that.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{OpenPlan, Plans};
use logbus_client::Cluster;
use logbus_ops::Result;
use logbus_ops::reassign::requests;
use logbus_ops::reassign::throttle::Limits;

/// The time that recording a completion may delay a command that only reads.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

impl Plans {
    /// Records that finished plans may start nothing more, and leaves their throttles alone. A partition that is moved
    /// back later would otherwise look like a move that remains.
    pub async fn record_completion(&self, cluster: &Cluster) {
        for plan in self.open.iter().filter(|plan| plan.is_idle() && !cluster.config().guard.is_read_only()) {
            // The caller may have no right to write, and the next one tries again.
            let _ = tokio::time::timeout(RECORD_TIMEOUT, Box::pin(plan.withdraw_finished_moves(cluster))).await;
        }
    }

    /// Removes the finished plans and restores their throttles, unless partitions are moving. Returns the throttles that
    /// were removed.
    pub async fn end_finished(&mut self, cluster: &Cluster) -> Result<Limits> {
        let mut cleared = Limits::default();
        if !self.open.iter().any(OpenPlan::is_idle) || !requests::moving(cluster, None).await?.is_empty() {
            return Ok(cleared);
        }

        for plan in Vec::from_iter(self.open.extract_if(.., |plan| plan.is_idle())) {
            if !cluster.config().guard.is_read_only() && plan.is_changeable(cluster).await? {
                cleared = plan.give_up(cluster).await?;
            } else if let Some(throttle) = &plan.record.state.throttle {
                cleared = throttle.prior.restore(cluster).await?;
            }
        }
        Ok(cleared)
    }
}

impl OpenPlan {
    /// Returns whether it has no process, and no move to start.
    fn is_idle(&self) -> bool {
        self.record.state.pending.is_empty() && self.record.state.live_runner().is_none()
    }

    async fn withdraw_finished_moves(&self, cluster: &Cluster) -> Result<()> {
        let job = &self.record.job;
        let stored = self.store.read(cluster, Some(job)).await?;
        let Some(mut record) = stored.record.clone() else { return Ok(()) };
        let all = BTreeSet::from_iter(0..job.moves.len());
        if record.job != *job || record.state.live_runner().is_some() || record.state.cancelled == all {
            return Ok(());
        }

        let moving = requests::moving(cluster, None).await?;
        if job.changes().any(|m| moving.contains_key(&m.at())) {
            return Ok(());
        }

        record.state.pending.clear();
        record.state.cancelled = all;
        stored.replace(&record).await
    }
}
