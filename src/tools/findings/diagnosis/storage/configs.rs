//! Reads the configs that the storage is compared with.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use futures_util::future::join_all;

use super::Sample;
use super::internal_topics::INTERNAL_TOPICS;
use super::verdict::{FailedRead, response};
use logbus_model::CollectRows as _;
use logbus_ops::configs::{Values, selected_of_broker, selected_of_topics};

/// The most topics whose configs are read, which fit one request.
const MAX_TOPICS: usize = 900;

const TOPIC_CONFIGS: [&str; 8] = [
    "cleanup.policy",
    "min.cleanable.dirty.ratio",
    "min.insync.replicas",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.ms",
];
const BROKER_CONFIGS: [&str; 3] = ["log.cleaner.enable", "log.cleaner.threads", "log.retention.check.interval.ms"];

/// The configs of the internal topics, of the topics with the largest partitions, and of the brokers.
#[derive(Debug, Default)]
pub(super) struct Configs {
    pub(super) topics: BTreeMap<String, TopicConfig>,
    brokers: BTreeMap<i32, BrokerConfig>,
    pub(super) gaps: Vec<FailedRead>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicConfig {
    pub(super) is_compacted: bool,
    pub(super) is_tiered: bool,
    /// `None` if there is no limit, or if `cleanup.policy` lacks `delete`.
    pub(super) retention_ms: Option<i64>,
    pub(super) retention_bytes: Option<i64>,
    pub(super) segment_ms: i64,
    pub(super) segment_bytes: i64,
    pub(super) min_dirty_ratio: f64,
    pub(super) min_isr: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct BrokerConfig {
    pub(super) has_cleaner: bool,
    pub(super) retention_check_ms: i64,
}

impl Configs {
    pub(super) async fn fetch(sample: &Sample<'_>) -> Configs {
        let cluster = sample.cluster;
        let names = select_topics(sample);
        let of_broker = |&id: &i32| async move {
            (id, response(cluster, Box::pin(selected_of_broker(cluster, id, &BROKER_CONFIGS))).await)
        };
        let (of_topics, of_brokers) = tokio::join!(
            response(cluster, Box::pin(selected_of_topics(cluster, &names, &TOPIC_CONFIGS))),
            join_all(sample.metadata.brokers.keys().map(of_broker))
        );

        let mut configs = Configs::default();
        configs.gaps.extend(of_topics.as_ref().err().cloned());
        for (topic, values) in of_topics.unwrap_or_default() {
            match values {
                Ok(values) => configs.topics.extend(TopicConfig::parse(&values).map(|config| (topic, config))),
                Err(code) => configs.gaps.extend(FailedRead::of_code("topic configs", code)),
            }
        }
        for (id, values) in of_brokers {
            match values {
                Ok(values) => _ = configs.brokers.insert(id, BrokerConfig::parse(&values)),
                Err(gap) => configs.gaps.push(gap),
            }
        }
        configs
    }

    /// Returns a broker's configs, or Kafka's defaults if it hides them.
    pub(super) fn of_broker(&self, id: i32) -> BrokerConfig {
        self.brokers.get(&id).copied().unwrap_or_else(|| BrokerConfig::parse(&Values::new()))
    }
}

fn select_topics<'a>(sample: &Sample<'a>) -> Vec<&'a str> {
    let exists = |name: &&str| sample.metadata.topics.contains_key(*name);
    let mut names: BTreeSet<&str> = INTERNAL_TOPICS.into_iter().filter(exists).to_set();
    for log in &sample.logs {
        if names.len() >= MAX_TOPICS {
            break;
        }
        names.insert(log.topic);
    }
    Vec::from_iter(names)
}

fn parse<T: FromStr>(values: &Values, name: &str) -> Option<T> {
    values.get(name)?.trim().parse().ok()
}

impl TopicConfig {
    /// Returns `None` without `cleanup.policy`. Kafka's default replaces any other config that a service hides.
    pub(super) fn parse(values: &Values) -> Option<TopicConfig> {
        let policies = values.get("cleanup.policy")?;
        let has_policy = |name| policies.split(',').any(|policy| policy.trim() == name);
        let limit = |name| parse::<i64>(values, name).filter(|limit| *limit >= 0 && has_policy("delete"));

        Some(TopicConfig {
            is_compacted: has_policy("compact"),
            is_tiered: parse(values, "remote.storage.enable").unwrap_or(false),
            retention_ms: limit("retention.ms"),
            retention_bytes: limit("retention.bytes"),
            segment_ms: parse(values, "segment.ms").unwrap_or(604_800_000),
            segment_bytes: parse(values, "segment.bytes").unwrap_or(1 << 30),
            min_dirty_ratio: parse(values, "min.cleanable.dirty.ratio").unwrap_or(0.5),
            min_isr: parse(values, "min.insync.replicas").unwrap_or(1),
        })
    }

    /// Returns the default configs with these overrides, such as `retention.ms=1000 segment.ms=10`.
    #[cfg(test)]
    pub(super) fn with(overrides: &str) -> TopicConfig {
        let pairs = ["cleanup.policy=delete"].into_iter().chain(overrides.split(' '));
        let mut values = Values::new();
        for (name, value) in pairs.filter_map(|pair| pair.split_once('=')) {
            values.insert(name.to_owned(), value.to_owned());
        }
        TopicConfig::parse(&values).unwrap()
    }
}

impl BrokerConfig {
    fn parse(values: &Values) -> BrokerConfig {
        let is_enabled = parse(values, "log.cleaner.enable").unwrap_or(true);
        BrokerConfig {
            has_cleaner: is_enabled && parse(values, "log.cleaner.threads") != Some(0),
            retention_check_ms: parse(values, "log.retention.check.interval.ms").unwrap_or(300_000),
        }
    }
}
