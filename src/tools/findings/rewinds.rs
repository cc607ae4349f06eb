//! The finding about an end offset that went backward. It needs no help from the broker, so it works on any cluster.

use serde::Serialize;

use crate::cluster::count;
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::{SuggestedCommand, format};

/// A partition whose end offset went backward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rewind {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The highest end offset before.
    pub from_offset: i64,
    /// The first end offset that was seen afterwards.
    pub to_offset: i64,
    /// When that was, in milliseconds since the epoch.
    pub at_ms: i64,
}

impl Rewind {
    /// Returns the finding.
    pub fn finding(&self) -> Finding {
        let Rewind { topic, partition, from_offset, to_offset, .. } = self;
        let from = format::grouped(*from_offset);
        let to = format::grouped(*to_offset);
        let cause = format!("the end offset of {topic}-{partition} went back from {from} to {to}");
        let lost = count(usize::try_from(from_offset - to_offset).unwrap_or(usize::MAX), "committed offset");
        let subject = Subject::Partition(topic.clone(), *partition);
        let next = SuggestedCommand::new("topics describe").arg(topic);
        Finding {
            effects: vec![format!("at least {lost} lost"), "consumers may skip the new records".to_owned()],
            evidence: Evidence::Rewind(self.clone()),
            ..Finding::new(Kind::EndOffsetRewound, subject, Severity::Fail, cause, next)
        }
    }
}
