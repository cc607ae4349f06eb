//! Finds the logbus brokers that keep failing to list their bucket.

use crate::Kind;
use crate::notices::bucket::{self, Description};
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    bucket::evaluate(input, Kind::BucketUnreachable, |found| Description {
        cause: format!("{} cannot reach the bucket", found.brokers),
        effects: vec![
            format!("broker {}: {}", found.oldest.broker, found.oldest.reason),
            "remote records cannot be read and local segments stay on disk, so check the store, the network and the \
             credentials"
                .to_owned(),
        ],
        next: found.dump(),
    })
}
