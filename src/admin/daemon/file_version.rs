//! Detects that a file was changed or replaced.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The inode, size and change time of a file, or `None` if it cannot be accessed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileVersion(Option<(u64, u64, i64, i64)>);

impl FileVersion {
    /// Reads the current version. It follows symbolic links, which Kubernetes swaps to update a secret.
    pub(crate) fn of(path: &Path) -> FileVersion {
        FileVersion(path.metadata().ok().map(|file| (file.ino(), file.len(), file.ctime(), file.ctime_nsec())))
    }
}
