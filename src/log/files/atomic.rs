//! Atomic file replacement: after a crash, a file has either its old or its new content.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::error::{IoContext, LogError};
use crate::open_files::OPEN_FILES;

/// Writes `content` to `<path>.tmp`, syncs it, renames it to `path` and syncs the directory.
///
/// # Errors
/// [`LogError::Io`]. The old content is kept unless the last step failed.
pub fn write_atomically(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let mut tmp = path.as_os_str().to_owned();
    tmp.push(".tmp");
    let tmp = Path::new(&tmp);
    let mut file = OPEN_FILES.open_with_retry(|| File::create(tmp)).at("create", tmp)?;
    let written = file.write_all(content).at("write to", tmp).and_then(|()| file.sync_all().at("sync", tmp));
    drop(file);
    remove_on_error(tmp, written)?;
    fs::rename(tmp, path).at("rename to", path)?;
    path.parent().map_or(Ok(()), sync_dir)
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
pub fn replace_unsynced(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let mut tmp = path.as_os_str().to_owned();
    tmp.push(".tmp");
    let tmp = Path::new(&tmp);
    remove_on_error(tmp, OPEN_FILES.open_with_retry(|| fs::write(tmp, content)).at("write to", tmp))?;
    fs::rename(tmp, path).at("rename to", path)
}

/// Overwrites a file in place without syncing, for use when the disk is full. A crash may leave mixed content, so use
/// it only for data that can be rebuilt.
///
/// # Errors
/// [`LogError::Io`], also if the file does not exist.
pub fn write_over_unsynced(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let file = OPEN_FILES.open_with_retry(|| OpenOptions::new().write(true).open(path)).at("open", path)?;
    file.write_all_at(content, 0).at("write to", path)?;
    file.set_len(content.len() as u64).at("resize", path)
}

/// Removes the temporary file if the write failed, so that it does not keep a full disk full.
fn remove_on_error(tmp: &Path, written: Result<(), LogError>) -> Result<(), LogError> {
    if written.is_err() {
        // The write error is the one to report.
        let _ = fs::remove_file(tmp);
    }
    written
}

/// Syncs a directory, which makes file creations, renames and removals in it durable.
pub fn sync_dir(dir: &Path) -> Result<(), LogError> {
    // A bare file name has the empty path as its parent.
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    OPEN_FILES.open_with_retry(|| File::open(dir)).and_then(|d| d.sync_all()).at("sync", dir)
}
