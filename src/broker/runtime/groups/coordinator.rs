//! The group coordinator of this broker: what clients ask of groups, in the machine's words.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::runtime::coordinator::{CoordinatorLog, Engine, EngineSettings, LiveShard, Transaction};
use logbus_config::BrokerConfig;
use logbus_model::{ErrorCode, PartitionId, TopicName, Uuid};
use logbus_state::groups::{
    Answer, Command, Commit, CommittedOffset, DeleteOffsets, GroupConfig, GroupDescription, GroupListing, Heartbeat,
    Join, JoinAnswer, Leave, LeaveAnswer, Shard, Sync, SyncAnswer,
};
use logbus_wire::batch::EndTxnMarker;

/// Settings of the coordinator beside those of its machines.
#[derive(Clone, Debug)]
pub struct CoordinatorSettings {
    /// What the machines obey.
    pub groups: GroupConfig,
    /// `offsets.commit.timeout.ms`: how long a client waits for a write of the coordinator.
    pub commit_timeout: Duration,
    /// Largest batch that the coordinator appends: `max.message.bytes` of `__consumer_offsets`.
    pub max_batch_bytes: usize,
    /// `offsets.topic.num.partitions`: holds until the topic exists and says otherwise.
    pub partitions: i32,
}

impl CoordinatorSettings {
    /// What a broker's settings say.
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

/// Longest string that a persisted key or member can hold: they are written with int16 lengths.
const LONGEST_TEXT: usize = 32_000;

/// The group coordinator. Cheap to clone.
#[derive(Clone)]
pub struct GroupCoordinator(Engine<Shard>);

/// A committed position as OffsetFetch reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedOffset {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: PartitionId,
    /// The position.
    pub committed: CommittedOffset,
    /// A transaction is open that will say otherwise, or not, and whoever asked waits for that.
    pub is_unstable: bool,
}

impl std::fmt::Debug for GroupCoordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GroupCoordinator").finish_non_exhaustive()
    }
}

impl GroupCoordinator {
    /// A coordinator that leads no partition yet.
    pub fn new(log: Arc<dyn CoordinatorLog>, settings: CoordinatorSettings) -> GroupCoordinator {
        let CoordinatorSettings { groups, commit_timeout, max_batch_bytes, partitions } = settings;
        GroupCoordinator(Engine::new(
            log,
            groups,
            EngineSettings { write_timeout: commit_timeout, max_batch_bytes, partitions },
        ))
    }

    /// What runs the groups.
    pub const fn engine(&self) -> &Engine<Shard> {
        &self.0
    }

    /// Topics were deleted: tombstones for the offsets of all groups follow, in the background.
    pub fn on_topics_deleted(&self, topics: HashMap<TopicName, Uuid>) {
        let topics = Arc::new(topics);
        for shard in self.0.live_shards().1 {
            let topics = Arc::clone(&topics);
            tokio::spawn(async move {
                // The machine does not know yet what a commit under way will leave.
                shard.settled().await;
                shard.submit(Command::ForgetTopics(topics)).await
            });
        }
    }

    /// How many groups this broker coordinates.
    pub fn group_count(&self) -> usize {
        self.0.live_shards().1.iter().filter_map(|shard| shard.read(Shard::group_count).ok()).sum()
    }

    /// Returns how many rebalances each group has started since this broker became its coordinator.
    pub fn rebalance_counts(&self) -> Vec<(Arc<str>, u64)> {
        let of_shard =
            |machine: &Shard| machine.rebalance_counts().map(|(id, n)| (Arc::clone(id), n)).collect::<Vec<_>>();
        self.0.live_shards().1.iter().filter_map(|shard| shard.read(of_shard).ok()).flatten().collect()
    }

    /// Waits until the writes that are under way at a shard are decided.
    ///
    /// # Errors
    /// NOT_COORDINATOR when that takes too long, as in Kafka (`handleOffsetFetchException`): older consumers do not try an
    /// OffsetFetch again for COORDINATOR_NOT_AVAILABLE.
    async fn settled(&self, shard: &LiveShard<Shard>) -> Result<(), ErrorCode> {
        if self.0.settled(shard).await { Ok(()) } else { Err(ErrorCode::NotCoordinator) }
    }

    /// JoinGroup.
    pub async fn join(&self, join: Join) -> JoinAnswer {
        self.join_with_reason(join, None).await
    }

    /// JoinGroup, with the reason that the client sent (KIP-800).
    pub(crate) async fn join_with_reason(&self, join: Join, reason: Option<&str>) -> JoinAnswer {
        let member_id: Arc<str> = join.member_id.as_str().into();
        match self.try_join(join, reason).await {
            Ok(answer) => answer,
            Err(error) => JoinAnswer::error(error, member_id),
        }
    }

    async fn try_join(&self, join: Join, reason: Option<&str>) -> Result<JoinAnswer, ErrorCode> {
        check_group(&join.group)?;
        let config = self.0.config();
        if join.session_timeout_ms < config.min_session_timeout_ms
            || join.session_timeout_ms > config.max_session_timeout_ms
        {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        let texts = [join.instance_id.as_deref().unwrap_or(""), &join.client_id, &join.protocol_type];
        let names = join.protocols.iter().map(|p| &*p.name);
        if texts.into_iter().chain(names).any(|text| text.len() > LONGEST_TEXT) {
            return Err(ErrorCode::InvalidRequest);
        }
        let shard = self.0.shard(&join.group)?;
        match shard.submit_with(|machine, to, now| machine.join(to, join, reason, now)).await? {
            Answer::Join(answer) => Ok(answer),
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    /// SyncGroup.
    pub async fn sync(&self, sync: Sync) -> SyncAnswer {
        let group = sync.group.clone();
        let answer = match check_group(&group) {
            Ok(()) => self.0.submit(&group, Command::Sync(sync)).await,
            Err(error) => Err(error),
        };
        match answer {
            Ok(Answer::Sync(answer)) => answer,
            Ok(_) => SyncAnswer::error(ErrorCode::UnknownServerError),
            Err(error) => SyncAnswer::error(error),
        }
    }

    /// Heartbeat. While the group loads a member is taken to be alive: it can do nothing about it.
    pub async fn heartbeat(&self, beat: Heartbeat) -> ErrorCode {
        if let Err(error) = check_group(&beat.group) {
            return error;
        }
        let group = beat.group.clone();
        match self.0.submit(&group, Command::Heartbeat(beat)).await {
            Ok(Answer::Heartbeat(code)) => code,
            Ok(_) => ErrorCode::UnknownServerError,
            Err(ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
            Err(error) => error,
        }
    }

    /// LeaveGroup.
    pub async fn leave(&self, leave: Leave) -> LeaveAnswer {
        self.leave_with_reasons(leave, &[]).await
    }

    /// LeaveGroup, with the reasons that the client sent, in the order of the members (KIP-800).
    pub(crate) async fn leave_with_reasons(&self, leave: Leave, reasons: &[Option<String>]) -> LeaveAnswer {
        let answer = match check_group(&leave.group).and_then(|()| self.0.shard(&leave.group)) {
            Ok(shard) => {
                self.0.in_time(shard.submit_with(|machine, to, now| machine.leave(to, &leave, reasons, now))).await
            }
            Err(error) => Err(error),
        };
        let fail = |error| LeaveAnswer { error, members: Vec::new() };
        match answer {
            Ok(Answer::Leave(answer)) => answer,
            Ok(_) => fail(ErrorCode::UnknownServerError),
            Err(error) => fail(error),
        }
    }

    /// OffsetCommit: one code per position, in order. The empty group id is allowed, as it always was.
    pub async fn commit(&self, commit: Commit) -> Vec<ErrorCode> {
        let (group, count) = (commit.group.clone(), commit.offsets.len());
        if group.len() > LONGEST_TEXT {
            return vec![ErrorCode::InvalidGroupId; count];
        }
        match self.0.write(&group, Command::Commit(commit)).await {
            Ok(Answer::Commit(codes)) => codes,
            Ok(_) => vec![ErrorCode::UnknownServerError; count],
            Err(error) => vec![error; count],
        }
    }

    /// TxnOffsetCommit: positions that count once the producer's transaction is committed; a code for each, in order.
    pub async fn commit_in(&self, transaction: Transaction, commit: Commit) -> Vec<ErrorCode> {
        let (group, count) = (commit.group.clone(), commit.offsets.len());
        if let Err(error) = check_group(&group) {
            return vec![error; count];
        }
        match self.0.write_in(transaction, &group, Command::CommitInTransaction(commit)).await {
            Ok(Answer::Commit(codes)) => codes,
            Ok(_) => vec![ErrorCode::UnknownServerError; count],
            Err(error) => vec![error; count],
        }
    }

    /// Ends a producer's transaction in a partition of `__consumer_offsets`.
    ///
    /// # Errors
    /// What the log refuses, and where this broker is not its coordinator.
    pub async fn end_transaction(
        &self,
        partition: PartitionId,
        transaction: Transaction,
        marker: EndTxnMarker,
    ) -> Result<(), ErrorCode> {
        let shard = self.0.shard_at(partition)?;
        self.0.in_time(shard.end_transaction(transaction, marker)).await
    }

    /// OffsetFetch of some partitions, in order; none where nothing is committed. With `stable` the answer reflects every
    /// commit that was under way when the request came, and UNSTABLE_OFFSET_COMMIT stands where a transaction is open that
    /// has not said yet whether its own counts.
    ///
    /// # Errors
    /// Where this broker is not the group's coordinator, or not yet, or its log decides nothing.
    pub async fn offsets(
        &self,
        group: &str,
        partitions: &[(Arc<str>, PartitionId)],
        stable: bool,
    ) -> Result<Vec<Result<Option<CommittedOffset>, ErrorCode>>, ErrorCode> {
        let shard = self.0.shard(group)?;
        if stable {
            self.settled(&shard).await?;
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

    /// OffsetFetch of everything, by topic and partition.
    ///
    /// # Errors
    /// Where this broker is not the group's coordinator, or not yet, or its log decides nothing.
    pub async fn all_offsets(&self, group: &str, stable: bool) -> Result<Vec<FetchedOffset>, ErrorCode> {
        let shard = self.0.shard(group)?;
        if stable {
            self.settled(&shard).await?;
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

    /// OffsetDelete: one code per partition, in order.
    ///
    /// # Errors
    /// The error of the whole request.
    pub async fn delete_offsets(&self, delete: DeleteOffsets) -> Result<Vec<ErrorCode>, ErrorCode> {
        check_group(&delete.group)?;
        let group = delete.group.clone();
        match self.0.write(&group, Command::DeleteOffsets(delete)).await? {
            Answer::DeleteOffsets(answer) => answer,
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    /// DeleteGroups of one group.
    pub async fn delete_group(&self, group: &str) -> ErrorCode {
        match self.0.write(group, Command::DeleteGroups(vec![group.to_owned()])).await {
            Ok(Answer::DeleteGroups(codes)) => codes.first().copied().unwrap_or(ErrorCode::UnknownServerError),
            Ok(_) => ErrorCode::UnknownServerError,
            Err(error) => error,
        }
    }

    /// ListGroups: every group of this broker.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS while a shard is missing from the answer.
    pub fn list(&self) -> Result<Vec<GroupListing>, ErrorCode> {
        let (loading, shards) = self.0.live_shards();
        if loading {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let mut groups = Vec::new();
        for shard in shards {
            // A shard that just ended has no groups to list here.
            let _ = shard.read(|machine| groups.extend(machine.list()));
        }
        Ok(groups)
    }

    /// DescribeGroups of one group; none where it is unknown. The empty group id may be one, from old commits.
    ///
    /// # Errors
    /// Where this broker is not the group's coordinator, or not yet.
    pub fn describe(&self, group: &str) -> Result<Option<GroupDescription>, ErrorCode> {
        self.0.shard(group)?.read(|machine| machine.describe(group))
    }
}

fn check_group(group: &str) -> Result<(), ErrorCode> {
    if group.is_empty() || group.len() > LONGEST_TEXT { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
}
