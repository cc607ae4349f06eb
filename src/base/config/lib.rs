//! The config table, from which everything else about a setting is derived.
//!
//! [`table`] has one row per setting: name, type, default, valid values, scope, update mode and description. The rows
//! define the typed configs ([`BrokerConfig`], [`TopicConfig`]), DescribeConfigs responses ([`describe`]), AlterConfigs
//! validation ([`validate_topic_config`] and related functions) and `docs/reference/settings.md`.
//!
//! The only I/O is in [`Providers`] and [`system_property`], which read the environment and the files that placeholders
//! refer to.

mod broker;
mod constraints;
pub mod describe;
#[cfg(test)]
mod docs;
pub mod effect;
mod group;
pub mod java_classes;
mod listener;
mod providers;
mod setting;
mod system_properties;
pub mod table;
mod topic;
mod validate;
mod value;

pub use broker::{BrokerConfig, ConfigError, Role, Warning};
pub use group::EffectiveGroupConfig;
pub use listener::{Listener, ListenerError, SecurityProtocol};
pub use providers::{Providers, UnresolvedPlaceholder, has_placeholder, is_provider_setting};
pub use setting::{Importance, Scope, Setting, Type, Update, Valid};
pub use system_properties::system_property;
pub use topic::effective_topic_value;
pub use topic::{CleanupPolicy, TimestampType, TopicCompression, TopicConfig};
pub use validate::{
    ConfigValidationError, validate_broker_config, validate_client_metrics_config, validate_group_config,
    validate_group_configs, validate_topic_config, validate_topic_configs,
};
pub use value::{Value, ValueError};

/// The advice for a cluster that still uses ZooKeeper.
pub const ZOOKEEPER_ROUTES: &str = "migrate the cluster to KRaft with Kafka 3.9 first, or start a new cluster and move the \
                                    records with `logbus copy`; see docs/broker/migration.md";
