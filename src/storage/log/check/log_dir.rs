//! What the checkpoint files of a log directory say about its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::problem::{LostOffsets, Problem, ProblemKind};
use crate::files::{
    CLEAN_SHUTDOWN_FILE, CLEANER_OFFSET_CHECKPOINT, DirKind, LOG_START_OFFSET_CHECKPOINT, META_PROPERTIES_FILE,
    MetaProperties, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT, RESERVE_FILE, WRITTEN_CHECKPOINT,
    parse_dir_name, read_offsets,
};
use logbus_model::{CollectRows as _, Offset, TopicPartition};

/// The checkpoints in the parent of a replica's directory. A copy of a replica usually has none.
#[derive(Debug, Default)]
pub struct LogDir {
    /// The directory.
    pub path: PathBuf,
    /// The checkpoint files that cannot be read.
    pub problems: Vec<Problem>,
    /// The log start offsets, recovery points, high watermarks and cleaner checkpoints.
    offsets: [BTreeMap<TopicPartition, Offset>; 4],
    was_shut_down: bool,
    is_logbus: bool,
}

/// The checkpoints of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Checkpoints {
    pub(super) log_start: Option<Offset>,
    pub(super) recovery_point: Option<Offset>,
    pub(super) high_watermark: Option<Offset>,
    pub(super) cleaned_to: Option<Offset>,
    /// Whether the broker closed the log at a clean shutdown.
    pub(super) was_closed: bool,
    pub(super) is_logbus: bool,
}

impl LogDir {
    /// Returns the directory that has the checkpoints of the replica in `dir`.
    pub fn path_of(dir: &Path) -> PathBuf {
        let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
        absolute.parent().unwrap_or(&absolute).to_owned()
    }

    /// Reads the checkpoint files in `path`.
    pub fn read(path: &Path) -> LogDir {
        let mut problems = Vec::new();
        let names = [
            LOG_START_OFFSET_CHECKPOINT,
            RECOVERY_POINT_CHECKPOINT,
            REPLICATION_OFFSET_CHECKPOINT,
            CLEANER_OFFSET_CHECKPOINT,
        ];
        let offsets = names.map(|name| path.join(name)).map(|file| {
            let report =
                |error: &_| problems.push(Problem::from_error(ProblemKind::BadFile, &file, Offset::ZERO, error));
            read_offsets(&file).inspect_err(report).unwrap_or_default()
        });
        if let Err(error) = MetaProperties::read(path) {
            problems.push(Problem::from_error(
                ProblemKind::BadFile,
                &path.join(META_PROPERTIES_FILE),
                Offset::ZERO,
                &error,
            ));
        }
        let has = |name: &str| path.join(name).exists();
        let is_logbus = has(RESERVE_FILE) || has(WRITTEN_CHECKPOINT);
        LogDir { path: path.to_owned(), problems, offsets, was_shut_down: has(CLEAN_SHUTDOWN_FILE), is_logbus }
    }

    /// Returns the replicas that had records at a clean shutdown, and have none of the directories `found`. The
    /// checkpoints also list a replica that is being moved here.
    pub fn missing_replicas(&self, found: &[PathBuf]) -> Vec<Problem> {
        let names = found.iter().filter_map(|dir| parse_dir_name(dir.file_name()?.to_str()?));
        let present: BTreeSet<_> =
            names.filter(|(_, kind)| matches!(kind, DirKind::Current | DirKind::Future)).map(|(name, _)| name).to_set();
        let [log_starts, recovery_points, ..] = &self.offsets;
        let missing = |(partition, end): (&TopicPartition, &Offset)| {
            let dir = self.path.join(partition.to_string());
            let start = log_starts.get(partition).copied().unwrap_or_default();
            let lost = LostOffsets::between(start, Some(*end))
                .filter(|_| self.was_shut_down && !present.contains(partition))?;
            let detail =
                format!("the directory is missing, although {RECOVERY_POINT_CHECKPOINT} has its end offset {end}");
            Some(Problem { lost: Some(lost), ..Problem::new(ProblemKind::MissingReplica, &dir, start, detail) })
        };
        recovery_points.iter().filter_map(missing).collect()
    }

    pub(super) fn checkpoints_of(&self, dir_name: &str) -> Checkpoints {
        let Some((partition, DirKind::Current)) = parse_dir_name(dir_name) else { return Checkpoints::default() };
        let [log_start, recovery_point, high_watermark, cleaned_to] =
            self.offsets.each_ref().map(|offsets| offsets.get(&partition).copied());
        let was_closed = self.was_shut_down && recovery_point.is_some();
        Checkpoints { log_start, recovery_point, high_watermark, cleaned_to, was_closed, is_logbus: self.is_logbus }
    }
}
