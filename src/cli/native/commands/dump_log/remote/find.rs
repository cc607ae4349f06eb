//! Turns URLs into segments, and finds the gaps and overlaps between the segments of a partition.

use std::ops::Range;

use serde_json::Value;

use super::failure::Failure;
use crate::error::CliError;
use logbus_bucket::{Bucket, BucketError, BucketOptions, BucketUrl};
use logbus_model::SortRows as _;
use logbus_offline::dump::Filter;
use logbus_segment_objects::{
    Description, ListedSegment, ListedState, ObjectError, ObjectKind, SegmentName, SegmentObjects, list_segments,
};

const LAYOUT: &str = "a segment's objects are named TOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID, followed by .log, \
                      .indexes and .rsm-manifest";

/// A segment that a URL selects.
pub(super) struct Segment {
    pub(super) name: SegmentName,
    /// The URL of its objects, without the suffix.
    pub(super) stem_url: String,
    /// The object that the URL names, or `None` if it names a directory.
    pub(super) object: Option<ObjectKind>,
    /// `None` if a directory has objects of the segment, but not its manifest.
    pub(super) objects: Option<Result<Box<SegmentObjects>, ObjectError>>,
    /// The manifest as it is stored, if the URL names an object.
    pub(super) manifest: Value,
    /// Whether an earlier segment of the directory has some of its offsets.
    pub(super) overlaps: bool,
    pub(super) irregularities: Vec<Irregularity>,
}

/// An irregularity in a partition's directory.
pub(super) struct Irregularity {
    pub(super) text: String,
    /// The offsets that may be affected.
    offsets: Range<i64>,
    /// Whether records may be missing.
    pub(super) is_incomplete: bool,
}

impl Irregularity {
    pub(super) fn concerns(&self, filter: &Filter) -> bool {
        intersects(&self.offsets, filter)
    }
}

fn intersects(offsets: &Range<i64>, filter: &Filter) -> bool {
    offsets.start <= *filter.offsets.end() && offsets.end > *filter.offsets.start()
}

impl Segment {
    pub(super) fn objects(&self) -> Option<&SegmentObjects> {
        self.objects.as_ref()?.as_deref().ok()
    }

    pub(super) fn description(&self) -> Option<&Description> {
        self.objects()?.description()
    }

    /// Returns the URL of the partition's directory.
    pub(super) fn directory(&self) -> &str {
        parent(&self.stem_url)
    }

    /// Returns the offsets that the segment has, or may have if its end is unknown.
    pub(super) fn offsets(&self) -> Range<i64> {
        self.name.start.0..self.description().map_or(i64::MAX, |description| description.end.0)
    }

    /// Returns whether the segment has to be read. An object that is named by its URL always is.
    pub(super) fn may_match(&self, filter: &Filter) -> bool {
        let newest = self.description().map(|description| description.max_timestamp.0).filter(|&at| at >= 0);
        let is_too_old = filter.times.as_ref().zip(newest).is_some_and(|(times, newest)| newest < *times.start());
        self.object.is_some() || (intersects(&self.offsets(), filter) && !is_too_old)
    }

    /// Returns the key that orders segments by topic directory, partition and offset.
    pub(super) fn order(&self) -> (String, i32, i64) {
        (parent(self.directory()).to_owned(), self.name.partition.partition, self.name.start.0)
    }
}

fn parent(url: &str) -> &str {
    url.rsplit_once('/').map_or(url, |(parent, _)| parent)
}

/// Returns the segments that the URLs select, in the order of the URLs.
pub(super) async fn segments(urls: &[&str]) -> Result<Vec<Segment>, CliError> {
    let mut all = Vec::new();
    for url in urls {
        // This rejects a URL with credentials before any part of it can be printed.
        parse(url)?;
        match ObjectKind::split(url) {
            Some((stem_url, kind)) => all.push(one_object(stem_url, kind).await?),
            None => all.extend(directory(url).await?),
        }
    }
    Ok(all)
}

fn parse(url: &str) -> Result<BucketUrl, CliError> {
    url.parse().map_err(|error: BucketError| CliError::usage(error.to_string()))
}

fn open(url: &str) -> Result<Bucket, CliError> {
    Bucket::open(&parse(url)?, &BucketOptions::default()).map_err(|error| Failure::Object(error.into()).into())
}

async fn one_object(stem_url: &str, kind: ObjectKind) -> Result<Segment, CliError> {
    let bucket = open(parent(stem_url))?;
    let stem = stem_url.rsplit('/').next().unwrap_or_default();
    let stem_url = bucket.url_of(stem);
    let Some(mut name) = SegmentName::parse(&stem_url) else {
        return Err(CliError::usage(format!("{} is not an object of a remote segment", kind.key(&stem_url)))
            .with_hint(format!("{LAYOUT}. For a broker's own files, give a path instead of a URL")));
    };
    let (objects, manifest) = match SegmentObjects::open_by_name(&bucket, stem, &name).await {
        Ok((objects, manifest)) => {
            name = objects.description().map_or(name, |description| description.name.clone());
            (Ok(Box::new(objects)), manifest)
        }
        Err(error) => (Err(error), Value::Null),
    };
    let objects = Some(objects);
    Ok(Segment { name, stem_url, object: Some(kind), objects, manifest, overlaps: false, irregularities: Vec::new() })
}

async fn directory(url: &str) -> Result<Vec<Segment>, CliError> {
    let bucket = open(url)?;
    let listed = list_segments(&bucket).await.map_err(Failure::Object)?;
    if listed.is_empty() {
        return Err(CliError::failed(format!("{}: no remote segments in this directory", bucket.url_of("")))
            .with_hint(format!("{LAYOUT}. For a broker's own files, give a path instead of a URL")));
    }
    let mut segments = Vec::with_capacity(listed.len());
    for ListedSegment { name, stem_url, state } in listed {
        let objects = match state {
            ListedState::Complete(objects) => Some(Ok(objects)),
            ListedState::Unreadable(error) => Some(Err(error)),
            ListedState::NoManifest => None,
        };
        let manifest = Value::Null;
        let irregularities = Vec::new();
        segments.push(Segment { name, stem_url, object: None, objects, manifest, overlaps: false, irregularities });
    }
    segments.sort_rows_by_key(Segment::order);
    segments.chunk_by_mut(|a, b| a.directory() == b.directory()).for_each(add_irregularities);
    Ok(segments)
}

/// Finds the gaps, overlaps and missing manifests among the ordered segments of one partition.
fn add_irregularities(segments: &mut [Segment]) {
    let known = segments.iter().filter(|segment| segment.description().is_some());
    let known: Vec<Range<i64>> = known.map(Segment::offsets).collect();
    // The offset up to which the earlier segments reach. It is unknown after an unreadable one.
    let mut covered: Option<i64> = None;
    for segment in segments {
        let offsets = segment.offsets();
        let partition = &segment.name.partition;
        if segment.objects.is_none() {
            let is_incomplete = !known.iter().any(|other| other.contains(&offsets.start));
            let cause = match is_incomplete {
                true => "a copy or deletion is in progress or was interrupted, or the manifest was lost",
                false => "another attempt has its first offset",
            };
            let text = format!("skipped {}, which has no manifest: {cause}", ObjectKind::Log.key(&segment.stem_url));
            segment.irregularities.push(Irregularity { text, offsets, is_incomplete });
            continue;
        }
        let has_end = segment.description().is_some();
        match covered {
            Some(end) if end < offsets.start => {
                let text = format!("no segment of {partition} has the offsets {end} to {}", offsets.start - 1);
                segment.irregularities.push(Irregularity { text, offsets: end..offsets.start, is_incomplete: true });
            }
            Some(end) if end > offsets.start && has_end => {
                let shared = offsets.start..end.min(offsets.end);
                let first = shared.start;
                let last = shared.end - 1;
                let text = format!(
                    "several segments of {partition} have the offsets {first} to {last}; after an unclean election, \
                     their records may differ"
                );
                segment.overlaps = true;
                segment.irregularities.push(Irregularity { text, offsets: shared, is_incomplete: false });
            }
            _ => {}
        }
        covered = has_end.then(|| covered.unwrap_or(0).max(offsets.end));
    }
}
