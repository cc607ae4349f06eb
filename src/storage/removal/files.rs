//! Deletes, truncates and renames files. Nothing here syncs unless it says so.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use tracing::debug;

use crate::error::{FileError, IoContext as _, found};
use crate::reason::DeleteCause;

/// Returns whether a file's name is that of a segment or of a metadata snapshot, with any suffix.
pub(crate) fn holds_records(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.starts_with(|first: char| first.is_ascii_digit())
        && matches!(name.split('.').nth(1), Some("log" | "checkpoint"))
}

/// Deletes a file, if it exists.
pub fn delete_file(path: &Path, order: DeleteCause) -> Result<(), FileError> {
    debug!(file = %path.display(), ?order, "deleting");
    found(fs::remove_file(path)).map(drop).at("remove", path)
}

/// Deletes a log's directory with its contents, if it exists. If it is a symbolic link, the log's files in the target are
/// deleted too, and the target itself if that leaves it empty.
pub fn delete_dir(path: &Path, order: DeleteCause) -> Result<(), FileError> {
    debug!(dir = %path.display(), ?order, "deleting");
    if path.is_symlink()
        && let Ok(target) = fs::canonicalize(path)
    {
        for entry in fs::read_dir(&target).at("list", &target)? {
            let file = entry.at("list", &target)?.path();
            if belongs_to_log(&file) {
                let removed = if file.is_dir() { fs::remove_dir_all(&file) } else { fs::remove_file(&file) };
                found(removed).at("remove", &file)?;
            }
        }
        // It may be a mount point, or have other files.
        let _ = fs::remove_dir(&target);
    }
    found(fs::remove_dir_all(path)).map(drop).at("remove", path)
}

fn belongs_to_log(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.split_once('.').is_some_and(|(stem, _)| stem.len() == 20 && stem.bytes().all(|byte| byte.is_ascii_digit()))
        || ["logbus-", "partition.metadata", "leader-epoch-checkpoint"].iter().any(|known| name.starts_with(known))
}

/// Renames a file or directory to a name that marks it for deletion. Returns whether it existed.
pub fn retire(path: &Path, to: &Path, order: DeleteCause) -> Result<bool, FileError> {
    debug!(path = %path.display(), ?order, "renaming for deletion");
    found(fs::rename(path, to)).at("rename", path)
}

/// Renames a file over another that may hold records.
pub fn replace(from: &Path, to: &Path, order: DeleteCause) -> Result<(), FileError> {
    debug!(file = %to.display(), ?order, "replacing");
    fs::rename(from, to).at("rename to", to)
}

/// Truncates the open file at `path`. It keeps its modification time, which shows how long a replica has been away.
pub fn truncate(file: &File, path: &Path, size: u64, order: DeleteCause) -> Result<(), FileError> {
    debug!(file = %path.display(), size, ?order, "truncating");
    truncate_keeping_mtime(file, size).at("truncate", path)
}

pub(crate) fn truncate_keeping_mtime(file: &File, size: u64) -> io::Result<()> {
    let modified = file.metadata()?.modified()?;
    file.set_len(size)?;
    // Only the file's owner may set the time, and a truncation must not fail for that.
    let _ = file.set_modified(modified);
    Ok(())
}

/// Renames a file or directory, and fails if something has the new name. The caller must own the directory.
pub fn rename(from: &Path, to: &Path) -> Result<(), FileError> {
    if found(fs::symlink_metadata(to).map(drop)).at("stat", to)? {
        return Err(io::ErrorKind::AlreadyExists.into()).at("rename to", to);
    }
    fs::rename(from, to).at("rename", from)
}

/// Removes a file that holds no records, such as an index or a marker. Returns whether it existed.
pub fn remove_derived(path: &Path) -> Result<bool, FileError> {
    refuse_records(path).and_then(|()| found(fs::remove_file(path))).at("remove", path)
}

/// Renames a file over one that holds no records.
pub fn replace_derived(from: &Path, to: &Path) -> Result<(), FileError> {
    if holds_records(to) { rename(from, to) } else { fs::rename(from, to).at("rename to", to) }
}

/// Resizes the open file at `path`, which holds no records.
pub fn resize_derived(file: &File, path: &Path, size: u64) -> Result<(), FileError> {
    refuse_records(path).and_then(|()| file.set_len(size)).at("resize", path)
}

fn refuse_records(path: &Path) -> io::Result<()> {
    if holds_records(path) { Err(io::Error::other("it may hold records; report this as a bug")) } else { Ok(()) }
}

/// Syncs a directory, which makes file creations, renames and removals in it durable.
pub fn sync_dir(dir: &Path) -> Result<(), FileError> {
    File::open(dir).and_then(|dir| sync_open_dir(&dir)).at("sync", dir)
}

/// Syncs a directory that is open. A failure never counts as a full disk, whatever its cause: callers go on after a full
/// disk, but nothing may rely on entries that could not be synced.
pub fn sync_open_dir(dir: &File) -> io::Result<()> {
    dir.sync_all().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: &str = "00000000000000000007.log";

    #[test]
    fn a_segment_cannot_be_removed_or_replaced_without_an_order() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("other");
        fs::write(&other, "other").unwrap();
        for name in [SEGMENT, "00000000000000000007.log.swap", "00000000000000000007-0000000001.checkpoint"] {
            let path = dir.path().join(name);
            fs::write(&path, "records").unwrap();
            assert!(remove_derived(&path).is_err());
            assert!(replace_derived(&other, &path).is_err());
            assert!(rename(&other, &path).is_err());
            assert!(resize_derived(&File::options().write(true).open(&path).unwrap(), &path, 0).is_err());
            assert_eq!(fs::read(&path).unwrap(), b"records");
        }
        assert!(remove_derived(&other).unwrap());
        assert!(!remove_derived(&other).unwrap());
    }

    #[test]
    fn deleting_a_linked_directory_deletes_only_the_files_of_the_log() {
        let root = tempfile::tempdir().unwrap();
        let target = root.path().join("disk");
        let link = root.path().join("t-0");
        fs::create_dir(&target).unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        [SEGMENT, "partition.metadata", "notes.txt"].iter().for_each(|name| fs::write(link.join(name), "x").unwrap());
        delete_dir(&link, DeleteCause::TopicDeleted).unwrap();
        let left: Vec<_> = fs::read_dir(&target).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!((left, link.is_symlink()), (vec!["notes.txt".into()], false));
    }
}
