//! The receiving side of TLS. Records are read in bulk and decrypted in place in the read buffer.

use std::cell::RefCell;
use std::io;

use bytes::{BufMut, BytesMut};
use tokio::net::TcpStream;

use super::super::transport::read_some;

/// Maximum size of a record, including its header (RFC 5246, 6.2.3).
pub(super) const RECORD: usize = 5 + 16 * 1024 + 2048;
/// Maximum number of encrypted bytes per read.
const READ: usize = 256 * 1024;

thread_local! {
    /// Per-worker read buffer. No connection keeps data in it across an await.
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The result of processing some records.
#[derive(Default)]
pub(super) struct Step {
    /// Number of bytes consumed.
    pub(super) used: usize,
    /// Whether application data was found.
    pub(super) came: bool,
    /// Whether the client sent `close_notify`.
    pub(super) ended: bool,
}

/// Decrypts TLS records.
pub(super) trait Opens {
    /// Processes records until they end or application data is found, which is passed to `take`.
    fn open(&mut self, records: &mut [u8], take: impl FnMut(&[u8])) -> io::Result<Step>;
}

/// Buffered input. It holds no memory while it is empty.
#[derive(Default)]
pub(super) struct Incoming {
    /// Records that have not been decrypted yet.
    pub(super) sealed: BytesMut,
    /// Whether `ciphertext` may contain a complete record.
    pub(super) has_more: bool,
    /// Decrypted data that did not fit into the caller's buffer.
    pub(super) opened: BytesMut,
    /// Whether the client has closed its side of the connection.
    pub(super) ended: bool,
}

impl Incoming {
    /// Returns whether input is available that no socket event will announce.
    pub(super) fn has_some(&self) -> bool {
        self.has_more || self.ended || !self.opened.is_empty()
    }

    /// Receives as much data as fits into `buf`. Returns 0 if the client has closed the connection.
    pub(super) fn receive(
        &mut self,
        socket: &TcpStream,
        keys: &mut impl Opens,
        mut room: impl BufMut,
    ) -> io::Result<usize> {
        let before = room.remaining_mut();
        let fits = self.opened.len().min(before);
        room.put(self.opened.split_to(fits));
        if self.opened.is_empty() {
            self.opened = BytesMut::new();
            if room.has_remaining_mut() && (!self.ended || self.has_more) {
                BUFFER.with_borrow_mut(|buffer| self.read(socket, keys, buffer, &mut room))?;
            }
        }
        match before - room.remaining_mut() {
            0 if self.ended && !self.has_more => Ok(0),
            0 => Err(io::ErrorKind::WouldBlock.into()),
            n => Ok(n),
        }
    }

    /// Reads records and decrypts them into `buf`.
    fn read(
        &mut self,
        socket: &TcpStream,
        keys: &mut impl Opens,
        buffer: &mut Vec<u8>,
        room: &mut impl BufMut,
    ) -> io::Result<()> {
        // Plaintext is shorter than its records, so everything read fits unless the caller's buffer is nearly full.
        let most = room.remaining_mut().clamp(RECORD, READ);
        buffer.resize(READ, 0);
        let mut end = self.sealed.len();
        buffer[..end].copy_from_slice(&self.sealed);
        self.sealed = BytesMut::new();
        if end < most {
            match read_some(socket, &mut buffer[end..most]) {
                Ok(0) => self.ended = true,
                Ok(n) => end += n,
                Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                Err(e) => return Err(e),
            }
        }
        let mut at = 0;
        loop {
            let step = keys.open(&mut buffer[at..end], |data| {
                let fits = data.len().min(room.remaining_mut());
                room.put_slice(&data[..fits]);
                self.opened.put_slice(&data[fits..]);
            })?;
            at += step.used;
            self.ended |= step.ended;
            let is_full = !self.opened.is_empty() || !room.has_remaining_mut();
            if !step.came || is_full {
                self.has_more = step.came && at < end;
                break;
            }
        }
        self.sealed.extend_from_slice(&buffer[at..end]);
        Ok(())
    }
}
