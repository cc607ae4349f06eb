//! Replaces a log with its future log, which is the last step of a move between log directories (KIP-113).

use std::path::Path;
use std::sync::Arc;

use super::error::LogError;
use super::handle::Log;

impl Log {
    /// Returns the number of truncations so far. A reader that released the log's lock can compare it to detect a
    /// truncation during its read.
    pub const fn truncation_count(&self) -> u64 {
        self.truncations
    }

    /// Returns whether the log's directory exists. A log that never had a record may not have one.
    pub const fn has_dir(&self) -> bool {
        self.has_dir
    }

    /// Copies the producer state from `other`. A log that was copied batch by batch only knows the producers whose
    /// batches remain, while its source may know more.
    ///
    /// Both logs must have the same records.
    pub fn take_producers_of(&mut self, other: &Log) {
        debug_assert_eq!(self.end, other.end);
        self.producers.clone_from(&other.producers);
    }

    /// Renames the directory. Open files stay open. The caller must sync the parent directory.
    ///
    /// # Errors
    /// [`LogError::Io`]. The directory keeps its old name.
    pub fn rename_to(&mut self, to: &Path) -> Result<(), LogError> {
        self.ensure_dir()?;
        logbus_removal::rename(&self.dir, to)?;
        self.own_entry.add();
        self.dir = Arc::from(to);
        for segment in &mut self.segments {
            segment.relocate(Arc::clone(&self.dir));
        }
        self.epochs.relocate(Arc::clone(&self.dir));
        for (_, path) in &mut self.retired {
            if let Some(name) = path.file_name() {
                *path = to.join(name);
            }
        }
        Ok(())
    }
}
