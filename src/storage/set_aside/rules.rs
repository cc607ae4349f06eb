//! Decides when records that were set aside are deleted.
//!
//! An entry without a manifest is not ours, so none of these rules touch it.

use crate::{Entry, Segment};
use logbus_model::{SortRows as _, TimestampMs};

/// Returns whether its time limit has passed.
pub fn is_expired(entry: &Entry, retention_ms: i64, now: TimestampMs) -> bool {
    entry.expires(retention_ms).is_some_and(|expires| expires <= now)
}

/// Returns how many leading segments the topic's `retention.ms` deletes.
pub fn past_retention(entry: &Entry, retention_ms: i64, now: TimestampMs) -> usize {
    let is_old = |segment: &&Segment| now.0.saturating_sub(segment.modified.0) > retention_ms;
    entry.manifest.as_ref().map_or(0, |_| entry.segments.iter().take_while(is_old).count())
}

/// Returns how many leading segments are below `log_start`. `end` returns the offset after the last segment's records.
pub(crate) fn below_log_start(segments: &[Segment], log_start: i64, end: impl FnOnce(&Segment) -> i64) -> usize {
    let closed = segments.windows(2).take_while(|pair| pair[0].base < log_start && pair[1].base <= log_start).count();
    match &segments[closed..] {
        [last] if last.base < log_start && end(last) <= log_start => closed + 1,
        _ => closed,
    }
}

/// Returns the entries that give way to free `bytes`, each with the number of its leading segments. Those with a
/// routine cause go first, and then the oldest.
pub(crate) fn giving_way<'a>(entries: impl IntoIterator<Item = &'a Entry>, bytes: u64) -> Vec<(&'a Entry, usize)> {
    let mut ours: Vec<_> =
        entries.into_iter().filter_map(|entry| Some((entry.manifest.as_ref()?.at_ms, entry))).collect();
    ours.sort_rows_by_key(|(at_ms, entry)| (!entry.is_routine(), *at_ms));
    let mut plan = Vec::new();
    let mut freed = 0_u64;
    for (_, entry) in ours {
        let before = freed;
        let mut count = 0;
        // The rest of a replica is still a log. The rest of a tail would follow a hole.
        while let Some(segment) =
            entry.segments.get(count).filter(|_| bytes > if entry.is_replica { freed } else { before })
        {
            freed = freed.saturating_add(segment.bytes);
            count += 1;
        }
        plan.extend((count > 0).then_some((entry, count)));
    }
    plan
}
