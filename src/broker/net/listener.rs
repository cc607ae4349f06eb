//! Accepts connections and enforces connection quotas.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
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
use super::pace::Pace;
use super::places::{Place, Places};
use super::refusals::Refusals;
use super::tls::{KernelStream, KernelTls, Secured, TlsStream, is_about_certificate, reason_of};
use super::transport::Transport;
use crate::api::gate::Session;
use crate::api::log_limit::limited;
use crate::api::login;
use crate::runtime::broker::Broker;
use crate::runtime::metrics::Metrics;
use crate::runtime::page_cache::PageCacheBound;
use logbus_credentials::ListenerTls;
use logbus_model::{Principal, TimestampMs};
use logbus_state::quotas::Span;

/// Timeout for a client to complete the TLS handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);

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
    places: Places,
    per_ip: AtomicUsize,
    pace: Mutex<Pace>,
    listeners: HashMap<String, OfListener>,
    open: Mutex<HashMap<IpAddr, usize>>,
}

/// Quota state shared by the connections of one listener.
#[derive(Debug)]
struct OfListener {
    places: Places,
    pace: Mutex<Pace>,
    is_for_nodes: bool,
}

impl NetContext {
    /// Updates `max.connections`, `max.connections.per.ip` and `max.connection.creation.rate`, including the
    /// per-listener values. Open connections are not closed.
    pub fn set_connections(&self, limits: &ConnectionLimits) {
        self.pace.lock().set_rate(limits.max_creation_rate);
        self.places.set(limits.max_connections);
        self.per_ip.store(limits.max_connections_per_ip, Ordering::Relaxed);
        for of_listener in &limits.listeners {
            if let Some(bounds) = self.listeners.get(&*of_listener.name) {
                bounds.pace.lock().set_rate(of_listener.max_creation_rate);
                bounds.places.set(of_listener.max_connections);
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
        let pace = |rate| Mutex::new(Pace::new(limits.span, rate));
        let of_listener = |of: &ListenerLimits| OfListener {
            places: Places::new(of.max_connections),
            pace: pace(of.max_creation_rate),
            is_for_nodes: of.is_for_nodes,
        };
        NetContext {
            places: Places::new(limits.max_connections),
            per_ip: AtomicUsize::new(limits.max_connections_per_ip),
            pace: pace(limits.max_creation_rate),
            listeners: limits.listeners.iter().map(|of| (of.name.clone(), of_listener(of))).collect(),
            limits,
            buffers: BufferPool::new(64, for_buffers),
            request_memory,
            frame_memory_kib,
            cold_reads: ColdReads::new(page_cache),
            metrics,
            open: Mutex::new(HashMap::new()),
        }
    }

    /// Records a new connection and returns how long the creation rate quota delays it.
    fn turn(&self, listener: &str) -> Duration {
        let (now, of_listener) = (TimestampMs::steady(), self.listeners.get(listener));
        let own = of_listener.map_or(Duration::ZERO, |of| of.pace.lock().turn(now));
        if of_listener.is_some_and(|of| of.is_for_nodes) { own } else { own.max(self.pace.lock().turn(now)) }
    }

    /// Acquires a slot under the listener's and the broker's `max.connections`. Waits if none is free, like Kafka's
    /// `ConnectionQuotas.waitForConnectionSlot`.
    async fn place(&self, peer: SocketAddr, listener: &str) -> Option<Taken> {
        let of_listener = self.listeners.get(listener);
        let full =
            || limited!(info, %peer, listener, "max.connections reached; new connections must wait for a free slot");
        let wait = async |places: &Places| match places.look() {
            Some(place) => Some(place),
            None => {
                full();
                places.wait().await
            }
        };
        let own = match of_listener {
            Some(of) => Some(wait(&of.places).await?),
            None => None,
        };
        let place = match of_listener {
            Some(of) if of.is_for_nodes => self.places.look(),
            _ => Some(wait(&self.places).await?),
        };
        Some(Taken { place, own })
    }

    fn admit(self: &Arc<Self>, ip: IpAddr, listener: &Arc<str>, taken: Taken) -> Result<Admitted, &'static str> {
        let most = self.per_ip.load(Ordering::Relaxed);
        let mut open = self.open.lock();
        let count = open.entry(ip).or_default();
        if *count >= most {
            return Err("max.connections.per.ip reached");
        }
        *count += 1;
        drop(open);
        self.metrics.connection_opened(listener);
        Ok(Admitted { context: Arc::clone(self), ip, listener: Arc::clone(listener), taken })
    }
}

/// The slots that a connection holds.
#[derive(Debug, Default)]
struct Taken {
    /// The broker-wide slot. A connection from another node may have none.
    place: Option<Place>,
    /// The listener's slot.
    own: Option<Place>,
}

/// Guard that counts a connection against the limits until it is dropped.
struct Admitted {
    context: Arc<NetContext>,
    ip: IpAddr,
    listener: Arc<str>,
    taken: Taken,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.context.metrics.connection_closed(&self.listener);
        let Taken { place, own } = std::mem::take(&mut self.taken);
        if let Some(place) = place {
            self.context.places.leave(place);
        }
        if let (Some(own), Some(of)) = (own, self.context.listeners.get(&*self.listener)) {
            of.places.leave(own);
        }
        let mut open = self.context.open.lock();
        if let Some(count) = open.get_mut(&self.ip) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.ip);
            }
        }
    }
}

/// A bound socket that accepts connections.
#[derive(Debug)]
pub struct Listener {
    name: String,
    socket: TcpListener,
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
}

/// State shared by the connections of a listener.
struct Door {
    name: Arc<str>,
    broker: Arc<Broker>,
    context: Arc<NetContext>,
    stop: watch::Receiver<bool>,
    /// TLS config for new connections. `None` for a plaintext listener.
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
    refusals: Mutex<Refusals>,
    /// Limits the logging of protocol violations.
    breaches: Mutex<Refusals>,
}

impl Listener {
    /// Wraps a bound socket. `name` is the listener name from the config.
    pub const fn new(name: String, socket: TcpListener) -> Listener {
        Listener { name, socket, tls: None, kernel: None }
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

    /// Returns the bound address.
    ///
    /// # Errors
    /// Fails if the socket is no longer valid.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts connections until `stop` is set.
    pub async fn run(self, broker: Arc<Broker>, context: Arc<NetContext>, mut stop: watch::Receiver<bool>) {
        let door = Arc::new(Door {
            name: self.name.into(),
            broker,
            context,
            stop: stop.clone(),
            tls: self.tls,
            kernel: self.kernel,
            refusals: Mutex::default(),
            breaches: Mutex::default(),
        });
        let (name, context) = (&door.name, &door.context);
        loop {
            let accepted = tokio::select! {
                accepted = self.socket.accept() => accepted,
                _ = stop.wait_for(|stop| *stop) => return,
            };
            match accepted {
                Ok((stream, peer)) => {
                    let is_node = context.listeners.get(&**name).is_some_and(|of| of.is_for_nodes);
                    if !is_node && let Some(wait) = door.broker.quotas.addresses().turn_away(peer.ip()) {
                        door.keep_out(stream, peer, wait);
                        continue;
                    }
                    let wait = context.turn(name);
                    if !wait.is_zero() {
                        tokio::select! {
                            () = tokio::time::sleep(wait) => {}
                            _ = stop.wait_for(|stop| *stop) => return,
                        }
                    }
                    let taken = tokio::select! {
                        taken = context.place(peer, name) => taken,
                        _ = stop.wait_for(|stop| *stop) => return,
                    };
                    if let Some(taken) = taken {
                        door.open(stream, peer, taken);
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

impl Door {
    /// Closes a connection that exceeded its IP's connection rate quota, after a delay. Without the delay, the client
    /// would reconnect immediately.
    fn keep_out(&self, stream: TcpStream, peer: SocketAddr, wait: Duration) {
        debug!(%peer, listener = %self.name, "rejected connection: the IP address exceeded its connection_creation_rate quota");
        if let Some(place) = self.context.places.look() {
            tokio::spawn(async move {
                tokio::time::sleep(wait).await;
                drop((stream, place));
            });
        }
    }

    fn open(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, taken: Taken) {
        let place = match self.context.admit(peer.ip(), &self.name, taken) {
            Ok(place) => place,
            Err(reason) => {
                limited!(info, %peer, listener = %self.name, reason, "rejected connection");
                return;
            }
        };
        if let Err(e) = stream.set_nodelay(true) {
            debug!(%peer, error = %e, "cannot set TCP_NODELAY");
        }
        let (door, tls, came) = (Arc::clone(self), self.tls.as_ref().map(|tls| tls.load_full()), Instant::now());
        match tls {
            None => drop(tokio::spawn(async move {
                let _place = place;
                door.serve(stream, peer, Principal::anonymous(), came).await;
            })),
            Some(tls) => drop(tokio::spawn(async move {
                let _place = place;
                let Some((connection, principal)) = door.shake_hands(stream, peer, tls).await else { return };
                let connection = match door.kernel {
                    Some(kernel) => match KernelStream::take(connection, kernel) {
                        Ok(Ok(stream)) => return door.serve(stream, peer, principal, came).await,
                        Ok(Err(connection)) => connection,
                        Err(error) => {
                            return limited!(warn, %peer, %error, "cannot install the connection's keys for kernel TLS");
                        }
                    },
                    None => connection,
                };
                door.serve(TlsStream::new(connection), peer, principal, came).await;
            })),
        }
    }

    /// Serves a client until the connection closes.
    async fn serve<T: Transport>(&self, stream: T, peer: SocketAddr, principal: Principal, came: Instant) {
        let session = Session::new(Arc::clone(&self.broker), Arc::clone(&self.name), peer, principal).since(came);
        let mut connection = Connection::new(stream, Arc::clone(&self.context), session);
        let ended = connection.serve(self.stop.clone()).await;
        let client_id = connection.client_id();
        drop(connection);
        let cause = || (peer.ip(), &client_id, ended.to_string());
        let line = if ended.is_notable() { self.breaches.lock().note_once(cause(), Instant::now()) } else { None };
        match line {
            Some(0) => warn!(%peer, client_id, reason = %ended, "connection closed"),
            Some(untold) => warn!(%peer, client_id, reason = %ended, untold, "connection closed"),
            None => debug!(%peer, client_id, reason = %ended, "connection closed"),
        }
    }

    /// Performs the TLS handshake and returns the connection with the client's principal.
    async fn shake_hands(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
        tls: Arc<ListenerTls>,
    ) -> Option<(Secured, Principal)> {
        let mut stop = self.stop.clone();
        let accept = Secured::accept(stream, Arc::clone(&tls.config), self.kernel.is_some());
        let shaken = tokio::select! {
            shaken = tokio::time::timeout(HANDSHAKE, accept) => shaken,
            _ = stop.wait_for(|stop| *stop) => return None,
        };
        let reason = match shaken {
            Ok(Ok(connection)) => match tls.principal(connection.client_certificate()) {
                Ok(principal) => {
                    debug!(%peer, listener = %self.name, %principal, "connected over TLS");
                    if connection.client_certificate().is_some() {
                        login::by_certificate(&self.broker, &self.name, peer, Ok(&principal));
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
                let reason = reason_of(&error);
                if is_about_certificate(&error) {
                    login::by_certificate(&self.broker, &self.name, peer, Err(&reason));
                }
                reason
            }
            Err(_) => format!("the client did not complete the handshake within {} s", HANDSHAKE.as_secs()),
        };
        if let Some(untold) = self.refusals.lock().note(Instant::now()) {
            let untold = Some(untold).filter(|count| *count > 0);
            warn!(%peer, listener = %self.name, reason, untold, "TLS handshake failed");
        }
        None
    }
}
