//! One writer's changes to a backup. These rules keep the backup intact wherever the writer is killed or paused:
//!
//! - A data file is durable before a manifest lists it, and is deleted only after a manifest without it is saved.
//! - A manifest replaces only the one that its writer read or wrote last, and names that writer. The first commit of a
//!   session therefore stops all earlier writers. A session creates no file before that commit.
//! - Leftovers are listed before the first commit and deleted after it, so they cannot belong to a later writer.
//! - Where a stopped writer can still create and delete files, no file name is used twice.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::frame::{self, Records};
use super::io_error;
use super::manifest::{FileEntry, Manifest, is_data_file, numbered_name};
use super::place::{self, LOCK, Listing, Location, MANIFEST, NewFile, Place, Stored};
use logbus_bucket::Version;
use logbus_model::TimestampMs;
use logbus_ops::{OpsError, Result};

/// The files that a new file system, or a run that was killed at its start, leaves in a place.
const HARMLESS_FILES: [&str; 3] = [LOCK, "manifest.json.tmp", "lost+found"];

/// A backup that is locked for writing.
pub(super) struct Session {
    pub(super) place: Arc<dyn Place>,
    id: String,
    files_created: usize,
    version: Option<Version>,
    /// The data files that exist, with the sizes that they had when the session began.
    existing: Listing,
    _lock: Box<dyn Send>,
}

impl Session {
    /// Locks a backup, or a place for a new one, and returns its manifest.
    pub(super) fn open(Location(place): &Location, stop: &AtomicBool) -> Result<(Session, Manifest)> {
        place.prepare()?;
        let listing = place.list()?;
        if !listing.contains_key(MANIFEST) && listing.keys().any(|name| !HARMLESS_FILES.contains(&name.as_str())) {
            let message = format!("{place} is not empty, and has no {MANIFEST}");
            return Err(OpsError::blocked(message, "choose a new or empty directory"));
        }
        let lock = place.lock(stop)?;
        let (manifest, version, mut existing) = match place::inspect(&**place)? {
            Some(Stored { manifest, version, listing }) => (manifest, version, listing),
            None => Default::default(),
        };
        existing.retain(|name, _| is_data_file(name));
        let id = format!("{}-{:016x}", TimestampMs::now().0, uuid::Uuid::new_v4().as_u64_pair().1);
        Ok((Session { place: Arc::clone(place), id, files_created: 0, version, existing, _lock: lock }, manifest))
    }

    /// Saves a manifest, and then removes the data that it does not list.
    pub(super) fn commit(&mut self, manifest: &mut Manifest) -> Result<()> {
        manifest.writer = Some(self.id.clone());
        let json = manifest.encode().map_err(|e| io_error("write to", &self.place, &e.into()))?;
        self.version = self.place.save_manifest(json, self.version.as_ref())?;
        let mut listed = HashSet::new();
        for (name, file) in manifest.named_files() {
            if self.existing.insert(name.clone(), 0).is_some_and(|size| size > file.bytes) {
                self.place.truncate(&name, file.bytes)?;
            }
            listed.insert(name);
        }
        let unlisted: Vec<(String, u64)> = self.existing.extract_if(.., |name, _| !listed.contains(name)).collect();
        unlisted.iter().try_for_each(|(name, _)| self.place.delete(name))
    }

    /// Starts the data file that follows `files`. It is numbered, as the manual describes, unless a stopped writer
    /// could use the same name or the backup already has named files.
    pub(super) fn create_next_file(&mut self, files: &[FileEntry]) -> Result<OpenFile> {
        if self.place.has_expiring_locks() || files.iter().any(|file| file.name.is_some()) {
            return self.create_named_file();
        }
        OpenFile::create(&*self.place, &numbered_name(files.len()), None)
    }

    /// Starts a data file with a name that was never used.
    pub(super) fn create_named_file(&mut self) -> Result<OpenFile> {
        let name = format!("{}-{}", self.id, numbered_name(self.files_created));
        self.files_created += 1;
        OpenFile::create(&*self.place, &name, Some(name.clone()))
    }
}

/// A data file that is being written.
pub(super) struct OpenFile {
    output: Box<dyn NewFile>,
    /// The name of its place, for errors.
    place: String,
    pub(super) entry: FileEntry,
}

impl OpenFile {
    fn create(place: &dyn Place, file: &str, name: Option<String>) -> Result<OpenFile> {
        let mut output = place.create(file).map_err(|e| io_error("write to", place, &e))?;
        let content = frame::write_header(&mut output).map_err(|e| io_error("write to", place, &e))?;
        Ok(OpenFile { output, place: place.to_string(), entry: FileEntry { name, ..content.into() } })
    }

    pub(super) fn append(&mut self, records: &Records) -> Result<()> {
        let mut content = self.entry.content();
        let written = frame::write_records(&mut self.output, &mut content, records);
        written.map_err(|e| io_error("write to", &self.place, &e))?;
        (self.entry.bytes, self.entry.checksum) = (content.bytes, content.checksum);
        let timestamps = records.batches.iter().map(|batch| batch.header.max_timestamp.0);
        self.entry.oldest_ms = timestamps.chain(self.entry.oldest_ms).min();
        Ok(())
    }

    /// Makes the file durable. Returns its entry for the manifest, and the file if more can be appended to it.
    pub(super) fn sync(self) -> Result<(FileEntry, Option<OpenFile>)> {
        let OpenFile { output, place, entry } = self;
        let output = output.sync().map_err(|e| io_error("write to", &place, &e))?;
        Ok((entry.clone(), output.map(|output| OpenFile { output, place, entry })))
    }
}
