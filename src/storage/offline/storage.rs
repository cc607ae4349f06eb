//! Inspects log directories on disk, whether or not a broker is using them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;

use logbus_log::files::MetaProperties;
use logbus_log::scan_log_dir;

/// A summary of a log directory.
#[derive(Clone, Debug, Serialize)]
pub struct DirInfo {
    /// The path.
    pub path: PathBuf,
    /// Whether it has a `meta.properties`.
    pub formatted: bool,
    /// The cluster that it belongs to.
    pub cluster_id: Option<String>,
    /// The node that it belongs to.
    pub node_id: Option<i32>,
    /// The directory ID.
    pub directory_id: Option<String>,
    /// Number of partition directories.
    pub partitions: usize,
    /// Total size of their files.
    pub bytes: u64,
}

/// Inspects a log directory without modifying it.
///
/// # Errors
/// If it cannot be read or its `meta.properties` is corrupt.
pub fn info(path: &Path) -> io::Result<DirInfo> {
    if !path.is_dir() {
        let message = format!("{} is not a directory", path.display());
        return Err(io::Error::new(io::ErrorKind::NotADirectory, message));
    }
    let invalid_data = |e: logbus_log::LogError| io::Error::new(io::ErrorKind::InvalidData, e);
    let meta = MetaProperties::read(path).map_err(invalid_data)?;
    let logs = scan_log_dir(path).map_err(invalid_data)?;
    let bytes = logs.iter().map(|log| size_of_files(&log.path)).sum();
    Ok(DirInfo {
        path: path.to_owned(),
        formatted: meta.is_some(),
        cluster_id: meta.as_ref().map(|m| m.cluster_id.clone()),
        node_id: meta.as_ref().map(|m| m.node_id.0),
        directory_id: meta.and_then(|m| m.directory_id).map(|id| id.to_string()),
        partitions: logs.len(),
        bytes,
    })
}

/// Returns the total size of the files in one directory, skipping any that cannot be read.
fn size_of_files(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).filter(fs::Metadata::is_file).map(|meta| meta.len()).sum()
}
