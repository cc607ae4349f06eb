//! Throttled reassignments that `top` or the admin daemon started.

use std::path::PathBuf;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::reassign::read_prior_throttles;
use crate::Result;
use logbus_client::Cluster;
use logbus_ops::reassign::Plan;
use logbus_ops::reassign::apply::{self, Throttle};
use logbus_ops::reassign::prior_throttles::PriorThrottles;

/// Monitors the latest reassignment in the background, to adapt its throttle and to remove it at the end.
#[derive(Default)]
pub struct ThrottleWatcher {
    /// The reassignment's undo file, and a sender whose drop stops the thread.
    current: Mutex<Option<(PathBuf, oneshot::Sender<()>)>>,
}

impl ThrottleWatcher {
    /// Starts monitoring a reassignment.
    pub(super) fn watch(
        &self,
        cluster: &Cluster,
        plan: Plan,
        throttle: Throttle,
        undo: PathBuf,
    ) -> std::io::Result<()> {
        let (stop, stopped) = oneshot::channel();
        let config = cluster.config().clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        // `finish` is not `Send`, so it needs a thread of its own.
        std::thread::Builder::new().name("reassignment".to_owned()).spawn(move || {
            runtime.block_on(async {
                let cluster = Cluster::new(config);
                tokio::select! {
                    // After a failure the throttle stays; the action's report names the command that removes it.
                    _ = apply::finish(&cluster, &plan, Some(&throttle), |_| {}) => {}
                    _ = stopped => {}
                }
            });
        })?;
        *self.current.lock() = Some((undo, stop));
        Ok(())
    }

    /// Prepares for a new reassignment. If the last one ended a moment ago, its thread would remove the new throttle.
    pub(super) async fn finish(&self, cluster: &Cluster) -> Result<()> {
        if let Some(prior) = self.prior_throttles() {
            apply::nothing_moves(cluster).await?;
            apply::settle(cluster, Some(&prior)).await?;
            self.stop();
        }
        Ok(())
    }

    /// Stops monitoring, so that throttles that the user removes are not set again.
    pub(super) fn stop(&self) {
        self.current.lock().take();
    }

    /// Returns the undo file of a reassignment that is still running.
    pub fn running(&self) -> Option<PathBuf> {
        self.current.lock().as_ref().filter(|(_, stop)| !stop.is_closed()).map(|(undo, _)| undo.clone())
    }

    /// Returns the throttles that were set before the running reassignment.
    pub(super) fn prior_throttles(&self) -> Option<PriorThrottles> {
        read_prior_throttles(&self.running()?).ok().flatten()
    }
}
