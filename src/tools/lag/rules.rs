//! The verdict on a partition. It is ok only if the evidence proves it, and a problem only once a commit is overdue.
//!
//! docs/tools/lag.md has these rules as a table.

use std::borrow::Cow;

use crate::logged::schedule_ms;
use crate::partition::{PartitionState, Start, Wait};
use crate::readers::Readers;
use crate::rhythm::{RARE_INTERVAL_MS, Rhythm};
use crate::trend::{MIN_WINDOW_MS, Rates};
use crate::{Assessment, Condition, Loss, NextRecord, Offsets, Outage, PartitionPoll, Subscription};

/// Time that a record may always stay uncommitted: twice the default `auto.commit.interval.ms`.
const TWO_COMMITS_MS: i64 = 10_000;
/// A commit is overdue after this many commit intervals.
const MISSED_COMMITS: i64 = 3;
/// The lower limit for that without members, where nothing but commits shows that a consumer is running.
const MIN_STOPPED_MS: i64 = 45_000;
/// When a member's commit is overdue if its interval is unknown.
const MEMBER_TIMEOUT_MS: i64 = 60_000;
/// The time within which a member that gets records is expected to commit for the first time.
pub const FIRST_COMMIT_MS: i64 = MEMBER_TIMEOUT_MS;
/// A wait that outlasts a rare commit, and the default `metadata.max.age.ms`.
const CERTAIN_MS: i64 = RARE_INTERVAL_MS + MEMBER_TIMEOUT_MS;
/// A job is overdue after this many of its periods.
const MISSED_RUNS: i64 = 2;
/// The sample that can confirm a rate from timestamps, and the one that can confirm that nothing arrives.
const SHORT_SAMPLE_MS: i64 = 200;
const QUIET_SAMPLE_MS: i64 = 1_000;

/// What all partitions of a group have in common.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Context<'a> {
    pub(crate) at: i64,
    pub(crate) members: usize,
    pub(crate) is_share: bool,
    pub(crate) is_rebalancing: bool,
    pub(crate) is_assignment_final: bool,
    pub(crate) has_commits: bool,
    pub(crate) had_members: bool,
    /// Whether polls have seen a consumer that uses `assign()`.
    pub(crate) commits_without_members: bool,
    pub(crate) rhythm: &'a Rhythm,
}

/// The totals of one consumer over its partitions.
#[derive(Default)]
pub(crate) struct Consumer {
    rates: Rates,
    /// Whether it is working through a backlog, so that some partitions may have to wait.
    has_backlog: bool,
    /// The time since its last commit that advanced.
    idle_ms: Option<i64>,
}

impl Consumer {
    pub(crate) fn add(&mut self, case: &Case<'_>) {
        self.idle_ms = self.idle_ms.into_iter().chain(case.since_commit_ms()).min();
        if let Some((rates, _)) = case.rates().filter(|_| case.has_unread) {
            let consumed = if case.is_on_schedule() { rates.consumed } else { 0.0 };
            self.rates =
                Rates { produced: self.rates.produced + rates.produced, consumed: self.rates.consumed + consumed };
        }
        self.has_backlog |= case.has_unread && case.is_on_schedule() && !case.keeps_up();
    }
}

/// One partition, with everything that is known about it.
pub(crate) struct Case<'a> {
    state: Cow<'a, PartitionState>,
    seen: &'a PartitionPoll<'a>,
    group: &'a Context<'a>,
    /// Zero while they are unavailable.
    offsets: Offsets,
    has_unread: bool,
    wait: Wait,
    interval_ms: Option<i64>,
    /// Whether the group has members, and none of them reads the topic.
    is_dropped: bool,
}

impl<'a> Case<'a> {
    pub(crate) fn new(
        state: Cow<'a, PartitionState>,
        seen: &'a PartitionPoll<'a>,
        reads_topic: Option<bool>,
        group: &'a Context<'a>,
    ) -> Case<'a> {
        let offsets = seen.offsets.unwrap_or_default();
        let start = if offsets.committed.is_some() { Start::Seen } else { Start::Unseen };
        Case {
            has_unread: state.has_unread(seen, offsets),
            wait: state.wait.unwrap_or(Wait::new(start)),
            interval_ms: group.rhythm.interval_ms(seen.logged.commits.and_then(|commits| commits.longest_interval_ms)),
            is_dropped: reads_topic == Some(false),
            state,
            seen,
            group,
            offsets,
        }
    }

    pub(crate) const fn owner(&self) -> Option<usize> {
        self.seen.owner
    }

    pub(crate) fn assess(&self, consumer: &Consumer) -> Assessment {
        let verdict = self.blame_rebalances(self.classify(consumer));
        let is_recovered = match verdict.condition {
            Condition::Deleted | Condition::Unsubscribed | Condition::Ok => true,
            Condition::CatchingUp => !self.state.was_falling_behind() && !self.state.trend.may_grow_in_bursts(),
            Condition::BetweenRuns => self.state.trend.committed_at().is_some(),
            _ => false,
        };
        Assessment {
            is_recovered,
            has_members: self.group.members > 0,
            is_uncommitted: self.seen.offsets.is_ok() && self.offsets.committed.is_none(),
            observed_ms: Some(self.waited_ms()).filter(|ms| *ms >= 1_000).unwrap_or(self.wait.observed_ms),
            age_ms: self.age_ms().max(self.state.wait.map(|wait| wait.observed_ms)).filter(|_| self.has_unread),
            rewound: self.state.recent_rewind(self.group.at),
            loss: self.loss(verdict.condition),
            ..verdict
        }
    }

    fn classify(&self, consumer: &Consumer) -> Assessment {
        let subscription = self.seen.logged.subscription;
        let is_unsubscribed = match self.state.readers {
            Readers::Unsubscribed { was_seen } => {
                subscription == Subscription::None || was_seen && !subscription.is_current()
            }
            _ => false,
        };
        match self.seen.offsets {
            Err(Outage::Deleted) => of(Condition::Deleted),
            _ if is_unsubscribed => of(Condition::Unsubscribed),
            Err(Outage::NoLeader) => of(Condition::Offline),
            Err(Outage::LeaderUnreachable) => of(Condition::LeaderUnreachable),
            Err(Outage::Other) => of(Condition::Unknown),
            Ok(offsets) if offsets.is_past_end() => of(Condition::PastEnd),
            Ok(_) if !self.has_unread => of(Condition::Ok),
            Ok(offsets) if offsets.committed.is_none() && !self.has_new_records() => self.without_commit(),
            Ok(_) if self.has_lost_its_members() => self.stopped(false),
            Ok(_) => self.overdue(consumer).unwrap_or_else(|| self.not_overdue(consumer)),
        }
    }

    fn is_standalone(&self) -> bool {
        let group = self.group;
        group.members == 0 && !group.is_share && (self.seen.logged.is_standalone || group.commits_without_members)
    }

    /// Returns whether a member has the partition, or may get it.
    const fn is_read(&self) -> bool {
        self.group.members > 0 && !self.is_dropped
    }

    fn has_lost_its_members(&self) -> bool {
        let has_left = self.group.is_share || self.group.had_members || self.seen.logged.members_left;
        self.is_dropped || self.group.members == 0 && has_left && !self.is_standalone()
    }

    /// Returns whether a partition without a commit has records that even `auto.offset.reset=latest` would read.
    fn has_new_records(&self) -> bool {
        // With `assign()`, a consumer may read only some partitions.
        let is_expected = self.state.is_added || self.group.members > 0 || self.has_lost_its_members();
        is_expected
            && (self.state.wait.is_some()
                || self.seen.logged.new_record_ms.is_some()
                || self.state.deleted(self.offsets) > 0)
    }

    fn without_commit(&self) -> Assessment {
        let (sampled_ms, logged_ms) = (self.sampled().map_or(0, |(_, ms)| ms), self.seen.logged.resumed_ms);
        let is_known = |limit_ms: i64| sampled_ms >= limit_ms || logged_ms >= Some(limit_ms);
        match (self.is_read(), self.group.has_commits) {
            // That its consumers have left does not show that they read anything.
            (false, false) if !self.is_dropped && self.has_lost_its_members() => of(Condition::NoCommits),
            (false, _) => of(Condition::Idle),
            (true, true) if is_known(MIN_WINDOW_MS) => of(Condition::Idle),
            (true, false) if is_known(MEMBER_TIMEOUT_MS) => of(Condition::NoCommits),
            (true, _) => Assessment { needs_sample: !is_known(MIN_WINDOW_MS + 1_000), ..of(Condition::Pending) },
        }
    }

    fn stopped(&self, is_presumed: bool) -> Assessment {
        let (waited_ms, logged) = (self.waited_ms(), &self.seen.logged);
        let has_read_all = match self.wait.start {
            Start::Seen => self.state.trend.is_caught_up,
            Start::Unseen => true,
            Start::Restarted => false,
        };
        let is_fresh = |period_ms: &i64| self.age_ms().is_some_and(|age| age < MISSED_RUNS * period_ms);
        let period_ms = self.group.rhythm.job_period_ms().or(logged.job_period_ms.filter(is_fresh));
        match period_ms.filter(|_| has_read_all && !self.is_dropped) {
            Some(period_ms) if waited_ms < MISSED_RUNS * period_ms => of(Condition::BetweenRuns),
            _ => Assessment { is_presumed, ..of(Condition::Stopped) },
        }
    }

    /// Returns the age of the first unread record, but no more than the time since it arrived.
    fn age_ms(&self) -> Option<i64> {
        let NextRecord::Age(age) = self.seen.next else { return None };
        Some(self.state.trend.arrived_after.map_or(age, |then| age.min(self.group.at - then)))
    }

    /// Like [`Case::age_ms`]. A deleted record is older than any other.
    fn unread_age_ms(&self) -> Option<i64> {
        if self.state.deleted(self.offsets) > 0 { Some(i64::MAX) } else { self.age_ms() }
    }

    /// Returns a time for which records have waited without a commit, from polls or from the offsets topic.
    fn waited_ms(&self) -> i64 {
        let logged = &self.seen.logged;
        let inferred = match self.offsets.committed {
            _ if self.wait.start != Start::Unseen => None,
            None => logged.new_record_ms,
            Some(_) => logged.commits.zip(self.unread_age_ms()).map(|(commits, age_ms)| {
                let resumed_ms = logged.resumed_ms.filter(|_| self.group.members > 0);
                commits.unchanged_ms.min(age_ms).min(resumed_ms.unwrap_or(i64::MAX))
            }),
        };
        self.wait.observed_ms.max(inferred.unwrap_or(0))
    }

    fn since_commit_ms(&self) -> Option<i64> {
        let logged = self.seen.logged.commits.filter(|commits| commits.has_advanced);
        self.state.trend.committed_at().map(|then| self.group.at - then).or(logged.map(|commits| commits.unchanged_ms))
    }

    fn schedule_ms(&self) -> i64 {
        self.interval_ms.map_or(0, schedule_ms).max(TWO_COMMITS_MS)
    }

    fn timeout_ms(&self) -> i64 {
        let min_ms = match self.interval_ms {
            Some(_) if self.is_unassigned() => MEMBER_TIMEOUT_MS,
            Some(_) if self.is_read() => TWO_COMMITS_MS,
            Some(_) => MIN_STOPPED_MS,
            None if self.is_standalone() => RARE_INTERVAL_MS,
            None => MEMBER_TIMEOUT_MS,
        };
        MISSED_COMMITS.saturating_mul(self.interval_ms.unwrap_or(self.group.rhythm.longest_wait_ms())).max(min_ms)
    }

    /// Returns whether the consumers have yet to find the partition, as they do at their next metadata refresh.
    fn is_unassigned(&self) -> bool {
        let is_new = self.state.is_added && self.offsets.committed.is_none();
        self.seen.owner.is_none() && (self.group.is_assignment_final || is_new)
    }

    /// Returns the verdict if the next commit is overdue.
    fn overdue(&self, consumer: &Consumer) -> Option<Assessment> {
        let (waited_ms, observed_ms) = (self.waited_ms(), self.wait.observed_ms);
        let commits_others =
            |margin_ms: i64| consumer.idle_ms.is_some_and(|ms| ms.saturating_add(margin_ms) < waited_ms);
        // A consumer with a backlog takes its partitions in turn.
        let awaits_turn = consumer.has_backlog && observed_ms < MEMBER_TIMEOUT_MS && waited_ms < RARE_INTERVAL_MS;
        if awaits_turn || waited_ms < self.timeout_ms() && !self.is_probably_overdue(commits_others(0)) {
            return None;
        }
        let has_no_interval = self.interval_ms.is_none() || self.is_unassigned() || consumer.has_backlog;
        let is_presumed = match self.group.rhythm.shortest_gap_ms() {
            _ if has_no_interval => waited_ms < CERTAIN_MS || observed_ms < MEMBER_TIMEOUT_MS,
            // Records that always arrive just before a commit make its interval look short.
            gap_ms => observed_ms < self.interval_ms.max(gap_ms).unwrap_or(0),
        };
        let is_repeating = self.seen.logged.commits.is_some_and(|commits| {
            commits.silent_ms.saturating_add(self.schedule_ms()) < commits.unchanged_ms
                && commits.silent_ms < self.schedule_ms()
        });
        let verdict = match self.is_read() || is_repeating || commits_others(self.schedule_ms()) {
            // A consumer that uses `assign()` may commit nothing while it waits for a transaction.
            _ if self.seen.is_held => Assessment { is_presumed, ..of(Condition::HeldBack) },
            true => Assessment { is_presumed, ..of(Condition::Stalled) },
            false => self.stopped(is_presumed),
        };
        Some(Assessment { needs_sample: self.may_be_backfill(), ..verdict })
    }

    /// Returns whether a short sample suggests an overdue commit, while nothing is known about the group's commits.
    fn is_probably_overdue(&self, commits_others: bool) -> bool {
        let is_sampled = self.wait.observed_ms >= MIN_WINDOW_MS;
        let is_old = |limit_ms: i64| self.unread_age_ms().is_some_and(|age| age >= limit_ms);
        let has_waited = is_old(TWO_COMMITS_MS) || self.wait.observed_ms >= TWO_COMMITS_MS;
        let is_unknown = self.interval_ms.or(self.group.rhythm.job_period_ms()).is_none()
            && self.wait.start == Start::Unseen
            && self.offsets.committed.is_some();
        // A share group has no history, but acknowledges each record before its lock expires.
        let old_ms = if self.group.is_share { MEMBER_TIMEOUT_MS } else { RARE_INTERVAL_MS };
        // One that uses `assign()` and works off a backlog looks the same between its commits.
        let has_old_records = self.seen.logged.commits.is_none() && !self.is_standalone() && is_old(old_ms);
        is_unknown
            && match self.is_read() {
                true => is_sampled && (has_old_records || commits_others && has_waited),
                false => has_old_records,
            }
    }

    /// Returns whether the records may have only just arrived, because they are much older than the last commit.
    fn may_be_backfill(&self) -> bool {
        let Some((commits, age_ms)) = self.seen.logged.commits.zip(self.age_ms()) else { return false };
        let is_too_short = self.wait.observed_ms <= self.interval_ms.unwrap_or(MIN_WINDOW_MS);
        self.is_read() && is_too_short && age_ms > commits.unchanged_ms.saturating_add(RARE_INTERVAL_MS)
    }

    /// Returns whether the next commit is known not to be late.
    fn is_on_schedule(&self) -> bool {
        let limit_ms = Some(self.schedule_ms());
        let is_within = |ms: Option<i64>| ms.is_some() && ms <= limit_ms;
        is_within(Some(self.wait.observed_ms))
            && match self.wait.start {
                Start::Seen => true,
                Start::Unseen if self.offsets.committed.is_none() => is_within(self.age_ms()),
                Start::Unseen => is_within(self.unread_age_ms()) || is_within(self.since_commit_ms()),
                Start::Restarted => false,
            }
    }

    /// Without a member or a commit, a record that has just arrived does not show that anything reads it.
    fn has_consumer(&self) -> bool {
        let logged = self.seen.logged.commits.filter(|commits| commits.usual_interval_ms.is_some());
        self.is_read()
            || self.group.rhythm.was_active()
            || logged.is_some_and(|commits| commits.silent_ms <= self.schedule_ms())
    }

    /// Returns whether the group had no backlog at its last commit.
    fn keeps_up(&self) -> bool {
        let allowed_ms = self.interval_ms.unwrap_or(0).max(TWO_COMMITS_MS);
        let since_ms = self.since_commit_ms().filter(|ms| *ms <= self.schedule_ms()).unwrap_or(0);
        // Backfilled records are old when they arrive, so the time to consume the lag counts too.
        let consume_ms = self.logged_rate().map(|rate| (self.offsets.lag as f64 * 1000.0 / rate) as i64);
        let behind_ms = self.age_ms().into_iter().chain(consume_ms).min();
        self.state.trend.is_caught_up || behind_ms.is_some_and(|ms| ms <= since_ms.saturating_add(allowed_ms))
    }

    fn not_overdue(&self, consumer: &Consumer) -> Assessment {
        if self.is_on_schedule() && self.has_consumer() {
            return if self.keeps_up() { of(Condition::Ok) } else { self.backlog(consumer) };
        }
        if self.seen.is_held {
            return Assessment { is_presumed: true, ..of(Condition::HeldBack) };
        }
        // If the offsets topic shows a longer silence, a commit in the next few seconds is unlikely.
        let may_commit = self.is_read() || consumer.idle_ms.is_some();
        let needs_sample = may_commit && (self.waited_ms() <= TWO_COMMITS_MS || self.may_be_backfill());
        Assessment { needs_sample, awaits_turn: consumer.has_backlog, ..of(Condition::Pending) }
    }

    fn logged_rate(&self) -> Option<f64> {
        self.seen.logged.commits?.rate()
    }

    fn sampled(&self) -> Option<(Rates, i64)> {
        self.state.trend.sampled(self.state.last?.0)
    }

    /// Returns the rates, and whether they are good enough for a verdict.
    fn rates(&self) -> Option<(Rates, bool)> {
        if let Some(measured) = self.state.trend.measured() {
            return Some((measured, true));
        }
        let (sampled, sampled_ms) = self.sampled()?;
        let Some(consumed) = self.logged_rate() else {
            return Some((sampled, sampled_ms >= MIN_WINDOW_MS && sampled.consumed > 0.0));
        };
        let sampled = Rates { consumed, ..sampled };
        let estimated = self.seen.estimated_in_rate.map(|produced| Rates { produced, consumed });
        // In a short sample a burst looks like a trend, and timestamps miss a backfill. Both have to agree.
        let min_ms = if self.seen.estimated_in_rate > Some(0.0) { SHORT_SAMPLE_MS } else { QUIET_SAMPLE_MS };
        Some(match estimated.filter(|estimated| estimated.is_behind() == sampled.is_behind()) {
            _ if sampled_ms >= MIN_WINDOW_MS => (sampled, true),
            Some(estimated) if sampled_ms >= min_ms => (estimated, true),
            _ => (sampled, false),
        })
    }

    fn backlog(&self, consumer: &Consumer) -> Assessment {
        let Some((rates, true)) = self.rates() else {
            return Assessment { needs_sample: true, ..of(Condition::Pending) };
        };
        let trend = &self.state.trend;
        // A consumer whose total rate exceeds its total arrival rate will get to this partition too.
        let is_losing = rates.is_behind() && consumer.rates.is_behind() && !trend.is_below_peak();
        let (condition, rates) = match is_losing.then_some(rates).or_else(|| trend.losing_ground()) {
            Some(rates) => (Condition::FallingBehind, rates),
            None => (Condition::CatchingUp, rates),
        };
        Assessment { rates: Some((rates.produced, rates.consumed)), ..of(condition) }
    }

    /// Changes the condition to `Rebalancing` if rebalances are its cause.
    fn blame_rebalances(&self, verdict: Assessment) -> Assessment {
        let Some(found) = self.seen.logged.rebalance_loop else {
            let is_blocked = self.group.is_rebalancing && verdict.condition == Condition::Stalled;
            return if is_blocked { Assessment { condition: Condition::Rebalancing, ..verdict } } else { verdict };
        };
        // A job also joins again and again, but it reads all that is waiting each time.
        let outlasted_rejoins = self.age_ms().map(|ms| ms > found.previous_rejoin_ms);
        let is_cause = match verdict.condition {
            Condition::Stalled | Condition::FallingBehind => true,
            Condition::CatchingUp => outlasted_rejoins == Some(true),
            Condition::Idle => !self.group.has_commits && outlasted_rejoins != Some(false),
            Condition::Stopped | Condition::NoCommits | Condition::Pending => outlasted_rejoins != Some(false),
            _ => false,
        };
        let is_presumed = verdict.is_presumed || verdict.condition < Condition::FallingBehind;
        let blamed = Assessment { is_presumed, rebalance_loop: Some(found), ..of(Condition::Rebalancing) };
        if is_cause { blamed } else { verdict }
    }

    /// A consumer that keeps up may have read deleted records without having committed them yet.
    fn loss(&self, condition: Condition) -> Option<Loss> {
        let is_behind =
            condition.is_standstill() || matches!(condition, Condition::FallingBehind | Condition::BetweenRuns);
        let (records, earlier) = (self.state.deleted(self.offsets), self.state.recent_loss(self.group.at));
        let is_in_use = self.group.members > 0 || self.group.rhythm.was_active() || self.seen.logged.was_active;
        let records = records.max(earlier.map_or(0, |loss| loss.records));
        (is_behind && self.state.deleted(self.offsets) > 0).then_some(Loss { records, is_in_use }).or(earlier)
    }
}

fn of(condition: Condition) -> Assessment {
    Assessment { condition, ..Assessment::default() }
}
