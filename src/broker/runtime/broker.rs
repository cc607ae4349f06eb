//! The broker as the APIs see it: its partitions, the metadata image, and what it was told to be.

use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use super::access::Access;
use super::audit::Audit;
use super::cleaner::Cleaner;
use super::config_rules::in_force;
use super::controller_link::ControllerLink;
use super::directory_reports::DirectoryReports;
use super::groups::GroupCoordinator;
use super::logins::Logins;
use super::metadata::MetadataCache;
use super::metrics::Metrics;
use super::moves::mover::Mover;
use super::partition::{Partition, PartitionConfig};
use super::peers::Peers;
use super::producer_ids::ProducerIdStock;
use super::quotas::Quotas;
use super::replicas::{Placement, Replicas};
use super::replication::{IsrContext, Replication};
use super::response_cache::{ResponseCache, Stamp};
use super::session_changes::SessionChanges;
use super::transactions::TransactionCoordinator;
use logbus_config::{BrokerConfig, TopicConfig};
use logbus_model::{
    BrokerId, ErrorCode, LeaderEpoch, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TimestampMs, TopicPartition, Uuid,
};
use logbus_state::fetch_session::FetchSessions;
use logbus_state::metadata::{
    ConfigKind, ConfigResource, DirectoryId, KRAFT_FEATURE, LocalChange, MetadataImage, MetadataUpdate, PartitionImage,
    RecoveryState, TRANSACTION_FEATURE,
};
use logbus_state::partition::{Assignment, ReplicaEligibility};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::api_versions::{ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey};

/// The settings that the hot path reads, taken out of the table once.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: usize,
    /// `replica.selector.class` is [`RACK_AWARE_SELECTOR`]: consumers are sent to replicas in their rack (KIP-392).
    pub rack_aware: bool,
}

/// The one rule that sends consumers to a replica near them.
pub const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// One broker.
#[derive(Debug)]
pub struct Broker {
    /// `node.id`.
    pub id: BrokerId,
    /// The cluster's id.
    pub cluster_id: String,
    /// Settings as started.
    pub config: Arc<BrokerConfig>,
    /// The same with the dynamic ones of the image over them: what topics take their defaults from.
    pub in_force: ArcSwap<BrokerConfig>,
    /// Settings of the hot path.
    pub settings: Settings,
    /// Partitions.
    pub replicas: Arc<Replicas>,
    /// Those of them that follow another broker.
    pub replication: Arc<Replication>,
    /// The metadata image, replaced whole at every change.
    pub metadata: Arc<MetadataCache>,
    /// The way to the controller.
    pub controller: ControllerLink,
    /// What the controller is to be told of directories.
    pub directories: Arc<DirectoryReports>,
    /// Moves replicas between log directories.
    pub mover: Mover,
    /// Compacts logs.
    pub cleaner: Cleaner,
    /// Groups and their offsets.
    pub groups: GroupCoordinator,
    /// Transactions.
    pub transactions: TransactionCoordinator,
    /// Other brokers.
    pub peers: Peers,
    /// Producer ids in stock.
    pub producer_ids: ProducerIdStock,
    /// When the broker started.
    pub started: TimestampMs,
    /// Fetch sessions.
    pub fetch_sessions: Mutex<FetchSessions<Arc<SessionChanges>>>,
    /// Who may do what.
    pub access: Access,
    /// Who did what.
    pub audit: Arc<Audit>,
    /// Who may log in.
    pub logins: Logins,
    /// How much clients may use.
    pub quotas: Quotas,
    /// Counters.
    pub metrics: Arc<Metrics>,
    /// Encoded answers that many ask for.
    pub response_cache: ResponseCache,
}

impl Broker {
    /// The newest image, and the stamp of what is answered from it.
    pub fn stamped_image(&self) -> (Arc<MetadataImage>, Stamp) {
        let controller = self.controller.quorum().leadership().borrow().leader;
        let image = self.metadata.image();
        let stamp = Stamp { image: image.position(), controller };
        (image, stamp)
    }

    /// NOT_LEADER_OR_FOLLOWER when the metadata knows the partition, though this broker does not hold it.
    pub fn leader_elsewhere(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<ErrorCode> {
        self.leader_of(topic, topic_id, partition).map(|_| ErrorCode::NotLeaderOrFollower)
    }

    /// The leader of a partition, named by topic or by id.
    pub fn leader_of(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<(BrokerId, LeaderEpoch)> {
        let image = self.metadata.peek();
        let topic = if topic_id.is_zero() { image.topic(topic) } else { image.topic_by_id(topic_id) }?;
        topic.partition(partition).map(|p| (p.leader, p.leader_epoch))
    }

    /// The leader that an answer names for those who asked the wrong broker (KIP-951). Nobody is named where nobody leads:
    /// librdkafka up to 2.16 crashes when one of several partitions is said to have the leader -1.
    pub fn leader_to_name(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<(BrokerId, LeaderEpoch)> {
        self.leader_of(topic, topic_id, partition).filter(|(leader, _)| *leader != BrokerId::NONE)
    }

    /// What the task needs that takes in-sync sets to the controller ([`super::replication::isr::run`]).
    pub fn isr_context(&self) -> IsrContext {
        IsrContext {
            me: self.id,
            replicas: Arc::clone(&self.replicas),
            metadata: Arc::clone(&self.metadata),
            max_lag_ms: self.config.replica_lag_time_max_ms(),
        }
    }

    /// What the metadata says of a broker now.
    pub fn standing(&self, id: BrokerId) -> ReplicaEligibility {
        standing(&self.metadata.peek(), id)
    }

    /// Host, port and rack of a broker, as clients of `listener` reach it.
    pub fn endpoint_of(&self, node_id: i32, listener: &str) -> Option<(String, i32, Option<String>)> {
        let image = self.metadata.peek();
        let broker = image.broker(BrokerId(node_id))?;
        let endpoint = broker.endpoint(listener)?;
        Some((endpoint.host.to_string(), i32::from(endpoint.port), broker.rack.as_deref().map(str::to_owned)))
    }

    /// Adds supported and finalized features. Clients before version 4 reject a lowest level of zero (KIP-584).
    pub fn describe_features(image: &MetadataImage, version: i16, response: &mut ApiVersionsResponse) {
        response.supported_features = logbus_state::metadata::SUPPORTED_FEATURES
            .iter()
            .filter(|f| version >= 4 || f.min > 0)
            .map(|f| SupportedFeatureKey { name: f.name.to_owned(), min_version: f.min, max_version: f.max })
            .collect();
        let finalized = |name: &str, level: i16| FinalizedFeatureKey {
            name: name.to_owned(),
            max_version_level: level,
            min_version_level: level,
        };
        // Zero is what clients take a feature for that is not named.
        let kraft_version = Some(image.kraft_version()).filter(|level| *level > 0);
        let kraft_version = kraft_version.map(|level| finalized(KRAFT_FEATURE, level));
        response.finalized_features_epoch = image.offset().get();
        response.finalized_features =
            image.features().iter().map(|(name, level)| finalized(name, level)).chain(kraft_version).collect();
    }

    /// The effective settings of a topic.
    pub fn topic_config(&self, image: &MetadataImage, topic: &str) -> TopicConfig {
        let overrides = image.config(&ConfigResource::topic(topic));
        let pairs = overrides.iter().flat_map(|map| map.iter().map(|(k, v)| (k.as_str(), v.as_str())));
        TopicConfig::new(&self.in_force.load(), pairs)
    }

    /// Puts the dynamic settings of an image in force.
    fn take_dynamic(&self, image: &MetadataImage) {
        let (config, dropped) = in_force(&self.config, image, self.id);
        for (name, why) in dropped {
            tracing::warn!(name, "a dynamic setting does not hold, and the one below it does: {why}");
        }
        self.replication.set_fetchers(usize::try_from(config.num_replica_fetchers()).unwrap_or(1));
        self.in_force.store(Arc::new(config));
    }

    /// Has the controller told where a replica lies, if it thinks otherwise.
    fn tell_of_directory(&self, topic_id: Uuid, partition: i32, state: &PartitionImage) {
        let known = state.directory_of(self.id);
        let Ok(held) = self.replicas.by_id(topic_id, partition) else { return };
        let Some(log_dir) = self.replicas.dirs().at(&held.log_dir()) else { return };
        let dir = log_dir.id();
        if let Some(future) = self.replicas.futures().of((topic_id, partition))
            && (known == Some(dir) || known == Some(future.to()))
        {
            // It is on its way there: the one who moves it tells, and waits for this.
            self.replicas.futures().nudge((topic_id, partition));
            return;
        }
        let is_gone = |id| !DirectoryId::is_reserved(id) && self.replicas.dirs().by_id(id).is_none();
        let is_led_elsewhere = state.leader != BrokerId::NONE && state.leader != self.id;
        let has_log = || log_dir.partition_path(held.name()).is_dir();
        if known.is_some_and(is_gone) && !is_led_elsewhere && state.relies_on(self.id) && !has_log() {
            // The disk was replaced by an empty one. The controller must not think that this replica is still what it was
            // before others have filled it: it could have it lead.
            if !state.relies_on_others_than(self.id) {
                let TopicPartition { topic, partition } = held.name();
                tracing::error!(partition = %held.name(), "the last replica in sync is out of service: its log directory is gone. Put that back, or give up what nobody else has: `logbus partitions elect {topic}:{partition} --unclean --yes`");
            }
            // News from the replay of the partition's life. Later news is of a replica that caught up with a leader, be it
            // with an empty partition.
            if !self.replicas.has_started() {
                self.directories.forget((topic_id, partition));
            }
        } else if known == Some(dir) {
            self.directories.forget((topic_id, partition));
        } else {
            self.directories.submit((topic_id, partition), dir);
        }
    }

    /// Deals with a replica whose log is damaged. While it is in sync and another one is too, the controller is told that
    /// it is lost, which takes it out of the in-sync set and the lead; then it fetches anew what is damaged. The last one
    /// in sync keeps what it has, and so does one that may be elected for it (KIP-966). Whether another one can serve
    /// instead.
    pub fn damaged(&self, partition: &Arc<Partition>) -> bool {
        let (topic_id, index) = partition.key();
        let image = self.metadata.image();
        let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return false };
        let has_other = state.isr.iter().any(|id| *id != self.id && image.is_active(*id));
        if state.isr.contains(&self.id) || state.elr().contains(&self.id) {
            if has_other {
                self.directories.submit((topic_id, index), DirectoryId::LOST);
            }
        } else if state.leader != BrokerId::NONE && partition.is_broken() && partition.reopen() {
            self.replicas.note_cut(partition);
            self.replication.leave((topic_id, index));
            // As the partition knows it: newer metadata may be on its way there, and tells of its leader itself.
            let (leader, epoch) = partition.leader();
            if leader != BrokerId::NONE && leader != self.id {
                self.replication.follow(partition, leader, epoch);
            }
        }
        has_other
    }

    /// Has the controller take a replica out of the in-sync set, and the lead, that has no room for records, if another one
    /// in sync may have it. It is told where the replica lies when that is done, and has it back once it has caught up.
    pub fn hand_over(&self, (topic_id, index): ReplicaKey) {
        let image = self.metadata.image();
        let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return };
        if state.isr.contains(&self.id) && state.isr.iter().any(|id| *id != self.id && image.is_active(*id)) {
            self.directories.submit((topic_id, index), DirectoryId::LOST);
        }
    }

    /// Begins, or ends, to coordinate what a partition of an internal topic keeps. `leads` is the epoch in which this broker
    /// leads it.
    fn coordinate(&self, topic: &str, partition: i32, leads: Option<LeaderEpoch>) {
        match (topic, leads) {
            (OFFSETS_TOPIC, Some(epoch)) => self.groups.engine().on_leadership(partition, epoch),
            (OFFSETS_TOPIC, None) => self.groups.engine().on_resign(partition),
            (TRANSACTIONS_TOPIC, Some(epoch)) => self.transactions.engine().on_leadership(partition, epoch),
            (TRANSACTIONS_TOPIC, None) => self.transactions.engine().on_resign(partition),
            _ => {}
        }
    }

    /// Brings the partitions of this broker to what a new image says.
    pub fn apply(&self, update: &MetadataUpdate) {
        let of_brokers = [ConfigResource::all_brokers(), ConfigResource::broker(self.id)];
        let has_new_defaults = of_brokers.iter().any(|resource| update.changes.configs.contains(resource));
        if has_new_defaults {
            self.take_dynamic(&update.new);
        }
        let mut configs: std::collections::HashMap<String, Arc<PartitionConfig>> = std::collections::HashMap::new();
        let mut config_of = |topic: &str| {
            if let Some(made) = configs.get(topic) {
                return Arc::clone(made);
            }
            let topic_config = self.topic_config(&update.new, topic);
            let made = Arc::new(PartitionConfig::from_topic(&topic_config, &self.in_force.load()));
            configs.insert(topic.to_owned(), Arc::clone(&made));
            made
        };
        let partitions = |topic| {
            let topic = update.new.topic(topic)?;
            Some(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
        };
        partitions(OFFSETS_TOPIC).into_iter().for_each(|count| self.groups.engine().set_partition_count(count));
        partitions(TRANSACTIONS_TOPIC)
            .into_iter()
            .for_each(|count| self.transactions.engine().set_partition_count(count));
        self.transactions.set_level(&self.in_force.load(), update.new.features().level(TRANSACTION_FEATURE));
        // Before anything is followed: a bound on replication holds from the first fetch on.
        let lower_min_isr = self.configure(update, has_new_defaults, &mut config_of);
        for change in update.changes.for_broker(self.id, &update.old, &update.new) {
            match change {
                LocalChange::Lead { topic, topic_id, partition, state, .. }
                | LocalChange::Follow { topic, topic_id, partition, state } => {
                    let config = config_of(topic.as_str());
                    let directory = state.directory_of(self.id);
                    let is_given_up = leads_anew(&state, self.id);
                    let assignment = assignment(&state);
                    let leads = state.leader == self.id;
                    let name = TopicPartition::new(topic.clone(), partition);
                    self.replicas.place(Placement { name, topic_id, assignment, directory, is_given_up, config });
                    self.tell_of_directory(topic_id, partition, &state);
                    self.set_source(topic_id, partition, &state);
                    self.look_after_broken(topic_id, partition);
                    self.coordinate(topic.as_str(), partition, leads.then_some(state.leader_epoch));
                }
                LocalChange::Remove { topic, topic_id, partition } => {
                    self.coordinate(topic.as_str(), partition, None);
                    self.replication.leave((topic_id, partition));
                    self.directories.forget((topic_id, partition));
                    // Also what was reassigned to others: a replica that is none any more takes no room.
                    self.replicas.remove(topic_id, partition, true);
                }
            }
        }
        for (partition, config) in lower_min_isr {
            partition.configure(config);
        }
        // Also those of which this broker had no replica: groups that it coordinates may have read them. What a start replays
        // is over: offsets that were stored without their topic's id may be of the one that has the name now.
        let deleted = update.changes.deleted_topics(&update.old, &update.new);
        if !deleted.is_empty() && self.replicas.has_started() {
            self.groups.on_topics_deleted(deleted);
        }
        self.tell_of_brokers(update);
        if update.changes.quotas {
            self.quotas.update(&update.new);
        }
    }

    /// Applies changed configs, and returns those that lower `min.insync.replicas`. The caller applies them after the new
    /// assignments: otherwise a leader that the same update replaces would commit records that its successor lacks.
    fn configure(
        &self,
        update: &MetadataUpdate,
        has_new_defaults: bool,
        config_of: &mut dyn FnMut(&str) -> Arc<PartitionConfig>,
    ) -> Vec<(Arc<Partition>, Arc<PartitionConfig>)> {
        if update.changes.configs.iter().any(|resource| resource.kind == ConfigKind::Broker) {
            self.replication.configure(&update.new);
            self.configure_directories(&update.new);
        }
        let partitions = if has_new_defaults {
            self.replicas.all()
        } else {
            let topics = update.changes.configs.iter().filter(|resource| resource.kind == ConfigKind::Topic);
            topics.flat_map(|topic| self.replicas.of_topic(&topic.name)).collect()
        };
        let mut deferred = Vec::new();
        for partition in partitions {
            let (old, new) = (partition.config(), config_of(partition.name().topic.as_str()));
            if new.min_insync < old.min_insync {
                partition.configure(Arc::new(PartitionConfig { min_insync: old.min_insync, ..(*new).clone() }));
                deferred.push((partition, new));
            } else if new != old {
                partition.configure(new);
            }
        }
        deferred
    }
}

impl Broker {
    /// Has a partition follow its leader, if there is one and it is another broker.
    fn set_source(&self, topic_id: Uuid, partition: i32, state: &PartitionImage) {
        let leads_or_waits = state.leader == self.id || state.leader == BrokerId::NONE;
        match self.replicas.by_id(topic_id, partition) {
            Ok(follower) if !leads_or_waits => {
                self.replication.follow(&follower, state.leader, state.leader_epoch);
            }
            _ => self.replication.leave((topic_id, partition)),
        }
    }

    /// A log that could not be opened may be made anew once this replica is not in sync any more. All of it is read for
    /// that, and nobody waits here for so long.
    fn look_after_broken(&self, topic_id: Uuid, partition: i32) {
        if let Ok(broken) = self.replicas.by_id(topic_id, partition)
            && broken.is_broken()
        {
            self.replicas.open_later(broken);
        }
    }

    /// Puts in force what the settings say of the log directories, for this broker or for all.
    pub fn configure_directories(&self, image: &MetadataImage) {
        let of = |resource, name: &str| image.config(&resource).and_then(|all| all.get(name).cloned());
        let dynamic =
            |name: &str| of(ConfigResource::broker(self.id), name).or_else(|| of(ConfigResource::all_brokers(), name));
        let rate = dynamic("replica.alter.log.dirs.io.max.bytes.per.second").and_then(|text| text.trim().parse().ok());
        let rate = rate.unwrap_or_else(|| self.config.replica_alter_log_dirs_io_max_bytes_per_second());
        self.replicas.futures().throttle().lock().set_rate(rate, TimestampMs::now());
        let cordoned: Vec<String> = match dynamic("cordoned.log.dirs") {
            Some(text) => text.split(',').map(|path| path.trim().to_owned()).filter(|path| !path.is_empty()).collect(),
            None => self.config.cordoned_log_dirs().to_vec(),
        };
        self.replicas.dirs().cordon(&cordoned);
    }

    /// Tells leaders of followers that were fenced, or are back.
    fn tell_of_brokers(&self, update: &MetadataUpdate) {
        let others: Vec<_> = update.changes.brokers.iter().filter(|id| **id != self.id).collect();
        if others.is_empty() {
            return;
        }
        let now = TimestampMs::steady();
        for partition in self.replicas.all() {
            for id in &others {
                partition.broker_changed(**id, standing(&update.new, **id), now);
            }
        }
    }
}

fn standing(image: &MetadataImage, id: BrokerId) -> ReplicaEligibility {
    image.broker(id).map_or_else(ReplicaEligibility::default, |registration| ReplicaEligibility {
        epoch: Some(registration.epoch),
        active: registration.is_active(),
    })
}

/// Whether a broker leads a partition that nobody else has, elected although its records are lost.
fn leads_anew(state: &PartitionImage, id: BrokerId) -> bool {
    state.leader == id && state.recovery == RecoveryState::Recovering && *state.replicas == [id]
}

fn assignment(state: &PartitionImage) -> Assignment {
    Assignment {
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
    }
}
