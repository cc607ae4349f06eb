//! Compacted partitions whose tombstones and transaction markers wait for a replica.

use std::collections::{BTreeSet, HashSet};

use super::{Check, CheckId, Facts, Level, Limits, Unit};
use crate::configs;
use logbus_client::{At, Cluster};
use logbus_model::CollectRows;

const CHECK: &str = CheckId::Tombstones.title();
const POLICY: &str = "cleanup.policy";
const MAX_NAMED: usize = 5;

/// Returns a check if an under-replicated partition is compacted, or may be.
pub(super) async fn waiting(cluster: &Cluster, facts: &Facts, limits: &Limits) -> Option<Check> {
    // An offline partition is not written to, so its replicas miss nothing.
    let offline: HashSet<&At> = facts.offline.iter().collect();
    let partitions: Vec<&At> =
        facts.under_replicated.iter().map(|(at, _)| at).filter(|at| !offline.contains(at)).collect();
    let topics: BTreeSet<&str> = partitions.iter().map(|(topic, _)| topic.as_str()).to_set();
    let compacted = compacted(cluster, &Vec::from_iter(topics)).await;
    evaluate(&partitions, compacted.as_ref(), limits.under_replicated)
}

/// Returns those of `topics` that are compacted, or `None` if their configs cannot be read.
async fn compacted(cluster: &Cluster, topics: &[&str]) -> Option<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for (topic, policy) in configs::topic_values(cluster, topics, POLICY).await.ok()? {
        if policy.ok()?.is_some_and(|policy| policy.contains("compact")) {
            found.insert(topic);
        }
    }
    Some(found)
}

fn evaluate(under_replicated: &[&At], compacted: Option<&BTreeSet<String>>, limit: u64) -> Option<Check> {
    let check = |level, value, detail, next| Check {
        check: CHECK,
        level,
        value,
        limit: limit as f64,
        unit: Unit::Count,
        detail,
        next,
    };
    let Some(compacted) = compacted else {
        return Some(check(Level::Unknown, None, format!("{POLICY} cannot be read"), None));
    };
    let found: Vec<&&At> = under_replicated.iter().filter(|(topic, _)| compacted.contains(topic)).collect();
    if found.len() as u64 <= limit {
        return None;
    }
    let names: Vec<String> =
        found.iter().take(MAX_NAMED).map(|(topic, partition)| format!("{topic}-{partition}")).collect();
    let more = if found.len() > MAX_NAMED { format!(" and {} more", found.len() - MAX_NAMED) } else { String::new() };
    let detail = format!(
        "{}{more}: logbus keeps tombstones for the replica up to 7 days beyond delete.retention.ms; Apache Kafka does not",
        names.join(", ")
    );
    Some(check(Level::Warn, Some(found.len() as f64), detail, Some("logbus isr".to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_compacted_partitions_are_listed_and_unreadable_configs_are_unknown() {
        let table = ("table".to_owned(), 2);
        let events = ("events".to_owned(), 0);
        let compacted = BTreeSet::from(["table".to_owned()]);
        let check = evaluate(&[&events, &table], Some(&compacted), 0).unwrap();
        assert_eq!((check.level, check.value), (Level::Warn, Some(1.0)));
        assert!(check.detail.starts_with("table-2: "), "{}", check.detail);
        assert!(evaluate(&[&events], Some(&compacted), 0).is_none());
        assert!(evaluate(&[&table], Some(&compacted), 1).is_none());
        assert_eq!(evaluate(&[&table], None, 0).unwrap().level, Level::Unknown);
    }
}
