//! The errors of this crate.

use std::io;
use std::path::Path;

use logbus_log::LogError;
use logbus_removal::FileError;

/// A failure to read or change what was set aside.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A system call failed.
    #[error(transparent)]
    File(#[from] FileError),
    /// A file of the log directory cannot be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// Nothing was changed, because the change is not safe.
    #[error("{problem}")]
    Refused {
        /// What is in the way.
        problem: String,
        /// What to do next.
        hint: String,
    },
}

/// Adds the action and the file to an I/O error.
pub(crate) trait IoContext<T> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, FileError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, FileError> {
        self.map_err(|source| FileError { action, path: path.to_owned(), source })
    }
}
