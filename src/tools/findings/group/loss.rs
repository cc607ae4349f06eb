//! The finding about records that a group has missed because deletion overtook it.

use super::{PartitionState, about, total_lag};
use crate::cluster::count;
use crate::forecasts::raise_retention;
use crate::{Evidence, Finding, Fix, Kind, Next, Severity};
use logbus_forecast::retention::Limit;

/// After a jump to the log end, the age of the backlog says nothing. A retention below this is then the likely cause.
const SHORT_RETENTION_MS: i64 = 3_600_000;

/// Returns the finding, and a short form of it.
pub(super) fn evaluate(group: &str, states: &[PartitionState<'_>]) -> Option<(Finding, String)> {
    let affected = || states.iter().filter_map(|state| Some((state, state.assessment.lost?)));
    let (example, _) = affected().rev().max_by_key(|(_, records)| *records)?;
    let PartitionState { topic, partition, .. } = *example;
    let records = affected().fold(0, |sum, (_, records)| records.saturating_add(sum));
    let partitions = affected().count();

    let lost = count(records as usize, "record");
    let more = if partitions > 1 { format!(" and {} more", partitions - 1) } else { String::new() };
    let skipping = Vec::from_iter(affected().map(|(state, _)| state).filter(|state| state.assessment.recoverable > 0));
    let (what, short) = if skipping.is_empty() {
        (format!("lost {lost} to deletion before it read them"), format!("{lost} deleted unread"))
    } else {
        // A consumer that reads its whole backlog between two commits looks the same.
        (format!("may have skipped {lost} after deletion overtook it"), format!("up to {lost} skipped"))
    };
    let cause = format!("group {group} {what} ({topic}-{partition}{more})");

    let unread = total_lag(states.iter().filter(|state| state.topic == topic));
    let mut effects = vec![format!("{} left on {topic}", count(unread as usize, "unread record"))];
    effects.extend(skipping.chunk_by(|a, b| a.topic == b.topic).map(|of_topic| describe_reset(group, of_topic)));

    let is_presumed = affected().all(|(state, _)| state.assessment.is_presumed);
    let evidence = Evidence::DeletedUnread { records, topic: topic.to_owned(), partition, partitions, is_presumed };
    let finding = about(group, Kind::UnreadDeleted, Severity::Fail, cause, next_step(example));
    Some((Finding { evidence, effects, ..finding }, short))
}

/// Returns the preview that raises the retention, unless something else may have deleted the records.
fn next_step(state: &PartitionState<'_>) -> Next {
    let topic = state.topic;
    let policy = state.retention.unwrap_or_default();
    let age_ms = state.assessment.age.map(|age| age.ms).filter(|_| state.lag > 0);
    let has_expired = |allowed: &i64| match age_ms {
        _ if *allowed < SHORT_RETENTION_MS => true,
        Some(age_ms) => age_ms >= allowed / 2,
        None => false,
    };

    match (policy.ms().filter(has_expired), policy.bytes()) {
        (Some(allowed), _) => raise_retention(topic, Limit::Time, allowed).into(),
        (None, Some(allowed)) => raise_retention(topic, Limit::Bytes, allowed).into(),
        (None, None) => format!(
            "produce the lost records again if they are needed; check that neither the retention of {topic} nor a trim \
             deletes more"
        )
        .into(),
    }
}

/// Names the reset that recovers the skipped records in some partitions of one topic.
fn describe_reset(group: &str, states: &[&PartitionState<'_>]) -> String {
    let records: i64 = states.iter().map(|state| state.assessment.recoverable).sum();
    let partitions = states.iter().map(|state| state.partition).collect();
    let reset =
        Fix::ResetToEarliest { group: group.to_owned(), topic: states[0].topic.to_owned(), partitions }.command();
    let skipped = count(records as usize, "skipped record");
    format!("if its auto.offset.reset is latest, stop its consumers and run `{reset}` to recover {skipped}")
}
