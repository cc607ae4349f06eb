//! The rows, totals and findings of the cluster. They take tens of milliseconds on a large cluster, so they are computed
//! once for each change of its state, and a key press reuses them.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use super::replica_map::ReplicaMap;
use logbus_findings::Finding;
use logbus_watch::ClusterSnapshot;
use logbus_watch::rows::{self, BrokerRow, GroupRow, TopicRow, Totals};
use logbus_watch::status::{Status, Surveys};

/// What is derived from one state of the cluster. The rows are neither filtered nor sorted.
#[derive(Debug)]
pub(super) struct Summary {
    pub(super) topics: Vec<TopicRow>,
    pub(super) groups: Vec<GroupRow>,
    pub(super) brokers: Vec<BrokerRow>,
    pub(super) totals: Totals,
    pub(super) status: Status,
    /// Only the overview needs it.
    replica_map: OnceLock<ReplicaMap>,
}

impl Summary {
    fn of(cluster: &ClusterSnapshot) -> Summary {
        let topics = rows::topics(cluster);
        let (status, groups) = Status::with_group_rows(cluster, Surveys::Optional);
        let totals = rows::totals(cluster, &topics, &groups);
        Summary { topics, groups, brokers: rows::brokers(cluster), totals, status, replica_map: OnceLock::new() }
    }
}

/// The state of the cluster with its summary. Any mutable access discards the summary.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterState {
    /// A clone shares it until its first change.
    cluster: Arc<ClusterSnapshot>,
    summary: OnceLock<Arc<Summary>>,
}

impl ClusterState {
    pub(super) fn summary(&self) -> &Summary {
        self.summary.get_or_init(|| Arc::new(Summary::of(&self.cluster)))
    }

    /// Returns all findings, the most urgent first.
    pub(super) fn problems(&self) -> &[Finding] {
        &self.summary().status.findings
    }

    pub(super) fn replica_map(&self) -> &ReplicaMap {
        self.summary().replica_map.get_or_init(|| ReplicaMap::of(&self.cluster))
    }

    /// Returns the state without its summary.
    pub fn into_snapshot(self) -> ClusterSnapshot {
        Arc::unwrap_or_clone(self.cluster)
    }
}

impl From<ClusterSnapshot> for ClusterState {
    fn from(cluster: ClusterSnapshot) -> ClusterState {
        ClusterState { cluster: Arc::new(cluster), summary: OnceLock::new() }
    }
}

impl Deref for ClusterState {
    type Target = ClusterSnapshot;

    fn deref(&self) -> &ClusterSnapshot {
        &self.cluster
    }
}

impl DerefMut for ClusterState {
    fn deref_mut(&mut self) -> &mut ClusterSnapshot {
        self.summary.take();
        Arc::make_mut(&mut self.cluster)
    }
}
