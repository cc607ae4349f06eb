//! The input of the evaluation. A single run fills it from one sample, and a poller from its polls.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::{DownBroker, Storage, UnhealthyPartition};
use crate::connectors::health::Outage;
use crate::group_lag::Reach;
use crate::notices::Notices;
use crate::rewinds::Rewind;
use crate::survey::Survey;
use crate::{Finding, GroupVerdict};
use logbus_client::{At, Liveness};
use logbus_connect::{Connector, ConnectorRef};
use logbus_lag::Policy;
use logbus_model::TimestampMs;
use logbus_ops::causes::Cause;
use logbus_ops::evidence::Missing;
use logbus_ops::health::{self, Facts, Inspection, Limits};
use logbus_ops::tiering::Tiers;

/// All that is known about a cluster at one time, and the limits that apply to it.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The time, in milliseconds since the epoch.
    pub now_ms: i64,
    /// The thresholds.
    pub limits: Limits,
    /// The lags that the limits in records apply to.
    pub lag_reach: Reach,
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
    /// A phrase such as `since 12:22:14Z`, if no broker responds.
    pub unreachable_since: Option<String>,
    /// Present if no controller is active.
    pub no_controller: Option<NoController>,
    /// The brokers that are down.
    pub down: Vec<DownBroker>,
    /// The storage of the others.
    pub storage: Vec<Storage>,
    /// The partitions that are offline, under min ISR or under-replicated.
    pub partitions: Vec<UnhealthyPartition>,
}

impl NodeFacts {
    /// Converts one sample.
    pub(crate) fn of_inspection(inspection: &Inspection) -> NodeFacts {
        let mut nodes = NodeFacts::of(&inspection.facts, &inspection.unregistered);
        for unhealthy in &mut nodes.partitions {
            let (topic, index) = &unhealthy.at;
            let Some(partition) = health::partition(&inspection.metadata, topic, *index) else { continue };
            unhealthy.leader = Some(partition.leader).filter(|leader| *leader >= 0);
            unhealthy.in_sync = partition.isr.iter().filter(|id| !unhealthy.out.contains(id)).count();
        }
        nodes
    }

    /// Converts the facts, which have no leaders. `unregistered` are the brokers that only replica lists name.
    pub(crate) fn of(facts: &Facts, unregistered: &[i32]) -> NodeFacts {
        let no_controller = facts.evidence.missing.iter().find_map(|missing| match missing {
            Missing::Controller { why, lacks_zookeeper } => {
                Some(NoController { why: why.clone(), lacks_zookeeper: *lacks_zookeeper, since: None })
            }
            Missing::Broker { .. } => None,
        });

        let down = |cause: Cause| {
            let state = match cause.broker {
                _ if cause.liveness == Some(Liveness::Running) => crate::Outage::UnreachableFromHere,
                id if facts.evidence.silent().any(|silent| silent == id) => crate::Outage::Unreachable,
                id if unregistered.contains(&id) => crate::Outage::NotRegistered,
                _ => crate::Outage::Fenced,
            };
            let down_ms = cause.since_ms.map(|since| TimestampMs::now().get() - since);
            DownBroker { since: cause.since(), down_ms, cause, state }
        };
        // Facts that a program has filled in may name a broker without its impact.
        let mut causes = facts.causes.clone();
        for broker in facts.evidence.silent().chain(facts.fenced.iter().flatten().copied()) {
            if causes.iter().all(|cause| cause.broker != broker) {
                causes.push(Cause { broker, ..Cause::default() });
            }
        }

        let mut partitions: BTreeMap<&At, UnhealthyPartition> = BTreeMap::new();
        for (at, out) in &facts.under_replicated {
            partitions.entry(at).or_default().out.clone_from(out);
        }
        for at in &facts.offline {
            partitions.entry(at).or_default().is_offline = true;
        }
        for at in facts.under_min_isr.iter().flatten() {
            partitions.entry(at).or_default().is_under_min_isr = true;
        }

        NodeFacts {
            unreachable_since: None,
            no_controller,
            down: causes.into_iter().map(down).collect(),
            storage: Storage::of(facts),
            partitions: partitions
                .into_iter()
                .map(|(at, rest)| UnhealthyPartition { at: at.clone(), ..rest })
                .collect(),
        }
    }
}

/// The lack of an active controller.
#[derive(Debug)]
pub struct NoController {
    /// The reason.
    pub why: String,
    /// Whether it is ZooKeeper that the controller is missing.
    pub lacks_zookeeper: bool,
    /// A phrase such as `since 12:22:14Z`.
    pub since: Option<String>,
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
    /// The groups of the paused and stopped connectors.
    pub(crate) paused_groups: Vec<String>,
    /// The Connect clusters that have not responded recently.
    pub(crate) outages: Vec<Outage>,
}

impl ConnectFacts {
    /// Keeps the connectors that have a problem.
    pub fn new<'a>(connectors: impl IntoIterator<Item = ConnectorRef<'a>>, outages: Vec<Outage>) -> ConnectFacts {
        let connectors = Vec::from_iter(connectors);
        let paused_groups = crate::connectors::paused_groups(connectors.iter().copied());

        let unhealthy = connectors.into_iter().filter(|each| crate::connectors::health::problem(*each).is_some());
        let unhealthy = unhealthy.map(|each| (each.connect_cluster.map(str::to_owned), each.connector.clone()));
        ConnectFacts { unhealthy: unhealthy.collect(), paused_groups, outages }
    }

    pub(crate) fn unhealthy(&self) -> impl Iterator<Item = ConnectorRef<'_>> {
        self.unhealthy.iter().map(|(cluster, connector)| connector.in_cluster(cluster.as_deref()))
    }

    pub(crate) fn is_current(&self, connector: ConnectorRef<'_>) -> bool {
        self.outages.iter().all(|outage| outage.connect_cluster.as_deref() != connector.connect_cluster)
    }
}
