//! A bucket in S3, Cloud Storage or Azure.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{GetOptions, GetResult, MultipartUpload, ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};

use crate::buffers::BUFFERS;
use crate::diagnosis::{diagnose, is_unexplained_404, may_require_checksum};
use crate::error::Failure;
use crate::url::check_key;
use crate::{BucketOptions, BucketUrl, Condition, Object, Version, settings};

type Result<T> = std::result::Result<T, Failure>;

#[derive(Clone)]
pub(crate) struct Cloud {
    store: Arc<dyn ObjectStore>,
    /// The client for a bucket with Object Lock, which requires a checksum with each upload. It is not the default,
    /// because not every compatible store accepts the header.
    with_checksums: Option<Arc<dyn ObjectStore>>,
    /// Whether the store has rejected a write without a checksum, and accepted it with one.
    requires_checksums: Arc<AtomicBool>,
    /// The URL's path with a slash at its end, or empty.
    prefix: Arc<str>,
    timeout: Duration,
}

impl Cloud {
    pub(crate) fn open(url: &BucketUrl, options: &BucketOptions) -> Result<Cloud> {
        let prefix = if url.path.is_empty() { String::new() } else { format!("{}/", url.path) };
        Ok(Cloud {
            store: settings::build(url, options)?,
            with_checksums: settings::build_with_checksums(url, options)?,
            requires_checksums: Arc::default(),
            prefix: prefix.into(),
            timeout: options.request_timeout,
        })
    }

    fn writer(&self) -> &Arc<dyn ObjectStore> {
        self.with_checksums.as_ref().filter(|_| self.requires_checksums.load(Ordering::Relaxed)).unwrap_or(&self.store)
    }

    fn path(&self, key: &str) -> Result<Path> {
        check_key(key)?;
        parse(&format!("{}{key}", self.prefix))
    }

    /// Runs one request, with its retries, until the deadline.
    pub(crate) async fn request<T>(&self, request: BoxFuture<'_, object_store::Result<T>>) -> Result<T> {
        self.within_deadline(request).await?.map_err(|error| diagnose(&error))
    }

    async fn within_deadline<T>(&self, request: BoxFuture<'_, T>) -> Result<T> {
        tokio::time::timeout(self.timeout, request).await.map_err(|_| Failure::timed_out(self.timeout))
    }

    /// Diagnoses a failed read or deletion. A 404 without a reason may also come from a missing bucket or from another
    /// kind of server, so the object counts as missing only if the bucket can be listed.
    async fn diagnose_access(&self, path: &Path, error: object_store::Error) -> Failure {
        if !is_unexplained_404(&error) {
            return diagnose(&error);
        }
        self.request(self.store.list(Some(path)).try_next().boxed()).await.err().unwrap_or_else(Failure::not_found)
    }

    /// Reads an object or a range of it. `check` sees the object's size before the body is read.
    async fn read(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        check: &(dyn Fn(u64) -> Result<()> + Sync),
    ) -> Result<(Bytes, Version)> {
        let path = self.path(key)?;
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        let read = async {
            match self.store.get_opts(&path, options).await {
                Ok(response) => {
                    check(response.meta.size)?;
                    read_body(response).await
                }
                Err(error) => Err(self.diagnose_access(&path, error).await),
            }
        };
        self.within_deadline(read.boxed()).await?
    }

    pub(crate) async fn get(&self, key: &str, max_bytes: u64) -> Result<(Bytes, Version)> {
        let check = |size| if size > max_bytes { Err(Failure::too_large(size, max_bytes)) } else { Ok(()) };
        self.read(key, None, &check).await
    }

    pub(crate) async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes> {
        let end = range.end;
        let check = |size| if size < end { Err(Failure::too_short(size, end)) } else { Ok(()) };
        Ok(self.read(key, Some(range), &check).await?.0)
    }

    pub(crate) async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<Version> {
        let mode = match condition {
            Condition::None => PutMode::Overwrite,
            Condition::Absent => PutMode::Create,
            Condition::Unchanged(version) => PutMode::Update(version.0),
        };
        let path = self.path(key)?;
        let write = async {
            let first = self.writer().put_opts(&path, bytes.clone().into(), mode.clone().into()).await;
            let is_rejected = first.as_ref().is_err_and(may_require_checksum);
            let Some(store) = self.with_checksums.as_ref().filter(|_| is_rejected) else { return first };
            let written = store.put_opts(&path, bytes.into(), mode.into()).await?;
            self.requires_checksums.store(true, Ordering::Relaxed);
            Ok(written)
        };
        Ok(Version(self.request(write.boxed()).await?.into()))
    }

    pub(crate) async fn start_multipart(&self, key: &str) -> Result<Box<dyn MultipartUpload>> {
        self.request(self.writer().put_multipart_opts(&self.path(key)?, Default::default())).await
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<()> {
        let path = self.path(key)?;
        let deleted = self.within_deadline(self.store.delete(&path).boxed()).await?;
        match deleted {
            Ok(()) => Ok(()),
            Err(error) => Err(self.diagnose_access(&path, error).await),
        }
    }

    pub(crate) async fn list(&self, directory: &str) -> Result<Vec<Object>> {
        let path = if directory.is_empty() { parse(&self.prefix)? } else { self.path(directory)? };
        let mut listing = self.store.list(Some(&path));
        let mut objects = Vec::new();
        // Each page has its own deadline.
        while let Some(found) = self.request(listing.try_next().boxed()).await? {
            // Consoles create an empty object with the name of a folder.
            let Some(key) = found.location.as_ref().strip_prefix(&*self.prefix).filter(|_| found.location != path)
            else {
                continue;
            };
            objects.push(Object { key: key.to_owned(), size: found.size, modified: found.last_modified.into() });
        }
        Ok(objects)
    }
}

fn parse(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|_| Failure::invalid("the key is invalid"))
}

async fn read_body(response: GetResult) -> Result<(Bytes, Version)> {
    /// The announced size is not verified yet, so a larger buffer grows only as bytes arrive.
    const MAX_RESERVED: u64 = 64 << 20;
    let version = UpdateVersion { e_tag: response.meta.e_tag.clone(), version: response.meta.version.clone() };
    let expected = response.range.end - response.range.start;
    let mut body = response.into_stream();
    let mut bytes = BUFFERS.take(expected.min(MAX_RESERVED) as usize);
    while bytes.len() as u64 <= expected
        && let Some(chunk) = body.try_next().await.map_err(|error| diagnose(&error))?
    {
        bytes.extend_from_slice(&chunk);
    }
    if bytes.len() as u64 != expected {
        return Err(Failure::outage(format!("the store sent {} bytes instead of {expected}", bytes.len())));
    }
    Ok((BUFFERS.share(bytes), Version(version)))
}
