//! What the rules about the storage of topics share.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;

use crate::collect::Unread;
use crate::collect::logs::Log;
use crate::collect::topics::Covered;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Cleared, Input, Outcome};
use crate::{Evidence, Finding, Kind, Next, Severity, Subject};
use logbus_model::SortRows as _;
use logbus_ops::health::Unit;

/// The most findings that one rule lists. One dead log cleaner can affect thousands of topics.
const MAX_LISTED: usize = 100;

/// The evidence of a problem with a topic's storage. A field that does not apply to the reason is `None`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TopicStorage {
    /// The cause.
    pub reason: Reason,
    /// The worst partition.
    pub partition: Option<i32>,
    /// The broker whose replica is affected.
    pub broker: Option<i32>,
    /// The size of that partition or replica.
    pub bytes: Option<i64>,
    /// The offset of the record that shows the problem.
    pub offset: Option<i64>,
    /// The timestamp of that record.
    pub timestamp_ms: Option<i64>,
    /// The number of producer IDs in the partition.
    pub producer_ids: Option<usize>,
}

/// The cause of a problem with a topic's storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// A record from the future keeps its segment and all later ones.
    FutureTimestamp,
    /// Segments without timestamps expire by the modification time of their files.
    MissingTimestamps,
    /// Expired records share their segment with new ones.
    SegmentNotRolled,
    /// One segment is much larger than `retention.bytes`.
    SegmentTooLarge,
    /// Whole segments have expired, and the broker does not delete them.
    NotDeleted,
    /// A producer sends seconds instead of milliseconds.
    TimestampsInSeconds,
    /// All records are older than `retention.ms`.
    OldTimestamps,
    /// One in-sync replica is much larger than another.
    ReplicaSizesDiffer,
    /// A coordinator's partition is larger than its state can be.
    Oversized,
    /// A broker runs no log cleaner.
    CleanerDisabled,
    /// A coordinator's topic lacks `cleanup.policy=compact`.
    NotCompacted,
    /// Most producers write a few records, and are then replaced.
    ShortLivedProducers,
    /// A partition has more producer IDs than a fleet of applications explains.
    TooManyProducers,
    /// The topic has one replica.
    SingleReplica,
    /// The replication factor is not above `min.insync.replicas`.
    NoSpareReplica,
}

impl TopicStorage {
    pub(super) const fn new(reason: Reason) -> TopicStorage {
        TopicStorage {
            reason,
            partition: None,
            broker: None,
            bytes: None,
            offset: None,
            timestamp_ms: None,
            producer_ids: None,
        }
    }

    pub(super) const fn of_log(reason: Reason, log: &Log) -> TopicStorage {
        TopicStorage { partition: Some(log.partition), bytes: Some(log.bytes), ..TopicStorage::new(reason) }
    }

    pub(super) fn into_warning(
        self,
        kind: Kind,
        topic: &str,
        cause: String,
        effect: String,
        next: impl Into<Next>,
    ) -> Finding {
        let finding = Finding::new(kind, Subject::Topic(topic.to_owned()), Severity::Warn, cause, next);
        Finding { effects: vec![effect], evidence: Evidence::Topic(self), ..finding }
    }
}

/// Returns the outcome of a rule that finds its problems in some evidence, the worst first. It clears only the topics
/// that the evidence covers.
pub(super) fn outcome<T>(
    input: &Input<'_>,
    evidence: &Option<Arc<Covered<T>>>,
    find: impl FnOnce(&T) -> Vec<Finding>,
) -> Outcome {
    let Some(Covered { value, coverage }) = evidence.as_deref() else { return Outcome::unchecked() };

    let mut findings = find(value);
    let mut seen = BTreeSet::new();
    findings.retain(|finding| seen.insert(finding.id.clone()));

    let topics = abbreviated_list(findings.iter().map(|finding| &finding.id.subject));
    let details = Vec::from_iter([topics].into_iter().filter(|names| !names.is_empty()).chain(coverage.part.clone()));
    let mut reading = Reading::count(findings.len(), 0, details.join("; "));
    let mut unseen = Vec::new();
    match &coverage.unread {
        Some(Unread::NotOffered(why)) if findings.is_empty() => reading = Reading::absent(0.0, Unit::Count, why),
        Some(Unread::Failed(unknown)) => unseen.push(unknown.clone()),
        _ => {}
    }

    // The problems that are already listed keep their place. The others still count, so they are never cleared.
    let mut effects = Vec::new();
    if findings.len() > MAX_LISTED {
        let open = BTreeSet::from_iter(input.snapshot.open.iter().map(|finding| &finding.id));
        findings.sort_rows_by_key(|finding| !open.contains(&finding.id));
        effects = findings.split_off(MAX_LISTED);
    }

    let cleared = Cleared::AllBut(coverage.unchecked.iter().cloned().map(Subject::Topic).collect());
    Outcome { findings, effects, cleared, unseen, reading: Some(reading) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collect::topics::Coverage;
    use crate::{Snapshot, Unknown};

    fn premature(topic: usize) -> Finding {
        let evidence = TopicStorage::new(Reason::TimestampsInSeconds);
        evidence.into_warning(Kind::RetentionPremature, &format!("t{topic}"), String::new(), String::new(), "")
    }

    fn outcome_of(findings: Vec<Finding>, coverage: Coverage, open: Vec<Finding>) -> Outcome {
        let snapshot = Snapshot { open: Arc::new(open), ..Snapshot::default() };
        let evidence = Some(Arc::new(Covered { value: (), coverage }));
        outcome(&Input { snapshot: &snapshot, earlier: &[] }, &evidence, |()| findings)
    }

    #[test]
    fn a_new_problem_displaces_no_listed_one_and_still_counts() {
        let open = Vec::from_iter((1..=MAX_LISTED).map(premature));
        let outcome = outcome_of((0..=MAX_LISTED).map(premature).collect(), Coverage::default(), open.clone());

        assert_eq!(outcome.findings, open);
        assert_eq!(outcome.effects, [premature(0)]);
    }

    #[test]
    fn a_topic_without_evidence_is_not_cleared_and_only_an_error_is_unknown() {
        let lacking = |unread| {
            let coverage = Coverage { unchecked: ["a".to_owned()].into(), unread: Some(unread), part: None };
            let outcome = outcome_of(Vec::new(), coverage, Vec::new());
            assert_eq!(["a", "b"].map(|topic| outcome.cleared.contains(&Subject::Topic(topic.into()))), [false, true]);
            outcome.unseen.len()
        };

        assert_eq!(lacking(Unread::NotOffered("denied".to_owned())), 0);
        assert_eq!(lacking(Unread::Failed(Unknown::error("timed out"))), 1);
    }
}
