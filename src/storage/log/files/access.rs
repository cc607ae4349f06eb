//! The users who can read a log directory.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::{Path, PathBuf};

use super::{CLEAN_SHUTDOWN_FILE, META_PROPERTIES_FILE, parse_dir_name};
use crate::error::{IoContext as _, LogError};
use logbus_platform::permissions::{StillOpen, close_directory};

/// Closes a formatted log directory to users outside its group. Call this before the directory is locked.
///
/// # Errors
/// The first path that stays open, after everything else has been closed.
pub fn close_log_dir(dir: &Path) -> Result<(), StillOpen> {
    // Without this file, the path may be a typo or a mount point without its disk.
    if !dir.join(META_PROPERTIES_FILE).exists() {
        return Ok(());
    }
    close_directory(dir, &is_brokers_entry)
}

fn is_brokers_entry(name: &str, is_dir: bool) -> bool {
    if is_dir {
        return parse_dir_name(name).is_some();
    }

    // A download such as `logbus-1.0.0` may be in the same directory.
    let is_logbus_file = name.trim_start_matches('.').starts_with("logbus-") && !name.contains(char::is_numeric);
    is_logbus_file
        || name.ends_with("checkpoint")
        || [META_PROPERTIES_FILE, CLEAN_SHUTDOWN_FILE, ".lock"].contains(&name)
}

/// Keeps the `entries` that root has just created in `dir` usable for the broker, which runs as the directory's owner or
/// in its group. Call this when `meta.properties` is one of them.
pub(crate) fn hand_over_from_root(dir: &Path, entries: &[PathBuf]) -> Result<(), LogError> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }

    let found = fs::metadata(dir).at("stat", dir)?;
    let is_roots = found.uid() == 0;
    if !is_roots || found.mode() & 0o020 != 0 {
        for entry in entries {
            // On NFS and in a container, root may lack the privilege. The broker names any file that it cannot open.
            let _ = lchown(entry, Some(found.uid()), Some(found.gid()));
        }
    }

    // The broker may be any user. This file has only IDs.
    if is_roots && found.mode() & 0o002 != 0 {
        let _ = fs::set_permissions(dir.join(META_PROPERTIES_FILE), Permissions::from_mode(0o644));
    }
    Ok(())
}
