//! Finds the partitions of which a logbus broker reports that they have lost committed records.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::cluster::utc_seconds;
use crate::notices::{LOST, Notice, earliest, some_of, total_bytes};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{Evidence, Finding, Kind, Severity, Subject, Unknown};
use logbus_model::{CollectRows as _, format};

/// The committed records that a partition has lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LostRecords {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The first lost offset.
    pub first_offset: i64,
    /// The last lost offset. After several losses, not all offsets in between are lost.
    pub last_offset: i64,
    /// The brokers that report the loss.
    pub brokers: BTreeSet<i32>,
    /// The bytes that they have set aside with it.
    pub bytes: i64,
    /// When the finding ends by itself, in milliseconds since the epoch.
    pub expires_ms: Option<i64>,
}

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let notices = &input.snapshot.notices;
    let mut by_partition: BTreeMap<(&str, i32), Vec<&Notice>> = BTreeMap::new();
    for notice in notices.of_kind(LOST) {
        by_partition.entry((&notice.topic, notice.partition)).or_default().push(notice);
    }

    let mut outcome = Outcome::of(by_partition.values().filter_map(|all| loss(all)));
    if let [first, others @ ..] = &outcome.findings[..] {
        let detail = match others.len() {
            0 => first.cause.clone(),
            more => format!("{}, and {}{more} more", first.cause, notices.more_than(LOST)),
        };
        outcome.reading = Some(Reading::count(1 + others.len(), 0, detail));
    }

    // The other rules that read notices lack the same, and do not repeat it.
    let unknown = |why| Unknown::error(format!("it is unknown whether records were lost: {why}"));
    outcome.lacking(notices.unknown().map(unknown))
}

fn loss(all: &[&Notice]) -> Option<Finding> {
    let main = all.iter().max_by_key(|notice| notice.bytes)?;
    let ranges = merged_ranges(all);
    let Notice { topic, partition, .. } = (*main).clone();
    let lost = LostRecords {
        topic: topic.clone(),
        partition,
        first_offset: ranges.first().map_or(-1, |(first, _)| *first),
        last_offset: ranges.last().map_or(-1, |(_, end)| end.saturating_sub(1)),
        brokers: all.iter().map(|notice| notice.broker).collect(),
        bytes: total_bytes(all),
        expires_ms: all.iter().filter_map(|notice| notice.expires_ms).max(),
    };
    let offsets = some_of(ranges.iter().map(|(first, end)| match end.saturating_sub(1) {
        last if last == *first => format::grouped(last),
        last => format!("{} to {}", format::grouped(*first), format::grouped(last)),
    }));
    let noun = if lost.first_offset == lost.last_offset { "offset" } else { "offsets" };
    let cause = if ranges.is_empty() {
        format!("{topic}-{partition} may have lost committed records; their offsets are unknown")
    } else {
        format!("{topic}-{partition} lost the committed {noun} {offsets}")
    };
    let mut effects = vec![match main.bytes.filter(|bytes| *bytes > 0) {
        Some(bytes) => format!("broker {} has set aside {} ({})", main.broker, format::size(bytes), main.reason),
        None if ranges.is_empty() => format!("broker {} has reported it ({})", main.broker, main.reason),
        None => format!("broker {} has no copy ({})", main.broker, main.reason),
    }];
    effects.extend(lost.expires_ms.map(|at| format!("reported until {}", utc_seconds(at))));
    Some(Finding {
        effects,
        evidence: Evidence::LostRecords(lost),
        ..Finding::new(
            Kind::RecordsLost,
            Subject::Partition(topic, partition),
            Severity::Fail,
            cause,
            main.list_set_aside(),
        )
        .began_at(earliest(all))
    })
}

/// Returns the offset ranges in order, with those that overlap or touch as one.
fn merged_ranges(all: &[&Notice]) -> Vec<(i64, i64)> {
    let mut merged: Vec<(i64, i64)> = Vec::new();
    for (first, end) in all.iter().filter_map(|n| n.first_offset.zip(n.end_offset)).to_set() {
        match merged.last_mut() {
            Some((_, last_end)) if first <= *last_end => *last_end = end.max(*last_end),
            _ => merged.push((first, end)),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notices::Notices;
    use crate::{CheckId, Evaluation, Snapshot};
    use logbus_ops::health::Level;

    fn of(notices: Notices) -> Evaluation {
        Snapshot { notices, ..Snapshot::default() }.evaluate()
    }

    #[test]
    fn replicas_that_report_the_same_loss_are_one_finding() {
        let lost = |broker, first, end| Notice {
            broker,
            kind: LOST.into(),
            topic: "t".into(),
            location: "/data".into(),
            first_offset: Some(first),
            end_offset: Some(end),
            since_ms: Some(first),
            ..Notice::default()
        };
        let all = of(Notices { received: vec![lost(1, 5, 10), lost(2, 7, 12), lost(2, 20, 21)], ..Notices::default() });

        let [finding] = &all.findings[..] else { panic!("{all:?}") };
        assert_eq!(finding.id.to_string(), "records-lost:t-0");
        assert_eq!(finding.cause, "t-0 lost the committed offsets 5 to 11, 20");
        assert_eq!(finding.next.to_string(), "logbus storage set-aside /data");
        assert_eq!(finding.since.unwrap().ms, 5);
    }

    #[test]
    fn a_broker_that_does_not_respond_is_unknown() {
        let received = vec![Notice { kind: "of a later release".into(), ..Notice::default() }];
        assert_eq!(of(Notices { received, ..Notices::default() }).check(CheckId::LostRecords), None);

        let all = of(Notices { failed: vec![(2, "timed out".into())], ..Notices::default() });
        assert_eq!(all.check(CheckId::LostRecords).unwrap().level, Level::Unknown);
    }
}
