//! Compares the offset or the time that the user typed with the end of the log.

use std::ops::Range;

use super::model::Model;
use super::{navigation, search};
use logbus_ops::times;
use logbus_watch::details::{DetailsResponse, Reading};
use logbus_watch::search::Progress;

/// The numbers with 10 digits, which may be times in seconds.
const EPOCH_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;
/// The numbers with 13 digits, which may be times in milliseconds.
const EPOCH_MS: Range<i64> = 1_000_000_000_000..10_000_000_000_000;

/// Reads from a typed number. As in `consume`, it is a time if it has 13 digits and no partition has reached it.
pub(super) fn go_to_number(model: &mut Model, reading: Reading) {
    let end = highest_end(model, &reading);

    match reading.from {
        Some(number) if EPOCH_MS.contains(&number) && end.is_none_or(|end| end < number) => {
            search::start_at_time(model, &format!("@{number}"));
        }
        _ => navigation::read(model, reading),
    }
}

/// Returns the sentences to show instead of an empty list, if it starts beyond the end of the log.
pub(super) fn beyond_end(model: &Model, reading: &Reading, progress: Option<&Progress>) -> Option<Vec<String>> {
    let Some(Ok(DetailsResponse::Records(records, _))) = &model.details.as_ref()?.response else { return None };
    if !records.is_empty() {
        return None;
    }

    match progress {
        None => offset_beyond_end(model, reading),
        Some(progress) if progress.is_complete() => time_beyond_end(model),
        Some(_) => None,
    }
}

fn offset_beyond_end(model: &Model, reading: &Reading) -> Option<Vec<String>> {
    let offset = reading.from?;
    let end = highest_end(model, reading).filter(|end| *end < offset)?;

    let which = if reading.partition.is_some() { "end offset" } else { "highest end offset" };
    let mut sentences = vec![format!("offset {offset} is beyond the end: the {which} is {end}")];
    if EPOCH_SECONDS.contains(&offset) {
        sentences.push(format!("for a Unix time in seconds, type @{offset}"));
    }
    Some(sentences)
}

fn time_beyond_end(model: &Model) -> Option<Vec<String>> {
    let typed = search::start_time(model)?;
    let now = model.cluster.now;
    let time = times::parse_time(typed, now).ok()?;

    let mut sentences = vec![format!("{typed} is beyond the end: no committed message is that recent")];
    sentences.extend(times::future_warning(time, now));
    Some(sentences)
}

/// Returns the highest known end offset of the partitions that are read.
fn highest_end(model: &Model, reading: &Reading) -> Option<i64> {
    let topic = model.cluster.snapshot.topics.iter().find(|topic| topic.name == reading.topic)?;
    let partitions = topic.partitions.iter().filter(|p| reading.partition.is_none_or(|only| only == p.index));
    partitions.filter_map(|partition| partition.end).max()
}
