//! Delivery to share groups from the partitions that this broker leads (KIP-932).
//!
//! `api/share_fetch` passes a request to the [`ShareLeader`], which has the share sessions and one
//! [`LiveSharePartition`] for each partition that a group reads. That wraps the state machine (`state/share_partition`)
//! in a briefly held lock. It has no task of its own, and starts one only to load or write its state (`persist`), to wait
//! for a lock timeout, or to write to the dead-letter topic (`dead_letter`).
//!
//! A fetch reads only the batch headers (`read`), and its response refers to the acquired batches as file ranges.

mod config;
mod dead_letter;
mod fetch;
mod live;
mod log;
mod persist;
mod read;
mod stats;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use self::config::DeliveryConfigs;
pub(crate) use self::config::{DeliveryConfig, OffsetReset};
pub(crate) use self::fetch::ShareFetch;
pub(crate) use self::live::LiveSharePartition;
pub(crate) use self::log::Batches;
pub(crate) use self::read::Delivered;
use self::stats::Counters;
pub use self::stats::{SharePartitionStats, ShareStats};
use crate::runtime::broker::Broker;
use crate::runtime::security::origin::Origin;
use logbus_model::ErrorCode;
use logbus_state::metadata::{ConfigKind, MetadataUpdate, SHARE_FEATURE};
use logbus_state::share_partition::{SessionId, SharePartitionKey, ShareSessions};

/// Identifies a connection by its listener and the client's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId(Arc<str>, SocketAddr);

impl ConnectionId {
    pub(crate) fn of(origin: &Origin) -> ConnectionId {
        ConnectionId(Arc::clone(&origin.listener), origin.peer)
    }
}

/// Closes the share sessions of a connection when it is dropped.
#[derive(Debug)]
pub(crate) struct ShareConnection {
    broker: Arc<Broker>,
    id: ConnectionId,
}

impl ShareConnection {
    pub(crate) fn new(broker: &Arc<Broker>, origin: &Origin) -> ShareConnection {
        ShareConnection { broker: Arc::clone(broker), id: ConnectionId::of(origin) }
    }
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        let leader = self.broker.groups.share_leader();
        for (group, member, id) in leader.with_sessions(|sessions| sessions.opened_on(&self.id)) {
            leader.close_session(&group, &member, id);
        }
    }
}

/// The share sessions and share partitions of this broker.
#[derive(Debug, Default)]
pub(crate) struct ShareLeader {
    /// Locked before any share partition.
    registry: Mutex<Registry>,
    configs: ArcSwap<DeliveryConfigs>,
    counters: Counters,
}

#[derive(Debug, Default)]
struct Registry {
    sessions: ShareSessions<ConnectionId>,
    groups: HashMap<Arc<str>, HashMap<SharePartitionKey, Arc<LiveSharePartition>>>,
}

impl ShareLeader {
    /// Returns a group's configs.
    pub(crate) fn config(&self, group: &str) -> Arc<DeliveryConfig> {
        self.configs.load().of(group)
    }

    pub(crate) fn with_sessions<R>(&self, use_sessions: impl FnOnce(&mut ShareSessions<ConnectionId>) -> R) -> R {
        use_sessions(&mut self.registry.lock().sessions)
    }

    /// Closes a share session and releases its member's records.
    pub(crate) fn close_session(&self, group: &str, member: &str, id: SessionId) {
        let mut registry = self.registry.lock();
        if !registry.sessions.close(group, member, id) {
            return;
        }
        let is_last = !registry.sessions.has_group(group);
        registry.retain_in(group, |share| {
            share.release_member(member);
            !(is_last && share.close_if_idle())
        });
    }

    /// Drops an idle share partition if its group has no session here. The group's offsets may be reset next.
    fn evict(&self, share: &Arc<LiveSharePartition>) {
        let mut registry = self.registry.lock();
        if !registry.sessions.has_group(&share.group) && share.close_if_idle() {
            registry.retain_in(&share.group, |other| !Arc::ptr_eq(other, share));
        }
    }

    /// Returns a share partition that has been fetched from in the current leader epoch.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, or UNKNOWN_TOPIC_OR_PARTITION if this broker is the leader but has delivered nothing.
    pub(crate) fn get(
        &self,
        broker: &Broker,
        group: &str,
        key: SharePartitionKey,
    ) -> Result<Arc<LiveSharePartition>, ErrorCode> {
        let found = self.registry.lock().get(group, key);
        found.ok_or_else(|| match broker.leader_of("", key.0, key.1) {
            Some((leader, _)) if leader != broker.id => ErrorCode::NotLeaderOrFollower,
            _ => ErrorCode::UnknownTopicOrPartition,
        })
    }

    /// Returns a share partition, and creates it if needed.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER.
    pub(crate) fn get_or_create(
        &self,
        broker: &Arc<Broker>,
        group: &str,
        key: SharePartitionKey,
    ) -> Result<Arc<LiveSharePartition>, ErrorCode> {
        let mut registry = self.registry.lock();
        if let Some(share) = registry.get(group, key) {
            return Ok(share);
        }
        let partition = broker.replicas.by_id(key.0, key.1).map_err(|_| ErrorCode::NotLeaderOrFollower)?;
        let (leader, leader_epoch) = partition.leader();
        // Without a session, nothing would ever evict the share partition.
        if leader != broker.id || !registry.sessions.has_group(group) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let share = LiveSharePartition::new(broker, group.into(), partition, leader_epoch);
        registry.groups.entry(Arc::clone(&share.group)).or_default().insert(key, Arc::clone(&share));
        Ok(share)
    }

    /// Applies changed configs, and drops the share partitions whose leader epoch has ended. The partitions must
    /// already have the update.
    pub(crate) fn on_metadata(&self, broker: &Broker, update: &MetadataUpdate) {
        let level = update.new.features().level(SHARE_FEATURE);
        if level < 1 {
            return self.shutdown();
        }
        let mut changed = update.changes.configs.iter();
        let is_reconfigured = changed.any(|resource| matches!(resource.kind, ConfigKind::Group | ConfigKind::Broker))
            || self.configs.load().share_version != level;
        if is_reconfigured {
            self.configs.store(Arc::new(DeliveryConfigs::read(&broker.in_force.load(), &update.new)));
        }
        self.registry.lock().groups.retain(|_, partitions| {
            partitions.retain(|_, share| {
                let is_led = !share.partition.is_gone() && share.partition.leader() == (broker.id, share.leader_epoch);
                if !is_led {
                    share.close();
                } else if is_reconfigured {
                    share.wake_fetches();
                }
                is_led
            });
            !partitions.is_empty()
        });
    }

    /// Drops all sessions and share partitions.
    pub(crate) fn shutdown(&self) {
        self.configs.store(Arc::default());
        let mut registry = self.registry.lock();
        registry.sessions.clear();
        registry.groups.drain().flat_map(|(_, partitions)| partitions).for_each(|(_, share)| share.close());
    }
}

impl Registry {
    fn get(&self, group: &str, key: SharePartitionKey) -> Option<Arc<LiveSharePartition>> {
        self.groups.get(group)?.get(&key).cloned()
    }

    fn retain_in(&mut self, group: &str, mut keep: impl FnMut(&Arc<LiveSharePartition>) -> bool) {
        let Some(partitions) = self.groups.get_mut(group) else { return };
        partitions.retain(|_, share| keep(share));
        if partitions.is_empty() {
            self.groups.remove(group);
        }
    }
}
