//! This broker's group coordinator, which converts client requests to state machine commands.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwapOption;

use super::configs;
use super::topic_creations::TopicCreations;
use crate::runtime::coordinators::coordinator::{CoordinatorLog, Engine, EngineSettings, LiveShard, Transaction};
use crate::runtime::coordinators::share_fetch::ShareLeader;
use crate::runtime::coordinators::share_state::ShareCoordinator;
use logbus_config::BrokerConfig;
use logbus_model::{ErrorCode, PartitionId, TopicName, Uuid};
use logbus_state::groups::{
    Command, Commit, CommittedOffset, DeleteOffsets, Environment, GroupConfig, GroupConfigs, GroupDescription,
    GroupListing, GroupResponse, Heartbeat, Join, JoinResult, Leave, LeaveResult, Shard, Sync, SyncResult,
};
use logbus_state::metadata::{ConfigKind, MetadataUpdate};
use logbus_wire::batch::EndTxnMarker;
use logbus_wire::messages::list_groups::ListedGroup;

/// Config of the group coordinator.
#[derive(Clone, Debug)]
pub(crate) struct CoordinatorSettings {
    /// Config of the group state machines.
    pub groups: GroupConfig,
    /// `offsets.commit.timeout.ms`: how long a client waits for a coordinator write.
    pub commit_timeout: Duration,
    /// Maximum batch size: `max.message.bytes` of `__consumer_offsets`.
    pub max_batch_bytes: usize,
    /// `offsets.topic.num.partitions`: the partition count to assume until the topic exists.
    pub partitions: i32,
}

impl CoordinatorSettings {
    /// Reads the settings from the broker config.
    pub fn from_config(config: &BrokerConfig) -> CoordinatorSettings {
        let defaults = CoordinatorSettings::default();
        let at_least_zero = |n: i32| usize::try_from(n).unwrap_or(0);
        CoordinatorSettings {
            groups: GroupConfig {
                min_session_timeout_ms: config.group_min_session_timeout_ms(),
                max_session_timeout_ms: config.group_max_session_timeout_ms(),
                initial_rebalance_delay_ms: config.group_initial_rebalance_delay_ms(),
                max_size: at_least_zero(config.group_max_size()),
                offset_metadata_max: at_least_zero(config.offset_metadata_max_bytes()),
                offsets_retention_ms: i64::from(config.offsets_retention_minutes()) * 60_000,
                offsets_retention_check_interval_ms: config.offsets_retention_check_interval_ms(),
                ..defaults.groups
            },
            commit_timeout: Duration::from_millis(u64::try_from(config.offsets_commit_timeout_ms()).unwrap_or(0)),
            max_batch_bytes: at_least_zero(config.message_max_bytes()),
            partitions: config.offsets_topic_num_partitions(),
        }
    }
}

impl Default for CoordinatorSettings {
    fn default() -> Self {
        CoordinatorSettings {
            groups: GroupConfig::default(),
            commit_timeout: Duration::from_millis(5_000),
            max_batch_bytes: 1_048_588,
            partitions: 50,
        }
    }
}

/// Maximum length of a string in a stored key or member. These strings have int16 lengths.
pub(crate) const MAX_STRING_BYTES: usize = 32_000;

/// The group coordinator. Cheap to clone.
#[derive(Clone)]
pub struct GroupCoordinator {
    engine: Engine<Shard>,
    share_coordinator: Arc<OnceLock<ShareCoordinator>>,
    share_leader: Arc<ShareLeader>,
    /// The configs of consumer, share and streams groups. `None` before the first metadata update.
    configs: Arc<ArcSwapOption<GroupConfigs>>,
    topic_creations: Arc<TopicCreations>,
}

/// A committed offset, as OffsetFetch returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FetchedOffset {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: PartitionId,
    /// The committed offset.
    pub committed: CommittedOffset,
    /// Whether an open transaction may still change the offset, and the client requires stable offsets.
    pub is_unstable: bool,
}

impl std::fmt::Debug for GroupCoordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GroupCoordinator").finish_non_exhaustive()
    }
}

impl GroupCoordinator {
    /// Creates a coordinator that does not lead any partition yet.
    pub(crate) fn new(log: Arc<dyn CoordinatorLog>, settings: CoordinatorSettings) -> GroupCoordinator {
        let CoordinatorSettings { groups, commit_timeout, max_batch_bytes, partitions } = settings;
        let settings = EngineSettings { write_timeout: commit_timeout, max_batch_bytes, partitions };
        GroupCoordinator {
            engine: Engine::new(log, groups, settings),
            share_coordinator: Arc::default(),
            share_leader: Arc::default(),
            configs: Arc::default(),
            topic_creations: Arc::default(),
        }
    }

    /// Returns the engine that runs the group state machines.
    pub(crate) const fn engine(&self) -> &Engine<Shard> {
        &self.engine
    }

    /// Returns this broker's share sessions and share partitions.
    pub(crate) const fn share_leader(&self) -> &Arc<ShareLeader> {
        &self.share_leader
    }

    /// Sets this broker's share coordinator. Only the first call takes effect.
    pub(crate) fn set_share_coordinator(&self, coordinator: ShareCoordinator) {
        let _ = self.share_coordinator.set(coordinator);
    }

    /// Returns this broker's share coordinator, or COORDINATOR_NOT_AVAILABLE if it has not started.
    pub(crate) fn share_coordinator(&self) -> Result<&ShareCoordinator, ErrorCode> {
        self.share_coordinator.get().ok_or(ErrorCode::CoordinatorNotAvailable)
    }

    /// Passes a new metadata image, and the group configs in it, to the groups.
    pub(crate) fn on_metadata(&self, config: &BrokerConfig, update: &MetadataUpdate) {
        if update.changes.is_empty() {
            return;
        }
        let mut changed = update.changes.configs.iter();
        let has_changed = changed.any(|resource| matches!(resource.kind, ConfigKind::Group | ConfigKind::Broker));
        let max_batch_bytes = self.engine.max_batch_bytes();
        let current = self
            .configs
            .load_full()
            .filter(|old| !has_changed && old.defaults.consumer.max_batch_bytes == max_batch_bytes);
        let configs = current.unwrap_or_else(|| Arc::new(configs::read(config, &update.new, max_batch_bytes)));
        self.configs.store(Some(Arc::clone(&configs)));
        let environment = Environment { image: Arc::clone(&update.new), configs };
        self.engine.set_input(move |shard| shard.set_environment(environment.clone()));
    }

    /// Returns the configs of consumer, share and streams groups.
    pub(crate) fn configs(&self) -> Arc<GroupConfigs> {
        self.configs.load_full().unwrap_or_default()
    }

    /// Returns the attempts to create the internal topics of streams groups.
    pub(crate) fn topic_creations(&self) -> &TopicCreations {
        &self.topic_creations
    }

    /// Writes tombstones for all groups' offsets of deleted topics, in the background.
    pub(crate) fn on_topics_deleted(&self, topics: HashMap<TopicName, Uuid>) {
        let topics = Arc::new(topics);
        for shard in self.engine.live_shards().1 {
            let topics = Arc::clone(&topics);
            logbus_tasks::spawn(async move {
                // Wait for in-flight commits, whose offsets the state machine does not have yet.
                shard.settled().await;
                shard.submit(Command::ForgetTopics(topics)).await
            });
        }
    }

    /// Returns the number of groups that this broker coordinates.
    #[cfg(test)]
    pub(crate) fn group_count(&self) -> usize {
        self.engine.live_shards().1.iter().filter_map(|shard| shard.read(Shard::group_count).ok()).sum()
    }

    /// Returns how many rebalances each group has started since this broker became its coordinator.
    pub fn rebalance_counts(&self) -> Vec<(Arc<str>, u64)> {
        let of_shard =
            |machine: &Shard| machine.rebalance_counts().map(|(id, n)| (Arc::clone(id), n)).collect::<Vec<_>>();
        self.engine.live_shards().1.iter().filter_map(|shard| shard.read(of_shard).ok()).flatten().collect()
    }

    /// Waits for a shard's in-flight writes to complete.
    ///
    /// # Errors
    /// NOT_COORDINATOR on timeout, as in Kafka (`handleOffsetFetchException`), because older consumers do not retry
    /// OffsetFetch after COORDINATOR_NOT_AVAILABLE.
    async fn wait_for_writes(&self, shard: &LiveShard<Shard>) -> Result<(), ErrorCode> {
        if self.engine.settled(shard).await { Ok(()) } else { Err(ErrorCode::NotCoordinator) }
    }

    /// Handles JoinGroup, with the reason that the client sent (KIP-800).
    pub(crate) async fn join(&self, join: Join, reason: Option<&str>) -> JoinResult {
        let member_id: Arc<str> = join.member_id.as_str().into();
        match self.try_join(join, reason).await {
            Ok(response) => response,
            Err(error) => JoinResult::error(error, member_id),
        }
    }

    async fn try_join(&self, join: Join, reason: Option<&str>) -> Result<JoinResult, ErrorCode> {
        validate_group_id(&join.group)?;
        let config = self.engine.config();
        if join.session_timeout_ms < config.min_session_timeout_ms
            || join.session_timeout_ms > config.max_session_timeout_ms
        {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        let texts = [join.instance_id.as_deref().unwrap_or(""), &join.client_id, &join.protocol_type];
        let names = join.protocols.iter().map(|p| &*p.name);
        if texts.into_iter().chain(names).any(|text| text.len() > MAX_STRING_BYTES) {
            return Err(ErrorCode::InvalidRequest);
        }
        let shard = self.engine.shard(&join.group)?;
        match shard.submit_with(|machine, to, now| machine.join(to, join, reason, now)).await? {
            GroupResponse::Join(response) => Ok(response),
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    /// Handles SyncGroup.
    pub(crate) async fn sync(&self, sync: Sync) -> SyncResult {
        let group = sync.group.clone();
        let response = match validate_group_id(&group) {
            Ok(()) => self.engine.submit(&group, Command::Sync(sync)).await,
            Err(error) => Err(error),
        };
        match response {
            Ok(GroupResponse::Sync(response)) => response,
            Ok(_) => SyncResult::error(ErrorCode::UnknownServerError),
            Err(error) => SyncResult::error(error),
        }
    }

    /// Handles Heartbeat. It succeeds while the group is loading, because the member could do nothing about an error.
    pub(crate) async fn heartbeat(&self, request: Heartbeat) -> ErrorCode {
        if let Err(error) = validate_group_id(&request.group) {
            return error;
        }
        let group = request.group.clone();
        match self.engine.submit(&group, Command::Heartbeat(request)).await {
            Ok(GroupResponse::Heartbeat(code)) => code,
            Ok(_) => ErrorCode::UnknownServerError,
            Err(ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
            Err(error) => error,
        }
    }

    /// Handles LeaveGroup, with the reasons that the client sent, in member order (KIP-800).
    pub(crate) async fn leave(&self, leave: Leave, reasons: &[Option<String>]) -> LeaveResult {
        let response = match validate_group_id(&leave.group).and_then(|()| self.engine.shard(&leave.group)) {
            Ok(shard) => {
                self.engine
                    .with_timeout(shard.submit_with(|machine, to, now| machine.leave(to, &leave, reasons, now)))
                    .await
            }
            Err(error) => Err(error),
        };
        let fail = |error| LeaveResult { error, members: Vec::new() };
        match response {
            Ok(GroupResponse::Leave(response)) => response,
            Ok(_) => fail(ErrorCode::UnknownServerError),
            Err(error) => fail(error),
        }
    }

    /// Handles OffsetCommit and returns one error code per offset, in order. The empty group id is allowed for backward
    /// compatibility.
    pub(crate) async fn commit(&self, commit: Commit) -> Vec<ErrorCode> {
        let group = commit.group.clone();
        let count = commit.offsets.len();
        if group.len() > MAX_STRING_BYTES {
            return vec![ErrorCode::InvalidGroupId; count];
        }
        match self.engine.write(&group, Command::Commit(commit)).await {
            Ok(GroupResponse::Commit(codes)) => codes,
            Ok(_) => vec![ErrorCode::UnknownServerError; count],
            Err(error) => vec![error; count],
        }
    }

    /// Handles TxnOffsetCommit and returns one error code per offset, in order. The offsets take effect when the
    /// producer's transaction commits.
    pub(crate) async fn commit_in(&self, transaction: Transaction, commit: Commit) -> Vec<ErrorCode> {
        let group = commit.group.clone();
        let count = commit.offsets.len();
        if let Err(error) = validate_group_id(&group) {
            return vec![error; count];
        }
        match self.engine.write_in(transaction, &group, Command::CommitInTransaction(commit)).await {
            Ok(GroupResponse::Commit(codes)) => codes,
            Ok(_) => vec![ErrorCode::UnknownServerError; count],
            Err(error) => vec![error; count],
        }
    }

    /// Writes a producer's transaction marker to a partition of `__consumer_offsets`.
    ///
    /// # Errors
    /// Fails if the append fails or this broker is not the partition's coordinator.
    pub(crate) async fn end_transaction(
        &self,
        partition: PartitionId,
        transaction: Transaction,
        marker: EndTxnMarker,
    ) -> Result<(), ErrorCode> {
        let shard = self.engine.shard_at(partition)?;
        self.engine.with_timeout(shard.end_transaction(transaction, marker)).await
    }

    /// Validates the member and epoch of an OffsetFetch.
    pub(crate) fn validate_fetch(&self, group: &str, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        self.engine.shard(group)?.read(|machine| machine.validate_fetch(group, member_id, epoch))?
    }

    /// Returns whether a group exists and is not a classic group.
    pub(crate) fn is_modern(&self, group: &str) -> bool {
        let group_type = self.engine.shard(group).and_then(|shard| shard.read(|machine| machine.modern_type(group)));
        matches!(group_type, Ok(Some(_)))
    }

    /// Handles OffsetFetch for the given partitions, in order. A partition without a committed offset gets `None`. With
    /// `stable`, the result includes every commit that was in flight when the request arrived, and a partition with a
    /// pending transactional commit gets UNSTABLE_OFFSET_COMMIT.
    ///
    /// # Errors
    /// Fails if this broker is not the group's coordinator, is still loading, or times out waiting for in-flight
    /// writes.
    pub(crate) async fn offsets(
        &self,
        group: &str,
        partitions: &[(Arc<str>, PartitionId)],
        stable: bool,
    ) -> Result<Vec<Result<Option<CommittedOffset>, ErrorCode>>, ErrorCode> {
        let shard = self.engine.shard(group)?;
        if stable {
            self.wait_for_writes(&shard).await?;
        }
        shard.read(|machine| {
            let position = |(topic, partition): &(Arc<str>, PartitionId)| {
                let is_unstable = stable && machine.is_unstable(group, topic, *partition);
                if is_unstable {
                    Err(ErrorCode::UnstableOffsetCommit)
                } else {
                    Ok(machine.offset(group, topic, *partition).cloned())
                }
            };
            partitions.iter().map(position).collect()
        })
    }

    /// Handles OffsetFetch for all partitions, ordered by topic and partition.
    ///
    /// # Errors
    /// Fails if this broker is not the group's coordinator, is still loading, or times out waiting for in-flight
    /// writes.
    pub(crate) async fn all_offsets(&self, group: &str, stable: bool) -> Result<Vec<FetchedOffset>, ErrorCode> {
        let shard = self.engine.shard(group)?;
        if stable {
            self.wait_for_writes(&shard).await?;
        }
        shard.read(|machine| {
            let fetched = |(topic, partition, committed): (&Arc<str>, PartitionId, &CommittedOffset)| FetchedOffset {
                topic: Arc::clone(topic),
                partition,
                committed: committed.clone(),
                is_unstable: stable && machine.is_unstable(group, topic, partition),
            };
            machine.offsets(group).map(fetched).collect()
        })
    }

    /// Handles OffsetDelete and returns one error code per partition, in order.
    ///
    /// # Errors
    /// The top-level error of the request.
    pub(crate) async fn delete_offsets(&self, delete: DeleteOffsets) -> Result<Vec<ErrorCode>, ErrorCode> {
        validate_group_id(&delete.group)?;
        let group = delete.group.clone();
        match self.engine.write(&group, Command::DeleteOffsets(delete)).await? {
            GroupResponse::DeleteOffsets(response) => response,
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    /// Handles DeleteGroups for one group.
    pub(crate) async fn delete_group(&self, group: &str) -> ErrorCode {
        match self.engine.write(group, Command::DeleteGroups(vec![group.to_owned()])).await {
            Ok(GroupResponse::DeleteGroups(codes)) => codes.first().copied().unwrap_or(ErrorCode::UnknownServerError),
            Ok(_) => ErrorCode::UnknownServerError,
            Err(error) => error,
        }
    }

    /// Returns the classic groups that this broker coordinates.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS while any shard is loading, or COORDINATOR_NOT_AVAILABLE if one failed to load.
    pub fn list(&self) -> Result<Vec<GroupListing>, ErrorCode> {
        self.collect(|machine, groups| groups.extend(machine.list()))
    }

    /// Handles ListGroups, returning every group that this broker coordinates.
    pub(crate) fn list_all(&self) -> Result<Vec<ListedGroup>, ErrorCode> {
        self.collect(|machine, groups| groups.extend(machine.list_all()))
    }

    fn collect<T>(&self, add: impl Fn(&Shard, &mut Vec<T>)) -> Result<Vec<T>, ErrorCode> {
        let mut groups = Vec::new();
        for shard in self.engine.all_shards()? {
            // A shard that has just stopped has no groups on this broker.
            let _ = shard.read(|machine| add(machine, &mut groups));
        }
        Ok(groups)
    }

    /// Handles DescribeGroups for one group. Returns `None` if it does not exist. A group with an empty id can exist,
    /// from old offset commits.
    ///
    /// # Errors
    /// Fails if this broker is not the group's coordinator or is still loading.
    pub(crate) fn describe(&self, group: &str) -> Result<Option<GroupDescription>, ErrorCode> {
        self.engine.shard(group)?.read(|machine| machine.describe(group))
    }
}

fn validate_group_id(group: &str) -> Result<(), ErrorCode> {
    if group.is_empty() || group.len() > MAX_STRING_BYTES { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
}
