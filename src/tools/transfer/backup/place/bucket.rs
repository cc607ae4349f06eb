//! A backup in a bucket. An object cannot be appended to, so each checkpoint ends a data file.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::runtime::Handle;

use super::super::io_error;
use super::blocking::{self, wait};
use super::lease::Lease;
use super::{Listing, MANIFEST, NewFile, Place};
use logbus_bucket::{Bucket, BucketError, BucketErrorKind, Upload, Version};
use logbus_model::CollectRows;
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinHandle;

const MAX_MANIFEST_BYTES: u64 = 1 << 30;
const READ_BYTES: u64 = 4 << 20;
const MAX_READS_IN_FLIGHT: usize = 4;
/// Maximum time to clean up in a store that may have stopped responding.
pub(super) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(in crate::backup) struct BucketPlace {
    bucket: Bucket,
    runtime: Handle,
    lease_timeout: Duration,
}

/// Classifies the failure of a request, and adds a hint.
pub(in crate::backup) fn bucket_error(error: &BucketError) -> OpsError {
    if error.is_outage() {
        return OpsError::StoreOutage(error.to_string());
    }
    let hint = match error.kind() {
        BucketErrorKind::Denied => "check the credentials in the environment; `logbus backup create --help` lists them",
        BucketErrorKind::NotFound => "restore the object from the bucket's versions, or use another copy of the backup",
        _ => "check the URL, the endpoint and the region; then run the command again",
    };
    OpsError::blocked(error.to_string(), hint)
}

impl BucketPlace {
    pub(in crate::backup) fn new(bucket: Bucket, lease_timeout: Duration) -> Result<BucketPlace> {
        let runtime = blocking::runtime().map_err(|e| io_error("start the threads for", bucket.url(), &e))?;
        Ok(BucketPlace { bucket, runtime, lease_timeout })
    }
}

impl fmt::Display for BucketPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.bucket.url().fmt(f)
    }
}

impl Place for BucketPlace {
    fn name_of(&self, file: &str) -> String {
        self.bucket.url_of(file)
    }

    fn prepare(&self) -> Result<()> {
        Ok(())
    }

    fn list(&self) -> Result<Listing> {
        let objects = wait(&self.runtime, self.bucket.list("")).map_err(|e| bucket_error(&e))?;
        Ok(objects.into_iter().map(|object| (object.key, object.size)).to_map())
    }

    fn read_manifest(&self) -> Result<Option<(Bytes, Option<Version>)>> {
        match wait(&self.runtime, self.bucket.get_versioned(MANIFEST, MAX_MANIFEST_BYTES)) {
            Ok((json, version)) => Ok(Some((json, Some(version)))),
            Err(e) if e.kind() == BucketErrorKind::NotFound => Ok(None),
            Err(e) => Err(bucket_error(&e)),
        }
    }

    fn open(&self, file: &str, bytes: u64) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(Download {
            bucket: self.bucket.clone(),
            runtime: self.runtime.clone(),
            key: file.to_owned(),
            unrequested: 0..bytes,
            in_flight: VecDeque::new(),
            current: Bytes::new(),
        }))
    }

    fn lock(&self, stop: &AtomicBool) -> Result<Box<dyn Send>> {
        Ok(Box::new(wait(&self.runtime, Lease::acquire(&self.bucket, self.lease_timeout, stop))?))
    }

    fn save_manifest(&self, json: String, previous: Option<&Version>) -> Result<Option<Version>> {
        match wait(&self.runtime, self.bucket.replace(MANIFEST, json.into(), previous)) {
            Ok(version) => Ok(Some(version)),
            Err(e) if e.kind() == BucketErrorKind::AlreadyExists => Err(OpsError::blocked(
                format!("another process has taken over the backup in {self}"),
                "the backup is intact; run the command again when the other process has finished",
            )),
            Err(e) => Err(bucket_error(&e)),
        }
    }

    fn create(&self, file: &str) -> io::Result<Box<dyn NewFile>> {
        Ok(Box::new(NewObject { runtime: self.runtime.clone(), upload: Some(self.bucket.upload(file)) }))
    }

    fn truncate(&self, _: &str, _: u64) -> Result<()> {
        // Such a file was copied from a directory. Readers ignore its end.
        Ok(())
    }

    fn delete(&self, file: &str) -> Result<()> {
        wait(&self.runtime, self.bucket.delete(file)).map_err(|e| bucket_error(&e))
    }

    fn has_expiring_locks(&self) -> bool {
        true
    }

    fn checkpoint_interval(&self) -> Duration {
        Duration::from_secs(5)
    }
}

/// Reads an object in ranges, several at a time.
struct Download {
    bucket: Bucket,
    runtime: Handle,
    key: String,
    unrequested: Range<u64>,
    in_flight: VecDeque<JoinHandle<Result<Bytes, BucketError>>>,
    current: Bytes,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.is_empty() {
            while self.in_flight.len() < MAX_READS_IN_FLIGHT && !self.unrequested.is_empty() {
                let range = self.unrequested.start..self.unrequested.end.min(self.unrequested.start + READ_BYTES);
                self.unrequested.start = range.end;
                let bucket = self.bucket.clone();
                let key = self.key.clone();
                self.in_flight.push_back(logbus_tasks::spawn_on(&self.runtime, async move {
                    bucket.get_range(&key, range).await
                }));
            }
            let Some(next) = self.in_flight.pop_front() else { return Ok(0) };
            self.current = wait(&self.runtime, next)?.map_err(io::Error::other)?;
        }
        let length = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        self.in_flight.iter().for_each(JoinHandle::abort);
    }
}

struct NewObject {
    runtime: Handle,
    /// `None` once it is finished.
    upload: Option<Upload>,
}

impl Write for NewObject {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(upload) = &mut self.upload else { return Ok(0) };
        wait(&self.runtime, upload.write_slice(bytes)).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl NewFile for NewObject {
    fn sync(mut self: Box<Self>) -> io::Result<Option<Box<dyn NewFile>>> {
        if let Some(upload) = self.upload.take() {
            wait(&self.runtime, upload.finish()).map_err(io::Error::other)?;
        }
        Ok(None)
    }
}

impl Drop for NewObject {
    fn drop(&mut self) {
        // The process is about to exit, which would cancel an abort in the background.
        if let Some(upload) = self.upload.take() {
            let _ = wait(&self.runtime, async { tokio::time::timeout(CLEANUP_TIMEOUT, upload.abort()).await });
        }
    }
}
