//! Findings about the controller, brokers, disks and partitions. Each unhealthy partition is counted as an effect of
//! its cause, so that one dead broker is one finding.

mod brokers;
pub(crate) mod demotion;
mod partitions;
pub mod replication;
mod storage;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::brokers::DownBroker;
pub use self::replication::Replication;
pub use self::storage::Storage;
pub(crate) use self::storage::full_disks;
use crate::snapshot::NodeFacts;
use crate::{Finding, Impact, Kind, Severity, Subject};
use logbus_client::At;
use logbus_model::format::grouped;
use logbus_model::{CollectRows as _, plural};
use logbus_ops::health::addresses::BrokenAddress;

/// A partition that is offline, under min ISR or under-replicated.
#[derive(Clone, Debug, Default)]
pub struct UnhealthyPartition {
    /// The topic and the index.
    pub at: At,
    /// Its leader, if it has one and that is known.
    pub leader: Option<i32>,
    /// The number of its in-sync replicas.
    pub in_sync: usize,
    /// The out-of-sync replicas. Without a leader, that is all of them.
    pub out: Vec<i32>,
    /// Whether it has no reachable leader.
    pub is_offline: bool,
    /// Whether it has too few in-sync replicas for `acks=all`.
    pub is_under_min_isr: bool,
}

impl UnhealthyPartition {
    /// Adds this partition, with some of its replicas, to the impact of a cause.
    fn add_to(&self, impact: &mut Impact, replicas: usize) {
        impact.replicas += replicas;
        impact.offline += usize::from(self.is_offline);
        impact.under_min_isr += usize::from(self.is_under_min_isr && !self.is_offline);
    }
}

/// What a survey has found out about the brokers and replicas that looked wrong. The rules also work without it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Investigation {
    /// The advertised addresses that do not lead to their broker.
    pub addresses: Vec<BrokenAddress>,
    /// The progress and the throttles of lagging replicas.
    pub replication: logbus_ops::health::replication::Replication,
    /// The preview of an unclean election, if nothing else can bring some partitions back.
    pub unclean_election: Option<String>,
}

impl Investigation {
    fn address_of(&self, broker: i32) -> Option<&BrokenAddress> {
        self.addresses.iter().find(|broken| broken.broker == broker)
    }

    fn has_wrong_address(&self, broker: i32) -> bool {
        self.address_of(broker).is_some_and(BrokenAddress::is_wrong)
    }
}

/// Returns the finding for a cluster whose last known state is being shown.
pub(crate) fn unreachable(since: &str) -> Finding {
    let cause = format!("cluster unreachable {since}");
    let finding = Finding::new(Kind::ClusterUnreachable, Subject::Cluster, Severity::Fail, cause, "logbus doctor");
    Finding { effects: vec!["showing the last known state".to_owned()], ..finding }
}

/// Returns the finding for a cluster without an active controller.
pub fn no_controller(outage: &crate::snapshot::NoController) -> Finding {
    let mut effects = vec!["the brokers' partition metadata may be stale".to_owned()];
    let mut next = "logbus runbook lost-controller";
    if outage.lacks_zookeeper {
        effects.insert(0, outage.why.clone());
        next = "start a majority of the ZooKeeper servers, or restore the brokers' connection to them";
    }

    let cause = with_since("no active controller", outage.since.as_deref());
    Finding { effects, ..Finding::new(Kind::NoController, Subject::Cluster, Severity::Fail, cause, next) }
}

/// Returns one finding for each cause of unhealthy brokers and partitions. `disk_limit` is in percent.
pub(crate) fn findings(nodes: &NodeFacts, investigation: &Investigation, disk_limit: f64) -> Vec<Finding> {
    let stopped = nodes.down.iter().filter(|broker| !broker.is_live()).map(|broker| broker.cause.broker);
    let with_offline_dirs = nodes.storage.iter().filter(|each| each.offline_dirs > 0).map(|each| each.broker);
    let failed = stopped.chain(with_offline_dirs).to_set();
    let without_space =
        nodes.storage.iter().filter(|each| each.stops_replicas(disk_limit)).map(|each| each.broker).to_set();

    let mut impacts: BTreeMap<i32, Impact> = BTreeMap::new();
    let mut lagging = Vec::new();
    let mut unexplained = Vec::new();
    for partition in &nodes.partitions {
        let explains = |id: &i32| failed.contains(id) || !partition.is_offline && without_space.contains(id);
        let (explained, running): (Vec<i32>, Vec<i32>) = partition.out.iter().copied().partition(explains);
        for id in &explained {
            partition.add_to(impacts.entry(*id).or_default(), 1);
        }

        // A replica without a leader has nothing to fetch, so it is not lagging.
        if !running.is_empty() && !partition.is_offline {
            lagging.push(UnhealthyPartition { out: running, ..partition.clone() });
        } else if explained.is_empty() {
            unexplained.push(partition);
        }
    }

    let mut take = |broker: i32| impacts.remove(&broker).unwrap_or_default();
    let mut found = Vec::new();
    for broker in &nodes.down {
        let id = broker.cause.broker;
        if !broker.is_live() {
            let finding = brokers::down(broker, take(id), &nodes.partitions);
            found.push(demotion::explain_withdrawal(finding, investigation.replication.demotion(id)));
        } else if !investigation.has_wrong_address(id) {
            let is_in_sync = nodes.partitions.iter().all(|partition| !partition.out.contains(&id));
            found.push(brokers::unreachable_but_live(broker, is_in_sync, investigation.address_of(id)));
        }
    }
    for each in &nodes.storage {
        if each.offline_dirs > 0 {
            found.push(each.offline_dirs_finding(take(each.broker)));
        }
        found.extend(each.full_disk_finding(disk_limit, take(each.broker)));
    }

    found.extend(partitions::offline(&unexplained, investigation));
    found.extend(partitions::under_min_isr(&unexplained));
    found.extend(replication::evaluate(&lagging, investigation));
    found
}

fn effects(impact: Impact, replica_state: &str) -> Vec<String> {
    let counts = [
        (impact.replicas, "replica", replica_state),
        (impact.offline, "partition", "offline"),
        (impact.under_min_isr, "partition", "under min ISR"),
        (impact.groups, "group", "stalled"),
    ];
    counts.into_iter().filter(|(n, ..)| *n > 0).map(|(n, noun, state)| format!("{} {state}", count(n, noun))).collect()
}

pub(crate) fn count(n: usize, noun: &str) -> String {
    plural(grouped(n as u64), noun)
}

fn with_since(text: &str, since: Option<&str>) -> String {
    since.map_or_else(|| text.to_owned(), |since| format!("{text} {since}"))
}

#[cfg(test)]
mod tests;
