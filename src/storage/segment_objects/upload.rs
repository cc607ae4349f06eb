//! Writes the objects of one segment.

use std::fmt;

use bytes::Bytes;

use crate::error::{Invalid, ObjectError};
use crate::indexes::Indexes;
use crate::keys::ObjectKind;
use crate::manifest::{self, Manifest};
use logbus_bucket::{Bucket, Upload};
use logbus_tiering::{RemotePartition, RemoteSegment};

/// The copy of a segment in progress. Dropping it aborts the upload of the `.log` object.
pub struct SegmentUpload {
    bucket: Bucket,
    stem: String,
    partition: RemotePartition,
    segment: RemoteSegment,
    log: Upload,
    written: u64,
}

impl SegmentUpload {
    pub(crate) fn new(bucket: Bucket, stem: String, partition: RemotePartition, segment: RemoteSegment) -> Self {
        let log = bucket.upload(&ObjectKind::Log.key(&stem));
        SegmentUpload { bucket, stem, partition, segment, log, written: 0 }
    }

    /// Appends the next bytes of the `.log` file.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), ObjectError> {
        let len = bytes.len() as u64;
        self.log.write(bytes).await?;
        self.written += len;
        Ok(())
    }

    /// Completes the `.log` object, and then stores the indexes and the manifest. When it returns, all three are
    /// durable. After an error, [`SegmentStore::delete`](crate::SegmentStore::delete) removes what was stored.
    ///
    /// # Errors
    /// If a request fails, or if the segment could not be read back: its size differs from its metadata, or it
    /// exceeds a limit.
    pub async fn finish(self, indexes: Indexes) -> Result<(), ObjectError> {
        let SegmentUpload { bucket, stem, partition, segment, log, written } = self;
        let manifest_key = ObjectKind::Manifest.key(&stem);
        let (indexes, ranges) = indexes.join();
        let manifest = manifest::render(&partition, &segment, ranges);
        if let Err(invalid) = check(&manifest, &partition, &segment, written) {
            log.abort().await;
            return Err(invalid.at(bucket.url_of(&ObjectKind::Log.key(&stem))));
        }
        log.finish().await?;
        bucket.put(&ObjectKind::Indexes.key(&stem), indexes).await?;
        Ok(bucket.put(&manifest_key, manifest.into()).await?)
    }
}

/// Applies the reader's checks, because the local segment is deleted once its copy is finished.
fn check(manifest: &str, partition: &RemotePartition, segment: &RemoteSegment, written: u64) -> Result<(), Invalid> {
    if written != segment.size {
        return Err(Invalid::Damaged(format!("{written} bytes were written, but the segment has {}", segment.size)));
    }
    if written > manifest::MAX_SIZE || manifest.len() as u64 > manifest::MAX_MANIFEST_BYTES {
        return Err(Invalid::Unsupported("the segment is larger than a manifest can describe".to_owned()));
    }
    Manifest::from_json(&manifest::parse_json(manifest.as_bytes())?)?.check_segment(partition, segment)
}

impl fmt::Debug for SegmentUpload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SegmentUpload").field("stem", &self.stem).field("written", &self.written).finish()
    }
}
