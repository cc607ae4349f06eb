//! A simulated partition log: batches as small structs, their leader epochs, and the real producer state rules. A power
//! cut can lose unsynced batches.

mod tiers;

pub use self::tiers::Checkpoints;
use super::rng::Rng;
use logbus_log::producers::{AppendDecision, AppendOrigin, ProducerRefusal, ProducerRules, ProducerStates};
use logbus_model::{LeaderEpoch, Offset};
use logbus_state::replication::ReplicaLog;
use logbus_wire::batch::BatchHeader;

/// A batch of records whose values are consecutive numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The header as stored on disk, with length and checksum set to 0.
    pub header: BatchHeader,
    /// The first record's value.
    pub value: u64,
}

impl Batch {
    /// Returns the number of records.
    pub(crate) const fn count(&self) -> i64 {
        self.header.last_offset_delta as i64 + 1
    }

    /// Returns the records with their offsets.
    pub(crate) fn records(&self) -> impl Iterator<Item = (i64, u64)> + use<> {
        let base = self.header.base_offset.get();
        let value = self.value;
        (0..self.count()).map(move |at| (base + at, value + at as u64))
    }
}

/// Error for a batch that does not start at the log end offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OffsetMismatch;

/// One replica's log.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimLog {
    /// The log start offset. It differs from `base` only in a tiered log.
    start: Offset,
    /// The base offset of the first segment, which is also the end offset of an empty log.
    base: Offset,
    /// The base offsets of the later segments. Only a tiered log has any.
    rolls: Vec<Offset>,
    /// The batches from `start` to `base`, which the bucket must have.
    offloaded: Vec<Batch>,
    /// The offset at which this replica began to copy the partition. It has no producer state from earlier records.
    copied_from: Offset,
    batches: Vec<Batch>,
    /// The start offset of each leader epoch, in ascending order (`LeaderEpochFileCache`).
    epochs: Vec<(LeaderEpoch, Offset)>,
    producers: ProducerStates,
    /// The producer state at `base`. Producer snapshots outlive deleted records.
    producers_before: ProducerStates,
    /// Number of batches that are synced to disk.
    synced: usize,
}

impl SimLog {
    /// Returns the log end offset.
    pub fn end(&self) -> Offset {
        self.batches.last().map_or(self.base, |batch| batch.header.next_offset())
    }

    /// Returns the log start offset.
    pub const fn start(&self) -> Offset {
        self.start
    }

    /// Returns the offset at which this replica began to copy the partition.
    pub const fn copied_from(&self) -> Offset {
        self.copied_from
    }

    /// Deletes whole batches below `offset`, as retention does.
    pub fn delete_below(&mut self, offset: Offset) {
        let gone = self.batches.partition_point(|batch| batch.header.next_offset() <= offset);
        if gone == 0 {
            return;
        }
        self.start = self.batches[gone - 1].header.next_offset();
        self.base = self.start;
        self.batches.drain(..gone).for_each(|batch| self.producers_before.apply(&batch.header));
        self.synced = self.synced.saturating_sub(gone);
        self.trim_epochs();
    }

    /// Makes the epoch that contains the log start offset start there, as `log::epochs` does.
    fn trim_epochs(&mut self) {
        let ended = self.epochs.partition_point(|&(_, start)| start <= self.start).saturating_sub(1);
        self.epochs.drain(..ended);
        if let Some(first) = self.epochs.first_mut() {
            first.1 = first.1.max(self.start);
        }
    }

    /// Deletes all records and restarts the log at an offset.
    pub fn start_over(&mut self, at: Offset) {
        *self = SimLog { start: at, base: at, copied_from: at, ..SimLog::default() };
    }

    /// Resets an empty log to offset 0, like a broker that derives the end offset only from records.
    pub fn reset_if_empty(&mut self) {
        if self.batches.is_empty() {
            self.start_over(Offset::ZERO);
        }
    }

    /// Returns all batches.
    pub fn batches(&self) -> &[Batch] {
        &self.batches
    }

    /// Returns up to `max` batches below `limit`, starting with the one that contains `offset`.
    pub fn read(&self, offset: Offset, limit: Offset, max: usize) -> &[Batch] {
        let from = self.batches.partition_point(|batch| batch.header.last_offset() < offset);
        let to = self.batches.partition_point(|batch| batch.header.next_offset() <= limit);
        let to = to.min(from + max).max(from);
        &self.batches[from..to]
    }

    /// Returns every leader epoch with its start offset.
    pub fn epochs(&self) -> &[(LeaderEpoch, Offset)] {
        &self.epochs
    }

    /// Starts a leader epoch at the log end offset.
    pub fn begin_epoch(&mut self, epoch: LeaderEpoch) {
        let end = self.end();
        self.assign_epoch(epoch, end);
    }

    /// Adds an epoch entry and removes conflicting ones, as `log::epochs` does.
    fn assign_epoch(&mut self, epoch: LeaderEpoch, start: Offset) {
        if let Some(&(latest, latest_start)) = self.epochs.last()
            && latest == epoch
            && latest_start <= start
        {
            return;
        }
        while self.epochs.last().is_some_and(|&(e, s)| e >= epoch || s >= start) {
            self.epochs.pop();
        }
        self.epochs.push((epoch, start));
    }

    /// Validates a producer's batch.
    ///
    /// # Errors
    /// Returns the rule that the batch violates.
    pub fn validate(&self, header: &BatchHeader) -> Result<AppendDecision, ProducerRefusal> {
        let rules = ProducerRules { origin: AppendOrigin::Client, transaction_v2: false };
        self.producers.validate(header, rules)
    }

    /// Appends a producer's batch in a leader epoch and returns its base offset.
    pub fn append(&mut self, mut batch: Batch, epoch: LeaderEpoch) -> Offset {
        let base = self.end();
        batch.header.base_offset = base;
        batch.header.leader_epoch = epoch;
        self.assign_epoch(epoch, base);
        self.producers.apply(&batch.header);
        self.batches.push(batch);
        base
    }

    /// Appends batches fetched from the leader.
    ///
    /// # Errors
    /// Fails if a batch does not start at the log end offset.
    pub fn append_as_follower(&mut self, batches: &[Batch]) -> Result<(), OffsetMismatch> {
        for batch in batches {
            if batch.header.base_offset != self.end() {
                return Err(OffsetMismatch);
            }
            self.assign_epoch(batch.header.leader_epoch, batch.header.base_offset);
            self.producers.apply(&batch.header);
            self.batches.push(*batch);
        }
        Ok(())
    }

    /// Removes the records at `offset` and above. Below the first segment, it restarts at its log start or lower.
    pub fn truncate(&mut self, offset: Offset) {
        if offset < self.local_start() {
            return self.start_over(offset.min(self.start));
        }
        let keep = self.batches.partition_point(|batch| batch.header.next_offset() <= offset);
        self.epochs.retain(|&(_, start)| start < offset);
        if keep == self.batches.len() {
            return;
        }
        self.batches.truncate(keep);
        let end = self.end();
        self.rolls.retain(|base| *base <= end);
        self.start = self.start.min(end);
        self.synced = self.synced.min(keep);
        self.replay();
    }

    /// Rebuilds the producer state from the remaining batches.
    fn replay(&mut self) {
        self.producers = self.producers_before.clone();
        for batch in &self.batches {
            self.producers.apply(&batch.header);
        }
    }

    /// Marks all batches as synced to disk.
    pub fn sync(&mut self) {
        self.synced = self.batches.len();
    }

    /// Returns the number of unsynced batches.
    fn unsynced(&self) -> usize {
        self.batches.len() - self.synced
    }

    /// Drops some of the unsynced batches, as a power cut or torn write would, and returns how many were lost.
    pub fn lose_power(&mut self, rng: &mut Rng) -> usize {
        let before = self.batches.len();
        let keep = self.synced + rng.index(self.unsynced() + 1);
        let end = self.batches.get(keep).map_or_else(|| self.end(), |batch| batch.header.base_offset);
        self.truncate(end.max(self.start));
        self.synced = self.batches.len();
        before - self.batches.len()
    }

    /// Returns the largest epoch up to `epoch` and its end offset, or (-1, -1) if it is undefined.
    pub fn end_offset_for(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        const UNDEFINED: (LeaderEpoch, Offset) = (LeaderEpoch::NONE, Offset::NONE);
        if epoch == LeaderEpoch::NONE {
            return UNDEFINED;
        }
        if self.epochs.last().is_some_and(|&(latest, _)| latest == epoch) {
            return (epoch, self.end());
        }
        let n = self.epochs.partition_point(|&(e, _)| e <= epoch);
        match (n.checked_sub(1), self.epochs.get(n)) {
            (_, None) => UNDEFINED,
            (None, Some(&(_, start))) => (epoch, start),
            (Some(floor), Some(&(_, start))) => (self.epochs[floor].0, start),
        }
    }
}

impl ReplicaLog for SimLog {
    fn end(&self) -> Offset {
        SimLog::end(self)
    }

    fn latest_epoch(&self) -> LeaderEpoch {
        self.epochs.last().map_or(LeaderEpoch::NONE, |&(epoch, _)| epoch)
    }

    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.end_offset_for(epoch)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use logbus_model::{ProducerEpoch, ProducerId, Sequence, TimestampMs};
    use logbus_wire::batch::Attributes;

    /// Creates a batch from a fixed producer.
    pub(crate) fn batch(sequence: i32, count: i32, value: u64) -> Batch {
        Batch {
            header: BatchHeader {
                base_offset: Offset::ZERO,
                length: 0,
                leader_epoch: LeaderEpoch::NONE,
                crc: 0,
                attributes: Attributes(0),
                last_offset_delta: count - 1,
                base_timestamp: TimestampMs(0),
                max_timestamp: TimestampMs(0),
                producer_id: ProducerId(7),
                producer_epoch: ProducerEpoch(0),
                base_sequence: Sequence(sequence),
                record_count: count,
            },
            value,
        }
    }

    #[test]
    fn offsets_are_contiguous_and_duplicate_detection_follows_truncation() {
        let mut log = SimLog::default();
        log.begin_epoch(LeaderEpoch(1));
        assert_eq!(log.append(batch(0, 2, 10), LeaderEpoch(1)), Offset(0));
        assert_eq!(log.append(batch(2, 1, 12), LeaderEpoch(1)), Offset(2));
        assert!(matches!(log.validate(&batch(2, 1, 12).header), Ok(AppendDecision::Duplicate(_))));
        log.truncate(Offset(2));
        assert_eq!(log.end(), Offset(2));
        assert_eq!(log.validate(&batch(2, 1, 12).header), Ok(AppendDecision::Append));
        assert!(log.validate(&batch(4, 1, 12).header).is_err());
        assert_eq!(log.batches()[0].records().collect::<Vec<_>>(), [(0, 10), (1, 11)]);
    }

    #[test]
    fn log_emptied_by_retention_keeps_its_end_offset() {
        let mut log = SimLog::default();
        for at in 0..3 {
            log.append(batch(at * 2, 2, at as u64 * 2), LeaderEpoch(1));
        }
        log.delete_below(Offset(3));
        assert_eq!((log.start(), log.end(), log.batches().len()), (Offset(2), Offset(6), 2));
        log.delete_below(Offset(6));
        assert_eq!((log.start(), log.end(), log.batches().len()), (Offset(6), Offset(6), 0));
        assert_eq!(log.end_offset_for(LeaderEpoch(1)), (LeaderEpoch(1), Offset(6)));
        assert_eq!(log.append(batch(6, 1, 6), LeaderEpoch(2)), Offset(6));
        log.truncate(Offset(4));
        assert_eq!((log.start(), log.end()), (Offset(4), Offset(4)));
    }

    #[test]
    fn power_cut_keeps_synced_batches() {
        let mut log = SimLog::default();
        for at in 0..5 {
            log.append(batch(at, 1, at as u64), LeaderEpoch(1));
        }
        log.sync();
        for at in 5..9 {
            log.append(batch(at, 1, at as u64), LeaderEpoch(2));
        }
        let mut ends = Vec::new();
        for seed in 0..50 {
            let mut cut = log.clone();
            let lost = cut.lose_power(&mut Rng::new(seed));
            assert_eq!(cut.end(), Offset(9 - lost as i64));
            assert_eq!(cut.unsynced(), 0);
            assert_eq!(cut.latest_epoch(), LeaderEpoch(if lost == 4 { 1 } else { 2 }));
            ends.push(cut.end());
        }
        assert_eq!((ends.iter().min(), ends.iter().max()), (Some(&Offset(5)), Some(&Offset(9))));
    }

    #[test]
    fn reads_return_whole_batches_below_a_limit() {
        let mut log = SimLog::default();
        for at in 0..5 {
            log.append(batch(at * 2, 2, at as u64 * 2), LeaderEpoch(1));
        }
        let bases = |offset, limit, max| {
            log.read(Offset(offset), Offset(limit), max).iter().map(|b| b.header.base_offset.0).collect::<Vec<_>>()
        };
        assert_eq!(bases(0, 10, 9), [0, 2, 4, 6, 8]);
        assert_eq!(bases(3, 10, 2), [2, 4]);
        assert_eq!(bases(3, 7, 9), [2, 4]);
        assert_eq!(bases(9, 4, 9), [0i64; 0]);
    }

    #[test]
    fn epochs_end_where_the_next_begins() {
        let mut log = SimLog::default();
        log.append(batch(0, 2, 0), LeaderEpoch(1));
        log.begin_epoch(LeaderEpoch(4));
        assert_eq!(log.end_offset_for(LeaderEpoch(2)), (LeaderEpoch(1), Offset(2)));
        assert_eq!(log.end_offset_for(LeaderEpoch(4)), (LeaderEpoch(4), Offset(2)));
        assert_eq!(log.end_offset_for(LeaderEpoch(5)), (LeaderEpoch::NONE, Offset::NONE));
        log.truncate(Offset(2));
        assert_eq!(log.latest_epoch(), LeaderEpoch(1));
    }
}
