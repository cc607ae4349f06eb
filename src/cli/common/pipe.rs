//! Finds out how much of the output the reader of stdout has taken.
//!
//! A write to a pipe succeeds before anything reads it, and `head` reads a whole buffer before it exits. So bytes count
//! as taken only when the reader has read them, and has then read more or stayed for a moment.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use logbus_platform::process::COUNTS_BYTES_OF_CLOSED_PIPE;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};

/// The time within which a reader such as `head` exits after its last read.
const LINGER: Duration = Duration::from_millis(250);
/// The time between two checks of a command that waits for its reader.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// A writer that counts its bytes.
#[derive(Debug)]
pub struct Counted<W> {
    inner: W,
    bytes: u64,
}

impl<W: Write> Counted<W> {
    pub const fn new(inner: W) -> Counted<W> {
        Counted { inner, bytes: 0 }
    }

    /// Returns the number of bytes that were written.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl<W: Write> Write for Counted<W> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.inner.write(data).inspect(|written| self.bytes += *written as u64)
    }

    fn write_all(&mut self, data: &[u8]) -> io::Result<()> {
        self.inner.write_all(data).inspect(|()| self.bytes += data.len() as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// The progress of the reader of stdout, in bytes. A file or a terminal takes everything that is written.
#[derive(Debug)]
pub struct Reader {
    is_pipe: bool,
    is_gone: bool,
    read: u64,
    /// The time at which `read` was seen to grow.
    read_at: Instant,
    taken: u64,
}

impl Reader {
    /// Starts to follow the reader, before anything is written.
    pub fn of_stdout() -> Reader {
        Reader::new(is_stdout())
    }

    fn new(is_pipe: bool) -> Reader {
        Reader { is_pipe, is_gone: false, read: 0, read_at: Instant::now(), taken: 0 }
    }

    /// Checks the pipe after `written` bytes were flushed. A count that is too low only delays [`Reader::taken`].
    pub fn check(&mut self, written: u64) {
        if !self.is_pipe {
            self.taken = written;
            return;
        }

        // The reader has to be there after the pipe was measured.
        let read = written.saturating_sub(unread_bytes());
        self.is_gone |= has_no_reader();
        if !self.is_gone {
            self.advance(read, Instant::now());
        }
    }

    /// Counts the output as taken if it is a single record, which the reader has read to its end before it exited.
    /// Of several records, it may have used only the first.
    pub fn take_single_record(&mut self, records: u64, written: u64) -> bool {
        let is_taken = records == 1 && self.is_gone && COUNTS_BYTES_OF_CLOSED_PIPE && unread_bytes() == 0;
        if is_taken {
            self.taken = written;
        }
        is_taken
    }

    fn advance(&mut self, read: u64, now: Instant) {
        if read > self.read {
            self.taken = self.read;
            self.read = read;
            self.read_at = now;
        } else if now - self.read_at >= LINGER {
            self.taken = self.read;
        }
    }

    /// Returns the number of bytes that the reader had taken at the last check.
    pub const fn taken(&self) -> u64 {
        self.taken
    }

    /// Returns whether the reader had closed the pipe at the last check.
    pub const fn is_gone(&self) -> bool {
        self.is_gone
    }

    /// Returns the time at which the reader was last seen to read.
    pub(crate) const fn read_at(&self) -> Instant {
        self.read_at
    }

    /// Waits until the reader has taken `written` bytes or is gone, for at most `limit`.
    pub async fn wait(&mut self, written: u64, limit: Duration) {
        self.wait_for(written, written, limit).await;
    }

    /// Like [`Reader::wait`], for the first `wanted` bytes.
    pub async fn wait_for(&mut self, wanted: u64, written: u64, limit: Duration) {
        let started = Instant::now();
        loop {
            self.check(written);
            if self.is_gone || self.taken >= wanted || started.elapsed() >= limit {
                return;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Returns whether stdout is a pipe.
pub fn is_stdout() -> bool {
    fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
}

/// Returns the number of bytes in the pipe. At its writing end, Linux reports them by FIONREAD, and macOS as its size.
fn unread_bytes() -> u64 {
    let size = fstat(io::stdout()).map_or(0, |stat| stat.st_size.unsigned_abs());
    rustix::io::ioctl_fionread(io::stdout()).unwrap_or(0).max(size)
}

fn has_no_reader() -> bool {
    let stdout = io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_taken_when_the_reader_reads_more_or_stays() {
        let mut reader = Reader::new(true);
        let start = Instant::now();
        let mut taken = |read, after| {
            reader.advance(read, start + after);
            reader.taken()
        };

        assert_eq!(taken(100, Duration::ZERO), 0);
        assert_eq!(taken(100, LINGER / 2), 0);
        assert_eq!(taken(300, LINGER), 100);
        assert_eq!(taken(300, LINGER * 2), 300);
    }
}
