//! The truth: the topics of one group, their producers and its consumer, second by second.

use std::collections::VecDeque;
use std::ops::Range;

use super::Dice;
use super::commit_log::{CommitLog, Event};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Subscribe,
    Assign,
    Share,
    /// Joins once in this many seconds, reads everything and leaves.
    Job(i64),
    /// The same for an hour in every four, so the operator has declared it a job.
    LongJob,
    /// Reads a few records, and is never seen again.
    Debugging,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) style: Style,
    /// The seconds that the operator lets a record wait, unless that is the default.
    pub(super) own_limit: Option<i64>,
    /// Whether the operator has declared the group a service.
    pub(super) is_declared: bool,
    pub(super) commit_ms: i64,
    /// Whether the consumer commits offsets that have not changed, as Java's does.
    pub(super) repeats_commits: bool,
    /// Each partition gets `batch` records every `period` seconds.
    pub(super) period: i64,
    pub(super) batch: i64,
    /// The seconds by which the timestamps are ahead of the records' arrival.
    pub(super) skew: i64,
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
        use Style::{Assign, Debugging, Job, LongJob, Share, Subscribe};
        let job = Job(dice.pick(&[300, 3_600, 7_200]));
        let other = dice.pick(&[job, job, LongJob, Debugging]);
        let style = dice.pick(&[Subscribe, Subscribe, Subscribe, Subscribe, Assign, Assign, Share, other, other]);
        let (period, batch) = match style {
            Job(_) | LongJob | Debugging => (1, dice.pick(&[3, 400])),
            _ => dice.pick(&[(1, 2), (1, 2), (1, 4_000), (20, 40), (240, 600), (420, 2)]),
        };
        let commit_ms = match style {
            Share => 1_000,
            Job(_) | LongJob | Debugging => 5_000,
            _ => dice.pick(&[100, 1_000, 5_000, 5_000, 30_000, 60_000, 300_000]),
        };
        let is_transactional = style != Share && dice.one_in(4);
        Setup {
            style,
            own_limit: dice.pick(&[None, None, None, Some(1_800)]),
            commit_ms,
            repeats_commits: dice.one_in(2),
            period,
            batch,
            skew: dice.pick(&[0, 0, 0, 0, -86_400, 1_800]),
            is_transactional,
            has_idle_partition: style != Share && dice.one_in(3),
            may_read_commits: dice.one_in(2),
            may_read_records: !dice.one_in(4),
            poll: dice.pick(&[5, 12]),
            is_declared: style == Subscribe && dice.one_in(3),
        }
    }

    /// Returns the seconds that a record may wait.
    pub(super) fn limit(&self) -> i64 {
        self.own_limit.unwrap_or(900)
    }

    /// Returns the seconds between the starts of a job.
    pub(super) const fn schedule(&self) -> Option<i64> {
        match self.style {
            Style::Job(period) => Some(period),
            Style::LongJob => Some(14_400),
            _ => None,
        }
    }

    /// Returns whether someone relies on the group to read every record within the limit.
    pub(super) fn is_service(&self) -> bool {
        self.style != Style::Debugging && self.schedule().is_none_or(|period| period < self.limit())
    }

    /// Returns the seconds between commits, rounded up.
    pub(super) fn commit_seconds(&self) -> i64 {
        (self.commit_ms / 1_000).max(1)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    /// The offset after its last record.
    pub(super) end: i64,
    pub(super) timestamp: i64,
    pub(super) arrival: i64,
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
    /// The batches that may still be read.
    pub(super) batches: VecDeque<Batch>,
    /// Whether the application needs its records.
    pub(super) is_needed: bool,
    pub(super) has_traffic: bool,
    pub(super) is_assigned: bool,
    pub(super) is_subscribed: bool,
    /// Whether the consumer reads only its other partitions.
    pub(super) is_paused: bool,
    pub(super) is_offline: bool,
    /// The offsets that a broken consumer reads again and again.
    pub(super) replays: Option<Range<i64>>,
    /// The part of a record that the consumer has processed.
    credit: f64,
}

impl Partition {
    pub(super) fn new(topic: &'static str, index: i32) -> Partition {
        Partition {
            topic,
            index,
            is_needed: true,
            has_traffic: true,
            is_assigned: true,
            is_subscribed: true,
            ..Partition::default()
        }
    }

    pub(super) fn append(&mut self, records: i64, arrival: i64, skew: i64) {
        self.end += records;
        self.batches.push_back(Batch { end: self.end, timestamp: arrival + skew, arrival });
    }

    /// Returns the batch with the record at `offset`.
    pub(super) fn batch_of(&self, offset: i64) -> Option<Batch> {
        self.batches.get(self.batches.partition_point(|batch| batch.end <= offset)).copied()
    }

    pub(super) fn first_timestamp_from(&self, time: i64) -> Option<i64> {
        self.batches.get(self.batches.partition_point(|batch| batch.timestamp < time)).map(|batch| batch.timestamp)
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
    /// Whether Kafka has deleted the group, because it has neither members nor offsets.
    pub(super) is_forgotten: bool,
    /// Whether the consumer last stopped because it hung.
    pub(super) has_failed: bool,
    /// How many times the usual traffic arrives.
    pub(super) load: i64,
    /// When the consumer last started.
    pub(super) started: i64,
    pub(super) log: CommitLog,
    next_commit: i64,
    /// The ID of the oldest member. The others follow it.
    pub(super) first_member: usize,
}

impl World {
    pub(super) fn new(setup: Setup) -> World {
        let mut partitions = vec![Partition::new("old", 0), Partition::new("orders", 0), Partition::new("orders", 1)];
        if setup.has_idle_partition {
            let mut idle =
                Partition { has_traffic: false, is_needed: false, position: 20, ..Partition::new("orders", 2) };
            idle.append(20, -7_200, 0);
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
            is_forgotten: false,
            has_failed: false,
            load: 1,
            started: 0,
            log: CommitLog::default(),
            next_commit: 0,
            first_member: 0,
        };
        world.speed = world.full_speed();
        match setup.schedule() {
            // A job's first run has more to read than the later ones.
            Some(period) => {
                let written = world.partitions.iter_mut().filter(|p| p.has_traffic);
                written.for_each(|p| p.append(period * setup.batch, -86_400, setup.skew));
            }
            None => world.start(),
        }
        world
    }

    /// Returns the speed of a healthy consumer.
    pub(super) fn full_speed(&self) -> f64 {
        match self.setup.style {
            Style::LongJob => 4.0,
            Style::Job(period) => period as f64 / 60.0,
            _ => (self.setup.period as f64 / 20.0).max(8.0),
        }
    }

    pub(super) fn start(&mut self) {
        (self.process, self.started, self.is_forgotten) = (Process::Running, self.now, false);
        self.has_failed = false;
        self.next_commit = self.now + self.setup.commit_seconds();
        self.set_members(2);
    }

    /// Stops the consumer, which reads from its committed offsets when it starts again.
    pub(super) fn stop(&mut self) {
        self.has_failed = self.process == Process::Hung;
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

    pub(super) fn append(&mut self, slot: usize, records: i64) {
        self.partitions[slot].append(records, self.now, self.setup.skew);
    }

    pub(super) fn has_read_everything(&self) -> bool {
        self.partitions.iter().all(|p| !p.is_needed || p.position >= p.end)
    }

    pub(super) fn step(&mut self) {
        self.now += 1;
        let Setup { period, batch, skew, .. } = self.setup;
        if self.now % period == 0 && !self.is_quiet {
            let written = self.partitions.iter_mut().filter(|p| p.has_traffic && !p.is_offline);
            written.for_each(|p| p.append(batch * self.load, self.now, skew));
        }
        let schedule = self.setup.schedule();
        if schedule.is_some_and(|every| self.now % every == 0)
            && self.is_scheduled
            && self.process == Process::Down
            && !self.has_failed
        {
            self.start();
        }
        if self.process != Process::Running {
            return;
        }
        for p in self.partitions.iter_mut().filter(|p| p.is_assigned && !p.is_paused && !p.is_offline) {
            p.position = p.position.max(p.start);
            p.credit += self.speed * batch as f64 / period as f64;
            let readable = p.replays.as_ref().map(|offsets| offsets.end).or(p.open_from).unwrap_or(p.end);
            p.position += (p.credit as i64).min(readable - p.position).max(0);
            p.credit = p.credit.fract();
        }
        if schedule.is_some() && self.has_read_everything() {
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
                let needed_from = p.replays.as_ref().map_or(p.position, |offsets| offsets.start);
                p.batches.drain(..p.batches.partition_point(|batch| batch.end <= needed_from));
            }
        }
    }
}
