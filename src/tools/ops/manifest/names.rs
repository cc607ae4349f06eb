//! Finds misspelled names in a manifest. A broker either treats an unknown config as a plugin's, or rejects it after
//! part of the manifest has been applied.

use std::collections::BTreeMap;

use super::diff::Kind;
use super::spec::{Declared, Scalar};
use logbus_config::{Scope, table};

/// The known quota keys (KIP-546, KIP-599, KIP-612).
const QUOTA_KEYS: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];

/// The topic configs that Kafka 4.0 removed. Whether they are valid depends on the cluster, which validates them.
const FORMER_TOPIC_CONFIGS: [&str; 3] =
    ["message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms"];

/// An unknown config or quota key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// The kind of resource that sets it.
    pub kind: Kind,
    /// The name of that resource, such as `clicks`.
    pub of: String,
    /// The key as written.
    pub name: String,
    /// The most similar known key.
    pub nearest: Option<&'static str>,
}

impl std::fmt::Display for Unknown {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (kind, what) = match self.kind {
            Kind::Quota => ("quota of", "limit"),
            Kind::Group => ("group", "setting"),
            Kind::Broker => ("broker", "setting"),
            _ => ("topic", "setting"),
        };
        write!(f, "{kind} {}: unknown {what} {}", self.of, self.name)?;
        match self.nearest {
            Some(nearest) => write!(f, ": did you mean {nearest}?"),
            None => Ok(()),
        }
    }
}

impl Declared {
    /// Returns the config and quota keys that logbus does not know. The cluster may still accept them.
    pub fn unknown_names(&self) -> Vec<Unknown> {
        let mut found = Vec::new();
        for (topic, declared) in self.topics.iter().flatten() {
            check_configs(Kind::Topic, topic, &declared.configs, &mut found);
        }
        if let Some(configs) = &self.configs {
            check_configs(Kind::Broker, "all", &configs.all_brokers, &mut found);
            configs.brokers.iter().for_each(|(id, own)| check_configs(Kind::Broker, id, own, &mut found));
            configs.groups.iter().for_each(|(group, own)| check_configs(Kind::Group, group, own, &mut found));
        }
        for quota in self.quotas.iter().flatten() {
            let of = || quota.entity.values().map(|name| name.as_deref().unwrap_or("default")).collect::<Vec<_>>();
            let unknown = quota.limits.keys().filter(|name| !QUOTA_KEYS.contains(&name.as_str()));
            found.extend(unknown.map(|name| Unknown {
                kind: Kind::Quota,
                of: of().join(", "),
                name: name.clone(),
                nearest: table::nearest_of(name, QUOTA_KEYS),
            }));
        }
        found
    }
}

fn check_configs(kind: Kind, resource: &str, configs: &BTreeMap<String, Scalar>, found: &mut Vec<Unknown>) {
    let scope = match kind {
        Kind::Broker => Scope::Broker,
        Kind::Group => Scope::Group,
        _ => Scope::Topic,
    };
    for name in configs.keys() {
        let base = table::listener_base_name(name).filter(|_| kind == Kind::Broker).unwrap_or(name);
        let is_former = match kind {
            Kind::Topic => FORMER_TOPIC_CONFIGS.contains(&base),
            Kind::Broker => base.strip_prefix("log.").is_some_and(|name| FORMER_TOPIC_CONFIGS.contains(&name)),
            _ => false,
        };
        if table::find(scope, base).is_none() && !is_former {
            let nearest = table::nearest(scope, base);
            found.push(Unknown { kind, of: resource.to_owned(), name: name.clone(), nearest });
        }
    }
}

/// Suggests the intended field for a parser error such as "unknown field `partition`, expected one of partitions,
/// configs".
pub(super) fn suggest_field(message: &str) -> Option<String> {
    let (_, rest) = message.split_once("unknown field `")?;
    let (written, rest) = rest.split_once('`')?;
    let (_, expected) = rest.lines().next()?.split_once("expected ")?;
    let names = expected.split([' ', ',', '`']).filter(|name| !name.is_empty());
    table::nearest_of(written, names).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(file: &str) -> Vec<String> {
        Declared::parse(file).unwrap().unknown_names().iter().map(Unknown::to_string).collect()
    }

    #[test]
    fn suggests_a_name_for_a_misspelled_config() {
        assert_eq!(
            warnings("topics: {clicks: {configs: {retention.mss: 5, retention.ms: 5}}}"),
            ["topic clicks: unknown setting retention.mss: did you mean retention.ms?"]
        );
        assert_eq!(
            warnings("configs: {all_brokers: {log.retention.msec: 5, listener.name.x.ssl.keystore.type: JKS}}"),
            ["broker all: unknown setting log.retention.msec: did you mean log.retention.ms?"]
        );
        assert_eq!(
            warnings("configs: {groups: {g: {consumer.sesion.timeout.ms: 5}}}"),
            ["group g: unknown setting consumer.sesion.timeout.ms: did you mean consumer.session.timeout.ms?"]
        );
        assert_eq!(
            warnings("quotas: [{entity: {user: ann}, limits: {producer_byte_rat: 5, request_percentage: 1}}]"),
            ["quota of ann: unknown limit producer_byte_rat: did you mean producer_byte_rate?"]
        );
        assert_eq!(
            warnings("topics: {t: {configs: {vendor.tier.enable: true}}}"),
            ["topic t: unknown setting vendor.tier.enable"]
        );
    }

    #[test]
    fn the_configs_of_older_releases_are_not_typos() {
        let file = "topics: {t: {configs: {message.timestamp.difference.max.ms: 5, message.format.version: '2.8'}}}\n\
                    configs: {all_brokers: {log.message.timestamp.difference.max.ms: 5}}";
        assert_eq!(warnings(file), [""; 0]);
    }

    #[test]
    fn suggests_a_name_for_a_misspelled_field() {
        let message = "line 3: unknown field `partition`, expected one of partitions, replication_factor, configs";
        assert_eq!(suggest_field(message).as_deref(), Some("partitions"));
        assert_eq!(suggest_field("unknown field `colour`, expected one of iterations, password_env"), None);
        assert_eq!(suggest_field("expected a number"), None);
    }
}
