//! Finds the remote segments that a logbus broker cannot read.

use crate::Kind;
use crate::notices::bucket::{self, Description};
use crate::rule::{Input, Outcome};
use logbus_model::SuggestedCommand;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    bucket::evaluate(input, Kind::RemoteSegmentUnreadable, |found| Description {
        cause: format!("broker {} cannot read the remote segment with {}", found.oldest.broker, found.offsets),
        effects: vec![
            found.oldest.reason.clone(),
            format!("{} affected", found.partitions),
            "a replica that has the records uploads them again once the object is missing, so move a damaged one out \
             of the bucket"
                .to_owned(),
            "if no replica has them, restore the objects, or trim the topic past them".to_owned(),
        ],
        next: SuggestedCommand::new("topics describe").arg(&found.oldest.topic),
    })
}
