//! The machine: its memory and the CAs that it trusts.

use std::io;
use std::path::Path;

use sysinfo::{MemoryRefreshKind, System};

use crate::SystemRoots;

/// Returns the machine's total memory in bytes.
pub fn total_memory() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    Some(system.total_memory()).filter(|bytes| *bytes > 0)
}

/// Returns `None`, because only Linux reports it.
pub fn dirty_memory() -> Option<u64> {
    None
}

/// Returns `None`, because only Linux has cgroups.
pub fn memory_limit() -> Option<u64> {
    None
}

/// Returns `None`, because only Linux lists them.
pub fn virtio_devices() -> Option<&'static Path> {
    None
}

/// Returns the CAs of the system's trust store. On macOS, they are those that the user's, the administrator's and the
/// system's keychain settings trust for TLS.
pub fn trusted_roots() -> io::Result<SystemRoots> {
    let found = rustls_native_certs::load_native_certs();
    // One unreadable certificate must not disable the others. Leaving it out can only make a handshake fail.
    if found.certs.is_empty() {
        let cause = found.errors.first().map_or_else(|| "it is empty".to_owned(), ToString::to_string);
        return Err(io::Error::other(format!("the system's trust store cannot be used: {cause}")));
    }
    Ok(SystemRoots::Certificates(found.certs.iter().map(|certificate| certificate.to_vec()).collect()))
}
