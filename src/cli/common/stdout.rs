//! The stdout of a consumer, which a signal can stop even if nothing reads its pipe.
//!
//! The system restarts a blocked write after a signal, and a non-blocking mode would also apply to the other programs
//! that write to the pipe. So a thread does the writes, and is left behind if it blocks.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd as _;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use crate::commits::SHORT_WAIT;
use crate::interrupt::Interrupt;
use crate::pipe;

/// The size of the buffer, and the maximum size of a write to a pipe.
pub const BUFFER_BYTES: usize = 64 << 10;
/// The time between two checks for a signal during a write.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(100);

/// The cause of a write that has failed, because the reader has not taken it within [`SHORT_WAIT`] of a signal.
#[derive(Debug, thiserror::Error)]
#[error("the reader of the output has not taken it")]
pub struct Abandoned;

impl Abandoned {
    /// Returns whether a write has failed for this reason.
    pub fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<Abandoned>())
    }
}

/// Writes to stdout. The default waits for its reader without a limit.
#[derive(Debug, Default)]
pub struct Stdout(Option<Relay>);

impl Stdout {
    /// Returns a writer that fails with [`Abandoned`] if a pipe blocks it after a signal.
    pub fn until(interrupt: &Interrupt) -> Stdout {
        // Without a thread, a second signal still ends the process.
        Stdout(pipe::is_stdout().then(|| Relay::start(interrupt.clone()).ok()).flatten())
    }

    /// Adds a buffer.
    pub fn buffered(self) -> BufWriter<Stdout> {
        BufWriter::with_capacity(BUFFER_BYTES, self)
    }
}

impl Write for Stdout {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Some(relay) => relay.write(&data[..data.len().min(BUFFER_BYTES)]),
            None => io::stdout().write(data),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.0.is_some() { Ok(()) } else { io::stdout().flush() }
    }
}

/// Passes a buffer to the thread, and waits for its return.
#[derive(Debug)]
struct Relay {
    interrupt: Interrupt,
    /// `None` after a write was abandoned.
    buffer: Option<Vec<u8>>,
    requests: Sender<Vec<u8>>,
    results: Receiver<(Vec<u8>, io::Result<usize>)>,
}

impl Relay {
    fn start(interrupt: Interrupt) -> io::Result<Relay> {
        let mut pipe = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let (requests, buffers) = channel::<Vec<u8>>();
        let (sender, results) = channel();
        std::thread::Builder::new().name("stdout".to_owned()).spawn(move || {
            for buffer in buffers {
                let written = pipe.write(&buffer);
                let _ = sender.send((buffer, written));
            }
        })?;
        Ok(Relay { interrupt, buffer: Some(Vec::new()), requests, results })
    }

    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let mut buffer = self.buffer.take().ok_or_else(|| io::Error::other(Abandoned))?;
        buffer.clear();
        buffer.extend_from_slice(data);
        self.requests.send(buffer).map_err(io::Error::other)?;

        let mut signalled_at = None;
        loop {
            match self.results.recv_timeout(SIGNAL_INTERVAL) {
                Ok((buffer, written)) => {
                    self.buffer = Some(buffer);
                    return written;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(error) => return Err(io::Error::other(error)),
            }
            if self.interrupt.is_set() && signalled_at.get_or_insert_with(Instant::now).elapsed() >= SHORT_WAIT {
                return Err(io::Error::other(Abandoned));
            }
        }
    }
}
