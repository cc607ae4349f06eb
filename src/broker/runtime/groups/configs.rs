//! Reads the configs of consumer, share and streams groups from the broker config and the metadata image.

use logbus_config::{BrokerConfig, EffectiveGroupConfig};
use logbus_state::groups::consumer::ConsumerGroupConfig;
use logbus_state::groups::{GroupConfigs, ProtocolConfigs};
use logbus_state::metadata::{ConfigKind, MetadataImage};

/// Returns the configs of all groups.
pub(super) fn read(broker: &BrokerConfig, image: &MetadataImage) -> GroupConfigs {
    let overridden = image.configs().filter(|(resource, _)| resource.kind == ConfigKind::Group).map(|(group, map)| {
        let overrides = map.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        (group.name.clone(), protocols(&EffectiveGroupConfig::new(broker, overrides)))
    });
    GroupConfigs { defaults: protocols(&EffectiveGroupConfig::new(broker, [])), overridden: overridden.collect() }
}

fn protocols(config: &EffectiveGroupConfig<'_>) -> ProtocolConfigs {
    ProtocolConfigs { consumer: consumer(config), share: share(config), streams: streams(config) }
}

fn consumer(_config: &EffectiveGroupConfig<'_>) -> ConsumerGroupConfig {
    ConsumerGroupConfig {}
}

fn share(config: &EffectiveGroupConfig<'_>) -> logbus_state::groups::share::ShareGroupConfig {
    logbus_state::groups::share::ShareGroupConfig {
        session_timeout_ms: config.int("share.session.timeout.ms"),
        heartbeat_interval_ms: config.int("share.heartbeat.interval.ms"),
        assignment_interval_ms: config.int("share.assignment.interval.ms"),
        initialize_retry_interval_ms: config.int("group.share.initialize.retry.interval.ms"),
        max_size: usize::try_from(config.int("group.share.max.size")).unwrap_or(0),
    }
}

fn streams(_config: &EffectiveGroupConfig<'_>) -> logbus_state::groups::streams::StreamsGroupConfig {
    logbus_state::groups::streams::StreamsGroupConfig {}
}
