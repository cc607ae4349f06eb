//! The catalog's snapshot in each log directory. It also marks the directory as one that needs tiered storage.

use std::path::{Path, PathBuf};

use tracing::warn;

use super::Tiering;
use crate::runtime::broker::Broker;
use logbus_log::LogError;
use logbus_log::files::{FileClass, replace_file};
use logbus_tiering::{Catalog, METADATA_TOPIC, SNAPSHOT_FILE, Snapshot};

fn paths(broker: &Broker) -> impl Iterator<Item = PathBuf> {
    broker.replicas.dirs().iter().filter(|dir| !dir.is_offline()).map(|dir| dir.path().join(SNAPSHOT_FILE))
}

/// Makes sure that the log directory has the file. Call it before a log there gets a remote part.
pub(super) fn mark(log_dir: &Path) -> Result<(), LogError> {
    let path = log_dir.join(SNAPSHOT_FILE);
    if path.exists() { Ok(()) } else { write(path, &Snapshot::encode(Default::default(), &[], &Catalog::default())) }
}

/// Several tasks may write the file at once.
fn write(path: PathBuf, content: &[u8]) -> Result<(), LogError> {
    replace_file(&path, content, FileClass::Durable).map_err(|source| LogError::Io { action: "write", path, source })
}

impl Tiering {
    /// Returns the most advanced snapshot that is intact.
    pub(super) fn load_snapshot(&self, broker: &Broker) -> Option<Snapshot> {
        let load = |path: PathBuf| {
            let decoded = Snapshot::decode(&std::fs::read(&path).ok()?);
            decoded
                .inspect_err(|error| warn!(path = %path.display(), %error, "ignoring the snapshot of {METADATA_TOPIC}"))
                .ok()
        };
        let progress = |snapshot: &Snapshot| snapshot.positions.iter().map(|offset| offset.get()).sum::<i64>();
        paths(broker).filter_map(load).max_by_key(progress)
    }

    pub(super) fn save_snapshot(&self, broker: &Broker) {
        let state = self.metadata.read();
        if state.positions.is_empty() {
            return;
        }
        let content = Snapshot::encode(state.topic_id, &state.positions, &state.catalog);
        drop(state);
        for path in paths(broker) {
            if let Err(error) = write(path, &content) {
                warn!(%error, "cannot save the snapshot of {METADATA_TOPIC}; the next start reads more of the topic");
            }
        }
    }
}
