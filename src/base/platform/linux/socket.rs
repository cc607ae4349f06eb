//! Sends and options of TCP sockets.

use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use rustix::net::{SendFlags, sockopt};

/// Sends up to `len` bytes of a file, and advances `position` by the number sent. Returns 0 at the end of the file.
#[inline]
pub fn send_file(socket: BorrowedFd<'_>, file: &File, position: &mut u64, len: usize) -> io::Result<usize> {
    Ok(rustix::fs::sendfile(socket, file, Some(position), len)?)
}

/// Sends bytes that should share a packet with those of the next call.
#[inline]
pub fn send_more(socket: BorrowedFd<'_>, bytes: &[u8]) -> io::Result<usize> {
    Ok(rustix::net::send(socket, bytes, SendFlags::MORE | SendFlags::NOSIGNAL)?)
}

/// Sends a delayed ACK at once. This is best effort.
#[inline]
pub fn acknowledge_now(socket: BorrowedFd<'_>) {
    let _ = sockopt::set_tcp_quickack(socket, true);
}

/// Makes the kernel close the connection if the peer accepts no data for this long (`TCP_USER_TIMEOUT`).
pub fn set_send_timeout(socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<()> {
    Ok(sockopt::set_tcp_user_timeout(socket, timeout.as_millis().try_into().map_err(io::Error::other)?)?)
}
