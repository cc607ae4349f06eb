//! The machine: its memory, its boot and the CAs that it trusts.

use std::io;
use std::path::{Path, PathBuf};

use crate::SystemRoots;

/// Common locations of the system's CA bundle.
const CA_BUNDLES: &[&str] = &[
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Returns the machine's total memory in bytes.
pub fn total_memory() -> Option<u64> {
    let info = rustix::system::sysinfo();
    Some(info.totalram.saturating_mul(u64::from(info.mem_unit)))
}

/// Returns the number of bytes in the machine's page cache that are not on a disk yet.
pub fn dirty_memory() -> Option<u64> {
    let info = read("/proc/meminfo").ok()?;
    let kibibytes = |name: &str| {
        let value = info.lines().find_map(|line| line.strip_prefix(name))?;
        value.trim().strip_suffix(" kB")?.parse::<u64>().ok()
    };
    Some((kibibytes("Dirty:")? + kibibytes("Writeback:")?) << 10)
}

/// Returns the memory limit of this process's cgroup in bytes, if it has one.
pub fn memory_limit() -> Option<u64> {
    super::cgroup::memory_limit(&read("/proc/self/cgroup").ok()?, &|path| std::fs::read_to_string(path).ok())
}

/// Returns the directory that lists the devices of a virtual machine.
pub fn virtio_devices() -> Option<&'static Path> {
    Some(Path::new("/sys/bus/virtio/devices"))
}

/// Returns the CAs that the system trusts.
///
/// # Errors
/// If it has none.
pub fn trusted_roots() -> io::Result<SystemRoots> {
    let bundle = CA_BUNDLES.iter().map(PathBuf::from).find(|path| path.exists());
    bundle.map(SystemRoots::Bundle).ok_or_else(|| io::Error::other("no system CA bundle was found"))
}

pub(super) fn boot_id() -> io::Result<String> {
    Ok(read("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// Reads a file of the kernel. An error names the file.
pub(super) fn read(path: &str) -> io::Result<String> {
    std::fs::read_to_string(path).map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))
}
