//! Sends and options of TCP sockets.
//!
//! Like the standard library's writes on macOS, these do not pass `MSG_NOSIGNAL`. A Rust program ignores SIGPIPE.

use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

/// Maximum number of bytes per call of [`send_file`]. Those that the socket does not accept are read again.
const COPY_BYTES: usize = 64 << 10;

/// Copies the bytes through a buffer.
pub fn send_file(socket: BorrowedFd<'_>, file: &File, position: &mut u64, len: usize) -> io::Result<usize> {
    let mut buffer = vec![0; len.min(COPY_BYTES)];
    let read = file.read_at(&mut buffer, *position)?;
    let sent = if read == 0 { 0 } else { rustix::io::write(socket, &buffer[..read])? };
    *position += sent as u64;
    Ok(sent)
}

/// Sends the bytes at once.
pub fn send_more(socket: BorrowedFd<'_>, bytes: &[u8]) -> io::Result<usize> {
    Ok(rustix::io::write(socket, bytes)?)
}

/// Leaves the ACK to the kernel's timer.
pub fn acknowledge_now(_socket: BorrowedFd<'_>) {}

/// Fails, so the caller must time its writes itself.
pub fn set_send_timeout(_socket: BorrowedFd<'_>, _timeout: Duration) -> io::Result<()> {
    Err(super::unsupported())
}
