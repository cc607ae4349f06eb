//! Tracks the records that this broker has set aside.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::Replicas;

/// The directories that may hold records that were set aside.
#[derive(Debug, Default)]
pub(super) struct SetAsideDirs(Mutex<BTreeSet<PathBuf>>);

impl Replicas {
    /// Records that `dir` is a stray log, or a log with a tail that was set aside. The caller may hold a partition's lock.
    pub(crate) fn note_set_aside(&self, dir: &Path) {
        self.set_aside.0.lock().insert(dir.to_owned());
    }
}

impl Replicas {
    pub(crate) fn free_set_aside(&self, _: &Path, _: u64) -> u64 {
        0
    }
    pub(crate) fn delete_set_aside_of(&self, _: &std::collections::HashSet<logbus_model::Uuid>) {}
}
