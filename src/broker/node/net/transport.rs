//! The transport under a connection: a plain socket or [`super::tls`].

use std::future::Future;
use std::io;

use bytes::BufMut;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::outbox::{Outbox, Progress};

/// A byte stream to a client. Connections are generic over it, so plaintext connections pay nothing for TLS.
pub(super) trait Transport: Send + Sync + 'static {
    /// Returns the underlying socket, for setting its options.
    fn socket(&self) -> &TcpStream;

    /// Resolves when [`Transport::receive`] may succeed.
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Resolves when the socket is writable.
    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Receives as much data as fits into `buf`. Returns 0 if the client has closed the connection.
    fn receive(&mut self, room: impl BufMut) -> io::Result<usize>;

    /// Sends until the socket is full, the outbox is empty, or the write quantum is used up.
    fn send(&mut self, outbox: &mut Outbox) -> io::Result<Progress>;

    /// Returns whether the transport holds bytes that have left the outbox but have not been written to the socket.
    fn has_unsent(&self) -> bool;
}

impl Transport for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }

    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        TcpStream::readable(self)
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        TcpStream::writable(self)
    }

    #[inline]
    fn receive(&mut self, buf: impl BufMut) -> io::Result<usize> {
        read_some(self, buf)
    }

    #[inline]
    fn send(&mut self, outbox: &mut Outbox) -> io::Result<Progress> {
        outbox.write(self)
    }

    #[inline]
    fn has_unsent(&self) -> bool {
        false
    }
}

/// Reads as much as fits into `buf`. A short read means that the socket is drained, so readiness is cleared
/// immediately, which saves a read that would return `WouldBlock`. Data that arrives in the meantime raises a newer
/// event, which is not lost.
pub(super) fn read_some(stream: &TcpStream, mut buf: impl BufMut) -> io::Result<usize> {
    let mut got = None;
    let outcome = stream.try_io(Interest::READABLE, || {
        let n = stream.try_read_buf(&mut buf)?;
        got = Some(n);
        if n > 0 && buf.has_remaining_mut() { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(n) }
    });
    got.map_or(outcome, Ok)
}
