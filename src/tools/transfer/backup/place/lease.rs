//! The lock of a backup in a bucket: an object that its holder keeps rewriting, and empties when it is done.
//!
//! A writer that finds the lock taken watches it. If it changes, the holder is alive. If it does not change within the
//! timeout, the writer takes it over. No clocks are compared. The lease only keeps writers from wasting each other's
//! work: the conditional write of the manifest is what stops a holder that was merely paused.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::blocking::wait;
use super::bucket::{CLEANUP_TIMEOUT, bucket_error};
use super::{LOCK, in_use};
use logbus_bucket::{Bucket, BucketError, BucketErrorKind, Version};
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinHandle;

/// Time without a renewal after which the holder counts as dead.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);
const RENEWALS_PER_TIMEOUT: u32 = 7;
const POLLS_PER_TIMEOUT: u32 = 30;
const MAX_LOCK_BYTES: u64 = 4 << 10;

/// A held lock. Dropping it releases the lock.
pub(super) struct Lease {
    runtime: Handle,
    /// Closing the channel ends the renewals.
    release: Option<oneshot::Sender<()>>,
    renewals: JoinHandle<()>,
}

impl Lease {
    pub(super) async fn acquire(bucket: &Bucket, expiry: Duration, stop: &AtomicBool) -> Result<Lease> {
        let version = wait_until_free(bucket, expiry, stop).await?;
        let mut holder = Holder { bucket: bucket.clone(), id: uuid::Uuid::new_v4().to_string(), writes: 0, version };
        let is_conditional = holder.take().await.map_err(|error| match error.kind() {
            BucketErrorKind::AlreadyExists => in_use(bucket.url()),
            _ => bucket_error(&error),
        })?;
        let (release, released) = oneshot::channel();
        let renewals = logbus_tasks::spawn(holder.renew(expiry / RENEWALS_PER_TIMEOUT, released));
        let lease = Lease { runtime: Handle::current(), release: Some(release), renewals };
        if is_conditional {
            return Ok(lease);
        }
        Err(OpsError::blocked(
            format!("the store of {} ignores conditional writes, so two writers could damage a backup", bucket.url()),
            "use a store that supports If-Match and If-None-Match, or back up to a directory and upload it",
        ))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.release = None;
        // A lock that cannot be released expires.
        let _ = wait(&self.runtime, async { timeout(CLEANUP_TIMEOUT, &mut self.renewals).await });
    }
}

/// Returns the version of a lock that is released or has expired, or `None` if there is no lock yet.
async fn wait_until_free(bucket: &Bucket, expiry: Duration, stop: &AtomicBool) -> Result<Option<Version>> {
    let mut first: Option<(Bytes, Instant)> = None;
    loop {
        let polled = Instant::now();
        let (content, version) = match bucket.get_versioned(LOCK, MAX_LOCK_BYTES).await {
            Err(error) if error.kind() == BucketErrorKind::NotFound => return Ok(None),
            found => found.map_err(|error| bucket_error(&error))?,
        };
        let (seen, since) = first.get_or_insert_with(|| (content.clone(), Instant::now()));
        if content.is_empty() || (content == *seen && polled >= *since + expiry) {
            return Ok(Some(version));
        }
        if content != *seen {
            return Err(in_use(bucket.url()));
        }
        if stop.load(Ordering::Acquire) {
            let message = format!("interrupted while waiting for {}", bucket.url_of(LOCK));
            return Err(OpsError::blocked(message, "run the command again"));
        }
        sleep(expiry / POLLS_PER_TIMEOUT).await;
    }
}

struct Holder {
    bucket: Bucket,
    id: String,
    writes: u64,
    version: Option<Version>,
}

impl Holder {
    /// Writes new content to the lock, if it still has the version that this holder knows.
    async fn write(&mut self) -> Result<(), BucketError> {
        self.writes += 1;
        let content = format!("{} process {} write {}\n", self.id, std::process::id(), self.writes);
        self.version = Some(self.bucket.replace(LOCK, content.into(), self.version.as_ref()).await?);
        Ok(())
    }

    /// Takes the lock. Returns whether the store rejects both kinds of conditional write when it should.
    async fn take(&mut self) -> Result<bool, BucketError> {
        self.write().await?;
        let outdated = self.version.clone();
        self.write().await?;
        for wrong in [None, outdated] {
            let current = std::mem::replace(&mut self.version, wrong);
            match self.write().await {
                Ok(()) => return Ok(false),
                Err(error) if error.kind() == BucketErrorKind::AlreadyExists => self.version = current,
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    async fn renew(mut self, interval: Duration, mut released: oneshot::Receiver<()>) {
        while timeout(interval, &mut released).await.is_err() {
            if self.write().await.is_ok() {
                continue;
            }
            // A write that failed may have taken effect.
            match self.bucket.get_versioned(LOCK, MAX_LOCK_BYTES).await {
                Ok((content, version)) if content.starts_with(self.id.as_bytes()) => self.version = Some(version),
                Ok(_) => return,
                Err(_) => {}
            }
        }
        let _ = self.bucket.replace(LOCK, Bytes::new(), self.version.as_ref()).await;
    }
}
