//! Decides whether a replica that diverges from its leader proves that committed records are lost.

use std::ops::Range;

use logbus_model::Offset;

/// A replica's log, compared with the leader's by their leader epochs.
#[derive(Clone, Copy, Debug)]
pub struct Divergence {
    /// The offset from which the epochs differ.
    pub from: Offset,
    /// The offset up to which the replica knows that its records were committed.
    pub committed: Offset,
    /// The offset at which the leader's log ends, or continues with an epoch that is newer than all of the replica's.
    pub leader_end: Offset,
    /// Whether the topic is compacted.
    pub is_compacted: bool,
}

impl Divergence {
    /// Returns the committed offsets that the leader has lost.
    ///
    /// A leader that copied a compacted log lacks the epochs whose records were all superseded, so there a missing epoch
    /// proves nothing. Compaction can only delay the start of an epoch, so one that starts too early is always evidence.
    pub fn lost(&self) -> Option<Range<Offset>> {
        let has_evidence = self.leader_end < self.committed || !self.is_compacted;
        (has_evidence && self.from < self.committed).then_some(self.from..self.committed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(from: i64, leader_end: i64, is_compacted: bool) -> Option<Range<Offset>> {
        Divergence { from: Offset(from), committed: Offset(51), leader_end: Offset(leader_end), is_compacted }.lost()
    }

    #[test]
    fn an_epoch_that_compaction_emptied_is_no_loss() {
        assert_eq!(lost(1, 200, true), None);
        assert_eq!(lost(1, 200, false), Some(Offset(1)..Offset(51)));
    }

    #[test]
    fn a_newer_epoch_at_a_committed_offset_is_a_loss_in_any_topic() {
        for is_compacted in [false, true] {
            assert_eq!(lost(20, 20, is_compacted), Some(Offset(20)..Offset(51)));
            assert_eq!(lost(51, 51, is_compacted), None);
        }
    }
}
