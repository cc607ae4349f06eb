//! The record of a reassignment whose command may end before its moves do. This is a stored format.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::undo::ClusterIdentity;
use crate::{ActionError, Context, Result};
use logbus_client::{Cluster, Topics};
use logbus_model::Uuid;
use logbus_ops::reassign::{apply, requests};
use logbus_planner::Move;
use logbus_reassignment::{Job, MoveState};

const VERSION: u32 = 1;

/// What another process needs to resume a reassignment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    version: u32,
    cluster: ClusterIdentity,
    /// The command that resumes it, without connection options.
    pub command: String,
    /// Its undo file.
    pub undo_file: PathBuf,
    /// Its moves and throttles.
    pub job: Job,
}

/// A record on disk.
#[derive(Clone, Debug)]
pub struct Unfinished {
    /// Its content.
    pub record: Record,
    /// Whether a process is running it.
    pub is_running: bool,
    path: PathBuf,
}

/// The lock on a record, which the running process holds.
pub(super) struct Claim {
    _lock: File,
    path: PathBuf,
}

impl Claim {
    /// Writes a record, if the context has a directory for it.
    pub async fn create(context: &Context, command: String, undo_file: &Path, job: &Job) -> Result<Option<Claim>> {
        let Some(dir) = context.journal.as_ref().map(|journal| journal.reassignments()) else { return Ok(None) };
        let undo_file = std::path::absolute(undo_file).unwrap_or_else(|_| undo_file.to_owned());
        let cluster = ClusterIdentity::of(&context.cluster).await?;
        let record = Record { version: VERSION, cluster, command, undo_file, job: job.clone() };
        let [new, path] = ["new", "json"].map(|extension| dir.join(format!("{}.{extension}", Uuid::random())));
        let write = || {
            fs::create_dir_all(&dir)?;
            let mut file = File::create_new(&new)?;
            file.try_lock()?;
            file.write_all(&serde_json::to_vec(&record)?)?;
            file.sync_all().and_then(|()| fs::rename(&new, &path)).map(|()| file)
        };
        let lock = write().map_err(|error: io::Error| ActionError::file("write", &path, &error))?;
        Ok(Some(Claim { _lock: lock, path }))
    }

    /// Removes the record. One that stays has no moves left, and the next reassignment removes it.
    pub fn remove(self) {
        let _ = fs::remove_file(self.path);
    }
}

impl Unfinished {
    /// Returns this cluster's unfinished reassignment.
    pub async fn find(context: &Context) -> Result<Option<Unfinished>> {
        let files = context.journal.as_ref().and_then(|journal| fs::read_dir(journal.reassignments()).ok());
        let paths = files.into_iter().flatten().flatten().map(|file| file.path());
        let all = Vec::from_iter(paths.filter(|path| path.extension() == Some("json".as_ref())).filter_map(read));
        if all.is_empty() {
            return Ok(None);
        }
        let cluster = ClusterIdentity::of(&context.cluster).await?;
        Ok(all.into_iter().find(|found| found.record.cluster.is_same(&cluster)))
    }

    /// Returns the state of each move.
    pub async fn states(&self, cluster: &Cluster) -> Result<Vec<(Move, MoveState)>> {
        let (job, moving) = (&self.record.job, requests::moving(cluster, None).await?);
        let metadata = cluster.metadata(Topics::Named(&job.topics())).await?;
        Ok(job.moves.iter().map(|m| (m.clone(), job.state(m, &metadata, &moving))).collect())
    }

    /// Takes over the record.
    pub(super) fn claim(&self) -> Result<Claim> {
        let lock = File::open(&self.path).map_err(|error| ActionError::file("read", &self.path, &error))?;
        lock.try_lock().map_err(|_| self.is_taken())?;
        Ok(Claim { _lock: lock, path: self.path.clone() })
    }

    pub(super) fn is_taken(&self) -> ActionError {
        let message =
            format!("a reassignment is already in progress: another process is running `{}`", self.record.command);
        ActionError::blocked(message, "`logbus partitions reassign status` shows its progress")
    }

    /// Gives up the moves that have not started, and restores the throttles unless something is still moving.
    pub async fn discard(&self, cluster: &Cluster) -> Result<()> {
        let claim = self.claim()?;
        if let Some((_, prior)) = &self.record.job.throttle {
            apply::settle(cluster, Some(prior)).await?;
        }
        claim.remove();
        Ok(())
    }
}

/// A record that cannot be read is skipped. Planning again then reaches the same goal.
fn read(path: PathBuf) -> Option<Unfinished> {
    let file = File::open(&path).ok()?;
    let is_running = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    let record: Record = serde_json::from_reader(io::BufReader::new(&file)).ok()?;
    (record.version == VERSION).then_some(Unfinished { record, is_running, path })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_reassignment_opens() {
        let path =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/data/fixtures/journal/reassignments/drain.json");
        let Unfinished { record, is_running, .. } = read(path.into()).unwrap();
        assert_eq!(
            (serde_json::to_string(&record).unwrap().as_str(), is_running),
            (fs::read_to_string(path).unwrap().trim(), false)
        );
    }
}
