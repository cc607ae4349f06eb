//! The findings from storage notices, in which a logbus broker reports what only it knows about its stored records.
//!
//! Apache Kafka sends none, and gets no check. The checks appear only while there is something to report.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cluster::count;
use crate::reading::Reading;
use crate::{CheckId, Evidence, Finding, Kind, Severity, Subject};
use logbus_model::{CollectRows, SuggestedCommand, format};
use logbus_ops::health::Unit;
use logbus_ops::times::rfc3339;

/// The kinds of notice, as `runtime/storage/storage_notices.rs` of the broker names them. Unknown kinds are ignored.
const LOST: &str = "records-lost";
const SET_ASIDE: &str = "records-set-aside";
const ROUTINE: &str = "routine-set-aside";
const OMITTED: &str = "omitted";

/// The number of notices that a text describes.
const MAX_DESCRIBED: usize = 3;

/// One notice of one broker. What is unknown is `None` or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notice {
    /// The broker that reports it.
    pub broker: i32,
    /// The kind.
    pub kind: String,
    /// The name by which an operator refers to it.
    pub id: String,
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The log directory or the object. Only a caller who may describe the cluster gets it.
    pub location: String,
    /// The reason.
    pub reason: String,
    /// The first affected offset.
    pub first_offset: Option<i64>,
    /// The offset after the last affected one.
    pub end_offset: Option<i64>,
    /// The size of the records.
    pub bytes: Option<i64>,
    /// When it began, in milliseconds since the epoch.
    pub since_ms: Option<i64>,
    /// When it ends by itself.
    pub expires_ms: Option<i64>,
}

/// The notices of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notices {
    /// The notices, by broker and then newest first.
    pub received: Vec<Notice>,
    /// The brokers that are down and may have notices.
    pub down: BTreeSet<i32>,
    /// The other brokers that may have notices and did not respond, each with the reason.
    pub failed: Vec<(i32, String)>,
}

impl Notices {
    /// Returns the notices of one kind.
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Notice> {
        self.received.iter().filter(move |notice| notice.kind == kind)
    }

    /// Returns the notices of records that are set aside, whatever the reason.
    pub fn set_aside(&self) -> impl Iterator<Item = &Notice> {
        let has_records = |notice: &&Notice| notice.bytes.is_some_and(|bytes| bytes > 0);
        [LOST, SET_ASIDE, ROUTINE].into_iter().flat_map(|kind| self.of_kind(kind)).filter(has_records)
    }

    /// Returns whether a broker left out notices.
    pub fn is_truncated(&self) -> bool {
        self.of_kind(OMITTED).next().is_some()
    }

    /// Describes the requests that failed although their broker is running.
    pub fn failure(&self) -> Option<String> {
        self.failed.first().map(|(id, why)| format!("cannot check broker {id} for lost records: {why}"))
    }

    /// Returns why the lack of a finding proves nothing, if that is so.
    pub fn unknown(&self) -> Option<String> {
        self.failure().or_else(|| self.down.first().map(|id| format!("broker {id} is not available")))
    }

    /// Returns `more than ` if a broker left out notices of this kind.
    pub(crate) fn more_than(&self, kind: &str) -> &'static str {
        if self.of_kind(OMITTED).any(|notice| notice.reason == kind) { "more than " } else { "" }
    }
}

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

/// The records that a broker has set aside for reasons that need attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SetAsideRecords {
    /// The topic of the newest entry.
    pub topic: String,
    /// Its partition's index.
    pub partition: i32,
    /// Its reason.
    pub reason: String,
    /// When it is deleted, in milliseconds since the epoch. `None` means never.
    pub expires_ms: Option<i64>,
    /// The number of entries.
    pub entries: usize,
    /// The size of all of them.
    pub bytes: i64,
}

/// Returns one finding for each partition with a loss, and one for each broker with records that were set aside.
pub(crate) fn evaluate(notices: &Notices) -> Vec<Finding> {
    let mut by_broker: BTreeMap<i32, Vec<&Notice>> = BTreeMap::new();
    notices.of_kind(SET_ASIDE).for_each(|notice| by_broker.entry(notice.broker).or_default().push(notice));
    let mut findings = losses(notices);
    findings.extend(by_broker.values().filter_map(|all| set_aside(all)));
    findings.extend(crate::corrupt_segments::evaluate(notices));
    findings.extend(crate::remote_objects::evaluate(notices));
    findings
}

/// Returns the readings that have something to report. `findings` are those of the whole snapshot.
pub(crate) fn readings(notices: &Notices, findings: &[Finding]) -> Vec<Reading> {
    let mut readings = Vec::from_iter(loss_reading(notices, findings));
    readings.extend(set_aside_reading(notices));
    readings.extend(Reading::of_findings(CheckId::CorruptSegments, findings));
    readings.extend(findings.iter().filter_map(crate::remote_objects::reading));
    readings
}

fn losses(notices: &Notices) -> Vec<Finding> {
    let mut by_partition: BTreeMap<(&str, i32), Vec<&Notice>> = BTreeMap::new();
    notices.of_kind(LOST).for_each(|n| by_partition.entry((n.topic.as_str(), n.partition)).or_default().push(n));
    by_partition.values().filter_map(|all| loss(all)).collect()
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
    effects.extend(lost.expires_ms.map(|at| format!("reported until {}", time(at))));
    Some(Finding {
        effects,
        evidence: Evidence::LostRecords(lost),
        ..Finding::new(Kind::RecordsLost, Subject::Partition(topic, partition), Severity::Fail, cause, command(main))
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

fn set_aside(all: &[&Notice]) -> Option<Finding> {
    let newest = *all.first()?;
    let bytes = total_bytes(all);
    let Notice { broker, topic, partition, reason, expires_ms, .. } = newest.clone();
    let cause = format!("broker {broker} has set aside {} of records", format::size(bytes));
    let describe = |notice: &&Notice| {
        let end = notice.expires_ms.map_or("never expires".to_owned(), |at| format!("expires {}", time(at)));
        let size = format::size(notice.bytes.unwrap_or(0));
        format!("{}-{} ({}, {size}, {end})", notice.topic, notice.partition, notice.reason)
    };
    Some(Finding {
        effects: vec![some_of(all.iter().map(describe))],
        evidence: Evidence::SetAside(SetAsideRecords {
            topic,
            partition,
            reason,
            expires_ms,
            entries: all.len(),
            bytes,
        }),
        ..Finding::new(Kind::RecordsSetAside, Subject::Broker(broker), Severity::Warn, cause, command(newest))
    })
}

/// Counts the losses that brokers report, and the end offsets that went backward.
fn loss_reading(notices: &Notices, findings: &[Finding]) -> Option<Reading> {
    const CHECK: CheckId = CheckId::LostRecords;
    let losses = Vec::from_iter(findings.iter().filter(|finding| finding.check() == Some(CHECK)));
    let Some((first, others)) = losses.split_first() else {
        return notices.unknown().map(|why| Reading::unanswered(CHECK, 0.0, Unit::Count, why));
    };

    let detail = match others.len() {
        0 => first.cause.clone(),
        more => format!("{}, and {}{more} more", first.cause, notices.more_than(LOST)),
    };
    Some(Reading::count(CHECK, losses.len(), 0, detail))
}

/// Its value counts only what needs attention. Routine entries are named in the detail.
fn set_aside_reading(notices: &Notices) -> Option<Reading> {
    let [unusual, routine] = [SET_ASIDE, ROUTINE].map(|kind| Vec::from_iter(notices.of_kind(kind)));
    let next = command(unusual.first().or(routine.first())?);
    let summary = |all: &[&Notice], kind| {
        let reasons = Vec::from_iter(all.iter().map(|notice| notice.reason.as_str()).to_set());
        let partitions = all.iter().map(|notice| (&notice.topic, notice.partition)).to_set();
        let size = format::size(total_bytes(all));
        let partitions = count(partitions.len(), "partition");
        (!all.is_empty()).then(|| format!("{}{size} of {partitions} ({})", notices.more_than(kind), reasons.join(", ")))
    };
    let parts = [summary(&unusual, SET_ASIDE), summary(&routine, ROUTINE).map(|text| format!("routine: {text}"))];
    let detail = Vec::from_iter(parts.into_iter().flatten()).join("; ");
    Some(Reading::count(CheckId::SetAside, unusual.len(), 0, detail).with_next(next))
}

/// Returns the command that lists what is set aside. It runs on the broker's machine.
fn command(notice: &Notice) -> String {
    let dir = if notice.location.is_empty() { "LOG_DIR" } else { &notice.location };
    SuggestedCommand::new("storage set-aside").arg(dir).into()
}

fn total_bytes(all: &[&Notice]) -> i64 {
    all.iter().filter_map(|notice| notice.bytes).fold(0, i64::saturating_add)
}

fn some_of(texts: impl ExactSizeIterator<Item = String>) -> String {
    let rest = texts.len().saturating_sub(MAX_DESCRIBED);
    let text = Vec::from_iter(texts.take(MAX_DESCRIBED)).join(", ");
    if rest > 0 { format!("{text} and {rest} more") } else { text }
}

/// Formats a time in UTC, to the second.
fn time(ms: i64) -> String {
    let text = rfc3339(ms);
    text.split_once('.').map_or_else(|| text.clone(), |(seconds, _)| format!("{seconds}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Check, Snapshot};
    use logbus_ops::health::Level;

    fn checks(notices: &Notices) -> Vec<Check> {
        Snapshot { notices: notices.clone(), ..Snapshot::default() }.evaluate().checks
    }

    fn notice(broker: i32, kind: &str, reason: &str) -> Notice {
        let kind = kind.into();
        let reason = reason.into();
        let topic = "t".into();
        let location = "/data".into();
        Notice { broker, kind, reason, topic, location, bytes: Some(0), expires_ms: Some(0), ..Notice::default() }
    }

    fn of(received: Vec<Notice>) -> Notices {
        Notices { received, ..Notices::default() }
    }

    #[test]
    fn replicas_that_report_the_same_loss_are_one_finding() {
        let lost = |broker, first, end| Notice {
            first_offset: Some(first),
            end_offset: Some(end),
            ..notice(broker, LOST, "missing")
        };
        let found = evaluate(&of(vec![lost(1, 5, 10), lost(2, 7, 12), lost(2, 20, 21)]));
        let [finding] = &found[..] else { panic!("{found:?}") };
        assert_eq!(finding.id.to_string(), "records-lost:t-0");
        assert_eq!(finding.cause, "t-0 lost the committed offsets 5 to 11, 20");
        assert_eq!(finding.next, "logbus storage set-aside /data");
    }

    #[test]
    fn routine_causes_are_visible_but_are_no_finding() {
        let notices = of(vec![Notice { bytes: Some(9), ..notice(1, ROUTINE, "not-assigned") }]);
        assert_eq!(evaluate(&notices), []);
        let [check] = &checks(&notices)[..] else { panic!() };
        assert_eq!((check.level, &*check.detail), (Level::Ok, "routine: 9 B of 1 partition (not-assigned)"));
    }

    #[test]
    fn a_broker_that_does_not_respond_is_unknown() {
        assert_eq!(checks(&of(vec![notice(1, "of a later release", "")])), []);
        let notices = Notices { failed: vec![(2, "timed out".into())], ..Notices::default() };
        assert_eq!(checks(&notices)[0].level, Level::Unknown);
    }
}
