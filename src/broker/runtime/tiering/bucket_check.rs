//! Checks that this broker's bucket is the cluster's, before it uploads or deletes segments.
//!
//! After an upload to another bucket, the other replicas would delete local segments whose copy they cannot read. After
//! a deletion there, the objects would stay in the right bucket, and no record would name them.

use std::sync::atomic::Ordering;

use super::{StepError, Tiering};
use crate::runtime::broker::Broker;
use logbus_bucket::BucketErrorKind;
use logbus_model::Offset;
use logbus_segment_objects::ObjectError;

/// Number of segments to look for in the bucket.
const BUCKET_SAMPLES: usize = 5;

impl Tiering {
    /// Fails if the bucket has none of the cluster's latest segments.
    pub(super) async fn verify_bucket(&self, broker: &Broker) -> Result<(), StepError> {
        if self.is_bucket_verified.load(Ordering::Relaxed) {
            return Ok(());
        }
        let samples = {
            let (state, image) = (self.metadata.read(), broker.metadata.image());
            let live = state.catalog.partitions().filter(|(name, _)| image.topic_by_id(name.topic_id).is_some());
            let mut all: Vec<_> =
                live.flat_map(|(name, log)| log.finished_after(Offset::ZERO).map(move |s| (name, s))).collect();
            all.sort_unstable_by_key(|(_, segment)| std::cmp::Reverse(segment.changed));
            all.into_iter()
                .take(BUCKET_SAMPLES)
                .map(|(name, segment)| (name.clone(), segment.clone()))
                .collect::<Vec<_>>()
        };
        let mut missing = None;
        for (name, segment) in samples {
            match self.store.open(&name, &segment).await {
                Err(ObjectError::Bucket(error)) if error.kind() == BucketErrorKind::NotFound => {
                    missing = missing.or(Some(error))
                }
                Err(ObjectError::Bucket(error)) => return Err(ObjectError::Bucket(error).into()),
                // The manifest exists, even if it is unusable.
                _ => {
                    self.is_bucket_verified.store(true, Ordering::Relaxed);
                    return Ok(());
                }
            }
        }
        let Some(error) = missing else { return Ok(()) };
        Err(StepError::Other(format!(
            "the bucket has none of this cluster's latest segments ({error}); correct logbus.remote.storage.url, or restore the objects"
        )))
    }
}
