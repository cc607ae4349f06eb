//! Keeps two processes from using one `--state`, with which both would send the same records.

use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use crate::{Result, blocked};

/// Returns the path of a hidden file in a state directory, or beside a state file.
pub(crate) fn hidden_file(state: &Path, is_directory: bool, suffix: &str) -> PathBuf {
    let name = [".".as_ref(), state.file_name().unwrap_or_default(), suffix.as_ref()];
    if is_directory { state.join(suffix) } else { state.with_file_name(name.into_iter().collect::<OsString>()) }
}

/// Holds the lock until it is dropped or the process ends.
pub struct StateLock {
    path: PathBuf,
    _file: File,
}

impl StateLock {
    /// Locks a state file, or a directory of them, which it creates. The lock is a hidden file of its own, because each
    /// checkpoint replaces a state file.
    ///
    /// # Errors
    /// Fails if another process has the lock, or if the place is not writable.
    pub fn take(state: &Path, is_directory: bool) -> Result<StateLock> {
        let failed = |error: std::io::Error| {
            blocked(format!("cannot write {}: {error}", state.display()), "check the path and its permissions")
        };
        if is_directory {
            std::fs::create_dir_all(state).map_err(failed)?;
        }
        let path = hidden_file(state, is_directory, ".lock");
        let file = File::options().create(true).truncate(false).write(true).open(&path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(StateLock { path, _file: file }),
            Err(TryLockError::Error(error)) => Err(failed(error)),
            Err(TryLockError::WouldBlock) => Err(blocked(
                format!("another process is using {}", state.display()),
                "stop the other copy first, because both would send the same records",
            )),
        }
    }
}

impl Drop for StateLock {
    fn drop(&mut self) {
        // A file that stays behind locks nothing.
        let _ = std::fs::remove_file(&self.path);
    }
}
