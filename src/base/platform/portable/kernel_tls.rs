//! Kernel TLS, which this version lacks. The broker encrypts in user space instead.

use std::io;
use std::os::fd::BorrowedFd;

use super::unsupported;
use crate::TlsCipher;

/// Fails like a Linux kernel without kTLS.
pub fn enable(_socket: BorrowedFd<'_>) -> io::Result<()> {
    Err(unsupported())
}

/// Fails, as on any socket that was not enabled.
pub fn set_tx_keys(_socket: BorrowedFd<'_>, _cipher: TlsCipher, _key: &[u8], _iv: &[u8], _seq: u64) -> io::Result<()> {
    Err(unsupported())
}

/// Fails, because no socket has keys.
pub fn send_record(_socket: BorrowedFd<'_>, _kind: u8, _message: &[u8]) -> io::Result<()> {
    Err(unsupported())
}
