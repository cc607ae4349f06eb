//! The places that hold a backup: a manifest, and the data files that it lists.
//!
//! A [`Place`] only stores files. The rules that keep a backup intact are in `session`, for every kind of place.

mod blocking;
mod bucket;
mod directory;
mod lease;

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;

use super::damaged;
use super::manifest::{FileEntry, Manifest};
pub(super) use bucket::{BucketPlace, bucket_error};
use logbus_bucket::{Bucket, BucketOptions, BucketUrl, Version};
use logbus_ops::{OpsError, Result};

pub(super) const MANIFEST: &str = "manifest.json";
pub(super) const LOCK: &str = "lock";

/// The sizes of a place's files, by name.
pub(super) type Listing = BTreeMap<String, u64>;

/// A directory or a bucket. Every call blocks.
pub(super) trait Place: Debug + Display + Send + Sync {
    /// Returns the path or URL of a file.
    fn name_of(&self, file: &str) -> String;
    /// Creates the place if it is a missing directory.
    fn prepare(&self) -> Result<()>;
    fn list(&self) -> Result<Listing>;
    /// Returns the manifest's text, and its version if the place has versions.
    fn read_manifest(&self) -> Result<Option<(Bytes, Option<Version>)>>;
    /// Reads the first `bytes` of a file.
    fn open(&self, file: &str, bytes: u64) -> io::Result<Box<dyn Read>>;
    /// Keeps other writers away until the result is dropped.
    fn lock(&self, stop: &AtomicBool) -> Result<Box<dyn Send>>;
    /// Replaces the manifest atomically and durably. Fails if another writer has replaced the `previous` version.
    fn save_manifest(&self, json: String, previous: Option<&Version>) -> Result<Option<Version>>;
    fn create(&self, file: &str) -> io::Result<Box<dyn NewFile>>;
    /// Removes the bytes that were appended to a file after its last checkpoint.
    fn truncate(&self, file: &str, bytes: u64) -> Result<()>;
    fn delete(&self, file: &str) -> Result<()>;
    /// Returns whether a writer that has lost its lock can still create and delete files.
    fn has_expiring_locks(&self) -> bool;
    /// Returns the time between checkpoints that keeps their cost low.
    fn checkpoint_interval(&self) -> Duration;
}

/// A data file that is being written.
pub(super) trait NewFile: Write + Send {
    /// Makes the content durable. Returns the file again if more can be appended to it.
    fn sync(self: Box<Self>) -> io::Result<Option<Box<dyn NewFile>>>;
}

/// The directory or the bucket URL of a backup.
#[derive(Clone, Debug)]
pub struct Location(pub(super) Arc<dyn Place>);

impl Location {
    /// Returns the location of a directory.
    pub fn directory(path: &Path) -> Location {
        Location(Arc::new(directory::Directory(path.to_owned())))
    }

    /// Returns the location of a URL, or `None` if `path` is not one. Credentials come from the environment.
    ///
    /// # Errors
    /// Fails if the URL or the store's configuration is invalid.
    pub fn from_url(path: &Path, request_timeout: Duration) -> Result<Option<Location>> {
        let Some(text) = path.to_str().filter(|text| logbus_bucket::is_url(text)) else { return Ok(None) };
        let url = text.parse::<BucketUrl>().map_err(|error| OpsError::Invalid(error.to_string()))?;
        // Writers that name one directory in both ways must use the same lock.
        if let Some(directory) = url.local_path() {
            return Ok(Some(Location::directory(&directory)));
        }
        let options = BucketOptions { request_timeout, retries_until_deadline: true, ..BucketOptions::default() };
        let bucket = Bucket::open(&url, &options).map_err(|error| bucket_error(&error))?;
        Ok(Some(Location(Arc::new(BucketPlace::new(bucket, lease::TIMEOUT)?))))
    }
}

/// A place's content at one time.
pub(super) struct Stored {
    pub(super) manifest: Manifest,
    pub(super) version: Option<Version>,
    /// Taken after the manifest was read.
    pub(super) listing: Listing,
}

/// Reads the manifest and lists the files.
pub(super) fn read(place: &dyn Place) -> Result<Option<Stored>> {
    let Some((json, version)) = place.read_manifest()? else { return Ok(None) };
    Ok(Some(Stored { manifest: Manifest::decode(&place.name_of(MANIFEST), &json)?, version, listing: place.list()? }))
}

/// Like [`read`], and checks that the data files exist and are long enough.
pub(super) fn inspect(place: &dyn Place) -> Result<Option<Stored>> {
    let Some(stored) = read(place)? else { return Ok(None) };
    for (name, file) in stored.manifest.named_files() {
        let Some(error) = size_error(place, &stored.listing, &name, file) else { continue };
        let hint = "put the file back, or start a new backup; `logbus backup verify` names the affected topics, and \
                    the others can still be restored";
        return Err(unless_pruned(place, &name, OpsError::blocked(error.to_string(), hint)));
    }
    Ok(Some(stored))
}

/// Returns the error for a data file that is missing or too short.
pub(super) fn size_error(place: &dyn Place, listing: &Listing, name: &str, file: &FileEntry) -> Option<OpsError> {
    let problem = match listing.get(name) {
        Some(&found) if found >= file.bytes => return None,
        Some(found) => format!("the file has only {found} of {} bytes", file.bytes),
        None => "the file is missing".to_owned(),
    };
    Some(damaged(place.name_of(name), problem))
}

/// Returns `error`, unless the file could not be read because it has left the manifest since. Readers take no lock.
pub(super) fn unless_pruned(place: &dyn Place, file: &str, error: OpsError) -> OpsError {
    if matches!(error, OpsError::StoreOutage(_)) || current_files(place).is_none_or(|files| files.contains(file)) {
        return error;
    }
    let message = format!("{} was pruned while the backup was being read", place.name_of(file));
    OpsError::blocked(message, "run the command again")
}

/// Returns the names of the data files that the manifest has now, if it can be read.
pub(super) fn current_files(place: &dyn Place) -> Option<std::collections::HashSet<String>> {
    let (json, _) = place.read_manifest().ok().flatten()?;
    Some(Manifest::decode(MANIFEST, &json).ok()?.named_files().map(|(name, _)| name).collect())
}

fn in_use(place: &dyn Display) -> OpsError {
    OpsError::blocked(format!("another process is writing to the backup in {place}"), "wait until it has finished")
}
