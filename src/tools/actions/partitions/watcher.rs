//! Runs the reassignments that `top` or the admin daemon started.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::oneshot;

use super::throttle::down_broker_lines;
use crate::{ActionError, Result, list};
use logbus_client::{ClientConfig, Cluster};
use logbus_model::{TimestampMs, plural};
use logbus_ops::OpsError;
use logbus_reassignment::{AtEnd, Execution, Job, Outcome, Plans, host_name, own_plans, user_name};

/// The time that giving up the lease may delay the end of the process.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs a reassignment in the background: its further batches, and the removal of its throttle.
#[derive(Default)]
pub struct ReassignmentWatcher {
    /// The name of the cluster, in an admin daemon.
    cluster_name: Option<String>,
    current: Mutex<Option<Watched>>,
    last_end: Arc<Mutex<Option<PlanEnd>>>,
    is_stopped: AtomicBool,
}

/// The way in which a plan has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlanEnd {
    /// The time, in milliseconds since the epoch.
    pub at: i64,
    /// A sentence that names the plan.
    pub text: String,
    /// Whether the plan has reached its goal.
    pub is_complete: bool,
}

impl PlanEnd {
    fn of(job: &Job, result: Result<Outcome, OpsError>) -> PlanEnd {
        let (is_complete, how) = match result {
            Err(error) | Ok(Outcome { failure: Some(error), .. }) => {
                let ActionError { message, details, .. } = error.into();
                let details = if details.is_empty() { String::new() } else { format!(" ({})", list(details)) };
                (false, format!("has stopped: {message}{details}"))
            }
            Ok(Outcome { has_new_replicas: true, .. }) => {
                (false, "has finished, but new replicas have arrived: repeat it".to_owned())
            }
            Ok(Outcome { obsolete, .. }) => {
                let moved = job.moves.len().saturating_sub(obsolete.len());
                (true, format!("has finished: {} moved", plural(moved, "partition")))
            }
        };
        PlanEnd { at: TimestampMs::now().0, text: format!("the plan to {} {how}", job.title), is_complete }
    }
}

struct Watched {
    thread: JoinHandle<()>,
    /// Dropping it stops the thread.
    stop: oneshot::Sender<()>,
}

impl ReassignmentWatcher {
    /// Creates the watcher of an admin daemon, which resumes its own plans.
    pub fn of_daemon(cluster_name: &str) -> ReassignmentWatcher {
        ReassignmentWatcher { cluster_name: Some(cluster_name.to_owned()), ..ReassignmentWatcher::default() }
    }

    pub(crate) fn name(&self) -> String {
        if self.cluster_name.is_some() { format!("the admin daemon on {}", host_name()) } else { user_name() }
    }

    /// Takes over an execution. Returns a sentence about what happens next.
    pub(super) async fn watch(&self, cluster: &Cluster, execution: Execution) -> String {
        let by_hand = "`logbus partitions reassign resume` continues";
        let job = execution.session().job();
        let key = self.key(cluster).await.ok().flatten();
        let is_kept = key.as_ref().is_some_and(|key| own_plans::keep(key, job).is_ok());
        if let Err(error) = self.spawn(cluster.config().clone(), key, execution) {
            return format!("the other moves cannot be started: {error}; {by_hand}");
        }
        let then = match is_kept {
            true => "the admin daemon resumes after a restart".to_owned(),
            false => format!("if it stops earlier, {by_hand}"),
        };
        format!("logbus starts a few moves at a time, and removes the throttle at the end; {then}")
    }

    /// Returns the name under which a daemon keeps its plan. Several daemons may share a directory.
    async fn key(&self, cluster: &Cluster) -> Result<Option<String>> {
        let Some(name) = &self.cluster_name else { return Ok(None) };
        Ok(Some(format!("{name}-{}", cluster.recent_metadata(&[]).await?.cluster_id.unwrap_or_default())))
    }

    fn spawn(&self, config: ClientConfig, key: Option<String>, mut execution: Execution) -> std::io::Result<()> {
        let (stop, stopped) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let last_end = Arc::clone(&self.last_end);
        let run = async move {
            let cluster = Cluster::new(config);
            let mut ignore = |_: &_| {};
            let finished = tokio::select! {
                result = execution.finish(&cluster, AtEnd::Close, &mut ignore) => Some(result),
                _ = stopped => None,
            };
            if let Some(Ok(outcome)) = &finished {
                down_broker_lines(&outcome.cleared).iter().for_each(|line| tracing::warn!("{line}"));
                // A plan that has failed stays stopped until a user has seen why.
                key.iter().for_each(|key| own_plans::forget(key, execution.session().job()));
            }

            let Some(result) = finished else {
                return drop(tokio::time::timeout(LEAVE_TIMEOUT, execution.leave(&cluster)).await);
            };
            let end = PlanEnd::of(execution.session().job(), result);
            if end.is_complete {
                tracing::info!("{}", end.text);
            } else {
                tracing::warn!("{}", end.text);
            }
            *last_end.lock() = Some(end);
        };
        let thread =
            std::thread::Builder::new().name("reassignment".to_owned()).spawn(move || runtime.block_on(run))?;
        *self.current.lock() = Some(Watched { thread, stop });
        Ok(())
    }

    /// Resumes the daemon's own plan if no process runs it. Returns its title then.
    pub async fn resume_own_plan(&self, cluster: &Cluster) -> Result<Option<String>> {
        if self.is_running() || !own_plans::exist() {
            return Ok(None);
        }
        let Some(key) = self.key(cluster).await? else { return Ok(None) };
        let Some(own) = own_plans::read(&key) else { return Ok(None) };
        let plans = Plans::read(cluster, Plans::BRIEF_WAIT).await?;
        match plans.open.iter().find(|plan| *plan.record.job == own) {
            Some(plan) if plan.record.state.live_runner().is_none() => {
                let execution = Execution::resume_unattended(cluster, plan, &self.name()).await?;
                self.spawn(cluster.config().clone(), Some(key), execution).map_err(|error| ActionError::io(&error))?;
                return Ok(Some(own.title));
            }
            None if plans.unread.is_none() => own_plans::forget(&key, &own),
            _ => {}
        }
        Ok(None)
    }

    /// Returns the end of the last plan that this process has run.
    pub fn last_end(&self) -> Option<PlanEnd> {
        self.last_end.lock().clone()
    }

    /// Returns whether a reassignment is running.
    pub fn is_running(&self) -> bool {
        self.current.lock().as_ref().is_some_and(|watched| !watched.thread.is_finished())
    }

    /// Returns whether [`ReassignmentWatcher::stop`] was called.
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Starts no further moves, and blocks until the lease is given up.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let current = self.current.lock().take();
        if let Some(Watched { thread, stop }) = current {
            drop(stop);
            let _ = thread.join();
        }
    }
}
