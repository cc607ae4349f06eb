//! Accepting connections, within limits.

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

/// How long a client may take for its part of a TLS handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// What connections may take.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// `socket.request.max.bytes`.
    pub max_frame_bytes: i32,
    /// `max.connections`, over all listeners.
    pub max_connections: usize,
    /// `max.connections.per.ip`.
    pub max_connections_per_ip: usize,
    /// `max.connection.creation.rate`, over all listeners; none for no bound.
    pub max_creation_rate: Option<u32>,
    /// The same by listener.
    pub listeners: Vec<ListenerLimits>,
    /// The time over which connections are counted.
    pub span: Span,
    /// `connections.max.idle.ms`.
    pub max_idle: Duration,
    /// Memory that requests may take from their first byte to their answer (`queued.max.request.bytes`).
    pub request_memory: usize,
}

/// What the connections of one listener may take.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
    /// Its name.
    pub name: String,
    /// Its `max.connections`.
    pub max_connections: usize,
    /// Its `max.connection.creation.rate`; none for no bound.
    pub max_creation_rate: Option<u32>,
    /// Whether it is for nodes alone: they need not wait until clients leave a place, nor take turns with them.
    pub is_for_nodes: bool,
}

/// What all connections share.
#[derive(Debug)]
pub struct NetContext {
    pub(super) limits: ConnectionLimits,
    pub(super) buffers: BufferPool,
    /// Memory of large frames, a permit a KiB.
    pub(super) request_memory: Arc<Semaphore>,
    pub(super) frame_memory_kib: u32,
    pub(super) cold_reads: ColdReads,
    pub(super) metrics: Arc<Metrics>,
    /// What is left of `max.connections`.
    places: Places,
    per_ip: AtomicUsize,
    pace: Mutex<Pace>,
    listeners: HashMap<String, OfListener>,
    open: Mutex<HashMap<IpAddr, usize>>,
}

/// What the connections of a listener share beside that.
#[derive(Debug)]
struct OfListener {
    places: Places,
    pace: Mutex<Pace>,
    is_for_nodes: bool,
}

impl NetContext {
    /// Takes new values of `max.connections`, `max.connections.per.ip` and `max.connection.creation.rate`, those of listeners
    /// as well. Connections that are open stay.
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

    /// A context within `limits`.
    ///
    /// The memory of requests has two parts, so that no two connections can wait for each other. A quarter are receive
    /// buffers: nobody waits for one, a connection that gets none reads less at a time. The rest is for large frames:
    /// a connection asks for the whole of a frame before it receives more of it, holds nothing else that others wait
    /// for, and when it has its memory needs no more to receive, serve and answer the frame. Those who wait are served
    /// in the order they came, and do not read, which pushes back on their clients. What a connection holds beside
    /// this is bounded for each: the beginning of a small frame, and little more than 64 KiB of answers.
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

    /// How long a new connection has to wait for its turn.
    fn turn(&self, listener: &str) -> Duration {
        let (now, of_listener) = (TimestampMs::steady(), self.listeners.get(listener));
        let own = of_listener.map_or(Duration::ZERO, |of| of.pace.lock().turn(now));
        if of_listener.is_some_and(|of| of.is_for_nodes) { own } else { own.max(self.pace.lock().turn(now)) }
    }

    /// Places among the `max.connections` of the listener and of the node: whoever comes when all are taken waits for one, as
    /// with Kafka (`ConnectionQuotas.waitForConnectionSlot`).
    async fn place(&self, peer: SocketAddr, listener: &str) -> Option<Taken> {
        let of_listener = self.listeners.get(listener);
        let full = || limited!(info, %peer, listener, "max.connections reached: new connections wait until one ends");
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

/// The places of a connection.
#[derive(Debug, Default)]
struct Taken {
    /// Among all; that of a node may have none.
    place: Option<Place>,
    /// Among those of its listener.
    own: Option<Place>,
}

/// A connection's place in the count; given back when dropped.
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

/// A bound socket that turns into connections.
#[derive(Debug)]
pub struct Listener {
    name: String,
    socket: TcpListener,
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
}

/// What the connections of a listener have in common.
struct Door {
    name: Arc<str>,
    broker: Arc<Broker>,
    context: Arc<NetContext>,
    stop: watch::Receiver<bool>,
    /// What new connections shake hands with; nothing where they do not.
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
    refusals: Mutex<Refusals>,
    /// The same for those who broke the protocol.
    breaches: Mutex<Refusals>,
}

impl Listener {
    /// Takes a bound socket; `name` is the listener's name in the configuration.
    pub const fn new(name: String, socket: TcpListener) -> Listener {
        Listener { name, socket, tls: None, kernel: None }
    }

    /// Has it speak TLS, each new connection with what `tls` holds then.
    #[must_use]
    pub fn with_tls(self, tls: Option<Arc<ArcSwap<ListenerTls>>>) -> Listener {
        Listener { tls, ..self }
    }

    /// Has the kernel seal what goes out over TLS, if it can.
    #[must_use]
    pub fn with_kernel_tls(self, kernel: Option<KernelTls>) -> Listener {
        Listener { kernel, ..self }
    }

    /// The address it is bound to.
    ///
    /// # Errors
    /// When the socket is gone.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts until told to stop.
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
                    // Out of descriptors, most likely: accepting at once again would only spin.
                    limited!(warn, listener = %name, error = %e, "cannot accept a connection");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }
}

impl Door {
    /// Has somebody wait who connects too fast, and closes the connection then: at once, he would only come again at once.
    fn keep_out(&self, stream: TcpStream, peer: SocketAddr, wait: Duration) {
        debug!(%peer, listener = %self.name, "connection refused: a quota bounds how fast its address may connect");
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
                limited!(info, %peer, listener = %self.name, reason, "connection refused");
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
                            return limited!(warn, %peer, %error, "the kernel did not take the keys of a connection");
                        }
                    },
                    None => connection,
                };
                door.serve(TlsStream::new(connection), peer, principal, came).await;
            })),
        }
    }

    /// Serves a client until it leaves.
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

    /// Gets a new connection its keys, and says who the client is.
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
                    // The client is told that this is the end.
                    drop(TlsStream::new(connection));
                    error.to_string()
                }
            },
            // So come those who only look whether somebody listens.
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
            Err(_) => format!("the client did not finish within {} s", HANDSHAKE.as_secs()),
        };
        if let Some(untold) = self.refusals.lock().note(Instant::now()) {
            let untold = Some(untold).filter(|count| *count > 0);
            warn!(%peer, listener = %self.name, reason, untold, "no TLS with a client");
        }
        None
    }
}
