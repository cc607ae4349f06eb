//! The reassignments that `top` or the admin daemon started.

use std::path::PathBuf;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Running;
use super::reassign::read_prior_throttles;
use crate::{ActionError, Result};
use logbus_client::Cluster;
use logbus_ops::elections::{self, ElectionType};
use logbus_ops::reassign::apply;
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_reassignment::ThrottleSwitch;

/// The time that a reassignment may take to notice that its moves have ended or were cancelled.
const END_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs the latest reassignment in the background: its further batches, and the removal of its throttle.
#[derive(Default)]
pub struct ReassignmentWatcher {
    current: Mutex<Option<Watched>>,
}

struct Watched {
    undo_file: PathBuf,
    switch: ThrottleSwitch,
    /// Dropping it stops the thread.
    stop: oneshot::Sender<()>,
}

impl ReassignmentWatcher {
    /// Takes over a reassignment. With `elects`, the preferred leaders are elected at its end.
    pub(super) fn watch(
        &self,
        cluster: &Cluster,
        mut running: Running,
        elects: bool,
        undo_file: PathBuf,
    ) -> std::io::Result<()> {
        let ((stop, stopped), switch) = (oneshot::channel(), running.execution.switch());
        let config = cluster.config().clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::Builder::new().name("reassignment".to_owned()).spawn(move || {
            let finish = async move {
                let cluster = Cluster::new(config);
                let failure = match running.finish(&cluster, |_| {}).await {
                    Ok(outcome) if outcome.failure.is_none() && elects => {
                        elections::elect(&cluster, ElectionType::Preferred, None).await.err().map(ActionError::from)
                    }
                    Ok(outcome) => outcome.failure.map(ActionError::from),
                    Err(error) => Some(error),
                };
                if let Some(error) = failure {
                    tracing::warn!("a reassignment has stopped: {}", error.message);
                }
            };
            runtime.block_on(async {
                tokio::select! {
                    () = finish => {}
                    _ = stopped => {}
                }
            });
        })?;
        *self.current.lock() = Some(Watched { undo_file, switch, stop });
        Ok(())
    }

    /// Prepares for a new reassignment. If the last one ended a moment ago, its thread would remove the new throttle.
    pub(super) async fn wait_until_idle(&self, cluster: &Cluster) -> Result<()> {
        let started = tokio::time::Instant::now();
        while self.running().is_some() {
            apply::nothing_moves(cluster).await?;
            if started.elapsed() > END_TIMEOUT {
                let message = "the previous reassignment has moves that are waiting to start".to_owned();
                return Err(ActionError::blocked(message, "cancel all reassignments, or wait until it has ended"));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    /// Keeps the running reassignment from setting throttles again that the user has changed.
    pub(super) fn leave_throttles(&self) {
        self.current.lock().iter().for_each(|watched| watched.switch.turn_off());
    }

    /// Starts no further moves.
    pub(super) fn stop(&self) {
        self.current.lock().take();
    }

    /// Returns the undo file of a reassignment that is still running.
    pub fn running(&self) -> Option<PathBuf> {
        self.current
            .lock()
            .as_ref()
            .filter(|watched| !watched.stop.is_closed())
            .map(|watched| watched.undo_file.clone())
    }

    /// Returns the throttles that were set before the running reassignment.
    pub(super) fn prior_throttles(&self) -> Option<PriorThrottles> {
        read_prior_throttles(&self.running()?).ok().flatten()
    }
}
