//! Partitions that one failure takes offline sooner than their topic suggests.

use std::collections::BTreeSet;

use crate::reading::{Outcome, Reading, abbreviated_list};
use crate::{CheckId, Kind, Severity};
use logbus_client::{At, Metadata};
use logbus_model::SuggestedCommand;

/// Returns only what is a problem. A topic that is being reassigned is left out.
pub(super) fn evaluate(metadata: &Metadata, moving: &[At]) -> Vec<Outcome> {
    let rack = |id: &i32| metadata.brokers.get(id).and_then(|broker| broker.rack.as_ref());
    let has_racks = BTreeSet::from_iter(metadata.brokers.keys().filter_map(rack)).len() > 1;
    let moving = BTreeSet::from_iter(moving.iter().map(|(topic, _)| topic));

    let mut in_one_rack = Vec::new();
    let mut with_fewer = Vec::new();
    let mut raise = None;
    for topic in metadata.topics.values().filter(|topic| !moving.contains(&topic.name)) {
        let factor = topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0);
        for partition in &topic.partitions {
            let name = || format!("{}-{}", topic.name, partition.index);
            let first = partition.replicas.first().and_then(rack).filter(|_| has_racks && partition.replicas.len() > 1);
            if first.is_some() && partition.replicas.iter().all(|id| rack(id) == first) {
                in_one_rack.push(name());
            }
            if partition.replicas.len() < factor {
                with_fewer.push(name());
                let command =
                    || SuggestedCommand::new("topics alter").arg(&topic.name).option("--replication-factor", factor);
                raise.get_or_insert_with(|| command().flag("--dry-run").to_string());
            }
        }
    }

    let mut outcomes = Vec::new();
    if !in_one_rack.is_empty() {
        let reading = Reading::count(CheckId::SingleRack, in_one_rack.len(), 0, abbreviated_list(&in_one_rack));
        outcomes.push(reading.with_next("logbus brokers rebalance").is(Kind::SingleRack, Severity::Warn));
    }
    if let Some(command) = raise {
        let reading = Reading::count(CheckId::FewerReplicas, with_fewer.len(), 0, abbreviated_list(&with_fewer));
        outcomes.push(reading.with_next(command).is(Kind::FewerReplicas, Severity::Warn));
    }
    outcomes
}
