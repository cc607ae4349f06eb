//! Turns the state of a partition into the few measurements that the rules need.

use std::cmp::Ordering;

use crate::history::RATE_WINDOW_MS;
use crate::loss::Loss;
use crate::partition::{PartitionState, Work};
use crate::rhythm::{self, PROMPT_MS};
use crate::topic::TopicState;
use crate::trend::{MIN_WINDOW_MS, Rates};
use crate::{
    ASSUMED_INTERVAL_MS, Age, AgeSource, Commits, GroupPoll, HISTORY_MS, Logged, NextRecord, Offsets, Outage,
    PartitionPoll, Role,
};

/// A group that has had no consumer for this time is abandoned, unless it is known to be a service.
pub const ABANDONED_MS: i64 = 24 * HISTORY_MS;
/// A frequent job is overdue after this many of its pauses.
const MISSED_RUNS: i64 = 2;
/// A timestamp that is this many times as old as the backlog can be is an event time.
const IMPLAUSIBLE_AGE: i64 = 10;
/// The shortest sample that shows how many records arrive.
const MIN_ARRIVAL_SAMPLE_MS: i64 = 1_000;

/// What the group's members show of a topic's consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// A member reads the topic, or may get it.
    Member,
    /// Its members have left.
    Left,
    /// The group has no members. With `assign()`, only its commits show a consumer.
    OnlyCommits,
    /// The group runs without the topic.
    Unsubscribed,
}

/// Whether a group should be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    /// It should, and has had to for this time. No wait counts for longer.
    Run { for_ms: i64 },
    /// It need not.
    Rest,
    /// It has had no consumer for so long that it is no longer in use.
    Abandoned,
    /// It has no consumer, and nothing shows whether it had one.
    Unknown,
}

/// The rates of a backlog.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Trends {
    /// Over the last seconds.
    pub(crate) recent: Rates,
    /// Over a third to two thirds of the limit, as far as polls have seen the backlog.
    pub(crate) lasting: Rates,
}

/// The measurements of a group in one partition.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Evidence {
    pub(crate) work: Work,
    pub(crate) duty: Duty,
    /// Whether the group's runs have shown that it is a service.
    pub(crate) is_service: bool,
    /// Whether it has a committed offset, or had one before its offsets became unavailable. `None` if no poll shows that.
    pub(crate) has_commit: Option<bool>,
    pub(crate) lag: i64,
    pub(crate) presence: Presence,
    /// Whether a member or a recent commit shows a consumer.
    pub(crate) has_consumer: bool,
    /// Whether records are arriving.
    pub(crate) has_traffic: bool,
    /// Whether its members come and go, as those of a frequent job do, and are not overdue.
    pub(crate) is_pausing: bool,
    /// The age of the oldest unread record, to show.
    pub(crate) age: Option<Age>,
    /// How long the oldest record that the group must read has waited, at least.
    pub(crate) wait_ms: i64,
    /// The part of that wait in which the group had to read it: since its run began, and since a rewind.
    pub(crate) late_ms: i64,
    /// Whether it is known not to have waited much longer.
    pub(crate) is_wait_known: bool,
    /// How long records have waited without progress, at least.
    pub(crate) idle_ms: i64,
    /// The time since the last progress, if that is known.
    pub(crate) since_progress_ms: Option<i64>,
    /// Whether the group has advanced since its offset was last reset.
    pub(crate) has_advanced: bool,
    /// The time between its commits, if it has shown that.
    pub(crate) interval_ms: Option<i64>,
    /// Whether consumers have tried the next record and failed: again after a restart, or for the whole limit.
    pub(crate) is_blocked: bool,
    /// The time without progress after which a commit is overdue.
    pub(crate) overdue_ms: i64,
    pub(crate) trends: Option<Trends>,
    /// The records produced and consumed per second, from the best source. They explain a verdict, and never decide it.
    pub(crate) in_rate: Option<f64>,
    pub(crate) out_rate: Option<f64>,
    /// The time for which the members have had the partition, at least.
    pub(crate) assigned_ms: i64,
    /// The time since the empty group first got a member after its last commit.
    pub(crate) resumed_ms: Option<i64>,
    /// Whether the history or the polls reach back to the arrival of the members, or at least by the limit.
    pub(crate) has_enough_history: bool,
    /// The time since the first poll.
    pub(crate) watched_ms: i64,
    /// Whether polls have yet to confirm that a consumer which commits rarely is not simply between its commits.
    pub(crate) is_presumed: bool,
    /// The records that are gone, and that the group has not committed.
    pub(crate) deleted: i64,
    pub(crate) recent_loss: Loss,
    pub(crate) rewound: Option<i64>,
}

/// One partition, with everything that is known about it.
pub(crate) struct Case<'a> {
    pub(crate) poll: &'a GroupPoll<'a>,
    pub(crate) seen: &'a PartitionPoll<'a>,
    pub(crate) topic: &'a TopicState,
    pub(crate) state: &'a PartitionState,
    pub(crate) presence: Presence,
    /// The pause before the members' last stay, if polls saw that they stay only briefly.
    pub(crate) job_pause_ms: Option<i64>,
    /// The time since polls first saw the empty group get a member after its last commit.
    pub(crate) resumed_ms: Option<i64>,
    /// The commit interval that polls have seen.
    pub(crate) interval_ms: Option<i64>,
    /// Whether the group has a committed offset in some partition.
    pub(crate) has_commits: bool,
}

impl Evidence {
    pub(crate) fn of(case: &Case<'_>) -> Evidence {
        let Case { poll, seen, state, presence, .. } = *case;
        let at = poll.at;
        let offsets = case.offsets();
        let commits = seen.logged.commits;
        let work = state.work(seen, offsets);
        let since_progress_ms = case.since_progress_ms();
        let idle_ms = match work {
            Work::Records => {
                let if_gone_ms = commits.filter(|_| case.was_gone_at_first()).map_or(0, |commits| commits.unchanged_ms);
                case.wait_ms(case.arrival_age().or_else(|| case.timestamp_age())).max(if_gone_ms)
            }
            _ => 0,
        };
        let idle_ms = idle_ms.min(since_progress_ms.unwrap_or(at - state.first_at));
        let duty = case.duty();
        let idle_ms = if let Duty::Run { for_ms } = duty { idle_ms.min(for_ms) } else { idle_ms };
        let trends = case.trends(idle_ms >= case.overdue_ms());
        let age = case.arrival_age().or_else(|| case.estimated_age(trends, idle_ms));
        let wait_ms = if work == Work::Records { case.wait_ms(age) } else { 0 };
        let paused_ms = case.topic.runs.last(at).map_or(0, |run| run.paused_ms + run.seen_ms);
        let running_ms = match (duty, case.topic.runs.last(at)) {
            // A job's records are old by design, so only the known part of its run counts.
            (Duty::Run { .. }, Some(run))
                if poll.expectation.role == Some(Role::Job) && !poll.expectation.has_deadline =>
            {
                run.started_ms - paused_ms
            }
            (Duty::Run { for_ms }, _) => for_ms - paused_ms,
            _ => 0,
        };

        Evidence {
            work,
            duty,
            is_service: case.is_learned_service(),
            has_commit: match seen.offsets {
                Ok(_) | Err(Outage::Deleted) => Some(seen.has_commit()),
                Err(_) => state.last.map(|_| state.has_commit()),
            },
            lag: offsets.lag,
            presence,
            has_consumer: case.has_consumer(),
            has_traffic: state.trend.first.end < offsets.end || seen.estimated_in_rate > Some(0.0),
            is_pausing: case.job_pause_ms.or(seen.logged.job_period_ms).is_some_and(|ms| idle_ms < MISSED_RUNS * ms),
            age: match work {
                Work::None => seen.offsets.is_ok().then_some(Age::NONE),
                Work::MaybeMarker => None,
                Work::MaybeSkipped | Work::Records => age,
            },
            wait_ms,
            late_ms: wait_ms.min(running_ms).min(state.replay_ms(at).unwrap_or(i64::MAX)),
            is_wait_known: match offsets.committed {
                Some(_) => age.is_some(),
                None => state.arrivals.max_age_ms(at).or(seen.logged.new_record_ms).is_some(),
            },
            idle_ms,
            since_progress_ms,
            has_advanced: match state.moved_at {
                Some(_) => state.trend.last_commit.is_some(),
                None => commits.is_some_and(|commits| commits.has_advanced),
            },
            interval_ms: case.interval_ms(),
            is_blocked: work == Work::Records && case.is_blocked(idle_ms),
            overdue_ms: case.overdue_ms(),
            trends,
            in_rate: case.in_rate(trends),
            out_rate: trends.map(|trends| trends.recent.consumed).or_else(|| case.logged_rate()),
            assigned_ms: seen.logged.resumed_ms.unwrap_or_else(|| case.watched_members_ms()),
            resumed_ms: case.resumed_ms.or(seen.logged.resumed_ms),
            has_enough_history: case.has_enough_history(),
            watched_ms: at - state.first_at,
            is_presumed: case.is_presumed(),
            deleted: state.deleted(offsets),
            recent_loss: state.recent_loss(at),
            rewound: state.recent_rewind(at),
        }
    }

    pub(crate) const fn is_overdue(&self) -> bool {
        self.idle_ms >= self.overdue_ms
    }

    /// Returns how long the oldest unread record had waited at the last progress.
    pub(crate) const fn behind_ms(&self) -> i64 {
        self.wait_ms.saturating_sub(self.idle_ms)
    }

    /// Returns whether the group has no more unread records than its commit interval explains.
    pub(crate) fn keeps_up(&self) -> bool {
        let interval_ms = self.interval_ms.unwrap_or(ASSUMED_INTERVAL_MS).max(PROMPT_MS);
        self.work != Work::Records || self.is_wait_known && !self.is_overdue() && self.behind_ms() <= interval_ms
    }
}

impl Case<'_> {
    /// Returns the offsets, which are zero while they are unavailable.
    fn offsets(&self) -> Offsets {
        self.seen.offsets.unwrap_or_default()
    }

    fn interval_ms(&self) -> Option<i64> {
        // A consumer finds a new partition only at its next metadata refresh.
        self.offsets().committed?;
        self.interval_ms.or(self.seen.logged.commits.and_then(|commits| commits.longest_interval_ms))
    }

    fn overdue_ms(&self) -> i64 {
        // The commits of a crash loop show no schedule, and its members do not live until a late one.
        rhythm::overdue_ms(self.interval_ms().or(self.keeps_crashing().then_some(0)))
            .min(self.poll.expectation.limit_ms)
    }

    fn keeps_crashing(&self) -> bool {
        let Logged { rebalance_loop, commits, .. } = self.seen.logged;
        rebalance_loop.is_some() && commits.is_some_and(|known| known.failing_after_ms.is_some())
    }

    fn has_consumer(&self) -> bool {
        // A single commit may be an offset reset.
        let commits = || self.topic.runs.last(self.poll.at).filter(|run| run.started_ms > run.seen_ms);
        match self.presence {
            Presence::Member => true,
            Presence::OnlyCommits => commits().is_some_and(|run| run.seen_ms < self.overdue_ms()),
            Presence::Left | Presence::Unsubscribed => false,
        }
    }

    fn is_blocked(&self, idle_ms: i64) -> bool {
        let Logged { commits, resumed_ms, .. } = self.seen.logged;
        let limit_ms = self.poll.expectation.limit_ms;
        if self.offsets().committed.is_none() || self.seen.is_held || idle_ms < self.overdue_ms() {
            return false;
        }

        let failing_ms = commits.and_then(|commits| Some(commits.unchanged_ms - commits.failing_after_ms?));
        if failing_ms.is_some_and(|ms| (0..=idle_ms).contains(&ms)) {
            return true;
        }

        // The history has no record of members that are older than it, or of consumers that use `assign()`.
        let starts_ms = [Some(idle_ms), self.resumed_ms.or(resumed_ms), self.run_start_ms()];
        let is_measured = commits.is_some() || !self.is_presumed();
        self.has_consumer() && is_measured && starts_ms.into_iter().flatten().all(|ms| ms > limit_ms)
    }

    /// Returns whether the group would be missed. A script that reads without commits and does not come back is not.
    fn is_expected(&self) -> bool {
        let has_restarted = self.topic.runs.last(self.poll.at).is_some_and(|run| run.paused_ms > 0);
        self.has_commits || self.poll.expectation.role.is_some() || has_restarted
    }

    fn is_learned_service(&self) -> bool {
        self.topic.runs.is_service && self.is_expected()
    }

    /// Decides whether the group should be running.
    fn duty(&self) -> Duty {
        let expectation = self.poll.expectation;
        let watched_ms = self.poll.at - self.state.first_at;
        let is_past_known = self.seen.logged.covered_ms >= Some(HISTORY_MS) || watched_ms >= expectation.window_ms();

        match expectation.role {
            _ if expectation.is_paused || self.presence == Presence::Unsubscribed => Duty::Rest,
            Some(Role::Service) => Duty::Run { for_ms: i64::MAX },
            Some(Role::Job) if expectation.has_deadline => Duty::Run { for_ms: i64::MAX },
            None if self.is_learned_service() => Duty::Run { for_ms: i64::MAX },
            // Its level must not depend on whether a poll falls between two crashes.
            None if self.keeps_crashing() => Duty::Run { for_ms: i64::MAX },
            _ if self.has_consumer() => Duty::Run { for_ms: self.run_start_ms().unwrap_or(i64::MAX) },
            Some(Role::Job) => Duty::Rest,
            None if self.unused_ms() >= ABANDONED_MS => Duty::Abandoned,
            None if is_past_known => Duty::Rest,
            None => Duty::Unknown,
        }
    }

    /// Returns how long the partition has had no consumer, by its commits or by the age of its unread records.
    fn unused_ms(&self) -> i64 {
        let at = self.poll.at;
        // A single commit may be an offset reset, which polls and the offsets topic show at slightly different times.
        if let Some(run) = self.topic.runs.last(at).filter(|run| run.started_ms - run.seen_ms >= PROMPT_MS) {
            return run.seen_ms;
        }

        let watched_ms = at - self.state.first_at;
        let logged_ms = self.state.unchanged_since.map_or(0, |then| at - then);

        // Retention may be shorter than a day. The deleted records are taken to have arrived at the rate of the others.
        let offsets = self.offsets();
        let deleted_share = self.state.deleted(offsets) as f64 / offsets.lag.max(1) as f64;
        let age_ms = self.timestamp_age().map_or(0.0, |age| age.ms as f64 * (1.0 + deleted_share));

        watched_ms.max(logged_ms).max(age_ms as i64)
    }

    /// Returns the time since the latest run started, unless it may be older than the polls and the history.
    fn run_start_ms(&self) -> Option<i64> {
        let at = self.poll.at;
        let started_ms = self.topic.runs.last(self.poll.at)?.started_ms;
        let is_known = match started_ms.cmp(&(at - self.topic.first_at?)) {
            Ordering::Less => true,
            Ordering::Equal => false,
            Ordering::Greater => self.seen.logged.covered_ms > Some(started_ms + self.overdue_ms()),
        };
        is_known.then_some(started_ms)
    }

    fn has_enough_history(&self) -> bool {
        let Logged { resumed_ms, covered_ms, .. } = self.seen.logged;
        let known_ms = resumed_ms.unwrap_or(0).max(self.watched_members_ms());

        // A history that begins after the members' arrival gives its own start for that.
        let shows_arrival = resumed_ms.is_some() && resumed_ms < covered_ms || self.run_start_ms().is_some();
        shows_arrival || known_ms > self.poll.expectation.limit_ms
    }

    fn timestamp_age(&self) -> Option<Age> {
        let NextRecord::Age(ms) = self.seen.next else { return None };
        Some(Age { ms: ms.max(self.state.arrivals.min_age_ms(self.poll.at)), source: AgeSource::Timestamp })
    }

    /// Returns the age of a record that polls saw arrive. A timestamp that agrees with them is more exact.
    fn arrival_age(&self) -> Option<Age> {
        let at = self.poll.at;
        let arrivals = &self.state.arrivals;
        let max_ms = arrivals.max_age_ms(at).filter(|_| self.offsets().committed.is_some())?;
        let exact = self.timestamp_age().filter(|age| age.ms <= max_ms);
        Some(Age { ms: exact.map_or(arrivals.min_age_ms(at), |age| age.ms), source: AgeSource::Arrival })
    }

    /// Returns the age of a record from before the first poll: that of its timestamp, unless the rates contradict it.
    fn estimated_age(&self, trends: Option<Trends>, idle_ms: i64) -> Option<Age> {
        let lag = self.offsets().lag as f64;
        let time_at = |rate: f64| (rate > 0.0).then(|| (lag * 1000.0 / rate) as i64);
        let consumed = trends.map(|trends| trends.recent.consumed).or_else(|| self.logged_rate());
        let if_keeping_up = consumed.and_then(time_at).filter(|ms| *ms <= self.overdue_ms());
        let by_traffic = trends.and_then(|trends| time_at(trends.lasting.consumed.min(trends.lasting.produced)));
        let estimate = |ms: i64| Age { ms: ms.max(idle_ms), source: AgeSource::Rate };
        let Some(age) = self.timestamp_age() else { return if_keeping_up.map(estimate) };
        let is_implausible = |ms: &i64| age.ms > ms.saturating_mul(IMPLAUSIBLE_AGE).max(self.overdue_ms());
        Some(if_keeping_up.or(by_traffic).filter(is_implausible).map_or(age, estimate))
    }

    /// Returns how long a record that the group must read has waited, if the oldest unread one has this age.
    fn wait_ms(&self, age: Option<Age>) -> i64 {
        let known_ms = match self.offsets().committed {
            Some(_) => age.map(|age| age.ms),
            None => self.seen.logged.new_record_ms,
        };
        known_ms.unwrap_or(0).max(self.state.arrivals.min_age_ms(self.poll.at))
    }

    /// Returns whether the committed offset has no record whose timestamp or arrival could be known.
    fn was_gone_at_first(&self) -> bool {
        let offsets = self.offsets();
        let is_gone = self.state.deleted(offsets) > 0 || offsets.is_past_end();
        is_gone && self.state.arrivals.max_age_ms(self.poll.at).is_none()
    }

    /// Returns the time since the committed offset changed. If that was before all that is known, it is unlimited.
    fn since_progress_ms(&self) -> Option<i64> {
        let at = self.poll.at;
        let watched_ms = self.poll.at - self.state.first_at;
        match (self.state.moved_at, self.seen.logged.commits) {
            (Some(then), _) => Some(at - then),
            _ if self.offsets().committed.is_none() => Some(i64::MAX),
            (None, Some(commits)) if self.spans_history(commits.unchanged_ms) => Some(i64::MAX),
            (None, Some(commits)) => Some(commits.unchanged_ms.max(watched_ms)),
            (None, None) => (watched_ms >= self.interval_ms.unwrap_or(0).max(MIN_WINDOW_MS)).then_some(i64::MAX),
        }
    }

    /// Returns whether the history shows nothing but this time without progress, in which a commit was overdue.
    fn spans_history(&self, unchanged_ms: i64) -> bool {
        let overdue_ms = self.overdue_ms();
        unchanged_ms >= overdue_ms && self.seen.logged.covered_ms.is_some_and(|ms| ms <= unchanged_ms + overdue_ms)
    }

    fn watched_members_ms(&self) -> i64 {
        let started_ms = self.topic.runs.last(self.poll.at).map_or(0, |run| run.started_ms);
        started_ms.min(self.poll.at - self.state.first_at)
    }

    fn logged_rate(&self) -> Option<f64> {
        self.seen.logged.commits?.rate()
    }

    /// Timestamps cover a longer time than a short sample does, but they miss a backfill.
    fn in_rate(&self, trends: Option<Trends>) -> Option<f64> {
        let estimated = self.seen.estimated_in_rate;
        let sampled = trends.map(|trends| trends.lasting.produced);
        estimated.filter(|rate| *rate > 0.0).or(sampled).or(estimated)
    }

    fn trends(&self, is_overdue: bool) -> Option<Trends> {
        let ((now, _), trend) = (self.state.last?, &self.state.trend);
        let to = trend.last_commit.filter(|_| !is_overdue).unwrap_or(now);
        // The rates of an earlier run say nothing about this one.
        if now.at - to.at >= self.overdue_ms().max(MIN_WINDOW_MS) {
            return None;
        }
        let recent = trend.recent(to).or_else(|| trend.lasting(to)).or_else(|| {
            let sampled = Rates::between(trend.first, to, MIN_WINDOW_MS);
            let sampled = sampled.or_else(|| Rates::between(trend.first, now, MIN_WINDOW_MS));
            let consumed = self.logged_rate().or(sampled.map(|rates| rates.consumed).filter(|rate| *rate > 0.0));
            // Timestamps miss a backfill, so only a sample shows that nothing arrives.
            let produced =
                sampled.map(|rates| rates.produced).or(self.seen.estimated_in_rate.filter(|rate| *rate > 0.0));
            let produced = produced.or_else(|| Some(Rates::between(trend.first, now, MIN_ARRIVAL_SAMPLE_MS)?.produced));
            let consumed = if is_overdue { 0.0 } else { consumed? };
            let unsampled_ms =
                if self.seen.estimated_in_rate > Some(0.0) { RATE_WINDOW_MS } else { now.at - trend.first.at };
            let window_ms = sampled.map_or(unsampled_ms, |rates| rates.window_ms);
            Some(Rates { produced: produced?, consumed, window_ms })
        })?;
        let window_ms = self.poll.expectation.window_ms();
        let standstill = trend.last_commit.and_then(|commit| Rates::between(commit, to, window_ms.max(MIN_WINDOW_MS)));
        Some(Trends { recent, lasting: standstill.or_else(|| trend.lasting(to)).unwrap_or(recent) })
    }

    /// Returns whether the verdict rests on timestamps or on the time of an outage, and polls have yet to confirm it.
    fn is_presumed(&self) -> bool {
        let at = self.poll.at;
        let state = self.state;
        let logged = &self.seen.logged;
        let window_ms = self.poll.expectation.window_ms();
        // A record that is older than the last commit may be a backfill that has only just arrived.
        let agrees =
            |commits: Commits| self.timestamp_age().is_none_or(|age| age.ms - commits.unchanged_ms <= window_ms);
        let is_logged = logged.commits.is_some_and(agrees) || logged.new_record_ms.is_some();
        match state.resumed_at {
            Some(then) => at - then < window_ms,
            None => !is_logged && at - state.first_at < window_ms,
        }
    }
}
