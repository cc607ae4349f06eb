//! The shards of one internal topic on this broker. A shard is loaded when the broker becomes leader of its partition,
//! and dropped when it loses leadership.

use std::collections::HashMap;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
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
use logbus_state::coordinator::Now;

/// Config of the engine itself, as opposed to that of its state machines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EngineSettings {
    /// How long a client waits for a write.
    pub write_timeout: Duration,
    /// Maximum batch size: the topic's `max.message.bytes`.
    pub max_batch_bytes: usize,
    /// The partition count to assume until the topic exists.
    pub partitions: i32,
}

/// Runs the state machines of one internal topic. Cheap to clone.
pub struct Engine<M: Persisted>(Arc<Inner<M>>);

struct Inner<M: Persisted> {
    log: Arc<dyn CoordinatorLog>,
    clock: Clock,
    shards: RwLock<HashMap<PartitionId, Slot<M>>>,
    partitions: AtomicI32,
    config: RwLock<Arc<M::Config>>,
    settings: EngineSettings,
    /// The current value, which replaces the one in `settings`.
    max_batch_bytes: AtomicUsize,
    input: RwLock<Option<Input<M>>>,
    on_loaded: OnceLock<LoadCallback<M>>,
}

/// Passes the latest input to a state machine. See [`Engine::set_input`].
type Input<M> = Arc<dyn Fn(&mut M) + Send + Sync>;

/// Callback for each shard that finishes loading.
type LoadCallback<M> = Box<dyn Fn(Arc<LiveShard<M>>) + Send + Sync>;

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
    /// Creates an engine that does not lead any partition yet.
    pub(crate) fn new(log: Arc<dyn CoordinatorLog>, config: M::Config, settings: EngineSettings) -> Engine<M> {
        Engine(Arc::new(Inner {
            log,
            clock: Clock::start(),
            shards: RwLock::new(HashMap::new()),
            partitions: AtomicI32::new(settings.partitions.max(1)),
            config: RwLock::new(Arc::new(config)),
            settings,
            max_batch_bytes: AtomicUsize::new(settings.max_batch_bytes),
            input: RwLock::new(None),
            on_loaded: OnceLock::new(),
        }))
    }

    /// Registers a callback for each shard that finishes loading from now on. It runs under a lock and must not block.
    /// Only the first registration takes effect.
    pub(crate) fn on_served(&self, callback: impl Fn(Arc<LiveShard<M>>) + Send + Sync + 'static) {
        // A second callback is ignored.
        let _ = self.0.on_loaded.set(Box::new(callback));
    }

    /// Sets the partition count once the topic exists. The count must not change afterwards.
    pub(crate) fn set_partition_count(&self, partitions: i32) {
        self.0.partitions.store(partitions.max(1), Ordering::Release);
    }

    /// Returns the config of the state machines.
    pub(crate) fn config(&self) -> Arc<M::Config> {
        Arc::clone(&self.0.config.read())
    }

    /// Applies a new config to all state machines.
    pub(crate) fn configure(&self, config: M::Config) {
        let config = Arc::new(config);
        *self.0.config.write() = Arc::clone(&config);
        for shard in self.live_shards().1 {
            shard.update(|machine| machine.configure(Arc::clone(&config)));
        }
    }

    /// Passes an input, such as cluster metadata, to all state machines, and to each one that finishes loading from now
    /// on. It replaces the previous input, and must not change persistent state.
    pub(crate) fn set_input(&self, input: impl Fn(&mut M) + Send + Sync + 'static) {
        let input: Input<M> = Arc::new(input);
        *self.0.input.write() = Some(Arc::clone(&input));
        for shard in self.live_shards().1 {
            shard.update(&*input);
        }
    }

    /// Returns the maximum size of a batch.
    pub(crate) fn max_batch_bytes(&self) -> usize {
        self.0.max_batch_bytes.load(Ordering::Acquire)
    }

    /// Applies the topic's `max.message.bytes`.
    pub(crate) fn set_max_batch_bytes(&self, bytes: usize) {
        if self.0.max_batch_bytes.swap(bytes, Ordering::AcqRel) != bytes {
            self.live_shards().1.iter().for_each(|shard| shard.set_max_batch_bytes(bytes));
        }
    }

    /// Returns the partition that a group id or transactional id maps to.
    pub(crate) fn partition_of(&self, key: &str) -> PartitionId {
        partition_for_coordinator(key, self.0.partitions.load(Ordering::Acquire))
    }

    /// Handles election as leader of `partition`: loads it in the background, then serves it. Does nothing if this
    /// epoch has already been handled.
    pub(crate) fn on_leadership(&self, partition: PartitionId, epoch: LeaderEpoch) {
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
        logbus_tasks::spawn(Arc::clone(&self.0).load(partition, epoch));
    }

    /// Handles loss of leadership of `partition`. Pending requests fail, so that clients find the new coordinator.
    pub(crate) fn on_resign(&self, partition: PartitionId) {
        if let Some(Slot { phase: Phase::Live(shard), .. }) = self.0.shards.write().remove(&partition) {
            shard.stop();
        }
    }

    /// Stops all shards.
    pub(crate) fn shutdown(&self) {
        for (_, slot) in self.0.shards.write().drain() {
            if let Phase::Live(shard) = slot.phase {
                shard.stop();
            }
        }
    }

    /// Returns the shard that a key maps to.
    ///
    /// # Errors
    /// NOT_COORDINATOR if this broker is not its coordinator, COORDINATOR_LOAD_IN_PROGRESS if it is still loading.
    pub(crate) fn shard(&self, key: &str) -> Result<Arc<LiveShard<M>>, ErrorCode> {
        self.shard_at(self.partition_of(key))
    }

    /// Returns the shard of a partition.
    ///
    /// # Errors
    /// See [`Engine::shard`].
    pub(crate) fn shard_at(&self, partition: PartitionId) -> Result<Arc<LiveShard<M>>, ErrorCode> {
        match self.0.shards.read().get(&partition).map(|slot| &slot.phase) {
            Some(Phase::Live(shard)) => Ok(Arc::clone(shard)),
            Some(Phase::Loading) => Err(ErrorCode::CoordinatorLoadInProgress),
            Some(Phase::Failed) | None => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Returns whether any partition is still loading, and the shards that are loaded.
    pub(crate) fn live_shards(&self) -> (bool, Vec<Arc<LiveShard<M>>>) {
        let shards = self.0.shards.read();
        let loading = shards.values().any(|slot| matches!(slot.phase, Phase::Loading));
        let live = shards.values().filter_map(|slot| match &slot.phase {
            Phase::Live(shard) => Some(Arc::clone(shard)),
            Phase::Loading | Phase::Failed => None,
        });
        (loading, live.collect())
    }

    /// Returns all shards of this broker, for a listing, which must not be incomplete without saying so.
    ///
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE if a partition failed to load, or else COORDINATOR_LOAD_IN_PROGRESS if one is loading.
    pub(crate) fn all_shards(&self) -> Result<Vec<Arc<LiveShard<M>>>, ErrorCode> {
        let (loading, shards) = self.live_shards();
        if self.0.shards.read().values().any(|slot| matches!(slot.phase, Phase::Failed)) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        if loading { Err(ErrorCode::CoordinatorLoadInProgress) } else { Ok(shards) }
    }

    /// Submits a command to the shard that its key maps to.
    ///
    /// # Errors
    /// Fails if the shard is on another broker, is still loading, or has too many queued writes.
    pub(crate) async fn submit(&self, key: &str, command: M::Command) -> Result<M::Answer, ErrorCode> {
        self.shard(key)?.submit(command).await
    }

    /// Submits a command that writes, and waits for at most the write timeout. A timeout does not cancel the write.
    ///
    /// # Errors
    /// The errors of [`submit`](Engine::submit), and COORDINATOR_NOT_AVAILABLE on timeout.
    pub(crate) async fn write(&self, key: &str, command: M::Command) -> Result<M::Answer, ErrorCode> {
        self.with_timeout(self.submit(key, command)).await
    }

    /// Like [`write`](Engine::write), as part of a producer's transaction.
    ///
    /// # Errors
    /// See [`write`](Engine::write).
    pub(crate) async fn write_in(
        &self,
        transaction: Transaction,
        key: &str,
        command: M::Command,
    ) -> Result<M::Answer, ErrorCode> {
        let shard = self.shard(key)?;
        self.with_timeout(shard.submit_in(transaction, command)).await
    }

    /// Runs an operation on the shard that its key maps to. See [`LiveShard::execute`].
    ///
    /// # Errors
    /// The errors of [`Engine::shard`] and [`LiveShard::execute`].
    pub(crate) async fn execute<T>(&self, key: &str, operation: impl FnOnce(&mut M, Now) -> T) -> Result<T, ErrorCode> {
        self.shard(key)?.execute(operation).await
    }

    /// Waits for a response for at most the write timeout.
    pub(crate) async fn with_timeout<A>(
        &self,
        response: impl Future<Output = Result<A, ErrorCode>>,
    ) -> Result<A, ErrorCode> {
        tokio::time::timeout(self.0.settings.write_timeout, response)
            .await
            .unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
    }

    /// Waits for a shard's in-flight writes to complete, for at most the write timeout. Returns false on timeout.
    pub(crate) async fn settled(&self, shard: &LiveShard<M>) -> bool {
        tokio::time::timeout(self.0.settings.write_timeout, shard.settled()).await.is_ok()
    }
}

impl<M: Persisted> Inner<M> {
    /// Loads a partition again, unless its leadership has changed. Its shard must have stopped.
    fn reload(self: Arc<Self>, partition: PartitionId, epoch: LeaderEpoch) {
        if let Some(slot) = self.shards.write().get_mut(&partition).filter(|slot| slot.epoch == epoch) {
            slot.phase = Phase::Loading;
            logbus_tasks::spawn(Arc::clone(&self).load(partition, epoch));
        }
    }

    async fn load(self: Arc<Self>, partition: PartitionId, epoch: LeaderEpoch) {
        let config = Arc::clone(&self.config.read());
        let mut machine = M::new(config);
        let started = self.clock.now();
        let loaded = load::load(&*self.log, partition, &mut machine, started).await;
        let mut shards = self.shards.write();
        // Discard the result if leadership changed during the load.
        let Some(slot) = shards.get_mut(&partition).filter(|s| s.epoch == epoch && matches!(s.phase, Phase::Loading))
        else {
            return;
        };
        let took_ms = self.clock.now().monotonic - started.monotonic;
        slot.phase = match loaded {
            Ok(loaded) => {
                let topic = M::TOPIC;
                let records = loaded.records;
                // Log empty partitions at debug level, because a new cluster has fifty of them.
                if records == 0 {
                    tracing::debug!(topic, partition, took_ms, "coordinator finished loading");
                } else {
                    tracing::info!(topic, partition, records, took_ms, "coordinator finished loading");
                }
                if loaded.unknown_type > 0 {
                    let skipped = loaded.unknown_type;
                    tracing::warn!(
                        topic,
                        partition,
                        skipped,
                        "skipped records of a type that this release does not know"
                    );
                }
                // The config may have changed during the load.
                machine.configure(Arc::clone(&self.config.read()));
                if let Some(input) = &*self.input.read() {
                    input(&mut machine);
                }
                let engine = Arc::downgrade(&self);
                let reload = Box::new(move || engine.upgrade().into_iter().for_each(|e| e.reload(partition, epoch)));
                let log = Arc::clone(&self.log);
                let settings =
                    EngineSettings { max_batch_bytes: self.max_batch_bytes.load(Ordering::Acquire), ..self.settings };
                let shard = LiveShard::start(machine, partition, epoch, log, self.clock, settings, reload);
                if let Some(callback) = self.on_loaded.get() {
                    callback(Arc::clone(&shard));
                }
                Phase::Live(shard)
            }
            Err(error) => {
                tracing::error!(
                    topic = M::TOPIC,
                    partition,
                    %error,
                    "coordinator failed to load its partition; its groups or transactions are unavailable until a \
                     broker that can read it becomes its leader. `logbus dump-log` shows its records"
                );
                Phase::Failed
            }
        };
    }
}
