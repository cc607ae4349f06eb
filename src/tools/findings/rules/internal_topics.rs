//! Finds Kafka's own topics that cannot survive the loss of a broker.

use super::topics::{self, Reason, TopicStorage};
use crate::collect::Collected;
use crate::collect::topics::INTERNAL_TOPICS;
use crate::rule::{Input, Outcome};
use crate::{Finding, Fix, Kind};
use logbus_model::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, plural};
use logbus_ops::configs::redundancy::Remedy;

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let metadata = &collected.inspection.metadata;
    let is_moving = |name: &str| collected.inspection.facts.moving.iter().flatten().any(|(topic, _)| topic == name);

    topics::outcome(input, &collected.topics.configs, |configs| {
        let mut findings = Vec::new();
        for name in INTERNAL_TOPICS.into_iter().filter(|name| !is_moving(name)) {
            let Some(topic) = metadata.topics.get(name) else { continue };
            // `fewer-replicas` reports the partitions that have fewer.
            let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0);
            let min_isr = configs.topics.get(name).map_or(1, |config| config.min_isr);
            findings.extend(without_spare(name, replicas, min_isr, metadata.brokers.len()));
        }
        findings
    })
}

fn without_spare(topic: &str, replicas: usize, min_isr: usize, brokers: usize) -> Option<Finding> {
    let remedy = Remedy::of(replicas, min_isr, brokers)?;
    let (reason, cause) = if replicas == 1 {
        (Reason::SingleReplica, format!("{topic} has only 1 replica, in a cluster of {}", plural(brokers, "broker")))
    } else {
        (Reason::NoSpareReplica, format!("{topic} has {replicas} replicas, and min.insync.replicas={min_isr}"))
    };

    let harm = match topic {
        OFFSETS_TOPIC => "consumer groups cannot commit offsets or rebalance",
        TRANSACTIONS_TOPIC => "transactional producers cannot commit",
        SHARE_STATE_TOPIC => "share groups cannot acknowledge records",
        _ => "uploads to remote storage stop",
    };
    let effect = format!("when one broker is down, some {harm}");
    let next = Fix::of_remedy(remedy, topic);
    Some(TopicStorage::new(reason).into_warning(Kind::InternalTopicAtRisk, topic, cause, effect, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_replica_of_the_offsets_is_a_risk_only_beside_other_brokers() {
        assert_eq!(without_spare(OFFSETS_TOPIC, 1, 1, 1), None);

        let finding = without_spare(OFFSETS_TOPIC, 1, 1, 4).unwrap();
        assert_eq!(finding.id.to_string(), "internal-topic-at-risk:__consumer_offsets");
        assert_eq!(finding.next.to_string(), "logbus topics alter __consumer_offsets --replication-factor 3 --dry-run");
    }

    #[test]
    fn three_replicas_are_a_risk_only_if_all_must_acknowledge() {
        assert_eq!(without_spare(TRANSACTIONS_TOPIC, 3, 2, 3), None);

        let finding = without_spare(TRANSACTIONS_TOPIC, 3, 3, 3).unwrap();
        assert_eq!(
            finding.next.to_string(),
            "logbus configs set --topic __transaction_state min.insync.replicas=2 --dry-run"
        );
    }
}
