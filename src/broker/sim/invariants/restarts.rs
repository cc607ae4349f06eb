//! Offsets never go back across a restart: a log keeps its start and end offsets, even if it is empty. Losses from a
//! power cut are applied before the offsets are recorded.

use std::collections::BTreeMap;

use super::super::message::PartIndex;
use super::{Violation, Violations};
use logbus_model::Offset;

/// The start and end offsets of each log when its broker stopped.
#[derive(Debug, Default)]
pub struct Restarts {
    left: BTreeMap<(PartIndex, usize), (Offset, Offset)>,
    pub(super) found: Violations,
}

impl Restarts {
    /// Records the offsets of a log on the disk of a stopped broker.
    pub(crate) fn ended(&mut self, part: PartIndex, broker: usize, start: Offset, end: Offset) {
        self.left.insert((part, broker), (start, end));
    }

    /// Checks the offsets of a log when its broker restarts.
    pub(crate) fn started(&mut self, part: PartIndex, broker: usize, start: Offset, end: Offset) {
        let Some((before, until)) = self.left.remove(&(part, broker)) else { return };
        if start < before || end < until {
            let what = format!(
                "partition {part} on broker {broker} spans offsets {start} to {end} after a restart, but spanned \
                 {before} to {until} before it"
            );
            self.found.push(Violation { rule: "an offset never goes back", what });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_lower_start_or_end_offset_after_a_restart() {
        let mut restarts = Restarts::default();
        let mut restart = |before: (i64, i64), after: (i64, i64)| {
            restarts.ended(0, 1, Offset(before.0), Offset(before.1));
            restarts.started(0, 1, Offset(after.0), Offset(after.1));
            std::mem::take(&mut restarts.found).len()
        };
        assert_eq!(restart((3, 9), (3, 9)), 0);
        assert_eq!(restart((9, 9), (0, 0)), 1);
        assert_eq!(restart((3, 9), (2, 9)), 1);
    }
}
