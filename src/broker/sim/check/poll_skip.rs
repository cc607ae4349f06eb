//! A6: a consumer without a new assignment skipped records that other readers saw, inside one poll (internal) or
//! between two polls (external).

use super::super::history::{Part, Seen};
use super::history_index::HistoryIndex;
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    for (consumer, part, session) in &index.sessions {
        let mut last: Option<(Seen, usize)> = None;
        for poll in &session.polls {
            for (at, seen) in poll.records.iter().enumerate() {
                let before = last.replace((*seen, poll.entry));
                let Some((before, entry)) = before else { continue };
                if let Some((value, offset)) = between(index, *part, before.offset, seen.offset) {
                    let how = if at == 0 { "between two polls" } else { "inside a poll" };
                    let what = format!(
                        "{} went from offset {} to {} {how}, skipping value {value} at offset {offset}",
                        index.history.name_of(*consumer),
                        before.offset,
                        seen.offset
                    );
                    found.push(index.finding(Anomaly::PollSkip, *part, what, &[entry, poll.entry]));
                }
            }
        }
    }
}

/// Returns a record that any reader saw strictly between two offsets.
fn between(index: &HistoryIndex<'_>, part: Part, from: i64, to: i64) -> Option<(u64, i64)> {
    if to <= from + 1 {
        return None;
    }
    let records = index.observations_in(part);
    let at = records.partition_point(|s| s.seen.offset <= from);
    let next = records.get(at)?;
    (next.seen.offset < to).then_some((next.seen.value, next.seen.offset))
}
