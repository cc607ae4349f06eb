//! What happens in a day. The steps only change the world: the oracle decides which of them deserve a page.

use super::Day;
use super::daemon::Daemon;
use super::oracle::About;
use super::world::{Batch, Partition, Process, Style, World};
use logbus_findings::{Evidence, Finding};
use logbus_ops::health::Level;

pub(super) const NAMES: [&str; 34] = [
    "hang before the first commit",
    "crash in a loop before the first commit",
    "be evicted before the first commit",
    "be abandoned",
    "read without commits and vanish",
    "deploy",
    "roll a deployment during a catch-up",
    "burst",
    "drain a large backlog",
    "pause",
    "quiet",
    "long transaction",
    "leave a topic",
    "add a partition",
    "restart the daemon",
    "rewind",
    "lose the ACL",
    "skip runs",
    "debug again",
    "hang",
    "be evicted",
    "hang in one partition",
    "crash",
    "crash in a loop",
    "replay in a loop",
    "lose the member of one topic",
    "slow down",
    "read 97% of the traffic",
    "crawl through a backlog",
    "open transaction",
    "expire while hung",
    "expire during a catch-up",
    "jump to the end after a loss",
    "go offline",
];
/// The number of those that happen only at the start of a day.
const OPENINGS: usize = 5;

/// The default `max.poll.interval.ms`, after which a hung consumer leaves its group.
const MAX_POLL_INTERVAL: i64 = 300;
/// The longest time for which a rebalance loop is reported after its last rejoin.
const REBALANCE_LOOP: i64 = 1_200;
/// The partition that single faults affect.
const VICTIM: usize = 2;

impl Day {
    pub(super) fn live(&mut self, length: i64) {
        let setup = self.world.setup;
        match setup.style {
            Style::Subscribe if self.dice.one_in(2) => {
                // After an eviction, only its declaration distinguishes a service without commits from a script.
                // One that hangs looks like a cache.
                let name = self.dice.pick(if setup.is_declared { &NAMES[..3] } else { &NAMES[1..2] });
                self.take(name);
            }
            Style::Debugging => {
                let name = self.dice.pick(&NAMES[3..OPENINGS]);
                self.take(name);
            }
            _ => {}
        }
        // A frequent job needs many runs to show that it is a service.
        let runs = setup.schedule().map_or(0, |period| if setup.is_service() { 10 * setup.limit() } else { period });
        self.run(setup.limit() + 2 * setup.period + setup.commit_seconds() + runs);
        self.calm();
        while self.world.now < length {
            let name = self.dice.pick(&NAMES[OPENINGS..]);
            if self.fits(name) {
                self.take(name);
                self.calm();
            }
        }
        self.run(REBALANCE_LOOP);
    }

    fn fits(&self, name: &str) -> bool {
        let setup = self.world.setup;
        let partitions = &self.world.partitions;
        let is_member = setup.style == Style::Subscribe;
        let is_dense = setup.batch >= setup.period;
        match (name, setup.style) {
            ("restart the daemon" | "lose the ACL", _) | ("skip runs", Style::Job(_)) | ("hang", Style::LongJob) => {
                true
            }
            ("debug again", style) => style == Style::Debugging,
            ("skip runs", _) | (_, Style::Job(_) | Style::LongJob | Style::Debugging) => false,
            ("long transaction" | "open transaction", _) => setup.is_transactional,
            // Without the Read ACL on the topic, the daemon has no subscriptions for its partitions.
            ("lose the member of one topic", _) => is_member && partitions[0].is_needed && setup.may_read_records,
            ("leave a topic", _) => is_member && partitions[0].is_needed,
            ("add a partition", _) => is_member && partitions.len() < 6,
            ("be evicted" | "rewind" | "expire while hung", _) => is_member,
            ("replay in a loop", _) => is_member && is_dense && setup.commit_seconds() <= 30,
            ("roll a deployment during a catch-up", _) => is_member && is_dense,
            ("expire during a catch-up" | "jump to the end after a loss", style) => style != Style::Share && is_dense,
            ("slow down" | "read 97% of the traffic" | "drain a large backlog" | "crawl through a backlog", _) => {
                is_dense
            }
            _ => true,
        }
    }

    fn take(&mut self, name: &'static str) {
        self.note(name);
        let started = self.world.now;
        self.disturb(name);
        self.oracle.disturbances.push(started..=self.world.now);
    }

    fn disturb(&mut self, name: &str) {
        let setup = self.world.setup;
        let full_speed = self.world.full_speed();
        // A pause of this length still ends within the limit.
        let harmless = setup.limit() - 2 * setup.commit_seconds() - 60;
        match name {
            "hang before the first commit" | "hang" => {
                self.wait_for_a_run();
                self.world.process = Process::Hung;
                self.outlast(About::Waiting);
                self.check_single_run();
                self.world.process = Process::Running;
            }
            "be evicted before the first commit" | "be evicted" => self.be_evicted(),
            "be abandoned" => {
                self.run_for_up_to(120);
                return self.world.close();
            }
            "read without commits and vanish" => return self.vanish(),
            "deploy" => {
                self.world.close();
                self.run_for_up_to(harmless);
                self.world.start();
            }
            "roll a deployment during a catch-up" => {
                self.add_backlog(2 * setup.limit());
                for _ in 0..8 {
                    self.run_for_up_to(60);
                    self.world.first_member += 1;
                    self.world.set_members(1);
                    self.run(5);
                    self.world.set_members(2);
                }
            }
            "burst" => {
                self.world.load = (1.5 * full_speed) as i64;
                self.run(240);
                self.world.load = 1;
            }
            "drain a large backlog" => self.add_backlog(3 * setup.limit()),
            "pause" => {
                self.world.process = Process::Hung;
                self.run_for_up_to(harmless);
                self.world.process = Process::Running;
            }
            "quiet" => {
                self.world.is_quiet = true;
                self.run_for_up_to(5_400);
                self.world.is_quiet = false;
            }
            "long transaction" | "open transaction" => {
                self.world.partitions[VICTIM].open_from = Some(self.world.partitions[VICTIM].end);
                self.world.append(VICTIM, 2);
                if name == "long transaction" {
                    self.run_for_up_to(harmless)
                } else {
                    self.outlast(About::Waiting)
                }
                self.world.partitions[VICTIM].open_from = None;
            }
            "leave a topic" => self.leave_topic(),
            "add a partition" => self.add_partition(),
            "restart the daemon" => return self.restart_daemon(),
            "rewind" => self.rewind(),
            "lose the ACL" => {
                self.world.is_hidden = true;
                self.run_for_up_to(900);
                self.world.is_hidden = false;
                return;
            }
            "skip runs" => {
                self.world.is_scheduled = false;
                if setup.is_service() {
                    self.outlast(About::Waiting)
                } else {
                    self.run_for_up_to(21_600)
                }
                self.world.is_scheduled = true;
            }
            "hang in one partition" => {
                self.world.partitions[VICTIM].is_paused = true;
                self.outlast(About::Waiting);
                self.check_single_run();
                self.world.partitions[VICTIM].is_paused = false;
            }
            "crash" => {
                self.world.stop();
                self.outlast(About::Waiting);
                self.check_single_run();
                self.world.start();
            }
            "crash in a loop" | "crash in a loop before the first commit" => self.crash_in_a_loop(),
            "replay in a loop" => self.replay_in_a_loop(),
            "debug again" => {
                for _ in 0..4 {
                    self.run_for_up_to(600);
                    self.world.start();
                    self.run_for_up_to(60);
                    self.world.close();
                }
                return;
            }
            "lose the member of one topic" => self.lose_member(),
            "slow down" | "read 97% of the traffic" => {
                // Otherwise it would take most of the day to reach the limit.
                self.world.speed = 0.0;
                self.run(harmless);
                self.world.speed = if name == "slow down" { 0.5 } else { 0.97 };
                self.outlast(About::Waiting);
                self.world.speed = full_speed;
            }
            "crawl through a backlog" => {
                self.add_backlog(setup.limit());
                self.world.speed = 1.2;
                self.outlast(About::Waiting);
                self.world.speed = full_speed;
            }
            "jump to the end after a loss" => self.jump_to_the_end(),
            "expire while hung" => self.expire_while_hung(),
            "expire during a catch-up" => self.expire_during_a_catch_up(),
            "go offline" => {
                self.world.partitions[VICTIM].is_offline = true;
                self.run_for_up_to(2 * setup.limit());
                self.world.partitions[VICTIM].is_offline = false;
            }
            _ => unreachable!("{name}"),
        }
        while !self.world.has_read_everything() {
            self.run(1);
        }
    }

    /// Runs until the daemon has seen several ordinary commits.
    fn calm(&mut self) {
        let setup = self.world.setup;
        self.run(720.max(5 * (setup.commit_seconds() + setup.period)).max(setup.schedule().unwrap_or(0)));
        self.run_for_up_to(300);
    }

    fn run_for_up_to(&mut self, seconds: i64) {
        let seconds = 1 + self.dice.below(seconds);
        self.run(seconds);
    }

    fn wait_for_a_run(&mut self) {
        while self.world.process == Process::Down {
            self.run(1);
        }
    }

    fn restart_daemon(&mut self) {
        self.oracle.daemon_started = self.world.now;
        (0..self.dice.below(90)).for_each(|_| self.step());
        self.daemon.restart(&self.world);
        self.oracle.daemon_started = self.world.now;
    }

    /// Lets a fault last until its page is overdue, and a while longer. The daemon may restart before or after the page.
    fn outlast(&mut self, about: About) {
        let restart_at = self.dice.one_in(3).then(|| self.world.now + self.dice.below(2 * self.world.setup.limit()));
        let mut until = i64::MAX;
        while self.world.now < until {
            self.run(1);
            if restart_at == Some(self.world.now) {
                self.note("restart the daemon");
                self.restart_daemon();
            }
            if until == i64::MAX && self.oracle.is_page_due(about) {
                until = self.world.now + self.dice.below(900);
            }
        }
    }

    /// Checks that a run of `health`, which remembers nothing, does not pass a service that is stuck.
    fn check_single_run(&self) {
        let World { setup, now, partitions, .. } = &self.world;
        let has_commits = partitions.iter().all(|p| !p.is_needed || p.committed.is_some());
        // docs/reference/verdicts.md states that a single run needs the records' timestamps.
        if !setup.is_service() || !setup.may_read_records || setup.skew != 0 || !has_commits {
            return;
        }

        let mut health = Daemon::new(*setup);
        health.poll(&self.world);
        let verdict = health.verdict();
        assert!(
            verdict.level() == Level::Fail || verdict.is_unanswered() || verdict.findings.iter().any(Finding::is_guess),
            "at {now}: {verdict:?}\n{setup:?}"
        );
    }

    /// A script subscribes without commits and closes. Kafka then deletes its group.
    fn vanish(&mut self) {
        self.world.process = Process::Hung;
        self.run(MAX_POLL_INTERVAL);
        self.run_for_up_to(300);
        self.world.stop();
        self.world.has_failed = false;

        self.run_for_up_to(600);
        self.world.is_forgotten = true;
        self.run(2 * self.world.setup.limit());
    }

    /// Retention overtakes a consumer with `auto.offset.reset=latest`.
    fn jump_to_the_end(&mut self) {
        let setup = self.world.setup;
        self.overtake();
        let partition = &mut self.world.partitions[VICTIM];
        let skipped = partition.end - partition.position;
        partition.position = partition.end;

        let seconds = 2 * (setup.commit_seconds() + setup.poll);
        self.run(seconds);
        let reported = self.daemon.verdict().findings.into_iter().find_map(|finding| match finding.evidence {
            Evidence::DeletedUnread { records, .. } => Some(records),
            _ => None,
        });
        // Commits do not show what the consumer read just before and after the jump.
        let unseen = (self.world.speed as i64 * seconds / setup.period + 1) * setup.batch;
        let is_right = reported.is_some_and(|records| (skipped..=skipped + unseen).contains(&records));
        assert!(is_right, "at {}: {reported:?} of {skipped} records are reported\n{setup:?}", self.world.now);
    }

    /// Adds as many records to one partition as the consumer reads in `seconds`.
    fn add_backlog(&mut self, seconds: i64) {
        let setup = self.world.setup;
        self.world.append(VICTIM, ((self.world.speed - 1.0) * seconds as f64) as i64 * setup.batch / setup.period);
    }

    fn be_evicted(&mut self) {
        self.wait_for_a_run();
        self.world.process = Process::Hung;
        // It hangs on a record, so one has arrived.
        self.world.append(VICTIM, 2);
        self.run(if self.world.now == 0 { 20 } else { 1 });
        self.world.append(VICTIM, 2);
        self.run(MAX_POLL_INTERVAL);
        self.world.stop();
        // The default `offsets.retention.check.interval.ms`.
        self.run_for_up_to(600);
        self.world.is_forgotten = self.world.partitions.iter().all(|p| p.committed.is_none());
        if self.world.is_forgotten {
            // Only the running daemon knows that this group ever existed.
            while !self.oracle.is_page_due(About::Waiting) {
                self.run(1);
            }
        } else {
            self.outlast(About::Waiting);
        }
        self.world.start();
    }

    fn crash_in_a_loop(&mut self) {
        while !self.oracle.is_page_due(About::Waiting) {
            self.world.process = Process::Hung;
            self.run(30);
            self.run_for_up_to(30);
            self.world.stop();
            self.run_for_up_to(300);
            self.world.start();
        }
        self.world.process = Process::Running;
    }

    /// The consumer commits some records, fails at the next one, and seeks back to the first.
    fn replay_in_a_loop(&mut self) {
        let setup = self.world.setup;
        self.add_backlog(120);
        let partition = &mut self.world.partitions[VICTIM];
        let first = partition.position;
        partition.replays = Some(first..partition.end);
        let mut until = i64::MAX;
        while self.world.now < until {
            self.run(180 + 2 * setup.commit_seconds());
            self.world.partitions[VICTIM].position = first;
            self.world.commit();
            if until == i64::MAX && self.oracle.is_page_due(About::Waiting) {
                until = self.world.now + self.dice.below(900);
            }
        }
        self.world.partitions[VICTIM].replays = None;
    }

    /// The deployment starts a new member before it stops an old one.
    fn leave_topic(&mut self) {
        self.world.set_members(3);
        self.run_for_up_to(60);
        let old = &mut self.world.partitions[0];
        (old.is_assigned, old.is_subscribed, old.is_needed) = (false, false, false);
        self.world.first_member += 1;
        self.world.set_members(2);
    }

    /// The other members keep reading their topic.
    fn lose_member(&mut self) {
        self.world.set_members(3);
        // A member that leaves soon after another one has joined is being replaced, as in `leave_topic`.
        self.run(660);
        (self.world.partitions[0].is_assigned, self.world.partitions[0].is_subscribed) = (false, false);
        self.world.set_members(2);
        self.outlast(About::Waiting);
        (self.world.partitions[0].is_assigned, self.world.partitions[0].is_subscribed) = (true, true);
    }

    fn add_partition(&mut self) {
        let index = self.world.partitions.last().unwrap().index + 1;
        self.world.partitions.push(Partition::new("orders", index));
        self.world.partitions.last_mut().unwrap().is_assigned = false;
        // The default `metadata.max.age.ms`.
        self.run_for_up_to(300);
        self.world.partitions.last_mut().unwrap().is_assigned = true;
        self.world.set_members(2);
    }

    /// Replays yesterday's records, which takes ten minutes.
    fn rewind(&mut self) {
        let setup = self.world.setup;
        let records = (self.world.speed * 600.0) as i64 * setup.batch / setup.period;
        let now = self.world.now;
        let partition = &mut self.world.partitions[VICTIM];
        partition.batches.retain(|batch| batch.end > partition.position);
        partition.batches.push_front(Batch { end: partition.position, timestamp: now - 86_400, arrival: now });
        partition.position = (partition.position - records).max(partition.start);
        self.world.commit();
    }

    fn expire_while_hung(&mut self) {
        self.world.process = Process::Hung;
        self.outlast(About::Waiting);
        // A restarted daemon first has to see the stall again.
        self.run(self.world.setup.limit());
        for partition in self.world.partitions.iter_mut().filter(|p| p.is_needed) {
            partition.start = partition.end;
        }
        self.outlast(About::Loss);
        self.world.process = Process::Running;
    }

    /// Deletes half of a backlog while the consumer reads it.
    fn overtake(&mut self) {
        let setup = self.world.setup;
        self.add_backlog(3_600 + 12 * setup.commit_seconds());
        self.run(60 + 4 * setup.commit_seconds());
        let partition = &mut self.world.partitions[VICTIM];
        partition.start = i64::midpoint(partition.position, partition.end);
        self.oracle.watch(&self.world);
    }

    fn expire_during_a_catch_up(&mut self) {
        self.overtake();
        while !self.oracle.is_page_due(About::Loss) {
            self.run(1);
        }
    }
}
