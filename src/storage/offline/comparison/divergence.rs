//! Finds the first offset at which each pair of replicas has different records. No I/O.

use logbus_log::check::ValidBatch;
use logbus_model::{LeaderEpoch, Offset};

/// What identifies the records of a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprint {
    first: Offset,
    last: Offset,
    epoch: LeaderEpoch,
    magic: i8,
    has_records: bool,
    /// `None` if compaction has changed the batch, or if each voter of the metadata quorum writes its own.
    crc: Option<u32>,
}

impl Fingerprint {
    pub(crate) fn of(batch: &ValidBatch) -> Fingerprint {
        let is_local = batch.entry.header.is_some_and(|header| header.is_control() && !header.is_transactional());
        Fingerprint {
            first: batch.first_offset,
            last: batch.entry.last_offset,
            epoch: batch.entry.header.map_or(LeaderEpoch::NONE, |header| header.leader_epoch),
            magic: batch.entry.magic,
            has_records: batch.records > 0,
            crc: (!batch.is_compacted() && !is_local).then_some(batch.crc),
        }
    }

    /// Returns whether the batches share an offset, and did not come from the same append.
    fn conflicts_with(&self, other: &Fingerprint) -> bool {
        // The cleaner converts old formats, and each replica runs its own.
        if self.last < other.first || other.last < self.first || self.magic != other.magic {
            return false;
        }
        let is_same_range = (self.first, self.last) == (other.first, other.last);
        match self.crc.zip(other.crc) {
            Some((one, other)) => one != other || !is_same_range,
            None => self.epoch != other.epoch || (self.magic == 2 && self.epoch != LeaderEpoch::NONE && !is_same_range),
        }
    }
}

/// Where each replica differs from each other one.
#[derive(Debug)]
pub(crate) struct Divergences(Vec<Vec<Difference>>);

#[derive(Clone, Copy, Debug, Default)]
struct Difference {
    /// The first offset with different records.
    conflict: Option<Offset>,
    /// The first offset at which only this replica has a batch, and the other a gap.
    gap: Option<Offset>,
}

impl Divergences {
    /// Merges the replicas' batches in the order of their offsets. `starts` are the offsets at which the replicas start.
    pub(crate) fn find(mut replicas: Vec<impl Iterator<Item = Fingerprint>>, starts: &[Offset]) -> Divergences {
        let mut found = vec![vec![Difference::default(); replicas.len()]; replicas.len()];
        let mut heads: Vec<_> = replicas.iter_mut().map(Iterator::next).collect();
        // The offset after each replica's previous batch.
        let mut reached = starts.to_vec();
        let earliest = |heads: &[Option<Fingerprint>]| {
            heads.iter().enumerate().filter_map(|(i, head)| Some((i, (*head)?))).min_by_key(|(_, head)| head.last)
        };
        while let Some((one, batch)) = earliest(&heads) {
            for (other, head) in heads.iter().enumerate().filter_map(|(other, head)| Some((other, (*head)?))) {
                if batch.conflicts_with(&head) {
                    found[one.min(other)][one.max(other)].conflict.get_or_insert(batch.first.max(head.first));
                } else if batch.has_records && reached[other] <= batch.first && batch.last < head.first {
                    found[one][other].gap.get_or_insert(batch.first);
                }
            }
            (heads[one], reached[one]) = (replicas[one].next(), reached[one].max(batch.last.next()));
        }
        Divergences(found)
    }

    pub(crate) fn between(&self, one: usize, other: usize) -> Option<Offset> {
        self.0[one.min(other)][one.max(other)].conflict
    }

    pub(crate) fn in_gap(&self, one: usize, other: usize) -> Option<Offset> {
        self.0[one][other].gap
    }
}
