//! The manifest schema. The same types hold a cluster's current state for comparison.

use std::collections::{BTreeMap, HashSet};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::acls::{self, DeclaredAcls};
#[cfg(test)]
use super::yaml;
use crate::{OpsError, Result};
use logbus_model::{CollectRows as _, ScramMechanism};

/// A manifest. A section that is absent is not compared.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declared {
    /// The ID of the target cluster. The manifest is not applied to any other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Prefixes of the names that this manifest owns, and its principals. If there are any, it changes nothing else.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub owns: Vec<String>,
    /// Topics by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<BTreeMap<String, DeclaredTopic>>,
    /// Broker and group configs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configs: Option<DeclaredConfigs>,
    /// Client quotas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Vec<DeclaredQuota>>,
    /// Users with SCRAM credentials, by name and mechanism.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<BTreeMap<String, BTreeMap<String, DeclaredUser>>>,
    /// ACL rules by principal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acls: Option<DeclaredAcls>,
}

/// A topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredTopic {
    /// Number of partitions. If omitted, a new topic gets the cluster's default.
    #[serde(default, deserialize_with = "whole_number", skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i32>,
    /// The replication factor. If omitted, a new topic gets the cluster's default.
    #[serde(default, deserialize_with = "whole_number", skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<i16>,
    /// Config overrides.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, Scalar>,
}

/// Broker and group configs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredConfigs {
    /// Cluster-wide broker defaults.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub all_brokers: BTreeMap<String, Scalar>,
    /// Per-broker configs, by broker ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub brokers: BTreeMap<String, BTreeMap<String, Scalar>>,
    /// Group configs, by group ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, BTreeMap<String, Scalar>>,
}

/// The quotas of one entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredQuota {
    /// `user`, `client-id` or `ip`, each with its name. Null means the default.
    pub entity: BTreeMap<String, Option<String>>,
    /// `producer_byte_rate`, `consumer_byte_rate`, `request_percentage`, …
    #[serde(serialize_with = "plain_numbers", deserialize_with = "limits_with_units")]
    pub limits: BTreeMap<String, f64>,
}

/// Reads a number that may be quoted, as templates write it.
fn whole_number<'de, D: Deserializer<'de>, N: std::str::FromStr>(input: D) -> std::result::Result<Option<N>, D::Error> {
    let Some(Scalar(text)) = Option::deserialize(input)? else { return Ok(None) };
    text.trim().parse().map(Some).map_err(|_| D::Error::custom(format!("expected a whole number, but found `{text}`")))
}

/// Reads limits such as `1MB`, as `quotas set` does.
fn limits_with_units<'de, D: Deserializer<'de>>(input: D) -> std::result::Result<BTreeMap<String, f64>, D::Error> {
    let limit = |(name, Scalar(text)): (String, Scalar)| match crate::quotas::parse_value(&name, &text) {
        Ok(value) => Ok((name, value)),
        Err(why) => Err(D::Error::custom(format!("{name}: {why}"))),
    };
    BTreeMap::<String, Scalar>::deserialize(input)?.into_iter().map(limit).try_to_map()
}

/// Serializes whole numbers without a fraction.
fn plain_numbers<S: serde::Serializer>(limits: &BTreeMap<String, f64>, out: S) -> std::result::Result<S::Ok, S::Error> {
    out.collect_map(limits.iter().map(|(name, &value)| {
        let whole = value.fract() == 0.0 && value.abs() < 9e15;
        (name, if whole { serde_json::Value::from(value as i64) } else { serde_json::Value::from(value) })
    }))
}

/// A quota entity, used as a map key.
pub type Quota = BTreeMap<String, Option<String>>;

/// A SCRAM credential. The password is never in the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeclaredUser {
    /// The SCRAM iteration count, at least 4096. If omitted, an existing credential keeps its own.
    #[serde(default, deserialize_with = "whole_number", skip_serializing_if = "Option::is_none")]
    pub iterations: Option<i32>,
    /// The environment variable that holds the password, for creating the credential.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_env: Option<String>,
}

impl DeclaredUser {
    /// Returns the iteration count of a new credential.
    pub fn iterations(&self) -> i32 {
        self.iterations.unwrap_or(ScramMechanism::MIN_ITERATIONS)
    }
}

/// A config value: any YAML scalar, stored as the string that Kafka expects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scalar(pub String);

impl From<&str> for Scalar {
    fn from(text: &str) -> Scalar {
        Scalar(text.to_owned())
    }
}

impl Serialize for Scalar {
    fn serialize<S: serde::Serializer>(&self, out: S) -> std::result::Result<S::Ok, S::Error> {
        // Write a number as a number only if it reads back as the same text.
        match (self.0.parse::<i64>(), self.0.as_str()) {
            (Ok(n), text) if n.to_string() == text => out.serialize_i64(n),
            (_, "true") => out.serialize_bool(true),
            (_, "false") => out.serialize_bool(false),
            (_, text) => out.serialize_str(text),
        }
    }
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> std::result::Result<Scalar, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Scalar;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a string, a number, true or false (write a list as the string \"a,b\")")
            }
            fn visit_unit<E: serde::de::Error>(self) -> std::result::Result<Scalar, E> {
                Err(E::custom("a value is missing (inside `{}`, quote values that contain a comma)"))
            }
            fn visit_bool<E>(self, v: bool) -> std::result::Result<Scalar, E> {
                Ok(Scalar(v.to_string()))
            }
            fn visit_i64<E>(self, v: i64) -> std::result::Result<Scalar, E> {
                Ok(Scalar(v.to_string()))
            }
            fn visit_u64<E>(self, v: u64) -> std::result::Result<Scalar, E> {
                Ok(Scalar(v.to_string()))
            }
            fn visit_f64<E>(self, v: f64) -> std::result::Result<Scalar, E> {
                Ok(Scalar(v.to_string()))
            }
            fn visit_str<E>(self, v: &str) -> std::result::Result<Scalar, E> {
                Ok(Scalar(v.to_owned()))
            }
        }
        input.deserialize_any(Visitor)
    }
}

impl Declared {
    /// Parses and validates a manifest.
    ///
    /// # Errors
    /// [`OpsError::Invalid`] with the position of a syntax error, or the name of an invalid entry.
    #[cfg(test)]
    pub(crate) fn parse(text: &str) -> Result<Declared> {
        let mut declared: Declared = yaml::parse(text).map_err(OpsError::Invalid)?;
        declared.remove_units();
        declared.check()?;
        Ok(declared)
    }

    /// Whether the manifest has no section that could be compared with a cluster.
    pub fn is_empty(&self) -> bool {
        let Declared { cluster: _, owns: _, topics, configs, quotas, users, acls } = self;
        topics.is_none() && configs.is_none() && quotas.is_none() && users.is_none() && acls.is_none()
    }

    /// Converts values such as `7d` to numbers, as `configs set` does.
    pub(super) fn remove_units(&mut self) {
        let of_topics = self.topics.iter_mut().flatten().map(|(_, topic)| &mut topic.configs);
        let others = self.configs.iter_mut().flat_map(|DeclaredConfigs { all_brokers, brokers, groups }| {
            [all_brokers].into_iter().chain(brokers.values_mut()).chain(groups.values_mut())
        });
        for (name, value) in of_topics.chain(others).flatten() {
            value.0 = logbus_text::units::without_unit(name, std::mem::take(&mut value.0));
        }
    }

    pub(super) fn check(&self) -> Result<()> {
        let bad = |text: String| Err(OpsError::Invalid(text));
        if let Some(acls) = &self.acls {
            acls::check(acls).map_err(OpsError::Invalid)?;
        }
        for (name, topic) in self.topics.iter().flatten() {
            if topic.partitions.is_some_and(|n| n < 1) || topic.replication_factor.is_some_and(|n| n < 1) {
                return bad(format!("topic {name}: partitions and replication_factor must be at least 1"));
            }
        }
        for id in self.configs.iter().flat_map(|configs| configs.brokers.keys()) {
            if id.parse::<i32>().is_err() {
                return bad(format!("configs.brokers: `{id}` is not a broker ID"));
            }
        }
        for (user, mechanisms) in self.users.iter().flatten() {
            for name in mechanisms.keys() {
                if ScramMechanism::from_name(name).is_none() {
                    return bad(format!("user {user}: `{name}` is neither SCRAM-SHA-256 nor SCRAM-SHA-512"));
                }
            }
        }
        self.check_quotas()
    }

    pub(super) fn check_quotas(&self) -> Result<()> {
        let bad = |text: String| Err(OpsError::Invalid(text));
        let mut limited = HashSet::new();
        for quota in self.quotas.iter().flatten() {
            if let Some(name) = quota.limits.keys().find(|name| !limited.insert((&quota.entity, *name))) {
                return bad(format!("quotas: {name} is given twice for {:?}", quota.entity));
            }
            let kinds: Vec<&str> = quota.entity.keys().map(String::as_str).collect();
            if !matches!(kinds[..], ["user"] | ["client-id"] | ["client-id", "user"] | ["ip"]) {
                return bad(format!("quotas: invalid entity {kinds:?}: use user, client-id, both of them, or ip"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_kafka_writes_them() {
        let declared = Declared::parse(
            "topics:\n  clicks:\n    partitions: 6\n    configs:\n      retention.ms: 604800000\n      \
             unclean.leader.election.enable: false\n      min.cleanable.dirty.ratio: 0.5\n      \
             cleanup.policy: 'compact,delete'\n      retention.bytes: -1\n",
        )
        .unwrap();
        let topics = declared.topics.unwrap();
        let configs: Vec<&str> = topics["clicks"].configs.values().map(|v| v.0.as_str()).collect();
        assert_eq!(configs, ["compact,delete", "0.5", "-1", "604800000", "false"]);
        assert_eq!((topics["clicks"].partitions, topics["clicks"].replication_factor), (Some(6), None));
    }

    #[test]
    fn numbers_may_be_quoted_or_have_units_and_iterations_may_be_omitted() {
        let text = "topics: {t: {partitions: '6'}}\nquotas: [{entity: {user: a}, limits: {producer_byte_rate: 1MB}}]\n\
                    users: {a: {SCRAM-SHA-256: {password_env: A}}}";
        let declared = Declared::parse(text).unwrap();
        assert_eq!(declared.topics.unwrap()["t"].partitions, Some(6));
        assert_eq!(declared.quotas.unwrap()[0].limits["producer_byte_rate"], 1e6);
        assert_eq!(declared.users.unwrap()["a"]["SCRAM-SHA-256"].iterations(), 4096);

        let error = Declared::parse("topics:\n  t:\n    partitions: six").unwrap_err().to_string();
        assert!(error.contains("whole number, but found `six`") && error.contains("line 3"), "{error}");
    }

    #[test]
    fn errors_name_their_location() {
        let error = |text: &str| Declared::parse(text).unwrap_err().to_string();
        let misspelt = |text: &str, meant: &str| {
            let error = error(text);
            assert!(error.ends_with(&format!(": did you mean {meant}?")), "{error}");
        };
        misspelt("topics:\n  t:\n    partition: 6\n", "partitions");
        misspelt("topic: {t: {}}", "topics");
        misspelt("quotas: [{entity: {user: a}, limit: {x: 1}}]", "limits");
        misspelt("users: {a: {SCRAM-SHA-256: {iteration: 4096}}}", "iterations");
        assert!(error("topics: {t: {partitions: 0}}").starts_with("topic t: "));
        assert!(error("users: {a: {PLAIN: {iterations: 4096}}}").starts_with("user a: `PLAIN`"));
        assert!(error("quotas: [{entity: {group: x}, limits: {}}]").starts_with("quotas: "));
        let twice = "quotas: [{entity: {user: a}, limits: {x: 1}}, {entity: {user: a}, limits: {y: 1, x: 2}}]";
        assert!(error(twice).starts_with("quotas: x is given twice"), "{}", error(twice));
    }
}
