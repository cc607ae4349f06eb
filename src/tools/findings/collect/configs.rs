//! Reads the configs that the storage is compared with.

use std::collections::BTreeMap;
use std::str::FromStr;

use futures_util::future::join_all;

use super::Unread;
use super::topics::Covered;
use super::unread::response;
use logbus_client::{Cluster, Metadata};
use logbus_ops::configs::{Values, selected_of_broker, selected_of_topics};

/// The number of topics in one request. The requests are sent side by side.
const TOPICS_PER_REQUEST: usize = 1_000;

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

/// The configs of all topics and brokers.
#[derive(Debug, Default)]
pub(crate) struct Configs {
    pub(crate) topics: BTreeMap<String, TopicConfig>,
    brokers: BTreeMap<i32, BrokerConfig>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TopicConfig {
    /// Whether `cleanup.policy` has `compact`.
    pub(crate) is_compacted: bool,
    /// Whether it has `delete`.
    pub(crate) has_delete: bool,
    pub(crate) is_tiered: bool,
    /// `None` if there is no limit, or if `cleanup.policy` lacks `delete`.
    pub(crate) retention_ms: Option<i64>,
    pub(crate) retention_bytes: Option<i64>,
    pub(crate) segment_ms: i64,
    pub(crate) segment_bytes: i64,
    pub(crate) min_dirty_ratio: f64,
    pub(crate) min_isr: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct BrokerConfig {
    pub(crate) has_cleaner: bool,
    pub(crate) retention_check_ms: i64,
}

pub(super) async fn fetch(cluster: &Cluster, metadata: &Metadata) -> Covered<Configs> {
    let names = Vec::from_iter(metadata.topics.keys().map(String::as_str));
    let mut of_topics = Vec::new();
    for page in names.chunks(TOPICS_PER_REQUEST) {
        of_topics.push(response(cluster, Box::pin(selected_of_topics(cluster, page, &TOPIC_CONFIGS))));
    }
    let mut of_brokers = Vec::new();
    for &id in metadata.brokers.keys() {
        of_brokers.push(response(cluster, Box::pin(selected_of_broker(cluster, id, &BROKER_CONFIGS))));
    }
    let (of_topics, of_brokers) = tokio::join!(join_all(of_topics), join_all(of_brokers));

    let Covered { value: mut configs, mut coverage } = Covered::<Configs>::default();
    for page in of_topics {
        coverage.add_unread(page.as_ref().err().cloned());
        for (topic, values) in page.unwrap_or_default() {
            match values {
                Ok(values) => configs.topics.extend(TopicConfig::parse(&values).map(|config| (topic, config))),
                Err(code) => coverage.add_unread(Unread::of_code("topic configs", code)),
            }
        }
    }
    for (&id, values) in metadata.brokers.keys().zip(of_brokers) {
        match values {
            Ok(values) => _ = configs.brokers.insert(id, BrokerConfig::parse(&values)),
            Err(unread) => coverage.add_unread([unread]),
        }
    }

    // The configs of a broker can explain the problem of any topic.
    let lacks_broker = configs.brokers.len() < metadata.brokers.len();
    let unchecked = names.into_iter().filter(|name| lacks_broker || !configs.topics.contains_key(*name));
    coverage.unchecked.extend(unchecked.map(str::to_owned));
    Covered { value: configs, coverage }
}

impl Configs {
    /// Returns a broker's configs, or Kafka's defaults if it hides them.
    pub(crate) fn of_broker(&self, id: i32) -> BrokerConfig {
        self.brokers.get(&id).copied().unwrap_or_else(|| BrokerConfig::parse(&Values::new()))
    }
}

fn parse<T: FromStr>(values: &Values, name: &str) -> Option<T> {
    values.get(name)?.trim().parse().ok()
}

impl TopicConfig {
    /// Returns `None` without `cleanup.policy`. Kafka's default replaces any other config that a service hides.
    pub(crate) fn parse(values: &Values) -> Option<TopicConfig> {
        let policies = values.get("cleanup.policy")?;
        let has_policy = |name| policies.split(',').any(|policy| policy.trim() == name);
        let limit = |name| parse::<i64>(values, name).filter(|limit| *limit >= 0 && has_policy("delete"));

        Some(TopicConfig {
            is_compacted: has_policy("compact"),
            has_delete: has_policy("delete"),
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
    pub(crate) fn with(overrides: &str) -> TopicConfig {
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
