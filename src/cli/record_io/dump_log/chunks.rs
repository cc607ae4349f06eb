//! Buffers each file's output in chunks, so that files can be dumped in parallel and printed in order.

use std::cell::RefCell;
use std::io::{self, Write};

use logbus_offline::dump::Put;

/// Buffer size at which a chunk is sent.
const CHUNK_BYTES: usize = 64 << 10;

/// A chunk of one file's output.
pub enum Chunk {
    /// Bytes for stdout.
    Stdout(Vec<u8>),
    /// Bytes for stderr.
    Stderr(Vec<u8>),
}

/// Calls `dump` with a stdout and a stderr whose bytes are passed to `put`. Returns whether the receiver is still reading.
pub fn in_chunks(put: Put<'_, Chunk>, dump: &mut dyn FnMut(&mut dyn Write, &mut dyn Write)) -> bool {
    let output = &ChunkedOutput { put: RefCell::new(put), stdout: RefCell::default(), stderr: RefCell::default() };
    dump(&mut Stream { output, is_stderr: false }, &mut Stream { output, is_stderr: true });
    output.send_buffered().is_ok()
}

/// Buffered stdout and stderr of one file.
struct ChunkedOutput<'p> {
    put: RefCell<Put<'p, Chunk>>,
    stdout: RefCell<Vec<u8>>,
    stderr: RefCell<Vec<u8>>,
}

/// A writer for either of the two streams.
struct Stream<'a, 'p> {
    output: &'a ChunkedOutput<'p>,
    is_stderr: bool,
}

impl ChunkedOutput<'_> {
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
        let ChunkedOutput { stdout, stderr, .. } = self.output;
        let is_full = if self.is_stderr {
            stderr.borrow_mut().extend_from_slice(bytes);
            bytes.ends_with(b"\n")
        } else {
            stdout.borrow_mut().extend_from_slice(bytes);
            stdout.borrow().len() >= CHUNK_BYTES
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
