//! The group configs that partition leaders apply to share groups.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::{Span, SpanRelativeTo, Unit};

use logbus_config::{BrokerConfig, EffectiveGroupConfig};
use logbus_state::metadata::{ConfigKind, MetadataImage, SHARE_FEATURE};
use logbus_state::partition::Isolation;
use logbus_state::share_partition::{DeadLetterConfig, DeliveryRules};

/// The `share.version` that enables dead-letter topics.
const DEAD_LETTER_VERSION: i16 = 2;

/// `share.auto.offset.reset`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum OffsetReset {
    Earliest,
    #[default]
    Latest,
    /// The first record of the last so many milliseconds.
    ByDuration(i64),
    /// A duration that is not valid ISO 8601. The group cannot start until the config is corrected.
    Invalid,
}

impl OffsetReset {
    pub(crate) fn parse(text: &str) -> OffsetReset {
        let millis = |duration: &str| {
            let span: Span = duration.parse().ok()?;
            span.total((Unit::Millisecond, SpanRelativeTo::days_are_24_hours())).ok().filter(|ms| *ms >= 0.0)
        };
        match text {
            "earliest" => OffsetReset::Earliest,
            "latest" => OffsetReset::Latest,
            _ => match text.strip_prefix("by_duration:").and_then(millis) {
                Some(ms) => OffsetReset::ByDuration(ms as i64),
                None => OffsetReset::Invalid,
            },
        }
    }
}

/// The configs of one group.
#[derive(Debug, Default)]
pub(crate) struct DeliveryConfig {
    pub(crate) rules: DeliveryRules,
    pub(super) offset_reset: OffsetReset,
    reads_committed: bool,
    pub(super) dead_letter: Option<DeadLetterConfig>,
}

impl DeliveryConfig {
    fn new(config: &EffectiveGroupConfig<'_>, share_version: i16) -> DeliveryConfig {
        let text = |name| config.text(name).unwrap_or_default();
        let topic = text("errors.deadletterqueue.topic.name");
        let dead_letter = (share_version >= DEAD_LETTER_VERSION && !topic.is_empty()).then(|| DeadLetterConfig {
            topic,
            copies_records: config.boolean("errors.deadletterqueue.copy.record.enable"),
            required_prefix: text("errors.deadletterqueue.topic.name.prefix"),
            creates_topic: config.boolean("errors.deadletterqueue.auto.create.topics.enable"),
        });
        DeliveryConfig {
            rules: DeliveryRules {
                lock_duration_ms: config.int("share.record.lock.duration.ms"),
                delivery_count_limit: i16::try_from(config.int("share.delivery.count.limit")).unwrap_or(i16::MAX),
                max_record_locks: config.int("share.partition.max.record.locks"),
                allows_renewal: config.boolean("share.renew.acknowledge.enable"),
                has_dead_letter_topic: dead_letter.is_some(),
            },
            offset_reset: OffsetReset::parse(&text("share.auto.offset.reset")),
            reads_committed: text("share.isolation.level") == "read_committed",
            dead_letter,
        }
    }

    pub(super) const fn isolation(&self) -> Isolation {
        if self.reads_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
    }
}

/// The configs of all groups.
#[derive(Debug, Default)]
pub(super) struct DeliveryConfigs {
    /// The feature level at which they were read, or 0 if they have not been read.
    pub(super) share_version: i16,
    defaults: Arc<DeliveryConfig>,
    overridden: HashMap<Arc<str>, Arc<DeliveryConfig>>,
}

impl DeliveryConfigs {
    pub(super) fn read(broker: &BrokerConfig, image: &MetadataImage) -> DeliveryConfigs {
        let share_version = image.features().level(SHARE_FEATURE);
        let read = |config: EffectiveGroupConfig<'_>| Arc::new(DeliveryConfig::new(&config, share_version));
        let groups = image.configs().filter(|(resource, _)| resource.kind == ConfigKind::Group);
        let overridden = groups.map(|(group, overrides)| {
            let overrides = overrides.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            (Arc::clone(&group.name), read(EffectiveGroupConfig::new(broker, overrides)))
        });
        let defaults = read(EffectiveGroupConfig::new(broker, []));
        DeliveryConfigs { share_version, defaults, overridden: overridden.collect() }
    }

    pub(super) fn of(&self, group: &str) -> Arc<DeliveryConfig> {
        Arc::clone(self.overridden.get(group).unwrap_or(&self.defaults))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_as_java_does() {
        let parse = |duration| OffsetReset::parse(&format!("by_duration:{duration}"));
        assert_eq!(["P1DT1H", "pt1.5s", "PT0S"].map(parse), [90_000_000, 1_500, 0].map(OffsetReset::ByDuration));
        assert_eq!(["P1M", "-PT1H", "P1"].map(parse), [OffsetReset::Invalid; 3]);
    }

    #[test]
    fn a_dead_letter_topic_needs_share_version_2() {
        let broker = BrokerConfig::standalone();
        let config = EffectiveGroupConfig::new(&broker, [("errors.deadletterqueue.topic.name", "dlq.g")]);
        assert_eq!(DeliveryConfig::new(&config, 1).rules, DeliveryRules::default());
        let enabled = DeliveryConfig::new(&config, 2);
        assert!(enabled.rules.has_dead_letter_topic);
        assert_eq!(enabled.dead_letter.unwrap().required_prefix, "dlq.");
    }
}
