//! Reads from the objects of one segment.

use std::ops::Range;

use bytes::Bytes;
use serde_json::Value;

use crate::error::{Invalid, ObjectError};
use crate::indexes::{IndexKind, checksum};
use crate::keys::{ObjectKind, SegmentName};
use crate::manifest::{self, Description, MAX_MANIFEST_BYTES, Manifest};
use logbus_bucket::Bucket;

/// A segment whose manifest has been read and validated. It holds no records or indexes.
#[derive(Debug)]
pub struct SegmentObjects {
    bucket: Bucket,
    stem: String,
    pub(crate) manifest: Manifest,
}

impl SegmentObjects {
    /// Opens a segment without its records in `__remote_log_metadata`, and also returns the manifest as it is stored.
    /// `stem` is the key of its objects without the suffix.
    ///
    /// # Errors
    /// If the manifest is missing, invalid or unsupported, or belongs to another segment than `name`.
    pub async fn open_by_name(
        bucket: &Bucket,
        stem: &str,
        name: &SegmentName,
    ) -> Result<(SegmentObjects, Value), ObjectError> {
        let (objects, json) = SegmentObjects::load(bucket, stem).await?;
        objects.manifest.check_name(name).map_err(|invalid| invalid.at(objects.manifest_url()))?;
        Ok((objects, json))
    }

    pub(crate) async fn load(bucket: &Bucket, stem: &str) -> Result<(SegmentObjects, Value), ObjectError> {
        let key = ObjectKind::Manifest.key(stem);
        let named = |invalid: Invalid| invalid.at(bucket.url_of(&key));
        let json = manifest::parse_json(&bucket.get(&key, MAX_MANIFEST_BYTES).await?).map_err(named)?;
        let manifest = Manifest::from_json(&json).map_err(named)?;
        Ok((SegmentObjects { bucket: bucket.clone(), stem: stem.to_owned(), manifest }, json))
    }

    /// Returns the size of the original `.log` file.
    pub const fn size(&self) -> u64 {
        self.manifest.size
    }

    /// Returns the original size of a chunk, if the segment is compressed. A read downloads and decompresses whole
    /// chunks, so a caller that reads on should align its reads to them.
    pub fn compressed_chunk_size(&self) -> Option<u64> {
        self.manifest.chunks.as_ref().map(|chunks| chunks.original_chunk_size())
    }

    /// Returns the size of an index, without a request.
    pub fn index_size(&self, kind: IndexKind) -> u64 {
        let range = self.manifest.index(kind);
        range.end - range.start
    }

    /// Returns the manifest's copy of the segment's metadata. A valid manifest may lack it.
    pub const fn description(&self) -> Option<&Description> {
        self.manifest.description.as_ref()
    }

    /// Returns the URL of the `.log` object.
    pub fn log_url(&self) -> String {
        self.bucket.url_of(&ObjectKind::Log.key(&self.stem))
    }

    /// Returns the URL of the `.indexes` object.
    pub fn indexes_url(&self) -> String {
        self.bucket.url_of(&ObjectKind::Indexes.key(&self.stem))
    }

    /// Returns the URL of the `.rsm-manifest` object.
    pub fn manifest_url(&self) -> String {
        self.bucket.url_of(&ObjectKind::Manifest.key(&self.stem))
    }

    /// Returns exactly this range of the original `.log` file, with one request. The object has no checksum of
    /// its own, so the caller verifies those of the batches.
    ///
    /// # Errors
    /// If the object is missing, short or cannot be decompressed, or the range ends after [`SegmentObjects::size`].
    pub async fn read(&self, range: Range<u64>) -> Result<Bytes, ObjectError> {
        let damaged = |reason| ObjectError::Damaged { url: self.log_url(), reason };
        if range.start > range.end || range.end > self.size() {
            let start = range.start;
            let end = range.end;
            let size = self.size();
            return Err(damaged(format!("positions {start} to {end} are not within its {size} bytes")));
        }
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let key = ObjectKind::Log.key(&self.stem);
        let Some(chunks) = self.manifest.chunks.clone() else { return Ok(self.bucket.get_range(&key, range).await?) };
        let stored = self.bucket.get_range(&key, chunks.stored_range(&range)).await?;
        // A chunk takes milliseconds, which would delay the other tasks of this thread.
        match logbus_tasks::spawn_blocking(move || chunks.decompress(&range, &stored)).await {
            Ok(original) => original.map(Bytes::from).map_err(|invalid| invalid.at(self.log_url())),
            Err(error) => Err(damaged(format!("decompression did not finish: {error}"))),
        }
    }

    /// Returns an index in the format of Kafka's file. It is empty if the segment has no transaction index.
    ///
    /// # Errors
    /// If the object is missing or short, or the index does not match its checksum.
    pub async fn index(&self, kind: IndexKind) -> Result<Bytes, ObjectError> {
        let range = self.manifest.index(kind);
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let key = ObjectKind::Indexes.key(&self.stem);
        let checksum_size = self.manifest.checksum_size(kind);
        let mut index = self.bucket.get_range(&key, range.start - checksum_size..range.end).await?;
        let stored = index.split_to(checksum_size as usize);
        if !stored.is_empty() && *stored != checksum(&index) {
            let reason = format!("its {kind} does not match its checksum");
            return Err(ObjectError::Damaged { url: self.indexes_url(), reason });
        }
        Ok(index)
    }
}
