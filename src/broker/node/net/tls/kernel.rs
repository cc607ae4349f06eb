//! Kernel TLS (kTLS) for responses. File ranges are sent with `sendfile`, without a copy through user space. Requests
//! are still decrypted in user space, because Linux supports key updates only from 6.14 and a client may send one.

use std::future::Future;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;

use bytes::BufMut;
use rustls::crypto::cipher::{AeadKey, InboundOpaqueMessage, Iv, MessageDecrypter};
use rustls::kernel::KernelConnection;
use rustls::server::ServerConnectionData;
use rustls::{CipherSuite, ConnectionTrafficSecrets, ContentType, ProtocolVersion, Tls13CipherSuite};
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::super::outbox::{Outbox, Progress};
use super::super::transport::Transport;
use super::TlsConnection;
use super::incoming::{Decrypt, Incoming, Step};
use logbus_platform::{TlsCipher, kernel_tls};

/// Maximum number of bytes encrypted with one key, as in Java (`jdk.tls.keyLimits`).
const MAX_BYTES_PER_KEY: u64 = 1 << 37;
/// Maximum number of consecutive records without data. Each costs the broker more than it costs the client.
const MAX_EMPTY_RECORDS: u8 = 32;
/// Alerts that the broker sends: the record type, then the level and description (RFC 8446, 6).
const CLOSE_NOTIFY: (u8, &[u8]) = (21, &[1, 0]);
const BAD_RECORD_MAC: (u8, &[u8]) = (21, &[2, 20]);
/// A KeyUpdate message with `update_not_requested` (RFC 8446, 4.6.3).
const KEY_UPDATE: (u8, &[u8]) = (22, &[24, 0, 0, 1, 0]);

/// The kTLS capabilities of the running kernel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KernelTls {
    /// Whether key updates are supported.
    may_rekey: bool,
    has_chacha: bool,
}

impl KernelTls {
    /// Probes kTLS on a loopback connection. Returns `None` if the kernel was built without it or the `tls` module is
    /// not loaded.
    pub fn probe() -> Option<KernelTls> {
        let try_cipher = |secrets: &ConnectionTrafficSecrets| {
            let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).ok()?;
            let socket = std::net::TcpStream::connect(listener.local_addr().ok()?).ok()?;
            kernel_tls::enable(socket.as_fd()).ok()?;
            set_tx_keys(&socket, 0, secrets).ok()?;
            Some(set_tx_keys(&socket, 0, secrets).is_ok())
        };
        let (key, iv) = (|| AeadKey::from([0; 32]), || Iv::from([0; 12]));
        let may_rekey = try_cipher(&ConnectionTrafficSecrets::Aes256Gcm { key: key(), iv: iv() })?;
        let has_chacha = try_cipher(&ConnectionTrafficSecrets::Chacha20Poly1305 { key: key(), iv: iv() }).is_some();
        Some(KernelTls { may_rekey, has_chacha })
    }

    const fn supports(self, suite: CipherSuite) -> bool {
        match suite {
            CipherSuite::TLS13_AES_128_GCM_SHA256 | CipherSuite::TLS13_AES_256_GCM_SHA384 => true,
            CipherSuite::TLS13_CHACHA20_POLY1305_SHA256 => self.has_chacha,
            _ => false,
        }
    }
}

/// Installs the transmit keys on a socket, starting at record number `seq`.
fn set_tx_keys(socket: &impl AsFd, seq: u64, secrets: &ConnectionTrafficSecrets) -> io::Result<()> {
    let (cipher, key, iv) = match secrets {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (TlsCipher::Aes128Gcm, key, iv),
        ConnectionTrafficSecrets::Aes256Gcm { key, iv } => (TlsCipher::Aes256Gcm, key, iv),
        ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => (TlsCipher::Chacha20Poly1305, key, iv),
        _ => return Err(io::Error::other("kernel TLS does not support this cipher")),
    };
    kernel_tls::set_tx_keys(socket.as_fd(), cipher, key.as_ref(), iv.as_ref(), seq)
}

/// Decrypts incoming records in user space.
struct RecordDecrypter {
    keys: Box<KernelConnection<ServerConnectionData>>,
    suite: &'static Tls13CipherSuite,
    decrypter: Box<dyn MessageDecrypter>,
    /// Sequence number of the next record under the current keys.
    seq: u64,
    /// Number of consecutive records without data.
    empty_records: u8,
    /// Whether the client has requested a key update from the broker.
    update_requested: bool,
}

impl RecordDecrypter {
    fn set_keys(&mut self, (seq, secrets): (u64, ConnectionTrafficSecrets)) -> io::Result<()> {
        (self.decrypter, self.seq) = (decrypter(self.suite, secrets)?, seq);
        Ok(())
    }
}

fn decrypter(suite: &Tls13CipherSuite, secrets: ConnectionTrafficSecrets) -> io::Result<Box<dyn MessageDecrypter>> {
    match secrets {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv }
        | ConnectionTrafficSecrets::Aes256Gcm { key, iv }
        | ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => Ok(suite.aead_alg.decrypter(key, iv)),
        _ => Err(io::Error::other("unsupported cipher")),
    }
}

fn invalid_data(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl Decrypt for RecordDecrypter {
    fn decrypt(&mut self, records: &mut [u8], mut take: impl FnMut(&[u8])) -> io::Result<Step> {
        let mut step = Step::default();
        while !step.has_data && !step.is_closed {
            let Some((&mut [kind, _, _, high, low], rest)) = records[step.consumed..].split_first_chunk_mut() else {
                break;
            };
            let len = usize::from(u16::from_be_bytes([high, low]));
            if kind != u8::from(ContentType::ApplicationData) || len > super::MAX_RECORD {
                return Err(invalid_data("received data that is not a TLS 1.3 record"));
            }
            let Some(payload) = rest.get_mut(..len) else { break };
            let record = InboundOpaqueMessage::new(ContentType::ApplicationData, ProtocolVersion::TLSv1_2, payload);
            let record = self.decrypter.decrypt(record, self.seq).map_err(invalid_data)?;
            (self.seq, self.empty_records, step.consumed) =
                (self.seq + 1, self.empty_records + 1, step.consumed + 5 + len);
            match (record.typ, record.payload) {
                (ContentType::ApplicationData, []) => {}
                (ContentType::ApplicationData, data) => {
                    take(data);
                    (self.empty_records, step.has_data) = (0, true);
                }
                (ContentType::Alert, [_, 0]) => step.is_closed = true,
                (ContentType::Alert, _) => return Err(io::ErrorKind::ConnectionAborted.into()),
                (ContentType::Handshake, [24, 0, 0, 1, request_update @ (0 | 1)]) => {
                    self.update_requested |= *request_update == 1;
                    let new = self.keys.update_rx_secret().map_err(invalid_data)?;
                    self.set_keys(new)?;
                }
                _ => return Err(invalid_data("unexpected TLS message after the handshake")),
            }
            if self.empty_records > MAX_EMPTY_RECORDS {
                return Err(invalid_data("too many consecutive TLS records without data"));
            }
        }
        Ok(step)
    }
}

/// A TLS stream whose output is encrypted by the kernel.
pub(in super::super) struct KernelStream {
    socket: TcpStream,
    incoming: Incoming,
    rx: RecordDecrypter,
    /// Number of bytes sent with the current key.
    bytes_sent: u64,
    may_rekey: bool,
    has_failed: bool,
}

impl KernelStream {
    /// Hands the keys of a new connection to the kernel. Returns the connection unchanged if kTLS cannot be used for
    /// it.
    ///
    /// # Errors
    /// Fails if the kernel rejects the keys after they were extracted from the TLS session.
    pub(in super::super) fn offload(
        connection: TlsConnection,
        kernel: KernelTls,
    ) -> io::Result<Result<KernelStream, TlsConnection>> {
        let suite = connection.keys.session.negotiated_cipher_suite().and_then(|suite| suite.tls13());
        let Some(suite) = suite.filter(|suite| kernel.supports(suite.common.suite)) else { return Ok(Err(connection)) };
        let has_buffered = connection.incoming.has_buffered() || !connection.keys.outgoing.is_empty();
        if has_buffered || kernel_tls::enable(connection.socket.as_fd()).is_err() {
            return Ok(Err(connection));
        }
        let TlsConnection { socket, keys, incoming } = connection;
        let (secrets, keys) = keys.session.dangerous_into_kernel_connection().map_err(io::Error::other)?;
        let ((tx_seq, tx), (seq, rx)) = (secrets.tx, secrets.rx);
        set_tx_keys(&socket, tx_seq, &tx)?;
        let decrypter = decrypter(suite, rx)?;
        let record_decrypter =
            RecordDecrypter { keys: Box::new(keys), suite, decrypter, seq, empty_records: 0, update_requested: false };
        Ok(Ok(KernelStream {
            socket,
            incoming,
            rx: record_decrypter,
            bytes_sent: 0,
            may_rekey: kernel.may_rekey,
            has_failed: false,
        }))
    }

    /// Counts the current key as used up. Returns whether the kernel can replace it.
    #[cfg(test)]
    pub(super) const fn exhaust_key(&mut self) -> bool {
        self.bytes_sent = MAX_BYTES_PER_KEY;
        self.may_rekey
    }

    /// Sends a control record.
    fn send_control(&self, (kind, message): (u8, &[u8])) -> io::Result<()> {
        self.socket.try_io(Interest::WRITABLE, || kernel_tls::send_record(self.socket.as_fd(), kind, message))
    }

    /// Returns whether a key update is due. The client's request for one is ignored if the kernel does not support key
    /// updates, because the only alternative is to close the connection.
    const fn needs_rekey(&self) -> bool {
        self.bytes_sent >= MAX_BYTES_PER_KEY || (self.rx.update_requested && self.may_rekey)
    }

    /// Updates the transmit keys.
    fn rekey(&mut self) -> io::Result<()> {
        if !self.may_rekey {
            return Err(io::Error::other(
                "the TLS key usage limit was reached, and kernels before 6.14 do not support key updates",
            ));
        }
        self.send_control(KEY_UPDATE)?;
        let (seq, secrets) = self.rx.keys.update_tx_secret().map_err(io::Error::other)?;
        set_tx_keys(&self.socket, seq, &secrets)?;
        (self.bytes_sent, self.rx.update_requested) = (0, false);
        Ok(())
    }
}

impl Transport for KernelStream {
    fn socket(&self) -> &TcpStream {
        &self.socket
    }

    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        let has_buffered = self.incoming.has_buffered();
        async move { if has_buffered { Ok(()) } else { self.socket.readable().await } }
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.socket.writable()
    }

    fn receive(&mut self, buf: impl BufMut) -> io::Result<usize> {
        let received = self.incoming.receive(&self.socket, &mut self.rx, buf);
        if received.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::InvalidData) {
            self.has_failed = true;
            let _ = self.send_control(BAD_RECORD_MAC);
        }
        received
    }

    fn send(&mut self, outbox: &mut Outbox) -> io::Result<Progress> {
        if self.needs_rekey() && !outbox.is_empty() {
            match self.rekey() {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(Progress::Blocked),
                outcome => outcome?,
            }
        }
        outbox.write_counted(&self.socket, &mut self.bytes_sent)
    }

    fn has_unsent(&self) -> bool {
        false
    }
}

impl Drop for KernelStream {
    /// Sends `close_notify` if the socket accepts it without blocking.
    fn drop(&mut self) {
        if !self.has_failed {
            let _ = self.send_control(CLOSE_NOTIFY);
        }
    }
}
