//! Object stores behind one URL, with a deadline on every request.
//!
//! A [`Bucket`] is a directory in S3, Cloud Storage or Azure (`cloud`, on top of `object_store`), or in a file system
//! (`directory`). `settings` chooses the endpoint and the credentials, `transport` sends the requests, and `diagnosis`
//! turns a failure into one line. A missing bucket is never reported as a missing object or as an empty listing.
//!
//! The methods return boxed futures, because an `async fn` is compiled again in each crate that awaits it.

mod buffers;
mod cloud;
mod diagnosis;
mod directory;
mod error;
mod settings;
#[cfg(test)]
mod tests;
mod transport;
mod upload;
mod url;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use object_store::UpdateVersion;

pub use buffers::{BUFFERS, BufferPool};
use cloud::Cloud;
use directory::Directory;
use error::Failure;
pub use error::{BucketError, BucketErrorKind};
use logbus_client::BoxFuture;
use logbus_model::SortRows as _;
pub use upload::Upload;
pub use url::{BucketUrl, is_url};

/// Options for [`Bucket::open`].
#[derive(Clone, PartialEq, Eq)]
pub struct BucketOptions {
    /// The keys of `object_store` without the cloud's prefix, such as `endpoint`, `region` and `access_key_id`, and
    /// `ca_bundle`. They take precedence over the environment.
    pub settings: Vec<(String, String)>,
    /// The deadline of one request, including its retries and its body.
    pub request_timeout: Duration,
    /// Whether an outage is retried until that deadline. Otherwise a request fails after a few attempts, which suits a
    /// caller that reports the failure and tries again by itself.
    pub retries_until_deadline: bool,
}

impl Default for BucketOptions {
    fn default() -> BucketOptions {
        BucketOptions { settings: Vec::new(), request_timeout: Duration::from_secs(60), retries_until_deadline: false }
    }
}

impl fmt::Debug for BucketOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<&String> = self.settings.iter().map(|(key, _)| key).collect();
        f.debug_struct("BucketOptions")
            .field("settings", &keys)
            .field("request_timeout", &self.request_timeout)
            .field("retries_until_deadline", &self.retries_until_deadline)
            .finish()
    }
}

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// The key, relative to the bucket's URL.
    pub key: String,
    /// The size in bytes.
    pub size: u64,
    /// The time of the last write, by the store's clock.
    pub modified: SystemTime,
}

/// Identifies the content that an object had, for [`Bucket::replace`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(UpdateVersion);

/// The state that an object must have for a write to succeed.
#[derive(Clone)]
enum Condition {
    None,
    Absent,
    Unchanged(Version),
}

#[derive(Clone)]
enum Store {
    Cloud(Cloud),
    Directory(Directory),
}

/// A directory in an object store. Keys are relative to it, and clones share their connections.
#[derive(Clone)]
pub struct Bucket {
    url: Arc<BucketUrl>,
    store: Store,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({})", self.url)
    }
}

impl Bucket {
    /// Validates the options. No request is sent, and the root of a `file://` URL is never created.
    pub fn open(url: &BucketUrl, options: &BucketOptions) -> Result<Bucket, BucketError> {
        let store = match (url.local_path(), options.settings.first()) {
            (Some(root), None) => Ok(Store::Directory(Directory::new(root, options.request_timeout))),
            (Some(_), Some((key, _))) => Err(Failure::invalid(format!("a directory has no setting {key}"))),
            (None, _) => Cloud::open(url, options).map(Store::Cloud),
        };
        Ok(Bucket { url: Arc::new(url.clone()), store: store.map_err(|failure| failure.about("use", url))? })
    }

    /// Returns the URL that the bucket was opened with.
    pub fn url(&self) -> &BucketUrl {
        &self.url
    }

    /// Returns the URL of an object.
    pub fn url_of(&self, key: &str) -> String {
        self.url.of_key(key)
    }

    /// Reads an object. One that is larger than `max_bytes` is [`BucketErrorKind::Invalid`].
    pub async fn get(&self, key: &str, max_bytes: u64) -> Result<Bytes, BucketError> {
        Ok(self.get_versioned(key, max_bytes).await?.0)
    }

    /// Like [`Bucket::get`], but also returns the version.
    pub fn get_versioned<'a>(
        &'a self,
        key: &'a str,
        max_bytes: u64,
    ) -> BoxFuture<'a, Result<(Bytes, Version), BucketError>> {
        Box::pin(async move {
            let result = match &self.store {
                Store::Cloud(cloud) => cloud.get(key, max_bytes).await,
                Store::Directory(directory) => directory.get(key, max_bytes).await,
            };
            result.map_err(|failure| self.error("read", key, failure))
        })
    }

    /// Reads exactly this range. An object that ends earlier is [`BucketErrorKind::Invalid`].
    pub fn get_range<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Bytes, BucketError>> {
        Box::pin(async move {
            let result = match &self.store {
                _ if range.start == range.end => Ok(Bytes::new()),
                _ if range.start > range.end => Err(Failure::invalid("the range ends before it starts")),
                Store::Cloud(cloud) => cloud.get_range(key, range).await,
                Store::Directory(directory) => directory.get_range(key, range).await,
            };
            result.map_err(|failure| self.error("read", key, failure))
        })
    }

    /// Writes an object atomically. It is durable when this returns.
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), BucketError> {
        self.put_if(key, bytes, Condition::None).await.map(drop)
    }

    /// Writes an object only if it still has this version or, for `None`, does not exist. Otherwise it fails with
    /// [`BucketErrorKind::AlreadyExists`]. No other writer may write the same bytes, because they identify the write.
    pub async fn replace(&self, key: &str, bytes: Bytes, version: Option<&Version>) -> Result<Version, BucketError> {
        let condition = version.cloned().map_or(Condition::Absent, Condition::Unchanged);
        match self.put_if(key, bytes.clone(), condition).await {
            // If the response to a successful attempt is lost, the retry conflicts with that attempt.
            Err(conflict) if conflict.kind() == BucketErrorKind::AlreadyExists => {
                match self.get_versioned(key, bytes.len() as u64).await {
                    Ok((found, version)) if found == bytes => Ok(version),
                    Err(error) if error.is_outage() => Err(error),
                    _ => Err(conflict),
                }
            }
            result => result,
        }
    }

    fn put_if<'a>(
        &'a self,
        key: &'a str,
        bytes: Bytes,
        condition: Condition,
    ) -> BoxFuture<'a, Result<Version, BucketError>> {
        Box::pin(async move {
            let result = match &self.store {
                Store::Cloud(cloud) => cloud.put(key, bytes, condition).await,
                Store::Directory(directory) => directory.put(key, bytes, condition).await,
            };
            result.map_err(|failure| self.error("write", key, failure))
        })
    }

    /// Deletes an object. A missing object is not an error.
    pub fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            let result = match &self.store {
                Store::Cloud(cloud) => cloud.delete(key).await,
                Store::Directory(directory) => directory.delete(key).await,
            };
            match result {
                Err(failure) if failure.kind != BucketErrorKind::NotFound => Err(self.error("delete", key, failure)),
                _ => Ok(()),
            }
        })
    }

    /// Like [`Bucket::delete`]. In a file system, it also removes the staging files that a killed writer left for this
    /// key, and syncs the deletion. The object must have no writer.
    pub fn delete_for_good<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            let Store::Directory(directory) = &self.store else { return self.delete(key).await };
            directory.delete_for_good(key).await.map_err(|failure| self.error("delete", key, failure))
        })
    }

    /// Lists the objects in a directory and below it, sorted by key. `""` lists everything.
    pub fn list<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, Result<Vec<Object>, BucketError>> {
        Box::pin(async move {
            let directory = directory.trim_end_matches('/');
            let result = match &self.store {
                Store::Cloud(cloud) => cloud.list(directory).await,
                Store::Directory(root) => root.list(directory).await,
            };
            let mut objects = result.map_err(|failure| self.error("list", directory, failure))?;
            objects.sort_rows_by(|a, b| a.key.cmp(&b.key));
            Ok(objects)
        })
    }

    /// Deletes everything in a directory. In a file system, that includes unfinished uploads and empty directories.
    pub fn delete_all<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            const MAX_CONCURRENT: usize = 8;
            let directory = directory.trim_end_matches('/');
            for objects in self.list(directory).await?.chunks(MAX_CONCURRENT) {
                let deletions: Vec<_> = objects.iter().map(|object| self.delete(&object.key)).collect();
                futures_util::future::try_join_all(deletions).await?;
            }
            let Store::Directory(root) = &self.store else { return Ok(()) };
            root.remove_tree(directory).await.map_err(|failure| self.error("delete", directory, failure))
        })
    }

    /// Starts to write an object of any size. It appears when [`Upload::finish`] succeeds.
    pub fn upload(&self, key: &str) -> Upload {
        Upload::new(self.clone(), key)
    }

    fn error(&self, action: &str, key: &str, failure: Failure) -> BucketError {
        failure.about(action, &self.url_of(key))
    }
}
