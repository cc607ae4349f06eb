//! Groups the directories of a node by disk, which here means by file system.
//!
//! Directories on one disk share its free space. One thread maintains them all, because two would each free what is
//! missing, and one could take the reserve that the other has released for free space.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::log_dirs::{LogDir, LogDirs};
use super::pending_maintenance::PendingMaintenance;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::replicas::Replicas;

/// The directories on one file system.
#[derive(Debug, Default)]
pub(in crate::runtime) struct Disk<'a> {
    /// `None` for the directories that could not be inspected.
    device: Option<u64>,
    dirs: Vec<&'a LogDir>,
    /// Set if `metadata.log.dir` is on this disk.
    pub(in crate::runtime) metadata_dir: Option<PathBuf>,
    /// The requests of this disk's partitions.
    pub(in crate::runtime) maintenance: PendingMaintenance,
}

impl<'a> Disk<'a> {
    /// Returns the disks of the log directories and of the metadata directory.
    pub(in crate::runtime) fn all(dirs: &'a LogDirs, metadata_dir: PathBuf) -> Vec<Disk<'a>> {
        let mut disks = Vec::new();
        for dir in dirs.iter() {
            Disk::find_or_add(&mut disks, dir.path()).dirs.push(dir);
        }

        let metadata_disk = Disk::find_or_add(&mut disks, &metadata_dir);
        metadata_disk.metadata_dir = Some(metadata_dir);
        disks
    }

    fn find_or_add<'d>(disks: &'d mut Vec<Disk<'a>>, dir: &Path) -> &'d mut Disk<'a> {
        let device = dir.metadata().ok().map(|metadata| metadata.dev());
        let index = disks.iter().position(|disk| disk.device == device).unwrap_or(disks.len());
        if index == disks.len() {
            disks.push(Disk { device, ..Disk::default() });
        }
        &mut disks[index]
    }

    /// Returns the log directories, including those that are offline.
    pub(in crate::runtime) fn dirs(&self) -> &[&'a LogDir] {
        &self.dirs
    }

    /// Returns the log directories that are online.
    pub(in crate::runtime) fn online_dirs(&self) -> impl Iterator<Item = &'a LogDir> {
        self.dirs.iter().copied().filter(|dir| !dir.is_offline())
    }

    /// Returns whether `path` is one of this disk's log directories.
    pub(in crate::runtime) fn has_dir(&self, path: &Path) -> bool {
        self.dirs.iter().any(|dir| dir.path() == path)
    }

    /// Returns whether a partition's log is on this disk. That changes when it moves to another log directory.
    pub(in crate::runtime) fn has_partition(&self, partition: &Partition) -> bool {
        self.has_dir(&partition.log_dir())
    }

    /// Returns the partitions whose logs are on this disk.
    pub(in crate::runtime) fn partitions(&self, replicas: &Replicas) -> Vec<Arc<Partition>> {
        let mut partitions = replicas.all();
        partitions.retain(|partition| self.has_partition(partition));
        partitions
    }
}
