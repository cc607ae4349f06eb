//! Tiered storage (KIP-405): executes the plans of `logbus_tiering`, and serves reads from the bucket.
//!
//! - `metadata` follows `__remote_log_metadata` into the catalog, and writes events to it.
//! - `rounds` plans each tiered partition and applies the local steps, which need no bucket.
//! - `copier` uploads segments, and `deleter` deletes a leader's remote ones.
//! - `confirm` finds the copies of a local segment in the bucket, just before that segment is deleted.
//! - `bucket_check` stops all deletions on a broker that seems to have the wrong bucket.
//! - `deleted_topics` removes the segments of topics whose deletion is in `orders`.
//! - `switch_off` completes the followers of a topic that is no longer tiered.
//! - `resume` continues a log that is shorter than its remote part, and `audit` compares the bucket with the catalog.
//! - `notices` collects the problems that `logbus health` reports.
//! - `follower` starts a replica after the remote part, and `reads` serves consumers from it.
//!
//! All of it runs on a runtime of its own with a lower priority, so that signing and verifying objects does not delay
//! requests.

mod audit;
mod bucket_check;
mod configs;
mod confirm;
mod copier;
mod deleted_topics;
mod deleter;
mod follower;
mod metadata;
mod notices;
mod orders;
mod publisher;
mod reads;
mod resume;
mod rounds;
mod snapshots;
mod switch_off;
mod tasks;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use self::configs::configured_rules;
pub(in crate::runtime) use self::configs::protect as protect_config;
use self::metadata::RemoteMetadata;
use self::notices::Notices;
use self::orders::{Ordered, Orders};
pub(crate) use self::reads::RemoteRead;
use self::rounds::Progress;
use self::tasks::Tasks;
use super::pending_maintenance::PartitionKey;
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use logbus_bucket::Bucket;
use logbus_config::{BrokerConfig, Value};
use logbus_model::{ErrorCode, Offset, TimestampMs, Uuid};
use logbus_platform::permissions::StillOpen;
use logbus_remote_reader::RemoteReader;
use logbus_segment_objects::{ObjectError, SegmentStore, StorageConfig};
use logbus_state::metadata::{ConfigKind, MetadataUpdate};
use logbus_state::replication::Throttle;
use logbus_tiering::{METADATA_TOPIC, RemotePartition};
use logbus_wire::messages::describe_load::StorageNotice;

/// Each upload holds a few parts in memory.
const MAX_UPLOADS: i64 = 4;
/// Number of partitions whose objects are deleted at once.
const MAX_DELETIONS: usize = 4;
/// Number of partitions whose copies are confirmed at once.
const MAX_CHECKS: usize = 4;

/// The reason why a step failed. It is retried in a later round.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Object(#[from] ObjectError),
    #[error(transparent)]
    Log(#[from] logbus_log::LogError),
    #[error(transparent)]
    Client(#[from] logbus_client::ClientError),
    #[error("{0}")]
    Code(ErrorCode),
    #[error("{0}")]
    Other(String),
    /// The replica has another role or log by now. This is not a failure.
    #[error("the partition changed")]
    Superseded,
}

/// Returns an error for any code but NONE.
fn check(code: i16) -> Result<(), StepError> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(StepError::Code(code)),
    }
}

#[derive(Debug, Default)]
struct Counters {
    copied_bytes: AtomicU64,
    fetched_bytes: AtomicU64,
    copy_errors: AtomicU64,
    fetch_errors: AtomicU64,
    delete_errors: AtomicU64,
}

/// The metrics of tiered storage. Sizes and lags cover the partitions that this broker leads.
#[derive(Clone, Copy, Debug, Default)]
pub struct TieringMetrics {
    pub copied_bytes: u64,
    pub fetched_bytes: u64,
    pub copy_errors: u64,
    pub fetch_errors: u64,
    pub delete_errors: u64,
    pub copy_lag_bytes: u64,
    pub copy_lag_segments: u64,
    pub delete_lag_segments: u64,
    pub remote_bytes: u64,
    pub remote_segments: u64,
    pub cached_bytes: u64,
}

/// The tiered storage of a broker.
#[derive(Debug)]
pub struct Tiering {
    broker: OnceLock<Weak<Broker>>,
    tasks: Tasks,
    store: SegmentStore,
    reader: RemoteReader,
    request_timeout: Duration,
    found: bucket_check::Found,
    metadata: RemoteMetadata,
    progress: Mutex<HashMap<PartitionKey, Progress>>,
    orders: Orders,
    notices: Notices,
    /// The log start offsets of offline replicas, while a metadata update is applied.
    offline_starts: Mutex<HashMap<PartitionKey, Offset>>,
    next_round: Notify,
    next_audit: Notify,
    uploads: Semaphore,
    deletions: Semaphore,
    checks: Semaphore,
    copy_quota: Mutex<Throttle>,
    fetch_quota: Mutex<Throttle>,
    counters: Counters,
}

impl Tiering {
    /// Returns `None` if the broker has no bucket. Nothing is read or written until [`Tiering::start`].
    pub(crate) fn open(config: &BrokerConfig) -> Result<Option<Arc<Tiering>>, String> {
        let Some(storage) = StorageConfig::of_broker(config)? else { return Ok(None) };
        let bucket = Bucket::open(&storage.url, &storage.options).map_err(|error| error.to_string())?;
        let tasks = Tasks::new().map_err(|error| format!("cannot start the threads of tiered storage: {error}"))?;
        let store = SegmentStore::new(bucket, &storage.name_prefix).with_other_prefixes(&storage.options);
        let store = store.map_err(|error| error.to_string())?;
        let size = |name| usize::try_from(number(config, name)).unwrap_or(usize::MAX);
        let memory = size("logbus.remote.storage.cache.bytes");
        let requests = size("remote.log.reader.threads");
        let uploads = number(config, "remote.log.manager.copier.thread.pool.size").clamp(1, MAX_UPLOADS);
        Ok(Some(Arc::new(Tiering {
            broker: OnceLock::new(),
            reader: RemoteReader::new(store.clone(), tasks.handle(), memory, requests),
            tasks,
            store,
            request_timeout: storage.options.request_timeout,
            found: bucket_check::Found::default(),
            metadata: RemoteMetadata::default(),
            progress: Mutex::default(),
            orders: Orders::new(),
            notices: Notices::default(),
            offline_starts: Mutex::default(),
            next_round: Notify::new(),
            next_audit: Notify::new(),
            uploads: Semaphore::new(uploads as usize),
            deletions: Semaphore::new(MAX_DELETIONS),
            checks: Semaphore::new(MAX_CHECKS),
            copy_quota: Mutex::default(),
            fetch_quota: Mutex::default(),
            counters: Counters::default(),
        })))
    }

    /// Starts the tasks, once the broker has joined the cluster.
    pub(crate) fn start(self: &Arc<Self>, broker: &Arc<Broker>) {
        let _ = self.broker.set(Arc::downgrade(broker));
        self.set_quotas(&broker.in_force.load());
        self.tasks.spawn(Arc::clone(self).follow_metadata());
        self.tasks.spawn(Arc::clone(self).run_rounds());
        self.tasks.spawn(Arc::clone(self).remove_deleted_topics());
        self.tasks.spawn(Arc::clone(self).run_audits());

        // A mount that hangs must not delay the start.
        let store = self.store.clone();
        self.tasks.spawn(async move {
            if let Ok(Err(StillOpen { path, error })) = logbus_tasks::spawn_blocking(move || store.close_to_others()).await {
                tracing::warn!(path = %path.display(), %error, "cannot close existing remote segments to other users; as root, run `chmod -R o-rwx` on the bucket's directory");
            }
        });
    }

    /// Stops the tasks and saves the catalog. No task uses a log afterwards. This blocks.
    pub(crate) fn stop(&self) {
        self.tasks.stop();
        if let Some(broker) = self.broker() {
            self.save_snapshot(&broker);
        }
    }

    fn broker(&self) -> Option<Arc<Broker>> {
        self.broker.get()?.upgrade()
    }

    /// Applies the topic configs of a metadata update. Call it before its partitions are placed, because a log that is
    /// opened without tiered storage gives up its remote part.
    pub(in crate::runtime) fn on_metadata(&self, broker: &Broker, update: &MetadataUpdate) {
        // An image that is older than the previous one lacks topics and configs that were not deleted.
        let is_newer = update.new.offset() > update.old.offset();
        let mut orders = Vec::new();
        for id in update.changes.topics().filter(|id| update.new.topic_by_id(*id).is_none()) {
            let was_tiered = broker.replicas.is_tiered(id);
            broker.replicas.forget_tiered(id);
            if !is_newer || !(was_tiered || self.may_have_segments(update, id)) {
                continue;
            }
            orders.push((id, Some(Ordered::TopicDeleted)));
            if let Some(topic) = update.old.topic_by_id(id).filter(|_| was_tiered) {
                // The catalog may have no segment of these partitions, and then nothing else cleans up after them.
                for (partition, _) in topic.iter().filter(|(_, state)| state.has_replica(broker.id)) {
                    self.sweep_later(RemotePartition { topic: topic.name.as_str().into(), topic_id: id, partition });
                }
            }
        }
        let configured = update.changes.configs.iter().filter(|resource| resource.kind == ConfigKind::Topic);
        let configured = configured.filter_map(|resource| update.new.topic(&resource.name));
        let created = update.changes.topics().filter(|id| update.old.topic_by_id(*id).is_none());
        for topic in configured.chain(created.filter_map(|id| update.new.topic_by_id(id))) {
            let rules = configured_rules(broker, &update.new, topic.name.as_str());
            // The controller switches tiering off only with `remote.log.delete.on.disable`, which may be unset by now.
            let is_switched_off = !rules.is_enabled && is_newer && broker.replicas.is_tiered(topic.id);
            broker.replicas.set_tiered(topic.id, rules.is_enabled);
            if rules.is_enabled {
                orders.push((topic.id, None));
            } else if is_switched_off || (rules.deletes_on_disable && self.may_have_segments(update, topic.id)) {
                orders.push((topic.id, Some(Ordered::TieringDisabled)));
            }
        }
        self.orders.update(broker, &orders);
        *self.offline_starts.lock() = offline_starts(broker, update);
        if !update.changes.configs.is_empty() {
            self.set_quotas(&broker.in_force.load());
            self.next_round.notify_one();
        }
    }

    /// Starts the work that the new assignments of an update need. Call it after its partitions are placed.
    pub(in crate::runtime) fn on_placed(&self, broker: &Broker, update: &MetadataUpdate) {
        let starts = std::mem::take(&mut *self.offline_starts.lock());
        for partition in changed_replicas(broker, update) {
            match starts.get(&partition.key()).map(|start| partition.keep_log_start(*start)) {
                Some(Ok(true)) => broker.replicas.note_log_starts([&*partition]),
                Some(Err(error)) => broker.replicas.handle_log_error(&partition, &error),
                Some(Ok(false)) | None => {}
            }
            if partition.is_resuming() || partition.has_left_tiering() {
                self.next_round.notify_one();
            }
        }
    }

    fn may_have_segments(&self, update: &MetadataUpdate, topic_id: Uuid) -> bool {
        let state = self.metadata.read();
        let is_known = !state.positions.is_empty() && state.is_loaded();
        update.new.topic(METADATA_TOPIC).is_some()
            && (!is_known || state.catalog.partitions().any(|(name, _)| name.topic_id == topic_id))
    }

    /// Returns the problems that this broker has found.
    pub(crate) fn notices(&self) -> Vec<StorageNotice> {
        self.notices.list()
    }

    fn set_quotas(&self, config: &BrokerConfig) {
        let now = TimestampMs::steady();
        self.copy_quota.lock().set_rate(number(config, "remote.log.manager.copy.max.bytes.per.second"), now);
        self.fetch_quota.lock().set_rate(number(config, "remote.log.manager.fetch.max.bytes.per.second"), now);
    }

    /// Returns the current metrics.
    pub fn metrics(&self) -> TieringMetrics {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let mut metrics = TieringMetrics {
            copied_bytes: read(&self.counters.copied_bytes),
            fetched_bytes: read(&self.counters.fetched_bytes),
            copy_errors: read(&self.counters.copy_errors),
            fetch_errors: read(&self.counters.fetch_errors),
            delete_errors: read(&self.counters.delete_errors),
            cached_bytes: self.reader.cached_bytes() as u64,
            ..TieringMetrics::default()
        };
        self.progress.lock().values().for_each(|progress| progress.add_to(&mut metrics));
        metrics
    }
}

/// Returns this broker's replicas of the partitions that an update changes.
fn changed_replicas<'a>(broker: &'a Broker, update: &'a MetadataUpdate) -> impl Iterator<Item = Arc<Partition>> + 'a {
    let topics = update.changes.topics();
    topics.flat_map(move |id| update.changes.partitions_of(id).filter_map(move |at| broker.replicas.by_id(id, at).ok()))
}

/// Returns the log start offsets of the offline tiered replicas that an update may replace with empty ones.
fn offline_starts(broker: &Broker, update: &MetadataUpdate) -> HashMap<PartitionKey, Offset> {
    let offline = changed_replicas(broker, update).filter(|partition| partition.is_offline());
    let tiered = offline.filter(|partition| broker.replicas.is_tiered(partition.topic_id()));
    tiered.map(|partition| (partition.key(), partition.last_start())).collect()
}

/// Returns a numeric broker config that has a default.
fn number(config: &BrokerConfig, name: &str) -> i64 {
    match config.value(name) {
        Some(Value::Int(value)) => i64::from(*value),
        Some(Value::Long(value)) => *value,
        _ => unreachable!("{name} is a number with a default in the config table"),
    }
}

fn duration(config: &BrokerConfig, name: &str) -> Duration {
    Duration::from_millis(number(config, name).unsigned_abs())
}

fn remote_name(partition: &Partition) -> RemotePartition {
    let name = partition.name();
    RemotePartition { topic: name.topic.as_str().into(), topic_id: partition.topic_id(), partition: name.partition }
}
