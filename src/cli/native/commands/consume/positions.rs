//! Compares the typed positions of `consume` with the logs.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Until;
use crate::error::CliError;
use crate::note;
use logbus_client::{At, ClientError, Cluster, Isolation, OffsetAt, StartAt};
use logbus_model::{TimestampMs, Warning};
use logbus_text::display;
use logbus_transfer::time_range::{EmptyRange, TimeRange};

/// The numbers with 13 digits, which may be times in milliseconds.
const EPOCH_MS: Range<i64> = 1_000_000_000_000..10_000_000_000_000;

/// The numbers with 10 digits, which may be times in seconds.
const EPOCH_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

/// The records that a read selects.
pub(super) struct Selection {
    pub(super) starts: Vec<(At, StartAt)>,
    pub(super) until: Option<Until>,
    pub(super) times: TimeRange,
    /// The offsets from the start position on that no longer exist.
    pub(super) deleted: Vec<(At, Range<i64>)>,
}

/// Refuses a range that cannot contain a record, and returns the timestamps that it selects.
pub(super) fn check_range(from: Option<StartAt>, until: Option<Until>) -> Result<TimeRange, CliError> {
    let empty =
        |reason: String, hint: &str| Err(CliError::usage(format!("the range is empty: {reason}")).with_hint(hint));
    match (from, until) {
        (Some(StartAt::Latest), Some(Until::End | Until::Time(_))) => {
            return empty("it starts at the end".to_owned(), "leave out --from to start at the earliest offset");
        }
        // Only the logs show whether a number with 13 digits is a time, which may follow any offset.
        (Some(StartAt::Offset(start)), Some(Until::Offset(end)))
            if start >= end && EPOCH_MS.contains(&start) == EPOCH_MS.contains(&end) =>
        {
            return empty(format!("{start} is not before {end}"), "--until stops before its position");
        }
        _ => {}
    }

    let since_ms = if let Some(StartAt::Time(time)) = from { Some(time.0) } else { None };
    let until_ms = if let Some(Until::Time(ms)) = until { Some(ms) } else { None };
    TimeRange::new(since_ms, until_ms).map_err(|error| CliError::usage(error.to_string()).with_hint(EmptyRange::HINT))
}

/// Returns the committed offsets of a group as start positions, and `reset` for a partition without one.
pub(super) async fn of_group(
    cluster: &Cluster,
    group: &str,
    partitions: &[At],
    reset: Option<StartAt>,
) -> Result<Vec<(At, StartAt)>, CliError> {
    let committed = cluster.committed(group, Some(partitions)).await?;
    let start = |at: &At| {
        let name = format!("{}-{}", at.0, at.1);
        match committed.get(at) {
            Some(Ok(found)) if found.offset >= 0 => Ok(StartAt::Offset(found.offset)),
            Some(Err(code)) => {
                Err(ClientError::refused(format!("cannot read the committed offset of {name}"), *code, None).into())
            }
            _ => reset.ok_or_else(|| {
                CliError::failed(format!("{name}: there is no committed offset and auto.offset.reset=none"))
            }),
        }
    };
    partitions.iter().map(|at| Ok((at.clone(), start(at)?))).collect()
}

/// Returns where each partition starts, and where the read ends. A number that no log has reached may be a time.
pub(super) async fn resolve(
    cluster: &Cluster,
    partitions: &[At],
    mut from: StartAt,
    mut until: Option<Until>,
) -> Result<Selection, CliError> {
    let offsets = async |at: OffsetAt| -> BTreeMap<At, i64> {
        let wanted = Vec::from_iter(partitions.iter().map(|partition| (partition.clone(), at)));
        // The read itself reports a partition that does not respond.
        let found = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await.unwrap_or_default();
        found.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?.offset))).collect()
    };

    let is_time = async |n: i64| EPOCH_MS.contains(&n) && offsets(OffsetAt::Latest).await.values().all(|end| *end < n);
    if let StartAt::Offset(n) = from
        && is_time(n).await
    {
        from = StartAt::Time(TimestampMs(n));
    }
    if let Some(Until::Offset(n)) = until
        && is_time(n).await
    {
        until = Some(Until::Time(n));
    }

    // `--tail 0` starts at the end on purpose.
    let times = check_range(Some(from), until.filter(|until| *until != Until::End))?;

    if let Some(Until::Offset(wanted)) = until {
        let shorter = Vec::from_iter(offsets(OffsetAt::Latest).await.into_iter().filter(|(_, end)| *end < wanted));
        note_of_waiting(wanted, &shorter);
    }

    let mut starts = BTreeMap::from_iter(partitions.iter().map(|partition| (partition.clone(), from)));
    let mut deleted = Vec::new();
    match from {
        StartAt::Time(time) => {
            note::time(time.0, false);

            // A read without an end just waits for records, and a time in the future has its own warning.
            if until.is_some() && time <= TimestampMs::now() {
                let found = offsets(OffsetAt::Time(time)).await;
                if found.len() == partitions.len() && found.values().all(|offset| *offset < 0) {
                    note!("note: no record has a timestamp of {} or later", display::rfc3339(time.0));
                }
            }
        }
        StartAt::Offset(wanted) => {
            let (first, last) = tokio::join!(offsets(OffsetAt::Earliest), offsets(OffsetAt::Latest));
            let later = Vec::from_iter(first.into_iter().filter(|(_, start)| *start > wanted));
            starts.extend(later.iter().map(|(partition, _)| (partition.clone(), StartAt::Earliest)));
            deleted.extend(later.into_iter().map(|(partition, start)| (partition, wanted..start)));

            let shorter = Vec::from_iter(last.into_iter().filter(|(_, end)| *end < wanted));
            if shorter.len() == partitions.len() {
                return Err(beyond_every_end(wanted, &shorter));
            }
            starts.extend(shorter.iter().map(|(partition, end)| (partition.clone(), StartAt::Offset(*end))));
            warn_of_earlier_starts(wanted, &shorter);
        }
        _ => {}
    }
    Ok(Selection { starts: Vec::from_iter(starts), until, times, deleted })
}

fn beyond_every_end(wanted: i64, ends: &[(At, i64)]) -> CliError {
    let error =
        CliError::usage(format!("offset {} is beyond the end: {}", display::grouped(wanted), list_offsets(ends)));
    if EPOCH_SECONDS.contains(&wanted) {
        error.with_hint(format!("for a Unix time, write --from @{wanted}"))
    } else {
        error.with_hint("--from latest waits for new records")
    }
}

fn warn_of_earlier_starts(wanted: i64, ends: &[(At, i64)]) {
    if !ends.is_empty() {
        let offset = display::grouped(wanted);
        let text = format!("offset {offset} is beyond the end, so the read starts at the end: {}", list_offsets(ends));
        note::warning(&Warning::observation(text));
    }
}

fn note_of_waiting(wanted: i64, ends: &[(At, i64)]) {
    if !ends.is_empty() {
        let wanted = display::grouped(wanted);
        note!("note: offset {wanted} is beyond the end, so the read waits for more records: {}", list_offsets(ends));
    }
}

/// Lists an offset of each partition, as in `orders-0 at 40`.
pub(super) fn list_offsets(offsets: &[(At, i64)]) -> String {
    let item = |((topic, index), offset): &(At, i64)| format!("{topic}-{index} at {}", display::grouped(*offset));
    logbus_actions::list(offsets.iter().map(item))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Exit;

    #[test]
    fn a_range_that_cannot_contain_a_record_is_a_usage_error() {
        for (from, until, is_empty) in [
            (StartAt::Time(TimestampMs(20)), Until::Time(10), true),
            (StartAt::Time(TimestampMs(10)), Until::Time(20), false),
            (StartAt::Offset(5), Until::Offset(5), true),
            (StartAt::Offset(5), Until::Offset(6), false),
            (StartAt::Offset(EPOCH_MS.start), Until::Offset(6), false),
            (StartAt::Latest, Until::End, true),
            (StartAt::Latest, Until::Offset(6), false),
        ] {
            let exit = check_range(Some(from), Some(until)).err().map(|error| error.exit());
            assert_eq!(exit, is_empty.then_some(Exit::Usage), "{from:?} {until:?}");
        }
    }
}
