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
    /// `None` if compaction has changed the batch.
    crc: Option<u32>,
}

impl Fingerprint {
    pub(crate) fn of(batch: &ValidBatch) -> Fingerprint {
        Fingerprint {
            first: batch.first_offset,
            last: batch.entry.last_offset,
            epoch: batch.entry.header.map_or(LeaderEpoch::NONE, |header| header.leader_epoch),
            magic: batch.entry.magic,
            crc: (!batch.is_compacted()).then_some(batch.crc),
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

/// The first offset with different records, for each pair of replicas.
#[derive(Debug)]
pub(crate) struct Divergences(Vec<Vec<Option<Offset>>>);

impl Divergences {
    /// Merges the replicas' batches in the order of their offsets.
    pub(crate) fn find(mut replicas: Vec<impl Iterator<Item = Fingerprint>>) -> Divergences {
        let mut found = vec![vec![None; replicas.len()]; replicas.len()];
        let mut heads: Vec<_> = replicas.iter_mut().map(Iterator::next).collect();
        let earliest = |heads: &[Option<Fingerprint>]| {
            heads.iter().enumerate().filter_map(|(i, head)| Some((i, (*head)?))).min_by_key(|(_, head)| head.last)
        };
        while let Some((one, batch)) = earliest(&heads) {
            for (other, head) in heads.iter().enumerate() {
                if let Some(head) = head.filter(|head| batch.conflicts_with(head)) {
                    found[one.min(other)][one.max(other)].get_or_insert(batch.first.max(head.first));
                }
            }
            heads[one] = replicas[one].next();
        }
        Divergences(found)
    }

    pub(crate) fn between(&self, one: usize, other: usize) -> Option<Offset> {
        self.0[one.min(other)][one.max(other)]
    }
}
