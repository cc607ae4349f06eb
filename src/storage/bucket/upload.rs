//! Writes an object of any size with bounded memory: one request if it is small, and otherwise in parts.

use bytes::Bytes;
use object_store::MultipartUpload;
use tokio::runtime::Handle;

use crate::buffers::BUFFERS;
use crate::cloud::Cloud;
use crate::directory::Staged;
use crate::error::{BucketError, Failure};
use crate::{Bucket, Store};
use logbus_client::BoxFuture;
use logbus_tasks::JoinSet;

/// Size of every part but the last. S3 requires at least 5 MiB, and some stores require equal sizes.
pub(crate) const PART_BYTES: usize = 6 << 20;
/// With the part that is being filled, an upload holds at most 18 MiB.
const MAX_PARTS_IN_FLIGHT: usize = 2;

/// An object that is being written. Dropping it aborts the upload in the background.
pub struct Upload {
    bucket: Bucket,
    key: String,
    buffer: Vec<u8>,
    started: Option<Started>,
    /// Whether a write failed or was cancelled, so that the object would have a gap.
    is_broken: bool,
}

enum Started {
    Multipart(Multipart),
    File(Staged),
}

struct Multipart {
    cloud: Cloud,
    /// The mutex only makes an `Upload` `Sync`.
    upload: tokio::sync::Mutex<Box<dyn MultipartUpload>>,
    parts: JoinSet<Result<(), Failure>>,
}

impl std::fmt::Debug for Upload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Upload({})", self.bucket.url_of(&self.key))
    }
}

impl Upload {
    pub(crate) fn new(bucket: Bucket, key: &str) -> Upload {
        Upload { bucket, key: key.to_owned(), buffer: Vec::new(), started: None, is_broken: false }
    }

    /// Appends bytes, and waits while too many parts are in flight. After an error, the upload cannot be finished.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), BucketError> {
        self.write_slice(&bytes).await
    }

    /// Like [`Upload::write`], for borrowed bytes.
    pub fn write_slice<'a>(&'a mut self, mut bytes: &'a [u8]) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            self.check_intact()?;
            self.is_broken = true;
            while !bytes.is_empty() {
                if self.buffer.len() == PART_BYTES {
                    self.send_part().await.map_err(|failure| self.error(failure))?;
                }
                let (now, later) = bytes.split_at(bytes.len().min(PART_BYTES - self.buffer.len()));
                if self.buffer.len() + now.len() > self.buffer.capacity() {
                    // A small object that is written at once needs no buffer of a part's size.
                    let is_first = self.buffer.is_empty() && self.started.is_none();
                    let mut larger = BUFFERS.take(if is_first { now.len() } else { PART_BYTES });
                    larger.extend_from_slice(&self.buffer);
                    self.buffer = larger;
                }
                self.buffer.extend_from_slice(now);
                bytes = later;
            }
            self.is_broken = false;
            Ok(())
        })
    }

    /// Completes the object. It is durable when this returns.
    pub fn finish(mut self) -> BoxFuture<'static, Result<(), BucketError>> {
        Box::pin(async move {
            self.check_intact()?;
            if self.started.is_none() {
                let bytes = BUFFERS.share(std::mem::take(&mut self.buffer));
                return self.bucket.put(&self.key, bytes).await;
            }
            self.complete().await.map_err(|failure| self.error(failure))
        })
    }

    /// Discards what was written. If the store does not respond, the parts stay until a lifecycle rule removes them.
    pub fn abort(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Some(started) = self.started.take() {
                started.abort(self.bucket.store.clone()).await;
            }
        })
    }

    fn check_intact(&self) -> Result<(), BucketError> {
        if self.is_broken { Err(self.error(Failure::unavailable("an earlier write did not finish"))) } else { Ok(()) }
    }

    fn error(&self, failure: Failure) -> BucketError {
        self.bucket.error("write", &self.key, failure)
    }

    async fn send_part(&mut self) -> Result<(), Failure> {
        let part = BUFFERS.share(std::mem::take(&mut self.buffer));
        match (&self.bucket.store, &mut self.started) {
            (_, Some(Started::Multipart(multipart))) => multipart.send(part).await?,
            (Store::Cloud(cloud), started) => {
                let upload = cloud.start_multipart(&self.key).await?.into();
                let mut multipart = Multipart { cloud: cloud.clone(), upload, parts: JoinSet::new() };
                multipart.spawn(part);
                *started = Some(Started::Multipart(multipart));
            }
            (Store::Directory(directory), started) => {
                let staged = if let Some(Started::File(staged)) = started.take() { Some(staged) } else { None };
                *started = Some(Started::File(directory.append(&self.key, staged, part).await?));
            }
        }
        Ok(())
    }

    async fn complete(&mut self) -> Result<(), Failure> {
        self.send_part().await?;
        if let Some(Started::Multipart(multipart)) = &mut self.started {
            multipart.wait_until_at_most(0).await?;
            multipart.cloud.request(multipart.upload.get_mut().complete()).await?;
        }
        match (&self.bucket.store, self.started.take()) {
            (Store::Directory(directory), Some(Started::File(staged))) => directory.publish(staged).await,
            _ => Ok(()),
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let (Some(started), Ok(runtime)) = (self.started.take(), Handle::try_current()) {
            logbus_tasks::spawn_on(&runtime, started.abort(self.bucket.store.clone()));
        }
    }
}

impl Started {
    async fn abort(self, store: Store) {
        // The caller already has an error, or no longer wants the object.
        let _ = match (self, store) {
            (Started::Multipart(mut multipart), _) => {
                multipart.parts.shutdown().await;
                multipart.cloud.request(multipart.upload.get_mut().abort()).await
            }
            (Started::File(staged), Store::Directory(directory)) => directory.discard(staged).await,
            (Started::File(_), Store::Cloud(_)) => Ok(()),
        };
    }
}

impl Multipart {
    async fn send(&mut self, part: Bytes) -> Result<(), Failure> {
        self.wait_until_at_most(MAX_PARTS_IN_FLIGHT - 1).await?;
        self.spawn(part);
        Ok(())
    }

    fn spawn(&mut self, part: Bytes) {
        let cloud = self.cloud.clone();
        let request = self.upload.get_mut().put_part(part.into());
        self.parts.spawn(async move { cloud.request(request).await });
    }

    async fn wait_until_at_most(&mut self, in_flight: usize) -> Result<(), Failure> {
        while self.parts.len() > in_flight
            && let Some(sent) = self.parts.join_next().await
        {
            sent.map_err(|error| Failure::unavailable(error.to_string()))??;
        }
        Ok(())
    }
}
