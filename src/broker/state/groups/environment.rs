//! The inputs that consumer, share and streams groups read: cluster metadata and group configs.

use std::collections::HashMap;
use std::sync::Arc;

use super::consumer::ConsumerGroupConfig;
use super::share::ShareGroupConfig;
use super::streams::StreamsGroupConfig;
use crate::metadata::MetadataImage;

/// The metadata and configs at one point of the metadata log.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The metadata image.
    pub image: Arc<MetadataImage>,
    /// The configs of all groups.
    pub configs: Arc<GroupConfigs>,
}

/// The configs of all groups.
#[derive(Clone, Debug, Default)]
pub struct GroupConfigs {
    /// The configs of a group without overrides.
    pub defaults: ProtocolConfigs,
    /// The configs of the groups that have overrides, by group ID.
    pub overridden: HashMap<Arc<str>, ProtocolConfigs>,
}

impl GroupConfigs {
    /// Returns the configs of a group.
    pub(crate) fn of(&self, group: &str) -> &ProtocolConfigs {
        self.overridden.get(group).unwrap_or(&self.defaults)
    }
}

/// The configs of one group, for each type that it could have.
#[derive(Clone, Debug, Default)]
pub struct ProtocolConfigs {
    /// Configs of a consumer group.
    pub consumer: ConsumerGroupConfig,
    /// Configs of a share group.
    pub share: ShareGroupConfig,
    /// Configs of a streams group.
    pub streams: StreamsGroupConfig,
}
