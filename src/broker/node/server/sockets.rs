//! The sockets that a node listens on.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

use super::StartError;
use logbus_config::{BrokerConfig, Role};

/// Default maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 1024;

/// Listener names and their sockets.
pub(super) type Bound = Vec<(String, TcpListener)>;
/// A listener's name and bound address.
pub(crate) type Address = (String, SocketAddr);

pub(super) fn addresses_of(bound: &Bound) -> io::Result<Vec<Address>> {
    bound.iter().map(|(name, socket)| Ok((name.clone(), socket.local_addr()?))).collect()
}

/// Binds the listeners for this node's roles. Returns the controller listeners and the broker listeners.
pub(super) async fn bind(config: &BrokerConfig) -> Result<(Bound, Bound), StartError> {
    let (mut controllers, mut brokers) = (Vec::new(), Vec::new());
    for listener in config.listeners() {
        let is_controller = config.is_controller_listener(&listener.name);
        let role = if is_controller { Role::Controller } else { Role::Broker };
        if !config.has_role(role) {
            continue;
        }
        let host = if listener.host.is_empty() { "0.0.0.0" } else { &listener.host };
        let address = logbus_model::address(host, listener.port);
        let socket =
            listen(&address, config).await.map_err(|source| StartError::Bind { address: address.clone(), source })?;
        if is_controller { &mut controllers } else { &mut brokers }.push((listener.name.clone(), socket));
    }
    Ok((controllers, brokers))
}

/// Listens on the first address that the name resolves to and that can be bound.
async fn listen(address: &str, config: &BrokerConfig) -> io::Result<TcpListener> {
    let mut last_error = io::Error::new(io::ErrorKind::InvalidInput, "the host name did not resolve to any address");
    for at in tokio::net::lookup_host(address).await? {
        match listen_at(at, config) {
            Ok(socket) => return Ok(socket),
            Err(e) => last_error = e,
        }
    }
    Err(last_error)
}

/// Accepted sockets inherit the buffer sizes of the listening socket. Unless they are configured, the kernel tunes them
/// automatically.
fn listen_at(at: SocketAddr, config: &BrokerConfig) -> io::Result<TcpListener> {
    let socket = if at.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    if let Some(bytes) = config.non_default_u32("socket.send.buffer.bytes") {
        socket.set_send_buffer_size(bytes)?;
    }
    if let Some(bytes) = config.non_default_u32("socket.receive.buffer.bytes") {
        socket.set_recv_buffer_size(bytes)?;
    }
    socket.bind(at)?;
    socket.listen(config.non_default_u32("socket.listen.backlog.size").unwrap_or(BACKLOG))
}
