//! Keeps the files that a tool writes usable for the broker's user, also under sudo.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::Path;

use crate::error::{FileError, IoContext as _};

/// The owner and mode of a file or directory that the broker has created.
#[derive(Clone, Copy, Debug)]
pub struct Owner {
    user: u32,
    group: u32,
    mode: u32,
}

impl Owner {
    /// Reads the owner and mode of `path`.
    pub fn of(path: &Path) -> Result<Owner, FileError> {
        let found = fs::metadata(path).at("stat", path)?;
        Ok(Owner { user: found.uid(), group: found.gid(), mode: found.mode() })
    }

    /// Returns this owner with the mode of another file, if that exists.
    #[must_use]
    pub fn with_mode_of(self, path: &Path) -> Owner {
        Owner { mode: fs::metadata(path).map_or(self.mode, |found| found.mode()), ..self }
    }

    /// Gives a new file or directory the owner and mode that the broker would have given it.
    pub fn adopt(&self, path: &Path) -> Result<(), FileError> {
        self.apply(path, self.mode & if path.is_dir() { 0o7777 } else { 0o666 })
    }

    /// Runs `write`, which may create or replace the file at `path`, and keeps the file's mode.
    pub fn keep<T, E: From<FileError>>(&self, path: &Path, write: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let before = fs::symlink_metadata(path).ok();
        let result = write()?;
        match (before, fs::symlink_metadata(path)) {
            // A file of root's is left from an interrupted run.
            (Some(old), Ok(new)) if old.ino() == new.ino() && old.uid() != 0 => {}
            (Some(old), _) => self.apply(path, old.mode() & 0o777)?,
            (None, _) => self.adopt(path)?,
        }
        Ok(result)
    }

    fn apply(&self, path: &Path, mode: u32) -> Result<(), FileError> {
        let Some(file) = fs::symlink_metadata(path).ok().filter(|file| !file.is_symlink()) else { return Ok(()) };
        if file.mode() & 0o7777 != mode {
            fs::set_permissions(path, Permissions::from_mode(mode)).at("set the mode of", path)?;
        }
        if (file.uid(), file.gid()) == (self.user, self.group) {
            return Ok(());
        }
        match lchown(path, Some(self.user), Some(self.group)) {
            // The broker's user need not be a member of the group.
            Err(_) if file.uid() == self.user => Ok(()),
            changed => changed.at("set the owner of", path),
        }
    }
}
