//! The lock that stops two brokers (logbus or Kafka) from using the same log directory.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::{FlockOperation, fcntl_lock};

use crate::error::{IoContext, LogError};

/// Directories locked by this process. A POSIX lock only excludes other processes.
static HELD: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// A lock on a log directory's `.lock` file, released on drop.
///
/// It is a POSIX record lock (`fcntl`), like Java's `FileChannel.tryLock`, so it also excludes a JVM broker.
#[derive(Debug)]
pub struct DirLock {
    path: PathBuf,
    file: File,
}

impl DirLock {
    /// Takes the lock, or returns `None` if it is already held.
    ///
    /// # Errors
    /// [`LogError::Io`] if the lock file cannot be opened, or locking fails for another reason.
    pub fn try_acquire(log_dir: &Path) -> Result<Option<DirLock>, LogError> {
        let path = log_dir.join(".lock");
        let file =
            OpenOptions::new().create(true).truncate(false).read(true).write(true).open(&path).at("open", &path)?;
        let key = path.canonicalize().at("resolve", &path)?;
        let mut held = HELD.lock();
        if held.contains(&key) {
            return Ok(None);
        }
        match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => return Ok(None),
            Err(e) => return Err(e).at("lock", &path),
        }
        held.insert(key.clone());
        Ok(Some(DirLock { path: key, file }))
    }

    /// Syncs the directory's whole file system, and returns its device number.
    ///
    /// # Errors
    /// [`LogError::Io`] if any write to it has failed since the lock was taken, or if the system cannot show that.
    pub fn sync_file_system(&self) -> Result<u64, LogError> {
        logbus_platform::file::sync_file_system(&self.file).at("sync the file system of", &self.path)?;
        Ok(std::os::unix::fs::MetadataExt::dev(&self.file.metadata().at("stat", &self.path)?))
    }
}

impl Drop for DirLock {
    fn drop(&mut self) {
        HELD.lock().remove(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_locked_once_until_the_lock_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let lock = DirLock::try_acquire(dir.path()).unwrap();
        assert!(lock.is_some());
        drop(lock);
        assert!(DirLock::try_acquire(dir.path()).unwrap().is_some());
    }

    #[test]
    fn a_second_lock_in_the_same_process_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let _lock = DirLock::try_acquire(dir.path()).unwrap().unwrap();
        assert!(DirLock::try_acquire(dir.path()).unwrap().is_none());
    }
}
