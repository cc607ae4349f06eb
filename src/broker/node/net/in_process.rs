//! In-process connections. Requests go through the normal request pipeline but use no socket, so a node's own admin
//! daemon needs neither TLS nor SASL. The daemon sends requests as itself or on behalf of an authenticated user.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use crate::api::call::Reply;
use crate::api::on_behalf::{chunk_bytes, dispatch_and_wait};
use crate::api::pipeline::Session;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller_link::enclose;
use crate::runtime::partitions::replicas::Replicas;
use logbus_client::{ClientConfig, ClientError, Connection};
use logbus_model::Principal;

/// Buffer size of the stream in each direction, in bytes.
const BUFFER: usize = 64 * 1024;
/// Timeout for another broker's response. The caller's own timeout is shorter.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(60);

/// A user who has authenticated with the admin daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The user's principal.
    pub principal: Principal,
    /// The user's remote address.
    pub peer: SocketAddr,
}

/// Opens a stream to the broker. Responses list the broker endpoints of `listener`. The session ends when the stream is
/// dropped.
pub fn connect(broker: &Arc<Broker>, listener: &Arc<str>) -> DuplexStream {
    spawn_session(broker, Session::in_process(Arc::clone(broker), Arc::clone(listener)))
}

/// Opens a stream to the broker on behalf of `caller`, whose ACLs apply.
pub fn connect_for(broker: &Arc<Broker>, listener: &Arc<str>, caller: &ClientIdentity) -> DuplexStream {
    let listener = Arc::clone(listener);
    let principal = caller.principal.clone();
    spawn_session(broker, Session::authenticated(Arc::clone(broker), listener, caller.peer, principal))
}

/// Opens a stream to another broker, which serves the requests as if `caller` had authenticated with it.
///
/// # Errors
/// Fails if the broker is unreachable.
pub async fn connect_remote_for(
    broker: &Arc<Broker>,
    caller: &ClientIdentity,
    address: &str,
) -> Result<DuplexStream, ClientError> {
    let config = ClientConfig {
        client_id: format!("broker-{}", broker.id),
        security: broker.peers.security(),
        ..ClientConfig::new(vec![address.to_owned()]).impatient()
    };
    let connection = Connection::open(address, &config).await?;
    let (client, server) = tokio::io::duplex(BUFFER);
    let caller = caller.clone();
    logbus_tasks::spawn(async move { log_close(forward(&connection, &caller, server).await) });
    Ok(client)
}

fn spawn_session(broker: &Broker, session: Session) -> DuplexStream {
    let (client, server) = tokio::io::duplex(BUFFER);
    let replicas = Arc::clone(&broker.replicas);
    logbus_tasks::spawn(async move { log_close(serve(session, &replicas, server).await) });
    client
}

fn log_close(outcome: io::Result<()>) {
    if let Err(e) = outcome
        && e.kind() != io::ErrorKind::UnexpectedEof
    {
        tracing::debug!("in-process connection closed: {e}");
    }
}

async fn read_frame(stream: &mut DuplexStream) -> io::Result<Bytes> {
    let len = stream.read_u32().await?;
    let mut frame = vec![0; len as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame.into())
}

/// Serves requests one at a time. Callers open a separate stream for requests that may block.
async fn serve(mut session: Session, replicas: &Arc<Replicas>, mut stream: DuplexStream) -> io::Result<()> {
    loop {
        let frame = read_frame(&mut stream).await?;
        let (reply, pause) = dispatch_and_wait(&mut session, frame).await;
        match reply {
            Reply::Send(response) | Reply::Exempt(response) | Reply::Held(Some(response), _) => {
                for chunk in response.chunks {
                    stream.write_all(&chunk_bytes(chunk, replicas).await?).await?;
                }
            }
            Reply::Nothing | Reply::Held(None, _) => {}
            Reply::Close(reason) => return Err(io::Error::other(reason)),
            Reply::Last(_) => return Err(io::Error::other("authentication failed")),
        }
        tokio::time::sleep(pause).await;
    }
}

/// Forwards each request to another broker, in an Envelope request that identifies the caller.
async fn forward(connection: &Connection, caller: &ClientIdentity, mut stream: DuplexStream) -> io::Result<()> {
    loop {
        let envelope = enclose(&caller.principal, caller.peer.ip(), read_frame(&mut stream).await?);
        // Brokers do not advertise Envelope in ApiVersions.
        let reply = connection.send_in(&envelope, 0, FORWARD_TIMEOUT).await.map_err(io::Error::other)?;
        match reply.response_data {
            Some(data) => {
                // The data arrived inside a frame, so its length fits.
                stream.write_u32(data.len() as u32).await?;
                stream.write_all(&data).await?;
            }
            None if reply.error_code == 0 => {}
            None => return Err(io::Error::other(format!("{} rejected the Envelope request", connection.address()))),
        }
    }
}
