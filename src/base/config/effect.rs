//! The rule that decides whether a config has no effect in logbus. The node's log, the tools that change configs and
//! `migrate check` all use it. A warning never contains a value, because it may be a secret.

use crate::broker::Warning;
use crate::java_classes::{self, SAFEGUARDS};
use crate::setting::{Scope, Setting};
use crate::table;

/// The only supported `replica.selector.class`.
pub const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Authorizer settings, which Kafka does not list among the broker configs.
const AUTHORIZER_SETTINGS: &[&str] = &["super.users", "allow.everyone.if.no.acl.found"];

/// The settings that hold the prefixes of the tiered storage plugins' own settings.
pub(crate) const PLUGIN_PREFIXES: [&str; 2] =
    ["remote.log.storage.manager.impl.prefix", "remote.log.metadata.manager.impl.prefix"];

/// Settings from before Kafka 4 that many config files still contain.
const REMOVED: &[&str] = &[
    "zookeeper.",
    "inter.broker.protocol.version",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "log.message.downconversion.enable",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "broker.id.generation.enable",
    "reserved.broker.max.id",
    "password.encoder.",
    "auto.include.jmx.reporter",
    "leader.imbalance.per.broker.percentage",
    "delegation.token.master.key",
    "offsets.commit.required.acks",
    "group.coordinator.new.enable",
];

/// The removed settings that changed what Kafka 3.9 accepts, without the prefix `log.` of a broker's setting.
const REMOVED_WITH_CONSEQUENCE: [&str; 3] =
    ["message.timestamp.difference.max.ms", "message.downconversion.enable", "delegation.token.master.key"];

/// The settings that a listener can override, besides those of TLS and SASL.
const PER_LISTENER: [&str; 4] = [
    "max.connections",
    "max.connection.creation.rate",
    "connections.max.reauth.ms",
    "connection.failed.authentication.delay.ms",
];

/// Returns the warning for a line of a node's config file, if it has no effect.
pub fn in_file(name: &str, value: &str) -> Option<Warning> {
    let is_only_dynamic = matches!(name, "leader.replication.throttled.rate" | "follower.replication.throttled.rate");
    of_broker(name, value).or_else(|| {
        is_only_dynamic.then(|| ignored(name, "it applies only as a dynamic config. Set it with `logbus configs set`"))
    })
}

/// Returns the warning for a config that is stored in the cluster's metadata, if it has no effect.
pub fn when_dynamic(scope: Scope, name: &str, value: &str) -> Option<Warning> {
    if scope == Scope::Broker {
        let reason = "a dynamic value is never applied. Set it in the config file, and restart the node";
        return of_broker(name, value).or_else(|| is_startup_only(base_name(name)).then(|| ignored(name, reason)));
    }
    match table::find(scope, name) {
        Some(setting) => of_row(name, setting),
        None if REMOVED.iter().any(|removed| removed.strip_prefix("log.") == Some(name)) => {
            Some(Warning::Removed(name.to_owned()))
        }
        None => Some(Warning::Unknown { name: name.to_owned(), nearest: table::nearest(scope, name) }),
    }
}

/// Returns whether a broker config names a custom Java class that the node would run without. Classes of tiered storage
/// do not count, because they matter only if a topic uses it.
pub fn names_plug_in(name: &str, value: &str) -> bool {
    let is_class = name.ends_with(".class") || name.ends_with(".class.name");
    match of_broker(name, value) {
        Some(Warning::Safeguard { .. }) => true,
        Some(Warning::Ignored { .. }) => is_class && is_class_outside(value, "org.apache.kafka."),
        _ => false,
    }
}

impl Warning {
    /// Returns whether the setting names a Java class without which clients may do more than the operator intends.
    /// A node refuses it, in its file and as a dynamic config.
    pub const fn weakens_security(&self) -> bool {
        matches!(self, Warning::Safeguard { .. })
    }

    /// Returns whether nothing stops working without the setting, as with a thread count. Check [`names_plug_in`] first.
    pub fn is_trivial(&self) -> bool {
        match self {
            Warning::Unknown { .. } | Warning::Awaits { .. } | Warning::Safeguard { .. } => false,
            Warning::Removed(name) => !REMOVED_WITH_CONSEQUENCE.contains(&name.trim_start_matches("log.")),
            Warning::Ignored { name, doc } => {
                // A setting whose loss has a consequence gets its own reason in place of its description.
                let base = base_name(name);
                let mut rows = [Scope::Broker, Scope::Topic, Scope::Group].into_iter().flat_map(table::all);
                !is_tls_or_sasl(base) && rows.any(|row| row.name == base && row.doc == *doc)
            }
        }
    }
}

fn of_broker(name: &str, value: &str) -> Option<Warning> {
    let base = base_name(name);
    let Some(setting) = table::find(Scope::Broker, base) else { return without_row(name, base) };

    let has_class_outside = |package| value.split(',').any(|class| is_class_outside(class, package));
    if SAFEGUARDS.contains(&base) && has_class_outside("org.apache.kafka.common.security.") {
        return Some(Warning::Safeguard { name: name.to_owned(), advice: java_classes::advice(base, value) });
    }
    if matches!(base, "metric.reporters" | "kafka.metrics.reporters") && has_class_outside("org.apache.kafka.") {
        return Some(ignored(name, java_classes::advice(base, value)));
    }
    if name == "replica.selector.class" && !["", RACK_AWARE_SELECTOR].contains(&value.trim()) {
        return Some(ignored(name, "only RackAwareReplicaSelector is supported, so consumers fetch from the leader"));
    }
    let is_per_listener = is_tls_or_sasl(base) || PER_LISTENER.contains(&base);
    of_row(name, setting).or_else(|| {
        (base != name && !is_per_listener).then(|| ignored(name, "it applies to the whole node. Remove the prefix"))
    })
}

fn of_row(name: &str, setting: &Setting) -> Option<Warning> {
    match setting.awaits {
        Some(what) => Some(Warning::Awaits { name: name.to_owned(), what }),
        None => setting.ignored.then(|| ignored(name, setting.doc)),
    }
}

fn without_row(name: &str, base: &str) -> Option<Warning> {
    if AUTHORIZER_SETTINGS.contains(&name) || crate::is_provider_setting(name) || has_default_plugin_prefix(name) {
        None
    } else if REMOVED.iter().any(|removed| base == *removed || (removed.ends_with('.') && base.starts_with(removed))) {
        Some(Warning::Removed(name.to_owned()))
    } else {
        Some(Warning::Unknown { name: name.to_owned(), nearest: table::nearest(Scope::Broker, base) })
    }
}

fn is_startup_only(base: &str) -> bool {
    // A read-only setting gets into the metadata with a mechanism prefix, or from an older release of Kafka. The session
    // lifetime is then applied, because it is read with the other SASL rules.
    let is_read_only = table::find(Scope::Broker, base).is_some_and(Setting::is_read_only);
    (is_read_only && base != "connections.max.reauth.ms")
        || table::STARTUP_ONLY.contains(&base)
        || AUTHORIZER_SETTINGS.contains(&base)
        || has_default_plugin_prefix(base)
}

/// Returns whether a name starts with `rsm.config.` or `rlmm.config.`.
fn has_default_plugin_prefix(name: &str) -> bool {
    let default = |setting| table::find(Scope::Broker, setting)?.default;
    PLUGIN_PREFIXES.into_iter().filter_map(default).any(|prefix| name.starts_with(prefix))
}

fn is_tls_or_sasl(base: &str) -> bool {
    base.starts_with("ssl.") || base.starts_with("sasl.")
}

fn is_class_outside(value: &str, package: &str) -> bool {
    !value.trim().is_empty() && !value.trim().starts_with(package)
}

fn ignored(name: &str, reason: &'static str) -> Warning {
    Warning::Ignored { name: name.to_owned(), doc: reason }
}

/// Strips the listener and the SASL mechanism from the name of a broker setting.
fn base_name(name: &str) -> &str {
    without_mechanism(table::listener_base_name(name).unwrap_or(name))
}

/// Strips the SASL mechanism from the settings that may be given for one mechanism.
fn without_mechanism(name: &str) -> &str {
    let Some((mechanism, setting)) = name.split_once('.') else { return name };
    let is_per_mechanism = match mechanism {
        "oauthbearer" if is_tls_or_sasl(setting) => true,
        "gssapi" | "oauthbearer" | "plain" | "scram-sha-256" | "scram-sha-512" => {
            setting == "connections.max.reauth.ms"
        }
        _ => false,
    };
    if is_per_mechanism { setting } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_custom_class_weakens_security() {
        for name in SAFEGUARDS {
            let default = table::find(Scope::Broker, name).unwrap().default.unwrap_or_default();
            assert!(!in_file(name, default).unwrap().weakens_security() && !names_plug_in(name, default), "{name}");
            for name in [name, &format!("listener.name.external.{name}")] {
                assert!(in_file(name, "a.Mine").unwrap().weakens_security() && names_plug_in(name, "a.Mine"), "{name}");
            }
        }
        let providers = "org.apache.kafka.common.security.Own,a.Mine";
        assert!(in_file("security.providers", providers).unwrap().weakens_security());
        assert!(!in_file("metric.reporters", "a.Mine").unwrap().weakens_security());
        assert!(!names_plug_in("remote.log.storage.manager.class.name", "a.Mine"));
    }

    #[test]
    fn the_effect_depends_on_where_a_config_is_set() {
        let warns = |name| (in_file(name, "1").is_some(), when_dynamic(Scope::Broker, name, "1").is_some());
        assert_eq!(warns("num.recovery.threads.per.data.dir"), (false, false));
        assert_eq!(warns("listener.name.a.max.connections"), (false, false));
        assert_eq!(warns("listener.name.a.max.connections.per.ip"), (true, true));
        assert_eq!(warns("leader.replication.throttled.rate"), (true, false));
        assert_eq!(warns("super.users"), (false, true));
        assert_eq!(warns("listeners"), (false, true));
        assert_eq!(warns("rsm.config.storage.s3.bucket.name"), (false, true));
        assert_eq!(warns("rlmm.config.remote.log.metadata.topic.min.isr"), (false, true));
        assert_eq!(warns("listener.name.a.sasl.login.refresh.window.factor"), (false, true));
        assert_eq!(warns("listener.name.a.oauthbearer.sasl.oauthbearer.expected.issuer"), (false, true));
    }

    #[test]
    fn tuning_is_trivial_but_security_and_lost_features_are_not() {
        let is_trivial = |line: &str| {
            let (name, value) = line.split_once('=').unwrap();
            in_file(name, value).unwrap().is_trivial()
        };
        for line in [
            "num.io.threads=8",
            "listener.name.a.num.network.threads=3",
            "inter.broker.protocol.version=3.9",
            "metric.reporters=org.apache.kafka.common.metrics.JmxReporter",
        ] {
            assert!(is_trivial(line), "{line}");
        }
        for line in [
            "ssl.protocol=TLSv1.2",
            "log.message.timestamp.difference.max.ms=1",
            "metric.reporters=org.apache.kafka.common.metrics.JmxReporter,a.Mine",
            "leader.replication.throttled.rate=1",
            "confluent.tier.enable=true",
        ] {
            assert!(!is_trivial(line), "{line}");
        }
    }

    #[test]
    fn the_effect_depends_on_the_value() {
        assert_eq!(in_file("replica.selector.class", RACK_AWARE_SELECTOR), None);
        assert!(names_plug_in("replica.selector.class", "a.Mine"));
    }
}
