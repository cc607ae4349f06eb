//! Finds the logbus brokers that have set records aside for a reason that needs attention.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::cluster::{count, utc_seconds};
use crate::notices::{Notice, Notices, ROUTINE, SET_ASIDE, earliest, some_of, total_bytes};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::{CollectRows as _, format};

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

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let notices = &input.snapshot.notices;
    let mut by_broker: BTreeMap<i32, Vec<&Notice>> = BTreeMap::new();
    for notice in notices.of_kind(SET_ASIDE) {
        by_broker.entry(notice.broker).or_default().push(notice);
    }
    Outcome { reading: reading(notices), ..notices.outcome(by_broker.values().filter_map(|all| finding(all))) }
}

fn finding(all: &[&Notice]) -> Option<Finding> {
    let newest = *all.first()?;
    let bytes = total_bytes(all);
    let Notice { broker, topic, partition, reason, expires_ms, .. } = newest.clone();
    let cause = format!("broker {broker} has set aside {} of records", format::size(bytes));
    let describe = |notice: &&Notice| {
        let end = notice.expires_ms.map_or("never expires".to_owned(), |at| format!("expires {}", utc_seconds(at)));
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
        ..Finding::new(Kind::RecordsSetAside, Subject::Broker(broker), Severity::Warn, cause, newest.list_set_aside())
            .began_at(earliest(all))
    })
}

/// Its value counts only what needs attention. Routine entries are named in the detail.
fn reading(notices: &Notices) -> Option<Reading> {
    let [unusual, routine] = [SET_ASIDE, ROUTINE].map(|kind| Vec::from_iter(notices.of_kind(kind)));
    let summary = |all: &[&Notice], kind| {
        let reasons = Vec::from_iter(all.iter().map(|notice| notice.reason.as_str()).to_set());
        let partitions = all.iter().map(|notice| (&notice.topic, notice.partition)).to_set();
        let size = format::size(total_bytes(all));
        let partitions = count(partitions.len(), "partition");
        (!all.is_empty()).then(|| format!("{}{size} of {partitions} ({})", notices.more_than(kind), reasons.join(", ")))
    };
    let parts = [summary(&unusual, SET_ASIDE), summary(&routine, ROUTINE).map(|text| format!("routine: {text}"))];
    let detail = Vec::from_iter(parts.into_iter().flatten()).join("; ");
    (!detail.is_empty()).then(|| Reading::count(unusual.len(), 0, detail))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CheckId, Evaluation, Snapshot};
    use logbus_ops::health::Level;

    fn of(notices: Notices) -> Evaluation {
        Snapshot { notices, ..Snapshot::default() }.evaluate()
    }

    #[test]
    fn routine_causes_are_visible_but_are_no_finding() {
        let routine =
            Notice { kind: ROUTINE.into(), reason: "not-assigned".into(), bytes: Some(9), ..Notice::default() };
        let all = of(Notices { received: vec![routine], ..Notices::default() });

        let check = all.check(CheckId::SetAside).unwrap();
        assert_eq!(all.findings, []);
        assert_eq!((check.level, &*check.detail), (Level::Ok, "routine: 9 B of 1 partition (not-assigned)"));
    }
}
