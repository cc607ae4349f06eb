//! The state that all connections share: connection quotas and request memory.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::buffers::BufferPool;
use super::cold_reads::ColdReads;
use super::connection_rate::ConnectionRateLimiter;
use super::connection_slots::{ConnectionSlot, ConnectionSlots};
use super::ip_limits::{IpLimits, LimitReached};
use super::open_sockets::OpenSockets;
use crate::api::log_limit::limited;
use crate::runtime::monitoring::metrics::Metrics;
use crate::runtime::security::origin::{ListenerRole, TrafficClass};
use crate::runtime::storage::page_cache::PageCacheBound;
use crate::runtime::support::memory_pool::MemoryPool;
use logbus_model::TimestampMs;
use logbus_state::quotas::Span;

/// The maximum number of connections that wait to be rejected. Further ones are closed at once.
const MAX_DELAYED_REJECTIONS: usize = 64;

/// Broker-wide connection limits.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionLimits {
    /// `socket.request.max.bytes`.
    pub max_frame_bytes: i32,
    /// `max.connections`, over all listeners.
    pub max_connections: usize,
    /// `max.connections.per.ip`.
    pub max_connections_per_ip: usize,
    /// `max.connection.creation.rate`, over all listeners. `None` means unlimited.
    pub max_creation_rate: Option<u32>,
    /// Per-listener limits.
    pub listeners: Vec<ListenerLimits>,
    /// The quota window for the connection creation rate.
    pub span: Span,
    /// `connections.max.idle.ms`.
    pub max_idle: Duration,
    /// Maximum memory held by clients' requests (`queued.max.request.bytes`).
    pub request_memory: usize,
}

/// Connection limits of one listener.
#[derive(Clone, Debug)]
pub(crate) struct ListenerLimits {
    /// The listener name.
    pub name: String,
    /// The listener's `max.connections`.
    pub max_connections: usize,
    /// The listener's `max.connection.creation.rate`. `None` means unlimited.
    pub max_creation_rate: Option<u32>,
    /// Whether only other nodes use the listener. If so, it is exempt from the broker-wide connection count and rate
    /// limits.
    pub is_for_nodes: bool,
}

/// State shared by all connections.
#[derive(Debug)]
pub(crate) struct NetContext {
    pub(super) limits: ConnectionLimits,
    pub(super) buffers: BufferPool,
    for_clients: Resources,
    for_brokers: Resources,
    for_controller: Resources,
    pub(super) metrics: Arc<Metrics>,
    /// Slots for the broker-wide `max.connections`.
    pub(super) slots: ConnectionSlots,
    pub(crate) per_ip: IpLimits,
    /// The connections of the broker listeners.
    pub(crate) broker_sockets: OpenSockets,
    /// Slots for connections that are rejected after a delay. They take none from the connections that are served.
    pub(super) rejected_slots: Arc<Semaphore>,
    rate_limiter: Mutex<ConnectionRateLimiter>,
    listeners: HashMap<String, ListenerQuota>,
}

/// What the connections of one traffic class share.
#[derive(Debug)]
pub(super) struct Resources {
    /// The memory for large frames.
    pub(super) memory: Arc<MemoryPool>,
    pub(super) cold_reads: ColdReads,
}

/// Quota state shared by the connections of one listener.
#[derive(Debug)]
struct ListenerQuota {
    slots: ConnectionSlots,
    rate_limiter: Mutex<ConnectionRateLimiter>,
    is_for_nodes: bool,
}

impl NetContext {
    /// Updates `max.connections`, `max.connections.per.ip` and `max.connection.creation.rate`, including the
    /// per-listener values. Open connections are not closed.
    pub fn set_connections(&self, limits: &ConnectionLimits) {
        self.rate_limiter.lock().set_rate(limits.max_creation_rate);
        self.slots.resize(limits.max_connections);
        self.per_ip.set_default(limits.max_connections_per_ip);

        for per_listener in &limits.listeners {
            if let Some(quota) = self.listeners.get(&*per_listener.name) {
                quota.rate_limiter.lock().set_rate(per_listener.max_creation_rate);
                quota.slots.resize(per_listener.max_connections);
            }
        }
    }

    /// Creates a context that enforces `limits`.
    ///
    /// The request memory of clients is split, so that connections cannot deadlock on it:
    ///
    /// - A quarter is for receive buffers. No connection waits for one; without a buffer it reads less at a time.
    /// - The rest is a pool for large frames. A connection has the memory for a frame, or for its next piece, before it
    ///   receives more of it. A complete frame needs no more memory to be handled and responded to.
    ///
    /// Waiting connections do not read, which applies backpressure to their clients. Other brokers and the controller
    /// listeners each have a further pool, of which they use little.
    pub fn new(limits: ConnectionLimits, metrics: Arc<Metrics>, page_cache: Option<Arc<PageCacheBound>>) -> NetContext {
        let for_buffers = limits.request_memory / 4;
        let eighth = limits.request_memory / 8;
        let largest_frame = usize::try_from(limits.max_frame_bytes).unwrap_or(0) + 4;

        let resources = |class: TrafficClass, main: usize, reserve: usize| {
            let memory = Arc::new(MemoryPool::new(class.name(), main.max(largest_frame), reserve));
            metrics.memory_pools.lock().push(Arc::clone(&memory));
            Resources { memory, cold_reads: ColdReads::new(page_cache.clone()) }
        };
        let for_clients = resources(TrafficClass::Clients, limits.request_memory - for_buffers - eighth, eighth);
        let for_brokers = resources(TrafficClass::Brokers, eighth, eighth);
        let for_controller = resources(TrafficClass::Controller, eighth, eighth);

        let rate_limiter = |rate| Mutex::new(ConnectionRateLimiter::new(limits.span, rate));
        let per_listener = |entry: &ListenerLimits| ListenerQuota {
            slots: ConnectionSlots::new(entry.max_connections),
            rate_limiter: rate_limiter(entry.max_creation_rate),
            is_for_nodes: entry.is_for_nodes,
        };

        NetContext {
            slots: ConnectionSlots::new(limits.max_connections),
            per_ip: IpLimits::new(limits.max_connections_per_ip),
            broker_sockets: OpenSockets::default(),
            rejected_slots: Arc::new(Semaphore::new(MAX_DELAYED_REJECTIONS)),
            rate_limiter: rate_limiter(limits.max_creation_rate),
            listeners: limits.listeners.iter().map(|entry| (entry.name.clone(), per_listener(entry))).collect(),
            limits,
            buffers: BufferPool::new(64, for_buffers),
            for_clients,
            for_brokers,
            for_controller,
            metrics,
        }
    }

    /// Returns the resources of a traffic class.
    pub(super) const fn resources(&self, class: TrafficClass) -> &Resources {
        match class {
            TrafficClass::Clients => &self.for_clients,
            TrafficClass::Brokers => &self.for_brokers,
            TrafficClass::Controller => &self.for_controller,
        }
    }

    /// Returns whether only other nodes use the listener.
    pub(super) fn is_for_nodes(&self, listener: &str) -> bool {
        self.listeners.get(listener).is_some_and(|entry| entry.is_for_nodes)
    }

    /// Records a new connection and returns how long the creation rate quota delays it.
    pub(super) fn throttle_time(&self, listener: &str) -> Duration {
        let now = TimestampMs::steady();
        let per_listener = self.listeners.get(listener);
        let listener_delay = per_listener.map_or(Duration::ZERO, |entry| entry.rate_limiter.lock().record(now));
        if per_listener.is_some_and(|entry| entry.is_for_nodes) {
            listener_delay
        } else {
            listener_delay.max(self.rate_limiter.lock().record(now))
        }
    }

    /// Acquires a slot under the listener's and the broker's `max.connections`. Waits if none is free, like Kafka's
    /// `ConnectionQuotas.waitForConnectionSlot`.
    pub(super) async fn acquire_slots(&self, peer: SocketAddr, listener: &str) -> Option<HeldSlots> {
        let acquire = async |slots: &ConnectionSlots| match slots.try_acquire() {
            Some(slot) => Some(slot),
            None => {
                limited!(info, %peer, listener, "max.connections reached; new connections must wait for a free slot");
                slots.acquire().await
            }
        };

        let per_listener = self.listeners.get(listener);
        let listener_slot = match per_listener {
            Some(entry) => Some(acquire(&entry.slots).await?),
            None => None,
        };
        let broker_slot = match per_listener {
            Some(entry) if entry.is_for_nodes => self.slots.try_acquire(),
            _ => Some(acquire(&self.slots).await?),
        };
        Some(HeldSlots { broker_slot, listener_slot })
    }

    pub(super) fn admit(
        self: &Arc<Self>,
        ip: IpAddr,
        role: ListenerRole,
        listener: &Arc<str>,
        slots: HeldSlots,
    ) -> Result<Admitted, LimitReached> {
        self.per_ip.acquire(ip, role)?;
        self.metrics.connection_opened(listener);
        Ok(Admitted { context: Arc::clone(self), ip, role, listener: Arc::clone(listener), slots })
    }
}

/// The slots that a connection holds.
#[derive(Debug, Default)]
pub(super) struct HeldSlots {
    /// The broker-wide slot. A connection from another node may have none.
    broker_slot: Option<ConnectionSlot>,
    /// The listener's slot.
    listener_slot: Option<ConnectionSlot>,
}

/// Guard that counts a connection against the limits until it is dropped.
pub(super) struct Admitted {
    context: Arc<NetContext>,
    ip: IpAddr,
    role: ListenerRole,
    listener: Arc<str>,
    slots: HeldSlots,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.context.metrics.connection_closed(&self.listener);

        let HeldSlots { broker_slot, listener_slot } = std::mem::take(&mut self.slots);
        if let Some(slot) = broker_slot {
            self.context.slots.release(slot);
        }
        if let Some(slot) = listener_slot
            && let Some(quota) = self.context.listeners.get(&*self.listener)
        {
            quota.slots.release(slot);
        }
        self.context.per_ip.release(self.ip, self.role);
    }
}
