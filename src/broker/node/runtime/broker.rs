//! The broker state that request handlers use: partitions, the metadata image and the configuration.

mod lost_logs;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};

use crate::runtime::cluster::config_rules::effective_config;
use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::peers::Peers;
use crate::runtime::coordinators::coordinator::apply_size_limits;
use crate::runtime::coordinators::groups::GroupCoordinator;
use crate::runtime::coordinators::producer_ids::ProducerIdManager;
use crate::runtime::coordinators::transactions::TransactionCoordinator;
use crate::runtime::monitoring::metrics::Metrics;
use crate::runtime::partitions::fetch_sessions;
use crate::runtime::partitions::partition::{Partition, PartitionConfig};
use crate::runtime::partitions::replicas::{Placement, Removal, Replicas};
use crate::runtime::partitions::replication::{IsrContext, Replication, fetchers_per_leader};
use crate::runtime::partitions::session_changes::SessionChanges;
use crate::runtime::security::access::Access;
use crate::runtime::security::audit::Audit;
use crate::runtime::security::authentication::Authenticator;
use crate::runtime::security::quotas::Quotas;
use crate::runtime::storage::cleaner::Cleaner;
use crate::runtime::storage::directory_reports::DirectoryReports;
use crate::runtime::storage::moves::mover::Mover;
use crate::runtime::storage::tiering;
use crate::runtime::support::response_cache::{ResponseCache, Stamp};
use logbus_config::{BrokerConfig, TopicConfig};
use logbus_model::{
    BrokerId, ErrorCode, LeaderEpoch, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TimestampMs, TopicPartition, Uuid,
};
use logbus_state::fetch_session::FetchSessions;
use logbus_state::lost_data::{self, AssignedReplica, Loss};
use logbus_state::metadata::{
    ConfigKind, ConfigResource, DirectoryId, KRAFT_FEATURE, LocalChange, MetadataImage, MetadataUpdate, PartitionImage,
    RecoveryState, TRANSACTION_FEATURE,
};
use logbus_state::partition::{Assignment, ReplicaEligibility};
use logbus_state::reconcile::Reconciliation;
use logbus_state::repair::{self, RepairStep};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::api_versions::{ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey};

pub use logbus_model::OFFSETS_TOPIC;

/// Config values used on the hot path, read once from the config table.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: usize,
    /// Whether `replica.selector.class` is [`RACK_AWARE_SELECTOR`], which directs consumers to replicas in their rack
    /// (KIP-392).
    pub rack_aware: bool,
}

/// The only supported replica selector, which directs consumers to a replica in their rack.
pub(crate) const RACK_AWARE_SELECTOR: &str = logbus_config::effect::RACK_AWARE_SELECTOR;

/// The shared state of a broker.
#[derive(Debug)]
pub struct Broker {
    /// `node.id`.
    pub id: BrokerId,
    /// The cluster's id.
    pub cluster_id: String,
    /// The static config that the broker started with.
    pub config: Arc<BrokerConfig>,
    /// The static config overlaid with dynamic configs from the metadata image. Topics take their defaults from it.
    pub in_force: ArcSwap<BrokerConfig>,
    /// Config values for the hot path.
    pub settings: Settings,
    /// The replicas hosted on this broker.
    pub replicas: Arc<Replicas>,
    /// Replication for the partitions that this broker follows.
    pub replication: Arc<Replication>,
    /// The metadata image, replaced atomically on every change.
    pub metadata: Arc<MetadataCache>,
    /// The channel to the active controller.
    pub controller: ControllerLink,
    /// Directory assignments waiting to be sent to the controller.
    pub directories: Arc<DirectoryReports>,
    /// Moves replicas between log directories.
    pub mover: Mover,
    /// Compacts logs.
    pub cleaner: Cleaner,
    /// The group coordinator.
    pub groups: GroupCoordinator,
    /// The transaction coordinator.
    pub transactions: TransactionCoordinator,
    /// Connections to other brokers.
    pub peers: Peers,
    /// Producer ids allocated to this broker and not yet used.
    pub producer_ids: ProducerIdManager,
    /// The broker's start time.
    pub started: TimestampMs,
    /// The fetch session cache. Each session has a lock of its own, which is all that an incremental fetch takes.
    pub fetch_sessions: Mutex<FetchSessions<Arc<SessionChanges>>>,
    /// The authorizer.
    pub access: Access,
    /// The audit log.
    pub audit: Arc<Audit>,
    /// The authentication config and credentials.
    pub logins: Authenticator,
    /// Client quotas.
    pub quotas: Quotas,
    /// Broker metrics.
    pub metrics: Arc<Metrics>,
    /// Cache of encoded responses to frequent requests.
    pub response_cache: ResponseCache,
}

impl Broker {
    /// Returns the latest metadata image and the cache stamp for responses built from it.
    pub(crate) fn stamped_image(&self) -> (Arc<MetadataImage>, Stamp) {
        let controller = self.controller.quorum().leadership().borrow().leader;
        let image = self.metadata.image();
        let stamp = Stamp { image: image.position(), controller };
        (image, stamp)
    }

    /// Returns NOT_LEADER_OR_FOLLOWER if the partition exists in the metadata. Used for partitions that this broker
    /// does not host.
    pub(crate) fn leader_elsewhere(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<ErrorCode> {
        self.leader_of(topic, topic_id, partition).map(|_| ErrorCode::NotLeaderOrFollower)
    }

    /// Returns the leader and leader epoch of a partition, looked up by topic name or id.
    pub(crate) fn leader_of(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<(BrokerId, LeaderEpoch)> {
        let image = self.metadata.peek();
        let topic = if topic_id.is_zero() { image.topic(topic) } else { image.topic_by_id(topic_id) }?;
        topic.partition(partition).map(|partition| (partition.leader, partition.leader_epoch))
    }

    /// Returns the current leader to include in a response to a client that contacted the wrong broker (KIP-951).
    /// Returns `None` for a partition without a leader, because librdkafka up to 2.16 crashes if one of several
    /// partitions has leader -1.
    pub(crate) fn leader_hint(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<(BrokerId, LeaderEpoch)> {
        self.leader_of(topic, topic_id, partition).filter(|(leader, _)| *leader != BrokerId::NONE)
    }

    /// Returns the context for the task that sends ISR changes to the controller (`replication::isr::run`).
    pub(crate) fn isr_context(&self) -> IsrContext {
        IsrContext {
            me: self.id,
            replicas: Arc::clone(&self.replicas),
            metadata: Arc::clone(&self.metadata),
            max_lag_ms: self.config.replica_lag_time_max_ms(),
        }
    }

    /// Returns the host, port and rack of a broker for clients of `listener`.
    pub fn endpoint_of(&self, node_id: i32, listener: &str) -> Option<(String, i32, Option<String>)> {
        let image = self.metadata.peek();
        let broker = image.broker(BrokerId(node_id))?;
        let endpoint = broker.endpoint(listener)?;
        Some((endpoint.host.to_string(), i32::from(endpoint.port), broker.rack.as_deref().map(str::to_owned)))
    }

    /// Adds the supported and finalized features. Clients before version 4 reject a minimum level of zero (KIP-584).
    pub(crate) fn describe_features(image: &MetadataImage, version: i16, response: &mut ApiVersionsResponse) {
        response.supported_features = logbus_state::metadata::SUPPORTED_FEATURES
            .iter()
            .filter(|feature| version >= 4 || feature.min > 0)
            .map(|feature| SupportedFeatureKey {
                name: feature.name.to_owned(),
                min_version: feature.min,
                max_version: feature.max,
            })
            .collect();

        let finalized = |name: &str, level: i16| FinalizedFeatureKey {
            name: name.to_owned(),
            max_version_level: level,
            min_version_level: level,
        };
        // Clients treat a missing feature as level zero.
        let kraft_level = image.kraft_version();
        let kraft_version = if kraft_level > 0 { Some(finalized(KRAFT_FEATURE, kraft_level)) } else { None };
        response.finalized_features_epoch = image.offset().get();
        response.finalized_features =
            image.features().iter().map(|(name, level)| finalized(name, level)).chain(kraft_version).collect();
    }

    /// Returns the effective config of a topic.
    pub(crate) fn topic_config(&self, image: &MetadataImage, topic: &str) -> TopicConfig {
        let overrides = image.config(&ConfigResource::topic(topic));
        let pairs = overrides.iter().flat_map(|map| map.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let mut config = TopicConfig::new(&self.in_force.load(), pairs);
        tiering::protect_config(self, image, topic, &mut config);
        config
    }

    /// Applies the dynamic broker configs of an image.
    fn apply_dynamic_configs(&self, image: &MetadataImage) {
        let (config, dropped) = effective_config(&self.config, image, self.id);
        for (name, reason) in dropped {
            tracing::warn!(
                name,
                "ignoring invalid dynamic config, using the next value in order of precedence: {reason}"
            );
        }

        self.replication.set_fetchers(fetchers_per_leader(&config));
        self.in_force.store(Arc::new(config));
    }

    /// Reports a replica's log directory to the controller if the metadata has a different one.
    fn report_directory(&self, topic_id: Uuid, partition: i32, state: &PartitionImage) {
        let key = (topic_id, partition);
        let assigned = state.directory_of(self.id);
        let Ok(replica) = self.replicas.by_id(topic_id, partition) else { return };
        if replica.is_broken() && (state.leader == BrokerId::NONE || state.leader == self.id) {
            return;
        }

        let Some(log_dir) = self.replicas.dirs().at(&replica.log_dir()) else { return };
        let dir = log_dir.id();
        if let Some(future) = self.replicas.futures().of(key)
            && (assigned == Some(dir) || assigned == Some(future.to()))
        {
            // The replica is moving between log directories. The mover reports the new directory and waits for this
            // update.
            self.replicas.futures().nudge(key);
            return;
        }

        let is_gone = |id| !DirectoryId::is_reserved(id) && self.replicas.dirs().by_id(id).is_none();
        let is_led_elsewhere = state.leader != BrokerId::NONE && state.leader != self.id;
        let has_log = || log_dir.partition_path(replica.name()).is_dir();
        if assigned.is_some_and(is_gone) && !is_led_elsewhere && state.relies_on(self.id) && !has_log() {
            // The disk was replaced with an empty one. Do not report the new directory until the replica has caught up:
            // the controller would assume that it still has its data, and could elect it leader.
            if !state.relies_on_others_than(self.id) {
                let TopicPartition { topic, partition } = replica.name();
                tracing::error!(partition = %replica.name(), "the last in-sync replica is offline because its log directory is missing. Restore the \
                     directory, or accept data loss with `logbus partitions elect {topic}:{partition} --unclean \
                     --execute`");
            }

            // After startup, a report comes from a replica that has caught up with a leader, even if the partition is
            // empty.
            if !self.replicas.has_started() {
                self.directories.forget(key);
            }
        } else if assigned == Some(dir) {
            self.directories.forget(key);
        } else {
            self.directories.submit(key, dir);
        }
    }

    /// Handles a replica whose log is corrupt. Once the ISR can spare it, it is reported to the controller as lost, which
    /// removes it from the ISR and from leadership. It then fetches the corrupt part again. Returns whether another replica
    /// can serve the partition.
    pub(crate) fn handle_corrupt_replica(&self, partition: &Arc<Partition>) -> bool {
        let (topic_id, index) = partition.key();
        let image = self.metadata.image();
        let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return false };
        let others_in_sync = state.isr.iter().filter(|id| **id != self.id && image.is_active(**id)).count();

        if state.isr.contains(&self.id) || state.elr().contains(&self.id) {
            let min_insync = partition.config().min_insync;
            let step = repair::next_step(state, self.id, partition.damage(), others_in_sync, min_insync);
            partition.prepare_repair_step(step);

            if step != RepairStep::Wait {
                self.directories.submit((topic_id, index), DirectoryId::LOST);
            } else if others_in_sync > 0 {
                tracing::warn!(partition = %partition.name(), min_insync, "postponing the repair of the corrupt log until more replicas are in sync");
            }
        } else if state.leader == BrokerId::NONE {
            // Only unclean recovery may then elect it, which accepts the loss of what follows the valid prefix.
            if partition.has_valid_prefix() {
                self.directories.submit((topic_id, index), DirectoryId::LOST);
            }
        } else if partition.is_broken() && partition.reopen() {
            self.replicas.note_cut(partition);
            self.replication.leave((topic_id, index));
            // Use the partition's view of the leader. Newer metadata may not have been applied yet, and will set the
            // leader when it is.
            let (leader, epoch) = partition.leader();
            if leader != BrokerId::NONE && leader != self.id {
                self.replication.follow(partition, leader, epoch);
            }
        }

        others_in_sync > 0
    }

    /// Asks the controller to remove a replica that is out of disk space from the ISR and from leadership, if another
    /// in-sync replica is active. Afterwards the replica's directory is reported again, and it rejoins the ISR once it
    /// has space and has caught up.
    pub(crate) fn hand_over(&self, (topic_id, index): ReplicaKey) {
        let image = self.metadata.image();
        let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return };
        if state.isr.contains(&self.id) && state.isr.iter().any(|id| *id != self.id && image.is_active(*id)) {
            self.directories.submit((topic_id, index), DirectoryId::LOST);
        }
    }

    /// Starts or stops acting as coordinator for a partition of an internal topic. `leader_epoch` is set if this broker
    /// is its leader.
    fn update_coordinator(&self, topic: &str, partition: i32, leader_epoch: Option<LeaderEpoch>) {
        match (topic, leader_epoch) {
            (OFFSETS_TOPIC, Some(epoch)) => self.groups.engine().on_leadership(partition, epoch),
            (OFFSETS_TOPIC, None) => self.groups.engine().on_resign(partition),
            (TRANSACTIONS_TOPIC, Some(epoch)) => self.transactions.engine().on_leadership(partition, epoch),
            (TRANSACTIONS_TOPIC, None) => self.transactions.engine().on_resign(partition),
            (SHARE_STATE_TOPIC, _) => {
                if let Ok(coordinator) = self.groups.share_coordinator() {
                    coordinator.on_leader_change(partition, leader_epoch);
                }
            }
            _ => {}
        }
    }

    /// Applies the part of an update that changes no file: dynamic configs and quotas. Returns whether the defaults of
    /// topics may have changed.
    pub(crate) fn apply_to_node(&self, update: &MetadataUpdate) -> bool {
        let broker_resources = [ConfigResource::all_brokers(), ConfigResource::broker(self.id)];
        let has_new_defaults = broker_resources.iter().any(|resource| update.changes.configs.contains(resource));
        if has_new_defaults {
            self.apply_dynamic_configs(&update.new);
        }
        if update.changes.quotas {
            self.quotas.update(&update.new);
        }
        has_new_defaults
    }

    /// Compares the log directories with the first update after the broker has caught up.
    pub(crate) fn reconcile(&self, first: &MetadataUpdate) {
        self.replicas.dirs().compare_with_previous_run(first.changes.replaced_registration(self.id));
        let deleted = first.changes.removed_topics(&first.new);
        self.replicas.reconcile(Reconciliation { me: self.id, image: &first.new, deleted: &deleted });
    }

    /// Applies a metadata update to this broker's partitions.
    pub(crate) fn apply(&self, update: &MetadataUpdate) {
        fetch_sessions::metadata_changed(&self.fetch_sessions, TimestampMs::steady());
        let has_new_defaults = self.apply_to_node(update);
        if let Some(tiering) = self.replicas.tiering() {
            tiering.on_metadata(self, update);
        }
        self.apply_to_coordinators(update);

        // The partitions of a topic share one config.
        let mut configs: HashMap<String, Arc<PartitionConfig>> = HashMap::new();
        let mut config_of = |topic: &str| {
            if let Some(partition_config) = configs.get(topic) {
                return Arc::clone(partition_config);
            }
            let topic_config = self.topic_config(&update.new, topic);
            let partition_config = Arc::new(PartitionConfig::from_topic(&topic_config, &self.in_force.load()));
            configs.insert(topic.to_owned(), Arc::clone(&partition_config));
            partition_config
        };

        // Apply configs before starting fetchers, so that replication throttles apply from the first fetch.
        let withdrawal = self.withdraw_synced_replicas(update, has_new_defaults, &mut config_of);
        let lower_min_isr = self.configure(update, has_new_defaults, &mut config_of);
        drop(withdrawal);
        let losses = self.apply_to_replicas(update, &mut config_of);
        for (partition, config) in lower_min_isr {
            partition.configure(config);

            // The ISR may now be able to spare a damaged replica.
            let (topic_id, index) = partition.key();
            self.schedule_repair(topic_id, index);
        }

        for ((topic_id, index), loss) in losses {
            if let Ok(replica) = self.replicas.by_id(topic_id, index)
                && let Err(error) = replica.report_unknown_loss(loss.cause())
            {
                self.replicas.handle_log_error(&replica, &error);
            }
        }

        if let Some(tiering) = self.replicas.tiering() {
            tiering.on_placed(self, update);
        }
        self.forget_deleted_topics(update);
        self.groups.share_leader().on_metadata(self, update);
        self.notify_broker_changes(update);
        if update.changes.topics().next().is_some() || !update.changes.configs.is_empty() {
            self.replicas.review_synced_replicas();
        }
    }

    /// Withdraws the evidence of the replicas that stop syncing with this update, before they acknowledge another record.
    fn withdraw_synced_replicas(
        &self,
        update: &MetadataUpdate,
        has_new_defaults: bool,
        config_of: &mut dyn FnMut(&str) -> Arc<PartitionConfig>,
    ) -> Option<MutexGuard<'_, ()>> {
        let mut syncs = |topic: &str| config_of(topic).syncs_every_append();
        let mut changed_topics = update.changes.configs.iter().filter(|resource| resource.kind == ConfigKind::Topic);
        // The static config may have changed since the previous run.
        let is_first_update = update.old.offset().get() < 0;
        if !is_first_update && !has_new_defaults && changed_topics.all(|topic| syncs(&topic.name)) {
            return None;
        }

        let topic_syncs = |id| update.new.topic_by_id(id).is_some_and(|topic| syncs(topic.name.as_str()));
        Some(self.replicas.withdraw_synced_replicas(topic_syncs))
    }

    /// Passes an update on to the coordinators, before any of them gains or loses a partition through it.
    fn apply_to_coordinators(&self, update: &MetadataUpdate) {
        let partition_count = |topic| {
            let topic = update.new.topic(topic)?;
            Some(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
        };
        if let Some(count) = partition_count(OFFSETS_TOPIC) {
            self.groups.engine().set_partition_count(count);
        }
        if let Some(count) = partition_count(TRANSACTIONS_TOPIC) {
            self.transactions.engine().set_partition_count(count);
        }

        if let Ok(coordinator) = self.groups.share_coordinator() {
            coordinator.on_metadata(update);
        }
        self.transactions.set_level(&self.in_force.load(), update.new.features().level(TRANSACTION_FEATURE));
        apply_size_limits(self, update);
        self.groups.on_metadata(&self.in_force.load(), update);
    }

    /// Creates, updates and removes this broker's replicas, and returns the losses that the caller must record.
    fn apply_to_replicas(
        &self,
        update: &MetadataUpdate,
        config_of: &mut dyn FnMut(&str) -> Arc<PartitionConfig>,
    ) -> Vec<(ReplicaKey, Loss)> {
        let mut losses = Vec::new();
        let mut has_removals = false;
        for change in update.changes.for_broker(self.id, &update.old, &update.new) {
            match change {
                LocalChange::Lead { topic, topic_id, partition, state, .. }
                | LocalChange::Follow { topic, topic_id, partition, state } => {
                    let name = TopicPartition::new(topic.clone(), partition);
                    let replica = AssignedReplica { me: self.id, key: (topic_id, partition), state: &state, update };
                    if let Some(loss) = self.apply_to_replica(&name, replica, config_of(topic.as_str())) {
                        losses.push((replica.key, loss));
                    }
                }
                LocalChange::Remove { topic, topic_id, partition } => {
                    self.update_coordinator(topic.as_str(), partition, None);
                    self.replication.leave((topic_id, partition));
                    self.directories.forget((topic_id, partition));

                    let is_deleted = update.new.topic_by_id(topic_id).is_none();
                    let removal = if is_deleted { Removal::TopicDeleted } else { Removal::NotAssigned };
                    self.replicas.remove_replica(&TopicPartition::new(topic, partition), topic_id, removal);
                    has_removals = true;
                }
            }
        }

        self.replicas.track_leaderless(update);
        if has_removals {
            self.replicas.write_removals();
        }
        let removed: HashSet<Uuid> = update.changes.removed_topics(&update.new).into_keys().collect();
        if !removed.is_empty() {
            self.replicas.delete_set_aside_of(&removed);
        }

        losses
    }

    /// Drops the metrics, cleaner state and committed offsets of deleted topics. That includes topics that had no replica
    /// here, because groups coordinated here may have consumed them.
    fn forget_deleted_topics(&self, update: &MetadataUpdate) {
        let deleted = update.changes.deleted_topics(&update.old, &update.new);
        for (name, id) in &deleted {
            self.metrics.forget_topic(name);
            self.cleaner.forget_topic(*id);
        }
        if !deleted.is_empty() {
            self.groups.on_topics_deleted(deleted);
        }
    }

    /// Applies a partition's new state to this broker's replica, and returns the loss that the caller must record.
    fn apply_to_replica(
        &self,
        name: &TopicPartition,
        replica: AssignedReplica<'_>,
        config: Arc<PartitionConfig>,
    ) -> Option<Loss> {
        let AssignedReplica { key: (topic_id, partition), state, update, .. } = replica;

        let decision = self.decide_placement(name, replica);
        if decision.reports_lost_directory {
            self.report_lost_directory(name, replica.key);
        }
        if decision.placement == lost_data::Placement::AwaitOtherLeader {
            self.replicas.keep_offline(name.clone());
            return None;
        }

        // Until this process has registered, a leadership is that of the previous one.
        let is_leader = state.leader == self.id && self.replicas.dirs().allows_writes();
        if is_leader && state.recovery == RecoveryState::Recovering && state.replicas.len() > 1 {
            tracing::info!(partition = %name, leader_epoch = %state.leader_epoch, "became leader through an unclean election");
        }

        self.replicas.place(Placement {
            name: name.clone(),
            topic_id,
            assignment: assignment(state),
            directory: state.directory_of(self.id),
            is_given_up: decision.placement == lost_data::Placement::GivenUp,
            config,
        });
        if let Some(epoch) = update.changes.unclean_election(topic_id, partition)
            && let Ok(placed) = self.replicas.by_id(topic_id, partition)
        {
            placed.note_unclean_election(epoch);
        }

        self.update_fetcher(topic_id, partition, state);
        self.report_directory(topic_id, partition, state);
        self.schedule_repair(topic_id, partition);
        let leader_epoch = if is_leader { Some(state.leader_epoch) } else { None };
        self.update_coordinator(name.topic.as_str(), partition, leader_epoch);

        decision.loss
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
            let old = partition.config();
            let new = config_of(partition.name().topic.as_str());
            if new.min_insync < old.min_insync {
                partition.configure(Arc::new(PartitionConfig { min_insync: old.min_insync, ..(*new).clone() }));
                deferred.push((partition, new));
            } else if new != old {
                partition.configure(new);
            }
        }
        deferred
    }

    /// Starts fetching from a partition's leader if that is another broker, and stops fetching otherwise.
    fn update_fetcher(&self, topic_id: Uuid, partition: i32, state: &PartitionImage) {
        let is_led_elsewhere = state.leader != self.id && state.leader != BrokerId::NONE;
        match self.replicas.by_id(topic_id, partition) {
            Ok(follower) if is_led_elsewhere => {
                if (follower.has_damage() || follower.is_incomplete()) && !follower.is_in_isr() {
                    // A new start truncates the damage. That must precede the report of the replica's directory, after
                    // which a fetch at its old end would let it rejoin the ISR.
                    self.replication.leave((topic_id, partition));
                }
                self.replication.follow(&follower, state.leader, state.leader_epoch);
            }
            _ => self.replication.leave((topic_id, partition)),
        }
    }

    /// Schedules the next step of a corrupt replica's repair, which depends on the ISR. It may read the whole log, so it
    /// runs in the background.
    fn schedule_repair(&self, topic_id: Uuid, partition: i32) {
        if let Ok(replica) = self.replicas.by_id(topic_id, partition)
            && (replica.is_broken() || replica.has_damage())
        {
            self.replicas.open_later(replica);
        }
    }

    /// Applies the log directory configs, set either for this broker or as cluster-wide defaults.
    pub(crate) fn configure_directories(&self, image: &MetadataImage) {
        let lookup = |resource, name: &str| image.config(&resource).and_then(|all| all.get(name).cloned());
        let dynamic = |name: &str| {
            lookup(ConfigResource::broker(self.id), name).or_else(|| lookup(ConfigResource::all_brokers(), name))
        };

        let rate = dynamic("replica.alter.log.dirs.io.max.bytes.per.second").and_then(|text| text.trim().parse().ok());
        let rate = rate.unwrap_or_else(|| self.config.replica_alter_log_dirs_io_max_bytes_per_second());
        self.replicas.futures().throttle().lock().set_rate(rate, TimestampMs::now());

        let cordoned: Vec<String> = match dynamic("cordoned.log.dirs") {
            Some(text) => text.split(',').map(|path| path.trim().to_owned()).filter(|path| !path.is_empty()).collect(),
            None => self.config.cordoned_log_dirs().to_vec(),
        };
        self.replicas.dirs().cordon(&cordoned);
    }

    /// Notifies partition leaders of brokers that were fenced or unfenced, or that lost a log directory.
    fn notify_broker_changes(&self, update: &MetadataUpdate) {
        let others: Vec<_> = update.changes.brokers.iter().filter(|id| **id != self.id).collect();
        if others.is_empty() {
            return;
        }
        self.replicas.maintenance().broker_changed();

        let now = TimestampMs::steady();
        for partition in self.replicas.all() {
            for id in &others {
                partition.broker_changed(**id, ReplicaEligibility::of_replica(&update.new, **id, partition.key()), now);
            }
        }
    }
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
