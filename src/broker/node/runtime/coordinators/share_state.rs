//! The share coordinator: the `state::share_state` state machine, running on the partitions of `__share_group_state`.
//!
//! Partition leaders and group coordinators call [`persister`], which finds the coordinator of a share partition. If that
//! is another broker, the request arrives there through `api/share_state`. Both paths end in
//! [`ShareCoordinator::execute`], which resolves when the change is committed.

pub(crate) mod groups;
pub(crate) mod lag;
pub(crate) mod persister;
mod pruning;
mod requests;

use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) use self::requests::StateRequest;
use super::coordinator::{Engine, EngineSettings, PartitionLog, Persisted};
use super::groups::MAX_STRING_BYTES;
use crate::runtime::broker::Broker;
use logbus_config::EffectiveGroupConfig;
use logbus_model::{ErrorCode, LeaderEpoch, PartitionId, SHARE_STATE_TOPIC};
use logbus_state::groups::GroupError;
use logbus_state::metadata::MetadataUpdate;
use logbus_state::share_state::{Shard, SharePartitionKey, ShareStateConfig};
use logbus_wire::codec::DecodeError;

/// This broker's share coordinator.
#[derive(Debug)]
pub(crate) struct ShareCoordinator {
    engine: Engine<Shard>,
    broker: Weak<Broker>,
    /// When the persister last requested the creation of the topic.
    creation_requested: Mutex<Option<Instant>>,
}

impl ShareCoordinator {
    /// Starts the share coordinator of a broker, before the broker applies any metadata.
    pub(crate) fn start(broker: &Arc<Broker>) {
        let config = EffectiveGroupConfig::new(&broker.config, []);
        let unsigned = |name| u32::try_from(config.int(name)).unwrap_or(0);
        let millis = |name| Duration::from_millis(unsigned(name).into());
        let load_bytes = config.int("share.coordinator.load.buffer.size");
        let log = PartitionLog::new(Arc::clone(&broker.replicas), SHARE_STATE_TOPIC, load_bytes);
        let updates_per_snapshot = unsigned("share.coordinator.snapshot.update.records.per.snapshot");
        let shards = ShareStateConfig { updates_per_snapshot, ..ShareStateConfig::default() };
        let settings = EngineSettings {
            write_timeout: millis("share.coordinator.write.timeout.ms"),
            max_batch_bytes: usize::try_from(broker.config.message_max_bytes()).unwrap_or(0),
            partitions: config.int("share.coordinator.state.topic.num.partitions"),
        };
        broker.groups.set_share_coordinator(ShareCoordinator {
            engine: Engine::new(Arc::new(log), shards, settings),
            broker: Arc::downgrade(broker),
            creation_requested: Mutex::new(None),
        });
        logbus_tasks::spawn(pruning::run(
            Arc::downgrade(broker),
            millis("share.coordinator.state.topic.prune.interval.ms"),
        ));
    }

    /// Returns the broker, unless it has stopped.
    pub(crate) fn broker(&self) -> Option<Arc<Broker>> {
        self.broker.upgrade()
    }

    /// Passes a new metadata image to the shards, and deletes the state of deleted topics.
    pub(crate) fn on_metadata(&self, update: &MetadataUpdate) {
        if let Some(topic) = update.new.topic(SHARE_STATE_TOPIC) {
            self.engine.set_partition_count(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
        }
        let image = Arc::clone(&update.new);
        self.engine.set_input(move |shard| shard.set_image(Arc::clone(&image)));
        // During startup the image lacks recent topics. Pruning catches the deletions that are skipped here.
        let has_caught_up = self.broker().is_some_and(|broker| broker.replicas.has_started());
        if has_caught_up && !update.changes.deleted_topics(&update.old, &update.new).is_empty() {
            for shard in self.engine.live_shards().1 {
                logbus_tasks::spawn(async move { shard.execute(|shard, _| shard.remove_deleted_topics()).await });
            }
        }
    }

    /// Applies the topic's `max.message.bytes`.
    pub(crate) fn set_max_batch_bytes(&self, bytes: usize) {
        self.engine.set_max_batch_bytes(bytes);
        let mut config = ShareStateConfig::clone(&self.engine.config());
        if std::mem::replace(&mut config.max_batch_bytes, bytes) != bytes {
            self.engine.configure(config);
        }
    }

    /// Loads or unloads a partition of the topic. `leader_epoch` is set if this broker is its leader.
    pub(crate) fn on_leader_change(&self, partition: PartitionId, leader_epoch: Option<LeaderEpoch>) {
        match leader_epoch {
            Some(epoch) => self.engine.on_leadership(partition, epoch),
            None => self.engine.on_resign(partition),
        }
    }

    /// Returns whether a partition of the topic failed to load.
    pub(crate) fn has_failed_shard(&self) -> bool {
        matches!(self.engine.all_shards(), Err(ErrorCode::CoordinatorNotAvailable))
    }

    /// Stops all shards.
    pub(crate) fn shutdown(&self) {
        self.engine.shutdown();
    }

    /// Returns the partition of the topic that stores a share partition.
    pub(crate) fn partition_of(&self, key: &SharePartitionKey) -> PartitionId {
        self.engine.partition_of(&key.to_string())
    }

    /// Handles a request for one share partition, which partition `shard` of the topic stores.
    pub(crate) async fn execute<R: StateRequest>(
        &self,
        shard: PartitionId,
        key: &SharePartitionKey,
        data: &R::Data,
    ) -> Result<R::Output, GroupError> {
        if key.group.is_empty() || key.group.len() > MAX_STRING_BYTES {
            return Err(ErrorCode::InvalidGroupId.into());
        }
        self.engine.shard_at(shard)?.execute(|shard, now| R::execute(shard, key, data, now)).await?
    }
}

/// All records are journal records, which the shard encodes and decodes itself.
impl Persisted for Shard {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;

    fn encode(record: &Infallible) -> (Bytes, Option<Bytes>) {
        match *record {}
    }

    fn decode(_key: &[u8], _value: Option<&[u8]>) -> Result<Option<Infallible>, DecodeError> {
        Ok(None)
    }
}
