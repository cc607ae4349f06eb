//! The machines of one internal topic on this broker: loaded with the leadership of their partitions, dropped without it.

use std::collections::HashMap;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::RwLock;

use super::Persisted;
use super::clock::Clock;
use super::live_shard::LiveShard;
use super::load;
use super::log::CoordinatorLog;
use super::pack::Transaction;
use logbus_model::{ErrorCode, LeaderEpoch, PartitionId, partition_for_coordinator};

/// Settings of an engine beside those of its machines.
#[derive(Clone, Copy, Debug)]
pub struct EngineSettings {
    /// How long a client waits for a write.
    pub write_timeout: Duration,
    /// Largest batch to append: `max.message.bytes` of the topic.
    pub max_batch_bytes: usize,
    /// Partitions of the topic: holds until it exists and says otherwise.
    pub partitions: i32,
}

/// Runs the machines of one internal topic. Cheap to clone.
pub struct Engine<M: Persisted>(Arc<Inner<M>>);

struct Inner<M: Persisted> {
    log: Arc<dyn CoordinatorLog>,
    clock: Clock,
    shards: RwLock<HashMap<PartitionId, Slot<M>>>,
    partitions: AtomicI32,
    config: RwLock<Arc<M::Config>>,
    write_timeout: Duration,
    max_batch: usize,
    served: OnceLock<Served<M>>,
}

/// What is told of each machine that begins to serve.
type Served<M> = Box<dyn Fn(Arc<LiveShard<M>>) + Send + Sync>;

struct Slot<M: Persisted> {
    epoch: LeaderEpoch,
    phase: Phase<M>,
}

enum Phase<M: Persisted> {
    Loading,
    Live(Arc<LiveShard<M>>),
    Failed,
}

impl<M: Persisted> Clone for Engine<M> {
    fn clone(&self) -> Engine<M> {
        Engine(Arc::clone(&self.0))
    }
}

impl<M: Persisted> std::fmt::Debug for Engine<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine").field("topic", &M::TOPIC).finish_non_exhaustive()
    }
}

impl<M: Persisted> Engine<M> {
    /// An engine that leads no partition yet.
    pub fn new(log: Arc<dyn CoordinatorLog>, config: M::Config, settings: EngineSettings) -> Engine<M> {
        Engine(Arc::new(Inner {
            log,
            clock: Clock::start(),
            shards: RwLock::new(HashMap::new()),
            partitions: AtomicI32::new(settings.partitions.max(1)),
            config: RwLock::new(Arc::new(config)),
            write_timeout: settings.write_timeout,
            max_batch: settings.max_batch_bytes,
            served: OnceLock::new(),
        }))
    }

    /// Has every machine that serves from now on told to `hear`, under a lock: it returns at once. The first who asks is heard.
    pub fn on_served(&self, hear: impl Fn(Arc<LiveShard<M>>) + Send + Sync + 'static) {
        // A second one has nobody to tell of.
        let _ = self.0.served.set(Box::new(hear));
    }

    /// Says how many partitions the topic has, once it exists. The number must not change after.
    pub fn set_partition_count(&self, partitions: i32) {
        self.0.partitions.store(partitions.max(1), Ordering::Release);
    }

    /// The settings of the machines.
    pub fn config(&self) -> Arc<M::Config> {
        Arc::clone(&self.0.config.read())
    }

    /// Obeys new settings from now on.
    pub fn configure(&self, config: M::Config) {
        let config = Arc::new(config);
        *self.0.config.write() = Arc::clone(&config);
        for shard in self.live_shards().1 {
            shard.configure(&config);
        }
    }

    /// The partition that a group, or a transactional id, belongs to.
    pub fn partition_of(&self, key: &str) -> PartitionId {
        partition_for_coordinator(key, self.0.partitions.load(Ordering::Acquire))
    }

    /// This broker leads `partition` from now on: replays it in the background and serves it then. Does nothing if it did in
    /// this epoch already.
    pub fn on_leadership(&self, partition: PartitionId, epoch: LeaderEpoch) {
        {
            let mut shards = self.0.shards.write();
            if shards.get(&partition).is_some_and(|slot| slot.epoch >= epoch) {
                return;
            }
            if let Some(Slot { phase: Phase::Live(old), .. }) =
                shards.insert(partition, Slot { epoch, phase: Phase::Loading })
            {
                old.stop();
            }
        }
        tokio::spawn(Arc::clone(&self.0).load(partition, epoch));
    }

    /// This broker leads `partition` no longer: whoever waits there is sent to the next coordinator.
    pub fn on_resign(&self, partition: PartitionId) {
        if let Some(Slot { phase: Phase::Live(shard), .. }) = self.0.shards.write().remove(&partition) {
            shard.stop();
        }
    }

    /// Ends every machine.
    pub fn shutdown(&self) {
        for (_, slot) in self.0.shards.write().drain() {
            if let Phase::Live(shard) = slot.phase {
                shard.stop();
            }
        }
    }

    /// The machine that a key belongs to.
    ///
    /// # Errors
    /// NOT_COORDINATOR where it is not here, COORDINATOR_LOAD_IN_PROGRESS where it will be.
    pub fn shard(&self, key: &str) -> Result<Arc<LiveShard<M>>, ErrorCode> {
        self.shard_at(self.partition_of(key))
    }

    /// The machine of a partition.
    ///
    /// # Errors
    /// As [`Engine::shard`].
    pub fn shard_at(&self, partition: PartitionId) -> Result<Arc<LiveShard<M>>, ErrorCode> {
        match self.0.shards.read().get(&partition).map(|slot| &slot.phase) {
            Some(Phase::Live(shard)) => Ok(Arc::clone(shard)),
            Some(Phase::Loading) => Err(ErrorCode::CoordinatorLoadInProgress),
            Some(Phase::Failed) | None => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Whether a partition is being loaded, and the machines that serve.
    pub fn live_shards(&self) -> (bool, Vec<Arc<LiveShard<M>>>) {
        let shards = self.0.shards.read();
        let loading = shards.values().any(|slot| matches!(slot.phase, Phase::Loading));
        let live = shards.values().filter_map(|slot| match &slot.phase {
            Phase::Live(shard) => Some(Arc::clone(shard)),
            Phase::Loading | Phase::Failed => None,
        });
        (loading, live.collect())
    }

    /// Has a command handled by the machine that its key belongs to.
    ///
    /// # Errors
    /// Where that is not here, or not yet, or too much waits there.
    pub async fn submit(&self, key: &str, command: M::Command) -> Result<M::Answer, ErrorCode> {
        self.shard(key)?.submit(command).await
    }

    /// Submits what writes, and bounds the wait for the write. The write itself goes on.
    ///
    /// # Errors
    /// Those of [`submit`](Engine::submit), and COORDINATOR_NOT_AVAILABLE when the time is up.
    pub async fn write(&self, key: &str, command: M::Command) -> Result<M::Answer, ErrorCode> {
        self.in_time(self.submit(key, command)).await
    }

    /// The same as a part of a producer's transaction.
    ///
    /// # Errors
    /// Those of [`write`](Engine::write).
    pub async fn write_in(
        &self,
        transaction: Transaction,
        key: &str,
        command: M::Command,
    ) -> Result<M::Answer, ErrorCode> {
        let shard = self.shard(key)?;
        self.in_time(shard.submit_in(transaction, command)).await
    }

    /// Waits for a response for at most the write timeout.
    pub(crate) async fn in_time<A>(&self, answer: impl Future<Output = Result<A, ErrorCode>>) -> Result<A, ErrorCode> {
        tokio::time::timeout(self.0.write_timeout, answer).await.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
    }

    /// Waits until the writes that are under way at a machine are decided, as long as a client waits for one. False when the
    /// time is up before.
    pub async fn settled(&self, shard: &LiveShard<M>) -> bool {
        tokio::time::timeout(self.0.write_timeout, shard.settled()).await.is_ok()
    }
}

impl<M: Persisted> Inner<M> {
    async fn load(self: Arc<Self>, partition: PartitionId, epoch: LeaderEpoch) {
        let config = Arc::clone(&self.config.read());
        let mut machine = M::new(config);
        let started = self.clock.now();
        let loaded = load::load(&*self.log, partition, &mut machine, started).await;
        let mut shards = self.shards.write();
        // Leadership may have changed meanwhile: then this load is nobody's.
        let Some(slot) = shards.get_mut(&partition).filter(|s| s.epoch == epoch && matches!(s.phase, Phase::Loading))
        else {
            return;
        };
        let took_ms = self.clock.now().monotonic - started.monotonic;
        slot.phase = match loaded {
            Ok(loaded) => {
                let (topic, records, foreign, broken) = (M::TOPIC, loaded.records, loaded.foreign, loaded.broken);
                // An empty partition is no news: a new cluster has fifty of them.
                if records == 0 {
                    tracing::debug!(topic, partition, took_ms, "coordinator loaded");
                } else {
                    tracing::info!(topic, partition, records, foreign, broken, took_ms, "coordinator loaded");
                }
                let log = Arc::clone(&self.log);
                let shard =
                    LiveShard::start(machine, partition, epoch, log, self.clock, self.max_batch, self.write_timeout);
                if let Some(hear) = self.served.get() {
                    hear(Arc::clone(&shard));
                }
                Phase::Live(shard)
            }
            Err(error) => {
                tracing::error!(
                    topic = M::TOPIC,
                    partition,
                    %error,
                    "a coordinator cannot load its log: what it keeps is not served until the partition changes leader"
                );
                Phase::Failed
            }
        };
    }
}
