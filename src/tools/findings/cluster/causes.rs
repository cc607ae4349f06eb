//! Attributes the unhealthy partitions to the brokers that are down, and to failed or full disks.

use std::collections::{BTreeMap, BTreeSet};

use super::UnhealthyPartition;
use crate::{Impact, Severity, Snapshot};
use logbus_model::CollectRows as _;
use logbus_ops::log_dirs::FULL_PERCENT;

/// The brokers that explain unhealthy partitions.
#[derive(Default)]
pub(crate) struct Causes<'a> {
    partitions: &'a [UnhealthyPartition],
    /// The brokers that have stopped, or have an offline log directory.
    failed: BTreeSet<i32>,
    /// The brokers with so little space that their replicas cannot follow.
    full: BTreeSet<i32>,
    impacts: BTreeMap<i32, Impact>,
    is_above_offline_limit: bool,
    is_above_under_replicated_limit: bool,
    is_above_min_isr_limit: bool,
}

impl<'a> Causes<'a> {
    /// Does nothing while all partitions are healthy, so every rule can call it.
    pub(crate) fn of(snapshot: &'a Snapshot) -> Causes<'a> {
        let nodes = &snapshot.nodes;
        let partitions = &nodes.partitions[..];
        if partitions.is_empty() {
            return Causes::default();
        }

        let limits = &snapshot.thresholds.limits;
        let stopped = nodes.down.iter().filter(|broker| !broker.is_live()).map(|broker| broker.cause.broker);
        let with_offline_dirs = nodes.storage.iter().filter(|each| each.offline_dirs > 0).map(|each| each.broker);
        let is_full = |used: f64| used > limits.disk_percent && used >= f64::from(FULL_PERCENT);
        let full = nodes.storage.iter().filter(|each| each.used_percent.is_some_and(is_full));
        let is_above = |limit: u64, is_counted: fn(&UnhealthyPartition) -> bool| {
            partitions.iter().filter(|each| is_counted(each)).count() as u64 > limit
        };

        let mut causes = Causes {
            partitions,
            failed: stopped.chain(with_offline_dirs).to_set(),
            full: full.map(|each| each.broker).to_set(),
            impacts: BTreeMap::new(),
            is_above_offline_limit: is_above(limits.offline, |each| each.is_offline),
            is_above_under_replicated_limit: is_above(limits.under_replicated, UnhealthyPartition::is_under_replicated),
            is_above_min_isr_limit: is_above(limits.under_min_isr, |each| each.is_under_min_isr),
        };
        for partition in partitions {
            for id in &partition.out {
                if causes.explains(*id, partition) {
                    partition.add_to(causes.impacts.entry(*id).or_default(), 1);
                }
            }
        }
        causes
    }

    fn explains(&self, broker: i32, partition: &UnhealthyPartition) -> bool {
        self.failed.contains(&broker) || !partition.is_offline && self.full.contains(&broker)
    }

    /// Returns the brokers that explain any replica.
    pub(crate) fn brokers(&self) -> impl Iterator<Item = i32> {
        self.impacts.keys().copied()
    }

    /// Returns the impact of a broker that has stopped, or of its offline log directories.
    pub(crate) fn of_failure(&self, broker: i32) -> Impact {
        self.impacts.get(&broker).copied().unwrap_or_default()
    }

    /// Returns the impact of a broker's full disk. An offline log directory takes precedence.
    pub(crate) fn of_full_disk(&self, broker: i32) -> Impact {
        if self.failed.contains(&broker) { Impact::default() } else { self.of_failure(broker) }
    }

    /// Returns the partitions with only those out-of-sync replicas that no broker explains. A replica without a leader
    /// has nothing to fetch, so it is not lagging.
    pub(crate) fn lagging(&self) -> Vec<UnhealthyPartition> {
        let lagging = |partition: &UnhealthyPartition| {
            let out = Vec::from_iter(partition.out.iter().copied().filter(|id| !self.explains(*id, partition)));
            (!out.is_empty()).then(|| UnhealthyPartition { out, ..partition.clone() })
        };
        self.partitions.iter().filter(|each| !each.is_offline).filter_map(lagging).collect()
    }

    /// Returns the offline partitions that no broker explains.
    pub(crate) fn unexplained_offline(&self) -> impl Iterator<Item = &'a UnhealthyPartition> {
        self.partitions.iter().filter(|each| each.is_offline && each.out.iter().all(|id| !self.explains(*id, each)))
    }

    /// Returns the severity of an impact. It only warns if the user's limits tolerate that many partitions.
    pub(crate) const fn severity(&self, impact: Impact) -> Severity {
        let is_above_limit = impact.replicas > 0 && self.is_above_under_replicated_limit
            || impact.offline > 0 && self.is_above_offline_limit
            || impact.under_min_isr > 0 && self.is_above_min_isr_limit;
        if is_above_limit { Severity::Fail } else { Severity::Warn }
    }
}

#[cfg(test)]
mod tests {
    use crate::cluster::fixtures::{self, partition, snapshot, stopped, storage};
    use crate::snapshot::NodeFacts;
    use crate::{CheckId, Outage};
    use logbus_ops::health::Level;

    #[test]
    fn a_disk_with_space_left_does_not_explain_a_lagging_replica() {
        let ids = |percent| {
            let nodes = NodeFacts { storage: vec![storage(2, 0, percent)], ..NodeFacts::default() };
            fixtures::ids(&snapshot(NodeFacts { partitions: vec![partition(&[2], false, false)], ..nodes }))
        };
        assert_eq!(ids(99.0), ["disk-full:2"]);
        assert!(ids(86.0).contains(&"replicas-lagging:2".to_owned()));
    }

    #[test]
    fn a_dead_broker_does_not_hide_other_causes() {
        let partitions =
            vec![partition(&[2, 3], false, false), partition(&[1], true, true), partition(&[], false, true)];
        let nodes = NodeFacts { down: vec![stopped(3, Outage::Fenced)], partitions, ..NodeFacts::default() };

        assert_eq!(
            Vec::from_iter(snapshot(nodes).evaluate().findings.into_iter().map(|found| found.cause)),
            [
                "broker 3 is fenced",
                "1 partition offline although the brokers are up",
                "broker 2 is reachable but lagging behind broker 1",
                "min.insync.replicas is above the replication factor of t (1 replica)",
            ]
        );
    }

    #[test]
    fn the_partitions_of_a_fenced_broker_fail_only_beyond_their_limit() {
        let levels = |limit| {
            let partitions = vec![partition(&[3], false, false); 2];
            let mut all =
                snapshot(NodeFacts { down: vec![stopped(3, Outage::Fenced)], partitions, ..NodeFacts::default() });
            all.thresholds.limits.under_replicated = limit;

            assert_eq!(fixtures::ids(&all), ["broker-down:3"]);
            [CheckId::FencedBrokers, CheckId::UnderReplicated].map(|id| all.evaluate().check(id).unwrap().level)
        };
        assert_eq!(levels(1), [Level::Fail, Level::Fail]);
        assert_eq!(levels(2), [Level::Warn, Level::Ok]);
    }
}
