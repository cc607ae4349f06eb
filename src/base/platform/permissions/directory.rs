//! Closes an existing directory of data to other users, with as few changes as possible.

use std::fs::{self, DirEntry, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::process::{getegid, geteuid, getgroups};

use super::{OTHERS, close_to_others};

const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;

/// The first path that other users can still read.
#[derive(Debug)]
pub struct StillOpen {
    /// The file or directory.
    pub path: PathBuf,
    /// The reason why its mode was not changed.
    pub error: io::Error,
}

/// Closes the data in `dir` to other users. `is_data` takes the name of an entry and whether it is a directory.
///
/// One change of `dir` closes everything below it. If `dir` is shared with other programs or belongs to another user,
/// as the root of a Kubernetes volume does, its entries are closed instead.
///
/// Call this before locking a file in `dir`, because closing any descriptor of a file releases its POSIX lock.
///
/// # Errors
/// [`StillOpen`], after everything else has been closed.
pub fn close_directory(dir: &Path, is_data: &dyn Fn(&str, bool) -> bool) -> Result<(), StillOpen> {
    let failed = |error| StillOpen { path: dir.to_owned(), error };
    let found = fs::metadata(dir).map_err(failed)?;
    if found.mode() & OTHERS == 0 {
        return Ok(());
    }

    let mut data = Vec::new();
    let mut is_shared = found.mode() & STICKY != 0;
    for entry in list(dir)? {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_data(&name, is_dir) {
            data.push(entry);
        } else {
            // File systems add directories of their own, such as `.snapshot`.
            is_shared |= is_dir && name != "lost+found" && !name.starts_with('.');
        }
    }

    if !is_shared && keeps_setgid(&found) && File::open(dir).and_then(|dir| close_to_others(&dir)).is_ok() {
        return Ok(());
    }
    close_entries(&data)
}

fn list(dir: &Path) -> Result<Vec<DirEntry>, StillOpen> {
    fs::read_dir(dir).and_then(Iterator::collect).map_err(|error| StillOpen { path: dir.to_owned(), error })
}

fn close_entries(entries: &[DirEntry]) -> Result<(), StillOpen> {
    let mut result = Ok(());
    for entry in entries {
        let closed = close_entry(entry);
        result = result.and(closed);
    }
    result
}

fn close_entry(entry: &DirEntry) -> Result<(), StillOpen> {
    let path = entry.path();
    // An entry that was deleted meanwhile needs nothing.
    let Ok(found) = entry.metadata() else { return Ok(()) };
    if found.mode() & OTHERS == 0 || !(found.is_file() || found.is_dir()) {
        return Ok(());
    }

    if found.is_file() {
        return close_without_following(&path).map_err(|error| StillOpen { path, error });
    }
    if keeps_setgid(&found) && close_without_following(&path).is_ok() {
        return Ok(());
    }
    close_entries(&list(&path)?)
}

/// Another user who can write to the directory may have replaced the entry with a link or a pipe.
fn close_without_following(path: &Path) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    close_to_others(&File::from(rustix::fs::open(path, flags, Mode::empty())?))
}

/// Returns false if `chmod` would clear the setgid bit, which the kernel does for a user outside the directory's group.
fn keeps_setgid(dir: &Metadata) -> bool {
    dir.mode() & SETGID == 0
        || geteuid().is_root()
        || getegid().as_raw() == dir.gid()
        || getgroups().is_ok_and(|groups| groups.iter().any(|group| group.as_raw() == dir.gid()))
}
