//! The locked log directory of release 0.1.0, as a wrapper around `files`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use logbus_log::{FoundLog, LogError, RecoverySpec, files, scan_log_dir};
use logbus_model::{Offset, TopicPartition};

type Offsets = BTreeMap<TopicPartition, Offset>;

#[deprecated(note = "use `files::DirLock` and the functions of `files`")]
#[derive(Debug)]
pub struct LogDir {
    path: PathBuf,
    _lock: files::DirLock,
}

#[deprecated(note = "use `LogError`")]
#[derive(Debug, thiserror::Error)]
pub enum LogDirError {
    #[error("{} is in use by another broker: stop that one, or choose another log.dirs", .0.display())]
    Locked(PathBuf),
    #[error(transparent)]
    Log(#[from] LogError),
}

#[deprecated(note = "use `files::read_offsets`")]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoints {
    pub recovery_points: Offsets,
    pub high_watermarks: Offsets,
    pub log_starts: Offsets,
}

impl Checkpoints {
    pub fn spec(&self, partition: &TopicPartition, clean_shutdown: bool) -> RecoverySpec {
        let of = |offsets: &Offsets| offsets.get(partition).copied().unwrap_or(Offset::ZERO);
        RecoverySpec {
            recovery_point: of(&self.recovery_points),
            log_start_offset: of(&self.log_starts),
            high_watermark: of(&self.high_watermarks),
            written: Offset::ZERO,
            clean_shutdown,
            only_torn: false,
        }
    }
}

impl LogDir {
    pub fn open(path: &Path) -> Result<LogDir, LogDirError> {
        fs::create_dir_all(path).map_err(|source| LogError::Io { action: "create", path: path.to_owned(), source })?;
        let lock = files::DirLock::try_acquire(path)?.ok_or_else(|| LogDirError::Locked(path.to_owned()))?;
        Ok(LogDir { path: path.to_owned(), _lock: lock })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn partition_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    pub fn meta_properties(&self) -> Result<Option<files::MetaProperties>, LogError> {
        files::MetaProperties::read(&self.path)
    }

    pub fn scan(&self) -> Result<Vec<FoundLog>, LogError> {
        scan_log_dir(&self.path)
    }

    /// Reads the checkpoint files. A corrupt one counts as empty, and is named in the returned warnings.
    pub fn checkpoints(&self) -> Result<(Checkpoints, Vec<String>), LogError> {
        let mut warnings = Vec::new();
        let mut read = |name: &str| match files::read_offsets(&self.path.join(name)) {
            Err(LogError::Corrupt { path, reason }) => {
                warnings.push(format!("{} was ignored: {reason}", path.display()));
                Ok(Offsets::new())
            }
            result => result,
        };
        let checkpoints = Checkpoints {
            recovery_points: read(files::RECOVERY_POINT_CHECKPOINT)?,
            high_watermarks: read(files::REPLICATION_OFFSET_CHECKPOINT)?,
            log_starts: read(files::LOG_START_OFFSET_CHECKPOINT)?,
        };
        Ok((checkpoints, warnings))
    }

    pub fn write_recovery_points(&self, offsets: &Offsets) -> Result<(), LogError> {
        files::write_offsets(&self.path.join(files::RECOVERY_POINT_CHECKPOINT), offsets)
    }

    pub fn write_high_watermarks(&self, offsets: &Offsets) -> Result<(), LogError> {
        files::write_offsets(&self.path.join(files::REPLICATION_OFFSET_CHECKPOINT), offsets)
    }

    pub fn write_log_starts(&self, offsets: &Offsets) -> Result<(), LogError> {
        files::write_offsets(&self.path.join(files::LOG_START_OFFSET_CHECKPOINT), offsets)
    }

    pub fn take_clean_shutdown(&self) -> Result<Option<i64>, LogError> {
        files::take_clean_shutdown(&self.path)
    }

    pub fn mark_clean_shutdown(&self, broker_epoch: i64) -> Result<(), LogError> {
        files::write_clean_shutdown(&self.path, broker_epoch)
    }

    pub fn rename(&self, from: &Path, to_name: &str) -> Result<PathBuf, LogError> {
        let to = self.path.join(to_name);
        logbus_removal::rename(from, &to)?;
        files::sync_dir(&self.path)?;
        Ok(to)
    }

    pub fn remove(&self, path: &Path) -> Result<(), LogError> {
        Ok(logbus_removal::delete_dir(path, logbus_removal::DeleteCause::Requested)?)
    }
}
