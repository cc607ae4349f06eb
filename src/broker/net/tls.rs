//! TLS over a socket, as readiness has it: records are opened in the buffer that they were read into, and answers are sealed a
//! piece at a time. A connection that waits holds nothing but its keys. [`kernel`] has the kernel seal them, where it can.

mod incoming;
mod kernel;

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut};
use rustls::ServerConfig;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, UnbufferedStatus};
use tokio::net::TcpStream;

use self::incoming::{Incoming, Opens, RECORD, Step};
pub(super) use self::kernel::KernelStream;
pub use self::kernel::KernelTls;
use super::outbox::{Outbox, Progress, TURN};
use super::transport::Transport;
use logbus_credentials::tls::describe_error;

/// Bytes of answers that are sealed at a time. As much may wait for a client that does not read.
const PIECE: usize = 64 * 1024;
/// A client's part of a handshake: most of it are its certificates.
const HANDSHAKE: usize = 64 * 1024;

/// How long a client that was refused may take to hear why.
const LAST_WORD: Duration = Duration::from_secs(1);

/// Buffers of a worker, which no connection needs between two turns.
#[derive(Default)]
struct Scratch {
    plain: Vec<u8>,
    outgoing: Vec<u8>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::default();
}

/// Sealed bytes on their way out.
#[derive(Default)]
struct Outgoing {
    storage: Vec<u8>,
    sent: usize,
    end: usize,
}

impl Outgoing {
    const fn is_empty(&self) -> bool {
        self.sent == self.end
    }

    /// Has something write at the end, with `least` bytes of room.
    fn add<E>(&mut self, least: usize, write: impl FnOnce(&mut [u8]) -> Result<usize, E>) -> Result<(), E> {
        if self.storage.len() < self.end + least {
            self.storage.resize(self.end + least, 0);
        }
        self.end += write(&mut self.storage[self.end..])?;
        Ok(())
    }

    /// Writes what the socket takes.
    fn write(&mut self, socket: &TcpStream) -> io::Result<()> {
        while !self.is_empty() {
            match socket.try_write(&self.storage[self.sent..self.end]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => self.sent += n,
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }

    /// Keeps no more memory than what is left needs, and gives the rest back.
    fn settle(&mut self) -> Vec<u8> {
        let rest = self.storage[self.sent..self.end].to_vec();
        (self.sent, self.end) = (0, rest.len());
        std::mem::replace(&mut self.storage, rest)
    }
}

/// Why a handshake failed, as an operator understands it.
pub(super) fn reason_of(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) else {
        return error.to_string();
    };
    match tls {
        rustls::Error::InvalidMessage(_) => {
            "the client does not speak TLS: this listener is for security.protocol=SSL or SASL_SSL".to_owned()
        }
        rustls::Error::NoCertificatesPresented => {
            "the client has shown no certificate, and ssl.client.auth=required".to_owned()
        }
        rustls::Error::AlertReceived(_) => format!("the client broke it off: {}", describe_error(tls)),
        rustls::Error::InvalidCertificate(_) => {
            format!("the client's certificate is not good: {}", describe_error(tls))
        }
        rustls::Error::PeerIncompatible(_) => {
            format!(
                "the client offers nothing that ssl.enabled.protocols and ssl.cipher.suites allow: {}",
                describe_error(tls)
            )
        }
        other => describe_error(other),
    }
}

/// Whether a handshake failed because of what the client showed of itself, or did not.
pub(super) fn is_about_certificate(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::NoCertificatesPresented | rustls::Error::InvalidCertificate(_)))
}

/// The keys of a connection, and what they have sealed.
struct Keys {
    session: Box<UnbufferedServerConnection>,
    outgoing: Outgoing,
    has_failed: bool,
}

impl Keys {
    /// Goes through records up to the next data, which `take` gets, or to their end; there it seals `plain`.
    fn advance(&mut self, records: &mut [u8], plain: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<Step> {
        let mut step = Step::default();
        loop {
            let UnbufferedStatus { discard, state } = self.session.process_tls_records(&mut records[step.used..]);
            let mut rests = false;
            match state {
                Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                    while let Some(record) = traffic.next_record() {
                        let record = record.map_err(io::Error::other)?;
                        take(record.payload);
                        step.used += record.discard;
                    }
                    (step.came, rests) = (true, true);
                }
                Ok(ConnectionState::EncodeTlsData(mut message)) => {
                    self.outgoing.add(RECORD, |room| message.encode(room)).map_err(io::Error::other)?;
                }
                Ok(ConnectionState::TransmitTlsData(message)) => message.done(),
                Ok(ConnectionState::PeerClosed) => step.ended = true,
                Ok(ConnectionState::Closed) => (step.ended, rests) = (true, true),
                Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                    if !plain.is_empty() {
                        // A record has some twenty bytes more than its data, and an answer to the client may go before.
                        let least = plain.len() + plain.len() / 256 + RECORD;
                        self.outgoing.add(least, |room| traffic.encrypt(plain, room)).map_err(io::Error::other)?;
                    }
                    rests = true;
                }
                Ok(ConnectionState::BlockedHandshake) => rests = true,
                Ok(other) => return Err(io::Error::other(format!("TLS is in a state of no use here: {other:?}"))),
                Err(error) => {
                    step.used += discard;
                    self.tell_why(&mut records[step.used..]);
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
            }
            step.used += discard;
            if rests {
                return Ok(step);
            }
        }
    }

    /// Gets the alert that goes with an error. After that the session must see nothing more.
    fn tell_why(&mut self, records: &mut [u8]) {
        self.has_failed = true;
        while self.session.wants_write()
            && let Ok(ConnectionState::EncodeTlsData(mut alert)) = self.session.process_tls_records(records).state
            && self.outgoing.add(RECORD, |room| alert.encode(room)).is_ok()
        {}
    }
}

impl Opens for Keys {
    fn open(&mut self, records: &mut [u8], take: impl FnMut(&[u8])) -> io::Result<Step> {
        self.advance(records, &[], take)
    }
}

/// A connection that has its keys, or is about to get them.
pub(super) struct Secured {
    socket: TcpStream,
    keys: Keys,
    incoming: Incoming,
}

impl Secured {
    /// Shakes hands. With `may_offload` nothing is read past the end of it, so that somebody else can have the keys then.
    ///
    /// # Errors
    /// Why there is no TLS with this client: an error of the socket, or one that holds a [`rustls::Error`].
    pub(super) async fn accept(socket: TcpStream, config: Arc<ServerConfig>, may_offload: bool) -> io::Result<Secured> {
        let session = Box::new(UnbufferedServerConnection::new(config).map_err(io::Error::other)?);
        let keys = Keys { session, outgoing: Outgoing::default(), has_failed: false };
        let mut connection = Secured { socket, keys, incoming: Incoming::default() };
        let outcome = connection.shake_hands(may_offload).await;
        if outcome.is_err() {
            let _ = tokio::time::timeout(LAST_WORD, connection.say_last()).await;
        }
        outcome.map(|()| connection)
    }

    /// Tells the client why there is no TLS with it.
    async fn say_last(&mut self) {
        if self.flush().await.is_ok() {
            self.linger().await;
        }
    }

    async fn shake_hands(&mut self, may_offload: bool) -> io::Result<()> {
        while self.keys.session.is_handshaking() {
            self.socket.readable().await?;
            let sealed = &mut self.incoming.sealed;
            let most = if may_offload { missing(sealed) } else { 4096 };
            sealed.reserve(most);
            match self.socket.try_read_buf(&mut sealed.limit(most)) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => continue,
                Err(e) => return Err(e),
            }
            let opened = &mut self.incoming.opened;
            let step = self.keys.open(&mut self.incoming.sealed, |data| opened.put_slice(data))?;
            self.incoming.sealed.advance(step.used);
            self.incoming.ended |= step.ended;
            if self.incoming.sealed.len() > HANDSHAKE {
                return Err(io::Error::other("its part of the handshake is too long"));
            }
            self.flush().await?;
        }
        // A client that gathers small packets would wait for this system's word before it sends its first request.
        let _ = rustix::net::sockopt::set_tcp_quickack(&self.socket, true);
        // What came with the last of the handshake has no event of its own.
        self.incoming.has_more = !self.incoming.sealed.is_empty();
        // The room that was reserved for more of it goes.
        self.incoming.sealed = self.incoming.sealed[..].into();
        Ok(())
    }

    /// The client's own certificate, if it has shown one.
    pub(super) fn client_certificate(&self) -> Option<&[u8]> {
        self.keys.session.peer_certificates()?.first().map(AsRef::as_ref)
    }

    /// Writes everything that is sealed.
    async fn flush(&mut self) -> io::Result<()> {
        loop {
            let outgoing = &mut self.keys.outgoing;
            outgoing.write(&self.socket)?;
            if outgoing.is_empty() {
                *outgoing = Outgoing::default();
                return Ok(());
            }
            self.socket.writable().await?;
        }
    }

    /// Waits until the client has gone. To close with something unread would take from it what it was told last.
    async fn linger(&self) {
        if rustix::net::shutdown(&self.socket, rustix::net::Shutdown::Write).is_err() {
            return;
        }
        let mut unread = [0; 1024];
        while self.socket.readable().await.is_ok() {
            match self.socket.try_read(&mut unread) {
                Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                Ok(1..) => {}
                _ => return,
            }
        }
    }

    /// Seals a piece of an answer.
    fn seal(&mut self, plain: &[u8]) -> io::Result<()> {
        loop {
            // The session may be in the middle of a message, and must see again what it has of that.
            let Incoming { sealed, opened, ended, .. } = &mut self.incoming;
            let step = self.keys.advance(sealed, plain, |data| opened.put_slice(data))?;
            sealed.advance(step.used);
            *ended |= step.ended;
            if !step.came {
                return Ok(());
            }
        }
    }
}

/// Bytes up to the end of the record that has begun to come.
fn missing(sealed: &[u8]) -> usize {
    match sealed {
        [_, _, _, high, low, rest @ ..] => {
            usize::from(u16::from_be_bytes([*high, *low])).saturating_sub(rest.len()).max(1)
        }
        short => 5 - short.len(),
    }
}

/// TLS that this process seals.
pub(super) struct TlsStream(Secured);

impl TlsStream {
    pub(super) const fn new(connection: Secured) -> TlsStream {
        TlsStream(connection)
    }
}

impl Transport for TlsStream {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        let has_some = self.0.incoming.has_some();
        async move { if has_some { Ok(()) } else { self.0.socket.readable().await } }
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.0.socket.writable()
    }

    fn receive(&mut self, room: impl BufMut) -> io::Result<usize> {
        let Secured { socket, keys, incoming } = &mut self.0;
        incoming.receive(socket, keys, room)
    }

    fn send(&mut self, outbox: &mut Outbox) -> io::Result<Progress> {
        let connection = &mut self.0;
        let mut sent = 0;
        loop {
            connection.keys.outgoing.write(&connection.socket)?;
            if !connection.keys.outgoing.is_empty() {
                return Ok(Progress::Blocked);
            }
            if outbox.is_empty() {
                connection.keys.outgoing = Outgoing::default();
                return Ok(Progress::Done);
            }
            if sent >= TURN {
                return Ok(Progress::Yield);
            }
            let cold = SCRATCH.with_borrow_mut(|scratch| {
                scratch.plain.resize(PIECE, 0);
                let (taken, cold) = outbox.take(&mut scratch.plain)?;
                if taken == 0 {
                    return Ok::<_, io::Error>(cold);
                }
                connection.keys.outgoing = Outgoing { storage: std::mem::take(&mut scratch.outgoing), sent: 0, end: 0 };
                let sealed = connection.seal(&scratch.plain[..taken]);
                let written = sealed.and_then(|()| connection.keys.outgoing.write(&connection.socket));
                scratch.outgoing = connection.keys.outgoing.settle();
                sent += taken;
                written.map(|()| None)
            })?;
            if let Some(cold) = cold {
                return Ok(Progress::Cold(cold));
            }
        }
    }

    fn holds_back(&self) -> bool {
        !self.0.keys.outgoing.is_empty()
    }
}

impl Drop for TlsStream {
    /// Tells the client that nothing more comes, or what was wrong, if the socket takes that at once.
    fn drop(&mut self) {
        let Secured { socket, keys, incoming } = &mut self.0;
        if keys.outgoing.is_empty()
            && !keys.has_failed
            && let Ok(ConnectionState::WriteTraffic(mut traffic)) =
                keys.session.process_tls_records(&mut incoming.sealed).state
        {
            let _ = keys.outgoing.add(RECORD, |room| traffic.queue_close_notify(room));
        }
        let _ = keys.outgoing.write(socket);
    }
}

#[cfg(test)]
mod tests;
