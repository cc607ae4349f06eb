//! A leader's high watermark never decreases within its epoch, and the end offset that a client receives never
//! decreases across leaders. A new leader does not report an end offset until it knows how much is committed (KIP-207).

use std::collections::BTreeMap;

use super::super::history::Client;
use super::super::message::PartIndex;
use super::{Violation, Violations};
use logbus_model::{LeaderEpoch, Offset};

/// The highest high watermark of each epoch, and the highest end offset reported to each client.
#[derive(Debug, Default)]
pub struct Watermarks {
    terms: BTreeMap<(PartIndex, LeaderEpoch), Offset>,
    reported: BTreeMap<(PartIndex, Client), Offset>,
    pub(super) found: Violations,
}

impl Watermarks {
    /// Checks a leader's new high watermark.
    pub(crate) fn leader(&mut self, part: PartIndex, epoch: LeaderEpoch, broker: usize, at: Offset) {
        let highest = self.terms.entry((part, epoch)).or_insert(at);
        if at < *highest {
            let what = format!(
                "the high watermark of partition {part} in epoch {epoch} on broker {broker} decreased from {highest} \
                 to {at}"
            );
            self.found.push(Violation { rule: "the high watermark never goes back", what });
        }
        *highest = (*highest).max(at);
    }

    /// Checks an end offset reported to a client. The request must have been sent after the previous response arrived.
    pub(crate) fn check_end_offset(&mut self, part: PartIndex, client: Client, end: Offset) {
        let highest = self.reported.entry((part, client)).or_insert(end);
        if end < *highest {
            let what =
                format!("client {} received end offset {highest} for partition {part}, and then {end}", client.0);
            self.found.push(Violation { rule: "the end that clients are told never goes back", what });
        }
        *highest = (*highest).max(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_decrease_within_an_epoch_but_not_across_epochs() {
        let mut marks = Watermarks::default();
        for (epoch, at) in [(1, 5), (1, 9), (2, 7), (2, 8)] {
            marks.leader(0, LeaderEpoch(epoch), 0, Offset(at));
        }
        assert!(marks.found.is_empty());
        marks.leader(0, LeaderEpoch(2), 0, Offset(6));
        assert_eq!(marks.found.len(), 1);
    }

    #[test]
    fn detects_decreasing_end_offset_for_a_client_across_leaders() {
        let mut marks = Watermarks::default();
        for (part, client, end) in [(0, 1, 5), (0, 1, 9), (0, 2, 7), (1, 1, 0), (0, 1, 9)] {
            marks.check_end_offset(part, Client(client), Offset(end));
        }
        assert!(marks.found.is_empty());
        marks.check_end_offset(0, Client(2), Offset(6));
        assert_eq!(marks.found.len(), 1);
    }
}
