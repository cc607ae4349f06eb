//! Finds the transactions that block `read_committed` consumers for too long.

use std::collections::BTreeMap;

use crate::cluster::count;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::survey::transactions::OpenTransaction;
use crate::{
    CheckId, Condition, Evidence, Finding, Fix, GroupVerdict, Kind, Next, Severity, Snapshot, Subject, unseen,
};
use logbus_client::At;
use logbus_model::{CollectRows as _, SuggestedCommand, format};
use logbus_ops::health::{Absence, Unit};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let Some(survey) = &input.snapshot.survey else { return Outcome::unchecked() };
    outcome(&survey.transactions, survey.transactions_gap.as_ref(), input.snapshot)
}

fn outcome(all: &[OpenTransaction], gap: Option<&Absence>, snapshot: &Snapshot) -> Outcome {
    let max_open_ms = snapshot.thresholds.limits.transaction.as_millis() as i64;
    let mut overdue: BTreeMap<Subject, Vec<&OpenTransaction>> = BTreeMap::new();
    for open in all.iter().filter(|open| open.open_ms > max_open_ms) {
        overdue.entry(subject(open)).or_default().push(open);
    }

    let blocked = || overdue.values().flatten();
    let reading = if overdue.is_empty() && gap == Some(&Absence::NotOffered) {
        Reading::absent(0.0, Unit::Count, "the brokers do not describe every transaction")
    } else if overdue.is_empty() {
        Reading::count(0, 0, String::new())
    } else {
        Reading::count(blocked().count(), 0, format!("by {}", abbreviated_list(blocked().map(|t| owner(t)).to_set())))
    };

    let outcome = Outcome::of(overdue.values().map(|partitions| finding(partitions, &snapshot.groups.verdicts)))
        .with_reading(reading);
    match gap {
        Some(Absence::Failed(why)) => outcome.lacking([unseen::incomplete(CheckId::HeldBack, why)]),
        _ => outcome,
    }
}

/// A hanging transaction has no ID, and is aborted in each partition separately.
fn subject(transaction: &OpenTransaction) -> Subject {
    match &transaction.transactional_id {
        Some(id) => Subject::Transaction(id.clone()),
        None => Subject::Partition(transaction.topic.clone(), transaction.partition),
    }
}

fn owner(transaction: &OpenTransaction) -> String {
    match &transaction.transactional_id {
        Some(id) => format!("transaction {id}"),
        None => format!("a hanging transaction of producer {}", transaction.producer_id),
    }
}

/// `blocked` has one entry for each partition of the transaction.
fn finding(blocked: &[&OpenTransaction], verdicts: &[GroupVerdict]) -> Finding {
    let first = blocked[0];
    let OpenTransaction { partition, producer_id, open_ms, .. } = *first;
    let subject = subject(first);
    let partitions = blocked.len();

    let topics = Vec::from_iter(blocked.iter().map(|each| each.topic.clone()).to_set());
    let is_blocked = |(topic, index): &At| blocked.iter().any(|each| each.topic == *topic && each.partition == *index);
    let waits =
        |group: &&GroupVerdict| group.condition == Condition::HeldBack && group.worst.as_ref().is_some_and(is_blocked);
    let groups = Vec::from_iter(verdicts.iter().filter(waits).map(|group| group.group.clone()));

    let open = format::millis(open_ms);
    let mut effect =
        format!("{} held back for {open} in {}", count(partitions, "partition"), abbreviated_list(&topics));
    if !groups.is_empty() {
        effect += &format!(", which blocks {}", abbreviated_list(&groups));
    }

    let (kind, cause, next): (Kind, String, Next) = if let Some(id) = &first.transactional_id {
        effect.push_str("; an abort discards its records, and fences its producer if that is still running");
        let abort = Fix::AbortTransaction { transactional_id: id.clone() };
        (Kind::LongTransaction, format!("transaction {id} is still open"), abort.into())
    } else {
        let next = match first.start_offset {
            Some(start_offset) => {
                Fix::AbortHangingTransaction { topic: first.topic.clone(), partition, start_offset }.into()
            }
            None => SuggestedCommand::new("runbook hanging-transaction").into(),
        };
        (Kind::HangingTransaction, format!("{subject} has a hanging transaction of producer {producer_id}"), next)
    };

    Finding {
        effects: vec![effect],
        evidence: Evidence::Transaction { producer_id, open_ms, partitions, topics, groups },
        ..Finding::new(kind, subject, Severity::Warn, cause, next).began_at(first.began_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rule::Cleared;

    fn of_recorded(fields: &str, gap: Option<&Absence>) -> Outcome {
        let json = format!(r#"{{"topic": "t", "partition": 2, "producer_id": 7, {fields}}}"#);
        outcome(&[serde_json::from_str(&json).unwrap()], gap, &Snapshot::default())
    }

    #[test]
    fn the_abort_of_a_live_transaction_comes_with_its_consequences() {
        let finding = of_recorded(r#""open_ms": 60001, "transactional_id": "billing:1""#, None).findings.remove(0);
        assert_eq!(finding.next.to_string(), "logbus transactions abort --transactional-id billing:1");
        assert!(finding.to_string().contains("discards its records"), "{finding}");
    }

    #[test]
    fn a_hanging_transaction_is_aborted_at_its_first_offset_if_that_was_recorded() {
        let next = |fields| of_recorded(fields, None).findings[0].next.to_string();
        assert_eq!(next(r#""open_ms": 60001, "start_offset": 40"#), "logbus transactions abort t:2 --start-offset 40");
        assert_eq!(next(r#""open_ms": 60001"#), "logbus runbook hanging-transaction");
    }

    #[test]
    fn a_failed_request_clears_nothing_but_an_api_that_is_not_offered_does() {
        let young = |gap| of_recorded(r#""open_ms": 60000"#, gap);
        assert_eq!((young(None).findings.len(), young(None).reading.unwrap().value), (0, Some(0.0)));
        assert_eq!(young(Some(&Absence::NotOffered)).cleared, Cleared::default());

        let failed = Absence::Failed("timed out".to_owned());
        assert_eq!(young(Some(&failed)).cleared, Cleared::nothing());
    }
}
