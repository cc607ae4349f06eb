//! Buffers each file's output in chunks, so that files can be dumped in parallel and printed in order.

use std::cell::RefCell;
use std::io::{self, Write};

use super::ShowError;
use logbus_offline::dump::Put;

/// Buffer size at which a chunk is sent.
const CHUNK_BYTES: usize = 64 << 10;

/// A chunk of one file's output.
pub(super) enum Chunk {
    /// Bytes for stdout.
    Stdout(Vec<u8>),
    /// Bytes for stderr.
    Stderr(Vec<u8>),
    /// The error that ended the dump.
    ShowError(ShowError),
}

/// Buffered stdout and stderr of one file.
pub(super) struct ChunkedOutput<'p> {
    put: RefCell<Put<'p, Chunk>>,
    stdout: RefCell<Vec<u8>>,
    stderr: RefCell<Vec<u8>>,
}

/// A writer for either of the two streams.
pub(super) struct Stream<'a, 'p> {
    output: &'a ChunkedOutput<'p>,
    is_stderr: bool,
}

impl<'p> ChunkedOutput<'p> {
    pub(super) fn new(put: Put<'p, Chunk>) -> ChunkedOutput<'p> {
        ChunkedOutput { put: RefCell::new(put), stdout: RefCell::default(), stderr: RefCell::default() }
    }

    pub(super) const fn stdout(&self) -> Stream<'_, 'p> {
        Stream { output: self, is_stderr: false }
    }

    pub(super) const fn stderr(&self) -> Stream<'_, 'p> {
        Stream { output: self, is_stderr: true }
    }

    /// Sends the remaining output, followed by the error, if any. The error is dropped if the receiver has stopped
    /// reading.
    pub(super) fn finish(self, result: Result<(), ShowError>) {
        if self.send_buffered().is_ok()
            && let Err(error) = result
        {
            (self.put.into_inner())(Chunk::ShowError(error));
        }
    }

    fn send_buffered(&self) -> io::Result<()> {
        let stdout = std::mem::take(&mut *self.stdout.borrow_mut());
        let stderr = std::mem::take(&mut *self.stderr.borrow_mut());
        let mut put = self.put.borrow_mut();
        let is_open =
            (stdout.is_empty() || put(Chunk::Stdout(stdout))) && (stderr.is_empty() || put(Chunk::Stderr(stderr)));
        if is_open { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }
}

impl Write for Stream<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let ChunkedOutput { stdout: response, stderr: talk, .. } = self.output;
        let is_full = if self.is_stderr {
            talk.borrow_mut().extend_from_slice(bytes);
            bytes.ends_with(b"\n")
        } else {
            response.borrow_mut().extend_from_slice(bytes);
            response.borrow().len() >= CHUNK_BYTES
        };
        if is_full {
            self.output.send_buffered()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.send_buffered()
    }
}
