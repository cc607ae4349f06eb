//! Undo files for offset resets. Each one holds a group's offsets from before a reset.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::origin::Origin;
use super::saved::{self, SavedOffsets};
use crate::{OpsError, Result, undo};
use logbus_client::{At, Cluster, read_text};

fn file_label(group: &str) -> String {
    format!("reset-{group}")
}

/// Returns an unused path for the undo file of an undo. [`last`] skips it, or a second undo would repeat the reset.
pub fn for_undo(group: &str) -> PathBuf {
    undo::file(&format!("undone-{group}"))
}

/// Returns whether an undo has changed the group's offsets since these were saved. `origin` is that of their file.
pub fn was_undone_since(reset: &SavedOffsets, origin: &Origin) -> bool {
    undo::files(&format!("undone-{}", reset.group)).iter().any(|file| {
        let Ok(undo) = read(file) else { return false };

        // Two clusters may have the same ID, but their topics do not.
        let is_same_cluster = undo.cluster_id == reset.cluster_id && undo.origin(file).differences(origin).is_empty();
        is_same_cluster && undo.group == reset.group && undo.taken_ms >= reset.taken_ms
    })
}

/// Returns whether a reset or an undo of the group from this host explains a commit at this time.
pub fn explains_commit(group: &str, commit_ms: i64) -> bool {
    const MAX_DISTANCE_MS: u64 = 5_000;

    let newest = [file_label(group), format!("undone-{group}")].map(|label| undo::files(&label).into_iter().next());
    let mut saved = newest.into_iter().flatten().filter_map(|file| read(&file).ok());
    saved.any(|saved| saved.group == group && saved.taken_ms.abs_diff(commit_ms) <= MAX_DISTANCE_MS)
}

/// Returns the undo file of the last reset of this group and cluster that was made on this host.
///
/// # Errors
/// [`OpsError::Blocked`] if a file that may be the latest is unreadable. An older one would undo too much.
pub async fn last_file(cluster: &Cluster, group: &str) -> Result<Option<(PathBuf, SavedOffsets)>> {
    let cluster_id = cluster.recent_metadata(&[]).await?.cluster_id;
    for file in undo::files(&file_label(group)) {
        let saved = read(&file)?;
        // File names allow fewer characters than group IDs, so different groups may map to the same name.
        if saved.group == group && saved.cluster_id == cluster_id {
            return Ok(Some((file, saved)));
        }
    }
    Ok(None)
}

fn read(file: &Path) -> Result<SavedOffsets> {
    let unreadable = |reason: String| OpsError::Blocked {
        message: format!("cannot read undo file {}: {reason}", file.display()),
        details: Vec::new(),
        hint: "the output of that reset shows the previous offsets; if you remove the file, the reset before it is \
             undone instead"
            .to_owned(),
    };

    let text = read_text(file).map_err(|e| unreadable(e.to_string()))?;
    SavedOffsets::parse(&text).map_err(|e| unreadable(e.to_string()))
}

/// Writes a group's current offsets to `file`, or to a new file in the undo directory. A reset must not proceed without
/// an undo file.
///
/// # Errors
/// Returns [`OpsError`] if the offsets cannot be fetched, or if the file already exists or cannot be written.
pub async fn write(cluster: &Cluster, group: &str, partitions: &[At], file: Option<&Path>) -> Result<PathBuf> {
    let mut topics: Vec<String> = partitions.iter().map(|(topic, _)| topic.clone()).collect();
    topics.dedup();
    let (saved, origin) = tokio::join!(save_existing(cluster, group, partitions), Origin::of(cluster, &topics));
    let mut saved = saved?;
    saved.topic_ids = origin?.topic_ids;

    // Never overwrite: an existing undo file may be the only record of earlier offsets.
    let (path, mut file) = match file {
        Some(path) => (path.to_owned(), File::create_new(path).map_err(|error| write_error(path, &error))?),
        None => undo::create(&file_label(group)).map_err(|(path, error)| write_error(&path, &error))?,
    };

    let written = file.write_all(saved.to_json().as_bytes()).and_then(|()| file.sync_all());
    written.map_err(|error| write_error(&path, &error))?;
    Ok(path)
}

fn write_error(path: &Path, error: &io::Error) -> OpsError {
    OpsError::blocked(
        format!("cannot write undo file {}, so nothing was changed: {error}", path.display()),
        "set LOGBUS_UNDO_DIR to use another directory, or use --backup to name the file",
    )
}

async fn save_existing(cluster: &Cluster, group: &str, partitions: &[At]) -> Result<SavedOffsets> {
    match saved::save(cluster, group, Some(partitions)).await {
        // A request that names a deleted topic fails, but the topic may still have committed offsets.
        Err(OpsError::Client(e)) if e.code().is_some() => {
            let mut all = saved::save(cluster, group, None).await?;
            all.offsets.retain(|offset| {
                partitions.iter().any(|(topic, partition)| *topic == offset.topic && *partition == offset.partition)
            });
            Ok(all)
        }
        other => other,
    }
}

/// Removes the undo file of a change that was not made, because it would hide the file of the last real change.
/// Returns the file if it cannot be removed.
pub fn discard(file: PathBuf) -> Option<PathBuf> {
    if std::fs::remove_file(&file).is_ok() { None } else { Some(file) }
}

/// Returns the undo file of a failed change if any offset may have changed, and discards it otherwise.
pub(crate) async fn keep_if_changed(cluster: &Cluster, file: PathBuf, error: &OpsError) -> Option<PathBuf> {
    // A request whose response was lost may still be applied.
    let is_unchanged = match read(&file) {
        Ok(saved) if !error.is_retriable() => {
            saved::diff(cluster, &saved).await.is_ok_and(|rows| rows.iter().all(|row| row.committed == row.new))
        }
        _ => false,
    };
    if is_unchanged { discard(file) } else { Some(file) }
}
