//! Finds the delayed uploads of tiered topics: one finding for each cause, with the partition that has waited longest.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use crate::cluster::count;
use crate::reading::Reading;
use crate::rule::{Cleared, Input, Outcome};
use crate::snapshot::TierFacts;
use crate::{CheckId, Evidence, Finding, Kind, Severity, Snapshot, Subject, Unknown, unseen};
use logbus_model::{SuggestedCommand, TimestampMs, format};
use logbus_ops::tiering::{Cause, Delay, METADATA_TOPIC, Tiers, Uploads};

/// The partitions whose uploads are behind for one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UploadBacklog {
    /// The cause in the partition that is named.
    pub cause: Cause,
    /// The topic of the partition that has waited longest.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// The base offset of its oldest segment without a copy.
    pub offset: i64,
    /// The time for which that segment has waited.
    pub waiting_ms: i64,
    /// The failed attempts to upload it.
    pub failed_attempts: u32,
    /// The number of partitions with this problem.
    pub partitions: usize,
    /// Their records without a copy.
    pub waiting_records: i64,
    /// The size of these records, if it is known.
    pub waiting_bytes: Option<i64>,
}

impl Snapshot {
    /// Creates a snapshot that has only the current state of some tiered topics.
    pub fn of_tiers(tiers: &Tiers) -> Snapshot {
        let tiers = TierFacts { is_in_use: true, last: Some(Arc::new(tiers.clone())), unknown: None };
        Snapshot { now_ms: TimestampMs::now().0, tiers, ..Snapshot::default() }
    }
}

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let facts = &input.snapshot.tiers;
    let Some(tiers) = facts.last.as_deref().filter(|_| facts.unknown.is_none()) else {
        let why = facts.unknown.iter().filter(|_| facts.is_in_use);
        return Outcome::unchecked().lacking(why.map(|why| unseen::incomplete(CheckId::Uploads, why)));
    };
    if !facts.is_in_use {
        return Outcome::default();
    }

    let now = input.snapshot.now_ms;
    let backlogs = backlogs(tiers, now);
    let reading = reading(&backlogs);
    let outcome = Outcome::of(backlogs.into_iter().map(|backlog| finding(backlog, now))).with_reading(reading);

    match unknown(tiers) {
        Some(why) => outcome.lacking([Unknown::error(why)]),
        // One topic with hidden configs must not keep a finding about the others open.
        None if tiers.is_incomplete => outcome
            .lacking([unseen::incomplete(CheckId::Uploads, "the configs of some topics cannot be read")])
            .with_cleared(if tiers.topics.is_empty() { Cleared::nothing() } else { Cleared::default() }),
        None => outcome,
    }
}

const fn rating(cause: Cause) -> (Kind, Severity) {
    match cause {
        Cause::Failing | Cause::Hung => (Kind::UploadsFailing, Severity::Fail),
        Cause::MetadataUnavailable | Cause::Stalled => (Kind::UploadsNotStarting, Severity::Fail),
        Cause::NotStarted => (Kind::UploadsNotStarting, Severity::Warn),
        Cause::Slow => (Kind::UploadsSlow, Severity::Warn),
        Cause::OpenTransaction => (Kind::UploadsHeldBack, Severity::Warn),
    }
}

fn backlogs(tiers: &Tiers, now: i64) -> Vec<UploadBacklog> {
    let mut by_kind: BTreeMap<Kind, Vec<(&str, i32, &Delay)>> = BTreeMap::new();
    for (topic, index, partition) in tiers.partitions() {
        if let Some(delay) = partition.uploads.delay() {
            by_kind.entry(rating(delay.cause).0).or_default().push((topic, index, delay));
        }
    }
    let backlog = |all: Vec<(&str, i32, &Delay)>| {
        let &(topic, partition, worst) =
            all.iter().min_by_key(|(.., delay)| (rating(delay.cause).1, delay.since_ms))?;
        Some(UploadBacklog {
            cause: worst.cause,
            topic: topic.to_owned(),
            partition,
            offset: worst.offset,
            waiting_ms: now.saturating_sub(worst.since_ms).max(0),
            failed_attempts: worst.failed_attempts,
            partitions: all.len(),
            waiting_records: all.iter().map(|(.., delay)| delay.waiting_records).sum(),
            waiting_bytes: all.iter().map(|(.., delay)| delay.waiting_bytes).sum(),
        })
    };
    by_kind.into_values().filter_map(backlog).collect()
}

fn finding(backlog: UploadBacklog, now: i64) -> Finding {
    let UploadBacklog { cause, topic, partition, offset, waiting_ms, .. } = &backlog;
    let text = match cause {
        Cause::Failing => "uploads to remote storage are failing".to_owned(),
        Cause::Hung => "an upload to remote storage hangs".to_owned(),
        Cause::MetadataUnavailable => format!("uploads cannot be recorded in {METADATA_TOPIC}"),
        Cause::Stalled | Cause::NotStarted => "uploads to remote storage do not start".to_owned(),
        Cause::Slow => "uploads to remote storage are too slow".to_owned(),
        Cause::OpenTransaction => "an open transaction holds back uploads".to_owned(),
    };
    let attempts = match backlog.failed_attempts {
        0 => String::new(),
        n => format!(" (at least {})", count(n as usize, "failed attempt")),
    };
    let offset = format::grouped(*offset);
    let waited = format::millis(*waiting_ms);
    let amount = backlog.waiting_bytes.map_or_else(|| count(backlog.waiting_records as usize, "record"), format::size);
    let effects = vec![
        format!("segment {offset} of {topic}-{partition} has waited {waited}{attempts}"),
        format!("{amount} waiting in {}", count(backlog.partitions, "partition")),
    ];

    let (kind, severity) = rating(*cause);
    let next = SuggestedCommand::new("runbook stalled-uploads");
    let began = now - waiting_ms;
    Finding {
        effects,
        evidence: Evidence::Uploads(backlog),
        ..Finding::new(kind, Subject::Cluster, severity, text, next).began_at(Some(began))
    }
}

/// Describes the partitions whose uploads cannot be verified, if there are any.
fn unknown(tiers: &Tiers) -> Option<String> {
    let mut reasons = tiers.partitions().filter_map(|(.., partition)| match &partition.uploads {
        Uploads::Unknown { reason } => Some(reason),
        _ => None,
    });
    let reason = reasons.next()?;
    Some(format!("the uploads of {} are unknown: {reason}", count(1 + reasons.count(), "tiered partition")))
}

/// Counts the partitions whose uploads are behind, and names the worst one.
fn reading(backlogs: &[UploadBacklog]) -> Reading {
    let worst = backlogs.iter().min_by_key(|backlog| (rating(backlog.cause).1, Reverse(backlog.waiting_ms)));
    let detail = worst.map(|worst| format!("{}-{}: {}", worst.topic, worst.partition, worst.cause.text()));
    Reading::count(backlogs.iter().map(|backlog| backlog.partitions).sum(), 0, detail.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::fixtures::lines;
    use logbus_ops::health::Level;
    use logbus_ops::tiering::PartitionTiers;

    fn check(tiers: &Tiers) -> crate::Check {
        Snapshot::of_tiers(tiers).evaluate().check(CheckId::Uploads).unwrap().clone()
    }

    fn behind(cause: Cause, since_ms: i64) -> Uploads {
        let waiting_records = 10;
        let waiting_bytes = Some(1 << 20);
        Uploads::Behind(Delay { cause, offset: 4_000, since_ms, waiting_records, waiting_bytes, failed_attempts: 0 })
    }

    fn tiers(uploads: Vec<Uploads>) -> Tiers {
        let partitions =
            (0..).zip(uploads).map(|(index, uploads)| (index, PartitionTiers { uploads, ..Default::default() }));
        Tiers { topics: [("t".to_owned(), partitions.collect())].into(), is_incomplete: false }
    }

    #[test]
    fn each_cause_is_one_finding_that_names_the_oldest_segment() {
        let all =
            tiers(vec![behind(Cause::Failing, 50_000), behind(Cause::Hung, 0), behind(Cause::OpenTransaction, 0)]);
        assert_eq!(
            lines(&Snapshot { now_ms: 60_000, ..Snapshot::of_tiers(&all) }),
            [
                "uploads-failing an upload to remote storage hangs: segment 4,000 of t-1 has waited 1m, 2.0 MiB waiting \
                 in 2 partitions",
                "uploads-held-back an open transaction holds back uploads: segment 4,000 of t-2 has waited 1m, 1.0 MiB \
                 waiting in 1 partition",
            ]
        );
        assert_eq!((check(&all).level, check(&all).value), (Level::Fail, Some(3.0)));
    }

    #[test]
    fn the_check_passes_only_with_evidence_about_every_partition() {
        assert_eq!(check(&tiers(vec![Uploads::Ok, Uploads::Disabled])).level, Level::Ok);
        assert_eq!(check(&tiers(vec![Uploads::Ok, Uploads::default()])).level, Level::Unknown);
        assert_eq!(check(&Tiers { is_incomplete: true, ..tiers(vec![Uploads::Ok]) }).level, Level::Unknown);
    }
}
