//! Definitions of the internal topics in which coordinators store their state (`AutoTopicCreationManager`).

use logbus_config::BrokerConfig;
use logbus_model::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};

/// Returns the definition used to create the internal topic `name`, or `None` if it is not a coordinator's topic.
pub fn spec(name: &str, config: &BrokerConfig) -> Option<CreatableTopic> {
    let set = |name: &str, value: &str| CreatableTopicConfig { name: name.to_owned(), value: Some(value.to_owned()) };
    let topic = |partitions: i32, replicas: i32, configs: Vec<CreatableTopicConfig>| CreatableTopic {
        name: name.to_owned(),
        num_partitions: partitions,
        replication_factor: i16::try_from(replicas).unwrap_or(1),
        configs,
        ..CreatableTopic::default()
    };
    match name {
        OFFSETS_TOPIC => Some(topic(
            config.offsets_topic_num_partitions(),
            config.offsets_topic_replication_factor(),
            vec![
                set("compression.type", "producer"),
                set("cleanup.policy", "compact"),
                set("segment.bytes", &config.offsets_topic_segment_bytes().to_string()),
            ],
        )),
        TRANSACTIONS_TOPIC => Some(topic(
            config.transaction_topic_num_partitions(),
            config.transaction_topic_replication_factor(),
            vec![
                set("compression.type", "uncompressed"),
                set("cleanup.policy", "compact"),
                set("unclean.leader.election.enable", "false"),
                set("segment.bytes", &config.transaction_topic_segment_bytes().to_string()),
                set("min.insync.replicas", &config.transaction_topic_min_isr().to_string()),
            ],
        )),
        _ => None,
    }
}
