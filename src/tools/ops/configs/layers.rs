//! Works out which value a config has after a change, by Kafka's order of precedence. No I/O.

use std::collections::BTreeMap;

use super::{Change, ConfigEntry, Resource, ResourceType, Source, Synonym};

/// From the highest precedence to the lowest.
const PRECEDENCE: [Source; 8] = [
    Source::Topic,
    Source::Group,
    Source::ClientMetrics,
    Source::DynamicBrokerLogger,
    Source::DynamicBroker,
    Source::DynamicBrokerDefault,
    Source::StaticBroker,
    Source::Default,
];

/// Proposed changes by resource type and name.
#[derive(Default)]
pub(super) struct Edits<'a>(BTreeMap<ResourceType, BTreeMap<&'a str, &'a [(String, Change)]>>);

impl<'a> Edits<'a> {
    pub(crate) fn new(proposed: &'a [(Resource, Vec<(String, Change)>)]) -> Edits<'a> {
        let mut edits = Edits::default();
        for (resource, changes) in proposed {
            edits.0.entry(resource.kind).or_default().insert(&resource.name, changes);
        }
        edits
    }

    fn get(&self, kind: ResourceType, name: &str, key: &str) -> Option<&'a Change> {
        let changes = self.0.get(&kind)?.get(name)?;
        changes.iter().find(|(name, _)| name == key).map(|(_, change)| change)
    }
}

/// Returns the source that values set on this resource have.
pub(super) fn source_of(resource: &Resource) -> Source {
    match resource.kind {
        ResourceType::Topic => Source::Topic,
        ResourceType::Broker if resource.name.is_empty() => Source::DynamicBrokerDefault,
        ResourceType::Broker => Source::DynamicBroker,
        ResourceType::BrokerLogger => Source::DynamicBrokerLogger,
        ResourceType::ClientMetrics => Source::ClientMetrics,
        ResourceType::Group => Source::Group,
    }
}

/// The values that one config has at each level.
#[derive(Default)]
pub(super) struct Layers(Vec<(Source, String)>);

impl Layers {
    /// Collects the levels of `key`. Synonyms in other units, such as `log.retention.hours`, are left out.
    pub(crate) fn from_entries(entries: &[ConfigEntry], key: &str) -> Layers {
        let Some(entry) = entries.iter().find(|entry| entry.name == key) else { return Layers::default() };
        let has_same_unit = |s: &&Synonym| s.name.rsplit('.').next() == key.rsplit('.').next();
        let synonyms = entry.synonyms.iter().filter(has_same_unit).map(|s| (s.source, &s.value));
        // With an unset `log.retention.ms`, a broker lists the synonyms in hours, or none at all.
        let levels = std::iter::once((entry.source, &entry.value)).chain(synonyms);
        Layers(levels.filter_map(|(source, value)| Some((source, value.clone()?))).collect())
    }

    fn at(&self, source: Source) -> Option<&str> {
        self.0.iter().find(|(level, _)| *level == source).map(|(_, value)| value.as_str())
    }

    /// Returns the value in effect and its source.
    pub(crate) fn effective(&self) -> Option<(Source, &str)> {
        PRECEDENCE.into_iter().find_map(|source| Some((source, self.at(source)?)))
    }

    /// Applies a change at one level.
    pub(crate) fn with(mut self, source: Source, change: Option<&Change>) -> Layers {
        let Some(change) = change else { return self };
        // Without an override, Kafka appends to the built-in default and not to the inherited value.
        let mut list: Vec<&str> = items(self.at(source).or(self.at(Source::Default)).unwrap_or_default()).collect();
        let value = match change {
            Change::Set(value) => Some(value.clone()),
            Change::Unset => None,
            Change::Append(more) => {
                for item in items(more) {
                    if !list.contains(&item) {
                        list.push(item);
                    }
                }
                Some(list.join(","))
            }
            Change::Subtract(less) => {
                list.retain(|item| !items(less).any(|other| other == *item));
                Some(list.join(","))
            }
        };
        self.0.retain(|(level, _)| *level != source);
        self.0.extend(value.map(|value| (source, value)));
        self
    }
}

/// Splits a list value.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// The topic configs that decide which records are kept, each with its broker default.
pub(super) const RETENTION_KEYS: [(&str, &str); 5] = [
    ("cleanup.policy", "log.cleanup.policy"),
    ("retention.ms", "log.retention.ms"),
    ("retention.bytes", "log.retention.bytes"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
];

/// Topic configs without a broker default. While a topic sets one, brokers do not report its default, which is `false`.
const TOPIC_ONLY_FLAGS: [&str; 3] =
    ["remote.storage.enable", "remote.log.copy.disable", "remote.log.delete.on.disable"];

/// Has the same name for topics and brokers.
pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// The configs that apply to the replicas of one topic on one broker.
pub(super) struct ReplicaConfigs<'a> {
    pub topic: &'a str,
    pub topic_entries: &'a [ConfigEntry],
    /// The broker's id and configs, if they could be read.
    pub broker: Option<(i32, &'a [ConfigEntry])>,
}

impl ReplicaConfigs<'_> {
    /// Returns the value of a topic config after `edits`, or `None` if the cluster does not reveal it.
    pub(crate) fn value(&self, key: &str, edits: &Edits<'_>) -> Option<(Source, String)> {
        let change = edits.get(ResourceType::Topic, self.topic, key);
        if change == Some(&Change::Unset) && TOPIC_ONLY_FLAGS.contains(&key) {
            return Some((Source::Default, "false".to_owned()));
        }
        let broker_key = RETENTION_KEYS.iter().find(|(name, _)| *name == key).map_or(key, |(_, name)| name);
        let layers = Layers::from_entries(self.topic_entries, key)
            .with(Source::Topic, change)
            .with(Source::DynamicBrokerDefault, edits.get(ResourceType::Broker, "", broker_key));
        let from_topic = layers.effective().map(|(source, value)| (source, value.to_owned()));
        if matches!(from_topic, Some((Source::Topic, _))) {
            return from_topic;
        }
        match self.broker {
            Some((id, entries)) => broker_value(entries, Some(id), broker_key, edits).or(from_topic),
            None => from_topic,
        }
    }
}

/// Returns the value of a broker config after `edits`. Without an `id`, returns the cluster-wide default.
pub(super) fn broker_value(
    entries: &[ConfigEntry],
    id: Option<i32>,
    key: &str,
    edits: &Edits<'_>,
) -> Option<(Source, String)> {
    let own = match id {
        Some(id) => edits.get(ResourceType::Broker, &id.to_string(), key),
        None => Some(&Change::Unset),
    };
    let layers = Layers::from_entries(entries, key)
        .with(Source::DynamicBroker, own)
        .with(Source::DynamicBrokerDefault, edits.get(ResourceType::Broker, "", key));
    if let Some((source, value)) = layers.effective() {
        return Some((source, value.to_owned()));
    }
    let in_unit = |key: &str, unit_ms: i64| {
        let layers = Layers::from_entries(entries, key);
        let (source, value) = layers.effective()?;
        Some((source, value.trim().parse::<i64>().ok()?.saturating_mul(unit_ms).max(-1).to_string()))
    };
    match key {
        "log.retention.ms" => {
            in_unit("log.retention.minutes", 60_000).or_else(|| in_unit("log.retention.hours", 3_600_000))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry whose first level is the one in effect.
    fn entry(name: &str, levels: &[(Source, &str, &str)]) -> ConfigEntry {
        let synonym = |(source, name, value): &(Source, &str, &str)| Synonym {
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
            source: *source,
        };
        ConfigEntry {
            name: name.to_owned(),
            value: levels.first().map(|(_, _, value)| (*value).to_owned()),
            source: levels.first().map_or(Source::Default, |(source, ..)| *source),
            sensitive: false,
            read_only: false,
            synonyms: levels.iter().map(synonym).collect(),
        }
    }

    fn value_after(topic: ConfigEntry, broker: &[ConfigEntry], edit: (Resource, &str, Change)) -> Option<String> {
        let proposed = [(edit.0, vec![(edit.1.to_owned(), edit.2)])];
        let key = topic.name.clone();
        let broker = (!broker.is_empty()).then_some((1, broker));
        let replica = ReplicaConfigs { topic: "t", topic_entries: &[topic], broker };
        replica.value(&key, &Edits::new(&proposed)).map(|(_, value)| value)
    }

    #[test]
    fn deleting_an_override_falls_back_to_the_brokers_retention_in_hours() {
        let topic = || entry("retention.ms", &[(Source::Topic, "retention.ms", "-1")]);
        let unset = || (Resource::topic("t"), "retention.ms", Change::Unset);
        let hours = entry("log.retention.hours", &[(Source::StaticBroker, "log.retention.hours", "2")]);
        assert_eq!(value_after(topic(), &[entry("log.retention.ms", &[]), hours], unset()).as_deref(), Some("7200000"));
        assert_eq!(value_after(topic(), &[], unset()), None, "unknown without the broker's configs");
    }

    #[test]
    fn a_broker_default_applies_only_where_nothing_overrides_it() {
        let set = |id| (Resource::broker(id), "log.retention.bytes", Change::Set("5".into()));
        let default = (Source::Default, "log.retention.bytes", "-1");
        let inheriting = || entry("retention.bytes", &[default]);
        let broker = [entry("log.retention.bytes", &[default])];
        assert_eq!(value_after(inheriting(), &broker, set(None)).as_deref(), Some("5"));
        assert_eq!(value_after(inheriting(), &broker, set(Some(1))).as_deref(), Some("5"));
        assert_eq!(value_after(inheriting(), &broker, set(Some(2))).as_deref(), Some("-1"));
        let overriding = entry("retention.bytes", &[(Source::Topic, "retention.bytes", "9"), default]);
        assert_eq!(value_after(overriding, &broker, set(None)).as_deref(), Some("9"));
        let own = [entry("log.retention.bytes", &[(Source::DynamicBroker, "log.retention.bytes", "7"), default])];
        assert_eq!(value_after(inheriting(), &own, set(None)).as_deref(), Some("7"));
    }

    #[test]
    fn appending_without_an_override_starts_from_the_built_in_default() {
        let levels = [
            (Source::StaticBroker, "log.cleanup.policy", "compact"),
            (Source::Default, "log.cleanup.policy", "delete"),
        ];
        let after = |change| {
            value_after(entry("cleanup.policy", &levels), &[], (Resource::topic("t"), "cleanup.policy", change))
        };
        assert_eq!(after(Change::Append("compact".into())).as_deref(), Some("delete,compact"));
        assert_eq!(after(Change::Subtract("delete".into())).as_deref(), Some(""));
    }
}
