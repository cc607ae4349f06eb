//! The one table of settings; everything else about a setting is derived from it.
//!
//! [`table`] has a row a setting: name, type, default, legal values, scope, how it may change, one sentence. From the
//! rows come the broker's typed view ([`BrokerConfig`]), a topic's ([`TopicConfig`]), the answers of DescribeConfigs
//! ([`describe`]), the checks of AlterConfigs ([`validate_topic_config`] and its kin) and `docs/settings.md`.
//! Texts come in and typed values go out. The only I/O is that of [`Providers`] and [`system_property`], which read the
//! environment and the files that placeholders name.

mod broker;
pub mod describe;
mod docs;
mod listener;
mod providers;
mod relations;
mod setting;
mod system_properties;
pub mod table;
mod topic;
mod validate;
mod value;

pub use broker::{BrokerConfig, ConfigError, Role, Warning};
pub use docs::settings_markdown;
pub use listener::{Listener, ListenerError, SecurityProtocol};
pub use providers::{Providers, UnresolvedPlaceholder, has_placeholder, is_provider_setting};
pub use setting::{Importance, Scope, Setting, Type, Update, Valid};
pub use system_properties::system_property;
pub use topic::{CleanupPolicy, TimestampType, TopicCompression, TopicConfig};
pub use validate::{
    ConfigRefusal, validate_broker_config, validate_client_metrics_config, validate_group_config,
    validate_group_configs, validate_topic_config, validate_topic_configs,
};
pub use value::{Value, ValueError};
