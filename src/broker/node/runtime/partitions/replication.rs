//! Data replication: the replica fetchers, and sending ISR changes to the controller. The decisions are made in
//! `state::partition` and `state::replication`.
//!
//! [`Replication::follow`] and [`Replication::leave`] set the partitions that this broker follows, according to the
//! metadata. After [`Replication::start`], `num.replica.fetchers` tasks per leader fetch them, each with one connection
//! and one fetch session. [`isr::run`] is the task that sends AlterPartition requests.
//!
//! A fetcher requests all its partitions in one fetch session (`state/replication/session`). On the leader, `api/fetch`
//! handles it like a consumer fetch, except that `Partition::read` also records the follower's position.
//! `state/partition` then advances the high watermark and may propose a new ISR, which `runtime/replication/isr` sends
//! to the controller. On the follower, `state/replication` decides what to do with the response: append (CRCs are
//! validated again, outside the lock), truncate to the diverging offset, or request the leader's log start offset.
//!
//! A session may have thousands of partitions, so neither side scans them on each fetch. On the leader, partitions add
//! their slots to `runtime/session_changes` when they change. The fetcher keeps a list of changed partitions. A full
//! scan happens at most twice a second.
//!
//! A waiting fetch is woken by new records. Without them, a new high watermark is sent after 100 ms, or after 5 ms if
//! consumers are sent to followers. A fetcher that has something new to fetch sends ApiVersions behind its waiting fetch,
//! and a logbus leader then responds at once.
//!
//! A fetcher appends on its own task. If a partition's disk is slow, it leaves that to the disk's threads (`appends`).

mod appends;
mod checkpoints;
mod fetcher;
pub mod isr;
mod leader;
mod request;
mod stats;
mod syncs;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use self::fetcher::{Command, Fetcher};
pub use self::isr::IsrProposals;
pub(crate) use self::isr::{AlterPartitions, AlterReply, IsrContext};
use self::stats::FetcherStats;
use super::partition::Partition;
use super::replicas::Replicas;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::peers::connector::Connector;
#[cfg(test)]
use crate::runtime::cluster::peers::security::Outbound;
#[cfg(test)]
use logbus_client::Security;
use logbus_config::BrokerConfig;
use logbus_model::{BrokerId, LeaderEpoch, TimestampMs, java_string_hash};
use logbus_state::metadata::{ConfigResource, MetadataImage};
use logbus_state::replication::{ReplicaKey, Throttle};
use logbus_task_group::TaskGroup;

/// Number of cores for each fetcher per leader, unless `num.replica.fetchers` is set.
const CORES_PER_FETCHER: usize = 4;
/// Each fetcher takes a connection, a fetch session on its leader, and the memory of a response.
const MAX_DEFAULT_FETCHERS: usize = 4;

/// The config of the replica fetchers.
#[derive(Clone, Debug)]
pub(crate) struct ReplicationSettings {
    /// The id of this broker.
    pub me: BrokerId,
    /// The inter-broker listener name.
    pub listener: String,
    /// `num.replica.fetchers`.
    pub fetchers: usize,
    /// `replica.fetch.wait.max.ms`.
    pub wait_max_ms: i32,
    /// `replica.fetch.min.bytes`.
    pub min_bytes: i32,
    /// `replica.fetch.response.max.bytes`.
    pub response_max_bytes: i32,
    /// `replica.fetch.max.bytes`.
    pub partition_max_bytes: i32,
    /// `replica.fetch.backoff.ms`.
    pub backoff_ms: i64,
    /// `replica.socket.timeout.ms` plus the maximum fetch wait on the leader.
    pub socket_timeout: Duration,
}

impl ReplicationSettings {
    /// Reads the settings from the broker config.
    pub fn from_config(config: &BrokerConfig) -> ReplicationSettings {
        let wait_max_ms = config.replica_fetch_wait_max_ms();
        let timeout = i64::from(config.replica_socket_timeout_ms()) + i64::from(wait_max_ms);
        ReplicationSettings {
            me: config.node_id(),
            listener: config.inter_broker_listener_name(),
            fetchers: usize::try_from(config.num_replica_fetchers()).unwrap_or(1).max(1),
            wait_max_ms,
            min_bytes: config.replica_fetch_min_bytes(),
            response_max_bytes: config.replica_fetch_response_max_bytes(),
            partition_max_bytes: config.replica_fetch_max_bytes(),
            backoff_ms: i64::from(config.replica_fetch_backoff_ms()),
            socket_timeout: Duration::from_millis(u64::try_from(timeout).unwrap_or(30_000)),
        }
    }
}

/// Returns `num.replica.fetchers`, or a number that suits the machine if that is not set.
pub(crate) fn fetchers_per_leader(config: &BrokerConfig) -> usize {
    fetchers_for(config, std::thread::available_parallelism().map_or(1, usize::from))
}

/// A fetcher cannot send its next fetch while it appends, because the fetch offset acknowledges the records before it.
/// Only more fetchers can overlap the two.
fn fetchers_for(config: &BrokerConfig, cores: usize) -> usize {
    if config.raw("num.replica.fetchers").is_some() {
        usize::try_from(config.num_replica_fetchers()).unwrap_or(1)
    } else {
        (cores / CORES_PER_FETCHER).clamp(1, MAX_DEFAULT_FETCHERS)
    }
}

/// The followed partitions and their fetchers.
#[derive(Debug, Default)]
struct FetcherRegistry {
    /// The leader and leader epoch of each followed partition.
    followed: HashMap<ReplicaKey, Following>,
    /// The current value of `num.replica.fetchers`.
    fetchers_per_leader: usize,
    /// The fetcher tasks, by leader and fetcher id.
    fetchers: HashMap<(BrokerId, usize), (mpsc::UnboundedSender<Command>, JoinHandle<()>)>,
    started: bool,
    stopped: bool,
}

#[derive(Debug)]
struct Following {
    leader: BrokerId,
    epoch: LeaderEpoch,
    partition: Arc<Partition>,
}

/// Manages the replica fetchers for the partitions that this broker follows.
#[derive(Debug)]
pub struct Replication {
    settings: Arc<ReplicationSettings>,
    connector: Connector,
    replicas: Arc<Replicas>,
    metadata: Arc<MetadataCache>,
    registry: Mutex<FetcherRegistry>,
    throttles: Arc<Throttles>,
    stats: Arc<FetcherStats>,
    task_group: TaskGroup,
}

/// Replication throttles, which apply to replicas outside the ISR (KIP-73).
#[derive(Debug, Default)]
pub(crate) struct Throttles {
    /// `leader.replication.throttled.rate`.
    pub leader: Mutex<Throttle>,
    /// `follower.replication.throttled.rate`.
    pub follower: Mutex<Throttle>,
}

impl Replication {
    /// Creates a manager that follows no partitions yet.
    #[cfg(test)]
    pub(crate) fn with_security(
        settings: ReplicationSettings,
        security: Security,
        replicas: Arc<Replicas>,
        metadata: Arc<MetadataCache>,
    ) -> Arc<Replication> {
        let connector = Connector::with_default_timeouts(&Outbound { listener: settings.listener.clone(), security });
        Replication::with_connector(settings, connector, replicas, metadata)
    }

    /// Like [`Replication::with_security`], with the node's timeouts for connecting.
    pub(crate) fn with_connector(
        settings: ReplicationSettings,
        connector: Connector,
        replicas: Arc<Replicas>,
        metadata: Arc<MetadataCache>,
    ) -> Arc<Replication> {
        let throttles = Arc::default();
        let stats = Arc::default();
        let task_group = TaskGroup::default();
        let registry =
            Mutex::new(FetcherRegistry { fetchers_per_leader: settings.fetchers, ..FetcherRegistry::default() });
        let settings = Arc::new(settings);
        Arc::new(Replication { settings, connector, replicas, metadata, registry, throttles, stats, task_group })
    }

    pub(crate) fn stats(&self) -> &FetcherStats {
        &self.stats
    }

    /// Returns the group of the fetchers' tasks, which the connections of clients and followers join.
    pub(crate) const fn task_group(&self) -> &TaskGroup {
        &self.task_group
    }

    /// Changes the number of fetchers per leader and redistributes the partitions.
    pub(crate) fn set_fetchers(&self, fetchers: usize) {
        let mut registry = self.registry.lock();
        if fetchers == 0 || fetchers == registry.fetchers_per_leader {
            return;
        }
        let all: Vec<_> = registry.followed.values().map(|f| (f.leader, f.epoch, Arc::clone(&f.partition))).collect();
        for (leader, _, partition) in &all {
            self.send_command(&mut registry, *leader, partition, None);
        }
        registry.fetchers_per_leader = fetchers;
        if registry.started {
            for (leader, epoch, partition) in &all {
                self.send_command(&mut registry, *leader, partition, Some(*epoch));
            }
        }
    }

    /// Follows `leader` in `epoch`, from the local log end offset. Does nothing if it already does.
    pub(crate) fn follow(&self, partition: &Arc<Partition>, leader: BrokerId, epoch: LeaderEpoch) {
        let key = partition.replica_key();
        let mut registry = self.registry.lock();
        if registry.stopped {
            return;
        }
        if registry.followed.get(&key).is_some_and(|now| now.epoch > epoch) {
            // The caller's leader epoch is stale.
            return;
        }
        let following = Following { leader, epoch, partition: Arc::clone(partition) };
        match registry.followed.insert(key, following) {
            Some(before) if before.leader == leader && before.epoch == epoch => return,
            Some(before) if before.leader != leader => {
                self.send_command(&mut registry, before.leader, &before.partition, None)
            }
            _ => {}
        }
        if registry.started {
            self.send_command(&mut registry, leader, partition, Some(epoch));
        }
    }

    /// Hands a partition to its fetcher again, if it is still followed in `epoch`.
    pub(in crate::runtime) fn resume(&self, key: ReplicaKey, epoch: LeaderEpoch) {
        let mut registry = self.registry.lock();
        let following = registry.followed.get(&key).filter(|following| following.epoch == epoch);
        if let Some((leader, partition)) =
            following.map(|following| (following.leader, Arc::clone(&following.partition)))
        {
            self.send_command(&mut registry, leader, &partition, Some(epoch));
        }
    }

    /// Stops following a partition, because this broker leads it, it has no leader, or it was removed.
    pub(crate) fn leave(&self, key: ReplicaKey) {
        let mut registry = self.registry.lock();
        if let Some(before) = registry.followed.remove(&key) {
            self.send_command(&mut registry, before.leader, &before.partition, None);
        }
    }

    /// Starts the fetchers. Requires a Tokio runtime.
    ///
    /// Call it only after this broker has registered. Leaders identify followers by their broker epoch, and an earlier
    /// incarnation of this broker may have had a longer log (KIP-903).
    pub(crate) fn start(&self) {
        let mut registry = self.registry.lock();
        registry.started = true;
        let all: Vec<_> = registry.followed.values().map(|f| (f.leader, f.epoch, Arc::clone(&f.partition))).collect();
        for (leader, epoch, partition) in all {
            self.send_command(&mut registry, leader, &partition, Some(epoch));
        }
    }

    /// Stops the fetchers and waits until they no longer append.
    pub(crate) async fn shutdown(&self) {
        let fetchers = {
            let mut registry = self.registry.lock();
            registry.stopped = true;
            registry.followed.clear();
            std::mem::take(&mut registry.fetchers)
        };
        for (_, (_, task)) in fetchers {
            // The task stops only at an await point, never between an append and its bookkeeping.
            task.abort();
            let _ = task.await;
        }
    }

    /// Returns the replication throttles.
    pub(crate) const fn throttles(&self) -> &Arc<Throttles> {
        &self.throttles
    }

    /// Applies the throttle rates from the metadata image: this broker's config, or else the cluster-wide default.
    pub(crate) fn configure(&self, image: &MetadataImage) {
        let now = TimestampMs::steady();
        for (name, throttle) in [
            ("leader.replication.throttled.rate", &self.throttles.leader),
            ("follower.replication.throttled.rate", &self.throttles.follower),
        ] {
            let rate_of = |resource| image.config(&resource).and_then(|all| all.get(name)?.trim().parse().ok());
            let rate =
                rate_of(ConfigResource::broker(self.settings.me)).or_else(|| rate_of(ConfigResource::all_brokers()));
            throttle.lock().set_rate(rate.unwrap_or(i64::MAX), now);
        }
    }

    /// Returns the number of partitions that this broker follows.
    #[cfg(test)]
    fn followed(&self) -> usize {
        self.registry.lock().followed.len()
    }

    fn send_command(
        &self,
        registry: &mut FetcherRegistry,
        leader: BrokerId,
        partition: &Arc<Partition>,
        epoch: Option<LeaderEpoch>,
    ) {
        let fetcher_id = fetcher_of(partition, registry.fetchers_per_leader);
        let command = match epoch {
            Some(epoch) => Command::Follow(Arc::clone(partition), epoch),
            None => Command::Leave(partition.replica_key()),
        };
        if let Some((commands, _)) = registry.fetchers.get(&(leader, fetcher_id)) {
            // The task only ends early if the runtime is shutting down.
            let _ = commands.send(command);
        } else if epoch.is_some() {
            let (commands, queue) = mpsc::unbounded_channel();
            let _ = commands.send(command);
            let fetcher = Fetcher::new(self, leader, fetcher_id, queue, commands.downgrade());
            let task = self.task_group.spawn(fetcher.run());
            registry.fetchers.insert((leader, fetcher_id), (commands, task));
        }
    }
}

/// Returns the id of the fetcher for a partition (`AbstractFetcherManager.getFetcherId`).
fn fetcher_of(partition: &Partition, fetchers: usize) -> usize {
    let name = partition.name();
    let hash = java_string_hash(name.topic.as_str()).wrapping_mul(31).wrapping_add(name.partition);
    (hash & i32::MAX) as usize % fetchers
}
