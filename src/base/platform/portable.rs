//! The portable version: POSIX calls, and libraries that support both macOS and Linux.

pub mod file;
pub mod kernel_tls;
pub mod peer;
pub mod process;
pub mod socket;
pub mod system;

use std::io;

/// Whether this is the portable version, on which the broker is for development only.
pub const IS_PORTABLE: bool = true;

fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "not supported on this operating system")
}
