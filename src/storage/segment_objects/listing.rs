//! Lists the segments under a directory from their objects alone, without `__remote_log_metadata`.

use std::collections::BTreeMap;

use crate::error::ObjectError;
use crate::keys::{ObjectKind, SegmentName};
use crate::reader::SegmentObjects;
use logbus_bucket::Bucket;

/// The number of manifests that are read at the same time.
const PARALLEL_READS: usize = 16;

/// A segment that has at least one object.
#[derive(Debug)]
pub struct ListedSegment {
    /// Its name. The topic is that of the manifest, if it has one.
    pub name: SegmentName,
    /// The URL of its objects, without the suffix.
    pub stem_url: String,
    /// What was found.
    pub state: ListedState,
}

/// The state of a [`ListedSegment`].
#[derive(Debug)]
pub enum ListedState {
    /// The manifest is valid, and the other two objects have the sizes that it describes.
    Complete(Box<SegmentObjects>),
    /// There is no manifest. A copy or a deletion is in progress or was interrupted, or the manifest was lost.
    NoManifest,
    /// The manifest cannot be used, or another object is missing or has the wrong size.
    Unreadable(ObjectError),
}

/// Returns the segments under the bucket's URL, in the order of their keys. Other objects are ignored.
///
/// # Errors
/// If the directory cannot be listed.
pub async fn list_segments(bucket: &Bucket) -> Result<Vec<ListedSegment>, ObjectError> {
    let mut sizes: BTreeMap<String, [Option<u64>; 3]> = BTreeMap::new();
    for object in bucket.list("").await? {
        if let Some((stem, kind)) = ObjectKind::split(&object.key) {
            sizes.entry(stem.to_owned()).or_default()[kind as usize] = Some(object.size);
        }
    }
    let mut stems = sizes.into_iter();
    let mut reads = std::collections::VecDeque::new();
    let mut segments = Vec::new();
    loop {
        for (stem, sizes) in stems.by_ref().take(PARALLEL_READS - reads.len()) {
            reads.push_back((bucket.url_of(&stem), logbus_tasks::spawn(inspect(bucket.clone(), stem, sizes))));
        }
        let Some((url, read)) = reads.pop_front() else { return Ok(segments) };
        let unfinished = |error| ObjectError::Damaged { url, reason: format!("its manifest was not read: {error}") };
        segments.extend(read.await.map_err(unfinished)?);
    }
}

/// Reads a segment's manifest. Returns `None` if `stem` is not the name of a segment.
async fn inspect(bucket: Bucket, stem: String, [log, indexes, manifest]: [Option<u64>; 3]) -> Option<ListedSegment> {
    let stem_url = bucket.url_of(&stem);
    let mut name = SegmentName::parse(&stem_url)?;
    if manifest.is_none() {
        return Some(ListedSegment { name, stem_url, state: ListedState::NoManifest });
    }
    let checked = SegmentObjects::open_by_name(&bucket, &stem, &name).await.and_then(|(objects, _)| {
        if let Some(description) = objects.description() {
            name = description.name.clone();
        }
        let manifest = &objects.manifest;
        let log_size = manifest.chunks.as_ref().map_or(manifest.size, |chunks| chunks.stored_size());
        let indexes_size = manifest.indexes.iter().map(|range| range.end).max().unwrap_or(0);
        check_size(objects.log_url(), log, log_size)?;
        check_size(objects.indexes_url(), indexes, indexes_size)?;
        Ok(Box::new(objects))
    });
    Some(ListedSegment { name, stem_url, state: checked.map_or_else(ListedState::Unreadable, ListedState::Complete) })
}

fn check_size(url: String, found: Option<u64>, expected: u64) -> Result<(), ObjectError> {
    let reason = match found {
        Some(size) if size == expected => return Ok(()),
        Some(size) => format!("it has {size} bytes, but its manifest describes {expected}"),
        None => "the object is missing, although its manifest exists".to_owned(),
    };
    Err(ObjectError::Damaged { url, reason })
}
