//! The Linux version. Functions on a request path are `#[inline]`, so that they compile to the bare system call.

mod cgroup;
pub mod file;
pub mod kernel_tls;
pub mod peer;
pub mod process;
pub mod socket;
mod stat;
pub mod system;

/// Whether this is the portable version, on which the broker is for development only.
pub const IS_PORTABLE: bool = false;
