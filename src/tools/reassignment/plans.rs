//! Finds the plans that are open: the cluster's, and one that only this machine knows.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::announcement::announced_moves;
use crate::store::{Store, file, local_dir, topic};
use crate::{MoveState, Record, Unread};
use logbus_client::{At, Cluster, ErrorKind, Topics};
use logbus_ops::cluster_identity::ClusterIdentity;
use logbus_ops::reassign::requests::Moving;
use logbus_ops::{OpsError, Result};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A plan that has started, and has neither ended nor been cancelled.
#[derive(Clone, Debug)]
pub struct OpenPlan {
    pub(crate) store: Store,
    /// The plan.
    pub record: Record,
    has_started_all: bool,
}

/// The open plans. There are two only if a user could not use the topic.
#[derive(Clone, Debug, Default)]
pub struct Plans {
    /// Those that could be read.
    pub open: Vec<OpenPlan>,
    /// The reason why another could not.
    pub unread: Option<Unread>,
}

impl Plans {
    /// The time that a command which only shows plans waits for the topic.
    pub const BRIEF_WAIT: Duration = Duration::from_secs(1);
    /// The time that a change waits. It outlasts the election of a new leader.
    pub const LONG_WAIT: Duration = crate::lease::TIMEOUT;

    /// Reads the plans. While the topic is offline, it tries again for the time `wait`.
    pub async fn read(cluster: &Cluster, wait: Duration) -> Result<Plans> {
        let deadline = Instant::now() + wait;
        let mut plans = Plans::default();
        loop {
            match Store::Topic.read(cluster, None).await {
                Ok(stored) => plans.open.extend(stored.record.map(|record| OpenPlan::new(Store::Topic, record))),
                Err(error) if error.is_retriable() => {
                    // This fails if the whole cluster is unreachable.
                    cluster.metadata(Topics::None).await?;
                    if Instant::now() < deadline {
                        sleep(RETRY_INTERVAL).await;
                        continue;
                    }
                    plans.unread = Some(Unread::Offline(error));
                }
                Err(error) => plans.unread = explain_unreadable(cluster, error).await?,
            }
            break;
        }
        plans.with_local(cluster).await
    }

    /// Reads the plans for a change. One that the principal may read, but not change, counts as unread.
    pub async fn read_for_change(cluster: &Cluster) -> Result<Plans> {
        let mut plans = Plans::read(cluster, Plans::LONG_WAIT).await?;
        // A read-only profile only makes previews, which should show the plan.
        if let Some(position) = plans.open.iter().position(OpenPlan::is_shared)
            && !cluster.config().guard.is_read_only()
            && !plans.open[position].is_changeable(cluster).await?
        {
            let is_running = plans.open.remove(position).record.state.live_runner().is_some();
            plans.unread = Some(if is_running { Unread::Running } else { Unread::Idle });
        }
        Ok(plans)
    }

    /// Reads only the plan that no other machine sees, for a caller who knows that the topic does not exist.
    pub async fn read_local(cluster: &Cluster) -> Result<Plans> {
        Plans::default().with_local(cluster).await
    }

    async fn with_local(mut self, cluster: &Cluster) -> Result<Plans> {
        if !file::paths(&local_dir()).is_empty() {
            let store = Store::File(ClusterIdentity::of(cluster).await?);
            self.open.extend(store.read(cluster, None).await?.record.map(|record| OpenPlan::new(store, record)));
        }
        for plan in &mut self.open {
            plan.find_remaining_moves(cluster).await?;
        }
        Ok(self)
    }

    /// Checks whether the throttles announce a plan that is not listed, such as one in another machine's file. An
    /// announcement ends when its move starts, so list the moving partitions afterwards.
    pub async fn check_throttles(&mut self, cluster: &Cluster) -> Result<()> {
        if self.missing().is_some() {
            return Ok(());
        }
        let mut announced = Box::pin(announced_moves(cluster)).await?;
        for change in self.open.iter().flat_map(|plan| plan.record.job.changes()) {
            announced.remove(&change.at());
        }
        if let Some(partition) = announced.pop_first() {
            self.unread = Some(Unread::Announced(partition));
        }
        Ok(())
    }

    /// Returns the plan with moves that are running or have not started.
    pub fn unfinished(&self, moving: &BTreeMap<At, Moving>) -> Option<&OpenPlan> {
        self.open.iter().find(|plan| !plan.record.unfinished(moving).is_subset(&plan.record.state.cancelled))
    }

    /// Returns the evidence that a plan which is not listed may start moves.
    pub fn missing(&self) -> Option<OpsError> {
        self.unread.as_ref().filter(|unread| unread.may_start_moves()).map(Unread::error)
    }

    /// Returns a warning if ACLs may hide a plan, although nothing shows that one is running.
    pub fn hidden(&self) -> Option<logbus_model::Warning> {
        let unread = self.unread.as_ref().filter(|unread| !unread.may_start_moves())?;
        Some(logbus_model::Warning::observation(unread.error().to_string()))
    }
}

/// Returns what the Describe permission shows of a topic that could not be read, or `None` if it has no plan.
async fn explain_unreadable(cluster: &Cluster, cause: OpsError) -> Result<Option<Unread>> {
    match topic::has_plan(cluster).await {
        Ok(false) => Ok(None),
        Ok(true) if cause.kind() != ErrorKind::Denied => Ok(Some(Unread::Invalid(cause))),
        Ok(true) if topic::is_being_written(cluster).await? => Ok(Some(Unread::Running)),
        Ok(true) => Ok(Some(Unread::Idle)),
        Err(error) if error.kind() == ErrorKind::Denied => Ok(Some(Unread::Hidden)),
        Err(error) => Err(error),
    }
}

impl OpenPlan {
    pub(crate) fn new(store: Store, record: Record) -> OpenPlan {
        OpenPlan { store, has_started_all: record.state.pending.is_empty(), record }
    }

    /// Returns whether every move was started once. Those that remain were then cancelled or reverted by another tool.
    pub const fn has_started_all(&self) -> bool {
        self.has_started_all
    }

    /// Returns whether it has a throttle, or a process that may set one. Otherwise throttles are another tool's.
    pub fn manages_throttles(&self) -> bool {
        self.record.state.throttle.is_some() || self.record.state.live_runner().is_some()
    }

    /// Returns whether ACLs allow this principal to change and remove it.
    pub(crate) async fn is_changeable(&self, cluster: &Cluster) -> Result<bool> {
        if self.is_shared() { topic::is_changeable(cluster).await } else { Ok(true) }
    }

    /// Returns whether other machines see it.
    pub const fn is_shared(&self) -> bool {
        matches!(self.store, Store::Topic)
    }

    /// Returns the state of each move.
    pub async fn states(&self, cluster: &Cluster, moving: &BTreeMap<At, Moving>) -> Result<Vec<MoveState>> {
        let job = &self.record.job;
        let metadata = cluster.metadata(Topics::Named(&job.topics())).await?;
        Ok(job.changes().map(|m| job.state(m, &metadata, moving)).collect())
    }

    /// Without a runner, the cluster shows which moves remain. The process may have died before it stored which ones it
    /// had started, another tool may have cancelled or replaced one, and topics may have been deleted.
    async fn find_remaining_moves(&mut self, cluster: &Cluster) -> Result<()> {
        if self.record.state.live_runner().is_some() {
            return Ok(());
        }
        let Record { job, state } = &mut self.record;
        let metadata = cluster.metadata(Topics::Named(&job.topics())).await?;
        for (position, m) in job.changes().enumerate() {
            let partitions = metadata.topics.get(&m.topic).map_or(&[][..], |topic| &topic.partitions);
            let partition = partitions.binary_search_by_key(&m.partition, |p| p.index).map(|found| &partitions[found]);
            // A partition has all of its new replicas from the start of its move.
            let has_started = partition.is_ok_and(|p| m.to.iter().all(|id| p.replicas.contains(id)));
            match job.state(m, &metadata, &BTreeMap::new()) {
                MoveState::Done => {
                    state.pending.remove(&position);
                    state.cancelled.remove(&position);
                }
                MoveState::Obsolete => _ = state.pending.remove(&position),
                MoveState::Diverged if has_started || self.has_started_all => {}
                _ if state.cancelled.contains(&position) => {}
                _ => _ = state.pending.insert(position),
            }
        }
        Ok(())
    }

    /// Returns the error for another reassignment that cannot start.
    pub fn is_in_progress(&self) -> OpsError {
        let Record { job, state } = &self.record;
        let message = |rest: String| format!("a reassignment is already in progress: {}, {rest}", job.title);
        match state.live_runner() {
            Some(runner) => OpsError::blocked(
                message(format!("run by {runner}")),
                "`logbus partitions reassign status --keep-throttle` shows its progress, and `… cancel` stops it",
            ),
            None => OpsError::blocked(
                message(format!("which {} started, and no process runs now", job.started_by)),
                "`logbus partitions reassign resume` finishes it, and `… cancel` gives it up",
            ),
        }
    }
}
