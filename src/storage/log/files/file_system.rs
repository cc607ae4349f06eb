//! The file system of a log directory, which one call can sync for all its logs.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// An open log directory. The kernel reports each failed write on its file system once to every such handle.
#[derive(Debug)]
pub struct FileSystem {
    path: PathBuf,
    directory: File,
    device: u64,
}

impl FileSystem {
    /// Opens a log directory. Call it before the first write that [`FileSystem::sync`] is to cover.
    ///
    /// # Errors
    /// If the directory cannot be opened.
    pub fn open(log_dir: &Path) -> io::Result<FileSystem> {
        let directory = File::open(log_dir)?;
        let device = directory.metadata()?.dev();
        Ok(FileSystem { path: log_dir.to_owned(), directory, device })
    }

    /// Returns the path of the log directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether `path` is known to be on this file system.
    pub fn contains(&self, path: &Path) -> bool {
        path.metadata().is_ok_and(|metadata| metadata.dev() == self.device)
    }

    /// Makes all earlier writes to the file system durable.
    ///
    /// # Errors
    /// If any of them has failed since the last call, or with [`io::ErrorKind::Unsupported`] if the system cannot show that.
    pub fn sync(&self) -> io::Result<()> {
        logbus_platform::file::sync_file_system(&self.directory)
    }
}
