//! Reads the configs of consumer, share and streams groups from the broker config and the metadata image.

use logbus_config::{BrokerConfig, EffectiveGroupConfig};
use logbus_state::groups::consumer::{Assignor, ConsumerGroupConfig};
use logbus_state::groups::{GroupConfigs, ProtocolConfigs};
use logbus_state::metadata::{ConfigKind, MetadataImage};

/// Returns the configs of all groups.
pub(super) fn read(broker: &BrokerConfig, image: &MetadataImage, max_batch_bytes: usize) -> GroupConfigs {
    let protocols = |config: &EffectiveGroupConfig<'_>| ProtocolConfigs {
        consumer: consumer(config, max_batch_bytes),
        share: share(config),
        streams: streams(config),
    };
    let overridden = image.configs().filter(|(resource, _)| resource.kind == ConfigKind::Group).map(|(group, map)| {
        let overrides = map.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        (group.name.clone(), protocols(&EffectiveGroupConfig::new(broker, overrides)))
    });
    GroupConfigs { defaults: protocols(&EffectiveGroupConfig::new(broker, [])), overridden: overridden.collect() }
}

fn consumer(config: &EffectiveGroupConfig<'_>, max_batch_bytes: usize) -> ConsumerGroupConfig {
    let size = |name| usize::try_from(config.int(name)).unwrap_or(0);
    let policy = config.text("group.consumer.migration.policy").unwrap_or_default().to_ascii_lowercase();

    ConsumerGroupConfig {
        session_timeout_ms: config.int("consumer.session.timeout.ms"),
        heartbeat_interval_ms: config.int("consumer.heartbeat.interval.ms"),
        assignment_interval_ms: config.int("consumer.assignment.interval.ms"),
        max_size: size("group.consumer.max.size"),
        assignors: config.list("group.consumer.assignors").iter().filter_map(|name| Assignor::named(name)).collect(),
        regex_refresh_interval_ms: config.int("group.consumer.regex.refresh.interval.ms"),
        allows_upgrade: matches!(&*policy, "upgrade" | "bidirectional"),
        allows_downgrade: matches!(&*policy, "downgrade" | "bidirectional"),
        max_batch_bytes,
    }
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

fn streams(config: &EffectiveGroupConfig<'_>) -> logbus_state::groups::streams::StreamsGroupConfig {
    let count = |name| usize::try_from(config.int(name)).unwrap_or(0);
    logbus_state::groups::streams::StreamsGroupConfig {
        session_timeout_ms: config.int("streams.session.timeout.ms"),
        heartbeat_interval_ms: config.int("streams.heartbeat.interval.ms"),
        assignment_interval_ms: config.int("streams.assignment.interval.ms"),
        initial_rebalance_delay_ms: config.int("streams.initial.rebalance.delay.ms"),
        num_standby_replicas: count("streams.num.standby.replicas"),
        rack_aware_assignment_tags: config.list("streams.rack.aware.assignment.tags"),
        task_offset_interval_ms: config.int("streams.task.offset.interval.ms"),
        acceptable_recovery_lag: config.long("streams.acceptable.recovery.lag"),
        max_size: count("group.streams.max.size"),
    }
}
