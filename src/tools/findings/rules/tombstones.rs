//! Counts the compacted partitions whose tombstones and transaction markers wait for a replica. That is always the
//! effect of another finding.

use std::collections::{BTreeSet, HashSet};

use crate::collect::Collected;
use crate::reading::{Reading, partition_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Kind, Severity, unseen};
use logbus_client::At;
use logbus_model::SuggestedCommand;
use logbus_ops::health::Facts;

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let inspection = &collected.inspection;
    outcome(&inspection.facts, inspection.compacted_topics.as_ref(), input.limits().under_replicated)
}

/// `compacted` is `None` if the configs of the topics cannot be read.
fn outcome(facts: &Facts, compacted: Option<&BTreeSet<String>>, limit: u64) -> Outcome {
    // An offline partition is not written to, so its replicas miss nothing.
    let offline: HashSet<&At> = facts.offline.iter().collect();
    let mut partitions = Vec::from_iter(facts.under_replicated.iter().map(|(at, _)| at));
    partitions.retain(|at| !offline.contains(at) && compacted.is_none_or(|topics| topics.contains(&at.0)));

    if partitions.len() as u64 <= limit {
        return Outcome::default();
    }
    if compacted.is_none() {
        return Outcome::default().lacking([unseen::incomplete(CheckId::Tombstones, "cleanup.policy cannot be read")]);
    }

    let detail = format!(
        "{}: logbus keeps tombstones for the replica up to 7 days beyond delete.retention.ms; Apache Kafka does not",
        partition_list(partitions.iter().copied())
    );
    let reading = Reading::count(partitions.len(), limit, detail);
    let next = SuggestedCommand::new("isr");
    Outcome::above_limit(reading, CheckId::Tombstones, Kind::ReplicasLagging, Severity::Warn, next).explained_if(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_compacted_partitions_are_listed_and_unreadable_configs_are_unknown() {
        let compacted = BTreeSet::from(["table".to_owned()]);
        let of = |topics: &[&str], compacted, limit| {
            let under_replicated = topics.iter().map(|topic| ((topic.to_string(), 2), vec![1])).collect();
            outcome(&Facts { under_replicated, ..Facts::default() }, compacted, limit)
        };

        let found = of(&["events", "table"], Some(&compacted), 0).reading.unwrap();
        assert_eq!(found.value, Some(1.0));
        assert!(found.detail.starts_with("table-2: "), "{}", found.detail);
        assert!(of(&["events"], Some(&compacted), 0).reading.is_none());
        assert!(of(&["table"], Some(&compacted), 1).reading.is_none());
        assert_eq!(of(&["table"], None, 0).unseen.len(), 1);
    }
}
