//! Finds the running brokers that have offline log directories.

use std::collections::BTreeSet;

use crate::cluster::{Causes, Storage, effects_naming, outage, unclean};
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Cleared, Input, Outcome};
use crate::{Evidence, Finding, Kind, Next, Severity, Snapshot, Subject};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::health::Unit;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let nodes = &input.snapshot.nodes;
    let causes = Causes::of(input.snapshot);
    let failed = Vec::from_iter(nodes.storage.iter().filter(|each| each.offline_dirs > 0));

    let reading = if nodes.storage.is_empty() {
        Reading::absent(0.0, Unit::Count, "no broker reports its log directories")
    } else {
        let brokers = abbreviated_list(failed.iter().map(|each| format!("broker {}", each.broker)));
        Reading::count(failed.iter().map(|each| each.offline_dirs).sum(), 0, brokers)
    };

    let brokers = nodes.serving.iter().copied().chain(nodes.down.iter().map(|down| down.cause.broker));
    let mut unreported = BTreeSet::from_iter(brokers.map(Subject::Broker));
    for each in &nodes.storage {
        unreported.remove(&Subject::Broker(each.broker));
    }

    let findings = failed.iter().map(|storage| finding(storage, input.snapshot, &causes));
    Outcome::of(findings).with_reading(reading).with_cleared(Cleared::AllBut(unreported))
}

fn finding(storage: &Storage, snapshot: &Snapshot, causes: &Causes<'_>) -> Finding {
    let Storage { broker, offline_dirs, .. } = *storage;
    let partitions = &snapshot.nodes.partitions;
    let impact = causes.of_failure(broker);

    let cause = format!("broker {broker} has {} offline", plural(offline_dirs, "log directory"));
    let offline = outage::describe_offline(&outage::offline_partitions(broker, partitions));
    let mut effects = effects_naming(impact, "unavailable", &offline);
    let mut next = Next::from(format!("repair the disk or free space on it, and restart broker {broker}; "))
        .then(SuggestedCommand::new("brokers log-dirs").arg(broker))
        .then(" names the directory");

    let waiting = partitions.iter().filter(|each| each.is_offline && each.out.contains(&broker));
    if let Some(election) = unclean::election(snapshot, waiting.map(|each| &each.at)) {
        effects.push(unclean::LOSS.to_owned());
        next = next.then("; if it cannot be restored, run ").then(election);
    }

    Finding {
        effects,
        evidence: Evidence::LogDirs { offline_dirs, impact },
        ..Finding::new(Kind::LogDirOffline, Subject::Broker(broker), Severity::Fail, cause, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FindingId;
    use crate::cluster::fixtures::{lines, partition, snapshot, storage};
    use crate::snapshot::NodeFacts;

    #[test]
    fn a_failed_log_directory_explains_its_partitions() {
        let partitions = vec![partition(&[2], false, true), partition(&[1, 2], true, true)];
        assert_eq!(
            lines(&snapshot(NodeFacts { storage: vec![storage(2, 1, 85.0)], partitions, ..NodeFacts::default() })),
            ["log-dir-offline:2 broker 2 has 1 log directory offline: 2 replicas unavailable, 1 partition offline \
              (t-0), 1 partition under min ISR"]
        );
    }

    #[test]
    fn a_broker_is_cleared_once_it_has_reported_its_directories_or_is_removed() {
        let nodes = NodeFacts { serving: vec![1, 2], storage: vec![storage(1, 0, 5.0)], ..NodeFacts::default() };
        let all = snapshot(nodes).evaluate();
        let is_cleared = |id| all.clears(&FindingId { kind: Kind::LogDirOffline, subject: Subject::Broker(id) });
        assert_eq!([1, 2, 3].map(is_cleared), [true, false, true]);
    }
}
