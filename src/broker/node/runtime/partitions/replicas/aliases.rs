//! Finds the logs that are one directory under two names, through a symbolic link.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::PathBuf;

use tracing::warn;

use super::Replicas;
use crate::runtime::storage::log_dirs::LogDir;
use logbus_model::{SortRows as _, TopicPartition};
use logbus_state::reconcile::Reconciliation;

impl Replicas {
    /// Keeps one name of each such directory, and leaves the others alone: setting one aside would remove the records of
    /// all. Returns the real paths of the linked directories.
    pub(super) fn ignore_aliases(&self, metadata: Reconciliation<'_>) -> HashSet<PathBuf> {
        let entries = self.dirs.iter().flat_map(|dir| fs::read_dir(dir.path())).flatten().flatten();
        let links = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
        let targets: HashSet<_> = links.filter_map(|link| link.path().canonicalize().ok()).collect();
        let mut names: HashMap<PathBuf, Vec<(&LogDir, TopicPartition)>> = HashMap::new();
        for dir in self.dirs.iter().filter(|_| !targets.is_empty()) {
            for name in dir.unclaimed() {
                if let Some(target) =
                    dir.partition_path(&name).canonicalize().ok().filter(|path| targets.contains(path))
                {
                    names.entry(target).or_default().push((dir, name));
                }
            }
        }
        for names in names.values_mut() {
            names.sort_rows_by_key(|(dir, name)| {
                let state = metadata.assigned(name).map(|(_, state)| state);
                let is_named = state.is_some_and(|state| state.directory_of(self.broker_id) == Some(dir.id()));
                (state.is_none(), !is_named, dir.partition_path(name).is_symlink())
            });
            let used = names[0].0.partition_path(&names[0].1);
            for (dir, name) in &names[1..] {
                warn!(dir = %dir.partition_path(name).display(), used = %used.display(), "ignoring a second name of a log's directory");
                dir.claim(name);
            }
        }
        names.into_keys().collect()
    }
}
