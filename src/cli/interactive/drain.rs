//! Throttled drains that are started from `top` or the console.

use std::path::PathBuf;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::partitions::execute;
use logbus_client::Cluster;
use logbus_ops::reassign::Plan;
use logbus_ops::reassign::apply::{self, Throttle};
use logbus_ops::reassign::prior_throttles::PriorThrottles;

/// Monitors the latest drain in the background, to adapt its throttle and remove it when the drain finishes.
#[derive(Default)]
pub struct DrainWatcher {
    /// The drain's undo file, and a sender whose drop stops the thread.
    current: Mutex<Option<(PathBuf, oneshot::Sender<()>)>>,
}

impl DrainWatcher {
    /// Starts monitoring a drain.
    pub fn watch(&self, cluster: &Cluster, plan: Plan, throttle: Throttle, undo: PathBuf) -> std::io::Result<()> {
        let (stop, stopped) = oneshot::channel();
        let config = cluster.config().clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        // `finish` is not `Send`, so it needs a thread of its own.
        std::thread::Builder::new().name("drain".to_owned()).spawn(move || {
            runtime.block_on(async {
                let cluster = Cluster::new(config);
                tokio::select! {
                    // After a failure the throttle stays; the drain's result names the command that removes it.
                    _ = apply::finish(&cluster, &plan, Some(&throttle), |_| {}) => {}
                    _ = stopped => {}
                }
            });
        })?;
        *self.current.lock() = Some((undo, stop));
        Ok(())
    }

    /// Stops monitoring, so that throttles that the user removes are not set again.
    pub fn stop(&self) {
        self.current.lock().take();
    }

    /// Returns the undo file of a drain that is still running.
    pub fn running(&self) -> Option<PathBuf> {
        self.current.lock().as_ref().filter(|(_, stop)| !stop.is_closed()).map(|(undo, _)| undo.clone())
    }

    /// Returns the throttles that were set before the running drain.
    pub fn prior_throttles(&self) -> Option<PriorThrottles> {
        execute::read_prior_throttles(&self.running()?).ok().flatten()
    }
}
