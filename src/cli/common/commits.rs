//! Commits the offsets of a group member that prints its records. It commits only what the reader of stdout has taken,
//! because repeating a record is safe, and skipping one is not.
//!
//! The command calls [`Commits::after_poll`], prints and flushes the records, and calls [`Commits::after_flush`]. However
//! it ends, it calls [`Commits::finish`] before it closes the consumer.

mod ledger;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use self::ledger::Ledger;
use crate::interrupt::Interrupt;
use crate::pipe::{CHECK_INTERVAL, Reader};
use logbus_client::{At, ClientError, Consumer, ConsumerConfig, PartitionRecords, Rebalance};

/// The time for which a signal or a rebalance waits for the reader.
pub const SHORT_WAIT: Duration = Duration::from_secs(2);
/// The number of times that the last commit is tried, with a poll in between that rejoins the group.
const LAST_ATTEMPTS: usize = 3;

/// The way in which the commits have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Every written record is committed.
    Committed,
    /// The reader has closed the pipe, so the last records are not committed.
    Closed,
    /// The reader has not taken the last records in time.
    Unread,
    /// A rebalance or an outage has prevented a commit.
    Prevented,
}

/// The commits of one run.
#[derive(Debug)]
pub struct Commits {
    ledger: Ledger,
    reader: Reader,
    written: u64,
    interval: Duration,
    /// The time of the next commit. `None` until the first record.
    due: Option<Instant>,
}

impl Commits {
    /// Takes the automatic commits over from a consumer that is about to subscribe. Returns `None` if they are off.
    pub fn take_over(config: &mut ConsumerConfig) -> Option<Commits> {
        config.report_rebalances = true;
        let interval = config.auto_commit.take()?;
        Some(Commits { ledger: Ledger::default(), reader: Reader::of_stdout(), written: 0, interval, due: None })
    }

    /// Follows the rebalances of a poll, and commits if that is due. Call it before the records are written.
    ///
    /// # Errors
    /// Fails if the coordinator rejects the commit.
    pub async fn after_poll(
        &mut self,
        consumer: &mut Consumer,
        rebalances: &[Rebalance],
        polled: &[PartitionRecords],
    ) -> Result<(), ClientError> {
        for rebalance in rebalances {
            if let Rebalance::Revoked(revoked) = rebalance {
                self.reader.wait(self.written, SHORT_WAIT).await;
                self.commit_taken(consumer).await?;
                revoked.iter().for_each(|at| self.ledger.revoke(at));
            }
        }
        self.note_starts(consumer, polled);

        // The first commit stores where a new group starts, so that no later run starts at a later end.
        if self.due.map_or(!polled.is_empty(), |due| due <= Instant::now()) {
            self.commit_taken(consumer).await?;
            self.due = Some(Instant::now() + self.interval);
        }
        Ok(())
    }

    fn note_starts(&mut self, consumer: &mut Consumer, polled: &[PartitionRecords]) {
        for (at, start) in starts(consumer, polled) {
            if self.ledger.is_assigned(&at) {
                self.ledger.continue_at(&at, start);
                continue;
            }

            let resumed = self.ledger.assign(&at, start);
            if resumed != start && polled.is_empty() {
                consumer.seek(&at, resumed);
            }
        }

        self.reader.check(self.written);
        self.ledger.forget(self.reader.taken());
    }

    /// Records that everything before the consumer's positions was flushed, in this many bytes since the start.
    pub fn after_flush(&mut self, consumer: &Consumer, written: u64) {
        self.written = written;
        consumer.positions().for_each(|(at, offset)| self.ledger.write(at, offset, written));
    }

    /// Records the bytes that have reached the pipe before a write was abandoned. Their records are never committed.
    pub const fn after_abandoned_write(&mut self, written: u64) {
        self.written = written;
    }

    /// Makes the next poll commit, because other members may be waiting for that.
    pub fn hurry(&mut self) {
        self.due = Some(Instant::now());
    }

    async fn commit_taken(&mut self, consumer: &mut Consumer) -> Result<bool, ClientError> {
        self.reader.check(self.written);
        self.commit(consumer, self.ledger.offsets_after(self.reader.taken())).await
    }

    async fn commit(&mut self, consumer: &mut Consumer, offsets: Vec<(At, i64)>) -> Result<bool, ClientError> {
        let is_committed = consumer.try_commit_at(&offsets).await?;
        if is_committed {
            self.ledger.commit(&offsets);
        }
        Ok(is_committed)
    }

    /// Waits for the reader, until it has read nothing for `patience`, and commits what it has taken of the
    /// `records` that were printed.
    ///
    /// # Errors
    /// Fails if the coordinator rejects the commit.
    pub async fn finish(
        &mut self,
        consumer: &mut Consumer,
        interrupt: &Interrupt,
        patience: Duration,
        records: u64,
    ) -> Result<Outcome, ClientError> {
        let started = Instant::now();
        self.reader.check(self.written);
        while self.is_reader_behind()
            && started.max(self.reader.read_at()).elapsed() < patience
            && self.stay_in_group(consumer, interrupt).await
        {}
        self.reader.wait(self.written, SHORT_WAIT).await;
        let has_taken_all = self.reader.take_single_record(records, self.written);

        for _ in 0..LAST_ATTEMPTS {
            // Ctrl-C also ends the reader, which has then not refused any records.
            let offsets = if self.reader.is_gone() && !has_taken_all && !interrupt.is_set() {
                self.ledger.offsets_after_close(self.reader.taken())
            } else {
                self.ledger.offsets_after(self.reader.taken())
            };
            if self.commit(consumer, offsets).await? || !self.stay_in_group(consumer, interrupt).await {
                break;
            }
        }

        Ok(match () {
            () if self.ledger.is_settled() => Outcome::Committed,
            () if self.reader.is_gone() => Outcome::Closed,
            () if self.is_reader_behind() => Outcome::Unread,
            () => Outcome::Prevented,
        })
    }

    const fn is_reader_behind(&self) -> bool {
        !self.reader.is_gone() && self.reader.taken() < self.written
    }

    /// Polls without fetching, through to the end of a rebalance. Returns `false` after a signal or an error.
    async fn stay_in_group(&mut self, consumer: &mut Consumer, interrupt: &Interrupt) -> bool {
        let polling = async {
            loop {
                consumer.pause_all();
                consumer.poll(CHECK_INTERVAL).await?;

                let rebalances = consumer.take_rebalances();
                self.after_poll(consumer, &rebalances, &[]).await?;
                if !matches!(rebalances.last(), Some(Rebalance::Revoked(_))) {
                    return Ok::<(), ClientError>(());
                }
            }
        };
        tokio::select! {
            biased;
            _ = interrupt.wait() => false,
            polled = polling => polled.is_ok(),
        }
    }

    /// Returns the committed offset of each assigned partition.
    pub fn committed(&self) -> Vec<(At, i64)> {
        self.ledger.committed().map(|(at, offset)| (at.clone(), offset)).collect()
    }
}

/// Returns the offset at which each partition continues after a poll, before its records are used.
pub fn starts(consumer: &Consumer, polled: &[PartitionRecords]) -> BTreeMap<At, i64> {
    let known = consumer.positions().filter(|(_, next)| *next >= 0);
    let mut starts: BTreeMap<At, i64> = known.map(|(at, next)| (at.clone(), next)).collect();
    starts.extend(polled.iter().rev().map(|records| ((records.topic.clone(), records.partition), records.start())));
    starts
}
