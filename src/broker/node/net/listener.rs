//! Accepts connections within the quotas of `context`.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::connection::Connection;
use super::context::{HeldSlots, NetContext};
use super::failure_log::FailureLogLimiter;
use super::ip_limits::LimitReached;
use super::tls::{KernelStream, KernelTls, TlsConnection, TlsStream, describe_handshake_error, is_certificate_error};
use super::transport::Transport;
use crate::api::log_limit::limited;
use crate::api::pipeline::Session;
use crate::api::sasl;
use crate::runtime::broker::Broker;
use crate::runtime::security::origin::ListenerRole;
use logbus_credentials::ListenerTls;
use logbus_model::Principal;
use logbus_task_group::TaskGroup;

/// Timeout for a client to complete the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A bound socket that accepts connections.
#[derive(Debug)]
pub(crate) struct Listener {
    name: String,
    socket: TcpListener,
    tls: Option<Arc<ArcSwap<ListenerTls>>>,
    kernel: Option<KernelTls>,
    task_group: Option<TaskGroup>,
}

/// State shared by the connections of a listener.
struct Acceptor {
    name: Arc<str>,
    role: ListenerRole,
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

    /// Accepts connections until `stop` is set.
    pub async fn run(self, broker: Arc<Broker>, context: Arc<NetContext>, mut stop: watch::Receiver<bool>) {
        let is_for_controller = broker.config.is_controller_listener(&self.name);
        let acceptor = Arc::new(Acceptor {
            name: self.name.into(),
            role: if is_for_controller { ListenerRole::Controller } else { ListenerRole::Broker },
            broker,
            context,
            stop: stop.clone(),
            tls: self.tls,
            kernel: self.kernel,
            task_group: self.task_group.unwrap_or_default(),
            handshake_failures: Mutex::default(),
            protocol_violations: Mutex::default(),
        });
        let name = &acceptor.name;
        let context = &acceptor.context;
        // An allow list must be in place before the first connection.
        context.per_ip.configure(&acceptor.broker.in_force).await;
        loop {
            let accepted = tokio::select! {
                accepted = self.socket.accept() => accepted,
                _ = stop.wait_for(|stop| *stop) => return,
            };
            match accepted {
                Ok((stream, peer)) => {
                    let is_node = context.is_for_nodes(name);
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
        if let Ok(slot) = Arc::clone(&self.context.rejected_slots).try_acquire_owned() {
            logbus_tasks::spawn(async move {
                tokio::time::sleep(wait).await;
                drop((stream, slot));
            });
        }
    }

    fn open(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, slots: HeldSlots) {
        let admitted = match self.context.admit(peer.ip(), self.role, &self.name, slots) {
            Ok(admitted) => admitted,
            Err(LimitReached { reason, max }) => {
                limited!(warn, %peer, listener = %self.name, reason, max, "rejected connection");
                return;
            }
        };
        if let Err(e) = stream.set_nodelay(true) {
            debug!(%peer, error = %e, "cannot set TCP_NODELAY");
        }
        let acceptor = Arc::clone(self);
        let tls = self.tls.as_ref().map(|tls| tls.load_full());
        let accepted_at = Instant::now();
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
        let socket = stream.socket().as_raw_fd();
        let mut connection = Connection::new(stream, Arc::clone(&self.context), session);

        let ended = {
            let _registration =
                (self.role == ListenerRole::Broker).then(|| self.context.broker_sockets.register(socket));
            connection.serve(self.stop.clone()).await
        };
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
            logbus_tasks::spawn_blocking(move || unsent.report(&replicas));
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
