//! Keeps two processes from using one `--state` or `--group`, with which both would send the same records.

use std::ffi::OsString;
use std::fs::{File, Permissions, TryLockError};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::{Result, blocked};
use logbus_transfer::copy::{Job, Resume};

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

    /// Keeps this machine's other processes from using the group of a job. Returns `None` without a group, or without a
    /// temporary directory. The checkpoints then still detect a second run.
    ///
    /// # Errors
    /// Fails if another process has the lock.
    pub fn for_group(job: &Job) -> Result<Option<StateLock>> {
        let Resume::Group(group) = &job.resume else { return Ok(None) };
        let mut hasher = DefaultHasher::new();
        (&job.source.config().bootstrap, group, &job.from).hash(&mut hasher);
        let path = std::env::temp_dir().join(format!("logbus-group-{:016x}.lock", hasher.finish()));

        // The file is empty, and other users must be able to open it for their lock.
        let created = File::create_new(&path).inspect(|file| _ = file.set_permissions(Permissions::from_mode(0o644)));
        let Ok(file) = created.or_else(|_| File::open(&path)) else { return Ok(None) };
        match file.try_lock() {
            Ok(()) => Ok(Some(StateLock { path, _file: file })),
            Err(TryLockError::Error(_)) => Ok(None),
            Err(TryLockError::WouldBlock) => Err(blocked(
                format!("another process is using group {group} for {}", job.from),
                "wait until it has ended, because both would send the same records",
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
