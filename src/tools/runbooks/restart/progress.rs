//! The file that lets a run resume, and the lock that keeps a user's runs on one cluster apart.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::witness::Observation;
use super::{Cause, Failure, Options, Start, State, Step};
use logbus_client::{Cluster, Metadata, Topics};
use logbus_log::files::{FileClass, replace_file};

/// The state of a run. It leaves out the command, which may contain secrets.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The IDs that the user named.
    requested: BTreeSet<i32>,
    pub steps: Vec<Step>,
    /// The node whose command has been started and has not failed.
    pub awaited: Option<Observation>,
}

impl Progress {
    pub(crate) fn new(options: &Options, steps: Vec<Step>) -> Progress {
        Progress { requested: options.brokers.iter().copied().collect(), steps, awaited: None }
    }

    fn describe(&self) -> Vec<String> {
        let state = |step: &Step| match step.state {
            State::Pending => "not restarted",
            State::Unfinished if self.awaited.is_some() => "its command may still take effect",
            State::Unfinished => "its command failed",
            State::Restarted => "restarted",
        };
        self.steps.iter().map(|step| format!("broker {}: {}", step.id, state(step))).collect()
    }
}

/// The progress file of one cluster, if the run keeps one.
pub(super) struct ProgressFile(Option<PathBuf>);

impl ProgressFile {
    pub(crate) fn of(dir: Option<&Path>, cluster: &Cluster, metadata: &Metadata) -> ProgressFile {
        let id = metadata.cluster_id.clone().unwrap_or_else(|| cluster.config().bootstrap.join("_"));
        let id: String = id.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).take(100).collect();
        ProgressFile(dir.map(|dir| dir.join(format!("logbus-restart-{id}.json"))))
    }

    /// Takes the lock, which lasts until the result is dropped.
    pub(crate) fn lock(&self) -> Result<Option<File>, Failure> {
        let Some(path) = self.0.as_ref().map(|path| path.with_extension("lock")) else { return Ok(None) };
        let created = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| File::create(&path));
        let file = created.map_err(|error| unwritable(&path, &error))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(file)),
            Err(TryLockError::Error(error)) => Err(unwritable(&path, &error)),
            Err(TryLockError::WouldBlock) => {
                Err(Failure::new(Cause::Progress, "another restart of this cluster is running", "wait until it ends"))
            }
        }
    }

    /// Returns the run to continue, or `None` to begin a new one.
    pub(crate) fn load(&self, options: &Options) -> Result<Option<Progress>, Failure> {
        let refuse = |message, hint| Failure::new(Cause::Progress, message, hint);
        let saved = if options.start == Start::Over { None } else { self.read()? };
        match (saved, options.start) {
            (None, Start::New | Start::Over) => Ok(None),
            (None, _) => Err(refuse("this cluster has no unfinished restart", "leave out --resume and --retry")),
            (Some(saved), Start::New) => {
                let hint = "add --resume to continue it, or --start-over to discard it";
                Err(refuse("an earlier restart of this cluster is unfinished", hint).with_details(saved.describe()))
            }
            (Some(saved), _) if saved.requested != options.brokers.iter().copied().collect() => {
                let hint = "repeat its IDs or --all, or use --start-over to discard it";
                Err(refuse("the unfinished restart named other brokers", hint).with_details(saved.describe()))
            }
            (Some(saved), Start::Retry) => Ok(Some(Progress { awaited: None, ..saved })),
            (saved, _) => Ok(saved),
        }
    }

    fn read(&self) -> Result<Option<Progress>, Failure> {
        let Some(path) = &self.0 else { return Ok(None) };
        match fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(progress) => Ok(Some(progress)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => {
                let message = format!("cannot read {}: {error}", path.display());
                Err(Failure::new(Cause::Progress, message, "--start-over discards the unfinished restart"))
            }
        }
    }

    /// Replaces the file atomically.
    pub(crate) fn save(&self, progress: &Progress) -> Result<(), Failure> {
        let Some(path) = &self.0 else { return Ok(()) };
        let write = || replace_file(path, &serde_json::to_vec_pretty(progress)?, FileClass::Durable);
        write().map_err(|error| unwritable(path, &error))
    }

    pub(crate) fn remove(&self) -> Result<(), Failure> {
        self.0.as_ref().map_or(Ok(()), |path| fs::remove_file(path).map_err(|error| unwritable(path, &error)))
    }
}

/// Keeps the user's other restarts away while a runbook stops nodes, and fails if one is running or may still take effect.
pub(crate) async fn exclude_other_restarts(cluster: &Cluster) -> Result<Option<File>, Failure> {
    let dir = logbus_ops::undo::dir();
    // A runbook saves no progress, so it must also work for a user without a writable home.
    let dir = if fs::create_dir_all(&dir).is_ok() { dir } else { std::env::temp_dir() };
    let file = ProgressFile::of(Some(&dir), cluster, &cluster.metadata(Topics::None).await?);
    let lock = file.lock()?;
    let Some(saved) = file.read()?.filter(|saved| saved.awaited.is_some()) else { return Ok(lock) };
    let hint = "finish it with `logbus brokers restart --resume`";
    Err(Failure::new(Cause::Progress, "an earlier restart of this cluster is unfinished", hint)
        .with_details(saved.describe()))
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    let message = format!("cannot write {}: {error}", path.display());
    Failure::new(Cause::Progress, message, "set LOGBUS_UNDO_DIR to a writable directory")
}
