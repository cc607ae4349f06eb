//! Accepts connections and enforces connection quotas.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tracing::{debug, warn};

use super::buffers::BufferPool;
use super::cold_reads::ColdReads;
use super::connection::Connection;
use super::connection_rate::ConnectionRateLimiter;
use super::connection_slots::{ConnectionSlot, ConnectionSlots};
use super::failure_log::FailureLogLimiter;
use super::ip_limits::{IpLimits, LimitReached};
use super::tls::{KernelStream, KernelTls, TlsConnection, TlsStream, describe_handshake_error, is_certificate_error};
use super::transport::Transport;
use crate::api::log_limit::limited;
use crate::api::pipeline::Session;
use crate::api::sasl;
use crate::runtime::broker::Broker;
use crate::runtime::metrics::Metrics;
use crate::runtime::page_cache::PageCacheBound;
use logbus_credentials::ListenerTls;
use logbus_model::{Principal, TimestampMs};
use logbus_state::quotas::Span;
use logbus_task_group::TaskGroup;

/// Timeout for a client to complete the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Broker-wide connection limits.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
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
    /// Maximum memory held by requests, from their first byte until the response (`queued.max.request.bytes`).
    pub request_memory: usize,
}

/// Connection limits of one listener.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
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
pub struct NetContext {
    pub(super) limits: ConnectionLimits,
    pub(super) buffers: BufferPool,
    /// Memory for large frames, one permit per KiB.
    pub(super) request_memory: Arc<Semaphore>,
    pub(super) frame_memory_kib: u32,
    pub(super) cold_reads: ColdReads,
    pub(super) metrics: Arc<Metrics>,
    /// Slots for the broker-wide `max.connections`.
    slots: ConnectionSlots,
    pub(crate) per_ip: IpLimits,
    rate_limiter: Mutex<ConnectionRateLimiter>,
    listeners: HashMap<String, ListenerQuota>,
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
            if let Some(bounds) = self.listeners.get(&*per_listener.name) {
                bounds.rate_limiter.lock().set_rate(per_listener.max_creation_rate);
                bounds.slots.resize(per_listener.max_connections);
            }
        }
    }

    /// Creates a context that enforces `limits`.
    ///
    /// Request memory is split in two, so that connections cannot deadlock on it:
    ///
    /// - A quarter is for receive buffers. No connection waits for one; without a buffer it reads less at a time.
    /// - The rest is for large frames. A connection reserves the whole frame before it receives more of it, and holds
    ///   nothing else that others wait for. It then needs no more memory to receive, handle and respond to the request.
    ///
    /// Waiting connections are served in FIFO order and do not read, which applies backpressure to their clients. All
    /// other memory is bounded per connection: a partial small frame, and little more than 64 KiB of responses.
    pub fn new(limits: ConnectionLimits, metrics: Arc<Metrics>, page_cache: Option<Arc<PageCacheBound>>) -> NetContext {
        let for_buffers = limits.request_memory / 4;
        let largest = usize::try_from(limits.max_frame_bytes).unwrap_or(0) + 4;
        let for_frames = (limits.request_memory - for_buffers).max(largest).div_ceil(1024);
        let frame_memory_kib = u32::try_from(for_frames).unwrap_or(u32::MAX >> 4);
        let request_memory = Arc::new(Semaphore::new(frame_memory_kib as usize));
        let pace = |rate| Mutex::new(ConnectionRateLimiter::new(limits.span, rate));
        let per_listener = |entry: &ListenerLimits| ListenerQuota {
            slots: ConnectionSlots::new(entry.max_connections),
            rate_limiter: pace(entry.max_creation_rate),
            is_for_nodes: entry.is_for_nodes,
        };
        NetContext {
            slots: ConnectionSlots::new(limits.max_connections),
            per_ip: IpLimits::new(limits.max_connections_per_ip),
            rate_limiter: pace(limits.max_creation_rate),
            listeners: limits.listeners.iter().map(|entry| (entry.name.clone(), per_listener(entry))).collect(),
            limits,
            buffers: BufferPool::new(64, for_buffers),
            request_memory,
            frame_memory_kib,
            cold_reads: ColdReads::new(page_cache),
            metrics,
        }
    }

    /// Records a new connection and returns how long the creation rate quota delays it.
    fn throttle_time(&self, listener: &str) -> Duration {
        let (now, per_listener) = (TimestampMs::steady(), self.listeners.get(listener));
        let own = per_listener.map_or(Duration::ZERO, |entry| entry.rate_limiter.lock().record(now));
        if per_listener.is_some_and(|entry| entry.is_for_nodes) {
            own
        } else {
            own.max(self.rate_limiter.lock().record(now))
        }
    }

    /// Acquires a slot under the listener's and the broker's `max.connections`. Waits if none is free, like Kafka's
    /// `ConnectionQuotas.waitForConnectionSlot`.
    async fn acquire_slots(&self, peer: SocketAddr, listener: &str) -> Option<HeldSlots> {
        let per_listener = self.listeners.get(listener);
        let full =
            || limited!(info, %peer, listener, "max.connections reached; new connections must wait for a free slot");
        let wait = async |slots: &ConnectionSlots| match slots.try_acquire() {
            Some(slot) => Some(slot),
            None => {
                full();
                slots.acquire().await
            }
        };
        let listener_slot = match per_listener {
            Some(entry) => Some(wait(&entry.slots).await?),
            None => None,
        };
        let slot = match per_listener {
            Some(entry) if entry.is_for_nodes => self.slots.try_acquire(),
            _ => Some(wait(&self.slots).await?),
        };
        Some(HeldSlots { broker_slot: slot, listener_slot })
    }

    fn admit(self: &Arc<Self>, ip: IpAddr, listener: &Arc<str>, slots: HeldSlots) -> Result<Admitted, LimitReached> {
        self.per_ip.acquire(ip)?;
        self.metrics.connection_opened(listener);
        Ok(Admitted { context: Arc::clone(self), ip, listener: Arc::clone(listener), slots })
    }
}

/// The slots that a connection holds.
#[derive(Debug, Default)]
struct HeldSlots {
    /// The broker-wide slot. A connection from another node may have none.
    broker_slot: Option<ConnectionSlot>,
    /// The listener's slot.
    listener_slot: Option<ConnectionSlot>,
}

/// Guard that counts a connection against the limits until it is dropped.
struct Admitted {
    context: Arc<NetContext>,
    ip: IpAddr,
    listener: Arc<str>,
    slots: HeldSlots,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.context.metrics.connection_closed(&self.listener);
        let HeldSlots { broker_slot: place, listener_slot: own } = std::mem::take(&mut self.slots);
        if let Some(place) = place {
            self.context.slots.release(place);
        }
        if let (Some(own), Some(entry)) = (own, self.context.listeners.get(&*self.listener)) {
            entry.slots.release(own);
        }
        self.context.per_ip.release(self.ip);
    }
}

/// A bound socket that accepts connections.
#[derive(Debug)]
pub struct Listener {
    name: String,
    socket: TcpListener,
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
    task_group: Option<TaskGroup>,
}

/// State shared by the connections of a listener.
struct Acceptor {
    name: Arc<str>,
    broker: Arc<Broker>,
    context: Arc<NetContext>,
    stop: watch::Receiver<bool>,
    /// TLS config for new connections. `None` for a plaintext listener.
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
    task_group: TaskGroup,
    handshake_failures: Mutex<FailureLogLimiter>,
    /// Limits the logging of protocol violations.
    protocol_violations: Mutex<FailureLogLimiter>,
}

impl Listener {
    /// Wraps a bound socket. `name` is the listener name from the config.
    pub const fn new(name: String, socket: TcpListener) -> Listener {
        Listener { name, socket, tls: None, kernel: None, task_group: None }
    }

    /// Enables TLS. Each new connection uses the current value of `tls`.
    #[must_use]
    pub fn with_tls(self, tls: Option<Arc<ArcSwap<ListenerTls>>>) -> Listener {
        Listener { tls, ..self }
    }

    /// Enables kernel TLS for outgoing data, where it is supported.
    #[must_use]
    pub fn with_kernel_tls(self, kernel: Option<KernelTls>) -> Listener {
        Listener { kernel, ..self }
    }

    /// Makes the connections members of a task group.
    pub(crate) fn with_task_group(self, task_group: Option<TaskGroup>) -> Listener {
        Listener { task_group, ..self }
    }

    /// Returns the bound address.
    ///
    /// # Errors
    /// Fails if the socket is no longer valid.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts connections until `stop` is set.
    pub async fn run(self, broker: Arc<Broker>, context: Arc<NetContext>, mut stop: watch::Receiver<bool>) {
        let acceptor = Arc::new(Acceptor {
            name: self.name.into(),
            broker,
            context,
            stop: stop.clone(),
            tls: self.tls,
            kernel: self.kernel,
            task_group: self.task_group.unwrap_or_default(),
            handshake_failures: Mutex::default(),
            protocol_violations: Mutex::default(),
        });
        let (name, context) = (&acceptor.name, &acceptor.context);
        // An allow list must be in place before the first connection.
        context.per_ip.configure(&acceptor.broker.in_force).await;
        loop {
            let accepted = tokio::select! {
                accepted = self.socket.accept() => accepted,
                _ = stop.wait_for(|stop| *stop) => return,
            };
            match accepted {
                Ok((stream, peer)) => {
                    let is_node = context.listeners.get(&**name).is_some_and(|entry| entry.is_for_nodes);
                    if !is_node && let Some(wait) = acceptor.broker.quotas.addresses().turn_away(peer.ip()) {
                        acceptor.close_throttled(stream, peer, wait);
                        continue;
                    }
                    let wait = context.throttle_time(name);
                    if !wait.is_zero() {
                        tokio::select! {
                            () = tokio::time::sleep(wait) => {}
                            _ = stop.wait_for(|stop| *stop) => return,
                        }
                    }
                    let slots = tokio::select! {
                        taken = context.acquire_slots(peer, name) => taken,
                        _ = stop.wait_for(|stop| *stop) => return,
                    };
                    if let Some(slots) = slots {
                        acceptor.open(stream, peer, slots);
                    }
                }
                Err(e) => {
                    // Most likely out of file descriptors. Retrying immediately would spin.
                    limited!(warn, listener = %name, error = %e, "cannot accept a connection");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }
}

impl Acceptor {
    /// Closes a connection that exceeded its IP's connection rate quota, after a delay. Without the delay, the client
    /// would reconnect immediately.
    fn close_throttled(&self, stream: TcpStream, peer: SocketAddr, wait: Duration) {
        debug!(%peer, listener = %self.name, "rejected connection: the IP address exceeded its connection_creation_rate quota");
        if let Some(slot) = self.context.slots.try_acquire() {
            tokio::spawn(async move {
                tokio::time::sleep(wait).await;
                drop((stream, slot));
            });
        }
    }

    fn open(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, slots: HeldSlots) {
        let admitted = match self.context.admit(peer.ip(), &self.name, slots) {
            Ok(admitted) => admitted,
            Err(LimitReached { reason, max }) => {
                limited!(warn, %peer, listener = %self.name, reason, max, "rejected connection");
                return;
            }
        };
        if let Err(e) = stream.set_nodelay(true) {
            debug!(%peer, error = %e, "cannot set TCP_NODELAY");
        }
        let (acceptor, tls, accepted_at) =
            (Arc::clone(self), self.tls.as_ref().map(|tls| tls.load_full()), Instant::now());
        match tls {
            None => drop(self.task_group.spawn(async move {
                let _admitted = admitted;
                acceptor.serve(stream, peer, Principal::anonymous(), accepted_at).await;
            })),
            Some(tls) => drop(self.task_group.spawn(async move {
                let _admitted = admitted;
                let Some((connection, principal)) = acceptor.handshake(stream, peer, tls).await else { return };
                let connection = match acceptor.kernel {
                    Some(kernel) => match KernelStream::offload(connection, kernel) {
                        Ok(Ok(stream)) => return acceptor.serve(stream, peer, principal, accepted_at).await,
                        Ok(Err(connection)) => connection,
                        Err(error) => {
                            return limited!(warn, %peer, %error, "cannot install the connection's keys for kernel TLS");
                        }
                    },
                    None => connection,
                };
                acceptor.serve(TlsStream::new(connection), peer, principal, accepted_at).await;
            })),
        }
    }

    /// Serves a client until the connection closes.
    async fn serve<T: Transport>(&self, stream: T, peer: SocketAddr, principal: Principal, accepted_at: Instant) {
        let session =
            Session::new(Arc::clone(&self.broker), Arc::clone(&self.name), peer, principal).accepted_at(accepted_at);
        let mut connection = Connection::new(stream, Arc::clone(&self.context), session);
        let ended = connection.serve(self.stop.clone()).await;
        let client_id = connection.client_id();
        drop(connection);
        let cause = || (peer.ip(), &client_id, ended.to_string());
        let line = if ended.is_notable() {
            self.protocol_violations.lock().record_once(cause(), Instant::now())
        } else {
            None
        };
        match line {
            Some(0) => warn!(%peer, client_id, reason = %ended, "connection closed"),
            Some(unreported) => warn!(%peer, client_id, reason = %ended, left_out = unreported, "connection closed"),
            None => debug!(%peer, client_id, reason = %ended, "connection closed"),
        }
        if let Some(unsent) = ended.into_unsent_range() {
            let replicas = Arc::clone(&self.broker.replicas);
            tokio::task::spawn_blocking(move || unsent.report(&replicas));
        }
    }

    /// Performs the TLS handshake and returns the connection with the client's principal.
    async fn handshake(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
        tls: Arc<ListenerTls>,
    ) -> Option<(TlsConnection, Principal)> {
        let mut stop = self.stop.clone();
        let accept = TlsConnection::accept(stream, Arc::clone(&tls.config), self.kernel.is_some());
        let result = tokio::select! {
            shaken = tokio::time::timeout(HANDSHAKE_TIMEOUT, accept) => shaken,
            _ = stop.wait_for(|stop| *stop) => return None,
        };
        let reason = match result {
            Ok(Ok(connection)) => match tls.principal(connection.client_certificate()) {
                Ok(principal) => {
                    debug!(%peer, listener = %self.name, %principal, "connected over TLS");
                    if connection.client_certificate().is_some() {
                        sasl::audit_certificate_authentication(&self.broker, &self.name, peer, Ok(&principal));
                    }
                    return Some((connection, principal));
                }
                Err(error) => {
                    // Sends close_notify to the client.
                    drop(TlsStream::new(connection));
                    error.to_string()
                }
            },
            // Typically a port probe or a health check.
            Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                debug!(%peer, listener = %self.name, "connection closed during the TLS handshake");
                return None;
            }
            Ok(Err(error)) => {
                let reason = describe_handshake_error(&error);
                if is_certificate_error(&error) {
                    sasl::audit_certificate_authentication(&self.broker, &self.name, peer, Err(&reason));
                }
                reason
            }
            Err(_) => format!("the client did not complete the handshake within {} s", HANDSHAKE_TIMEOUT.as_secs()),
        };
        if let Some(unreported) = self.handshake_failures.lock().record(Instant::now()) {
            let unreported = Some(unreported).filter(|count| *count > 0);
            warn!(%peer, listener = %self.name, reason, left_out = unreported, "TLS handshake failed");
        }
        None
    }
}
