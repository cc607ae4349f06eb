//! Where a group stood before it was moved: written before a move, found again to undo it.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use super::saved::{self, SavedOffsets};
use crate::{OpsError, Result, undo};
use logbus_client::{At, Cluster, Topics, read_text};

fn reset_of(group: &str) -> String {
    format!("reset-{group}")
}

/// Where a group of this cluster stood before the last move that was made from this machine.
///
/// # Errors
/// [`OpsError::Blocked`] when a file that may be the last cannot be read: an older one would lead too far back.
pub async fn last(cluster: &Cluster, group: &str) -> Result<Option<SavedOffsets>> {
    let here = cluster.metadata(Topics::None).await?.cluster_id;
    for file in undo::files(&reset_of(group)) {
        let saved = read(&file)?;
        // Names of files have fewer letters than names of groups: another group may have the same.
        if saved.group == group && saved.cluster_id == here {
            return Ok(Some(saved));
        }
    }
    Ok(None)
}

fn read(file: &Path) -> Result<SavedOffsets> {
    let unreadable = |why: String| OpsError::Blocked {
        message: format!("cannot read the way back in {}: {why}", file.display()),
        details: Vec::new(),
        hint: "the reset that wrote it showed the offsets from before; without the file, the reset before it is undone"
            .to_owned(),
    };
    let text = read_text(file).map_err(|e| unreadable(e.to_string()))?;
    SavedOffsets::parse(&text).map_err(|e| unreadable(e.to_string()))
}

/// Writes where a group stands, into `file` or a new one: a move without a way back is not made.
///
/// # Errors
/// [`OpsError`] when the group cannot be asked, or the file cannot be written or is there already.
pub async fn write(cluster: &Cluster, group: &str, partitions: &[At], file: Option<&Path>) -> Result<PathBuf> {
    let saved = save_those_there(cluster, group, partitions).await?;
    // The file of an earlier reset may be the only way back to where the group stood then.
    let created = match file {
        Some(path) => File::create_new(path).map(|file| (path.to_owned(), file)).map_err(|e| (path.to_owned(), e)),
        None => undo::create(&reset_of(group)),
    };
    let written = created.and_then(|(path, mut file)| {
        match file.write_all(saved.to_json().as_bytes()).and_then(|()| file.sync_all()) {
            Ok(()) => Ok(path),
            Err(e) => Err((path, e)),
        }
    });
    written.map_err(|(path, e)| OpsError::Blocked {
        message: format!("nothing was changed: cannot write the way back to {}: {e}", path.display()),
        details: Vec::new(),
        hint: "LOGBUS_UNDO_DIR names another directory for it, --backup another file".to_owned(),
    })
}

async fn save_those_there(cluster: &Cluster, group: &str, partitions: &[At]) -> Result<SavedOffsets> {
    match saved::save(cluster, group, Some(partitions)).await {
        // A topic that is gone cannot be asked for by name, but may still have commits.
        Err(OpsError::Client(e)) if e.code().is_some() => {
            let mut all = saved::save(cluster, group, None).await?;
            all.offsets.retain(|s| partitions.iter().any(|at| at.0 == s.topic && at.1 == s.partition));
            Ok(all)
        }
        other => other,
    }
}
