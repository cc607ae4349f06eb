//! Finds the topics that have fewer replicas than `min.insync.replicas`. Its check counts all partitions under min ISR.

use std::collections::BTreeMap;

use crate::cluster::{Causes, count};
use crate::reading::{Reading, abbreviated_list, partition_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Evidence, Finding, Fix, Impact, Kind, Severity, Snapshot, Subject};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::health::Unit;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    if input.snapshot.survey.as_ref().is_some_and(|survey| survey.offers_no_configs) {
        let limit = input.limits().under_min_isr as f64;
        return Outcome::default().with_reading(Reading::absent(
            limit,
            Unit::Count,
            "the topic configs cannot be read",
        ));
    }

    let partitions = &input.snapshot.nodes.partitions;
    let under = Vec::from_iter(partitions.iter().filter(|each| each.is_under_min_isr).map(|each| &each.at));
    let reading = Reading::count(under.len(), input.limits().under_min_isr, partition_list(under));

    if let Some(finding) = with_too_few_replicas(input.snapshot) {
        return Outcome::of([finding]).with_reading(reading);
    }
    let next = SuggestedCommand::new("topics describe").flag("--under-min-isr");
    Outcome::above_limit(reading, CheckId::UnderMinIsr, Kind::UnderMinIsr, Severity::Fail, next).explained_if(true)
}

fn with_too_few_replicas(snapshot: &Snapshot) -> Option<Finding> {
    let mut impact = Impact::default();
    let mut replicas_by_topic: BTreeMap<&str, usize> = BTreeMap::new();
    let complete = snapshot.nodes.partitions.iter().filter(|each| !each.is_offline && !each.is_under_replicated());
    for partition in complete.filter(|each| each.is_under_min_isr) {
        impact.under_min_isr += 1;
        let fewest = replicas_by_topic.entry(&partition.at.0).or_insert(partition.in_sync);
        *fewest = partition.in_sync.min(*fewest);
    }
    let (topic, replicas) = replicas_by_topic.first_key_value()?;

    let topics =
        replicas_by_topic.iter().map(|(topic, replicas)| format!("{topic} ({})", plural(*replicas, "replica")));
    let cause = format!("min.insync.replicas is above the replication factor of {}", abbreviated_list(topics));
    let effects = vec![
        format!("{} under min ISR", count(impact.under_min_isr, "partition")),
        "producers with acks=all fail; with a lower minimum, a record is acknowledged with fewer copies".to_owned(),
    ];
    let lower = Fix::set_topic_config(topic, "min.insync.replicas", replicas.max(&1));
    Some(Finding {
        effects,
        evidence: Evidence::Partitions { impact },
        ..Finding::new(Kind::UnderMinIsr, Subject::Cluster, Causes::of(snapshot).severity(impact), cause, lower)
    })
}

#[cfg(test)]
mod tests {
    use crate::cluster::fixtures::{partition, snapshot};
    use crate::snapshot::NodeFacts;

    #[test]
    fn a_topic_with_too_few_replicas_gets_the_fix_that_lowers_its_minimum() {
        let nodes = NodeFacts { partitions: vec![partition(&[], false, true)], ..NodeFacts::default() };
        let found = snapshot(nodes).evaluate().findings.remove(0);
        assert_eq!(found.next.to_string(), "logbus configs set --topic t min.insync.replicas=1 --dry-run");
    }
}
