//! The checks of topic configs that mean something else in logbus than in an older release of Kafka.

use std::collections::BTreeMap;

use super::Finding;
use super::check::names;
use crate::configs::{ConfigEntry, Source};
use crate::doctor::Health;
use crate::topics::DescribedTopic;
use logbus_config::{Scope, effect, table};
use logbus_model::plural;

const CHECK: &str = "topic configs";

/// Warns about the overrides that logbus ignores, and about the defaults that it changes.
pub(super) fn check(topics: &[DescribedTopic]) -> Vec<Finding> {
    let mut ignored: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut changed: BTreeMap<(&str, &str, &str), usize> = BTreeMap::new();
    for topic in topics {
        for config in &topic.configs {
            let value = config.value.as_deref().unwrap_or_default();
            let warning = effect::when_dynamic(Scope::Topic, &config.name, value);
            if config.source == Source::Topic && warning.is_some_and(|warning| !warning.is_trivial()) {
                ignored.entry(&config.name).or_default().push(&topic.name);
            } else if let Some((now, later)) = changed_default(config) {
                *changed.entry((&config.name, now, later)).or_default() += 1;
            }
        }
    }
    let ignored = ignored.into_iter().map(|(name, topics)| {
        let hint = match name {
            "message.timestamp.difference.max.ms" => {
                "set message.timestamp.before.max.ms and message.timestamp.after.max.ms instead".to_owned()
            }
            _ => format!("it stays stored; `logbus configs unset --topic TOPIC {name}` removes it"),
        };
        Finding::new(CHECK, Health::Warning, format!("{name} has no effect in logbus: {}", names(topics)))
            .with_hint(hint)
    });
    let changed = changed.into_iter().map(|((name, now, later), count)| {
        let detail = format!("the default of {name} changes from {now} to {later} for {}", plural(count, "topic"));
        let broker_name = table::find(Scope::Topic, name).and_then(|setting| setting.synonym).unwrap_or(name);
        let effect = match name {
            "flush.messages" => "each write will wait for the disk, and survive a power cut; ",
            _ => "",
        };
        let hint = format!("{effect}to keep the old default, set {broker_name}={now}");
        Finding::new(CHECK, Health::Warning, detail).with_hint(hint)
    });
    ignored.chain(changed).collect()
}

/// Returns the cluster's default and that of logbus, if the config has the default and the two differ.
fn changed_default(config: &ConfigEntry) -> Option<(&str, &'static str)> {
    let setting = table::find(Scope::Topic, &config.name).filter(|setting| !setting.ignored)?;
    let now = config.value.as_deref()?;
    let later = setting.default?;
    (config.source == Source::Default && now != later).then_some((now, later))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn details(configs: &[(&str, &str, Source)]) -> Vec<String> {
        let entry = |&(name, value, source): &(&str, &str, Source)| ConfigEntry {
            name: name.into(),
            value: Some(value.into()),
            source,
            sensitive: false,
            read_only: false,
            synonyms: Vec::new(),
        };
        let id = logbus_model::Uuid::ZERO;
        let configs = configs.iter().map(entry).collect();
        let topic = DescribedTopic { name: "t".into(), id, internal: false, partitions: Vec::new(), configs };
        check(&[topic]).into_iter().map(|finding| finding.detail).collect()
    }

    #[test]
    fn reports_removed_overrides_and_changed_defaults_of_kafka_3_9() {
        let after_max = "message.timestamp.after.max.ms";
        let unlimited = "9223372036854775807";
        let configs = [
            ("message.downconversion.enable", "false", Source::Topic),
            ("message.format.version", "3.0-IV1", Source::Default),
            ("retention.ms", "604800000", Source::Default),
            ("segment.bytes", "1000", Source::Topic),
            (after_max, unlimited, Source::Default),
        ];
        let changed = format!("the default of {after_max} changes from {unlimited} to 3600000 for 1 topic");
        assert_eq!(details(&configs), ["message.downconversion.enable has no effect in logbus: t", &changed]);
        assert_eq!(details(&[(after_max, unlimited, Source::StaticBroker)]), [""; 0]);
    }

    #[test]
    fn reports_the_topics_that_logbus_will_begin_to_sync() {
        let unlimited = "9223372036854775807";
        let changed = format!("the default of flush.messages changes from {unlimited} to 1 for 1 topic");

        assert_eq!(details(&[("flush.messages", unlimited, Source::Default)]), [changed]);
        assert_eq!(details(&[("flush.messages", "10000", Source::StaticBroker)]), [""; 0]);
    }
}
