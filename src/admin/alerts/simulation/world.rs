//! The truth: the topics of one group, their producers and its consumer, second by second.

use std::collections::VecDeque;

use super::Dice;
use super::commit_log::{CommitLog, Event};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Subscribe,
    Assign,
    Share,
    /// Joins once in this many seconds, reads everything and leaves.
    Job(i64),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) style: Style,
    pub(super) commit_ms: i64,
    /// Whether the consumer commits offsets that have not changed, as Java's does.
    pub(super) repeats_commits: bool,
    /// Each partition gets `batch` records every `period` seconds.
    pub(super) period: i64,
    pub(super) batch: i64,
    /// Whether the records are a day old when they arrive.
    pub(super) is_backfill: bool,
    /// Whether a marker follows the last record, and the consumer reads with `read_committed`.
    pub(super) is_transactional: bool,
    /// Whether a partition has old records, no traffic and no commit, as with `auto.offset.reset=latest`.
    pub(super) has_idle_partition: bool,
    /// The daemon's ACLs.
    pub(super) may_read_commits: bool,
    pub(super) may_read_records: bool,
    /// The seconds between the daemon's polls.
    pub(super) poll: i64,
}

impl Setup {
    pub(super) fn choose(dice: &mut Dice) -> Setup {
        use Style::{Assign, Job, Share, Subscribe};
        let job = Job(dice.pick(&[600, 1_800]));
        let style = dice.pick(&[Subscribe, Subscribe, Subscribe, Subscribe, Assign, Assign, Share, job]);
        let (period, batch) = match style {
            Job(_) => (1, 3),
            _ => dice.pick(&[(1, 2), (1, 2), (1, 4_000), (20, 40), (240, 600), (420, 2)]),
        };
        let commit_ms = match style {
            Share | Job(_) => 1_000,
            _ => dice.pick(&[100, 1_000, 5_000, 5_000, 30_000, 60_000, 300_000]),
        };
        let is_transactional = style != Share && dice.one_in(4);
        Setup {
            style,
            commit_ms,
            repeats_commits: dice.one_in(2),
            period,
            batch,
            is_backfill: dice.one_in(5),
            is_transactional,
            has_idle_partition: style != Share && dice.one_in(3),
            may_read_commits: dice.one_in(2),
            may_read_records: is_transactional || !dice.one_in(4),
            poll: dice.pick(&[5, 12]),
        }
    }

    /// Returns the seconds between commits, rounded up.
    pub(super) fn commit_seconds(&self) -> i64 {
        (self.commit_ms / 1_000).max(1)
    }
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    pub(super) topic: &'static str,
    pub(super) index: i32,
    pub(super) start: i64,
    /// The offset after the last record.
    pub(super) end: i64,
    /// The first offset of an open transaction.
    pub(super) open_from: Option<i64>,
    pub(super) position: i64,
    pub(super) committed: Option<i64>,
    /// The end offset and the time of each batch that may still be read.
    batches: VecDeque<(i64, i64)>,
    pub(super) has_traffic: bool,
    pub(super) is_assigned: bool,
    pub(super) is_subscribed: bool,
    /// Whether the consumer reads only its other partitions.
    pub(super) is_paused: bool,
    pub(super) is_offline: bool,
    /// The part of a record that the consumer has processed.
    credit: f64,
}

impl Partition {
    pub(super) fn new(topic: &'static str, index: i32) -> Partition {
        Partition { topic, index, has_traffic: true, is_assigned: true, is_subscribed: true, ..Partition::default() }
    }

    pub(super) fn append(&mut self, records: i64, timestamp: i64) {
        self.end += records;
        self.batches.push_back((self.end, timestamp));
    }

    /// Returns the timestamp of the record at `offset`. One that was read long ago has that of the oldest batch.
    pub(super) fn timestamp_of(&self, offset: i64) -> Option<i64> {
        let batch = self.batches.get(self.batches.partition_point(|(end, _)| *end <= offset));
        batch.map(|(_, timestamp)| *timestamp)
    }

    pub(super) fn first_timestamp_from(&self, time: i64) -> Option<i64> {
        self.batches.get(self.batches.partition_point(|(_, timestamp)| *timestamp < time)).map(|(_, found)| *found)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Process {
    Running,
    /// It sends heartbeats, but reads nothing.
    Hung,
    Down,
}

pub(super) struct World {
    pub(super) setup: Setup,
    pub(super) now: i64,
    /// Sorted by topic and index.
    pub(super) partitions: Vec<Partition>,
    pub(super) process: Process,
    pub(super) members: usize,
    /// How fast the consumer can read, as a multiple of the average traffic.
    pub(super) speed: f64,
    pub(super) is_quiet: bool,
    /// Whether the scheduler starts a job.
    pub(super) is_scheduled: bool,
    /// Whether the daemon has lost the Describe ACL on the group.
    pub(super) is_hidden: bool,
    /// Whether one member reads the topic `old`, and nothing else.
    pub(super) has_own_member: bool,
    pub(super) log: CommitLog,
    next_commit: i64,
    /// The ID of the oldest member. The others follow it.
    pub(super) first_member: usize,
}

impl World {
    pub(super) fn new(setup: Setup) -> World {
        let mut partitions = vec![Partition::new("old", 0), Partition::new("orders", 0), Partition::new("orders", 1)];
        if setup.has_idle_partition {
            let mut idle = Partition { has_traffic: false, position: 20, ..Partition::new("orders", 2) };
            idle.append(20, -7_200);
            partitions.push(idle);
        }
        let mut world = World {
            setup,
            now: 0,
            partitions,
            process: Process::Down,
            members: 0,
            speed: 0.0,
            is_quiet: false,
            is_scheduled: true,
            is_hidden: false,
            log: CommitLog::default(),
            next_commit: 0,
            first_member: 0,
            has_own_member: false,
        };
        world.speed = world.full_speed();
        world.start();
        world
    }

    /// Returns the speed at which a healthy consumer reads one period's records in at most 20 seconds.
    pub(super) fn full_speed(&self) -> f64 {
        let period = if let Style::Job(period) = self.setup.style { period } else { self.setup.period };
        (period as f64 / 20.0).max(8.0)
    }

    pub(super) fn start(&mut self) {
        self.process = Process::Running;
        self.next_commit = self.now + self.setup.commit_seconds();
        self.set_members(2);
    }

    /// Stops the consumer, which reads from its committed offsets when it starts again.
    pub(super) fn stop(&mut self) {
        self.process = Process::Down;
        self.partitions.iter_mut().for_each(|p| p.position = p.committed.unwrap_or(p.position));
        self.set_members(0);
    }

    pub(super) fn close(&mut self) {
        self.commit();
        self.stop();
    }

    pub(super) fn set_members(&mut self, members: usize) {
        if self.setup.style != Style::Assign {
            self.first_member += 10 * usize::from(self.members == 0);
            self.members = members;
            self.log.push(self.now, Event::Members { first: self.first_member, count: members });
        }
    }

    pub(super) fn timestamp(&self) -> i64 {
        self.now - if self.setup.is_backfill { 86_400 } else { 0 }
    }

    pub(super) fn has_read_everything(&self) -> bool {
        self.partitions.iter().all(|p| !p.is_subscribed || p.position >= p.end)
    }

    pub(super) fn step(&mut self) {
        self.now += 1;
        let Setup { period, batch, style, .. } = self.setup;
        if self.now % period == 0 && !self.is_quiet {
            let timestamp = self.timestamp();
            let written = self.partitions.iter_mut().filter(|p| p.has_traffic && !p.is_offline);
            written.for_each(|p| p.append(batch, timestamp));
        }
        if matches!(style, Style::Job(every) if self.now % every == 0) && self.is_scheduled {
            self.start();
        }
        if self.process != Process::Running {
            return;
        }
        for p in self.partitions.iter_mut().filter(|p| p.is_assigned && !p.is_paused && !p.is_offline) {
            p.position = p.position.max(p.start);
            p.credit += self.speed * batch as f64 / period as f64;
            p.position += (p.credit as i64).min(p.open_from.unwrap_or(p.end) - p.position).max(0);
            p.credit = p.credit.fract();
        }
        if matches!(style, Style::Job(_)) && self.has_read_everything() {
            self.close();
        } else if self.now >= self.next_commit {
            self.commit();
        }
    }

    pub(super) fn commit(&mut self) {
        self.next_commit = self.now + self.setup.commit_seconds();
        for p in self.partitions.iter_mut().filter(|p| p.is_assigned && p.has_traffic) {
            let has_moved = p.position != p.committed.unwrap_or(0);
            if has_moved || self.setup.repeats_commits && p.committed.is_some() {
                p.committed = Some(p.position);
                if self.setup.commit_ms < 1_000 {
                    self.log.push(self.now, Event::Commit(p.topic, p.index, p.position, -self.setup.commit_ms));
                }
                self.log.push(self.now, Event::Commit(p.topic, p.index, p.position, 0));
                p.batches.drain(..p.batches.partition_point(|(end, _)| *end <= p.position));
            }
        }
    }
}
