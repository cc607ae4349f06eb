//! The finding for a broker that has stopped, whether or not the cluster has fenced it yet.

use std::collections::BTreeSet;

use serde::Serialize;

use super::{Causes, UnhealthyPartition, demotion, effects_naming, with_since};
use crate::reading::{MAX_NAMED, Reading, abbreviated_list};
use crate::snapshot::NodeFacts;
use crate::{Evidence, Finding, Fix, Impact, Kind, Next, Outage, Severity, Since, Snapshot, Subject};
use logbus_model::{SortRows as _, SuggestedCommand, plural};
use logbus_ops::causes::Cause;
use logbus_ops::load::DemotionCause;

/// A broker that is down for longer than this is probably not just restarting.
const MAX_RESTART_MS: i64 = 5 * 60 * 1000;
/// Maximum number of offline partitions in the evidence. The impact counts all.
const MAX_LISTED: usize = 100;

/// A broker that is down.
#[derive(Debug)]
pub struct DownBroker {
    /// The broker, and what depends on it.
    pub cause: Cause,
    /// The way in which it is down.
    pub state: Outage,
    /// When it went down.
    pub since: Option<Since>,
}

impl DownBroker {
    /// Returns whether the cluster counts on it, although it does not respond.
    pub(crate) const fn is_live(&self) -> bool {
        self.cause.liveness.is_some()
    }

    /// Returns whether it is fenced or not registered.
    pub(crate) const fn is_fenced(&self) -> bool {
        matches!(self.state, Outage::Fenced | Outage::NotRegistered)
    }
}

/// A partition that is offline because of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OfflinePartition {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The number of its replicas.
    pub replicas: usize,
}

/// Counts brokers, and describes the first few.
pub(crate) fn reading(brokers: &[&DownBroker]) -> Reading {
    let mut parts = Vec::from_iter(brokers.iter().take(MAX_NAMED).map(|broker| broker.cause.to_string()));
    if brokers.len() > MAX_NAMED {
        parts.push(format!("and {}", plural(brokers.len() - MAX_NAMED, "more broker")));
    }
    Reading::count(brokers.len(), 0, parts.join("; "))
}

pub(crate) fn finding(broker: &DownBroker, snapshot: &Snapshot, causes: &Causes<'_>) -> Finding {
    let Cause { broker: id, replicas, offline, groups, .. } = broker.cause;
    let DownBroker { state, since, .. } = *broker;
    let attributed = causes.of_failure(id);
    let impact = Impact { replicas, offline, groups, ..attributed };

    let severity = match state {
        Outage::Unreachable | Outage::UnreachableFromHere => Severity::Fail,
        // A drained broker may be stopped on purpose.
        _ if replicas == 0 => Severity::Warn,
        _ if attributed.replicas == 0 => Severity::Fail,
        _ => causes.severity(attributed),
    };

    // A broker closes its connections while its disk is stalled, and is fenced if that lasts.
    let demoted = snapshot.investigation().replication.demotion(id);
    let (cause, next) = match demoted.filter(|demoted| demoted.cause != DemotionCause::Unresponsive) {
        Some(demoted) => {
            let consequence = if broker.is_fenced() { "is fenced" } else { "accepts no connections" };
            (format!("{}; it {consequence}", demotion::cause(demoted)), demotion::next(demoted).into())
        }
        None => {
            let word = match state {
                Outage::Unreachable | Outage::UnreachableFromHere => "unreachable",
                Outage::Fenced => "fenced",
                Outage::NotRegistered => "down",
            };
            (with_since(&format!("broker {id} is {word}"), since, snapshot.now_ms), advice(broker, snapshot))
        }
    };

    let partitions = &snapshot.nodes.partitions;
    let mut offline_partitions = offline_partitions(id, partitions);
    let mut effects = effects_naming(impact, "unavailable", &describe_offline(&offline_partitions));
    offline_partitions.truncate(MAX_LISTED);

    let topics_without_spare_replica = topics_without_spare_replica(id, partitions);
    if !topics_without_spare_replica.is_empty() {
        let topics = abbreviated_list(&topics_without_spare_replica);
        effects.push(format!("acks=all fails on {topics}, where min.insync.replicas needs every replica"));
    }

    Finding {
        effects,
        since,
        evidence: Evidence::Broker { state, impact, offline_partitions, topics_without_spare_replica },
        ..Finding::new(Kind::BrokerDown, Subject::Broker(id), severity, cause, next)
    }
}

/// A rolling restart also stops brokers, so only a long outage gets the advice to restart one.
fn advice(broker: &DownBroker, snapshot: &Snapshot) -> Next {
    let id = broker.cause.broker;
    let is_long = broker.since.is_some_and(|since| snapshot.now_ms.saturating_sub(since.ms) >= MAX_RESTART_MS);
    let has_just_stopped = !is_long && broker.since.is_some_and(|since| !since.or_earlier);

    let decommission = SuggestedCommand::new("brokers decommission").arg(id);
    if broker.is_fenced() && broker.cause.replicas == 0 {
        let next = Next::from("it has no replicas; if it is gone for good, run ").then(decommission);
        return next.then(format!("; otherwise start broker {id}"));
    }

    let mut next = Next::from(format!("start broker {id}"));
    if is_long {
        next = next.then(", or restart it if it hangs");
    }
    if !broker.is_fenced() {
        next = next.then(if is_long { "; otherwise restore its network" } else { ", or restore its network" });
    }
    if can_drain(id, &snapshot.nodes) {
        next = next.then("; if it stays down, move its replicas with ").then(Fix::DrainBroker { broker: id });
    }
    if broker.is_fenced() && !has_just_stopped {
        next = next.then("; if it is gone for good, run ").then(decommission);
    }
    next
}

/// Returns whether a running broker can take each replica that can be copied. A drain leaves out offline partitions.
fn can_drain(broker: i32, nodes: &NodeFacts) -> bool {
    let has_target = |partition: &UnhealthyPartition| {
        let lagging = partition.out.iter().filter(|id| nodes.serving.contains(id)).count();
        partition.in_sync + lagging < nodes.serving.len()
    };
    let mut movable = nodes.partitions.iter().filter(|each| !each.is_offline && each.out.contains(&broker)).peekable();
    nodes.no_controller.is_none() && movable.peek().is_some() && movable.all(has_target)
}

/// Returns the partitions that wait for a broker. The user's topics come before the internal ones.
pub(crate) fn offline_partitions(broker: i32, partitions: &[UnhealthyPartition]) -> Vec<OfflinePartition> {
    let waits = |each: &&UnhealthyPartition| {
        each.is_offline && each.out.contains(&broker) && each.leader.is_none_or(|leader| leader == broker)
    };
    let describe = |each: &UnhealthyPartition| {
        let replicas = each.out.len() + each.leader.map_or(0, |_| each.in_sync);
        OfflinePartition { topic: each.at.0.clone(), partition: each.at.1, replicas }
    };

    let mut offline = Vec::from_iter(partitions.iter().filter(waits).map(describe));
    offline.sort_rows_by_key(|each| each.topic.starts_with("__"));
    offline
}

/// Returns a phrase such as `offline (logs-0 with only one replica; pay-2)`.
pub(crate) fn describe_offline(partitions: &[OfflinePartition]) -> String {
    let names = |is_single: bool| {
        let selected = partitions.iter().filter(|each| (each.replicas == 1) == is_single);
        abbreviated_list(selected.map(|each| format!("{}-{}", each.topic, each.partition)))
    };
    match (&*names(true), &*names(false)) {
        ("", "") => "offline".to_owned(),
        ("", others) => format!("offline ({others})"),
        (single, "") => format!("offline ({single} with only one replica)"),
        (single, others) => format!("offline ({single} with only one replica; {others})"),
    }
}

/// Returns the topics that are under min ISR although only this broker is missing.
fn topics_without_spare_replica(broker: i32, partitions: &[UnhealthyPartition]) -> Vec<String> {
    let refusing = partitions.iter().filter(|each| each.is_under_min_isr && !each.is_offline && each.out == [broker]);
    BTreeSet::from_iter(refusing.map(|each| &each.at.0)).into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Investigation;
    use crate::cluster::fixtures::{investigated, lines, partition, snapshot, stopped};
    use logbus_ops::load::Demotion;

    fn without_broker_3(partitions: Vec<UnhealthyPartition>) -> NodeFacts {
        NodeFacts { down: vec![stopped(3, Outage::Fenced)], partitions, ..NodeFacts::default() }
    }

    #[test]
    fn it_names_the_topics_that_need_every_replica() {
        let effects = |out: &[i32]| lines(&snapshot(without_broker_3(vec![partition(out, false, true)]))).remove(0);
        assert!(effects(&[3]).ends_with("acks=all fails on t, where min.insync.replicas needs every replica"));
        assert!(effects(&[2, 3]).ends_with("1 partition under min ISR"));
    }

    #[test]
    fn it_names_its_offline_partitions_and_those_with_one_replica() {
        let offline =
            |topic: &str, out| UnhealthyPartition { at: (topic.to_owned(), 0), ..partition(out, true, false) };
        let mut nodes = without_broker_3(vec![offline("logs", &[3]), offline("pay", &[2, 3])]);
        nodes.down[0].cause.offline = 2;

        let found = snapshot(nodes).evaluate().findings.remove(0);
        assert_eq!(found.effects[1], "2 partitions offline (logs-0 with only one replica; pay-0)");
        assert_eq!(
            serde_json::json!(found.evidence)["offline_partitions"],
            serde_json::json!([
                {"topic": "logs", "partition": 0, "replicas": 1},
                {"topic": "pay", "partition": 0, "replicas": 2},
            ])
        );
    }

    #[test]
    fn only_a_long_outage_gets_a_restart_and_one_that_may_be_long_a_decommission() {
        let next = |state, down_ms: i64, or_earlier| {
            let down = vec![DownBroker { since: Some(Since { ms: -down_ms, or_earlier }), ..stopped(3, state) }];
            snapshot(NodeFacts { down, ..NodeFacts::default() }).evaluate().findings[0].next.to_string()
        };
        let decommission = "; if it is gone for good, run `logbus brokers decommission 3`";

        assert_eq!(next(Outage::Fenced, 60_000, false), "start broker 3");
        assert_eq!(next(Outage::Unreachable, 60_000, false), "start broker 3, or restore its network");
        assert_eq!(next(Outage::NotRegistered, 0, true), format!("start broker 3{decommission}"));
        assert_eq!(
            next(Outage::Fenced, 600_000, false),
            format!("start broker 3, or restart it if it hangs{decommission}")
        );
        assert!(!next(Outage::Unreachable, 600_000, false).contains("decommission"));
    }

    #[test]
    fn a_drained_broker_is_offered_its_decommission_first() {
        let drained = DownBroker { cause: Cause { broker: 3, ..Cause::default() }, ..stopped(3, Outage::Fenced) };
        let found = snapshot(NodeFacts { down: vec![drained], ..NodeFacts::default() }).evaluate().findings.remove(0);

        let expected =
            "it has no replicas; if it is gone for good, run `logbus brokers decommission 3`; otherwise start broker 3";
        assert_eq!(found.next.to_string(), expected);
    }

    #[test]
    fn a_drain_is_the_fix_if_other_brokers_can_take_the_replicas() {
        let fix = |serving: &[i32], partition| {
            let nodes = NodeFacts { serving: serving.to_vec(), ..without_broker_3(vec![partition]) };
            snapshot(nodes).evaluate().findings[0].next.fix().cloned()
        };
        let of_three_replicas = || UnhealthyPartition { in_sync: 2, ..partition(&[3], false, false) };

        assert_eq!(fix(&[1, 2, 4], of_three_replicas()), Some(Fix::DrainBroker { broker: 3 }));
        assert_eq!(fix(&[1, 2], of_three_replicas()), None);
        assert_eq!(fix(&[1, 2, 4], partition(&[3], true, false)), None, "there is nothing to copy from");
    }

    #[test]
    fn a_broker_that_is_fenced_because_its_disk_hangs_names_that_disk() {
        let mut investigation = Investigation::default();
        investigation.replication.demotions.push(Demotion {
            broker: 3,
            cause: DemotionCause::HungDisk,
            log_dir: Some("/data".to_owned()),
            delay_ms: 5_000,
            peer_delay_ms: 3,
        });

        let found = investigated(without_broker_3(Vec::new()), investigation).evaluate().findings.remove(0);
        assert_eq!(found.cause, "broker 3 is demoted, because writes to /data stopped completing; it is fenced");
        assert!(found.next.to_string().starts_with("check the disk of broker 3"), "{}", found.next);
    }

    #[test]
    fn the_loss_of_a_rack_names_only_a_few_brokers() {
        let fenced =
            |id| DownBroker { cause: Cause { replicas: 9, ..Cause::fenced(id) }, ..stopped(id, Outage::Fenced) };
        let all = Vec::from_iter((0..334).map(fenced));

        let Reading { value, detail, .. } = reading(&Vec::from_iter(&all));
        assert_eq!(value, Some(334.0));
        assert!(detail.ends_with("broker 4 is fenced: 9 replicas unavailable; and 329 more brokers"), "{detail}");
    }
}
