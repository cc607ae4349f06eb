//! The config table, with one file per section, and functions to look up a setting.

mod admin;
mod client_metrics;
mod group;
mod groups;
mod log;
mod metadata;
mod node;
mod quotas;
mod replication;
mod security;
mod startup_only;
mod tiered;
mod topic;
mod transactions;

pub(crate) use self::startup_only::STARTUP_ONLY;
use super::setting::{Scope, Setting};

/// A section of the table: its heading and its settings.
pub(crate) type Theme = (&'static str, &'static [Setting]);

/// Broker settings, by section.
const BROKER: &[Theme] = &[
    ("Node and listeners", node::ROWS),
    ("Partition logs", log::ROWS),
    ("Replication", replication::ROWS),
    ("Offsets and groups", groups::ROWS),
    ("Transactions", transactions::ROWS),
    ("Controllers and metadata", metadata::ROWS),
    ("Security", security::ROWS),
    ("Quotas", quotas::ROWS),
    ("Admin daemon and metrics", admin::ROWS),
    ("Tiered storage", tiered::ROWS),
];
/// Topic settings.
const TOPIC: &[Theme] = &[("Topics", topic::ROWS)];
/// Group settings.
const GROUP: &[Theme] = &[("Groups", group::ROWS)];
/// The settings of a client metrics subscription.
const CLIENT_METRICS: &[Theme] = &[("Client metrics subscriptions", client_metrics::ROWS)];

/// Returns the sections of a scope.
pub(crate) const fn themes(scope: Scope) -> &'static [Theme] {
    match scope {
        Scope::Broker => BROKER,
        Scope::Topic => TOPIC,
        Scope::Group => GROUP,
        Scope::ClientMetrics => CLIENT_METRICS,
    }
}

/// Returns every setting of a scope, in documentation order.
pub fn all(scope: Scope) -> impl Iterator<Item = &'static Setting> {
    themes(scope).iter().flat_map(|(_, rows)| *rows)
}

/// Looks up a setting by name.
pub fn find(scope: Scope, name: &str) -> Option<&'static Setting> {
    all(scope).find(|setting| setting.name == name)
}

/// Returns the known name that is most similar to a misspelled one. A broker's name for a setting leads to that setting.
pub fn nearest(scope: Scope, name: &str) -> Option<&'static str> {
    let is_typed = |synonym: &String| synonym == name || synonym.strip_prefix("log.") == Some(name);
    let of_broker =
        all(scope).find(|setting| setting.synonym.is_some_and(|it| broker_synonyms(it).iter().any(is_typed)));

    of_broker.map(|setting| setting.name).or_else(|| nearest_of(name, all(scope).map(|setting| setting.name)))
}

/// Returns the name in `known` that is most similar to `name`, if at most a third of `name` differs.
pub fn nearest_of<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let distances = known.into_iter().map(|known| (strsim::levenshtein(name, known), known));
    let (distance, nearest) = distances.min_by_key(|(distance, _)| *distance)?;
    (distance <= name.len() / 3).then_some(nearest)
}

/// Returns the names under which a broker looks up a setting, in order of precedence
/// (`DynamicBrokerConfig.brokerConfigSynonyms`).
pub(crate) fn broker_synonyms(name: &str) -> Vec<String> {
    const CHAINS: [&[&str]; 4] = [
        &["log.roll.ms", "log.roll.hours"],
        &["log.roll.jitter.ms", "log.roll.jitter.hours"],
        &["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
        &["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
    ];
    if let Some(chain) = CHAINS.iter().find(|chain| chain.contains(&name)) {
        // The scheduler interval is the fallback for the flush interval, but has no synonyms itself.
        if name != "log.flush.scheduler.interval.ms" {
            return chain.iter().map(|&name| name.to_owned()).collect();
        }
    }
    match listener_base_name(name) {
        Some(base) => vec![name.to_owned(), base.to_owned()],
        None => vec![name.to_owned()],
    }
}

/// Returns the base name of `listener.name.<listener>.[<mechanism>.]<setting>`, if the name has that form.
pub fn listener_base_name(name: &str) -> Option<&str> {
    /// Settings that can also have a SASL mechanism prefix.
    const BY_MECHANISM: [&str; 4] = [
        "sasl.jaas.config",
        "sasl.login.callback.handler.class",
        "sasl.login.class",
        "sasl.server.callback.handler.class",
    ];
    let (_, rest) = name.strip_prefix("listener.name.")?.split_once('.')?;
    Some(BY_MECHANISM.into_iter().find(|base| rest.ends_with(base)).unwrap_or(rest))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::setting::{Importance, Type, Update};
    use crate::value::Value;
    use logbus_model::java_double;

    const SCOPES: [(Scope, &str); 4] = [
        (Scope::Broker, "broker"),
        (Scope::Topic, "topic"),
        (Scope::Group, "group"),
        (Scope::ClientMetrics, "client_metrics"),
    ];

    #[test]
    fn names_are_unique_within_a_scope_and_every_setting_has_a_description() {
        for (scope, label) in SCOPES {
            let mut seen = HashSet::new();
            for setting in all(scope) {
                assert!(seen.insert(setting.name), "{label} {} twice", setting.name);
                assert!(setting.doc.ends_with('.'), "{label} {}: {:?}", setting.name, setting.doc);
            }
        }
    }

    #[test]
    fn every_default_is_valid() {
        for (scope, _) in SCOPES {
            for setting in all(scope) {
                if let Some(text) = setting.default {
                    let value = Value::parse(setting, text).unwrap();
                    let shown = value.to_java();
                    assert!(shown == text, "{}: {text} reads back as {shown}", setting.name);
                }
            }
        }
    }

    #[test]
    fn synonyms_name_settings_of_the_broker() {
        for scope in [Scope::Topic, Scope::Group] {
            for setting in all(scope) {
                if let Some(synonym) = setting.synonym {
                    assert!(find(Scope::Broker, synonym).is_some(), "{} -> {synonym}", setting.name);
                }
            }
        }
    }

    /// `tests/data/golden/kafka-settings.tsv` was extracted from the `ConfigDef`s of Apache Kafka 4.4.0.
    #[test]
    fn types_defaults_ranges_and_update_modes_match_kafka() {
        let golden = include_str!("../../../tests/data/golden/kafka-settings.tsv");
        let mut ours_unseen: HashSet<(&str, &str)> =
            SCOPES.iter().flat_map(|&(scope, label)| all(scope).map(move |s| (label, s.name))).collect();
        for line in golden.lines().skip(1) {
            let fields: Vec<&str> = line.split('\t').collect();
            let [scope, name, kind, default, importance, update, valid, internal] = fields[..] else {
                panic!("{line}")
            };
            let (scope_value, label) = SCOPES.iter().find(|(_, label)| *label == scope).unwrap();
            let setting = find(*scope_value, name).unwrap_or_else(|| panic!("no row for {scope} {name}"));
            assert_eq!(setting.kind.name(), kind, "{name}");
            let ours = if setting.required { "<REQUIRED>" } else { setting.default.unwrap_or("(none)") };
            // Unlike Kafka, logbus syncs every record.
            let is_sync_config = matches!(name, "log.flush.interval.messages" | "flush.messages");
            assert_eq!(ours, if is_sync_config { "1" } else { default }, "{name}");
            let ours = match setting.importance {
                Importance::High => "HIGH",
                Importance::Medium => "MEDIUM",
                Importance::Low => "LOW",
            };
            assert_eq!(ours, importance, "{name}");
            if *scope_value == Scope::Broker {
                let ours = match setting.update {
                    Update::ReadOnly => "read-only",
                    Update::PerBroker => "per-broker",
                    Update::ClusterWide => "cluster-wide",
                };
                assert_eq!(ours, update, "{name}");
            }
            assert_eq!(setting.internal.to_string(), internal, "{name}");
            if valid.starts_with('[') && matches!(setting.kind, Type::Int | Type::Long | Type::Short) {
                assert_eq!(setting.valid.to_string(), valid, "{name}");
            }
            ours_unseen.remove(&(*label, name));
        }
        let mut own: Vec<_> = ours_unseen.into_iter().collect();
        own.sort_unstable();
        assert_eq!(
            own,
            [
                ("broker", "log.cache.bytes"),
                ("broker", "log.retention.disk.usage.percent"),
                ("broker", "logbus.admin.allow.everyone"),
                ("broker", "logbus.admin.allowed.hosts"),
                ("broker", "logbus.admin.connect.url"),
                ("broker", "logbus.admin.history.interval.ms"),
                ("broker", "logbus.admin.key.formats"),
                ("broker", "logbus.admin.listener"),
                ("broker", "logbus.admin.mask.fields"),
                ("broker", "logbus.admin.query.enable"),
                ("broker", "logbus.admin.query.max.disk.bytes"),
                ("broker", "logbus.admin.query.max.memory.bytes"),
                ("broker", "logbus.admin.query.max.running"),
                ("broker", "logbus.admin.query.max.scan.bytes"),
                ("broker", "logbus.admin.query.timeout.ms"),
                ("broker", "logbus.admin.schema.registry.url"),
                ("broker", "logbus.admin.value.formats"),
                ("broker", "logbus.audit.events"),
                ("broker", "logbus.audit.file"),
                ("broker", "logbus.audit.lines.per.minute"),
                ("broker", "logbus.broker.demotion.enable"),
                ("broker", "logbus.log.dir.hang.timeout.ms"),
                ("broker", "logbus.log.set.aside.retention.ms"),
                ("broker", "logbus.log.writeback.enable"),
                ("broker", "logbus.metrics.exporters"),
                ("broker", "logbus.quorum.handover.enable"),
                ("broker", "logbus.remote.storage.access.key.id"),
                ("broker", "logbus.remote.storage.cache.bytes"),
                ("broker", "logbus.remote.storage.endpoint"),
                ("broker", "logbus.remote.storage.region"),
                ("broker", "logbus.remote.storage.request.timeout.ms"),
                ("broker", "logbus.remote.storage.secret.access.key"),
                ("broker", "logbus.remote.storage.url"),
                ("broker", "logbus.schema.registry.enable"),
                ("broker", "logbus.schema.registry.listener"),
                ("broker", "logbus.ssl.ktls.enable"),
                ("broker", "unclean.recovery.timeout.ms")
            ]
        );
    }

    #[test]
    fn suggests_the_nearest_name_for_a_typo() {
        assert_eq!(nearest(Scope::Broker, "log.retenton.hours"), Some("log.retention.hours"));
        assert_eq!(nearest(Scope::Broker, "num.partition"), Some("num.partitions"));
        assert_eq!(nearest(Scope::Topic, "log.retention.minutes"), Some("retention.ms"));
        assert_eq!(nearest(Scope::Topic, "retention.hours"), Some("retention.ms"));
        assert_eq!(nearest(Scope::Topic, "message.max.bytes"), Some("max.message.bytes"));
        assert_eq!(nearest(Scope::Broker, "my.own.plugin.switch"), None);
    }

    #[test]
    fn strips_listener_prefixes() {
        assert_eq!(listener_base_name("listener.name.internal.ssl.keystore.location"), Some("ssl.keystore.location"));
        assert_eq!(listener_base_name("listener.name.ext.scram-sha-256.sasl.jaas.config"), Some("sasl.jaas.config"));
        assert_eq!(listener_base_name("ssl.keystore.location"), None);
        assert_eq!(broker_synonyms("log.retention.hours")[0], "log.retention.ms");
    }

    #[test]
    fn doubles_print_as_java_prints_them() {
        for (number, text) in
            [(0.5, "0.5"), (1.0, "1.0"), (f64::MAX, "1.7976931348623157E308"), (1e7, "1.0E7"), (0.0001, "1.0E-4")]
        {
            assert_eq!(java_double(number), text);
        }
    }
}
