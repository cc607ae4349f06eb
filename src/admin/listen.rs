//! How a request reached the admin daemon, and the TLS handshake with the keys of a broker listener.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;

/// The first byte of a handshake.
const IS_TLS: u8 = 0x16;

/// How a request came.
#[derive(Clone, Debug)]
pub(super) struct Reached {
    /// The address that the client went to.
    pub(super) at: Option<SocketAddr>,
    /// The client's own.
    pub(super) from: SocketAddr,
    /// Whether the daemon listens on a loopback address, so that only this machine reaches it.
    pub(super) is_on_loopback: bool,
    pub(super) is_tls: bool,
    /// The certificate that the client has shown.
    pub(super) certificate: Option<Arc<[u8]>>,
}

/// What new connections shake hands with, and who is told when that fails.
pub(super) trait Keys: Send + Sync + 'static {
    /// The newest ones.
    fn config(&self) -> Option<Arc<ServerConfig>>;
    /// Takes note of a client that there is no TLS with.
    fn refused(&self, peer: SocketAddr, why: &str);
}

/// Gets a connection its keys; nothing where the client has only looked whether somebody listens.
pub(super) async fn shake_hands(
    mut stream: TcpStream,
    config: Option<Arc<ServerConfig>>,
) -> Result<Option<TlsStream<TcpStream>>, String> {
    let config = config.ok_or("there are no keys for TLS")?;
    let mut first = [0];
    match stream.peek(&mut first).await {
        Ok(1..) if first[0] == IS_TLS => {}
        Ok(1..) => {
            let _ = tell(&mut stream).await;
            return Err("it does not speak TLS: the address begins with https://".to_owned());
        }
        _ => return Ok(None),
    }
    match TlsAcceptor::from(config).accept(stream).await {
        Ok(stream) => Ok(Some(stream)),
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(e) => Err(format!("TLS handshake failed: {}", logbus_client::security::TlsFailure::describe(&e))),
    }
}

/// Tells a client that speaks plain HTTP what is wrong.
async fn tell(stream: &mut TcpStream) -> io::Result<()> {
    let body = r#"{"error_code":400,"message":"this daemon speaks HTTPS: ask https://…"}"#;
    let head = "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: ";
    stream.write_all(format!("{head}{}\r\n\r\n{body}", body.len()).as_bytes()).await?;
    stream.shutdown().await?;
    // To close with something unread would take the answer from the client.
    let mut unread = [0; 1024];
    let read = async { while matches!(stream.read(&mut unread).await, Ok(1..)) {} };
    let _ = tokio::time::timeout(Duration::from_secs(1), read).await;
    Ok(())
}
