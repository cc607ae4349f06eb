//! Kernel TLS (kTLS) for responses. File ranges are sent with `sendfile`, without a copy through user space. Requests
//! are still decrypted in user space, because Linux supports key updates only from 6.14 and a client may send one.

use std::future::Future;
use std::io::{self, IoSlice};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;

use bytes::BufMut;
use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use rustls::crypto::cipher::{AeadKey, InboundOpaqueMessage, Iv, MessageDecrypter};
use rustls::kernel::KernelConnection;
use rustls::server::ServerConnectionData;
use rustls::{CipherSuite, ConnectionTrafficSecrets, ContentType, ProtocolVersion, Tls13CipherSuite};
use socket2::{MsgHdr, SockRef};
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::super::outbox::{Outbox, Progress};
use super::super::transport::Transport;
use super::Secured;
use super::incoming::{Incoming, Opens, Step};

/// Maximum number of bytes encrypted with one key, as in Java (`jdk.tls.keyLimits`).
const MOST_OF_A_KEY: u64 = 1 << 37;
/// Maximum number of consecutive records without data. Each costs the broker more than it costs the client.
const MOST_IDLE: u8 = 32;
/// Alerts that the broker sends: the record type, then the level and description (RFC 8446, 6).
const CLOSE_NOTIFY: (u8, &[u8]) = (21, &[1, 0]);
const DAMAGED: (u8, &[u8]) = (21, &[2, 20]);
/// A KeyUpdate message with `update_not_requested` (RFC 8446, 4.6.3).
const KEY_UPDATE: (u8, &[u8]) = (22, &[24, 0, 0, 1, 0]);

/// The kTLS capabilities of the running kernel.
#[derive(Clone, Copy, Debug)]
pub struct KernelTls {
    /// Whether key updates are supported.
    may_rekey: bool,
    has_chacha: bool,
}

impl KernelTls {
    /// Probes kTLS on a loopback connection. Returns `None` if the kernel was built without it or the `tls` module is
    /// not loaded.
    pub fn probe() -> Option<KernelTls> {
        let takes = |secrets: &ConnectionTrafficSecrets| {
            let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).ok()?;
            let socket = std::net::TcpStream::connect(listener.local_addr().ok()?).ok()?;
            setsockopt(&socket, sockopt::TcpUlp::default(), b"tls").ok()?;
            seal_with(&socket, 0, secrets).ok()?;
            Some(seal_with(&socket, 0, secrets).is_ok())
        };
        let (key, iv) = (|| AeadKey::from([0; 32]), || Iv::from([0; 12]));
        let may_rekey = takes(&ConnectionTrafficSecrets::Aes256Gcm { key: key(), iv: iv() })?;
        let has_chacha = takes(&ConnectionTrafficSecrets::Chacha20Poly1305 { key: key(), iv: iv() }).is_some();
        Some(KernelTls { may_rekey, has_chacha })
    }

    const fn has(self, suite: CipherSuite) -> bool {
        match suite {
            CipherSuite::TLS13_AES_128_GCM_SHA256 | CipherSuite::TLS13_AES_256_GCM_SHA384 => true,
            CipherSuite::TLS13_CHACHA20_POLY1305_SHA256 => self.has_chacha,
            _ => false,
        }
    }
}

/// Installs the transmit keys on a socket, starting at record number `seq`.
fn seal_with(socket: &impl AsFd, seq: u64, secrets: &ConnectionTrafficSecrets) -> io::Result<()> {
    let unfit = || io::Error::other("kernel TLS does not support this cipher");
    let info = |cipher_type| libc::tls_crypto_info { version: libc::TLS_1_3_VERSION, cipher_type };
    let rec_seq = seq.to_be_bytes();
    let info = match secrets {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv } => {
            let (salt, iv) = iv.as_ref().split_first_chunk().ok_or_else(unfit)?;
            sockopt::TlsCryptoInfo::Aes128Gcm(libc::tls12_crypto_info_aes_gcm_128 {
                info: info(libc::TLS_CIPHER_AES_GCM_128),
                iv: iv.try_into().map_err(|_| unfit())?,
                key: key.as_ref().try_into().map_err(|_| unfit())?,
                salt: *salt,
                rec_seq,
            })
        }
        ConnectionTrafficSecrets::Aes256Gcm { key, iv } => {
            let (salt, iv) = iv.as_ref().split_first_chunk().ok_or_else(unfit)?;
            sockopt::TlsCryptoInfo::Aes256Gcm(libc::tls12_crypto_info_aes_gcm_256 {
                info: info(libc::TLS_CIPHER_AES_GCM_256),
                iv: iv.try_into().map_err(|_| unfit())?,
                key: key.as_ref().try_into().map_err(|_| unfit())?,
                salt: *salt,
                rec_seq,
            })
        }
        ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => {
            sockopt::TlsCryptoInfo::Chacha20Poly1305(libc::tls12_crypto_info_chacha20_poly1305 {
                info: info(libc::TLS_CIPHER_CHACHA20_POLY1305),
                iv: iv.as_ref().try_into().map_err(|_| unfit())?,
                key: key.as_ref().try_into().map_err(|_| unfit())?,
                salt: [],
                rec_seq,
            })
        }
        _ => return Err(unfit()),
    };
    Ok(setsockopt(socket, sockopt::TcpTlsTx, &info)?)
}

/// Decrypts incoming records in user space.
struct Opener {
    keys: Box<KernelConnection<ServerConnectionData>>,
    suite: &'static Tls13CipherSuite,
    decrypter: Box<dyn MessageDecrypter>,
    /// Sequence number of the next record under the current keys.
    seq: u64,
    /// Number of consecutive records without data.
    idle: u8,
    /// Whether the client has requested a key update from the broker.
    wants_new: bool,
}

impl Opener {
    fn take_keys(&mut self, (seq, secrets): (u64, ConnectionTrafficSecrets)) -> io::Result<()> {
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

fn broken(what: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

impl Opens for Opener {
    fn open(&mut self, records: &mut [u8], mut take: impl FnMut(&[u8])) -> io::Result<Step> {
        let mut step = Step::default();
        while !step.came && !step.ended {
            let Some((&mut [kind, _, _, high, low], rest)) = records[step.used..].split_first_chunk_mut() else {
                break;
            };
            let len = usize::from(u16::from_be_bytes([high, low]));
            if kind != u8::from(ContentType::ApplicationData) || len > super::RECORD {
                return Err(broken("received data that is not a TLS 1.3 record"));
            }
            let Some(payload) = rest.get_mut(..len) else { break };
            let record = InboundOpaqueMessage::new(ContentType::ApplicationData, ProtocolVersion::TLSv1_2, payload);
            let record = self.decrypter.decrypt(record, self.seq).map_err(broken)?;
            (self.seq, self.idle, step.used) = (self.seq + 1, self.idle + 1, step.used + 5 + len);
            match (record.typ, record.payload) {
                (ContentType::ApplicationData, []) => {}
                (ContentType::ApplicationData, data) => {
                    take(data);
                    (self.idle, step.came) = (0, true);
                }
                (ContentType::Alert, [_, 0]) => step.ended = true,
                (ContentType::Alert, _) => return Err(io::ErrorKind::ConnectionAborted.into()),
                (ContentType::Handshake, [24, 0, 0, 1, asks @ (0 | 1)]) => {
                    self.wants_new |= *asks == 1;
                    let new = self.keys.update_rx_secret().map_err(broken)?;
                    self.take_keys(new)?;
                }
                _ => return Err(broken("unexpected TLS message after the handshake")),
            }
            if self.idle > MOST_IDLE {
                return Err(broken("too many consecutive TLS records without data"));
            }
        }
        Ok(step)
    }
}

/// A TLS stream whose output is encrypted by the kernel.
pub(in super::super) struct KernelStream {
    socket: TcpStream,
    incoming: Incoming,
    opener: Opener,
    /// Number of bytes sent with the current key.
    sealed: u64,
    may_rekey: bool,
    has_failed: bool,
}

impl KernelStream {
    /// Hands the keys of a new connection to the kernel. Returns the connection unchanged if kTLS cannot be used for
    /// it.
    ///
    /// # Errors
    /// Fails if the kernel rejects the keys after they were extracted from the TLS session.
    pub(in super::super) fn take(connection: Secured, kernel: KernelTls) -> io::Result<Result<KernelStream, Secured>> {
        let suite = connection.keys.session.negotiated_cipher_suite().and_then(|suite| suite.tls13());
        let Some(suite) = suite.filter(|suite| kernel.has(suite.common.suite)) else { return Ok(Err(connection)) };
        let has_rest = connection.incoming.has_some() || !connection.keys.outgoing.is_empty();
        if has_rest || setsockopt(&connection.socket, sockopt::TcpUlp::default(), b"tls").is_err() {
            return Ok(Err(connection));
        }
        let Secured { socket, keys, incoming } = connection;
        let (secrets, keys) = keys.session.dangerous_into_kernel_connection().map_err(io::Error::other)?;
        let ((tx_seq, tx), (seq, rx)) = (secrets.tx, secrets.rx);
        seal_with(&socket, tx_seq, &tx)?;
        let decrypter = decrypter(suite, rx)?;
        let opener = Opener { keys: Box::new(keys), suite, decrypter, seq, idle: 0, wants_new: false };
        Ok(Ok(KernelStream { socket, incoming, opener, sealed: 0, may_rekey: kernel.may_rekey, has_failed: false }))
    }

    /// Sends a control record.
    fn tell(&self, (kind, message): (u8, &[u8])) -> io::Result<()> {
        // A `cmsghdr` with one byte: its length, SOL_TLS, TLS_SET_RECORD_TYPE, the type.
        let mut control = [0; 24];
        control[..8].copy_from_slice(&17_u64.to_ne_bytes());
        control[8..12].copy_from_slice(&libc::SOL_TLS.to_ne_bytes());
        control[12..16].copy_from_slice(&libc::TLS_SET_RECORD_TYPE.to_ne_bytes());
        control[16] = kind;
        let message = [IoSlice::new(message)];
        let message = MsgHdr::new().with_buffers(&message).with_control(&control);
        let send = || SockRef::from(&self.socket).sendmsg(&message, libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT);
        self.socket.try_io(Interest::WRITABLE, send).map(drop)
    }

    /// Returns whether a key update is due. The client's request for one is ignored if the kernel does not support key
    /// updates, because the only alternative is to close the connection.
    const fn is_due(&self) -> bool {
        self.sealed >= MOST_OF_A_KEY || (self.opener.wants_new && self.may_rekey)
    }

    /// Updates the transmit keys.
    fn rekey(&mut self) -> io::Result<()> {
        if !self.may_rekey {
            return Err(io::Error::other(
                "the TLS key usage limit was reached, and kernels before 6.14 do not support key updates",
            ));
        }
        self.tell(KEY_UPDATE)?;
        let (seq, secrets) = self.opener.keys.update_tx_secret().map_err(io::Error::other)?;
        seal_with(&self.socket, seq, &secrets)?;
        (self.sealed, self.opener.wants_new) = (0, false);
        Ok(())
    }
}

impl Transport for KernelStream {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        let has_some = self.incoming.has_some();
        async move { if has_some { Ok(()) } else { self.socket.readable().await } }
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.socket.writable()
    }

    fn receive(&mut self, room: impl BufMut) -> io::Result<usize> {
        let received = self.incoming.receive(&self.socket, &mut self.opener, room);
        if received.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::InvalidData) {
            self.has_failed = true;
            let _ = self.tell(DAMAGED);
        }
        received
    }

    fn send(&mut self, outbox: &mut Outbox) -> io::Result<Progress> {
        if self.is_due() && !outbox.is_empty() {
            match self.rekey() {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(Progress::Blocked),
                outcome => outcome?,
            }
        }
        outbox.write_counted(&self.socket, &mut self.sealed)
    }

    fn holds_back(&self) -> bool {
        false
    }
}

impl Drop for KernelStream {
    /// Sends `close_notify` if the socket accepts it without blocking.
    fn drop(&mut self) {
        if !self.has_failed {
            let _ = self.tell(CLOSE_NOTIFY);
        }
    }
}
