//! The receiving side of TLS. Records are read in bulk and decrypted in place in the read buffer.

use std::cell::RefCell;
use std::io;

use bytes::{BufMut, BytesMut};
use tokio::net::TcpStream;

use super::super::transport::read_some;

/// Maximum size of a record, including its header (RFC 5246, 6.2.3).
pub(super) const MAX_RECORD: usize = 5 + 16 * 1024 + 2048;
/// Maximum number of encrypted bytes per read.
const READ_SIZE: usize = 256 * 1024;

thread_local! {
    /// Per-worker read buffer. No connection keeps data in it across an await.
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The result of processing some records.
#[derive(Default)]
pub(super) struct Step {
    /// Number of bytes consumed.
    pub(super) consumed: usize,
    /// Whether application data was found.
    pub(super) has_data: bool,
    /// Whether the client sent `close_notify`.
    pub(super) is_closed: bool,
}

/// Decrypts TLS records.
pub(super) trait Decrypt {
    /// Processes records until they end or application data is found, which is passed to `take`.
    fn decrypt(&mut self, records: &mut [u8], take: impl FnMut(&[u8])) -> io::Result<Step>;
}

/// Buffered input. It holds no memory while it is empty.
#[derive(Default)]
pub(super) struct Incoming {
    /// Records that have not been decrypted yet.
    pub(super) ciphertext: BytesMut,
    /// Whether `ciphertext` may contain a complete record.
    pub(super) has_more: bool,
    /// Decrypted data that did not fit into the caller's buffer.
    pub(super) plaintext: BytesMut,
    /// Whether the client has closed its side of the connection.
    pub(super) is_closed: bool,
}

impl Incoming {
    /// Returns whether input is available that no socket event will announce.
    pub(super) fn has_buffered(&self) -> bool {
        self.has_more || self.is_closed || !self.plaintext.is_empty()
    }

    /// Receives as much data as fits into `buf`. Returns 0 if the client has closed the connection.
    pub(super) fn receive(
        &mut self,
        socket: &TcpStream,
        keys: &mut impl Decrypt,
        mut buf: impl BufMut,
    ) -> io::Result<usize> {
        let before = buf.remaining_mut();
        let fits = self.plaintext.len().min(before);
        buf.put(self.plaintext.split_to(fits));
        if self.plaintext.is_empty() {
            self.plaintext = BytesMut::new();
            if buf.has_remaining_mut() && (!self.is_closed || self.has_more) {
                BUFFER.with_borrow_mut(|buffer| self.read(socket, keys, buffer, &mut buf))?;
            }
        }
        match before - buf.remaining_mut() {
            0 if self.is_closed && !self.has_more => Ok(0),
            0 => Err(io::ErrorKind::WouldBlock.into()),
            n => Ok(n),
        }
    }

    /// Reads records and decrypts them into `buf`.
    fn read(
        &mut self,
        socket: &TcpStream,
        keys: &mut impl Decrypt,
        buffer: &mut Vec<u8>,
        buf: &mut impl BufMut,
    ) -> io::Result<()> {
        // Plaintext is shorter than its records, so everything read fits unless the caller's buffer is nearly full.
        let max_read = buf.remaining_mut().clamp(MAX_RECORD, READ_SIZE);
        buffer.resize(READ_SIZE, 0);
        let mut end = self.ciphertext.len();
        buffer[..end].copy_from_slice(&self.ciphertext);
        self.ciphertext = BytesMut::new();
        if end < max_read {
            match read_some(socket, &mut buffer[end..max_read]) {
                Ok(0) => self.is_closed = true,
                Ok(n) => end += n,
                Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                Err(e) => return Err(e),
            }
        }
        let mut position = 0;
        loop {
            let step = keys.decrypt(&mut buffer[position..end], |data| {
                let fits = data.len().min(buf.remaining_mut());
                buf.put_slice(&data[..fits]);
                self.plaintext.put_slice(&data[fits..]);
            })?;
            position += step.consumed;
            self.is_closed |= step.is_closed;
            let is_full = !self.plaintext.is_empty() || !buf.has_remaining_mut();
            if !step.has_data || is_full {
                self.has_more = step.has_data && position < end;
                break;
            }
        }
        self.ciphertext.extend_from_slice(&buffer[position..end]);
        Ok(())
    }
}
