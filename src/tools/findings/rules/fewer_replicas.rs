//! Finds the partitions that have fewer replicas than others of their topic, unless it is being reassigned.

use std::collections::BTreeSet;

use crate::collect::Collected;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Severity};
use logbus_ops::health::Inspection;

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let Inspection { facts, metadata, .. } = &collected.inspection;
    let moving = BTreeSet::from_iter(facts.moving.iter().flatten().map(|(topic, _)| topic));

    let mut names = Vec::new();
    let mut raise = None;
    for topic in metadata.topics.values().filter(|topic| !moving.contains(&topic.name)) {
        let factor = topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0);
        for partition in topic.partitions.iter().filter(|partition| partition.replicas.len() < factor) {
            names.push(format!("{}-{}", topic.name, partition.index));
            raise.get_or_insert_with(|| Fix::SetReplicationFactor { topic: topic.name.clone(), factor });
        }
    }

    let Some(raise) = raise else { return Outcome::default() };
    let reading = Reading::count(names.len(), 0, abbreviated_list(&names));
    Outcome::above_limit(reading, CheckId::FewerReplicas, Kind::FewerReplicas, Severity::Warn, raise)
}
