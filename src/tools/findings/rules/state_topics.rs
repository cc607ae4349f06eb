//! Finds topics that hold an application's state, and whose retention deletes it.

use super::topics::{self, Reason, TopicStorage};
use crate::collect::Collected;
use crate::collect::configs::TopicConfig;
use crate::rule::{Input, Outcome};
use crate::{Finding, Fix, Kind};
use logbus_model::format;

/// The ends of the usual names of Kafka Connect's storage topics.
const CONNECT_SUFFIXES: [&str; 3] = ["configs", "offsets", "status"];

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let groups = Vec::from_iter(input.snapshot.groups.verdicts.iter().map(|verdict| verdict.group.as_str()));

    topics::outcome(input, &collected.topics.configs, |configs| {
        configs.topics.iter().filter_map(|(topic, config)| expiring_state(topic, config, &groups)).collect()
    })
}

fn expiring_state(topic: &str, config: &TopicConfig, groups: &[&str]) -> Option<Finding> {
    let limit = match (config.retention_ms, config.retention_bytes) {
        (Some(ms), _) => format!("after {}", format::millis(ms)),
        (None, Some(bytes)) => format!("beyond {}", format::size(bytes)),
        (None, None) => return None,
    };

    let state = if topic == "_schemas" {
        "the schemas of the Schema Registry"
    } else if is_connect_storage(topic) {
        "the state of Kafka Connect"
    // The changelog of a window store has both policies.
    } else if !config.is_compacted && is_changelog(topic, groups) {
        "the state of a Kafka Streams application"
    } else {
        return None;
    };

    let cause = format!("{topic} holds {state}, but its cleanup.policy has delete");
    let effect = format!("retention deletes that state {limit}, and the next restart loses it");
    let fix = Fix::set_topic_config(topic, "cleanup.policy", "compact");
    Some(TopicStorage::new(Reason::NotCompacted).into_warning(Kind::StateTopicNotCompacted, topic, cause, effect, fix))
}

fn is_connect_storage(topic: &str) -> bool {
    let words = Vec::from_iter(topic.split(['-', '_', '.']));
    matches!(words[..], [.., "connect", last] | [.., "connect", "cluster", last] if CONNECT_SUFFIXES.contains(&last))
}

/// Streams names it `APPLICATION-STORE-changelog`, and the application's ID is also its group's.
fn is_changelog(topic: &str, groups: &[&str]) -> bool {
    let Some(name) = topic.strip_suffix("-changelog") else { return false };
    groups.iter().any(|group| name.strip_prefix(group).is_some_and(|store| store.starts_with('-')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_reported(topic: &str, configs: &str) -> bool {
        expiring_state(topic, &TopicConfig::with(configs), &["counter"]).is_some()
    }

    #[test]
    fn a_state_topic_is_reported_if_retention_deletes_its_records() {
        for topic in ["_schemas", "connect-offsets", "docker-connect-configs", "counter-totals-changelog"] {
            assert!(is_reported(topic, "retention.ms=604800000"), "{topic}");
            assert!(!is_reported(topic, "retention.ms=604800000 cleanup.policy=compact"), "{topic}");
            assert!(!is_reported(topic, "retention.ms=-1"), "{topic}");
        }
        assert!(is_reported("_schemas", "retention.ms=604800000 cleanup.policy=compact,delete"));
    }

    #[test]
    fn a_window_store_and_topics_with_similar_names_are_not() {
        assert!(!is_reported("counter-hourly-changelog", "retention.ms=86400000 cleanup.policy=compact,delete"));
        for topic in ["orders-changelog", "counter-changelog", "disconnect-status", "connect-events"] {
            assert!(!is_reported(topic, "retention.ms=604800000"), "{topic}");
        }
    }
}
