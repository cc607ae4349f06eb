//! How requests reach the daemon: over TCP, or over TLS with what the broker's listeners have. Handshakes wait for nobody.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;

/// How long a client may take for its part of a handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Handshakes at the same time.
const HANDSHAKES: usize = 256;
/// The first byte of a handshake.
const IS_TLS: u8 = 0x16;

/// How a request came.
#[derive(Clone, Debug)]
pub(super) struct Reached {
    /// The address that the client went to.
    pub(super) at: Option<SocketAddr>,
    /// The client's own.
    pub(super) from: SocketAddr,
    pub(super) is_tls: bool,
    /// The certificate that the client has shown.
    pub(super) certificate: Option<Arc<[u8]>>,
}

impl Connected<IncomingStream<'_, TcpListener>> for Reached {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Reached {
        let at = stream.io().local_addr().ok();
        Reached { at, from: *stream.remote_addr(), is_tls: false, certificate: None }
    }
}

impl Connected<IncomingStream<'_, TlsListener>> for Reached {
    fn connect_info(stream: IncomingStream<'_, TlsListener>) -> Reached {
        let (socket, session) = stream.io().get_ref();
        let certificate = session.peer_certificates().and_then(|chain| Some(chain.first()?.as_ref().into()));
        Reached { at: socket.local_addr().ok(), from: *stream.remote_addr(), is_tls: true, certificate }
    }
}

/// What new connections shake hands with, and who is told when that fails.
pub(super) trait Keys: Send + Sync + 'static {
    /// The newest ones.
    fn config(&self) -> Option<Arc<ServerConfig>>;
    /// Takes note of a client that there is no TLS with.
    fn refused(&self, peer: SocketAddr, why: &str);
}

type Shaken = (TlsStream<TcpStream>, SocketAddr);

/// Connections that have their keys.
pub(super) struct TlsListener {
    shaken: mpsc::Receiver<Shaken>,
    local: SocketAddr,
    accepting: AbortHandle,
}

impl Drop for TlsListener {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl TlsListener {
    /// Accepts from a bound socket.
    pub(super) fn new(listener: TcpListener, keys: Arc<dyn Keys>) -> io::Result<TlsListener> {
        let local = listener.local_addr()?;
        let (give, shaken) = mpsc::channel(1);
        let accepting = tokio::spawn(accept(listener, keys, give)).abort_handle();
        Ok(TlsListener { shaken, local, accepting })
    }
}

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Shaken {
        match self.shaken.recv().await {
            Some(shaken) => shaken,
            None => pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local)
    }
}

async fn accept(mut listener: TcpListener, keys: Arc<dyn Keys>, give: mpsc::Sender<Shaken>) {
    let places = Arc::new(Semaphore::new(HANDSHAKES));
    // They end with this task.
    let mut shaking = JoinSet::new();
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        while shaking.try_join_next().is_some() {}
        let (stream, peer) = Listener::accept(&mut listener).await;
        let (keys, give) = (Arc::clone(&keys), give.clone());
        shaking.spawn(async move {
            let shaken = tokio::time::timeout(HANDSHAKE, shake_hands(stream, keys.config())).await;
            drop(place);
            let late = || Err(format!("it did not finish the TLS handshake within {} s", HANDSHAKE.as_secs()));
            match shaken.unwrap_or_else(|_| late()) {
                Ok(Some(stream)) => drop(give.send((stream, peer)).await),
                Ok(None) => {}
                Err(why) => keys.refused(peer, &why),
            }
        });
    }
}

/// Gets a connection its keys; nothing where the client has only looked whether somebody listens.
async fn shake_hands(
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
