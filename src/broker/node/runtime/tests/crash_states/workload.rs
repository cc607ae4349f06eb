//! The steps of a history, and what each allows a crash to leave.

use std::path::Path;

use super::node::{Mode, Node, Policy, RETENTION_MS, START_MS};
use super::oracle::{Allowed, Content, Written};
use super::rng::Rng;
use super::{Counts, trace};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Produce,
    ProduceInTransaction,
    Commit,
    Abort,
    /// Appends as a follower, with the gaps of a compacted leader.
    Fetch,
    /// Syncs as `flush.ms` does.
    Flush,
    Checkpoint,
    WrittenCheckpoint,
    Idle,
    Compact,
    Retention,
    DeleteRecords,
    Truncate,
    /// Restarts a follower at its leader's log start offset, or after the remote part.
    StartOver,
    Move,
    DeleteCopiedSegments,
    CleanRestart,
    /// A clean restart, before which an operator deletes the indexes.
    RebuildIndexes,
    /// The background sync that follows a roll.
    SyncClosedSegments,
}

/// The steps, each as often as it is drawn.
pub(super) const STEPS: &[Step] = {
    use Step::*;
    &[
        Produce,
        Produce,
        Produce,
        ProduceInTransaction,
        ProduceInTransaction,
        ProduceInTransaction,
        Commit,
        Abort,
        Abort,
        Fetch,
        Flush,
        Flush,
        Flush,
        Checkpoint,
        Checkpoint,
        WrittenCheckpoint,
        Idle,
        Compact,
        Compact,
        Compact,
        Retention,
        DeleteRecords,
        Truncate,
        StartOver,
        Move,
        DeleteCopiedSegments,
        DeleteCopiedSegments,
        CleanRestart,
        RebuildIndexes,
        SyncClosedSegments,
        SyncClosedSegments,
    ]
};

/// A step that ran.
pub(super) struct Done {
    /// `None` if it had no effect.
    pub(super) name: Option<String>,
    pub(super) during: Allowed,
    pub(super) after: Allowed,
}

pub(super) struct Workload {
    policy: Policy,
    mode: Mode,
    steps: &'static [Step],
    truth: Allowed,
    /// The last value, producer ID and leader epoch. They stay unique across crashes.
    last_id: u32,
    epoch: i32,
}

impl Workload {
    pub(super) fn new(policy: Policy, mode: Mode, steps: &'static [Step]) -> Workload {
        let truth = Allowed { now: START_MS, ..Allowed::default() };
        Workload { policy, mode, steps, truth, last_id: 0, epoch: 0 }
    }

    pub(super) fn crashed(&mut self, allowed: Allowed) {
        self.truth = allowed;
    }

    /// Recovers the node in `root`, which is the first step, and runs more steps.
    pub(super) fn run(
        &mut self,
        root: &Path,
        rng: &mut Rng,
        counts: &mut Counts,
        done: &mut Vec<Done>,
    ) -> Result<(), String> {
        let during = Allowed { epoch: self.epoch + 1, ..self.truth.clone() };
        let mut node = Node::start(root, self.policy, self.mode, self.next_epoch())?;
        trace::end_step();
        self.truth.recovered(&node);
        self.note_acknowledged();
        done.push(Done { name: Some(format!("Recover to {}", node.end())), during, after: self.truth.clone() });

        if self.policy.is_compacted() && self.truth.max_start > node.end() {
            // The follower fetches again, and finishes emptying its log.
            let before = self.truth.clone();
            self.start_over(&node, self.truth.max_start);
            trace::end_step();
            let during = Allowed { synced: 0, written: 0, ..before.until(&self.truth) };
            done.push(Done { name: Some("StartOver again".to_owned()), during, after: self.truth.clone() });
        }

        // Histories differ in what they leave out, so that some go for long without a sync or a checkpoint.
        let steps: Vec<_> =
            self.steps.iter().copied().filter(|step| *step == Step::Produce || !rng.one_in(4)).collect();
        for _ in 0..5 + rng.below(35) {
            let step = rng.pick(&steps);
            let before = self.truth.clone();
            let has_effect = self.step(step, &mut node, rng)?;
            trace::end_step();
            self.note_acknowledged();
            let mut during = before.until(&self.truth);
            if step == Step::StartOver && has_effect {
                // The leader or the bucket has all of the old records.
                (during.synced, during.written) = (0, 0);
            }
            if step == Step::Truncate {
                // A log that is truncated inside a gap first ends after its last record.
                let last = self.truth.records.last().map_or(0, |record| record.offset + 1);
                (during.synced, during.written) = (during.synced.min(last), during.written.min(last));
            }
            *counts.entry(format!("{step:?}")).or_default() += usize::from(has_effect);
            let name = has_effect.then(|| format!("{step:?} {}..{}", node.starts().1, node.end()));
            done.push(Done { name, during, after: self.truth.clone() });
        }
        Ok(())
    }

    /// After a step, the whole log is acknowledged to producers or to the leader. By default, no crash may lose any of it.
    fn note_acknowledged(&mut self) {
        if self.mode == Mode::Synced {
            self.truth.synced = self.truth.end;
        }
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.truth.epoch = self.epoch;
        self.epoch
    }

    /// Runs a step. Returns whether it had an effect.
    fn step(&mut self, step: Step, node: &mut Node, rng: &mut Rng) -> Result<bool, String> {
        let end = self.truth.end;
        let now = self.truth.now;
        let open = self.truth.open_transactions();
        let size = node.size();
        if matches!(step, Step::Produce | Step::ProduceInTransaction | Step::Commit | Step::Abort) && !node.is_leader()
        {
            node.lead(self.next_epoch());
        }
        match step {
            Step::Produce => (0..=rng.below(4)).for_each(|_| node.produce(&self.batch(None, 0, rng), 0)),
            Step::ProduceInTransaction => {
                // The leader may have forgotten a producer whose records are deleted.
                let sent = |id| {
                    self.truth
                        .records
                        .iter()
                        .filter(move |r| matches!(r.content, Content::Data { producer, .. } if producer == Some(id)))
                };
                let known = open.iter().find(|id| sent(**id).all(|record| record.offset >= self.truth.max_start));
                let producer = known.copied().filter(|_| rng.one_in(2)).unwrap_or(i64::from(self.last_id) + 1);
                let sequence = sent(producer).count();
                node.produce(&self.batch(Some(producer), 0, rng), sequence);
            }
            Step::Commit | Step::Abort if !open.is_empty() => {
                let producer = rng.pick(&open);
                let commits = step == Step::Commit;
                node.end_transaction(producer, commits, now);
                self.write(0, [Content::Marker { producer, commits }]);
            }
            Step::Fetch => {
                node.follow(self.next_epoch());
                node.catch_up();
                for _ in 0..=rng.below(4) {
                    let gap = if self.policy.is_compacted() { rng.below(3) } else { 0 };
                    node.fetch(&self.batch(None, gap as i64, rng), end);
                }
            }
            Step::Flush | Step::Checkpoint => {
                if step == Step::Flush {
                    node.flush(now)
                } else {
                    node.checkpoint(now, rng.one_in(2))
                }
                self.truth.synced = if step == Step::Flush { end } else { self.truth.synced };
            }
            Step::WrittenCheckpoint => node.checkpoint_unsynced(),
            Step::SyncClosedSegments => self.truth.synced = self.truth.synced.max(node.sync_closed_segments()),
            Step::Idle => node.rest(),
            Step::Compact if self.policy.is_compacted() => {
                // A tombstone that a pass keeps has expired by the next one.
                self.truth.now += 10;
                self.truth.cleaned = end;
                node.compact(self.truth.now);
                return Ok(node.size() < size);
            }
            Step::Retention if self.policy.retention_ms().is_some() => {
                self.truth.now += rng.below(RETENTION_MS as usize) as i64;
                self.truth.expire(RETENTION_MS);
                node.retain(self.truth.now);
                return Ok(node.size() < size);
            }
            Step::DeleteRecords if self.policy != Policy::Compact && node.starts().0 < end => {
                let start = node.starts().0;
                let to = if rng.one_in(6) { end } else { start + 1 + rng.below((end - start) as usize).min(8) as i64 };
                node.lead(self.next_epoch());
                node.delete_records(to);
                (self.truth.min_start, self.truth.max_start) = (to, self.truth.max_start.max(to));
            }
            Step::Truncate => {
                let floor = self.truth.max_start.max(self.truth.copied).max(self.truth.cleaned);
                let starts = self.truth.records.iter().filter(|record| record.starts_batch && record.offset >= floor);
                let Some(to) = starts.rev().take(1 + rng.below(8)).last().map(|record| record.offset) else {
                    return Ok(false);
                };
                node.follow(self.next_epoch());
                node.truncate(to);
                self.truth.truncate(node.end());
            }
            Step::StartOver if open.is_empty() && rng.one_in(2) => {
                // The leader's record that this replica never gets.
                let at = self.batch(None, 0, rng).last().unwrap().offset + 1;
                self.start_over(node, at);
            }
            Step::Move => return Ok(node.continue_move(rng.pick(&[2, 100, 100]))),
            Step::DeleteCopiedSegments if self.policy == Policy::Tiered => {
                self.truth.copied = self.truth.copied.max(node.delete_copied_segments(1 + rng.below(3), now));
                return Ok(node.size() < size);
            }
            Step::CleanRestart | Step::RebuildIndexes => {
                node.restart(self.next_epoch(), step == Step::RebuildIndexes)?;
                self.truth.synced = end;
            }
            _ => return Ok(false),
        }
        if matches!(step, Step::Produce | Step::ProduceInTransaction | Step::Commit | Step::Abort) {
            assert_eq!(node.end(), self.truth.end, "{step:?}");
        }
        Ok(true)
    }

    fn start_over(&mut self, node: &Node, at: i64) {
        node.follow(self.next_epoch());
        if self.policy == Policy::Tiered {
            node.restart_after_remote(at, &self.truth);
            self.truth.copied = at;
        } else {
            node.start_over(at);
            self.truth.max_start = at;
        }
        self.truth.min_start = self.truth.max_start;
        (self.truth.synced, self.truth.written, self.truth.end) = (at, at, at);
    }

    /// Adds a batch of random keys to the truth, `gap` offsets after its end.
    fn batch(&mut self, producer: Option<i64>, gap: i64, rng: &mut Rng) -> Vec<Written> {
        let count = 1 + rng.below(3);
        let record = |_| {
            self.last_id += 1;
            Content::Data { key: rng.below(6) as u8, value: (!rng.one_in(4)).then_some(self.last_id), producer }
        };
        let contents: Vec<_> = (0..count).map(record).collect();
        self.write(gap, contents)
    }

    fn write(&mut self, gap: i64, contents: impl IntoIterator<Item = Content>) -> Vec<Written> {
        let first = self.truth.end + gap;
        let timestamp = self.truth.now;
        let epoch = self.epoch;
        let written = |(offset, content)| Written { offset, starts_batch: offset == first, timestamp, epoch, content };
        let batch: Vec<_> = (first..).zip(contents).map(written).collect();
        self.truth.records.extend(&batch);
        self.truth.end = first + batch.len() as i64;
        self.truth.written = self.truth.end;
        self.truth.now += 50;
        batch
    }
}
