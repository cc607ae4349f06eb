//! The configs of a restored topic, while its records are loaded and afterward.

use super::super::manifest::Topic;
use super::RestoreOptions;
use crate::transfer::preflight::{Configs, DEFAULT_MAX_MESSAGE_BYTES};

/// A config that marks a topic as being loaded. The value means "unlimited", and no operator would choose it by hand.
pub(super) const LOADING_MARKER: (&str, &str) = ("retention.bytes", "9223372036854775806");

pub(super) const TIERED: &str = "remote.storage.enable";
const AFTER_MAX: &str = "message.timestamp.after.max.ms";
const TIMESTAMP_LIMITS: [&str; 3] =
    [AFTER_MAX, "message.timestamp.before.max.ms", "message.timestamp.difference.max.ms"];
const MIN_ISR: &str = "min.insync.replicas";

/// Returns the configs that the topic has after the restore, in a cluster with these defaults.
pub(super) fn after_loading(topic: &Topic, options: &RestoreOptions, defaults: &Configs) -> Configs {
    let (mut configs, _) = topic.source_configs().for_destination(defaults);
    // Fewer replicas than `min.insync.replicas` could never accept a write.
    if let (Some(factor), Some(min_isr)) = (options.replication_factor, configs.get_mut(MIN_ISR))
        && min_isr.parse::<i64>().is_ok_and(|min_isr| min_isr > factor.into())
    {
        *min_isr = factor.to_string();
    }
    for (name, value) in &options.configs {
        if value.is_empty() {
            configs.remove(name);
        } else {
            configs.insert(name.clone(), value.clone());
        }
    }
    configs
}

/// Returns configs with which the topic accepts every record of the backup unchanged, and deletes none.
pub(super) fn while_loading(topic: &Topic, options: &RestoreOptions, defaults: &Configs, now_ms: i64) -> Configs {
    let mut configs = after_loading(topic, options, defaults);
    let is_chosen = |name: &str| options.configs.iter().any(|(chosen, _)| chosen == name);
    configs.retain(|name, _| !TIMESTAMP_LIMITS.contains(&name.as_str()) || is_chosen(name));
    // While copying is disabled, the local retention must equal the whole retention, as it does with -2. Without
    // an override, the broker's own local retention would apply.
    if configs.get("remote.log.copy.disable").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        configs.extend(["local.retention.ms", "local.retention.bytes"].map(|name| (name.to_owned(), "-2".to_owned())));
    }
    let mut set = |name: &str, value: &str| configs.insert(name.to_owned(), value.to_owned());
    set(LOADING_MARKER.0, LOADING_MARKER.1);
    set("retention.ms", "-1");
    set("cleanup.policy", "delete");
    set("message.timestamp.type", "CreateTime");
    if !is_chosen("max.message.bytes") {
        // A batch may compress less well than it did in its producer.
        let largest = topic.partitions.iter().map(|partition| partition.max_batch_bytes).max().unwrap_or(0);
        let limit = largest.saturating_mul(2).clamp(DEFAULT_MAX_MESSAGE_BYTES, i32::MAX.into());
        set("max.message.bytes", &limit.to_string());
    }
    // Brokers older than 3.6 do not know this config, so it is set only if it is needed.
    if topic.max_timestamp_ms() > Some(now_ms.saturating_add(60_000)) && !is_chosen(AFTER_MAX) {
        set(AFTER_MAX, &i64::MAX.to_string());
    }
    configs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Configs {
        text.split(' ').filter_map(|pair| pair.split_once('=')).map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
    }

    #[test]
    fn options_replace_remove_and_cap_the_configs_of_the_backup() {
        let topic = Topic { configs: pairs("min.insync.replicas=2 retention.ms=5 vendor.x=1"), ..Topic::default() };
        let configs = pairs("retention.ms=-1 vendor.x=").into_iter().collect();
        let options = RestoreOptions { replication_factor: Some(1), configs, ..RestoreOptions::default() };
        assert_eq!(after_loading(&topic, &options, &Configs::new()), pairs("min.insync.replicas=1 retention.ms=-1"));
    }

    #[test]
    fn a_loading_topic_neither_rejects_nor_changes_nor_deletes_records() {
        let configs = "cleanup.policy=compact message.timestamp.type=LogAppendTime message.timestamp.before.max.ms=9";
        let mut topic = Topic { configs: pairs(configs), partitions: vec![Default::default()], ..Topic::default() };
        (topic.partitions[0].max_batch_bytes, topic.partitions[0].max_timestamp_ms) = (3_000_000, Some(1 << 50));
        let expected = "cleanup.policy=delete message.timestamp.type=CreateTime retention.ms=-1 \
                        retention.bytes=9223372036854775806 max.message.bytes=6000000 \
                        message.timestamp.after.max.ms=9223372036854775807";
        assert_eq!(while_loading(&topic, &RestoreOptions::default(), &Configs::new(), 0), pairs(expected));
    }
}
