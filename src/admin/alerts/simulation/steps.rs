//! What happens in a day, and the alerts that docs/tools/lag.md promises for it.

use super::Day;
use super::daemon::DELAY;
use super::oracle::Expected;
use super::world::{Partition, Process, Style};
use logbus_findings::Kind;

pub(super) const NAMES: [&str; 22] = [
    "hang before the first commit",
    "be evicted before the first commit",
    "expire before the first commit",
    "deploy",
    "lose the member of one topic",
    "spike",
    "quiet",
    "long transaction",
    "leave a topic",
    "add a partition",
    "restart the daemon",
    "hang",
    "hang in one partition",
    "crash",
    "skip runs",
    "slow down",
    "rewind",
    "expire",
    "go offline",
    "open transaction",
    "lose the ACL",
    "ignore a new partition",
];

const EVERYONE: &[&str] = &["ops", "all", "team"];
const WARNED: &[&str] = &["all", "team"];
const STALLED: &[Kind] = &[Kind::GroupStalled];
/// The time after which a stall is sent while the commit interval is not known.
const PRESUMED: i64 = 360 + DELAY;
/// The time for which a problem must be gone.
const RESOLVE: i64 = 60;
/// The partition that single faults affect.
const VICTIM: usize = 2;

impl Day {
    pub(super) fn live(&mut self, length: i64) {
        match self.world.setup.style {
            Style::Subscribe if self.dice.one_in(2) => self.hang_before_the_first_commit(),
            Style::Job(period) => self.show_the_schedule(period),
            _ => {}
        }
        // The first commits look most like a stall, and the oracle expects silence there too.
        self.calm();
        while self.world.now < length {
            let name = self.dice.pick(&NAMES[3..]);
            if self.fits(name) {
                self.note(name);
                self.take(name);
                self.calm();
            }
        }
    }

    fn fits(&self, name: &str) -> bool {
        let (setup, partitions) = (self.world.setup, &self.world.partitions);
        let (is_member, is_steady) = (setup.style == Style::Subscribe, setup.period == 1);
        let reads_all = partitions.iter().all(|p| p.has_traffic);
        match (name, setup.style) {
            ("restart the daemon" | "lose the ACL", _) | ("skip runs", Style::Job(_)) => true,
            ("skip runs", _) | (_, Style::Job(_)) => false,
            ("long transaction" | "open transaction", _) => setup.is_transactional,
            ("lose the member of one topic", _) => {
                is_member && partitions[0].is_subscribed && setup.batch < 1_000 && setup.may_read_records
            }
            ("leave a topic", _) => is_member && partitions[0].is_subscribed,
            ("add a partition", _) => is_member && partitions.len() < 6,
            ("ignore a new partition", style) => {
                partitions.len() < 6 && (is_member || style == Style::Assign && reads_all && is_steady)
            }
            ("hang", style) => style != Style::Assign,
            ("hang in one partition", style) => style != Style::Assign || is_steady,
            ("expire" | "rewind", _) => is_member,
            ("slow down", _) => setup.batch >= setup.period,
            _ => true,
        }
    }

    fn take(&mut self, name: &str) {
        let setup = self.world.setup;
        match name {
            "deploy" => {
                self.world.close();
                self.run_for_up_to(40);
                self.world.start();
            }
            "spike" => {
                let records = (self.world.speed * 45.0) as i64 * setup.batch / setup.period;
                let timestamp = self.world.timestamp();
                self.world.partitions[VICTIM].append(records, timestamp);
            }
            "quiet" => {
                self.world.is_quiet = true;
                self.run_for_up_to(5_400);
                self.world.is_quiet = false;
            }
            "long transaction" => {
                self.open_transaction();
                self.run_for_up_to(60);
                self.world.partitions[VICTIM].open_from = None;
            }
            "leave a topic" => {
                // The deployment starts a new member before it stops an old one.
                self.world.set_members(3);
                self.run_for_up_to(60);
                (self.world.partitions[0].is_assigned, self.world.partitions[0].is_subscribed) = (false, false);
                self.world.first_member += 1;
                self.world.set_members(2);
            }
            "lose the member of one topic" => self.lose_member(),
            "add a partition" => {
                let slot = self.add_partition();
                // The default of `metadata.max.age.ms`.
                self.run_for_up_to(300);
                self.assign(slot);
            }
            "restart the daemon" => self.restart_daemon(),
            "hang" => self.hang(),
            "hang in one partition" => {
                self.world.partitions[VICTIM].is_paused = true;
                // The next commit still covers what it read before, which can be a part of a burst.
                let within = self.interval() + self.overdue();
                let kinds = &[Kind::GroupStalled, Kind::GroupFallingBehind];
                self.incident(EVERYONE, kinds, within, |day| day.world.partitions[VICTIM].is_paused = false);
            }
            "crash" => self.crash(),
            "skip runs" => {
                let Style::Job(period) = setup.style else { unreachable!() };
                self.world.is_scheduled = false;
                self.incident(WARNED, &[Kind::GroupStopped], 3 * period, |day| {
                    day.run(period - day.world.now % period - 1);
                    day.world.is_scheduled = true;
                });
            }
            "slow down" => {
                self.world.speed = 0.5;
                let within = if setup.period < 30 { 5 * self.interval().max(30) } else { 2_700 };
                self.incident(EVERYONE, &[Kind::GroupFallingBehind], within, |day| {
                    day.world.speed = day.world.full_speed();
                });
            }
            "rewind" => self.rewind(),
            "expire" => self.expire(self.overdue()),
            "go offline" => self.go_offline(),
            "open transaction" => {
                self.open_transaction();
                let within = self.overdue() + self.interval();
                self.incident(EVERYONE, &[Kind::GroupHeldBack], within, |day| {
                    day.world.partitions[VICTIM].open_from = None;
                });
            }
            "lose the ACL" => {
                self.world.is_hidden = true;
                self.incident(&["all"], &[Kind::GroupsHidden], 0, |day| day.world.is_hidden = false);
            }
            "ignore a new partition" => {
                let slot = self.add_partition();
                self.incident(EVERYONE, STALLED, self.overdue().max(PRESUMED), |day| day.assign(slot));
            }
            _ => unreachable!("{name}"),
        }
    }

    /// Returns the longest time that the daemon can measure between two commits that advance.
    fn interval(&self) -> i64 {
        let setup = self.world.setup;
        let commits = if let Style::Job(_) = setup.style { 1 } else { setup.commit_seconds() };
        commits + if setup.period > 1 { setup.period } else { 0 } + setup.poll
    }

    /// Returns the time from a hang until its next commit is overdue.
    fn overdue(&self) -> i64 {
        self.world.setup.period + (3 * self.interval()).max(45)
    }

    fn slack(&self) -> i64 {
        4 * self.world.setup.poll
    }

    /// Runs until the daemon has seen twelve ordinary commits.
    fn calm(&mut self) {
        let job = if let Style::Job(period) = self.world.setup.style { 2 * period } else { 0 };
        let seconds = (14 * self.interval()).max(720).max(job);
        self.run(seconds);
        self.run_for_up_to(300);
    }

    fn run_for_up_to(&mut self, seconds: i64) {
        let seconds = 1 + self.dice.below(seconds);
        self.run(seconds);
    }

    fn restart_daemon(&mut self) {
        (0..self.dice.below(90)).for_each(|_| self.world.step());
        self.daemon.restart(self.world.now);
    }

    /// Lets a fault that has just begun last beyond its alert, and repairs it. The verdict is due `within` that time.
    fn incident(
        &mut self,
        receivers: &'static [&str],
        kinds: &'static [Kind],
        within: i64,
        repair: impl FnOnce(&mut Day),
    ) {
        let start = self.world.now..=self.world.now + within + DELAY + self.slack();
        self.run(start.end() - self.world.now);
        if self.dice.one_in(3) {
            self.note("restart the daemon");
            self.restart_daemon();
        }
        self.run_for_up_to(900);
        repair(self);
        let end = self.recover();
        self.oracle.0.push(Expected { receivers, kinds, start, end, is_optional: false });
    }

    /// Runs until the consumer has caught up. Returns the times at which an alert may end.
    fn recover(&mut self) -> std::ops::RangeInclusive<i64> {
        let repaired = self.world.now;
        while !self.world.has_read_everything() {
            self.run(1);
        }
        repaired..=self.world.now + 3 * self.interval().max(30) + RESOLVE + self.slack()
    }

    fn hang_before_the_first_commit(&mut self) {
        self.note(NAMES[0]);
        self.world.process = Process::Hung;
        let name = self.dice.pick(&NAMES[..3]);
        if name == NAMES[2] {
            self.note(name);
            return self.expire(self.world.setup.period + PRESUMED);
        }
        self.incident(EVERYONE, STALLED, self.world.setup.period + PRESUMED, |day| {
            if name == NAMES[1] {
                day.note(name);
                day.world.stop();
                day.run_for_up_to(1_800);
                day.world.start();
            }
            day.world.process = Process::Running;
        });
    }

    /// The other members keep reading their topic, and may be scaled up.
    fn lose_member(&mut self) {
        self.world.has_own_member = true;
        self.world.set_members(3);
        self.run(60);
        (self.world.partitions[0].is_assigned, self.world.partitions[0].is_subscribed) = (false, false);
        self.world.set_members(2);
        self.incident(WARNED, &[Kind::GroupStopped], self.world.setup.period, |day| {
            day.world.set_members(3);
            day.run_for_up_to(400);
            (day.world.partitions[0].is_assigned, day.world.partitions[0].is_subscribed) = (true, true);
            day.world.has_own_member = false;
            day.world.set_members(2);
        });
    }

    /// A job looks stopped until the daemon has seen three of its runs. It misses the one at time 0.
    fn show_the_schedule(&mut self, period: i64) {
        for run in 0..3 {
            let (start, end) = (run * period..=(run + 1) * period, (run + 1) * period..=3 * period + 300);
            self.oracle.0.push(Expected {
                receivers: WARNED,
                kinds: &[Kind::GroupStopped],
                start,
                end,
                is_optional: true,
            });
        }
        self.run(3 * period);
    }

    fn hang(&mut self) {
        self.world.process = Process::Hung;
        self.incident(EVERYONE, STALLED, self.overdue(), |day| {
            if day.dice.one_in(2) {
                // It exceeds `max.poll.interval.ms`, and an operator restarts it, at first without success.
                day.world.stop();
                day.run_for_up_to(400);
                day.world.start();
                day.world.process = Process::Hung;
                day.run_for_up_to(400);
            }
            day.world.process = Process::Running;
        });
    }

    fn crash(&mut self) {
        let setup = self.world.setup;
        self.world.stop();
        let within = if setup.style == Style::Assign { self.overdue() } else { setup.period };
        if setup.batch < 1_000 {
            self.incident(WARNED, &[Kind::GroupStopped], within, |day| day.world.start());
            // A restarted daemon cannot see that an empty group had left a topic, so that lag counts.
            let (warning, old) = (self.oracle.0.last().unwrap().clone(), &self.world.partitions[0]);
            if old.end - old.position > 100_000 {
                let (start, kinds) = (*warning.start.end()..=*warning.end.end(), &[Kind::HighLag]);
                self.oracle.0.push(Expected { receivers: EVERYONE, kinds, start, is_optional: true, ..warning });
            }
            return;
        }
        // The lag passes 100,000 records within seconds, which is a failure. The warning may come first.
        self.incident(EVERYONE, &[Kind::HighLag], within + 60, |day| day.world.start());
        let failure = self.oracle.0.last().unwrap().clone();
        self.oracle.0.push(Expected { receivers: WARNED, kinds: &[Kind::GroupStopped], is_optional: true, ..failure });
    }

    fn rewind(&mut self) {
        let (setup, started) = (self.world.setup, self.world.now);
        // The replay takes ten minutes.
        let records = (self.world.speed * 600.0) as i64 * setup.batch / setup.period;
        let partition = &mut self.world.partitions[VICTIM];
        if partition.position - records < partition.start {
            // It is as much as a backlog that the consumer has read while the daemon was not looking.
            (partition.position, partition.end) = (partition.position + records, partition.end + records);
            partition.append(0, started);
            self.world.commit();
            self.calm();
            return self.rewind();
        }
        partition.position -= records;
        self.world.commit();
        let (start, end) = (started..=started + 60 + self.slack(), started + 60..=self.recover().end() + 300);
        self.oracle.0.push(Expected {
            receivers: EVERYONE,
            kinds: &[Kind::GroupRewound],
            start,
            end,
            is_optional: false,
        });
    }

    fn expire(&mut self, within: i64) {
        self.world.process = Process::Hung;
        let mut lost_at = 0;
        self.incident(EVERYONE, STALLED, within, |day| {
            // A restarted daemon first has to see the stall again.
            day.run(day.overdue().max(PRESUMED));
            (day.world.is_quiet, lost_at) = (true, day.world.now);
            for partition in day.world.partitions.iter_mut().filter(|p| p.is_subscribed) {
                partition.start = partition.end;
            }
            day.run(DELAY + 600);
            (day.world.is_quiet, day.world.process) = (false, Process::Running);
        });
        let stall = self.oracle.0.last().unwrap().clone();
        let (start, end) = (lost_at..=lost_at + 60 + self.slack(), *stall.end.start()..=stall.end.end() + 600);
        self.oracle.0.push(Expected { kinds: &[Kind::UnreadDeleted], start, end, ..stall });
    }

    /// Only the team gets the alert about its group, and only the others that about the broker.
    fn go_offline(&mut self) {
        self.world.partitions[VICTIM].is_offline = true;
        self.incident(&["team"], STALLED, 0, |day| day.world.partitions[VICTIM].is_offline = false);
        let of_group = self.oracle.0.last().unwrap().clone();
        self.oracle.0.push(Expected { receivers: &["ops", "all"], kinds: &[Kind::BrokerDown], ..of_group });
    }

    fn open_transaction(&mut self) {
        let timestamp = self.world.timestamp();
        let partition = &mut self.world.partitions[VICTIM];
        partition.open_from = Some(partition.end);
        partition.append(2, timestamp);
    }

    fn add_partition(&mut self) -> usize {
        let index = self.world.partitions.last().unwrap().index + 1;
        self.world.partitions.push(Partition::new("orders", index));
        self.world.partitions.last_mut().unwrap().is_assigned = false;
        self.world.partitions.len() - 1
    }

    fn assign(&mut self, slot: usize) {
        self.world.partitions[slot].is_assigned = true;
        self.world.set_members(2);
    }
}
