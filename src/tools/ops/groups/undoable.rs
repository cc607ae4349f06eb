//! Commits offsets after it has saved the current ones in an undo file.

use std::path::{Path, PathBuf};

use super::saved::{self, SavedOffsets};
use super::{reset, undo_file};
use crate::{OpsError, Result};
use logbus_client::{At, Cluster};

/// A completed change of offsets.
#[derive(Debug)]
pub struct OffsetsChanged {
    /// The file that holds the previous offsets.
    pub undo_file: PathBuf,
    /// The ids of the members that were removed.
    pub evicted: Vec<String>,
}

/// A failed change of offsets.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct OffsetsError {
    /// The error of the step that failed.
    pub cause: OpsError,
    /// The undo file, if some partitions may have changed.
    pub undo_file: Option<PathBuf>,
}

impl From<OpsError> for OffsetsError {
    fn from(cause: OpsError) -> OffsetsError {
        OffsetsError { cause, undo_file: None }
    }
}

/// Commits saved offsets. It writes an undo file first.
///
/// # Errors
/// See [`OffsetsError`].
pub async fn restore(
    cluster: &Cluster,
    saved: &SavedOffsets,
    undo_file: Option<&Path>,
) -> Result<OffsetsChanged, OffsetsError> {
    reset::check_inactive(cluster, &saved.group).await?;

    let partitions: Vec<At> = saved.offsets.iter().map(|offset| (offset.topic.clone(), offset.partition)).collect();
    let undo_file = undo_file::write(cluster, &saved.group, &partitions, undo_file).await?;

    let evicted = saved::restore(cluster, saved).await.map(|()| Vec::new());
    outcome(cluster, evicted, undo_file).await
}

/// Returns the result of a commit, and keeps the undo file only if an offset may have changed.
pub(crate) async fn outcome(
    cluster: &Cluster,
    evicted: Result<Vec<String>>,
    undo_file: PathBuf,
) -> Result<OffsetsChanged, OffsetsError> {
    match evicted {
        Ok(evicted) => Ok(OffsetsChanged { undo_file, evicted }),
        Err(cause) => {
            let undo_file = undo_file::keep_if_changed(cluster, undo_file, &cause).await;
            Err(OffsetsError { cause, undo_file })
        }
    }
}
