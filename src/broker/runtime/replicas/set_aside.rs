//! Tracks the records that this broker has set aside.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::warn;

use super::Replicas;
use logbus_set_aside::{Entry, paths_in};

/// What is set aside, by directory.
#[derive(Debug, Default)]
pub(super) struct SetAsideDirs {
    /// Never held during I/O, because requests read it.
    entries: Mutex<BTreeMap<PathBuf, Arc<Entry>>>,
}

impl Replicas {
    /// Records that `dir` is a stray log, or a log with a tail that was set aside. The caller may hold a partition's lock.
    ///
    /// Only the tails that exist now are tracked, so housekeeping never touches one that is still being written.
    pub(crate) fn note_set_aside(&self, dir: &Path) {
        match paths_in(dir) {
            Ok(paths) => paths.iter().for_each(|path| self.reread_set_aside(path)),
            Err(error) => warn!(%error, "cannot list the records that were set aside"),
        }
    }

    /// Notes the stray logs of all log directories.
    pub(crate) fn note_stray_logs(&self) {
        let files = self.dirs.iter().flat_map(|dir| std::fs::read_dir(dir.path())).flatten().flatten();
        let strays = files.filter(|file| file.file_name().as_encoded_bytes().ends_with(b"-stray"));
        strays.for_each(|stray| self.note_set_aside(&stray.path()));
    }

    fn reread_set_aside(&self, path: &Path) {
        match Entry::read(path) {
            Ok(Some(entry)) => drop(self.set_aside.entries.lock().insert(path.to_owned(), Arc::new(entry))),
            Ok(None) => drop(self.set_aside.entries.lock().remove(path)),
            Err(error) => warn!(%error, "cannot read the records that were set aside"),
        }
    }

    /// Returns what is set aside.
    pub(crate) fn set_aside_entries(&self) -> Vec<Arc<Entry>> {
        self.set_aside.entries.lock().values().cloned().collect()
    }
}

impl Replicas {
    pub(crate) fn free_set_aside(&self, _: &Path, _: u64) -> u64 {
        0
    }
    pub(crate) fn delete_set_aside_of(&self, _: &std::collections::HashSet<logbus_model::Uuid>) {}
}
