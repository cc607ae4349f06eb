//! Errors of local cluster operations.

use std::io;
use std::path::{Path, PathBuf};

use logbus_log::storage::FormatError;
use logbus_model::plural;

/// An error from an operation on a local cluster.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// An I/O error on a file or directory.
    #[error("cannot {action} {}: {source}", .path.display())]
    File {
        /// The attempted action.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The directory has no nodes.
    #[error("there is no cluster in {}", .0.display())]
    NoCluster(PathBuf),
    /// A new cluster was requested, but the directory already has nodes.
    #[error("a cluster of {} already exists in {}", plural(.nodes, "node"), .dir.display())]
    Exists {
        /// The directory.
        dir: PathBuf,
        /// The number of nodes.
        nodes: usize,
    },
    /// No node has the given ID.
    #[error("there is no node {id}: the nodes in {} are {}", .dir.display(), list(.known))]
    NoNode {
        /// The requested ID.
        id: i32,
        /// The cluster's directory.
        dir: PathBuf,
        /// The IDs of the existing nodes.
        known: Vec<i32>,
    },
    /// A config file is invalid.
    #[error("{}: {reason}", .path.display())]
    Settings {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// The node count, controller count or ports are invalid.
    #[error("{0}")]
    Plan(String),
    /// A node's directories could not be formatted.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// Another command holds the cluster's lock.
    #[error("another command is using the cluster in {}", .0.display())]
    Busy(PathBuf),
    /// The process exited before it was ready.
    #[error("node {id} exited before it was ready ({status})")]
    Ended {
        /// The node.
        id: i32,
        /// The exit status.
        status: String,
        /// The last lines of its log.
        log: Vec<String>,
    },
    /// The process did not start or stop in time.
    #[error("node {id} {what} within {}s", .seconds)]
    Late {
        /// The node.
        id: i32,
        /// The failure, such as "did not exit".
        what: &'static str,
        /// The timeout.
        seconds: u64,
        /// The last lines of its log.
        log: Vec<String>,
    },
    /// A signal could not be sent.
    #[error("cannot signal process {pid} of node {id}: {source}")]
    Signal {
        /// The node.
        id: i32,
        /// Its process.
        pid: u32,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
}

fn list(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
}

/// Adds the action and the file to an I/O error.
pub(super) trait IoContext<T> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, LocalError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn at(self, action: &'static str, path: &Path) -> Result<T, LocalError> {
        self.map_err(|source| LocalError::File { action, path: path.to_owned(), source })
    }
}
