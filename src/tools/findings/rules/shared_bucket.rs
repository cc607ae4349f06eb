//! Finds the logbus brokers whose bucket lacks the cluster's latest segments.

use crate::Kind;
use crate::notices::bucket::{self, Description};
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    bucket::evaluate(input, Kind::BucketNotShared, |found| Description {
        cause: format!("{} cannot find the cluster's latest segments in the bucket", found.brokers),
        effects: vec![
            format!("broker {}: {}", found.oldest.broker, found.oldest.reason),
            "such a broker deletes no segments, so give all brokers the same bucket".to_owned(),
            "if the bucket was lost, this ends when the brokers find each other's new uploads".to_owned(),
        ],
        next: found.dump(),
    })
}
