//! Finds the partitions that have all replicas in one rack, although the cluster has several. A topic that is being
//! reassigned is left out.

use std::collections::BTreeSet;

use crate::collect::Collected;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Severity};
use logbus_ops::health::Inspection;

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let Inspection { facts, metadata, .. } = &collected.inspection;
    let rack = |id: &i32| metadata.brokers.get(id).and_then(|broker| broker.rack.as_ref());
    let has_racks = BTreeSet::from_iter(metadata.brokers.keys().filter_map(rack)).len() > 1;
    let moving = BTreeSet::from_iter(facts.moving.iter().flatten().map(|(topic, _)| topic));

    let mut names = Vec::new();
    for topic in metadata.topics.values().filter(|topic| has_racks && !moving.contains(&topic.name)) {
        for partition in topic.partitions.iter().filter(|partition| partition.replicas.len() > 1) {
            let first = partition.replicas.first().and_then(rack);
            if first.is_some() && partition.replicas.iter().all(|id| rack(id) == first) {
                names.push(format!("{}-{}", topic.name, partition.index));
            }
        }
    }

    if names.is_empty() {
        // The metadata has no rack for a broker that is down.
        return if facts.causes.is_empty() { Outcome::default() } else { Outcome::unchecked() };
    }
    let reading = Reading::count(names.len(), 0, abbreviated_list(&names));
    Outcome::above_limit(reading, CheckId::SingleRack, Kind::SingleRack, Severity::Warn, Fix::Rebalance)
}
