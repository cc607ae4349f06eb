//! Finds the remote segments that belong to no log.

use crate::Kind;
use crate::notices::bucket::{self, Description};
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    bucket::evaluate(input, Kind::RemoteSegmentsOrphaned, |found| Description {
        cause: format!("{} of {} in the bucket belong to no log", found.size, found.partitions),
        effects: vec![
            format!("{}: {}", found.offsets, found.oldest.reason),
            "the objects are kept, so check whether the cluster has started from older metadata".to_owned(),
        ],
        next: found.dump(),
    })
}
