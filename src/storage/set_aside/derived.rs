//! Removes the files of a log that recovery rebuilds from its batches.

use std::path::Path;

use crate::entry::Entry;
use crate::error::{Error, IoContext as _};
use logbus_log::LogError;
use logbus_log::files::{
    FileKind, LEADER_EPOCH_FILE, PARTITION_METADATA_FILE, parse_file_name, read_leader_epochs, read_partition_metadata,
};
use logbus_model::Offset;
use logbus_removal::{remove_derived, sync_dir};

impl Entry {
    /// Makes a stray replica safe to load after a clean shutdown.
    ///
    /// Apache Kafka loads stray logs, trusts them after a clean shutdown, and exits at a torn or corrupt file. A stray
    /// replica was never synced or recovered. Without an index, Kafka recovers each segment.
    pub fn force_recovery(&self) -> Result<(), Error> {
        let is_corrupt = |error: Option<LogError>| matches!(error, Some(LogError::Corrupt { .. }));
        let epochs = self.path.join(LEADER_EPOCH_FILE);
        if is_corrupt(read_leader_epochs(&epochs).err()) {
            remove_derived(&epochs)?;
        }
        if is_corrupt(read_partition_metadata(&self.path).err()) {
            remove_derived(&self.path.join(PARTITION_METADATA_FILE))?;
        }
        remove_indexes(&self.path)
    }
}

/// Removes the offset and time indexes, which makes recovery verify every batch.
pub(crate) fn remove_indexes(log: &Path) -> Result<(), Error> {
    remove_derived_files(log, |_, kind| matches!(kind, FileKind::OffsetIndex | FileKind::TimeIndex))
}

/// Removes the indexes and snapshots that `selects` returns true for.
pub(crate) fn remove_derived_files(log: &Path, selects: impl Fn(i64, FileKind) -> bool) -> Result<(), Error> {
    for file in std::fs::read_dir(log).at("list", log)? {
        let file = file.at("list", log)?;
        let is_selected = |(offset, kind, suffix): (Offset, FileKind, &str)| {
            kind != FileKind::Log && suffix.is_empty() && selects(offset.0, kind)
        };
        if file.file_name().to_str().and_then(parse_file_name).is_some_and(is_selected) {
            remove_derived(&file.path())?;
        }
    }
    Ok(sync_dir(log)?)
}
