//! Connection details of admin requests, and the TLS handshake.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;

/// The content type that starts a TLS handshake record.
const TLS_HANDSHAKE_BYTE: u8 = 0x16;

/// The connection that a request arrived on.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The local address that the client connected to.
    pub local_addr: Option<SocketAddr>,
    /// The client's address.
    pub peer_addr: SocketAddr,
    /// Whether the daemon listens on a loopback address, so that only local clients can reach it.
    pub is_on_loopback: bool,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
    /// The certificate that the client presented.
    pub certificate: Option<Arc<[u8]>>,
    /// The result of [`ConnectionInfo::is_same_user`], which all requests of the connection share.
    pub(super) is_same_user: Arc<OnceCell<bool>>,
}

impl ConnectionInfo {
    /// Returns whether the client connected over loopback. A sidecar proxy has a loopback address too, but it connects
    /// to the address that its own client used.
    pub fn is_local(&self) -> bool {
        let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
        is_loopback(self.peer_addr) && self.local_addr.is_some_and(is_loopback)
    }

    /// Returns whether the client runs on this machine, as the same user as the daemon.
    ///
    /// # Errors
    /// Fails if the operating system does not report the owner of the connection.
    pub async fn is_same_user(&self) -> io::Result<bool> {
        let Some(local) = self.local_addr else { return Ok(false) };
        let peer = self.peer_addr;
        let look_up = || async {
            let found = logbus_tasks::spawn_blocking(move || logbus_platform::peer::is_same_user(peer, local));
            found.await.map_err(io::Error::other)?
        };
        self.is_same_user.get_or_try_init(look_up).await.copied()
    }
}

/// Provides the TLS config for new connections, and is notified of failed handshakes.
pub trait TlsProvider: Send + Sync + 'static {
    /// Returns the current TLS config.
    fn config(&self) -> Option<Arc<ServerConfig>>;
    /// Records a failed TLS handshake.
    fn handshake_failed(&self, peer: SocketAddr, why: &str);
}

/// Performs the TLS handshake. Returns `None` if the client disconnected first, as TCP probes do.
pub(crate) async fn accept_tls(
    mut stream: TcpStream,
    config: Option<Arc<ServerConfig>>,
) -> Result<Option<TlsStream<TcpStream>>, String> {
    let config = config.ok_or("no TLS certificate is configured")?;
    let mut first = [0];
    match stream.peek(&mut first).await {
        Ok(1..) if first[0] == TLS_HANDSHAKE_BYTE => {}
        Ok(1..) => {
            let _ = reject_plain_http(&mut stream).await;
            return Err("the client sent plain HTTP to a TLS listener: use an https:// URL".to_owned());
        }
        _ => return Ok(None),
    }
    match TlsAcceptor::from(config).accept(stream).await {
        Ok(stream) => Ok(Some(stream)),
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(e) => Err(format!("TLS handshake failed: {}", logbus_client::security::TlsFailure::describe(&e))),
    }
}

/// Sends an error response to a client that uses plain HTTP.
async fn reject_plain_http(stream: &mut TcpStream) -> io::Result<()> {
    let body = r#"{"error_code":400,"message":"the admin daemon requires HTTPS: use an https:// URL"}"#;
    let head = "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: ";
    stream.write_all(format!("{head}{}\r\n\r\n{body}", body.len()).as_bytes()).await?;
    stream.shutdown().await?;
    // Closing with unread input would reset the connection and could discard the response.
    let mut unread = [0; 1024];
    let read = async { while matches!(stream.read(&mut unread).await, Ok(1..)) {} };
    let _ = tokio::time::timeout(Duration::from_secs(1), read).await;
    Ok(())
}
