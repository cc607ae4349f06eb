//! The finding about records that a group has missed because deletion overtook it.

use crate::cluster::count;
use crate::group::{PartitionState, about, total_lag};
use crate::{Evidence, Finding, Kind, Severity};
use logbus_model::SuggestedCommand;

/// Returns the finding, and a short form of it.
pub(crate) fn evaluate(group: &str, states: &[PartitionState<'_>]) -> Option<(Finding, String)> {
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
    Some((Finding { evidence, effects, ..about(group, Kind::UnreadDeleted, Severity::Fail, cause) }, short))
}

/// Names the reset that recovers the skipped records in some partitions of one topic.
fn describe_reset(group: &str, states: &[&PartitionState<'_>]) -> String {
    let records: i64 = states.iter().map(|state| state.assessment.recoverable).sum();
    let indexes = Vec::from_iter(states.iter().map(|state| state.partition.to_string()));
    let partitions = format!("{}:{}", states[0].topic, indexes.join(","));
    let reset =
        SuggestedCommand::new("groups reset-offsets").arg(group).option("--topic", &partitions).flag("--to-earliest");
    let skipped = count(records as usize, "skipped record");
    format!("if its auto.offset.reset is latest, stop its consumers and run `{reset}` to recover {skipped}")
}
