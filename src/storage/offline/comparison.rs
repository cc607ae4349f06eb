//! Compares the directories that several brokers have for one partition: where they diverge, and which is the longest
//! intact one.

mod divergence;
mod latest;

use std::cmp::{Ordering, Reverse};
use std::sync::mpsc::sync_channel;

use self::divergence::{Divergences, Fingerprint};
use logbus_log::check::{Replica, Report, ValidBatch};
use logbus_model::{LeaderEpoch, Offset};

/// The number of batches that a reader passes on at once.
const CHUNK: usize = 1024;

/// What one replica has.
#[derive(Clone, Debug)]
pub struct Contents {
    /// The check of its files.
    pub report: Report,
    /// The offset at which it starts.
    pub start: Offset,
    /// The offset after its last valid batch.
    pub end: Offset,
    /// The leader epoch of that batch.
    pub epoch: LeaderEpoch,
    /// The offset at which its leader epochs start, if it has a batch below that. That is probably its log start offset.
    pub probable_log_start: Option<Offset>,
}

impl Contents {
    /// Returns the offset of the first damage before its last valid batch. Damage after that only makes it shorter.
    pub fn damaged_at(&self) -> Option<Offset> {
        let has_misplaced = |problem: &&logbus_log::check::Problem| problem.offset < self.end || problem.lost.is_none();
        self.report
            .problems
            .iter()
            .filter(|problem| problem.is_in_log())
            .find(has_misplaced)
            .map(|problem| problem.offset)
    }
}

/// The result of a comparison. Replicas are identified by their position in its input.
#[derive(Debug)]
pub struct Comparison {
    /// The contents of each replica.
    pub replicas: Vec<Contents>,
    divergences: Divergences,
}

impl Comparison {
    /// Reads all replicas at once, each on its own thread. `on_read` receives the size of each batch.
    pub fn of(replicas: &[Replica], on_read: &(dyn Fn(u64) + Sync)) -> Comparison {
        std::thread::scope(|scope| {
            let start = |replica| {
                let (sender, receiver) = sync_channel(4);
                // The receiver is read to its end.
                (
                    scope.spawn(move || read(replica, on_read, &|chunk| _ = sender.send(chunk))),
                    receiver.into_iter().flatten(),
                )
            };
            let (threads, batches): (Vec<_>, Vec<_>) = replicas.iter().map(start).unzip();
            let divergences = Divergences::find(batches, &replicas.iter().map(start_of).collect::<Vec<_>>());
            let joined = threads
                .into_iter()
                .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            Comparison { replicas: joined.collect(), divergences }
        })
    }

    /// Returns the first offset at which two replicas have different records.
    pub fn diverge_at(&self, one: usize, other: usize) -> Option<Offset> {
        self.divergences.between(one, other)
    }

    /// Returns the first offset at which `one` has a batch and `other` has a gap, from compaction or from a loss.
    pub fn fills_gap_at(&self, one: usize, other: usize) -> Option<Offset> {
        self.divergences.in_gap(one, other)
    }

    /// Returns the longest replica without damage between its records. Of two that diverge, the one with the later leader
    /// epoch counts as longer, as in Kafka. There is none if all are damaged, or if the longest ones differ.
    pub fn longest_intact(&self) -> Option<usize> {
        let intact: Vec<_> = (0..self.replicas.len()).filter(|&i| self.replicas[i].damaged_at().is_none()).collect();
        let is_longest = |&one: &usize| {
            intact.iter().all(|&other| match self.compare_length(one, other) {
                Ordering::Equal => self.diverge_at(one, other).is_none(),
                order => order.is_gt(),
            })
        };
        let rank = |&i: &usize| {
            let fuller = intact.iter().filter(|&&other| self.fills_gap_at(other, i).is_some()).count();
            (fuller, self.replicas[i].start, self.replicas[i].report.problems.len(), Reverse(self.replicas[i].epoch))
        };
        intact.iter().copied().filter(is_longest).min_by_key(rank)
    }

    fn compare_length(&self, one: usize, other: usize) -> Ordering {
        let a = &self.replicas[one];
        let b = &self.replicas[other];
        // No checksum covers the epoch, so it decides only if the records differ.
        self.diverge_at(one, other).map_or(Ordering::Equal, |_| a.epoch.cmp(&b.epoch)).then(a.end.cmp(&b.end))
    }

    /// Returns the offset from which `one` has records that `other` lacks, apart from those before its start or in its gaps.
    pub fn exceeds_from(&self, one: usize, other: usize) -> Option<Offset> {
        let a = &self.replicas[one];
        let b = &self.replicas[other];
        self.diverge_at(one, other).or((a.end > b.end && a.start < a.end).then_some(b.end.max(a.start)))
    }
}

/// Returns whether two replicas have the same latest record for each key, so that compaction explains their other
/// differences. It reads both again, and keeps the hashes of one replica's keys in memory.
pub fn have_same_latest_records(one: &Replica, other: &Replica) -> bool {
    let start = start_of(one).max(start_of(other));
    latest::digest(one, start).is_some_and(|digest| latest::digest(other, start) == Some(digest))
}

fn start_of(replica: &Replica) -> Offset {
    replica.segments.first().map_or(Offset::ZERO, |first| first.base).max(replica.log_start())
}

fn read(replica: &Replica, on_read: &(dyn Fn(u64) + Sync), send: &dyn Fn(Vec<Fingerprint>)) -> Contents {
    let mut chunk = Vec::new();
    let mut last = None;
    let mut has_probably_deleted = false;
    let report = replica.check(&mut |_, batch: &ValidBatch| {
        on_read(batch.entry.size);
        if batch.is_placed {
            last = Some(*batch);
            has_probably_deleted |= replica.is_deleted(&batch.entry, batch.first_offset).is_none();
            chunk.push(Fingerprint::of(batch));
        }
        if chunk.len() == CHUNK {
            send(std::mem::take(&mut chunk));
        }
    });
    send(chunk);
    let base = replica.segments.first().map_or(Offset::ZERO, |first| first.base);
    let end = last.map_or(base, |last| last.entry.last_offset.next());
    let epoch = last.and_then(|last| last.entry.header).map_or(LeaderEpoch::NONE, |header| header.leader_epoch);
    let probable_log_start = replica.epochs_start().filter(|_| has_probably_deleted);
    Contents { report, start: start_of(replica), end, epoch, probable_log_start }
}
