//! Keeps the files that a restore writes usable for the broker's user, also under sudo.

use std::fs::{self, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::Path;

use crate::Error;
use crate::error::IoContext as _;

/// The owner and mode of a directory that the broker has created.
pub(super) struct Owner(Metadata);

impl Owner {
    pub(super) fn of(dir: &Path) -> Result<Owner, Error> {
        Ok(Owner(fs::metadata(dir).at("stat", dir)?))
    }

    /// Gives a new file or directory the owner and mode that the broker would have given it.
    pub(super) fn adopt(&self, path: &Path) -> Result<(), Error> {
        self.apply(path, self.0.mode() & if path.is_dir() { 0o7777 } else { 0o666 })
    }

    /// Runs `write`, which may create or replace the file at `path`, and keeps the file's mode.
    pub(super) fn keep<T>(&self, path: &Path, write: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        let before = fs::symlink_metadata(path).ok();
        let result = write()?;
        match (before, fs::symlink_metadata(path)) {
            // A file of root's is left from an interrupted restore.
            (Some(old), Ok(new)) if old.ino() == new.ino() && old.uid() != 0 => {}
            (Some(old), _) => self.apply(path, old.mode() & 0o777)?,
            (None, _) => self.adopt(path)?,
        }
        Ok(result)
    }

    fn apply(&self, path: &Path, mode: u32) -> Result<(), Error> {
        let Some(file) = fs::symlink_metadata(path).ok().filter(|file| !file.is_symlink()) else { return Ok(()) };
        if file.mode() & 0o7777 != mode {
            fs::set_permissions(path, Permissions::from_mode(mode)).at("set the mode of", path)?;
        }
        if file.uid() != self.0.uid() {
            lchown(path, Some(self.0.uid()), Some(self.0.gid())).at("set the owner of", path)?;
        }
        Ok(())
    }
}
