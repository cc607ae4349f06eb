//! Saves committed offsets in an undo file before they are deleted.

use std::path::PathBuf;

use crate::{ActionError, Context, Failure, Result};
use logbus_client::{At, Cluster};
use logbus_ops::groups::saved::{self, SavedOffset};
use logbus_ops::groups::undo_file;

/// A group's offsets before their deletion.
pub(super) struct Backup {
    /// The committed offsets, or the reason why they cannot be read.
    pub(super) offsets: Result<Vec<SavedOffset>, String>,
    /// Whether a preview has promised an undo file. A script deletes the offsets even if none can be written.
    is_required: bool,
}

impl Backup {
    /// Reads the committed offsets of some partitions, or of all.
    pub(super) async fn read(cluster: &Cluster, group: &str, only: Option<&[At]>, is_required: bool) -> Result<Backup> {
        let offsets = match saved::save(cluster, group, only).await.map_err(ActionError::from) {
            Err(error) if error.failure == Failure::Unreachable => return Err(error),
            Err(error) => Err(error.message),
            Ok(saved) => Ok(saved.offsets.into_iter().filter(|saved| saved.offset.is_some()).collect()),
        };
        Ok(Backup { offsets, is_required })
    }

    /// Says whether the offsets have changed since a preview.
    pub(super) fn difference(&self, current: &Backup, group: &str) -> Option<String> {
        (self.offsets != current.offsets).then(|| format!("the offsets of group {group} changed"))
    }

    /// Returns a warning if a consumer that is not a member still commits these offsets.
    pub(super) async fn consumer(&self, context: &Context, group: &str) -> Option<String> {
        let offsets = self.partitions().into_iter().zip(self.offsets.iter().flatten().map(|saved| saved.offset));
        super::committing(context, group, &Vec::from_iter(offsets)).await.describe(group)
    }

    fn partitions(&self) -> Vec<At> {
        self.offsets.iter().flatten().map(|saved| (saved.topic.clone(), saved.partition)).collect()
    }

    /// Writes the undo file, if there are offsets. The inner error is the warning that there is no undo.
    pub(super) async fn write(&self, cluster: &Cluster, group: &str) -> Result<Result<Option<PathBuf>, String>> {
        let partitions = self.partitions();
        Ok(match &self.offsets {
            Err(reason) => Err(no_undo(reason)),
            Ok(_) if partitions.is_empty() => Ok(None),
            Ok(_) => match undo_file::write(cluster, group, &partitions, None).await {
                Err(_) if !self.is_required => Err(no_undo("the undo file cannot be written; see LOGBUS_UNDO_DIR")),
                file => Ok(Some(file?)),
            },
        })
    }
}

pub(super) fn no_undo(reason: &str) -> String {
    format!("there is no undo: {reason}")
}
