//! Compares the typed positions of `consume` with the logs.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Until;
use crate::note;
use logbus_client::{At, Cluster, Isolation, OffsetAt, StartAt};
use logbus_model::TimestampMs;
use logbus_text::display;

/// The numbers with 13 digits, which may be times in milliseconds.
const EPOCH_MS: Range<i64> = 1_000_000_000_000..10_000_000_000_000;

/// The numbers with 10 digits, which may be times in seconds.
const EPOCH_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

/// Returns where each partition starts, and where the read ends. A number that no log has reached may be a time.
pub(super) async fn resolve(
    cluster: &Cluster,
    partitions: &[At],
    mut from: StartAt,
    mut until: Option<Until>,
) -> (Vec<(At, StartAt)>, Option<Until>) {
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

    if let Some(Until::Offset(wanted)) = until {
        let shorter = Vec::from_iter(offsets(OffsetAt::Latest).await.into_iter().filter(|(_, end)| *end < wanted));
        note_of_waiting(wanted, &shorter);
    }

    let mut starts = BTreeMap::from_iter(partitions.iter().map(|partition| (partition.clone(), from)));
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
            warn_of_later_starts(wanted, &later);

            let shorter = Vec::from_iter(last.into_iter().filter(|(_, end)| *end < wanted));
            starts.extend(shorter.iter().map(|(partition, end)| (partition.clone(), StartAt::Offset(*end))));
            warn_of_earlier_starts(wanted, &shorter);
        }
        _ => {}
    }
    (Vec::from_iter(starts), until)
}

fn warn_of_later_starts(wanted: i64, later: &[(At, i64)]) {
    if !later.is_empty() {
        let wanted = display::grouped(wanted);
        note::warn(&[format!("offset {wanted} was deleted, so the read starts later: {}", list_offsets(later))]);
    }
}

fn warn_of_earlier_starts(wanted: i64, ends: &[(At, i64)]) {
    if ends.is_empty() {
        return;
    }

    let offset = display::grouped(wanted);
    note::warn(&[format!("offset {offset} is beyond the end, so the read starts at the end: {}", list_offsets(ends))]);
    if EPOCH_SECONDS.contains(&wanted) {
        note!("hint: for a Unix time, write --from @{wanted}");
    }
}

fn note_of_waiting(wanted: i64, ends: &[(At, i64)]) {
    if !ends.is_empty() {
        let wanted = display::grouped(wanted);
        note!("note: offset {wanted} is beyond the end, so the read waits for more records: {}", list_offsets(ends));
    }
}

/// Lists an offset of each partition, as in `orders-0 at 40`.
fn list_offsets(offsets: &[(At, i64)]) -> String {
    let item = |((topic, index), offset): &(At, i64)| format!("{topic}-{index} at {}", display::grouped(*offset));
    logbus_actions::list(offsets.iter().map(item))
}
