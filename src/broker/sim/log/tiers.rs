//! The segments of a tiered log, and the records that have left its disk.

use super::{Batch, SimLog};
use logbus_log::producers::ProducerStates;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_tiering::{History, LocalSegment};

/// The state that a follower needs to start its log after a segment.
#[derive(Clone, Debug)]
pub struct Checkpoints {
    /// The leader epochs from the log start offset to the segment's end.
    epochs: Vec<(LeaderEpoch, Offset)>,
    producers: ProducerStates,
    /// The offset from which `producers` was built.
    copied_from: Offset,
}

impl SimLog {
    /// Returns the base offset of the first segment, which may be below the log start offset.
    pub const fn first_base(&self) -> Offset {
        self.base
    }

    /// Returns the first offset that is served from disk.
    pub fn local_start(&self) -> Offset {
        self.base.max(self.start)
    }

    /// Returns the leader epochs since the log start offset.
    pub fn history(&self) -> History<'_> {
        History { epochs: &self.epochs, end: self.end() }
    }

    /// Returns the batches of the log that are no longer on disk. Only the invariants may read them.
    pub fn offloaded(&self) -> &[Batch] {
        &self.offloaded
    }

    /// Returns the batches of both tiers, from the log start offset on. Only the invariants may read them.
    pub fn whole(&self) -> impl Iterator<Item = &Batch> {
        self.offloaded.iter().chain(self.read(self.start, self.end(), self.batches.len()))
    }

    /// Returns the segments. Each record counts as one byte.
    pub fn segments(&self) -> Vec<LocalSegment> {
        let mut next = self.base;
        let segment = |end: Offset| {
            let base = std::mem::replace(&mut next, end);
            let timestamps = self.read(base, end, self.batches.len()).iter().map(|batch| batch.header.max_timestamp);
            let timestamp = timestamps.max().unwrap_or(TimestampMs(0));
            LocalSegment { base, end, size: (end - base) as u64, timestamp, local_timestamp: timestamp }
        };
        self.rolls.iter().copied().chain([self.end()]).map(segment).collect()
    }

    /// Starts a new segment if the active one has at least `min_size` records, which must be positive.
    pub fn roll(&mut self, min_size: i64) {
        if self.end() - self.rolls.last().copied().unwrap_or(self.base) >= min_size {
            self.rolls.push(self.end());
        }
    }

    /// Raises the log start offset, and deletes the segments below it.
    pub fn raise_start(&mut self, offset: Offset) {
        if offset <= self.start {
            return;
        }
        self.start = offset;
        self.trim_epochs();
        if offset == self.end() {
            self.roll(1);
        }
        self.delete_segments(offset);
    }

    /// Deletes the closed segments that end at or below `offset`. The log start offset does not change.
    pub fn delete_segments(&mut self, offset: Offset) {
        let deleted = self.rolls.partition_point(|end| *end <= offset);
        if let Some(base) = self.rolls.drain(..deleted).next_back() {
            let gone = self.batches.partition_point(|batch| batch.header.next_offset() <= base);
            self.batches[..gone].iter().for_each(|batch| self.producers_before.apply(&batch.header));
            self.offloaded.extend(self.batches.drain(..gone));
            (self.base, self.synced) = (base, self.synced.saturating_sub(gone));
        }
        let expired = self.offloaded.partition_point(|batch| batch.header.next_offset() <= self.start);
        self.offloaded.drain(..expired);
    }

    /// Returns the checkpoints at the end of a segment.
    pub fn checkpoints(&self, end: Offset) -> Checkpoints {
        let mut producers = self.producers_before.clone();
        self.read(self.base, end, self.batches.len()).iter().for_each(|batch| producers.apply(&batch.header));
        Checkpoints { epochs: self.history().within(self.start..end), producers, copied_from: self.copied_from }
    }

    /// Empties the log and restarts it at `end`, the end of a remote segment, with the log start offset of `leader`.
    pub fn start_after(&mut self, end: Offset, checkpoints: Checkpoints, leader: &SimLog) {
        let Checkpoints { epochs, producers, copied_from } = checkpoints;
        *self = SimLog {
            start: leader.start,
            base: end,
            copied_from,
            epochs,
            producers_before: producers.clone(),
            producers,
            offloaded: leader.whole().take_while(|batch| batch.header.next_offset() <= end).copied().collect(),
            ..SimLog::default()
        };
        self.trim_epochs();
    }
}
