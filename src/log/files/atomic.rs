//! Replacing a file so that after a crash either the old or the new content stands, never a part.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::error::{IoContext, LogError};
use crate::open_files::OPEN_FILES;

/// Writes `content` to `<path>.tmp`, syncs it, renames it to `path` and syncs the directory.
///
/// # Errors
/// [`LogError::Io`]; the old content stands unless the last step failed.
pub fn write_atomically(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let mut tmp = path.as_os_str().to_owned();
    tmp.push(".tmp");
    let tmp = Path::new(&tmp);
    let mut file = OPEN_FILES.with_room(|| File::create(tmp)).at("create", tmp)?;
    let written = file.write_all(content).at("write to", tmp).and_then(|()| file.sync_all().at("sync", tmp));
    drop(file);
    or_without(tmp, written)?;
    fs::rename(tmp, path).at("rename to", path)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// Writes `content` over that of a file which is there, for the hour in which there is no room for a second one. Only for text
/// of less than a sector, where blanks at the end mean nothing: a crash leaves the old or the new content of such a one.
///
/// # Errors
/// [`LogError::Io`]; also if the file is not there.
pub fn write_over(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let file = OPEN_FILES.with_room(|| OpenOptions::new().write(true).open(path)).at("open", path)?;
    let mut content = content.to_vec();
    let length = usize::try_from(file.metadata().at("stat", path)?.len()).unwrap_or(0);
    content.resize(content.len().max(length), b' ');
    file.write_all_at(&content, 0).at("write to", path)?;
    file.sync_all().at("sync", path)
}

/// Writes `content` to `<path>.tmp` and renames it to `path`. Whoever reads it finds the old or the new content as long as the
/// system runs; after a crash of the system there may be neither.
///
/// # Errors
/// [`LogError::Io`]; the old content stands.
pub fn replace_unsynced(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let mut tmp = path.as_os_str().to_owned();
    tmp.push(".tmp");
    let tmp = Path::new(&tmp);
    or_without(tmp, OPEN_FILES.with_room(|| fs::write(tmp, content)).at("write to", tmp))?;
    fs::rename(tmp, path).at("rename to", path)
}

/// The same where there is no room for a second file: a crash may leave a mixture. Only for what can be found out again.
///
/// # Errors
/// [`LogError::Io`]; also if the file is not there.
pub fn write_over_unsynced(path: &Path, content: &[u8]) -> Result<(), LogError> {
    let file = OPEN_FILES.with_room(|| OpenOptions::new().write(true).open(path)).at("open", path)?;
    file.write_all_at(content, 0).at("write to", path)?;
    file.set_len(content.len() as u64).at("resize", path)
}

/// Removes what could not be written whole: where a disk is full, its part would keep it so.
fn or_without(tmp: &Path, written: Result<(), LogError>) -> Result<(), LogError> {
    if written.is_err() {
        // The first fault is the one to tell.
        let _ = fs::remove_file(tmp);
    }
    written
}

/// Syncs a directory: makes names created, renamed or removed in it durable.
pub fn sync_dir(dir: &Path) -> Result<(), LogError> {
    // A bare file name has the empty path as its parent.
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    OPEN_FILES.with_room(|| File::open(dir)).and_then(|d| d.sync_all()).at("sync", dir)
}
