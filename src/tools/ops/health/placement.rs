//! Checks for partitions that one failure takes offline sooner than their topic suggests.

use std::collections::BTreeSet;

use super::{Check, CheckId, Level, Unit};
use logbus_client::{At, Metadata};
use logbus_model::SuggestedCommand;

/// The number of partitions that a check names.
const MAX_NAMED: usize = 3;

/// Returns the checks that find something. A topic that is being reassigned is left out.
pub(super) fn evaluate(metadata: &Metadata, moving: &[At]) -> Vec<Check> {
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
    let check = |id: CheckId, names: Vec<String>, next: Option<String>| {
        let more = names.len().checked_sub(MAX_NAMED).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
        let detail = names[..names.len().min(MAX_NAMED)].join(", ") + &more.unwrap_or_default();
        let value = Some(names.len() as f64);
        (!names.is_empty()).then(|| Check {
            check: id.title(),
            level: Level::Warn,
            value,
            limit: 0.0,
            unit: Unit::Count,
            detail,
            next,
        })
    };
    let spread = check(CheckId::SingleRack, in_one_rack, Some("logbus brokers rebalance".to_owned()));
    spread.into_iter().chain(check(CheckId::FewerReplicas, with_fewer, raise)).collect()
}
