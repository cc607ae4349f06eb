//! A backup directory: numbered data files, and a manifest that states how much of them is valid.
//!
//! Data is synced before the manifest that refers to it is renamed into place. After a crash, the manifest therefore
//! describes an intact backup, and the next run discards whatever was written after it.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use super::manifest::{DataFile, Manifest};
use super::{damaged, io_error};
use crate::{OpsError, Result};
use logbus_log::LogError;
use logbus_log::files::write_atomically;

const MANIFEST: &str = "manifest.json";
/// The temporary file of [`write_atomically`].
const NEW_MANIFEST: &str = "manifest.json.tmp";
const LOCK: &str = "lock";

/// Returns the path of the data file at `index` in the manifest's list.
pub(super) fn data_path(directory: &Path, index: usize) -> PathBuf {
    directory.join(format!("{index:08}.records"))
}

/// Reads a directory's manifest, and checks that the data files exist and are long enough.
pub(super) fn read_manifest(directory: &Path) -> Result<Option<Manifest>> {
    let path = directory.join(MANIFEST);
    let manifest = match fs::read(&path) {
        Ok(json) => Manifest::decode(&path.display().to_string(), &json)?,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(io_error("read", path.display(), &e)),
    };
    for (index, DataFile { bytes, .. }) in manifest.files.iter().enumerate() {
        let path = data_path(directory, index);
        match fs::metadata(&path).map(|metadata| metadata.len()) {
            Ok(found) if found >= *bytes => {}
            Ok(found) => return Err(damaged(path.display(), format!("the file has only {found} of {bytes} bytes"))),
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                return Err(damaged(path.display(), "the file is missing"));
            }
            Err(e) => return Err(io_error("read", path.display(), &e)),
        }
    }
    Ok(Some(manifest))
}

/// A backup directory that is locked for writing.
pub(super) struct Directory {
    pub(super) path: PathBuf,
    _lock: File,
}

impl Directory {
    /// Opens or creates a backup directory, and returns it with its manifest.
    pub(super) fn open(path: &Path) -> Result<(Directory, Manifest)> {
        let failed = |e: io::Error| io_error("write to", path.display(), &e);
        // The files hold records that ACLs protect in the cluster.
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed)?;
        if !path.join(MANIFEST).exists() && !is_unused(path).map_err(failed)? {
            let message = format!("{} is not empty, and has no {MANIFEST}", path.display());
            return Err(OpsError::blocked(message, "choose a new or empty directory"));
        }
        let lock = File::create(path.join(LOCK)).map_err(failed)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::Error(e) => failed(e),
            TryLockError::WouldBlock => OpsError::blocked(
                format!("another process is writing to the backup in {}", path.display()),
                "wait until it has finished",
            ),
        })?;
        let directory = Directory { path: path.to_owned(), _lock: lock };
        let Some(manifest) = read_manifest(path)? else { return Ok((directory, Manifest::default())) };
        if !manifest.is_complete() {
            directory.discard_unlisted_data(&manifest.files).map_err(failed)?;
        }
        Ok((directory, manifest))
    }

    /// Removes what a killed run wrote after its last checkpoint.
    fn discard_unlisted_data(&self, files: &[DataFile]) -> io::Result<()> {
        if let Some(last) = files.last() {
            File::options().write(true).open(data_path(&self.path, files.len() - 1))?.set_len(last.bytes)?;
        }
        let unlisted: Vec<PathBuf> =
            (files.len()..).map(|index| data_path(&self.path, index)).take_while(|path| path.exists()).collect();
        // Last file first, so that another kill leaves no hole in the numbering.
        unlisted.iter().rev().try_for_each(fs::remove_file)
    }

    /// Replaces the manifest atomically and durably.
    pub(super) fn save_manifest(&self, json: &str) -> io::Result<()> {
        write_atomically(&self.path.join(MANIFEST), json.as_bytes()).map_err(LogError::into_io)
    }
}

/// Returns whether a directory is empty, apart from what a new file system or a run killed at its start leaves there.
fn is_unused(path: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        if ![LOCK, NEW_MANIFEST, "lost+found"].iter().any(|known| name == *known) {
            return Ok(false);
        }
    }
    Ok(true)
}
