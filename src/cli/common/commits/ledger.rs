//! Maps the bytes of the output to the offsets that may be committed. No I/O.

use std::collections::{BTreeMap, VecDeque};

use logbus_client::At;

/// The bytes that the programs of a pipeline may hold in their buffers. They are lost when those programs exit.
const BUFFERED_BYTES: u64 = 1 << 20;

/// The position of a partition after this many bytes of output.
#[derive(Clone, Copy, Debug)]
struct Mark {
    bytes: u64,
    offset: i64,
}

#[derive(Debug)]
struct Partition {
    /// The position before the first mark.
    start: i64,
    marks: VecDeque<Mark>,
    /// The offset at which the group would continue.
    committed: i64,
    /// Whether this run has committed it. Otherwise it may come from `auto.offset.reset`.
    is_stored: bool,
    is_assigned: bool,
}

impl Partition {
    const fn new(start: i64) -> Partition {
        Partition { start, marks: VecDeque::new(), committed: start, is_stored: false, is_assigned: true }
    }

    fn offset_after(&self, bytes: u64) -> i64 {
        self.marks.iter().rfind(|mark| mark.bytes <= bytes).map_or(self.start, |mark| mark.offset)
    }

    fn written(&self) -> i64 {
        self.offset_after(u64::MAX)
    }
}

/// What a member has written and committed in each partition.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    partitions: BTreeMap<At, Partition>,
    /// Whether another member took over records that were written, but not committed.
    has_lost_progress: bool,
}

impl Ledger {
    /// Returns whether the partition is read by this member, from a known position.
    pub(super) fn is_assigned(&self, at: &At) -> bool {
        self.partitions.get(at).is_some_and(|partition| partition.is_assigned)
    }

    /// Adds a partition that the group has at `start`. Returns where to continue, which is after the written records
    /// if the member has had it before, and no other has committed since.
    pub(super) fn assign(&mut self, at: &At, start: i64) -> i64 {
        if let Some(old) = self.partitions.get_mut(at) {
            if old.committed == start {
                old.is_assigned = true;
                return old.written();
            }
            self.has_lost_progress |= old.written() != old.committed;
        }

        self.partitions.insert(at.clone(), Partition::new(start));
        start
    }

    pub(super) fn revoke(&mut self, at: &At) {
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.is_assigned = false;
        }
    }

    /// Records the offset at which a partition continues. After a truncation, its later offsets are other records.
    pub(super) fn continue_at(&mut self, at: &At, offset: i64) {
        if let Some(partition) = self.partitions.get_mut(at).filter(|partition| offset < partition.written()) {
            partition.start = partition.start.min(offset);
            partition.marks.iter_mut().for_each(|mark| mark.offset = mark.offset.min(offset));
        }
    }

    /// Records that the records before `offset` are within the first `bytes` of the output.
    pub(super) fn write(&mut self, at: &At, offset: i64, bytes: u64) {
        if let Some(partition) = self.partitions.get_mut(at).filter(|partition| offset > partition.written()) {
            partition.marks.pop_back_if(|mark| mark.bytes == bytes);
            partition.marks.push_back(Mark { bytes, offset });
        }
    }

    /// Drops the marks that no commit can go back to, now that the reader has taken these bytes.
    pub(super) fn forget(&mut self, taken: u64) {
        for partition in self.partitions.values_mut() {
            while let Some(mark) = partition.marks.pop_front_if(|mark| mark.bytes + BUFFERED_BYTES <= taken) {
                partition.start = mark.offset;
            }
        }
    }

    /// Returns the offsets to commit for a reader that has taken these bytes.
    pub(super) fn offsets_after(&self, taken: u64) -> Vec<(At, i64)> {
        let assigned = self.partitions.iter().filter(|(_, partition)| partition.is_assigned);
        let offsets = assigned.map(|(at, partition)| (at, partition, partition.offset_after(taken)));
        let changed = offsets.filter(|(_, partition, offset)| !partition.is_stored || partition.committed != *offset);
        changed.map(|(at, _, offset)| (at.clone(), offset)).collect()
    }

    /// Returns the offsets to commit for a reader that has taken these bytes, and then closed the pipe.
    pub(super) fn offsets_after_close(&self, taken: u64) -> Vec<(At, i64)> {
        self.offsets_after(taken.saturating_sub(BUFFERED_BYTES))
    }

    pub(super) fn commit(&mut self, offsets: &[(At, i64)]) {
        for (at, offset) in offsets {
            if let Some(partition) = self.partitions.get_mut(at) {
                partition.committed = *offset;
                partition.is_stored = true;
            }
        }
    }

    /// Returns the committed offset of each assigned partition.
    pub(super) fn committed(&self) -> impl Iterator<Item = (&At, i64)> {
        let stored = self.partitions.iter().filter(|(_, partition)| partition.is_assigned && partition.is_stored);
        stored.map(|(at, partition)| (at, partition.committed))
    }

    /// Returns whether every written record is committed.
    pub(super) fn is_settled(&self) -> bool {
        !self.has_lost_progress && self.partitions.values().all(|partition| partition.written() == partition.committed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at() -> At {
        ("t".to_owned(), 0)
    }

    /// Returns a ledger that starts at offset 5, with these offsets after these bytes.
    fn ledger(marks: &[(i64, u64)]) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.assign(&at(), 5);
        marks.iter().for_each(|(offset, bytes)| ledger.write(&at(), *offset, *bytes));
        ledger
    }

    #[test]
    fn only_records_that_the_reader_has_taken_are_committed() {
        let mut ledger = ledger(&[(10, 100), (20, 200)]);
        assert_eq!([0, 199, 200].map(|taken| ledger.offsets_after(taken)[0].1), [5, 10, 20]);

        ledger.commit(&[(at(), 10)]);
        assert!(ledger.offsets_after(199).is_empty() && !ledger.is_settled());
        ledger.commit(&[(at(), 20)]);
        assert!(ledger.is_settled());
    }

    #[test]
    fn a_closed_pipe_takes_back_what_may_have_been_in_a_buffer() {
        let mut ledger = ledger(&[(10, 100), (20, BUFFERED_BYTES + 100)]);
        ledger.commit(&[(at(), 20)]);
        assert_eq!(ledger.offsets_after_close(100), [(at(), 5)]);

        ledger.forget(BUFFERED_BYTES + 100);
        assert_eq!(ledger.offsets_after_close(BUFFERED_BYTES + 100), [(at(), 10)]);
    }

    #[test]
    fn a_member_that_rejoins_continues_after_its_output_unless_another_has_committed() {
        let mut ledger = ledger(&[(10, 100)]);
        ledger.revoke(&at());
        assert!(ledger.offsets_after(100).is_empty());
        assert_eq!(ledger.assign(&at(), 5), 10);

        ledger.revoke(&at());
        assert_eq!(ledger.assign(&at(), 7), 7);
        assert!(!ledger.is_settled());
    }

    #[test]
    fn no_offset_from_before_a_truncation_is_committed() {
        let mut ledger = ledger(&[(20, 100)]);
        ledger.continue_at(&at(), 8);
        ledger.write(&at(), 30, 200);
        assert_eq!(ledger.offsets_after(100), [(at(), 8)]);
    }
}
