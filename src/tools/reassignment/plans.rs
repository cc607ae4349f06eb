//! Finds the plans that are open: the cluster's, and one that only this machine knows.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::store::{Store, file, local_dir, topic};
use crate::{MoveState, Record};
use logbus_client::{At, Cluster, ErrorKind, PLAN_TOPIC, Topics};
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
}

/// The open plans. There are two only if a user could not use the topic.
#[derive(Clone, Debug, Default)]
pub struct Plans {
    /// Those that could be read.
    pub open: Vec<OpenPlan>,
    /// The reason why the cluster's could not.
    pub unread: Option<Unread>,
}

/// The reason why the plan in the cluster could not be read.
#[derive(Clone, Debug)]
pub enum Unread {
    /// ACLs hide whether there is one.
    Hidden,
    /// The topic is offline, so its plan starts no moves for now.
    Offline(OpsError),
    /// There is one, but ACLs or its content keep it from being read.
    Exists(OpsError),
}

impl Unread {
    /// Returns the reason as an error.
    pub fn error(&self) -> OpsError {
        let acls = format!("an ACL for all operations on topic {PLAN_TOPIC} gives access to it");
        match self {
            Unread::Hidden => OpsError::blocked(
                format!(
                    "another machine may be running a plan, which ACLs hide: topic {PLAN_TOPIC} may not be described"
                ),
                acls,
            ),
            Unread::Offline(error) => OpsError::blocked(
                format!("a reassignment plan cannot be read, and may go on later: {error}"),
                format!("start a broker that has the topic, or give the plan up: logbus topics delete {PLAN_TOPIC}"),
            ),
            Unread::Exists(error) if error.kind() == ErrorKind::Denied => {
                OpsError::blocked(format!("a reassignment plan is open, but cannot be read: {error}"), acls)
            }
            Unread::Exists(error) => error.clone(),
        }
    }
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
                Ok(stored) => plans.open.extend(stored.record.map(|record| OpenPlan { store: Store::Topic, record })),
                Err(error) if error.is_retriable() => {
                    // This fails if the whole cluster is unreachable.
                    cluster.metadata(Topics::None).await?;
                    if Instant::now() < deadline {
                        sleep(RETRY_INTERVAL).await;
                        continue;
                    }
                    plans.unread = Some(Unread::Offline(error));
                }
                Err(error) => {
                    plans.unread = match topic::has_plan(cluster).await {
                        Ok(has_plan) => has_plan.then_some(Unread::Exists(error)),
                        Err(error) if error.kind() == ErrorKind::Denied => Some(Unread::Hidden),
                        Err(error) => return Err(error),
                    }
                }
            }
            break;
        }
        plans.with_local(cluster).await
    }

    /// Reads only the plan that no other machine sees, for a caller who knows that the topic does not exist.
    pub async fn read_local(cluster: &Cluster) -> Result<Plans> {
        Plans::default().with_local(cluster).await
    }

    async fn with_local(mut self, cluster: &Cluster) -> Result<Plans> {
        if !file::paths(&local_dir()).is_empty() {
            let store = Store::File(ClusterIdentity::of(cluster).await?);
            self.open.extend(store.read(cluster, None).await?.record.map(|record| OpenPlan { store, record }));
        }
        for plan in &mut self.open {
            plan.find_remaining_moves(cluster).await?;
        }
        Ok(self)
    }

    /// Returns the reason why a plan exists that is not listed, if one is known to.
    pub fn missing(&self) -> Option<OpsError> {
        self.unread.as_ref().filter(|unread| !matches!(unread, Unread::Hidden)).map(Unread::error)
    }

    /// Returns a warning if ACLs hide whether there is a plan.
    pub fn hidden(&self) -> Option<String> {
        self.unread.as_ref().filter(|unread| matches!(unread, Unread::Hidden)).map(|unread| unread.error().to_string())
    }
}

impl OpenPlan {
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
                MoveState::Done | MoveState::Obsolete => _ = state.pending.remove(&position),
                MoveState::Diverged if has_started => {}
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
                "`logbus partitions reassign status` shows its progress, and `… cancel` stops it",
            ),
            None => OpsError::blocked(
                message(format!("which {} started, and no process runs now", job.started_by)),
                "`logbus partitions reassign resume` finishes it, and `… cancel` gives it up",
            ),
        }
    }
}
