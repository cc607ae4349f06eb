//! Finds the end offsets that went backward. It needs no help from the broker, so it works on any cluster.

use serde::Serialize;

use crate::cluster::count;
use crate::rule::{Input, Outcome};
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

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    // A broker that reports the loss itself has the exact offsets.
    let is_reported = |rewound: &Finding| {
        input.earlier.iter().any(|lost| lost.id.kind == Kind::RecordsLost && lost.id.subject == rewound.id.subject)
    };
    let (effects, findings) = input.snapshot.rewinds.iter().map(Rewind::finding).partition(is_reported);
    Outcome { findings, effects, ..Outcome::default() }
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
            ..Finding::new(Kind::EndOffsetRewound, subject, Severity::Fail, cause, next).began_at(Some(self.at_ms))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::fixtures::ids;
    use crate::notices::{LOST, Notice};
    use crate::{CheckId, Snapshot};

    #[test]
    fn it_fails_the_check_for_lost_records_and_yields_to_the_report_of_a_broker() {
        let rewind = Rewind { topic: "t".to_owned(), partition: 0, from_offset: 90, to_offset: 40, at_ms: 0 };
        let mut snapshot = Snapshot { rewinds: vec![rewind], ..Snapshot::default() };
        assert_eq!(ids(&snapshot), ["end-offset-rewound:t-0"]);
        assert!(snapshot.evaluate().check(CheckId::LostRecords).unwrap().is_failure(false));

        snapshot.notices.received.push(Notice { kind: LOST.into(), topic: "t".into(), ..Notice::default() });
        assert_eq!(ids(&snapshot), ["records-lost:t-0"]);
    }
}
