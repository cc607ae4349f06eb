//! The log directories and the disks of running brokers.

use crate::Kind;

/// The storage of a running broker.
#[derive(Debug)]
pub struct Storage {
    /// The broker.
    pub broker: i32,
    /// The number of offline log directories.
    pub offline_dirs: usize,
    /// The usage of its fullest disk.
    pub used_percent: Option<f64>,
}

impl Storage {
    /// Returns the kind of its first finding. `limit` is in percent.
    pub fn problem(&self, limit: f64) -> Option<Kind> {
        if self.offline_dirs > 0 {
            return Some(Kind::LogDirOffline);
        }
        self.used_percent.filter(|used| *used > limit).map(|_| Kind::DiskFull)
    }
}
