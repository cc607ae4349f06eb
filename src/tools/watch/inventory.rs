//! The slowly changing state of a cluster: configs, ACLs, disk trends, remote tiers and storage notices. It is polled
//! beside the [parts](crate::parts).
//!
//! An inventory is the whole known state rather than a list of changes, so a reader that skips one misses nothing.

mod disks;
mod poller;
pub mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use self::disks::DiskTrends;
pub(crate) use self::poller::InventoryPoller;

use logbus_connect::mask_inline;
use logbus_findings::forecasts::FillingDisk;
use logbus_findings::notices::Notices;
use logbus_forecast::RetentionPolicy;
use logbus_model::{CollectRows, Uuid};
use logbus_ops::acls::Acl;
use logbus_ops::configs::{self, ConfigEntry, Resource, ResourceType};
use logbus_ops::tiering::Tiers;

/// The last successful response for each resource that the principal may describe. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    pub(crate) topics: Arc<BTreeMap<Arc<str>, TopicConfigs>>,
    /// The configs of each broker. `None` has the cluster-wide defaults.
    pub(crate) brokers: BTreeMap<Option<i32>, Arc<Configs>>,
    pub(crate) acls: Option<Arc<BTreeSet<Acl>>>,
    /// The topics that recently left the metadata.
    pub(crate) absent: BTreeMap<String, Absence>,
    pub(crate) filling_disks: Vec<FillingDisk>,
    pub(crate) tiers: Option<Arc<Tiers>>,
    pub(crate) notices: Option<Arc<Notices>>,
}

/// The ID and the configs of a topic. Topics with equal configs share them.
type TopicConfigs = (Uuid, Arc<Configs>);

/// The configs of a resource that have a value.
pub(crate) type Configs = BTreeMap<Arc<str>, Value>;

/// The reason why a topic is not in the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    Deleted,
    Hidden,
}

/// The effective value of a config.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Value {
    /// The value, or `None` for a secret, which is never stored.
    pub(crate) text: Option<Box<str>>,
    pub(crate) origin: Origin,
}

/// The source of a value, relative to its resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    Override,
    /// The broker's own config file.
    File,
    ClusterDefault,
    Default,
}

pub(crate) fn configs_of(resource: &Resource, entries: Vec<ConfigEntry>) -> Configs {
    let is_broker = resource.kind == ResourceType::Broker;
    let config = |entry: ConfigEntry| {
        let origin = match entry.source {
            configs::Source::Topic => Origin::Override,
            _ if !is_broker => Origin::Default,
            configs::Source::DynamicBrokerDefault if !resource.name.is_empty() => Origin::ClusterDefault,
            configs::Source::DynamicBroker | configs::Source::DynamicBrokerDefault => Origin::Override,
            configs::Source::StaticBroker => Origin::File,
            _ => Origin::Default,
        };
        let text = match entry.value {
            _ if entry.sensitive && origin == Origin::Default => return None,
            _ if entry.sensitive => None,
            // Brokers do not mark a URL with a password as sensitive.
            Some(text) if text.contains([':', '=']) => Some(mask_inline(&text).into()),
            text => Some(text?.into()),
        };
        Some((entry.name.into(), Value { text, origin }))
    };
    entries.into_iter().filter_map(config).to_map()
}

impl Inventory {
    /// Returns whether a topic is compacted, if its configs are known.
    pub(crate) fn is_compacted(&self, topic: &str) -> Option<bool> {
        Some(self.topics.get(topic)?.1.get("cleanup.policy")?.text.as_deref()?.contains("compact"))
    }

    /// Returns the ID and the retention of a topic, if its configs are known.
    pub(crate) fn retention(&self, topic: &str) -> Option<(Uuid, RetentionPolicy)> {
        let (id, configs) = self.topics.get(topic)?;
        Some((*id, RetentionPolicy::read(|key| configs.get(key)?.text.as_deref())?))
    }
}
