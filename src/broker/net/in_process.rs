//! In-process connections. Requests go through the normal request pipeline but use no socket, so a node's own admin
//! daemon needs neither TLS nor SASL. The daemon sends requests as itself or on behalf of an authenticated user.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use crate::api::call::Answer;
use crate::api::gate::Session;
use crate::api::on_behalf::{bytes_of, served};
use crate::runtime::broker::Broker;
use crate::runtime::controller_link::enclose;
use logbus_client::{ClientConfig, ClientError, Connection};
use logbus_model::Principal;

/// Buffer size of the stream in each direction, in bytes.
const BUFFER: usize = 64 * 1024;
/// Timeout for another broker's response. The caller's own timeout is shorter.
const PATIENCE: Duration = Duration::from_secs(60);

/// A user who has authenticated with the admin daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asker {
    /// The user's principal.
    pub principal: Principal,
    /// The user's remote address.
    pub peer: SocketAddr,
}

/// Opens a stream to the broker. Responses list the broker endpoints of `listener`. The session ends when the stream is
/// dropped.
pub fn connect(broker: &Arc<Broker>, listener: &Arc<str>) -> DuplexStream {
    begin(Session::own(Arc::clone(broker), Arc::clone(listener)))
}

/// Opens a stream to the broker on behalf of `caller`, whose ACLs apply.
pub fn connect_for(broker: &Arc<Broker>, listener: &Arc<str>, asker: &Asker) -> DuplexStream {
    let (listener, principal) = (Arc::clone(listener), asker.principal.clone());
    begin(Session::known(Arc::clone(broker), listener, asker.peer, principal))
}

/// Opens a stream to another broker, which serves the requests as if `caller` had authenticated with it.
///
/// # Errors
/// Fails if the broker is unreachable.
pub async fn reach_for(broker: &Arc<Broker>, asker: &Asker, address: &str) -> Result<DuplexStream, ClientError> {
    let config = ClientConfig {
        client_id: format!("broker-{}", broker.id),
        security: broker.peers.security(),
        ..ClientConfig::new(vec![address.to_owned()]).impatient()
    };
    let connection = Connection::open(address, &config).await?;
    let (ours, theirs) = tokio::io::duplex(BUFFER);
    let asker = asker.clone();
    tokio::spawn(async move { tell_end(pass_on(&connection, &asker, theirs).await) });
    Ok(ours)
}

fn begin(session: Session) -> DuplexStream {
    let (ours, theirs) = tokio::io::duplex(BUFFER);
    tokio::spawn(async move { tell_end(serve(session, theirs).await) });
    ours
}

fn tell_end(outcome: io::Result<()>) {
    if let Err(e) = outcome
        && e.kind() != io::ErrorKind::UnexpectedEof
    {
        tracing::debug!("in-process connection closed: {e}");
    }
}

async fn frame(stream: &mut DuplexStream) -> io::Result<Bytes> {
    let len = stream.read_u32().await?;
    let mut frame = vec![0; len as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame.into())
}

/// Serves requests one at a time. Callers open a separate stream for requests that may block.
async fn serve(mut session: Session, mut stream: DuplexStream) -> io::Result<()> {
    loop {
        let frame = frame(&mut stream).await?;
        let (answer, pause) = served(&mut session, frame).await;
        match answer {
            Answer::Send(response) | Answer::Exempt(response) | Answer::Held(Some(response), _) => {
                for chunk in response.chunks {
                    stream.write_all(&bytes_of(chunk).await?).await?;
                }
            }
            Answer::Nothing | Answer::Held(None, _) => {}
            Answer::Close(reason) => return Err(io::Error::other(reason)),
            Answer::Last(_) => return Err(io::Error::other("authentication failed")),
        }
        tokio::time::sleep(pause).await;
    }
}

/// Forwards each request to another broker, in an Envelope request that identifies the caller.
async fn pass_on(connection: &Connection, asker: &Asker, mut stream: DuplexStream) -> io::Result<()> {
    loop {
        let envelope = enclose(&asker.principal, asker.peer.ip(), frame(&mut stream).await?);
        // Brokers do not advertise Envelope in ApiVersions.
        let answer = connection.send_in(&envelope, 0, PATIENCE).await.map_err(io::Error::other)?;
        match answer.response_data {
            Some(data) => {
                // The data arrived inside a frame, so its length fits.
                stream.write_u32(data.len() as u32).await?;
                stream.write_all(&data).await?;
            }
            None if answer.error_code == 0 => {}
            None => return Err(io::Error::other(format!("{} rejected the Envelope request", connection.address()))),
        }
    }
}
