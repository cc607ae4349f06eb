//! The metadata image and its accessors.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::cluster::BrokerRegistration;
use super::features::METADATA_VERSION_FEATURE;
use super::shards::Shards;
use super::topics::{PartitionImage, TopicImage};
use logbus_model::{BrokerId, LeaderEpoch, Offset, PartitionId, TopicName, Uuid};
use logbus_wire::records::metadata::{
    AccessControlEntryRecord, DelegationTokenRecord, EntityData, RegisterControllerRecord, UserScramCredentialRecord,
};

/// Type of a config resource (`ConfigResource.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConfigKind {
    /// A topic.
    Topic,
    /// A broker, or the cluster-wide default if the name is empty.
    Broker,
    /// A client metrics subscription (KIP-714).
    ClientMetrics,
    /// A group (KIP-848).
    Group,
}

impl ConfigKind {
    /// All types that can be stored in the metadata log.
    pub const ALL: [ConfigKind; 4] =
        [ConfigKind::Topic, ConfigKind::Broker, ConfigKind::ClientMetrics, ConfigKind::Group];

    /// Returns the code used in requests and records.
    pub const fn code(self) -> i8 {
        match self {
            ConfigKind::Topic => 2,
            ConfigKind::Broker => 4,
            ConfigKind::ClientMetrics => 16,
            ConfigKind::Group => 32,
        }
    }

    /// Returns the type for a code, or `None` if it cannot be stored, like broker loggers (8).
    pub fn from_code(code: i8) -> Option<ConfigKind> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }

    /// Returns `ConfigResource.Type.name`.
    pub const fn name(self) -> &'static str {
        match self {
            ConfigKind::Topic => "TOPIC",
            ConfigKind::Broker => "BROKER",
            ConfigKind::ClientMetrics => "CLIENT_METRICS",
            ConfigKind::Group => "GROUP",
        }
    }
}

/// A resource that has dynamic configs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// Resource type.
    pub kind: ConfigKind,
    /// Resource name. Empty for the cluster-wide broker defaults.
    pub name: Arc<str>,
}

impl ConfigResource {
    /// Creates a resource from its type and name.
    pub fn new(kind: ConfigKind, name: impl AsRef<str>) -> ConfigResource {
        ConfigResource { kind, name: Arc::from(name.as_ref()) }
    }

    /// Returns the resource for a topic.
    pub fn topic(name: &str) -> ConfigResource {
        Self::new(ConfigKind::Topic, name)
    }

    /// Returns the resource for one broker.
    pub fn broker(id: BrokerId) -> ConfigResource {
        Self::new(ConfigKind::Broker, id.to_string())
    }

    /// Returns the resource for the cluster-wide broker defaults.
    pub fn all_brokers() -> ConfigResource {
        Self::new(ConfigKind::Broker, "")
    }
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConfigResource(type={}, name='{}')", self.kind.name(), self.name)
    }
}

/// Finalized feature levels; a feature at level 0 is absent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Features {
    pub(super) levels: BTreeMap<String, i16>,
}

impl Features {
    /// Returns a feature's level, or 0 if it is disabled.
    pub fn level(&self, name: &str) -> i16 {
        self.levels.get(name).copied().unwrap_or(0)
    }

    /// Returns the level of `metadata.version`, or 0 before the cluster is bootstrapped.
    pub fn metadata_version(&self) -> i16 {
        self.level(METADATA_VERSION_FEATURE)
    }

    /// Returns whether `metadata.version` has records for controller registrations (KIP-919, 3.7-IV0).
    pub fn registers_controllers(&self) -> bool {
        self.metadata_version() >= 15
    }

    /// Returns whether `metadata.version` stores the log directories of brokers and replicas (KIP-858, 3.7-IV2).
    pub fn assigns_directories(&self) -> bool {
        self.metadata_version() >= 17
    }

    /// Returns whether `metadata.version` stores cordoned log directories (KIP-1066, 4.3-IV0).
    pub fn cordons_directories(&self) -> bool {
        self.metadata_version() >= 30
    }

    /// Returns all enabled features, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, i16)> {
        self.levels.iter().map(|(name, level)| (name.as_str(), *level))
    }
}

/// Position of an image in the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// Offset of the last applied record, or -1.
    pub offset: Offset,
    /// Epoch of that record.
    pub epoch: LeaderEpoch,
}

impl Default for LogPosition {
    fn default() -> Self {
        LogPosition { offset: Offset::NONE, epoch: LeaderEpoch(0) }
    }
}

/// A client quota entity as (type, name) pairs sorted by type. A `None` name is the default entity of that type.
pub type QuotaEntity = Vec<(String, Option<String>)>;

pub(super) fn quota_entity(parts: &[EntityData]) -> QuotaEntity {
    let mut entity: QuotaEntity = parts.iter().map(|p| (p.entity_type.clone(), p.entity_name.clone())).collect();
    entity.sort();
    entity
}

/// The cluster metadata at one offset of the metadata log. Cloning only increments a few reference counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MetadataImage {
    pub(super) position: LogPosition,
    pub(super) features: Arc<Features>,
    pub(super) kraft_version: i16,
    pub(super) brokers: Arc<BTreeMap<BrokerId, Arc<BrokerRegistration>>>,
    pub(super) controllers: Arc<BTreeMap<BrokerId, RegisterControllerRecord>>,
    pub(super) topics: Shards<Uuid, Arc<TopicImage>>,
    pub(super) topic_ids: Shards<TopicName, Uuid>,
    pub(super) configs: Shards<ConfigResource, Arc<BTreeMap<String, String>>>,
    pub(super) quotas: Arc<BTreeMap<QuotaEntity, BTreeMap<String, f64>>>,
    pub(super) acls: Arc<BTreeMap<Uuid, AccessControlEntryRecord>>,
    pub(super) scram: Arc<BTreeMap<(String, i8), UserScramCredentialRecord>>,
    pub(super) tokens: Arc<BTreeMap<String, DelegationTokenRecord>>,
    pub(super) next_producer_id: i64,
    /// The code of Kafka's `ZkMigrationState`. It is 0 unless the cluster began with ZooKeeper.
    pub(super) zk_migration_state: i8,
    pub(super) partition_count: usize,
    pub(super) placement: super::placement::Placement,
}

impl MetadataImage {
    /// Returns the image's position in the log.
    pub fn position(&self) -> LogPosition {
        self.position
    }

    /// Returns the offset of the last record in this image.
    pub fn offset(&self) -> Offset {
        self.position.offset
    }

    /// Returns the finalized features.
    pub fn features(&self) -> &Features {
        &self.features
    }

    /// Returns the level of `kraft.version`, which comes from control records, not metadata records. It is 1 once the
    /// log lists the voters with their directory IDs.
    pub fn kraft_version(&self) -> i16 {
        self.kraft_version
    }

    /// Returns the registered brokers, sorted by ID.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
        self.brokers.values()
    }

    /// Returns a broker's registration.
    pub fn broker(&self, id: BrokerId) -> Option<&Arc<BrokerRegistration>> {
        self.brokers.get(&id)
    }

    /// Returns whether a broker is registered, unfenced and not shutting down.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(|broker| broker.is_active())
    }

    /// Returns whether a broker has a replica of the partition in an online log directory.
    pub fn is_replica_online(&self, partition: &PartitionImage, id: BrokerId) -> bool {
        self.broker(id).zip(partition.directory_of(id)).is_some_and(|(broker, dir)| broker.has_online_dir(dir))
    }

    /// Returns whether a broker's replica of the partition is demoted.
    pub fn is_demoted(&self, partition: &PartitionImage, id: BrokerId) -> bool {
        let demotion = self.broker(id).and_then(|broker| broker.demotion.as_ref());
        demotion.is_some_and(|demotion| partition.directory_of(id).is_some_and(|dir| demotion.covers(dir)))
    }

    /// Returns the registered controllers, sorted by ID.
    pub fn controllers(&self) -> impl Iterator<Item = &RegisterControllerRecord> {
        self.controllers.values()
    }

    /// Returns a controller's registration.
    pub fn controller(&self, id: BrokerId) -> Option<&RegisterControllerRecord> {
        self.controllers.get(&id)
    }

    /// Looks up a topic by name.
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(self.topic_ids.get(name)?)
    }

    /// Looks up a topic by ID.
    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.topics.get(&id)
    }

    /// Returns a topic's ID.
    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topic_ids.get(name).copied()
    }

    /// Looks up a partition by topic name and index.
    pub fn partition(&self, topic: &str, index: PartitionId) -> Option<&Arc<PartitionImage>> {
        self.topic(topic)?.partition(index)
    }

    /// Returns all topics, in arbitrary order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.topics.values()
    }

    /// Returns the number of topics.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// Returns the number of partitions.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// Returns a resource's dynamic config overrides, without inherited values.
    pub fn config(&self, resource: &ConfigResource) -> Option<&Arc<BTreeMap<String, String>>> {
        self.configs.get(resource)
    }

    /// Returns all resources that have dynamic configs.
    pub fn configs(&self) -> impl Iterator<Item = (&ConfigResource, &Arc<BTreeMap<String, String>>)> {
        self.configs.iter()
    }

    /// Returns all client quotas by entity.
    pub fn quotas(&self) -> impl Iterator<Item = (&QuotaEntity, &BTreeMap<String, f64>)> {
        self.quotas.iter()
    }

    /// Returns the quotas of one entity.
    pub(crate) fn quotas_of(&self, entity: &QuotaEntity) -> Option<&BTreeMap<String, f64>> {
        self.quotas.get(entity)
    }

    /// Returns all ACLs.
    pub fn acls(&self) -> impl Iterator<Item = &AccessControlEntryRecord> {
        self.acls.values()
    }

    /// Returns all SCRAM credentials.
    pub fn scram_credentials(&self) -> impl Iterator<Item = &UserScramCredentialRecord> {
        self.scram.values()
    }

    /// Returns all delegation tokens.
    pub fn delegation_tokens(&self) -> impl Iterator<Item = &DelegationTokenRecord> {
        self.tokens.values()
    }

    /// Returns the first producer ID of the next block.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }
}
