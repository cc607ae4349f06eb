//! Resolves local paths to partition directories and segment files.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::error::{ShowError, print_error};
use crate::error::Exit;
use logbus_offline::dump::partitions;

/// Consecutive paths that are printed in the same way.
pub(super) enum PathGroup {
    /// Directories to print as one table of segments.
    Table(Vec<PathBuf>),
    /// Files whose contents are printed.
    Files(Vec<PathBuf>),
}

/// Resolves paths to partition directories, each with its selected segments. Prints an error for any other path.
pub(super) fn directories(paths: &[PathBuf], code: &mut Exit, err: &mut dyn Write) -> Vec<(PathBuf, Vec<PathBuf>)> {
    let mut found: Vec<(PathBuf, Vec<PathBuf>)> = Vec::new();
    for path in paths {
        let is_log = path.extension().is_some_and(|extension| extension == "log") && path.is_file();
        let named = if is_log {
            let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            Ok(vec![(parent.to_path_buf(), vec![path.clone()])])
        } else {
            partition_dirs(path).map(|all| {
                let logs = |dir: &PathBuf| segment_files(dir).unwrap_or_default();
                all.into_iter().map(|dir| (dir.clone(), logs(&dir))).collect()
            })
        };
        match named {
            Ok(all) => {
                for (directory, logs) in all {
                    match found.iter_mut().find(|(known, _)| *known == directory) {
                        Some((_, known)) => {
                            known.extend(logs.into_iter().filter(|log| !known.contains(log)).collect::<Vec<_>>())
                        }
                        None => found.push((directory, logs)),
                    }
                }
            }
            Err(failure) => *code = print_error(path, failure, err),
        }
    }
    found
}

/// Groups consecutive paths into directories and files, keeping their order. Prints an error for a directory that
/// cannot be used.
pub(super) fn group_paths(
    paths: &[PathBuf],
    wants_records: bool,
    code: &mut Exit,
    err: &mut dyn Write,
) -> Vec<PathGroup> {
    let mut all = Vec::new();
    for path in paths {
        if !path.is_dir() {
            push_file(&mut all, path.clone());
            continue;
        }
        match partition_dirs(path) {
            Ok(directories) if wants_records => {
                for directory in directories {
                    segment_files(&directory).unwrap_or_default().into_iter().for_each(|log| push_file(&mut all, log));
                }
            }
            Ok(directories) => match all.last_mut() {
                Some(PathGroup::Table(run)) => run.extend(directories),
                _ => all.push(PathGroup::Table(directories)),
            },
            Err(failure) => *code = print_error(path, failure, err),
        }
    }
    all
}

fn push_file(all: &mut Vec<PathGroup>, file: PathBuf) {
    match all.last_mut() {
        Some(PathGroup::Files(run)) => run.push(file),
        _ => all.push(PathGroup::Files(vec![file])),
    }
}

/// Returns the partition directories at or under `path`.
fn partition_dirs(path: &Path) -> Result<Vec<PathBuf>, ShowError> {
    let found = partitions(path)?;
    if found.is_empty() {
        return Err(ShowError::Message("no log segments in this directory".to_owned()));
    }
    Ok(found)
}

fn segment_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(logbus_offline::dump::segments(directory)?.into_iter().map(|(log, _)| log).collect())
}

/// Returns the total size of the log segments at or under `path`, for the progress bar.
pub(super) fn total_bytes(path: &Path) -> u64 {
    if !path.is_dir() {
        return bytes_to_read(path);
    }
    let directories = partitions(path).unwrap_or_default();
    directories.iter().flat_map(|dir| segment_files(dir).unwrap_or_default()).map(|log| bytes_to_read(&log)).sum()
}

/// Returns the size of a log segment or metadata snapshot. Indexes and producer snapshots are small and count as 0.
pub(super) fn bytes_to_read(path: &Path) -> u64 {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("log" | "checkpoint") => path.metadata().map_or(0, |metadata| metadata.len()),
        _ => 0,
    }
}
