//! Atomic file replacement: after a crash, a file has either its old or its new content.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use crate::error::{IoContext, LogError};
use crate::open_files::OPEN_FILES;
use logbus_removal::{DeleteCause, delete_file, replace_derived, resize_derived, sync_open_dir};

/// The requirements of a file that [`replace_file`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileClass {
    /// Survives a system crash.
    Durable,
    /// Survives a system crash, and only its owner may read it.
    Private,
    /// Can be rebuilt, so it is not synced.
    Cache,
}

/// Replaces a file in a directory that other programs also use. The temporary file has a unique name, so it never
/// overwrites another file, and concurrent writers do not mix their content.
///
/// # Errors
/// The operating system's error. The old content is kept unless syncing the directory failed.
pub fn replace_file(path: &Path, content: &[u8], class: FileClass) -> io::Result<()> {
    let tmp = path.with_file_name(format!(".logbus-{}.tmp", uuid::Uuid::new_v4().simple()));
    write_and_rename(&tmp, path, content, class).map_err(|error| {
        // No later write reuses this name. The first error is the one to report.
        let _ = delete_file(&tmp, DeleteCause::Abandoned);
        error.into_io()
    })
}

fn write_and_rename(tmp: &Path, path: &Path, content: &[u8], class: FileClass) -> Result<(), LogError> {
    let is_synced = class != FileClass::Cache;
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(if class == FileClass::Private { 0o600 } else { 0o666 });
    let mut file = OPEN_FILES.open_with_retry(|| options.open(tmp)).at("create", tmp)?;
    let written = file.write_all(content).at("write to", tmp);
    let written = written.and_then(|()| if is_synced { file.sync_all().at("sync", tmp) } else { Ok(()) });
    drop(file);
    remove_on_error(tmp, written)?;
    replace_derived(tmp, path)?;
    path.parent().filter(|_| is_synced).map_or(Ok(()), sync_dir)
}

/// Writes `content` to `<path>.tmp`, syncs it, renames it to `path` and syncs the directory. The temporary name is
/// Kafka's, and is safe only in a directory that this process has locked.
///
/// # Errors
/// [`LogError::Io`]. The old content is kept unless the last step failed.
pub fn write_atomically(path: &Path, content: &[u8]) -> Result<(), LogError> {
    write_and_rename(&path.with_added_extension("tmp"), path, content, FileClass::Durable)
}

/// Overwrites an existing file in place, for use when the disk is too full for a temporary file.
///
/// This is atomic only for content smaller than a sector. The content is padded with spaces, so the format must ignore
/// trailing spaces.
///
/// # Errors
/// [`LogError::Io`], also if the file does not exist.
pub fn write_over(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let file = OPEN_FILES.open_with_retry(|| OpenOptions::new().write(true).open(path)).at("open", path)?;
    let mut content = content.to_vec();
    let length = usize::try_from(file.metadata().at("stat", path)?.len()).unwrap_or(0);
    content.resize(content.len().max(length), b' ');
    file.write_all_at(&content, 0).at("write to", path)?;
    file.sync_all().at("sync", path)
}

/// Writes `content` to `<path>.tmp` and renames it to `path`, without syncing. Readers see the old or the new content
/// while the system is up. A system crash may lose both.
///
/// # Errors
/// [`LogError::Io`]. The old content is kept.
pub(crate) fn replace_unsynced(path: &Path, content: &[u8]) -> Result<(), LogError> {
    write_and_rename(&path.with_added_extension("tmp"), path, content, FileClass::Cache)
}

/// Overwrites a file in place without syncing, for use when the disk is full. A crash may leave mixed content, so use
/// it only for data that can be rebuilt.
///
/// # Errors
/// [`LogError::Io`], also if the file does not exist.
pub(crate) fn write_over_unsynced(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let file = OPEN_FILES.open_with_retry(|| OpenOptions::new().write(true).open(path)).at("open", path)?;
    file.write_all_at(content, 0).at("write to", path)?;
    Ok(resize_derived(&file, path, content.len() as u64)?)
}

/// Removes the temporary file if the write failed, so that it does not keep a full disk full.
fn remove_on_error(tmp: &Path, written: Result<(), LogError>) -> Result<(), LogError> {
    if written.is_err() {
        // The write error is the one to report.
        let _ = delete_file(tmp, DeleteCause::Abandoned);
    }
    written
}

/// Syncs a directory, which makes file creations, renames and removals in it durable.
pub fn sync_dir(dir: &Path) -> Result<(), LogError> {
    // A bare file name has the empty path as its parent.
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    OPEN_FILES.open_with_retry(|| File::open(dir)).and_then(|dir| sync_open_dir(&dir)).at("sync", dir)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn concurrent_replacements_touch_no_other_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = &dir.path().join("job.a");
        let others = ["job.tmp", "job.a.tmp"].map(|name| dir.path().join(name));
        others.iter().for_each(|other| fs::write(other, "unrelated").unwrap());
        std::thread::scope(|scope| {
            for byte in 0..4 {
                scope.spawn(move || (0..50).for_each(|_| replace_file(path, &[byte; 999], FileClass::Cache).unwrap()));
            }
        });
        let content = fs::read(path).unwrap();
        assert_eq!(content, [content[0]; 999]);
        assert_eq!(others.map(|other| fs::read_to_string(other).unwrap()), ["unrelated"; 2]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }

    #[test]
    fn a_failed_replacement_leaves_no_temporary_file() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("taken")).unwrap();
        let error = replace_file(&dir.path().join("taken"), b"new", FileClass::Durable).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::IsADirectory);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_private_file_does_not_inherit_the_old_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret");
        fs::write(&path, "old").unwrap();
        replace_file(&path, b"new", FileClass::Private).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
