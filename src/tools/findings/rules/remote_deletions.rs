//! Finds the remote segments that a logbus broker keeps failing to delete.

use crate::Kind;
use crate::notices::bucket::{self, Description};
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    bucket::evaluate(input, Kind::RemoteDeletionOverdue, |found| Description {
        cause: format!("{} of {} should have been deleted from the bucket", found.size, found.partitions),
        effects: vec![
            format!("broker {} cannot delete {}", found.oldest.broker, found.offsets),
            found.oldest.reason.clone(),
        ],
        next: found.dump(),
    })
}
