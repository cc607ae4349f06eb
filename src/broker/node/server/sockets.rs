//! The sockets that a node listens on.
//!
//! A node binds them first, so that it fails early if an address is taken. It listens only when it can respond, so that
//! clients try another node in the meantime (KAFKA-14658).

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

use super::StartError;
use logbus_config::{BrokerConfig, Role};

/// Default maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 1024;

/// Listener names and their sockets, which refuse connections.
pub(super) type Bound = Vec<(String, TcpSocket)>;
/// Listener names and their sockets, which queue connections.
pub(super) type Listening = Vec<(String, TcpListener)>;
/// A listener's name and bound address.
pub(crate) type Address = (String, SocketAddr);

pub(super) fn addresses_of(bound: &Bound) -> io::Result<Vec<Address>> {
    bound.iter().map(|(name, socket)| Ok((name.clone(), socket.local_addr()?))).collect()
}

/// Binds the listeners for this node's roles. Returns the controller listeners and the broker listeners.
pub(super) async fn bind(config: &BrokerConfig) -> Result<(Bound, Bound), StartError> {
    let mut controllers = Vec::new();
    let mut brokers = Vec::new();
    for listener in config.listeners() {
        let is_controller = config.is_controller_listener(&listener.name);
        let role = if is_controller { Role::Controller } else { Role::Broker };
        if !config.has_role(role) {
            continue;
        }
        let host = if listener.host.is_empty() { "0.0.0.0" } else { &listener.host };
        let address = logbus_model::address(host, listener.port);
        let socket = bind_name(&address, config)
            .await
            .map_err(|source| StartError::Bind { address: address.clone(), source })?;
        if is_controller { &mut controllers } else { &mut brokers }.push((listener.name.clone(), socket));
    }
    Ok((controllers, brokers))
}

/// Starts to queue connections, for the current runtime.
pub(super) fn listen(bound: Bound, config: &BrokerConfig) -> Result<Listening, StartError> {
    let backlog = config.non_default_u32("socket.listen.backlog.size").unwrap_or(BACKLOG);
    let start = |(name, socket): (String, TcpSocket)| {
        let address = socket.local_addr()?.to_string();
        // Connections inherit this option. Without it, they would block the address for a minute after a restart.
        socket.set_reuseaddr(true)?;
        let listener = socket.listen(backlog).map_err(|source| StartError::Bind { address, source })?;
        Ok((name, listener))
    };
    bound.into_iter().map(start).collect()
}

/// Binds the first address that the name resolves to and that can be bound.
async fn bind_name(address: &str, config: &BrokerConfig) -> io::Result<TcpSocket> {
    let mut last_error = io::Error::new(io::ErrorKind::InvalidInput, "the host name did not resolve to any address");
    for at in tokio::net::lookup_host(address).await? {
        match bind_at(at, config) {
            Ok(socket) => return Ok(socket),
            Err(e) => last_error = e,
        }
    }
    Err(last_error)
}

/// Accepted sockets inherit keepalive and the buffer sizes from the listening socket. Unless the sizes are configured,
/// the kernel tunes them automatically.
fn bind_at(at: SocketAddr, config: &BrokerConfig) -> io::Result<TcpSocket> {
    let socket = if at.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_keepalive(true)?;
    if let Some(bytes) = config.non_default_u32("socket.send.buffer.bytes") {
        socket.set_send_buffer_size(bytes)?;
    }
    if let Some(bytes) = config.non_default_u32("socket.receive.buffer.bytes") {
        socket.set_recv_buffer_size(bytes)?;
    }
    // With SO_REUSEADDR, another process could take the address until this one listens. So it is set only if the
    // connections of an earlier process still have the address.
    match socket.bind(at) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            socket.set_reuseaddr(true)?;
            socket.bind(at)?;
        }
        result => result?,
    }
    Ok(socket)
}
