//! A7: a consumer without a new assignment went back, or read an offset again, inside one poll (internal) or from one
//! poll to the next (external).

use super::history_index::HistoryIndex;
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    for (consumer, part, session) in &index.sessions {
        let mut highest: Option<(i64, usize)> = None;
        for poll in &session.polls {
            for (at, seen) in poll.records.iter().enumerate() {
                match highest {
                    Some((offset, entry)) if seen.offset <= offset => {
                        let how = if at == 0 { "between two polls" } else { "inside a poll" };
                        let name = index.history.name_of(*consumer);
                        let what = format!("{name} read offset {} after offset {offset}, {how}", seen.offset);
                        found.push(index.finding(Anomaly::NonMonotonicPoll, *part, what, &[entry, poll.entry]));
                    }
                    _ => highest = Some((seen.offset, poll.entry)),
                }
            }
        }
    }
    for (part, read) in &index.finals {
        for pair in read.records.windows(2) {
            let [(one, entry), (two, later)] = pair else { continue };
            if two.offset <= one.offset {
                let what = format!("the final read returned offset {} after offset {}", two.offset, one.offset);
                found.push(index.finding(Anomaly::NonMonotonicPoll, *part, what, &[*entry, *later]));
            }
        }
    }
}
