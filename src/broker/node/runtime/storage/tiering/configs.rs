//! The configs of a topic as tiered storage applies them.

use super::Tiering;
use super::orders::Ordered;
use crate::runtime::broker::Broker;
use crate::runtime::support::log_limit::limited;
use logbus_config::{TopicConfig, effective_topic_value};
use logbus_model::TopicName;
use logbus_state::metadata::{ConfigResource, MetadataImage, TopicImage};
use logbus_tiering::{Limits, METADATA_TOPIC, Rules};

/// Overrides the configs of a log that would let it lose remote records.
pub(in crate::runtime) fn protect(broker: &Broker, image: &MetadataImage, topic: &str, config: &mut TopicConfig) {
    if topic == METADATA_TOPIC {
        // Replicas delete a local segment once they read that it has a copy, and they read only what is committed.
        config.flush_messages = 1;
    } else if config.cleanup_policy.compact
        && broker.replicas.tiering().is_some()
        && configured_rules(broker, image, topic).is_enabled
    {
        limited!(error, %topic, "the tiered topic inherits `compact` from this broker's log.cleanup.policy, so the broker neither compacts nor expires it. Set cleanup.policy=delete on the topic");
        (config.cleanup_policy.compact, config.cleanup_policy.delete) = (false, false);
    }
}

/// Returns the rules that the topic's configs and this broker's defaults give.
pub(super) fn configured_rules(broker: &Broker, image: &MetadataImage, topic: &str) -> Rules {
    let overrides = image.config(&ConfigResource::topic(topic));
    let overrides: Vec<_> =
        overrides.iter().flat_map(|all| all.iter().map(|(k, v)| (k.as_str(), v.as_str()))).collect();
    let config = broker.in_force.load();
    let value = |name: &str| effective_topic_value(&config, &overrides, name);
    // The controller validated the topic against its own defaults. Those of one broker must not switch tiering off,
    // because the log start offset would pass the remote part.
    let inherits_compaction = !overrides.iter().any(|(name, _)| *name == "cleanup.policy")
        && value("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
    let rules = match inherits_compaction {
        false => Rules::from_configs(value),
        true => Rules {
            local_retention: Limits::default(),
            ..Rules::from_configs(|name| if name == "cleanup.policy" { Some(String::new()) } else { value(name) })
        },
    };
    // Kafka accepts the config for these topics, to no effect.
    let is_internal = topic == METADATA_TOPIC || TopicName::new(topic).is_ok_and(|name| name.is_internal());
    Rules { is_enabled: rules.is_enabled && !is_internal, ..rules }
}

impl Tiering {
    /// Returns a topic's rules. An ordered deletion still applies, even if its config was unset since.
    pub(super) fn rules_of(&self, broker: &Broker, image: &MetadataImage, topic: &TopicImage) -> Rules {
        let rules = configured_rules(broker, image, topic.name.as_str());
        let is_ordered = || self.orders.get(topic.id) == Some(Ordered::TieringDisabled);
        Rules { deletes_on_disable: rules.deletes_on_disable || is_ordered(), ..rules }
    }
}
