//! Definitions and creation of the internal topics of the coordinators (`AutoTopicCreationManager`) and of
//! tiered storage.

use std::sync::Arc;

use tracing::info;

use crate::runtime::broker::Broker;
use crate::runtime::security::origin::Origin;
use crate::runtime::support::log_limit::limited;
use logbus_config::{BrokerConfig, EffectiveGroupConfig, Value};
use logbus_model::{ErrorCode, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use logbus_segment_objects::MetadataTopicConfig;
use logbus_tiering::METADATA_TOPIC;
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};

/// Timeout for the controller to create an internal topic.
const CREATE_TIMEOUT_MS: i32 = 30_000;

/// Returns the definition used to create the internal topic `name`, or `None` if the node has none for that name.
pub(crate) fn spec(name: &str, config: &BrokerConfig) -> Option<CreatableTopic> {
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
        SHARE_STATE_TOPIC => {
            let config = EffectiveGroupConfig::new(config, []);
            Some(topic(
                config.int("share.coordinator.state.topic.num.partitions"),
                config.int("share.coordinator.state.topic.replication.factor"),
                vec![
                    set("compression.type", "producer"),
                    set("cleanup.policy", "delete"),
                    set("retention.ms", "-1"),
                    set("segment.bytes", &config.int("share.coordinator.state.topic.segment.bytes").to_string()),
                    set("min.insync.replicas", &config.int("share.coordinator.state.topic.min.isr").to_string()),
                ],
            ))
        }
        METADATA_TOPIC if config.value("remote.log.storage.system.enable") == Some(&Value::Boolean(true)) => {
            let own = MetadataTopicConfig::of_broker(config).ok()?;
            let configs = vec![
                set("cleanup.policy", "delete"),
                set("remote.storage.enable", "false"),
                set("retention.ms", &own.retention_ms.to_string()),
                set("min.insync.replicas", &own.min_isr.to_string()),
                // Kafka lets the topic inherit the broker's limit, which would delete the locations of live segments.
                set("retention.bytes", "-1"),
                // logbus syncs this topic whatever its config. Kafka needs the config.
                set("flush.messages", "1"),
            ];
            Some(topic(own.partitions, own.replication_factor.into(), configs))
        }
        _ => None,
    }
}

/// Requests the creation of an internal topic in the background.
pub(crate) fn request_creation(broker: &Arc<Broker>, topic: &str) {
    let Some(spec) = spec(topic, &broker.config) else { return };
    // The broker creates the topic on its own authority, whatever the client's ACLs.
    let origin = Origin::internal(&broker.config);
    let broker = Arc::clone(broker);
    let topic = topic.to_owned();
    logbus_tasks::spawn(async move {
        let request = CreateTopicsRequest { topics: vec![spec], timeout_ms: CREATE_TIMEOUT_MS, ..Default::default() };
        let result = broker.controller.forward(&origin, request).await;
        match result.map(|a| a.answer.topics.into_iter().next()) {
            Ok(Some(created)) => match ErrorCode::from_code(created.error_code) {
                ErrorCode::None => info!(topic, "created internal topic"),
                ErrorCode::TopicAlreadyExists => {}
                code => {
                    limited!(warn, topic, %code, message = created.error_message, "cannot create the internal topic")
                }
            },
            Ok(None) => {}
            // There is no active controller. That is logged elsewhere, and the client retries.
            Err(refusal) if refusal.code == ErrorCode::RequestTimedOut => {}
            Err(refusal) => {
                limited!(warn, topic, reason = %refusal.text(), "cannot create the internal topic")
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_config::TopicConfig;
    use logbus_model::Properties;

    #[test]
    fn the_metadata_topic_of_tiered_storage_keeps_its_records_whatever_the_brokers_retention() {
        assert!(spec(METADATA_TOPIC, &BrokerConfig::standalone()).is_none());
        let file = "remote.log.storage.system.enable=true\nlogbus.remote.storage.url=file:///tier\n\
                    log.retention.bytes=5\nlog.retention.ms=5\nlog.cleanup.policy=compact";
        let (config, _) = BrokerConfig::from_properties(&Properties::parse_str(file)).unwrap();
        let topic = spec(METADATA_TOPIC, &config).unwrap();
        assert_eq!((topic.num_partitions, topic.replication_factor), (50, 1));
        let own = topic.configs.iter().map(|config| (config.name.as_str(), config.value.as_deref().unwrap()));
        let log = TopicConfig::new(&config, own);
        assert_eq!((log.retention_ms, log.retention_bytes, log.cleanup_policy.compact), (-1, -1, false));
    }
}
