//! Resolves local paths to replicas and their files.

use std::collections::HashMap;
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::damage::Damage;
use super::error::{ShowError, print_error};
use logbus_cli_common::dump_json::partition_of;
use logbus_log::LogError;
use logbus_log::check::{LogDir, Replica};
use logbus_log::files::{LEADER_EPOCH_FILE, META_PROPERTIES_FILE, PARTITION_METADATA_FILE, parse_dir_name};
use logbus_offline::dump::{DumpError, partitions};

/// Consecutive segments of a replica.
#[derive(Clone)]
pub(super) struct Segments {
    pub(super) replica: Arc<Replica>,
    pub(super) range: Range<usize>,
}

/// What the paths of a command line name. Consecutive segments are one item.
pub(super) enum Target {
    /// A replica's directory.
    Directory(Segments),
    /// Segment files.
    Segments(Segments),
    /// Any other file.
    File(PathBuf),
}

impl Segments {
    /// Returns whether both are in one replica, with no other segment between them.
    fn touches(&self, other: &Segments) -> bool {
        Arc::ptr_eq(&self.replica, &other.replica)
            && self.range.start <= other.range.end
            && other.range.start <= self.range.end
    }
}

impl Target {
    pub(super) const fn is_directory(&self) -> bool {
        matches!(self, Target::Directory(_))
    }

    pub(super) const fn segments(&self) -> Option<&Segments> {
        match self {
            Target::Directory(segments) | Target::Segments(segments) => Some(segments),
            Target::File(_) => None,
        }
    }
}

/// Lists each directory, and reads each log directory's checkpoints, only once.
#[derive(Default)]
pub(super) struct Resolver {
    pub(super) log_dirs: Vec<LogDir>,
    replicas: HashMap<PathBuf, Arc<Replica>>,
}

impl Resolver {
    /// Resolves paths in order, and prints an error for a directory that cannot be used. Unless `joins_any` is set, a
    /// segment has neighbors only in a partition's directory, because copies of several logs may share another one.
    pub(super) fn targets(
        &mut self,
        paths: &[PathBuf],
        joins_any: bool,
        damage: &mut Damage,
        err: &mut dyn Write,
    ) -> Vec<Target> {
        let mut targets = Vec::new();
        for path in paths {
            if path.is_dir() {
                for replica in self.replicas_in(path) {
                    match replica {
                        Ok(replica) => {
                            targets.push(Target::Directory(Segments { range: 0..replica.segments.len(), replica }))
                        }
                        Err(failure) => print_error(path, failure, damage, err),
                    }
                }
                continue;
            }

            let segment = if joins_any || is_in_partition_dir(path) { self.segment(path) } else { None };
            let Some(segment) = segment else {
                targets.push(Target::File(path.clone()));
                continue;
            };

            if let Some(Target::Segments(previous)) = targets.last_mut()
                && Arc::ptr_eq(&previous.replica, &segment.replica)
                && previous.range.end == segment.range.start
            {
                previous.range.end = segment.range.end;
            } else {
                targets.push(Target::Segments(segment));
            }
        }
        targets
    }

    /// Returns the replicas at or under `path`.
    fn replicas_in(&mut self, path: &Path) -> Vec<Result<Arc<Replica>, ShowError>> {
        let dirs = match partitions(path) {
            Ok(dirs) => dirs,
            Err(error) => return vec![Err(error.into())],
        };

        if dirs.is_empty() && !path.join(META_PROPERTIES_FILE).exists() {
            // A replica's other files may show that it has lost all of its segments.
            let emptied = self.open(path).ok().filter(|replica| {
                let (missing, _) = replica.find_missing(0, &[]);
                !missing.is_empty()
            });
            return vec![emptied.ok_or(ShowError::NoSegments)];
        }

        let replicas = dirs.iter().map(|dir| self.open(dir)).collect();
        let is_log_dir = dirs != [path];
        if is_log_dir {
            // `log_dir_of` takes a directory inside the log directory, whose name does not matter.
            let log_dir = self.log_dir_of(&path.join("_"));
            log_dir.problems.extend(log_dir.missing_replicas(&dirs));
        }
        replicas
    }

    /// Returns the replica that a file is in.
    pub(super) fn replica_of(&mut self, file: &Path) -> Option<Arc<Replica>> {
        self.open(file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))).ok()
    }

    fn segment(&mut self, file: &Path) -> Option<Segments> {
        if file.extension()? != "log" {
            return None;
        }

        let replica = self.replica_of(file)?;
        let index = replica.segments.iter().position(|segment| segment.path.file_name() == file.file_name())?;
        Some(Segments { replica, range: index..index + 1 })
    }

    fn open(&mut self, dir: &Path) -> Result<Arc<Replica>, ShowError> {
        if let Some(replica) = self.replicas.get(dir) {
            return Ok(Arc::clone(replica));
        }

        let replica = Arc::new(list_replica(dir, self.log_dir_of(dir)).map_err(DumpError::from)?);
        self.replicas.insert(dir.to_owned(), Arc::clone(&replica));
        Ok(replica)
    }

    /// Returns the checkpoints in the parent of `dir`.
    fn log_dir_of(&mut self, dir: &Path) -> &mut LogDir {
        let parent = LogDir::path_of(dir);
        let index = self.log_dirs.iter().position(|log_dir| log_dir.path == parent).unwrap_or_else(|| {
            self.log_dirs.push(LogDir::read(&parent));
            self.log_dirs.len() - 1
        });
        &mut self.log_dirs[index]
    }
}

/// Returns whether the directory of a file has the name or the other files of a partition's directory.
fn is_in_partition_dir(file: &Path) -> bool {
    parse_dir_name(&partition_of(file)).is_some()
        || [LEADER_EPOCH_FILE, PARTITION_METADATA_FILE].iter().any(|name| file.with_file_name(name).exists())
}

/// Lists a replica. If a running broker is replacing compacted segments, it waits until they are in place.
fn list_replica(dir: &Path, log_dir: &LogDir) -> Result<Replica, LogError> {
    const PAUSE: Duration = Duration::from_millis(10);
    const MAX_PAUSES: usize = 1_000;

    let mut replica = Replica::open_in(dir, log_dir)?;
    for _ in 0..MAX_PAUSES {
        if !replica.is_being_compacted() {
            break;
        }
        std::thread::sleep(PAUSE);
        replica = Replica::open_in(dir, log_dir)?;
    }
    Ok(replica)
}

/// Like [`list_replica`], with the current checkpoints.
pub(super) fn list_with_checkpoints(dir: &Path) -> Result<Replica, LogError> {
    list_replica(dir, &LogDir::read(&LogDir::path_of(dir)))
}

/// Returns the segments among the targets, each only once. Prints an error for any other file.
pub(super) fn only_segments(targets: Vec<Target>, damage: &mut Damage, err: &mut dyn Write) -> Vec<Segments> {
    let mut merged: Vec<Segments> = Vec::new();
    for target in targets {
        let next = match target {
            Target::Directory(segments) | Target::Segments(segments) => segments,
            Target::File(path) => {
                let error = if path.exists() { ShowError::NotASegment } else { ShowError::NoSuchFile };
                print_error(&path, error, damage, err);
                continue;
            }
        };

        match merged.iter_mut().find(|known| known.touches(&next)) {
            Some(known) => known.range = known.range.start.min(next.range.start)..known.range.end.max(next.range.end),
            None => merged.push(next),
        }
    }
    merged
}

/// Returns the total size of the log segments at or under `path`, for the progress bar.
pub(super) fn total_bytes(path: &Path) -> u64 {
    if !path.is_dir() {
        return bytes_to_read(path);
    }

    let segments = |dir: &PathBuf| logbus_offline::dump::segments(dir).unwrap_or_default();
    partitions(path).unwrap_or_default().iter().flat_map(segments).map(|(log, _)| bytes_to_read(&log)).sum()
}

/// Returns the size of a log segment or metadata snapshot. Indexes and producer snapshots are small and count as 0.
pub(super) fn bytes_to_read(path: &Path) -> u64 {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("log" | "checkpoint") => path.metadata().map_or(0, |metadata| metadata.len()),
        _ => 0,
    }
}

/// Returns the size of a replica's segments.
pub(super) fn bytes_of(replica: &Replica) -> u64 {
    replica.segments.iter().map(|segment| bytes_to_read(&segment.path)).sum()
}
