//! Compares a topic with its destination, before records move.
//!
//! It compares effective configs. Overrides are not enough, because the brokers' defaults differ between clusters.

use std::collections::BTreeMap;

use super::Expiry;
use logbus_client::{Cluster, Target};
use logbus_model::{CollectRows, ErrorCode, SuggestedCommand, Warning};
use logbus_ops::topics::{DescribedTopic, NewTopic};
use logbus_ops::{OpsError, Refusal, Result};
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};

/// Topic configs by name.
pub type Configs = BTreeMap<String, String>;

/// Kafka's default of `max.message.bytes`.
pub(crate) const DEFAULT_MAX_MESSAGE_BYTES: i64 = 1_048_588;

const POLICY: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";
const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
/// The configs that decide which records a topic accepts and keeps.
const RECORD_CONFIGS: [&str; 7] = [
    POLICY,
    RETENTION_MS,
    RETENTION_BYTES,
    MAX_MESSAGE_BYTES,
    TIMESTAMP_TYPE,
    "delete.retention.ms",
    "min.compaction.lag.ms",
];
/// Length to which a topic name is cut before a suffix is added.
const MAX_PROBE_PREFIX: usize = 200;

/// The configs of a topic that matter to its copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceConfigs {
    /// The configs that are set on the topic itself.
    pub overrides: Configs,
    /// The brokers' values of the other configs that decide which records it accepts and keeps.
    pub inherited: Configs,
}

impl SourceConfigs {
    /// Returns the configs of a described topic.
    pub(crate) fn of(topic: &DescribedTopic) -> SourceConfigs {
        let overrides = topic.portable_overrides();
        let inherited = RECORD_CONFIGS.iter().filter(|name| !overrides.contains_key(**name));
        let inherited =
            inherited.filter_map(|name| Some(((*name).to_owned(), topic.config(name)?.to_owned()))).to_map();
        SourceConfigs { overrides, inherited }
    }

    /// Returns the effective values.
    pub fn effective(&self) -> Configs {
        self.inherited.clone().into_iter().chain(self.overrides.clone()).to_map()
    }

    /// Returns the overrides with which a topic keeps the same records on a cluster with these defaults, and the names
    /// that the cluster does not know. Without defaults, it returns the source's overrides.
    pub(crate) fn for_destination(&self, defaults: &Configs) -> (Configs, Vec<String>) {
        let source = self.effective();
        let mut configs = self.overrides.clone();
        let unknown = configs.extract_if(.., |name, _| !defaults.is_empty() && !defaults.contains_key(name));
        let unknown = unknown.map(|(name, _)| name).collect();
        let needed = self.inherited.iter().filter(|(name, _)| keeps_less(name, &source, defaults));
        configs.extend(needed.map(|(name, value)| (name.clone(), value.clone())));
        (configs, unknown)
    }

    /// Returns the configs to set on a standby that has these effective ones. None of them deletes records: the
    /// cleanup policy stays, and a limit is only ever raised. So that the topic still fits the destination's brokers and
    /// its bucket, the configs that depend on them stay too.
    pub fn for_standby(&self, destination: &Configs) -> Configs {
        let source = self.effective();
        let is_wanted = |(name, value): &(&String, &String)| {
            if RECORD_CONFIGS.contains(&name.as_str()) {
                return *name != POLICY && keeps_less(name, &source, destination);
            }
            let is_local = ["min.insync.", "remote.", "local."].iter().any(|prefix| name.starts_with(prefix));
            !is_local && destination.get(*name).is_some_and(|current| current != *value)
        };
        source.iter().filter(is_wanted).map(|(name, value)| (name.clone(), value.clone())).to_map()
    }
}

/// Returns the configs that an empty topic needs in order to keep the same records as its source.
pub fn to_keep_same_records(source: &Configs, destination: &Configs) -> Configs {
    let needed = RECORD_CONFIGS.into_iter().filter(|name| keeps_less(name, source, destination));
    needed.map(|name| (name.to_owned(), source[name].clone())).to_map()
}

/// Returns whether a config limits the age or size of records, so that raising it deletes nothing.
pub fn is_limit(name: &str) -> bool {
    RECORD_CONFIGS.contains(&name) && ![POLICY, TIMESTAMP_TYPE].contains(&name)
}

/// Returns the destination's retention limits that are higher than those in `source`.
pub fn higher_retention(source: &Configs, destination: &Configs) -> Configs {
    let is_higher = |name: &&str| source.contains_key(*name) && limit(destination, name) > limit(source, name);
    let higher = [RETENTION_MS, RETENTION_BYTES].into_iter().filter(is_higher);
    higher.map(|name| (name.to_owned(), destination[name].clone())).to_map()
}

/// Returns the age at which a topic deletes records, if it does.
pub fn retention_ms(configs: &Configs) -> Option<i64> {
    limit(configs, RETENTION_MS).filter(|ms| *ms < i64::MAX && has_policy(configs, "delete"))
}

/// Returns the size of a partition at which a topic deletes records, if it does.
pub fn retention_bytes(configs: &Configs) -> Option<i64> {
    limit(configs, RETENTION_BYTES).filter(|bytes| *bytes < i64::MAX && has_policy(configs, "delete"))
}

/// Returns all effective configs of a described topic.
pub fn effective(topic: &DescribedTopic) -> Configs {
    topic.configs.iter().filter_map(|config| Some((config.name.clone(), config.value.clone()?))).to_map()
}

/// Returns whether `cleanup.policy` has this word.
pub fn has_policy(configs: &Configs, word: &str) -> bool {
    configs.get(POLICY).is_some_and(|policy| policy.split(',').any(|each| each.trim() == word))
}

/// Returns whether this is a repartition topic of Kafka Streams, which deletes the records that it has processed.
pub fn is_purged(topic: &str, configs: &Configs) -> bool {
    // The last two belong to foreign-key joins.
    const SUFFIXES: [&str; 3] = ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
    SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
        && configs.get("retention.ms").is_some_and(|ms| ms == "-1")
        && !has_policy(configs, "compact")
}

/// Returns whether the broker overwrites the timestamps of records.
pub fn replaces_timestamps(configs: &Configs) -> bool {
    configs.get(TIMESTAMP_TYPE).is_some_and(|kind| kind == "LogAppendTime")
}

/// Returns the time for which a compacted topic keeps its tombstones.
pub(crate) fn tombstone_retention_ms(configs: &Configs) -> Option<i64> {
    limit(configs, "delete.retention.ms").filter(|_| has_policy(configs, "compact"))
}

/// Returns `max.message.bytes`, or Kafka's default.
pub(crate) fn max_message_bytes(configs: &Configs) -> i64 {
    limit(configs, MAX_MESSAGE_BYTES).unwrap_or(DEFAULT_MAX_MESSAGE_BYTES)
}

/// Returns a limit, which is the largest number if there is none.
pub(crate) fn limit(configs: &Configs, name: &str) -> Option<i64> {
    configs.get(name)?.parse().ok().map(|value: i64| if value < 0 { i64::MAX } else { value })
}

/// Returns whether the destination's value of a config refuses, changes or deletes records that the source's keeps.
/// A policy that keeps more also counts, because a changelog must stay compacted.
fn keeps_less(name: &str, source: &Configs, destination: &Configs) -> bool {
    if !source.contains_key(name) || !destination.contains_key(name) {
        return false;
    }
    let is_lower = limit(destination, name) < limit(source, name);
    match name {
        POLICY => ["compact", "delete"].iter().any(|word| has_policy(source, word) != has_policy(destination, word)),
        TIMESTAMP_TYPE => replaces_timestamps(destination) && !replaces_timestamps(source),
        RETENTION_MS | RETENTION_BYTES => is_lower && has_policy(source, "delete"),
        MAX_MESSAGE_BYTES => is_lower,
        _ => is_lower && has_policy(source, "compact"),
    }
}

/// What is known about the records to move.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contents {
    /// The age of the oldest record, in milliseconds.
    pub age_ms: Option<i64>,
    /// The size of the largest partition.
    pub partition_bytes: Option<i64>,
    /// Whether the source still holds them, so that its own retention has spared them only by chance.
    pub is_live: bool,
}

/// A way in which a destination treats records worse than their source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Risk {
    /// What will happen.
    pub fact: String,
    /// The config and the value that avoid it.
    pub remedy: (&'static str, String),
    /// Whether records that exist now will be deleted.
    pub loses_records: bool,
}

impl Risk {
    /// Returns whether the cause is a limit of age or size, and not the cleanup policy.
    pub fn is_about_limit(&self) -> bool {
        is_limit(self.remedy.0)
    }

    /// Returns whether the cause is the age of the records.
    pub fn is_about_age(&self) -> bool {
        self.remedy.0 == RETENTION_MS
    }

    /// Returns the fact, and the command that changes an existing topic.
    pub fn with_command(&self, topic: &str) -> String {
        let (name, value) = &self.remedy;
        let command = SuggestedCommand::new("configs set").option("--topic", topic).arg(format!("{name}={value}"));
        if *name == POLICY {
            let preview = command.flag("--dry-run");
            return format!("{}; another policy can delete records, so preview it with `{preview}`", self.fact);
        }
        format!("{}; `{command}` in that cluster avoids that", self.fact)
    }
}

/// Compares the effective configs of a source with those of the destination `topic`.
pub fn risks(topic: &str, source: &Configs, destination: &Configs, contents: Contents) -> Vec<Risk> {
    let mut risks = Vec::new();
    let value = |configs: &Configs, name: &str| configs.get(name).cloned().unwrap_or_default();
    let differs = |name: &str| {
        format!("topic {topic} has {name}={}, but its source has {}", value(destination, name), value(source, name))
    };

    let limits = [
        (RETENTION_MS, Expiry::new(destination, 0).retention_ms(), contents.age_ms),
        (RETENTION_BYTES, retention_bytes(destination), contents.partition_bytes),
    ];
    for (name, kept, size) in limits.into_iter().filter(|_| has_policy(destination, "delete")) {
        let is_exceeded = kept.zip(size).is_some_and(|(kept, size)| size > kept);
        let source_keeps_more = !has_policy(source, "delete") || keeps_less(name, source, destination);
        if is_exceeded && (source_keeps_more || !contents.is_live) {
            let fact = format!("records of {topic} exceed its {name}, so the cluster will soon delete them");
            risks.push(Risk { fact, remedy: (name, "-1".to_owned()), loses_records: true });
        } else if keeps_less(name, source, destination) {
            let fact = format!("{}, so it deletes records earlier", differs(name));
            risks.push(Risk { fact, remedy: (name, value(source, name)), loses_records: false });
        }
    }

    if keeps_less(POLICY, source, destination) {
        let is_added = |word| has_policy(destination, word) && !has_policy(source, word);
        let effect = match (is_added("compact"), is_added("delete")) {
            (true, _) => "it keeps only the last record of each key",
            (_, true) => "it deletes old keys",
            _ => "it keeps records that the source removes",
        };
        let fact = format!("{}, so {effect}", differs(POLICY));
        risks.push(Risk { fact, remedy: (POLICY, value(source, POLICY)), loses_records: is_added("compact") });
    }

    if keeps_less(MAX_MESSAGE_BYTES, source, destination) {
        let fact = format!("{}, so it may refuse a large record", differs(MAX_MESSAGE_BYTES));
        risks.push(Risk { fact, remedy: (MAX_MESSAGE_BYTES, value(source, MAX_MESSAGE_BYTES)), loses_records: false });
    }
    if replaces_timestamps(destination) {
        let fact = format!("topic {topic} uses LogAppendTime, so the records get new timestamps");
        risks.push(Risk { fact, remedy: (TIMESTAMP_TYPE, "CreateTime".to_owned()), loses_records: false });
    }
    risks
}

/// Returns the warning for a config that [`SourceConfigs::for_destination`] left out.
pub(crate) fn unknown_config(name: &str, topics: &str) -> Warning {
    Warning::unused(format!("{name} of {topics} is left out, because the destination has no such config"))
}

/// What a command advises when the cluster rejects a topic.
pub(crate) struct Hints<'a> {
    pub(crate) replication_factor: &'a str,
    pub(crate) config: &'a str,
}

impl Hints<'_> {
    /// Returns the error for a topic that the cluster does not create.
    pub(crate) fn error(&self, topic: &str, refusal: Refusal) -> OpsError {
        let subject = format!("cannot create topic {topic}");
        let hint = match refusal.code {
            ErrorCode::InvalidReplicationFactor => self.replication_factor,
            ErrorCode::InvalidConfig | ErrorCode::PolicyViolation => self.config,
            _ => return refusal.about(subject),
        };
        OpsError::blocked(format!("{subject}: {}", refusal.text()), hint)
    }
}

/// Validates the creation of `topic` with `configs`. Returns every config that the cluster would report for it, which
/// is none if the principal lacks DescribeConfigs. A config without a value is empty.
pub(crate) async fn validate(
    cluster: &Cluster,
    topic: &NewTopic,
    configs: &Configs,
) -> Result<Result<Configs, Refusal>> {
    let config =
        |(name, value): (&String, &String)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) };
    let creatable = CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        configs: configs.iter().map(config).collect(),
        ..Default::default()
    };
    let timeout_ms = i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX);
    let request = CreateTopicsRequest { topics: vec![creatable], timeout_ms, validate_only: true };
    let Some(result) = cluster.request(Target::Controller, &request).await?.topics.pop() else {
        return Ok(Ok(Configs::new()));
    };
    let reported = result.configs.into_iter().flatten().map(|config| (config.name, config.value.unwrap_or_default()));
    Ok(Refusal::check(result.error_code, result.error_message).map(|()| reported.to_map()))
}

/// Returns the configs that a new topic gets by default, or none if the cluster does not tell.
///
/// # Errors
/// Fails if the cluster does not respond.
pub(crate) async fn defaults(cluster: &Cluster, name: &str, replication_factor: Option<i16>) -> Result<Configs> {
    // The topic itself may exist. A longer name is still covered by ACLs on a prefix.
    for name in [name.to_owned(), format!("{name:.MAX_PROBE_PREFIX$}-logbus-defaults")] {
        let topic = NewTopic { name, partitions: Some(1), replication_factor, ..NewTopic::default() };
        match validate(cluster, &topic, &Configs::new()).await {
            Ok(Ok(configs)) => return Ok(configs),
            Err(error) if error.is_retriable() => return Err(error),
            _ => {}
        }
    }
    Ok(Configs::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULTS: &str = "cleanup.policy=delete retention.ms=100 retention.bytes=-1 max.message.bytes=50 \
                            message.timestamp.type=CreateTime delete.retention.ms=10";

    fn configs(text: &str) -> Configs {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn with_defaults(text: &str) -> Configs {
        configs(&format!("{DEFAULTS} {text}"))
    }

    #[test]
    fn a_new_topic_gets_the_inherited_configs_whose_defaults_would_keep_less() {
        for (inherited, expected) in [
            ("retention.ms=50 max.message.bytes=20 message.timestamp.type=LogAppendTime", ""),
            ("retention.ms=-1 max.message.bytes=60", "retention.ms=-1 max.message.bytes=60"),
            (
                "cleanup.policy=compact retention.ms=-1 delete.retention.ms=20",
                "cleanup.policy=compact delete.retention.ms=20",
            ),
        ] {
            let source =
                SourceConfigs { overrides: configs("segment.ms=5 removed=1"), inherited: with_defaults(inherited) };
            let expected = (configs(&format!("{expected} segment.ms=5")), vec!["removed".to_owned()]);
            assert_eq!(source.for_destination(&with_defaults("segment.ms=1")), expected, "{inherited}");
            assert_eq!(source.for_destination(&Configs::new()), (source.overrides.clone(), Vec::new()));
        }
    }

    #[test]
    fn a_standby_follows_its_source_but_keeps_its_policy_and_lowers_no_limit() {
        for (overrides, destination, expected) in [
            ("retention.ms=900", "", "retention.ms=900"),
            ("", "retention.ms=5", "retention.ms=100"),
            ("retention.ms=5 max.message.bytes=5", "", ""),
            ("cleanup.policy=compact segment.ms=5", "segment.ms=1", "segment.ms=5"),
            ("", "cleanup.policy=compact", ""),
            (
                "min.insync.replicas=2 remote.storage.enable=false",
                "min.insync.replicas=1 remote.storage.enable=true",
                "",
            ),
        ] {
            let source = SourceConfigs { overrides: configs(overrides), inherited: with_defaults("") };
            assert_eq!(source.for_standby(&with_defaults(destination)), configs(expected), "{overrides}");
        }
    }

    #[test]
    fn a_risk_is_a_loss_only_if_records_that_exist_will_be_deleted() {
        for (source, destination, age_ms, is_live, expected) in [
            ("", "", 500, true, vec![]),
            ("", "", 500, false, vec![("retention.ms", true)]),
            ("retention.ms=-1", "", 50, true, vec![("retention.ms", false)]),
            ("retention.ms=-1", "", 500, true, vec![("retention.ms", true)]),
            ("cleanup.policy=compact", "", 500, true, vec![("retention.ms", true), ("cleanup.policy", false)]),
            ("", "cleanup.policy=compact", 500, true, vec![("cleanup.policy", true)]),
            (
                "",
                "retention.bytes=5 max.message.bytes=5",
                1,
                true,
                vec![("retention.bytes", true), ("max.message.bytes", false)],
            ),
            ("", "message.timestamp.type=LogAppendTime", 500, false, vec![("message.timestamp.type", false)]),
        ] {
            let contents = Contents { age_ms: Some(age_ms), partition_bytes: Some(10), is_live };
            let found = risks("t", &with_defaults(source), &with_defaults(destination), contents);
            let found: Vec<_> = found.iter().map(|risk| (risk.remedy.0, risk.loses_records)).collect();
            assert_eq!(found, expected, "{source} to {destination}");
        }
    }
}
