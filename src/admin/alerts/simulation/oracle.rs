//! What the engineer on call expects of a pager, from what really happened to the records. It knows none of the rules.
//!
//! A service whose records wait too long, or are lost, pages exactly once. Whatever recovers within the limit never pages.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use super::daemon::DELAY;
use super::world::{Partition, Process, Setup, Style, World};

/// The time for which a problem must be gone before its end is sent.
const RESOLVE: i64 = 60;
/// The time for which a loss stays on display.
const LOSS_SHOWN: i64 = 600;

/// Unless the operator has set the limit, a backlog that drains within the first number of limits needs no one. One
/// that takes longer than the second does.
const QUICK_DRAIN: f64 = 3.0;
const SLOW_DRAIN: f64 = 6.0;

/// What a message is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum About {
    Waiting,
    Loss,
    Broker,
}

/// A message that the pager, or a receiver of warnings, got.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) at: i64,
    pub(super) about: About,
    pub(super) is_failure: bool,
    pub(super) is_end: bool,
    pub(super) text: String,
}

impl Sent {
    pub(super) const fn is_page(&self) -> bool {
        self.is_failure && !self.is_end
    }
}

/// A time in which something was wrong enough for a page.
#[derive(Clone, Debug)]
struct Incident {
    about: About,
    start: i64,
    /// The time by which it had to page. Without one, it was too close to the limit to demand a page.
    deadline: Option<i64>,
    /// When the service was well again.
    end: Option<i64>,
}

pub(super) struct Oracle {
    setup: Setup,
    incidents: Vec<Incident>,
    /// The unprocessed records in each of the last seconds, newest first.
    backlogs: VecDeque<i64>,
    /// The time since which some unprocessed record has been older than the limit, and the backlog has not drained quickly.
    late_since: Option<i64>,
    /// The position in each partition, and the time at which it last changed.
    progress: Vec<(i64, i64)>,
    /// The time from which the daemon has been running.
    pub(super) daemon_started: i64,
    /// The last time at which a partition was offline.
    last_outage: i64,
    /// The times in which something unusual happened, which may cause a warning.
    pub(super) disturbances: Vec<RangeInclusive<i64>>,
}

impl Oracle {
    pub(super) fn new(setup: Setup) -> Oracle {
        Oracle {
            setup,
            incidents: Vec::new(),
            backlogs: VecDeque::new(),
            late_since: None,
            progress: Vec::new(),
            daemon_started: 0,
            last_outage: 0,
            // The first commits of a group that commits rarely look like a stall.
            disturbances: vec![RangeInclusive::new(0, 4 * setup.commit_seconds() + 3 * setup.period)],
        }
    }

    /// Returns the time that polls, commits and bursts of records add to any delay.
    fn slack(&self) -> i64 {
        4 * self.setup.poll + self.setup.limit() / 30
    }

    /// Returns whether an incident that has not ended had to page by now.
    pub(super) fn is_page_due(&self, about: About) -> bool {
        self.incidents.iter().any(|it| it.about == about && it.end.is_none() && it.deadline.is_some())
    }

    /// Looks at the world, once in every second.
    pub(super) fn watch(&mut self, world: &World) {
        let now = world.now;
        let limit = self.setup.limit();
        // Only a service has to run. A job is late from its own start on.
        let duty_from = match world.process {
            _ if self.setup.is_service() => self.setup.schedule().unwrap_or(0),
            Process::Down if !world.has_failed => now,
            _ => world.started,
        };
        let wait =
            |p: &Partition, offset: i64| p.batch_of(offset).map_or(0, |batch| now - batch.arrival.max(duty_from));
        let needed = || world.partitions.iter().filter(|p| p.is_needed);
        let unprocessed_wait = needed().map(|p| wait(p, p.position)).max().unwrap_or(0);
        let uncommitted_wait = needed().map(|p| wait(p, p.committed.unwrap_or(0))).max().unwrap_or(0);

        self.progress.resize(world.partitions.len(), (0, now));
        let mut standstill = 0;
        for (p, (position, since)) in world.partitions.iter().zip(&mut self.progress).filter(|(p, _)| p.is_needed) {
            let reached = p.position.max(p.committed.unwrap_or(0));
            if reached != *position {
                (*position, *since) = (reached, now);
            }
            // Without the Read ACL, a single record cannot be distinguished from a transaction marker.
            let first_certain = p.position + i64::from(!self.setup.may_read_records);
            standstill = standstill.max(wait(p, first_certain).min(now - *since));
        }
        self.backlogs.push_front(needed().map(|p| p.end - p.position).sum());
        self.backlogs.truncate(limit as usize);
        let growth = |seconds: i64| self.backlogs[0] - self.backlogs.get(seconds as usize).copied().unwrap_or(0);

        let one_burst = self.setup.batch * needed().count() as i64;
        let drains_within = |limits: f64, seconds: i64, margin: i64| {
            let gain_per_limit = (margin - growth(seconds)) as f64 * limit as f64 / seconds as f64;
            let is_in_time = self.setup.style == Style::LongJob || gain_per_limit * limits > self.backlogs[0] as f64;
            self.setup.own_limit.is_none() && gain_per_limit > 0.0 && is_in_time
        };
        let drains_quickly =
            [limit / 3, limit / 3 * 2].iter().all(|span| drains_within(QUICK_DRAIN, *span, -one_burst));
        let is_late = unprocessed_wait > limit + self.slack() && !drains_quickly;
        let late_since = is_late.then(|| self.late_since.unwrap_or(now));
        // A daemon that did not see a record arrive has only its timestamp. So has one whose group went back to it.
        let has_no_arrival = uncommitted_wait > now - self.daemon_started || needed().any(|p| p.replays.is_some());
        // Without subscriptions, as with a regular expression, nothing shows which topics an empty group had left.
        let hides_left_topic = world.members == 0 && world.partitions.iter().any(|p| !p.is_subscribed && !p.is_needed);
        let is_misled = (self.setup.skew < 0 || !self.setup.is_service() || hides_left_topic) && has_no_arrival;
        let may_page = (uncommitted_wait > limit || is_misled) && !drains_quickly;
        let is_dead = standstill > limit + DELAY + self.setup.commit_seconds() + self.slack();
        let is_slow =
            late_since.is_some_and(|since| now - since > limit) && !drains_within(SLOW_DRAIN, limit / 3, one_burst);
        self.late_since = late_since;
        // A daemon that has just started needs the whole limit, unless it can rely on the records' timestamps.
        let has_timestamps =
            self.setup.may_read_records && self.setup.skew <= 0 && needed().all(|p| p.committed.is_some());
        let blind = if has_timestamps && is_dead { limit / 3 } else { 2 * limit };
        // The page about a broker also covers the groups that wait for its partitions.
        let is_offline = world.partitions.iter().any(|p| p.is_offline);
        if is_offline {
            self.last_outage = now;
        }
        let watched = now - self.daemon_started.max(self.last_outage);
        let must_page = (is_dead || is_slow) && watched > blind + DELAY + self.slack();
        let is_well = world.has_read_everything()
            || world.process == Process::Down && !world.has_failed && !self.setup.is_service();
        self.follow(About::Waiting, now, may_page, must_page, is_well && uncommitted_wait <= limit);

        let is_losing = needed().any(|p| p.position < p.start);
        let lost_since = self.open(About::Loss).map(|incident| incident.start);
        let must_page = lost_since.is_some_and(|since| now - since > DELAY + self.slack()) && watched > limit;
        let is_past = needed().all(|p| p.committed >= Some(p.start));
        let is_due = must_page || self.is_page_due(About::Loss);
        self.follow(About::Loss, now, is_losing, must_page, is_due && is_past && is_well);

        let offline_since = self.open(About::Broker).map(|incident| incident.start);
        let must_page = offline_since.is_some_and(|since| now - since > DELAY + self.slack());
        self.follow(About::Broker, now, is_offline, must_page, !is_offline);
    }

    fn open(&mut self, about: About) -> Option<&mut Incident> {
        self.incidents.iter_mut().rev().find(|incident| incident.about == about && incident.end.is_none())
    }

    fn follow(&mut self, about: About, now: i64, may_page: bool, must_page: bool, is_over: bool) {
        match self.open(about) {
            Some(incident) => {
                if must_page {
                    incident.deadline.get_or_insert(now);
                }
                if is_over {
                    incident.end = Some(now);
                }
            }
            None if may_page => self.incidents.push(Incident { about, start: now, deadline: None, end: None }),
            None => {}
        }
    }

    /// Returns the first mismatch, with its time.
    pub(super) fn verify(&self, messages: &[Sent]) -> Result<(), (i64, String)> {
        let (failures, warnings): (Vec<&Sent>, Vec<&Sent>) = messages.iter().partition(|sent| sent.is_failure);
        let mut unmatched = failures;
        let mut mismatches = Vec::new();
        let runs = 2 * self.setup.schedule().filter(|_| self.setup.is_service()).unwrap_or(0);
        let settle = 3 * self.setup.commit_seconds().max(30) + self.setup.period + runs + RESOLVE + self.slack();
        for incident @ &Incident { about, start, deadline, end } in &self.incidents {
            let Some(end) = end else { return Err((start, format!("no step has repaired {incident:?}"))) };
            let mut take = |is_end: bool, times: RangeInclusive<i64>| {
                let fits = |sent: &&Sent| sent.about == about && sent.is_end == is_end && times.contains(&sent.at);
                unmatched.iter().position(fits).map(|index| unmatched.remove(index))
            };
            // The marker before a record counts as unread with it.
            let earliest = if self.setup.is_transactional { start - self.setup.commit_seconds() } else { start };
            let Some(page) = take(false, earliest..=end + self.setup.commit_seconds() + self.slack()) else {
                mismatches.extend(deadline.map(|at| (at, format!("no page for {incident:?}"))));
                continue;
            };
            if let Some(at) = deadline.filter(|at| page.at > *at) {
                mismatches.push((at, format!("the page for {incident:?} came only at {}", page.at)));
            }
            if about == About::Waiting && !page.text.contains("record") {
                mismatches.push((page.at, format!("the page does not say what waits: {}", page.text)));
            }
            let shown = if about == About::Loss { LOSS_SHOWN } else { 0 };
            if take(true, page.at..=end + shown + settle).is_none() {
                mismatches.push((end + shown + settle, format!("no end of the page for {incident:?}")));
            }
        }
        let is_expected = |sent: &&Sent| {
            sent.is_end
                || self.disturbances.iter().any(|times| (*times.start()..=times.end() + settle).contains(&sent.at))
        };
        let ends = warnings.iter().filter(|sent| sent.is_end).count();
        if 2 * ends != warnings.len() {
            mismatches.extend(warnings.last().map(|sent| (sent.at, format!("a warning never ended, near {sent:?}"))));
        }
        let unexpected = unmatched.into_iter().chain(warnings.into_iter().filter(|sent| !is_expected(sent)));
        mismatches.extend(unexpected.map(|sent| (sent.at, format!("unexpected {sent:?}"))));
        mismatches.into_iter().min_by_key(|(at, _)| *at).map_or(Ok(()), Err)
    }
}
