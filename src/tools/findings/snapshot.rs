//! The input of the evaluation, which `watch` fills from its polls.

use std::sync::Arc;

use crate::cluster::{DownBroker, Storage, UnhealthyPartition};
use crate::connectors::health::Outage;
use crate::notices::Notices;
use crate::rules::Rewind;
use crate::survey::Survey;
use crate::{Finding, Gap, GroupVerdict, Since, Thresholds};
use logbus_connect::{Connector, ConnectorRef, State};
use logbus_lag::Policy;
use logbus_ops::tiering::Tiers;

/// All that is known about a cluster at one time, and the limits that apply to it.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The time, in milliseconds since the epoch.
    pub now_ms: i64,
    /// The thresholds.
    pub thresholds: Thresholds,
    /// What the collector lacks.
    pub gaps: Vec<Gap>,
    /// The findings of an earlier evaluation. Each lasts until its subject is cleared.
    pub open: Arc<Vec<Finding>>,
    /// The groups to ignore, the services and jobs, and the limits in time.
    pub policy: Policy,
    /// The controller, the brokers and their partitions.
    pub nodes: NodeFacts,
    /// The consumer groups.
    pub groups: GroupFacts,
    /// The storage notices of logbus brokers.
    pub notices: Notices,
    /// The tiered topics.
    pub tiers: TierFacts,
    /// Kafka Connect, if the cluster has it.
    pub connect: Option<ConnectFacts>,
    /// The forecasts of full disks, and of records that expire unread.
    pub forecasts: Vec<Finding>,
    /// The end offsets that went backward. Only a poller can see them.
    pub rewinds: Vec<Rewind>,
    /// The costly facts, unless a poller has no recent ones.
    pub survey: Option<Arc<Survey>>,
}

/// The state of the controller, the brokers and their partitions.
#[derive(Debug, Default)]
pub struct NodeFacts {
    /// Present if no broker responds.
    pub unreachable_since: Option<Since>,
    /// Present if no controller is active.
    pub no_controller: Option<NoController>,
    /// The brokers that are down.
    pub down: Vec<DownBroker>,
    /// The brokers that respond.
    pub serving: Vec<i32>,
    /// The storage of those that have reported it.
    pub storage: Vec<Storage>,
    /// The partitions that are offline, under min ISR or under-replicated.
    pub partitions: Vec<UnhealthyPartition>,
}

/// The lack of an active controller.
#[derive(Debug)]
pub struct NoController {
    /// The reason.
    pub why: String,
    /// Whether it is ZooKeeper that the controller is missing.
    pub lacks_zookeeper: bool,
    /// Its start, if that is known.
    pub since: Option<Since>,
}

/// The state of the consumer groups.
#[derive(Debug, Default)]
pub struct GroupFacts {
    /// The verdicts.
    pub verdicts: Vec<GroupVerdict>,
    /// Whether they cover all groups.
    pub is_complete: bool,
    /// The first error that has left them incomplete.
    pub error: Option<String>,
    /// The reason why the groups were not checked. The verdicts then only select the lags that limits apply to.
    pub unchecked: Option<Unchecked>,
    /// The declared services that have no partitions.
    pub absent_services: Vec<Finding>,
    /// Whether ACLs hide groups that a poller used to see.
    pub has_lost_groups: bool,
    /// The partitions of the groups that have a finding, or had one.
    pub followed: crate::followed::Followed,
}

/// The reason why the groups were not checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unchecked {
    /// The user has excluded them, with their lags.
    Excluded,
    /// The caller needs no verdicts, or allows no time for them.
    NotRequested(&'static str),
    /// An error prevented it.
    Failed(String),
}

/// The state of the tiered topics.
#[derive(Debug, Default)]
pub struct TierFacts {
    /// Whether the cluster has tiered topics, or is set up for them.
    pub is_in_use: bool,
    /// The last known state.
    pub last: Option<Arc<Tiers>>,
    /// The reason why the current state is unknown.
    pub unknown: Option<String>,
}

/// The state of Kafka Connect.
#[derive(Debug, Default)]
pub struct ConnectFacts {
    /// The last known connectors that have a problem, each with its Connect cluster if there are several.
    unhealthy: Vec<(Option<String>, Connector)>,
    /// The IDs of the connectors that are restarting, or have a task that is.
    pub(crate) restarting: Vec<String>,
    /// The Connect clusters that have not responded recently.
    pub(crate) outages: Vec<Outage>,
}

impl ConnectFacts {
    /// Keeps the connectors that have a problem.
    pub fn new<'a>(connectors: impl IntoIterator<Item = ConnectorRef<'a>>, outages: Vec<Outage>) -> ConnectFacts {
        let connectors = Vec::from_iter(connectors);
        let is_restarting = |each: &&ConnectorRef<'_>| {
            each.state == State::Restarting || each.tasks_in(State::Restarting).next().is_some()
        };
        let restarting = connectors.iter().filter(is_restarting).map(|each| each.id()).collect();

        let unhealthy = connectors.into_iter().filter(|each| crate::connectors::health::problem(*each).is_some());
        let unhealthy = unhealthy.map(|each| (each.connect_cluster.map(str::to_owned), each.connector.clone()));
        ConnectFacts { unhealthy: unhealthy.collect(), restarting, outages }
    }

    pub(crate) fn unhealthy(&self) -> impl Iterator<Item = ConnectorRef<'_>> {
        self.unhealthy.iter().map(|(cluster, connector)| connector.in_cluster(cluster.as_deref()))
    }

    pub(crate) fn is_current(&self, connector: ConnectorRef<'_>) -> bool {
        self.outages.iter().all(|outage| outage.connect_cluster.as_deref() != connector.connect_cluster)
    }
}
