//! The settings with which `__remote_log_metadata` is created (`TopicBasedRemoteLogMetadataManagerConfig`).

use super::text;
use logbus_config::BrokerConfig;

/// The `rlmm.config.remote.log.metadata.topic.*` settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataTopicConfig {
    /// `num.partitions`.
    pub partitions: i32,
    /// `replication.factor`.
    pub replication_factor: i16,
    /// `min.isr`.
    pub min_isr: i16,
    /// `retention.ms`.
    pub retention_ms: i64,
}

impl MetadataTopicConfig {
    /// Reads the settings, with Kafka's defaults. In a cluster with a single voter, the default replication factor is
    /// no higher than that of `__consumer_offsets`, so that a single node works without further settings.
    ///
    /// # Errors
    /// Names the setting whose value is invalid.
    pub fn of_broker(config: &BrokerConfig) -> Result<MetadataTopicConfig, String> {
        let prefix = text(config, "remote.log.metadata.manager.impl.prefix").unwrap_or_default();
        let prefix = format!("{prefix}remote.log.metadata.topic.");
        let settings = config.static_with_prefix(&prefix);
        let number = |name: &str, default: i64, min: i64, max: i64| match settings.get(name) {
            None => Ok(default),
            Some(value) => {
                let number = value.trim().parse().ok().filter(|number| (min..=max).contains(number));
                number.ok_or_else(|| format!("{prefix}{name} must be a number from {min} to {max}"))
            }
        };
        let has_one_voter =
            config.controller_quorum_voters().len() <= 1 && config.controller_quorum_bootstrap_servers().len() <= 1;
        let replicas = if has_one_voter { config.offsets_topic_replication_factor().min(3) } else { 3 };
        let replicas = number("replication.factor", replicas.into(), 1, i16::MAX.into())?;
        let min_isr = number("min.isr", replicas.min(2), 1, i16::MAX.into())?;
        Ok(MetadataTopicConfig {
            partitions: i32::try_from(number("num.partitions", 50, 1, i32::MAX.into())?).unwrap_or(i32::MAX),
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            min_isr: i16::try_from(min_isr).unwrap_or(i16::MAX),
            retention_ms: number("retention.ms", -1, -1, i64::MAX)?,
        })
    }
}
