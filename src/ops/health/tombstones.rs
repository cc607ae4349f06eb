//! Compacted partitions whose tombstones and transaction markers wait for a replica.

use std::collections::BTreeSet;

use super::{Check, Facts, Level, Limits, Unit};
use crate::configs::ResourceType;
use logbus_client::{At, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

const CHECK: &str = "compacted partitions missing a replica";
const POLICY: &str = "cleanup.policy";
const TOPICS_PER_REQUEST: usize = 1_000;
const MAX_NAMED: usize = 5;

/// Returns a check if an under-replicated partition is compacted, or may be.
pub(super) async fn waiting(cluster: &Cluster, facts: &Facts, limits: &Limits) -> Option<Check> {
    // An offline partition is not written to, so its replicas miss nothing.
    let offline: BTreeSet<&At> = facts.offline.iter().collect();
    let partitions: Vec<&At> =
        facts.under_replicated.iter().map(|(at, _)| at).filter(|at| !offline.contains(at)).collect();
    let topics: BTreeSet<&str> = partitions.iter().map(|(topic, _)| topic.as_str()).collect();
    let compacted = compacted(cluster, &Vec::from_iter(topics)).await;
    evaluate(&partitions, compacted.as_ref(), limits.under_replicated)
}

/// Returns those of `topics` that are compacted, or `None` if their configs cannot be read.
async fn compacted(cluster: &Cluster, topics: &[&str]) -> Option<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for page in topics.chunks(TOPICS_PER_REQUEST) {
        let resource = |name: &&str| DescribeConfigsResource {
            resource_type: ResourceType::Topic as i8,
            resource_name: (*name).to_owned(),
            configuration_keys: Some(vec![POLICY.to_owned()]),
        };
        let request = DescribeConfigsRequest { resources: page.iter().map(resource).collect(), ..Default::default() };
        for topic in cluster.request(Target::Any, &request).await.ok()?.results {
            if !matches!(ErrorCode::from_code(topic.error_code), ErrorCode::None | ErrorCode::UnknownTopicOrPartition) {
                return None;
            }
            let policy = topic.configs.iter().find(|config| config.name == POLICY);
            if policy.and_then(|config| config.value.as_deref()).is_some_and(|policy| policy.contains("compact")) {
                found.insert(topic.resource_name);
            }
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
        let (table, events) = (("table".to_owned(), 2), ("events".to_owned(), 0));
        let compacted = BTreeSet::from(["table".to_owned()]);
        let check = evaluate(&[&events, &table], Some(&compacted), 0).unwrap();
        assert_eq!((check.level, check.value), (Level::Warn, Some(1.0)));
        assert!(check.detail.starts_with("table-2: "), "{}", check.detail);
        assert!(evaluate(&[&events], Some(&compacted), 0).is_none());
        assert!(evaluate(&[&table], Some(&compacted), 1).is_none());
        assert_eq!(evaluate(&[&table], None, 0).unwrap().level, Level::Unknown);
    }
}
