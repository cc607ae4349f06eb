//! Checks that this broker's bucket is the cluster's, before it deletes segments in either tier.
//!
//! With another bucket, only this broker could read the copies of the local segments that it deletes. The objects that it
//! deletes would stay in the right bucket, and no record would name them.
//!
//! Uploads need no check, because their segments stay on disk. So brokers whose bucket was lost fill the new one, and pass
//! the check when they find each other's segments there.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use super::notices::{Problem, WHOLE_BROKER};
use super::{StepError, Tiering};
use crate::runtime::broker::Broker;
use logbus_model::{BrokerId, Offset, SortRows as _};
use logbus_segment_objects::ObjectError;
use logbus_state::metadata::MetadataImage;
use logbus_tiering::{RemotePartition, RemoteSegment};
use logbus_wire::messages::describe_load::StorageNotice;

/// Number of segments to look for in the bucket.
const BUCKET_SAMPLES: usize = 5;

/// Whose segments this process has found in its bucket.
#[derive(Debug, Default)]
pub(super) struct Found {
    own: AtomicBool,
    others: AtomicBool,
}

impl Tiering {
    /// Fails if the bucket has none of the latest segments of the other brokers. This broker's own count only while no
    /// other has uploaded one, because it would find them in any bucket.
    pub(super) async fn verify_bucket(&self, broker: &Broker) -> Result<(), StepError> {
        let image = broker.metadata.image();
        let has_own = self.found.own.load(Ordering::Relaxed);
        if self.found.others.load(Ordering::Relaxed) || (has_own && image.brokers().count() < 2) {
            return Ok(());
        }
        let is_other = |id: BrokerId| id != broker.id && image.broker(id).is_some();
        let (samples, found) = match self.latest_segments(&image, is_other) {
            samples if !samples.is_empty() => (samples, &self.found.others),
            _ if has_own => (Vec::new(), &self.found.own),
            _ => (self.latest_segments(&image, |_| true), &self.found.own),
        };
        let mut missing = None;
        for (name, segment) in samples {
            match self.store.open(&name, &segment).await {
                Err(error) if error.is_missing() => missing = missing.or(Some((segment.broker, error))),
                Err(error @ ObjectError::Bucket(_)) => return Err(error.into()),
                // The manifest exists, even if it is unusable.
                _ => {
                    found.store(true, Ordering::Relaxed);
                    missing = None;
                    break;
                }
            }
        }
        // Another task may have found a segment meanwhile.
        let Some((writer, error)) = missing.filter(|_| !found.load(Ordering::Relaxed)) else {
            self.notices.clear(Problem::WrongBucket, WHOLE_BROKER);
            return Ok(());
        };
        let reason = format!("a segment that broker {writer} uploaded is missing: {error}");
        let notice = StorageNotice { location: self.store.url(), reason: reason.clone(), ..StorageNotice::default() };
        self.notices.raise(Problem::WrongBucket, WHOLE_BROKER, notice);
        Err(StepError::Other(format!(
            "the bucket has none of this cluster's latest segments ({reason}); give all brokers the same logbus.remote.storage.url, or restore the objects"
        )))
    }

    /// Returns the latest finished copies of some brokers. They take turns, because one may have the wrong bucket.
    fn latest_segments(
        &self,
        image: &MetadataImage,
        is_wanted: impl Fn(BrokerId) -> bool,
    ) -> Vec<(RemotePartition, RemoteSegment)> {
        let state = self.metadata.read();
        let live = state.catalog.partitions().filter(|(name, _)| image.topic_by_id(name.topic_id).is_some());
        let all = live.flat_map(|(name, log)| log.finished_after(Offset::ZERO).map(move |segment| (name, segment)));
        let mut wanted: Vec<_> = all.filter(|(_, segment)| is_wanted(segment.broker)).collect();
        wanted.sort_rows_by_key(|(_, segment)| Reverse(segment.changed));
        let mut counts: HashMap<BrokerId, usize> = HashMap::new();
        let mut ranked = Vec::new();
        for (name, segment) in wanted {
            let rank = counts.entry(segment.broker).or_default();
            ranked.extend((*rank < BUCKET_SAMPLES).then_some((*rank, name, segment)));
            *rank += 1;
        }
        ranked.sort_rows_by_key(|(rank, ..)| *rank);
        ranked.into_iter().take(BUCKET_SAMPLES).map(|(_, name, segment)| (name.clone(), segment.clone())).collect()
    }
}
