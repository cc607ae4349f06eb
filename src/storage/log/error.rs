//! Errors of the log crate. Each names its file, so that the broker can identify the failed disk.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::open_files::is_out_of_files;
use crate::producers::ProducerRefusal;
use logbus_model::Offset;
use logbus_wire::batch::BatchError;

/// An I/O error or corrupt data.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A system call failed.
    #[error("cannot {action} {}: {source}", .path.display())]
    Io {
        /// The attempted action, such as "write to".
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// A file is corrupt and cannot be rebuilt from other files.
    #[error("{} is corrupt: {reason}", .path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// A description of the corruption.
        reason: String,
    },
    /// A non-blocking lookup would have had to wait for the disk. This is not a failure.
    #[error("position {position} of {} is not in the page cache", .path.display())]
    NotCached {
        /// The file.
        path: PathBuf,
        /// The position of the read.
        position: u64,
    },
    /// The log rejects writes after an earlier error, because its state on disk is unknown until it is reopened
    /// (KAFKA-10778).
    #[error("the log in {} rejects writes after an earlier error ({cause}); fix the disk and restart the broker", .path.display())]
    Fenced {
        /// The log's directory.
        path: PathBuf,
        /// The original error.
        cause: Arc<str>,
    },
}

impl LogError {
    pub(crate) fn corrupt(path: &Path, reason: impl Into<String>) -> LogError {
        LogError::Corrupt { path: path.to_owned(), reason: reason.into() }
    }

    /// Returns whether the disk is full or the user's quota is exceeded. Existing data is intact, and a retry may
    /// succeed.
    ///
    /// That is not so if the sync of a segment ran out of space, as it can on a thin volume. The kernel may have dropped
    /// the records, and a retry would report success.
    pub fn is_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        let LogError::Io { action, path, source } = self else { return false };

        let is_segment_sync = *action == "sync" && path.extension().is_some_and(|extension| extension == "log");
        matches!(source.kind(), StorageFull | QuotaExceeded) && !is_segment_sync
    }

    /// Returns whether the process or the system has run out of file descriptors. That says nothing about the disk.
    pub fn is_out_of_files(&self) -> bool {
        matches!(self, LogError::Io { source, .. } if is_out_of_files(source))
    }

    /// Returns the operating system's error, for a caller that names the file itself.
    pub fn into_io(self) -> io::Error {
        match self {
            LogError::Io { source, .. } => source,
            other => io::Error::other(other),
        }
    }

    /// Returns whether the file does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, LogError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

impl From<logbus_removal::FileError> for LogError {
    fn from(logbus_removal::FileError { action, path, source }: logbus_removal::FileError) -> LogError {
        LogError::Io { action, path, source }
    }
}

/// Ignores a disk-full error. Use it for data that can be written later or rebuilt.
pub(crate) fn ignore_disk_full(result: Result<(), LogError>) -> Result<(), LogError> {
    result.or_else(|error| if error.is_full() { Ok(()) } else { Err(error) })
}

/// Adds the action and the file to an I/O error.
pub(crate) trait IoContext<T> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, LogError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, LogError> {
        self.map_err(|source| LogError::Io { action, path: path.to_owned(), source })
    }
}

impl<T> IoContext<T> for Result<T, rustix::io::Errno> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, LogError> {
        self.map_err(|errno| LogError::Io { action, path: path.to_owned(), source: errno.into() })
    }
}

/// An error from an append.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The producer's epoch, sequence or transaction state is invalid.
    #[error(transparent)]
    Producer(#[from] ProducerRefusal),
    /// The batches do not fit into one segment (RECORD_LIST_TOO_LARGE).
    #[error("{bytes} bytes of batches do not fit into a segment of {segment_bytes} bytes (segment.bytes)")]
    TooLarge {
        /// Total size of the batches.
        bytes: u64,
        /// `segment.bytes`.
        segment_bytes: u64,
    },
    /// The batches are invalid (INVALID_RECORD).
    #[error("{0}")]
    Invalid(&'static str),
    /// A follower received batches below its log end offset, or out of order.
    #[error("out-of-order batch: base offset {got} is below the next expected offset {expected}")]
    OutOfOrderOffset {
        /// The lowest acceptable offset.
        expected: Offset,
        /// The batch's base offset.
        got: Offset,
    },
    /// A batch is malformed.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A storage error.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// An error from a read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is not in the log (OFFSET_OUT_OF_RANGE).
    #[error("offset {offset} is out of range (log start offset {start}, log end offset {end})")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// Log start offset.
        start: Offset,
        /// Log end offset.
        end: Offset,
    },
    /// A storage error.
    #[error(transparent)]
    Log(#[from] LogError),
}
