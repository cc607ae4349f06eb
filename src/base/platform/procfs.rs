//! Finds programs in a procfs tree. Every system compiles this, because `machine::local_brokers` lets its caller name
//! the tree. Use [`crate::process::programs`] for those of this machine.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::Program;

/// The mount point of procfs on Linux.
pub const ROOT: &str = "/proc";

/// Returns the current user's processes whose executable has the file name `name`.
///
/// # Errors
/// If `root` cannot be read.
pub fn programs(root: &Path, name: &str) -> io::Result<Vec<Program>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root)? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        // A process that exits in the meantime is skipped.
        found.extend(program(root, name, pid));
    }
    Ok(found)
}

/// Returns a process if it is one of [`programs`].
pub fn program(root: &Path, name: &str, pid: i32) -> Option<Program> {
    let process = root.join(pid.to_string());
    let executable = fs::read_link(process.join("exe")).ok()?;
    let found = executable.file_name()?.to_str()?;
    // The kernel adds a suffix if the executable has been replaced.
    if found.strip_suffix(" (deleted)").unwrap_or(found) != name
        || fs::metadata(&process).ok()?.uid() != rustix::process::geteuid().as_raw()
    {
        return None;
    }
    let line = fs::read(process.join("cmdline")).ok()?;
    let args = String::from_utf8_lossy(&line).split_terminator('\0').map(str::to_owned).collect();
    Some(Program { pid, args, directory: Some(process.join("cwd")) })
}
