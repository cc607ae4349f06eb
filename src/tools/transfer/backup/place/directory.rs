//! A backup in a directory. The operating system releases its lock when the writer exits.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, IoSlice, Read, Write};
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;

use super::super::io_error;
use super::{LOCK, Listing, MANIFEST, NewFile, Place, in_use};
use logbus_bucket::Version;
use logbus_log::files::write_atomically;
use logbus_ops::{OpsError, Result};

/// Number of bytes after which writeback is started.
const WRITEBACK_BYTES: u64 = 8 << 20;

#[derive(Debug)]
pub(super) struct Directory(pub(super) PathBuf);

impl Directory {
    fn write_error(&self, error: &io::Error) -> OpsError {
        io_error("write to", self, error)
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl Place for Directory {
    fn name_of(&self, file: &str) -> String {
        self.0.join(file).display().to_string()
    }

    fn prepare(&self) -> Result<()> {
        fs::create_dir_all(&self.0).map_err(|e| self.write_error(&e))
    }

    fn list(&self) -> Result<Listing> {
        let mut listing = Listing::new();
        for entry in fs::read_dir(&self.0).map_err(|e| io_error("read", self, &e))? {
            let entry = entry.map_err(|e| io_error("read", self, &e))?;
            match fs::metadata(entry.path()) {
                Ok(found) => listing.insert(entry.file_name().to_string_lossy().into_owned(), found.len()),
                Err(e) if e.kind() == io::ErrorKind::NotFound => None,
                Err(e) => return Err(io_error("read", entry.path().display(), &e)),
            };
        }
        Ok(listing)
    }

    fn read_manifest(&self) -> Result<Option<(Bytes, Option<Version>)>> {
        match fs::read(self.0.join(MANIFEST)) {
            Ok(json) => Ok(Some((json.into(), None))),
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                fs::metadata(&self.0).map(|_| None).map_err(|e| io_error("read", self, &e))
            }
            Err(e) => Err(io_error("read", self.name_of(MANIFEST), &e)),
        }
    }

    fn open(&self, file: &str, bytes: u64) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(File::open(self.0.join(file))?.take(bytes)))
    }

    fn lock(&self, _: &AtomicBool) -> Result<Box<dyn Send>> {
        let lock = File::create(self.0.join(LOCK)).map_err(|e| self.write_error(&e))?;
        match lock.try_lock() {
            Ok(()) => Ok(Box::new(lock)),
            Err(TryLockError::WouldBlock) => Err(in_use(self)),
            Err(TryLockError::Error(e)) => Err(self.write_error(&e)),
        }
    }

    fn save_manifest(&self, json: String, _: Option<&Version>) -> Result<Option<Version>> {
        write_atomically(&self.0.join(MANIFEST), json.as_bytes()).map_err(|e| self.write_error(&e.into_io()))?;
        Ok(None)
    }

    fn create(&self, file: &str) -> io::Result<Box<dyn NewFile>> {
        Ok(Box::new(LocalFile { file: File::create_new(self.0.join(file))?, size: 0, writeback_started_to: 0 }))
    }

    fn truncate(&self, file: &str, bytes: u64) -> Result<()> {
        let opened = File::options().write(true).open(self.0.join(file));
        opened.and_then(|file| file.set_len(bytes)).map_err(|e| self.write_error(&e))
    }

    fn delete(&self, file: &str) -> Result<()> {
        fs::remove_file(self.0.join(file)).map_err(|e| io_error("delete", self.name_of(file), &e))
    }

    fn has_expiring_locks(&self) -> bool {
        false
    }

    fn checkpoint_interval(&self) -> Duration {
        Duration::from_secs(1)
    }
}

struct LocalFile {
    file: File,
    size: u64,
    writeback_started_to: u64,
}

impl Write for LocalFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let written = self.file.write_vectored(slices)?;
        self.size += written as u64;
        if self.size - self.writeback_started_to >= WRITEBACK_BYTES {
            // This starts writeback without waiting for it, so that a checkpoint has little left to sync. It also drops
            // the pages that are already on disk, which keeps a backup from evicting a broker's page cache.
            let _ = logbus_platform::file::evict(&self.file, 0, NonZeroU64::new(self.size));
            self.writeback_started_to = self.size;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl NewFile for LocalFile {
    fn sync(self: Box<Self>) -> io::Result<Option<Box<dyn NewFile>>> {
        self.file.sync_data()?;
        Ok(Some(self))
    }
}
