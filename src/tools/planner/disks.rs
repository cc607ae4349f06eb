//! Free space: how many bytes a disk may still get.

use serde::{Deserialize, Serialize};

use crate::Snapshot;

/// The usage in percent up to which a plan fills a disk.
pub const DEFAULT_DISK_LIMIT: f64 = 85.0;
/// If other files fill a disk to its limit, as on a laptop, replicas may still use this percentage of what those leave.
const GUEST_PERCENT: f64 = 5.0;

/// A file system with one or more log directories.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Disk {
    /// A log directory on it.
    pub path: String,
    /// Its size.
    pub total_bytes: u64,
    /// Its free space.
    pub free_bytes: u64,
    /// The size of all of the broker's replicas on it.
    pub replica_bytes: u64,
    /// Whether it accepts no new replicas.
    #[serde(default)]
    pub is_cordoned: bool,
}

impl Disk {
    /// Returns the bytes in use.
    pub const fn used_bytes(&self) -> u64 {
        self.total_bytes.saturating_sub(self.free_bytes)
    }

    /// Returns the bytes that it may still get, which is negative above the limit.
    pub fn headroom(&self, limit_percent: f64) -> f64 {
        let total = self.total_bytes as f64;
        let used = self.used_bytes() as f64;
        let other = (used - self.replica_bytes as f64).max(0.0);
        let as_guest = other + (total - other) * GUEST_PERCENT.min(limit_percent) / 100.0;
        (total * limit_percent / 100.0).max(as_guest).floor() - used
    }
}

/// The headroom of each disk of each broker, while replicas come and go.
#[derive(Clone)]
pub(crate) struct Space(Vec<Vec<Room>>);

#[derive(Clone, Copy)]
struct Room {
    bytes: f64,
    is_open: bool,
}

impl Space {
    pub(crate) fn new(snapshot: &Snapshot, limit_percent: f64) -> Space {
        let room = |disk: &Disk| Room { bytes: disk.headroom(limit_percent), is_open: !disk.is_cordoned };
        let rooms = snapshot.brokers.iter().map(|broker| match &broker.disks[..] {
            // The plan warns about this.
            [] => vec![Room { bytes: f64::INFINITY, is_open: true }],
            disks => disks.iter().map(room).collect(),
        });
        Space(rooms.collect())
    }

    /// Returns the disk that a new replica would go to, and its headroom.
    pub(crate) fn roomiest(&self, broker: usize) -> (usize, f64) {
        let open = self.0[broker].iter().enumerate().filter(|(_, room)| room.is_open);
        open.map(|(disk, room)| (disk, room.bytes)).max_by(|a, b| a.1.total_cmp(&b.1)).unwrap_or((0, f64::NEG_INFINITY))
    }

    pub(crate) fn on_disk(&self, broker: usize, disk: usize) -> f64 {
        self.0[broker][disk].bytes
    }

    /// Returns the headroom of all disks together.
    pub(crate) fn total(&self, broker: usize) -> f64 {
        self.0[broker].iter().map(|room| room.bytes).sum()
    }

    pub(crate) fn take(&mut self, broker: usize, disk: usize, bytes: u64) {
        self.0[broker][disk].bytes -= bytes as f64;
    }

    pub(crate) fn release(&mut self, broker: usize, disk: usize, bytes: u64) {
        self.0[broker][disk].bytes += bytes as f64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_disk_that_other_files_have_filled_takes_replicas_above_the_limit() {
        let disk = |free_bytes, replica_bytes| Disk { total_bytes: 1000, free_bytes, replica_bytes, ..Disk::default() };
        assert_eq!([disk(400, 500), disk(100, 850), disk(100, 0)].map(|disk| disk.headroom(85.0)), [250.0, -50.0, 5.0]);
    }
}
