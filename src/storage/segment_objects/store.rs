//! The remote segments of a cluster: where each is stored, and its upload and deletion.

use crate::error::ObjectError;
use crate::indexes::IndexKind;
use crate::keys::{self, CustomLocation, ObjectKind, SegmentName};
use crate::reader::SegmentObjects;
use crate::upload::SegmentUpload;
use logbus_bucket::{Bucket, BucketError, BucketOptions, Object};
use logbus_platform::permissions::{StillOpen, close_directory};
use logbus_removal::DeleteCause;
use logbus_removal::remote::{ObjectStore, Permit, delete_object, delete_objects};
use logbus_tiering::{RemotePartition, RemoteSegment};

const DELETION_ORDER: [ObjectKind; 3] = [ObjectKind::Manifest, ObjectKind::Indexes, ObjectKind::Log];

/// The segments under one URL. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SegmentStore {
    bucket: Bucket,
    name_prefix: std::sync::Arc<str>,
    /// The whole bucket, if segments outside the URL may be read.
    root: Option<Bucket>,
}

/// The objects in a partition's directory.
#[derive(Debug)]
pub struct PartitionObjects<'a> {
    store: &'a SegmentStore,
    partition: &'a RemotePartition,
    /// Sorted by key.
    objects: Vec<Object>,
}

impl PartitionObjects<'_> {
    /// Returns whether one of the segment's objects should be in the directory, but is not.
    pub fn lacks(&self, segment: &RemoteSegment) -> bool {
        let stem = self.store.stem(self.partition, segment);
        let is_listed = |key: String| self.objects.binary_search_by(|object| object.key.cmp(&key)).is_ok();
        self.store.locate(self.partition, segment).is_ok_and(|found| found == Location::Inside(stem.clone()))
            && !DELETION_ORDER.iter().all(|kind| is_listed(kind.key(&stem)))
    }

    /// Returns the objects that belong to a segment, by base offset.
    pub fn segments(&self) -> impl Iterator<Item = (SegmentName, &Object)> {
        self.objects.iter().filter_map(|object| Some((SegmentName::parse(ObjectKind::split(&object.key)?.0)?, object)))
    }
}

/// The stem of a segment's objects.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Location {
    /// Relative to the store's URL.
    Inside(String),
    /// Relative to the root of the bucket, under a prefix that the cluster used earlier.
    Outside(String),
}

/// The only way from a broker to the bucket's deletions.
struct Gated<'a>(&'a Bucket);

impl ObjectStore for Gated<'_> {
    type Error = BucketError;

    async fn remove(&self, key: &str, _: Permit) -> Result<(), BucketError> {
        self.0.delete_for_good(key).await
    }

    async fn remove_all(&self, directory: &str, _: Permit) -> Result<(), BucketError> {
        self.0.delete_all(directory).await
    }
}

impl SegmentStore {
    /// Creates a store. `name_prefix` is what follows the last slash of Aiven's `key.prefix`, and is usually empty.
    pub fn new(bucket: Bucket, name_prefix: &str) -> SegmentStore {
        SegmentStore { bucket, name_prefix: name_prefix.into(), root: None }
    }

    /// Allows reads of segments whose custom metadata has a prefix outside the store's URL, in the same bucket.
    /// `options` are those that the store's bucket was opened with.
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn with_other_prefixes(self, options: &BucketOptions) -> Result<SegmentStore, BucketError> {
        if self.bucket.url().local_path().is_some() {
            return Ok(self);
        }
        Ok(SegmentStore { root: Some(Bucket::open(&self.root_url().parse()?, options)?), ..self })
    }

    /// Closes the segments to the other users of this machine, if the bucket is a directory. This blocks.
    ///
    /// # Errors
    /// The first path that stays open. A missing directory is no error here, because every request reports it.
    pub fn close_to_others(&self) -> Result<(), StillOpen> {
        let Some(root) = self.bucket.url().local_path().filter(|root| root.is_dir()) else { return Ok(()) };
        close_directory(&root, &|name, is_dir| is_dir && keys::is_topic_directory(name))
    }

    /// Returns the URL of the segment's `.log` object.
    pub fn url_of(&self, partition: &RemotePartition, segment: &RemoteSegment) -> String {
        let stem_url = match self.locate(partition, segment) {
            Ok(Location::Inside(stem)) => self.bucket.url_of(&stem),
            Ok(Location::Outside(stem)) => format!("{}/{stem}", self.root_url()),
            Err(_) => self.bucket.url_of(&self.stem(partition, segment)),
        };
        ObjectKind::Log.key(&stem_url)
    }

    /// Returns the URL that all segments are under.
    pub fn url(&self) -> String {
        self.bucket.url().to_string()
    }

    /// Returns the URL of the directory with the partition's objects.
    pub fn directory_url(&self, partition: &RemotePartition) -> String {
        self.bucket.url_of(&self.directory(partition))
    }

    /// Starts the copy of a segment. No request is sent yet.
    pub fn upload(&self, partition: &RemotePartition, segment: &RemoteSegment) -> SegmentUpload {
        SegmentUpload::new(self.bucket.clone(), self.stem(partition, segment), partition.clone(), segment.clone())
    }

    /// Reads and validates the segment's manifest.
    ///
    /// # Errors
    /// If the manifest is missing, invalid or unsupported, or contradicts `segment`.
    pub async fn open(
        &self,
        partition: &RemotePartition,
        segment: &RemoteSegment,
    ) -> Result<SegmentObjects, ObjectError> {
        let (bucket, stem) = match (self.locate(partition, segment)?, &self.root) {
            (Location::Inside(stem), _) => (&self.bucket, stem),
            (Location::Outside(stem), Some(root)) => (root, stem),
            (Location::Outside(_), None) => {
                let reason = format!("the segment's custom metadata places it outside {}", self.bucket.url());
                return Err(ObjectError::Unsupported { url: self.url_of(partition, segment), reason });
            }
        };
        let (objects, _) = SegmentObjects::load(bucket, &stem).await?;
        objects.manifest.check_segment(partition, segment).map_err(|invalid| invalid.at(objects.manifest_url()))?;
        Ok(objects)
    }

    /// Checks that the segment's three objects can be read, without downloading its records.
    ///
    /// # Errors
    /// If a request fails, or an object is missing, too short or invalid.
    pub async fn check(&self, partition: &RemotePartition, segment: &RemoteSegment) -> Result<(), ObjectError> {
        let objects = self.open(partition, segment).await?;
        objects.index(IndexKind::LeaderEpochs).await?;
        objects.read(objects.size().saturating_sub(1)..objects.size()).await.map(drop)
    }

    /// Lists the partition's directory.
    ///
    /// # Errors
    /// If the directory cannot be listed.
    pub async fn list<'a>(&'a self, partition: &'a RemotePartition) -> Result<PartitionObjects<'a>, ObjectError> {
        let objects = self.bucket.list(&self.directory(partition)).await?;
        Ok(PartitionObjects { store: self, partition, objects })
    }

    /// Deletes the segment's objects, including those of an unfinished copy. The manifest goes first, so that a
    /// segment with a manifest is always complete.
    ///
    /// Nothing outside the store's URL is deleted: if this cluster is a copy, those objects belong to the original.
    ///
    /// # Errors
    /// If a request fails. The deletion can then be repeated.
    pub async fn delete(
        &self,
        partition: &RemotePartition,
        segment: &RemoteSegment,
        cause: DeleteCause,
    ) -> Result<(), ObjectError> {
        let mut stems = vec![self.stem(partition, segment)];
        match self.locate(partition, segment) {
            Ok(Location::Inside(stem)) if stem == stems[0] => {}
            Ok(Location::Inside(stem)) => stems.push(stem),
            Ok(Location::Outside(_)) => tracing::warn!(
                "not deleting {} and its indexes and manifest: they are outside {}; delete them by hand",
                self.url_of(partition, segment),
                self.bucket.url_of("")
            ),
            Err(error) => tracing::warn!("deleting only the objects with the default keys: {error}"),
        }
        for stem in stems {
            for kind in DELETION_ORDER {
                delete_object(&Gated(&self.bucket), &kind.key(&stem), cause).await?;
            }
        }
        Ok(())
    }

    /// Deletes everything in the partition's directory, manifests first.
    ///
    /// # Errors
    /// If a request fails. The deletion can then be repeated.
    pub async fn delete_partition(&self, partition: &RemotePartition, cause: DeleteCause) -> Result<(), ObjectError> {
        let directory = self.directory(partition);
        for object in self.bucket.list(&directory).await? {
            if matches!(ObjectKind::split(&object.key), Some((_, ObjectKind::Manifest))) {
                delete_object(&Gated(&self.bucket), &object.key, cause).await?;
            }
        }
        Ok(delete_objects(&Gated(&self.bucket), &directory, cause).await?)
    }

    fn directory(&self, partition: &RemotePartition) -> String {
        format!("{}{}", self.name_prefix, keys::directory(partition))
    }

    /// Returns the stem of a segment without custom metadata.
    fn stem(&self, partition: &RemotePartition, segment: &RemoteSegment) -> String {
        format!("{}{}", self.name_prefix, keys::stem(partition, segment))
    }

    fn locate(&self, partition: &RemotePartition, segment: &RemoteSegment) -> Result<Location, ObjectError> {
        let custom = CustomLocation::of(segment)
            .map_err(|invalid| invalid.at(self.bucket.url_of(&ObjectKind::Log.key(&self.stem(partition, segment)))))?;
        let stem = custom.stem.unwrap_or_else(|| keys::stem(partition, segment));
        Ok(match custom.prefix {
            None => Location::Inside(format!("{}{stem}", self.name_prefix)),
            Some(prefix) => locate_prefix(&self.bucket.url_of(""), &prefix, &stem),
        })
    }

    /// Returns `SCHEME://BUCKET`.
    fn root_url(&self) -> String {
        self.bucket.url_of("").split('/').take(3).collect::<Vec<_>>().join("/")
    }
}

/// Returns the location of a stem under a `key.prefix`, for the store at `url`.
pub(crate) fn locate_prefix(url: &str, prefix: &str, stem: &str) -> Location {
    let (scheme, rest) = url.trim_end_matches('/').split_once("://").unwrap_or_default();
    let path = rest.split_once('/').map_or(String::new(), |(_, path)| format!("{path}/"));
    let prefix = prefix.trim_start_matches('/');
    // A directory has no root, as a bucket has: the plug-in's `storage.root` is any of the path's ancestors.
    let roots = path.match_indices('/').map(|(at, _)| at + 1).filter(|_| scheme == "file");
    match [0].into_iter().chain(roots).find_map(|root| prefix.strip_prefix(&path[root..])) {
        Some(inside) => Location::Inside(format!("{inside}{stem}")),
        None => Location::Outside(format!("{prefix}{stem}")),
    }
}
