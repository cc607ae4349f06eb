//! Readiness-based TLS over a socket. Records are decrypted in place in the read buffer, and responses are encrypted
//! one chunk at a time. A waiting connection holds only its keys. [`kernel`] offloads encryption to the kernel where
//! that is supported.

mod incoming;
mod kernel;

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut};
use rustls::ServerConfig;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, UnbufferedStatus};
use tokio::net::TcpStream;

use self::incoming::{Decrypt, Incoming, MAX_RECORD, Step};
pub(super) use self::kernel::KernelStream;
pub(crate) use self::kernel::KernelTls;
use super::outbox::{Outbox, Progress, WRITE_QUANTUM};
use super::transport::Transport;
use logbus_credentials::tls::describe_error;

/// Number of response bytes encrypted at a time. This is also the most that is buffered for a client that does not
/// read.
const CHUNK_SIZE: usize = 256 * 1024;
/// Maximum size of the client's handshake messages, which consist mostly of its certificates.
const MAX_HANDSHAKE_BYTES: usize = 64 * 1024;

/// Timeout for delivering the alert to a client whose handshake failed.
const ALERT_TIMEOUT: Duration = Duration::from_secs(1);

/// Per-worker scratch buffers. No connection keeps data in them across an await.
#[derive(Default)]
struct Scratch {
    plain: Vec<u8>,
    outgoing: Vec<u8>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::default();
}

/// Encrypted bytes that have not been sent yet.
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

    /// Calls `write` to append to the buffer, with at least `min_space` bytes available.
    fn add<E>(&mut self, min_space: usize, write: impl FnOnce(&mut [u8]) -> Result<usize, E>) -> Result<(), E> {
        if self.storage.len() < self.end + min_space {
            self.storage.resize(self.end + min_space, 0);
        }
        self.end += write(&mut self.storage[self.end..])?;
        Ok(())
    }

    /// Writes as much as the socket accepts.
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

    /// Moves the unsent bytes to an allocation of their own size, and returns the old buffer.
    fn shrink(&mut self) -> Vec<u8> {
        let rest = self.storage[self.sent..self.end].to_vec();
        (self.sent, self.end) = (0, rest.len());
        std::mem::replace(&mut self.storage, rest)
    }
}

/// Describes a handshake failure for the broker log.
pub(super) fn describe_handshake_error(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) else {
        return error.to_string();
    };
    match tls {
        rustls::Error::InvalidMessage(_) => {
            "the client is not using TLS; this listener requires security.protocol=SSL or SASL_SSL".to_owned()
        }
        rustls::Error::NoCertificatesPresented => {
            "the client presented no certificate, but ssl.client.auth=required".to_owned()
        }
        rustls::Error::AlertReceived(_) => format!("the client aborted the handshake: {}", describe_error(tls)),
        rustls::Error::InvalidCertificate(_) => {
            format!("the client certificate is invalid: {}", describe_error(tls))
        }
        rustls::Error::PeerIncompatible(_) => {
            format!(
                "the client offered no protocol or cipher suite allowed by ssl.enabled.protocols and \
                 ssl.cipher.suites: {}",
                describe_error(tls)
            )
        }
        other => describe_error(other),
    }
}

/// Returns whether the handshake failed because the client certificate was missing or invalid.
pub(super) fn is_certificate_error(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::NoCertificatesPresented | rustls::Error::InvalidCertificate(_)))
}

/// The TLS session of a connection and its encrypted output.
struct TlsSession {
    session: Box<UnbufferedServerConnection>,
    outgoing: Outgoing,
    has_failed: bool,
}

impl TlsSession {
    /// Processes records until application data is found, which is passed to `take`. If the records end first, encrypts
    /// `plain`.
    fn advance(&mut self, records: &mut [u8], plain: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<Step> {
        let mut step = Step::default();
        loop {
            let UnbufferedStatus { discard, state } = self.session.process_tls_records(&mut records[step.consumed..]);
            let mut is_done = false;
            match state {
                Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                    while let Some(record) = traffic.next_record() {
                        let record = record.map_err(io::Error::other)?;
                        take(record.payload);
                        step.consumed += record.discard;
                    }
                    (step.has_data, is_done) = (true, true);
                }
                Ok(ConnectionState::EncodeTlsData(mut message)) => {
                    self.outgoing.add(MAX_RECORD, |buf| message.encode(buf)).map_err(io::Error::other)?;
                }
                Ok(ConnectionState::TransmitTlsData(message)) => message.done(),
                Ok(ConnectionState::PeerClosed) => step.is_closed = true,
                Ok(ConnectionState::Closed) => (step.is_closed, is_done) = (true, true),
                Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                    if !plain.is_empty() {
                        // A record adds about 20 bytes to its data, and a pending TLS reply to the client may precede
                        // it.
                        let min_space = plain.len() + plain.len() / 256 + MAX_RECORD;
                        self.outgoing.add(min_space, |buf| traffic.encrypt(plain, buf)).map_err(io::Error::other)?;
                    }
                    is_done = true;
                }
                Ok(ConnectionState::BlockedHandshake) => is_done = true,
                Ok(other) => return Err(io::Error::other(format!("unexpected TLS connection state: {other:?}"))),
                Err(error) => {
                    step.consumed += discard;
                    self.queue_alert(&mut records[step.consumed..]);
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
            }
            step.consumed += discard;
            if is_done {
                return Ok(step);
            }
        }
    }

    /// Queues the alert for an error. The session must not be used afterwards.
    fn queue_alert(&mut self, records: &mut [u8]) {
        self.has_failed = true;
        while self.session.wants_write()
            && let Ok(ConnectionState::EncodeTlsData(mut alert)) = self.session.process_tls_records(records).state
            && self.outgoing.add(MAX_RECORD, |buf| alert.encode(buf)).is_ok()
        {}
    }
}

impl Decrypt for TlsSession {
    fn decrypt(&mut self, records: &mut [u8], take: impl FnMut(&[u8])) -> io::Result<Step> {
        self.advance(records, &[], take)
    }
}

/// A TLS connection during or after its handshake.
pub(super) struct TlsConnection {
    socket: TcpStream,
    keys: TlsSession,
    incoming: Incoming,
}

impl TlsConnection {
    /// Performs the handshake. With `may_offload`, nothing past its end is read, so that the keys can be handed to the
    /// kernel.
    ///
    /// # Errors
    /// Returns a socket error, or an I/O error that wraps a [`rustls::Error`].
    pub(super) async fn accept(
        socket: TcpStream,
        config: Arc<ServerConfig>,
        may_offload: bool,
    ) -> io::Result<TlsConnection> {
        let session = Box::new(UnbufferedServerConnection::new(config).map_err(io::Error::other)?);
        let keys = TlsSession { session, outgoing: Outgoing::default(), has_failed: false };
        let mut connection = TlsConnection { socket, keys, incoming: Incoming::default() };
        let outcome = connection.handshake(may_offload).await;
        if outcome.is_err() {
            let _ = tokio::time::timeout(ALERT_TIMEOUT, connection.send_alert()).await;
        }
        outcome.map(|()| connection)
    }

    /// Sends the alert that reports the handshake failure to the client.
    async fn send_alert(&mut self) {
        if self.flush().await.is_ok() {
            self.linger().await;
        }
    }

    async fn handshake(&mut self, may_offload: bool) -> io::Result<()> {
        while self.keys.session.is_handshaking() {
            self.socket.readable().await?;
            let ciphertext = &mut self.incoming.ciphertext;
            let max_read = if may_offload { missing_record_bytes(ciphertext) } else { 4096 };
            ciphertext.reserve(max_read);
            match self.socket.try_read_buf(&mut ciphertext.limit(max_read)) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => continue,
                Err(e) => return Err(e),
            }
            let plaintext = &mut self.incoming.plaintext;
            let step = self.keys.decrypt(&mut self.incoming.ciphertext, |data| plaintext.put_slice(data))?;
            self.incoming.ciphertext.advance(step.consumed);
            self.incoming.is_closed |= step.is_closed;
            if self.incoming.ciphertext.len() > MAX_HANDSHAKE_BYTES {
                return Err(io::Error::other("the client's handshake messages are too large"));
            }
            self.flush().await?;
        }
        // A client that uses Nagle's algorithm would wait for a delayed ACK before sending its first request.
        logbus_platform::socket::acknowledge_now(self.socket.as_fd());
        // Data that arrived with the end of the handshake triggers no further socket event.
        self.incoming.has_more = !self.incoming.ciphertext.is_empty();
        // Free the spare capacity that was reserved for the handshake.
        self.incoming.ciphertext = self.incoming.ciphertext[..].into();
        Ok(())
    }

    /// Returns the client's end-entity certificate, if it presented one.
    pub(super) fn client_certificate(&self) -> Option<&[u8]> {
        self.keys.session.peer_certificates()?.first().map(AsRef::as_ref)
    }

    /// Writes all encrypted output.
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

    /// Waits for the client to close the connection. Closing with unread data would reset the connection and could
    /// discard the alert.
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

    /// Encrypts one chunk of a response.
    fn encrypt(&mut self, plain: &[u8]) -> io::Result<()> {
        loop {
            // The session may be in the middle of a message, and must be given the buffered part again.
            let Incoming { ciphertext, plaintext, is_closed: ended, .. } = &mut self.incoming;
            let step = self.keys.advance(ciphertext, plain, |data| plaintext.put_slice(data))?;
            ciphertext.advance(step.consumed);
            *ended |= step.is_closed;
            if !step.has_data {
                return Ok(());
            }
        }
    }
}

/// Returns the number of bytes needed to complete the partly received record.
fn missing_record_bytes(ciphertext: &[u8]) -> usize {
    match ciphertext {
        [_, _, _, high, low, rest @ ..] => {
            usize::from(u16::from_be_bytes([*high, *low])).saturating_sub(rest.len()).max(1)
        }
        short => 5 - short.len(),
    }
}

/// A TLS stream that is encrypted in user space.
pub(super) struct TlsStream(TlsConnection);

impl TlsStream {
    pub(super) const fn new(connection: TlsConnection) -> TlsStream {
        TlsStream(connection)
    }
}

impl Transport for TlsStream {
    fn socket(&self) -> &TcpStream {
        &self.0.socket
    }

    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        let has_buffered = self.0.incoming.has_buffered();
        async move { if has_buffered { Ok(()) } else { self.0.socket.readable().await } }
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.0.socket.writable()
    }

    fn receive(&mut self, buf: impl BufMut) -> io::Result<usize> {
        let TlsConnection { socket, keys, incoming } = &mut self.0;
        incoming.receive(socket, keys, buf)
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
            if sent >= WRITE_QUANTUM {
                return Ok(Progress::Yield);
            }
            let cold = SCRATCH.with_borrow_mut(|scratch| {
                scratch.plain.resize(CHUNK_SIZE, 0);
                let (taken, cold) = outbox.take(&mut scratch.plain)?;
                if taken == 0 {
                    return Ok::<_, io::Error>(cold);
                }
                connection.keys.outgoing = Outgoing { storage: std::mem::take(&mut scratch.outgoing), sent: 0, end: 0 };
                let ciphertext = connection.encrypt(&scratch.plain[..taken]);
                let written = ciphertext.and_then(|()| connection.keys.outgoing.write(&connection.socket));
                scratch.outgoing = connection.keys.outgoing.shrink();
                sent += taken;
                written.map(|()| None)
            })?;
            if let Some(cold) = cold {
                return Ok(Progress::Cold(cold));
            }
        }
    }

    fn has_unsent(&self) -> bool {
        !self.0.keys.outgoing.is_empty()
    }
}

impl Drop for TlsStream {
    /// Sends `close_notify` or the pending alert, if the socket accepts it without blocking.
    fn drop(&mut self) {
        let TlsConnection { socket, keys, incoming } = &mut self.0;
        if keys.outgoing.is_empty()
            && !keys.has_failed
            && let Ok(ConnectionState::WriteTraffic(mut traffic)) =
                keys.session.process_tls_records(&mut incoming.ciphertext).state
        {
            let _ = keys.outgoing.add(MAX_RECORD, |buf| traffic.queue_close_notify(buf));
        }
        let _ = keys.outgoing.write(socket);
    }
}

#[cfg(test)]
mod tests;
