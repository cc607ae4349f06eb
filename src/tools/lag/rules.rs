//! The verdict on a partition. docs/reference/verdicts.md has these rules as tables.

use crate::evidence::{Duty, Evidence, Presence, Trends};
use crate::logged::schedule_ms;
use crate::partition::Work;
use crate::rhythm::PROMPT_MS;
use crate::trend::{MIN_WINDOW_MS, Rates};
use crate::{
    ASSUMED_INTERVAL_MS, Age, AgeSource, Assessment, Condition, Doubt, Excuse, Expectation, Failure, Gap, GroupPoll,
    NextRecord, Outage, PartitionPoll, Role, Status, is_rebalancing,
};

/// With the default limit, a backlog that drains within this many limits is not late.
const DRAIN_LIMITS: f64 = 4.0;
/// The time that a consumer may need to get a new record.
const FETCH_MS: i64 = 1_000;

/// When a group last failed, and what was expected of it then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastFailure {
    at: i64,
    expectation: Expectation,
}

impl LastFailure {
    pub(crate) const fn at(poll: &GroupPoll<'_>) -> LastFailure {
        LastFailure { at: poll.at, expectation: poll.expectation }
    }
}

/// What all partitions of a group have in common.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Group {
    expectation: Expectation,
    has_members: bool,
    /// Whether it has a committed offset in a topic that it still reads.
    has_commits: bool,
    /// The number of partitions that it reads, and of which it is unknown whether they have one.
    unseen_partitions: usize,
    /// Whether it has a member on some topic.
    is_running: bool,
    /// Whether its members have their final partitions.
    has_assignment: bool,
    is_rebalancing: bool,
    /// Whether polls have seen a crash loop within the limit.
    keeps_restarting: bool,
    is_share: bool,
    /// Whether its role or its limit has changed since it last failed.
    is_redeclared: bool,
    since_failure_ms: i64,
}

impl Group {
    pub(crate) fn of(
        poll: &GroupPoll<'_>,
        evidence: &[Evidence],
        last_failure: LastFailure,
        keeps_restarting: bool,
    ) -> Group {
        let is_running = evidence.iter().any(|evidence| evidence.presence == Presence::Member);
        let is_read = |evidence: &Evidence| match evidence.presence {
            Presence::Member | Presence::OnlyCommits => true,
            Presence::Left => !is_running,
            Presence::Unsubscribed => false,
        };
        let read = evidence.iter().filter(|evidence| is_read(evidence));

        Group {
            expectation: poll.expectation,
            has_members: poll.members > 0,
            has_commits: read.clone().any(|evidence| evidence.has_commit == Some(true)),
            unseen_partitions: read.filter(|evidence| evidence.has_commit.is_none()).count(),
            is_running,
            has_assignment: poll.has_assignment(),
            is_rebalancing: is_rebalancing(poll.state),
            keeps_restarting,
            is_share: poll.is_share,
            is_redeclared: last_failure.expectation != poll.expectation,
            since_failure_ms: poll.at - last_failure.at,
        }
    }

    /// Returns whether the group commits other topics, and never the one with these partitions. An unavailable partition
    /// is no evidence against that.
    pub(crate) fn never_commits(self, topic: &[Evidence]) -> bool {
        let unseen = topic.iter().filter(|evidence| evidence.has_commit.is_none()).count();
        let may_commit_others = self.has_commits || self.unseen_partitions > unseen;
        may_commit_others && !self.is_share && topic.iter().all(|evidence| evidence.has_commit != Some(true))
    }
}

/// The backlog of one consumer over its partitions, which it takes in turn.
#[derive(Default)]
pub(crate) struct Consumer {
    lag: i64,
    trends: Trends,
    /// The rates of all its partitions. The one that it is reading now may have no backlog left, or no trend yet.
    traffic: Trends,
    /// Whether it makes progress on some of that backlog.
    is_busy: bool,
    /// Whether it has committed any progress on time.
    is_advancing: bool,
    /// Whether the rate of some of that progress is unknown.
    lacks_rate: bool,
}

impl Consumer {
    pub(crate) fn add(&mut self, partition: &Evidence) {
        if partition.has_consumer {
            let is_recent = partition.since_progress_ms.is_some_and(|ms| ms < partition.overdue_ms);
            self.is_advancing |= partition.has_advanced && is_recent;

            let produced = partition.in_rate.unwrap_or(0.0);
            let estimate = Rates { produced, consumed: partition.out_rate.unwrap_or(0.0), window_ms: 0 };
            self.traffic.recent.add(partition.trends.map_or(estimate, |trends| trends.recent));
            self.traffic.lasting.add(partition.trends.map_or(estimate, |trends| trends.lasting));
        }

        if partition.has_consumer && !partition.keeps_up() {
            let is_advancing = partition.has_advanced && !partition.is_overdue();
            self.is_busy |= is_advancing;
            self.lacks_rate |= is_advancing && partition.trends.is_none();
            self.lag = self.lag.saturating_add(partition.lag);

            let Trends { recent, lasting } = partition.trends.unwrap_or_default();
            self.trends.recent.add(recent);
            self.trends.lasting.add(lasting);
        }
    }
}

/// One partition, with its consumer and its group.
struct Rules<'a> {
    seen: &'a PartitionPoll<'a>,
    evidence: &'a Evidence,
    consumer: &'a Consumer,
    group: Group,
}

/// Returns the verdict on a partition of a topic that does not count, because the group never commits it.
pub(crate) fn assess_never_committed(evidence: &Evidence, group: Group) -> Assessment {
    let has_skipped = evidence.work == Work::MaybeSkipped && evidence.assigned_ms >= ASSUMED_INTERVAL_MS;
    let condition = match evidence.work {
        Work::None => Condition::Ok,
        Work::MaybeMarker | Work::MaybeSkipped => Condition::Idle,
        Work::Records => Condition::NoCommits,
    };

    Assessment {
        condition,
        excuse: Some(Excuse::NeverCommitted),
        is_recovered: true,
        has_members: group.has_members,
        is_uncommitted: true,
        is_skipped: has_skipped && evidence.presence == Presence::Member,
        age: evidence.age,
        ..Assessment::default()
    }
}

pub(crate) fn assess(seen: &PartitionPoll<'_>, evidence: &Evidence, consumer: &Consumer, group: Group) -> Assessment {
    let rules = Rules { seen, evidence, consumer, group };
    let symptom = rules.condition();
    let should_run = matches!(evidence.duty, Duty::Run { .. });
    let condition = if rules.blames_rebalances(symptom) { Condition::Rebalancing } else { symptom };
    let rates = evidence.trends.filter(|trends| match symptom {
        Condition::Ok => evidence.work == Work::Records && (trends.recent.shrinks() || !evidence.keeps_up()),
        _ => has_rates(symptom),
    });
    let in_window = |trends: Trends| if rules.is_over_limit() { trends.lasting } else { trends.recent };
    let rates = rates.map(in_window);
    let consumer_rates = has_rates(symptom).then(|| in_window(consumer.traffic));
    let failure = rules.failure(symptom);

    Assessment {
        condition,
        failure,
        doubt: if failure.is_none() { rules.doubt(symptom) } else { None },
        excuse: rules.excuse(condition),
        lost: rules.lost(symptom),
        recoverable: seen.offsets.map_or(0, |offsets| evidence.recent_loss.recoverable(offsets.start)),
        is_learned_service: evidence.is_service && symptom != Condition::Unsubscribed,
        should_run,
        is_presumed: evidence.is_presumed,
        needs_sample: rules.needs_sample(symptom),
        gap: rules.gap(condition),
        read_error: None,
        is_recovered: rules.is_recovered(symptom),
        has_members: group.has_members,
        is_uncommitted: seen.is_uncommitted(),
        is_skipped: condition == Condition::Idle
            && evidence.presence == Presence::Member
            && evidence.assigned_ms >= ASSUMED_INTERVAL_MS
            && !consumer.is_busy,
        is_drained: evidence.work == Work::None,
        awaits_turn: consumer.is_busy,
        is_blocked: evidence.is_blocked,
        is_deserted: rules.is_deserted(),
        is_position_known: rules.is_position_known(),
        idle_ms: evidence.idle_ms,
        since_progress_ms: evidence.since_progress_ms,
        behind_ms: evidence.behind_ms(),
        in_rate: evidence.in_rate,
        out_rate: evidence.out_rate,
        age: evidence.age.or(rules.is_over_limit().then_some(Age { ms: evidence.wait_ms, source: AgeSource::Arrival })),
        rates: rates.map(|rates| (rates.produced, rates.consumed)),
        consumer_rates: consumer_rates.map(|rates| (rates.produced, rates.consumed)),
        drains_in_s: rates.or(consumer_rates).and_then(|_| in_window(consumer.trends).drains_in_s(consumer.lag)),
        rebalance_loop: seen.logged.rebalance_loop.filter(|_| condition == Condition::Rebalancing),
        rewound: evidence.rewound.filter(|_| should_run),
        jump: None,
    }
}

const fn has_rates(condition: Condition) -> bool {
    matches!(condition, Condition::CatchingUp | Condition::FallingBehind)
}

impl Rules<'_> {
    /// Decides whether a group fails. Only its limit and the measured times matter.
    fn failure(&self, condition: Condition) -> Option<Failure> {
        let evidence = self.evidence;
        match condition {
            _ if !matches!(evidence.duty, Duty::Run { .. }) => None,
            _ if self.seen.offsets.is_err() || condition == Condition::Unsubscribed => None,
            _ if self.may_never_commit() => None,
            _ if evidence.idle_ms > self.group.expectation.limit_ms && !self.awaits_turn() => Some(Failure::Stuck),
            _ if self.is_late() => Some(Failure::Late),
            _ => None,
        }
    }

    fn is_late(&self) -> bool {
        let evidence = self.evidence;
        let expectation = self.group.expectation;
        let is_measured = evidence.trends.is_some() && evidence.has_advanced || self.has_rate_of_consumer();
        let is_excused = !expectation.is_explicit && self.drains_in_time();
        evidence.late_ms > expectation.limit_ms && is_measured && !is_excused
    }

    /// Classifies a group that does not fail, unless it is known to be healthy.
    fn doubt(&self, condition: Condition) -> Option<Doubt> {
        let evidence = self.evidence;
        let is_declared_service = self.group.expectation.role == Some(Role::Service);
        if self.may_hang_before_first_commit() && (is_declared_service || !evidence.has_enough_history) {
            return Some(Doubt::Unproven);
        }
        if is_declared_service && self.has_undated_records_without_consumer() {
            return Some(Doubt::Unproven);
        }
        if !self.lacks_evidence(condition) {
            return None;
        }

        let has_role = self.group.expectation.role.is_some() || evidence.is_service;
        Some(if has_role { Doubt::Unproven } else { Doubt::Undeclared })
    }

    /// Returns whether the members have never committed, and have records that are beyond the limit.
    fn may_hang_before_first_commit(&self) -> bool {
        let evidence = self.evidence;
        let should_run = evidence.presence == Presence::Member && matches!(evidence.duty, Duty::Run { .. });
        let has_old_records = evidence.age.is_some_and(|age| age.ms > self.group.expectation.limit_ms);
        should_run && has_old_records && !self.group.has_commits
    }

    /// Returns whether nothing shows a consumer, and records may have waited for an unknown time.
    fn has_undated_records_without_consumer(&self) -> bool {
        let evidence = self.evidence;
        let is_standalone = self.seen.logged.is_standalone;
        let has_undated_records = match evidence.work {
            Work::Records => evidence.age.is_none(),
            // A consumer that uses `assign()` and has read everything would look the same for ever.
            Work::MaybeMarker => !is_standalone,
            Work::MaybeSkipped => false,
            Work::None => self.has_no_start_offset(),
        };

        let shows_consumer = evidence.has_consumer || is_standalone && evidence.has_advanced;
        matches!(evidence.duty, Duty::Run { .. }) && !shows_consumer && has_undated_records
    }

    /// Returns whether a share group has not started to read a partition with records. Kafka reports no lag then.
    fn has_no_start_offset(&self) -> bool {
        self.group.is_share
            && self.seen.offsets.is_ok_and(|offsets| offsets.committed.is_none() && offsets.start < offsets.end)
    }

    fn excuse(&self, condition: Condition) -> Option<Excuse> {
        let Expectation { limit_ms, is_explicit, is_paused, .. } = self.group.expectation;
        if is_paused && condition == Condition::Inactive {
            return Some(Excuse::Paused);
        }
        if condition == Condition::HeldBack && self.held_ms() < self.evidence.overdue_ms {
            return Some(Excuse::RecentTransaction);
        }

        // An offset past the log end is wrong however long the records have waited.
        let is_wait = condition.status() != Status::Ok && condition != Condition::PastEnd && self.seen.offsets.is_ok();
        let is_within_limit = self.evidence.age.is_some_and(|age| age.ms <= limit_ms) && !self.is_over_limit();
        (is_explicit && is_wait && is_within_limit).then_some(Excuse::WithinLimit)
    }

    /// Returns whether the group may be beyond its limit, and nothing shows that this is harmless.
    fn lacks_evidence(&self, condition: Condition) -> bool {
        let evidence = self.evidence;
        let Expectation { limit_ms, role, is_paused, .. } = self.group.expectation;
        // Without the age of a record, the time since the last commit is all that is known of its wait.
        let unchanged_ms = self.seen.logged.commits.map_or(0, |commits| commits.unchanged_ms);
        let is_undated = evidence.work == Work::Records && evidence.age.is_none() && evidence.lag > 0;
        let is_beyond_limit = self.is_over_limit() || is_undated && unchanged_ms > limit_ms;

        let is_harmless = condition == Condition::Unsubscribed
            || is_paused
            || evidence.duty == Duty::Abandoned
            || role == Some(Role::Job) && evidence.late_ms <= limit_ms
            || evidence.has_consumer && self.drains_in_time();
        is_beyond_limit && self.seen.offsets.is_ok() && !is_harmless
    }

    /// Returns the records that a group in use has lost. One that commits on time may have read the deleted ones.
    fn lost(&self, condition: Condition) -> Option<i64> {
        let evidence = self.evidence;
        let is_paused = self.group.expectation.is_paused && condition == Condition::Inactive;
        let is_in_use = matches!(evidence.duty, Duty::Run { .. }) || condition == Condition::BetweenRuns || is_paused;
        let is_unread = evidence.deleted > 0 && (evidence.is_overdue() || evidence.presence == Presence::Left);
        let ahead = if is_unread { evidence.deleted } else { 0 };
        let records = evidence.recent_loss.passed.saturating_add(ahead.max(evidence.recent_loss.ahead));
        (is_in_use && records > 0).then_some(records)
    }

    /// Explains what the group is doing.
    fn condition(&self) -> Condition {
        let evidence = self.evidence;
        match (self.seen.offsets, evidence.work, evidence.duty) {
            (Err(Outage::Deleted), ..) => Condition::Deleted,
            _ if evidence.presence == Presence::Unsubscribed => Condition::Unsubscribed,
            (Err(Outage::NoLeader), ..) => Condition::Offline,
            (Err(Outage::LeaderUnreachable), ..) => Condition::LeaderUnreachable,
            (Err(Outage::Other), ..) => Condition::Unknown,
            (Ok(offsets), ..) if offsets.is_past_end() => Condition::PastEnd,
            (_, Work::None, _) if self.has_no_start_offset() && !self.group.has_members => Condition::Idle,
            (_, Work::None, _) => Condition::Ok,
            _ if self.group.expectation.is_paused => Condition::Inactive,
            _ if self.waits_for_transaction() => Condition::HeldBack,
            (_, Work::MaybeSkipped, _) => self.without_commit(),
            (_, _, Duty::Rest | Duty::Abandoned) if self.group.is_running => Condition::Unsubscribed,
            (_, _, Duty::Rest) if self.group.expectation.role == Some(Role::Job) => Condition::BetweenRuns,
            (_, _, Duty::Rest | Duty::Abandoned) => Condition::Inactive,
            _ if self.awaits_deadline() => Condition::BetweenRuns,
            // A consumer that uses `assign()` is no member, and these records are not due yet.
            (_, Work::Records, Duty::Unknown) if self.seen.logged.is_standalone && self.is_prompt() => Condition::Ok,
            (_, _, Duty::Unknown) | (_, Work::MaybeMarker, _) => Condition::Pending,
            _ if evidence.presence == Presence::Left && self.is_between_runs() => Condition::BetweenRuns,
            _ if evidence.presence == Presence::Left => Condition::Stopped,
            _ if !evidence.is_overdue() && self.may_hang_before_first_commit() => Condition::NoCommits,
            _ if !evidence.is_overdue() || self.awaits_turn() => self.with_progress(),
            // A consumer that uses `assign()` may commit nothing while it waits for a transaction.
            _ if self.seen.is_held => Condition::HeldBack,
            _ if self.awaits_first_commit_of_run() => Condition::Pending,
            _ if evidence.has_consumer => self.without_progress(),
            _ => Condition::Stopped,
        }
    }

    /// Explains a consumer whose commit is overdue. Within its limit, it is stalled only if no healthy one looks the same.
    fn without_progress(&self) -> Condition {
        let evidence = self.evidence;
        let is_unassigned = self.group.has_assignment && self.seen.owner.is_none();
        let is_evident = evidence.idle_ms >= self.group.expectation.limit_ms || self.group.is_share || is_unassigned;

        match evidence.interval_ms {
            _ if is_evident && !self.may_never_commit() => Condition::Stalled,
            _ if !self.group.has_commits => Condition::NoCommits,
            _ if self.may_be_next_in_turn() => Condition::Pending,
            None if !evidence.is_blocked => Condition::Pending,
            _ => Condition::Stalled,
        }
    }

    /// Returns whether the consumer commits each record, or has committed the same offset again while records waited.
    /// Any other one may have processed records that it never committed.
    fn is_position_known(&self) -> bool {
        let Some(commits) = self.seen.logged.commits else { return false };
        let repeated_ms = commits.repeated_after_ms.map(|after_ms| commits.unchanged_ms - after_ms);
        let has_repeated = repeated_ms.is_some_and(|ms| (0..=self.evidence.idle_ms - FETCH_MS).contains(&ms));
        commits.commits_each_record || has_repeated
    }

    /// Returns whether a commit was overdue when the last member left, as when one hangs and exceeds its poll interval.
    fn is_deserted(&self) -> bool {
        let Evidence { idle_ms, overdue_ms, presence, .. } = *self.evidence;
        let Some(commits) = self.seen.logged.commits else { return false };
        let Some(after_ms) = commits.silent_exit_after_ms else { return false };

        let left_ms = commits.unchanged_ms - after_ms;
        presence == Presence::Left && left_ms >= 0 && idle_ms - left_ms >= overdue_ms.max(ASSUMED_INTERVAL_MS)
    }

    /// Returns whether the members may read without commits by design, as those of a cache do.
    fn may_never_commit(&self) -> bool {
        let Group { expectation, has_commits, is_share, keeps_restarting, .. } = self.group;
        let is_declared = expectation.role.is_some() || expectation.is_explicit;
        let is_in_loop = keeps_restarting || self.seen.logged.rebalance_loop.is_some();
        let is_steady = self.evidence.presence == Presence::Member && !is_in_loop;
        is_steady && !has_commits && !is_share && !is_declared && !self.seen.is_held
    }

    /// Returns whether the partition had a backlog when it stopped, and its consumer may just have finished another.
    const fn may_be_next_in_turn(&self) -> bool {
        self.consumer.is_advancing && self.evidence.behind_ms() > PROMPT_MS
    }

    /// Returns whether a consumer has missed a commit behind an open transaction. One that reads uncommitted records has not.
    fn waits_for_transaction(&self) -> bool {
        let next_commit_ms = schedule_ms(self.evidence.interval_ms.unwrap_or(MIN_WINDOW_MS));
        self.seen.is_held && self.evidence.has_consumer && self.held_ms() >= next_commit_ms
    }

    /// Returns how long a consumer has waited for a record that an open transaction blocks.
    fn held_ms(&self) -> i64 {
        let Evidence { idle_ms, age, assigned_ms, .. } = *self.evidence;
        if self.seen.has_commit() { idle_ms } else { age.map_or(0, |age| age.ms.min(assigned_ms)).max(idle_ms) }
    }

    fn without_commit(&self) -> Condition {
        match (self.evidence.presence, self.group.has_commits, self.evidence.assigned_ms) {
            (Presence::Member, true, MIN_WINDOW_MS..) => Condition::Idle,
            (Presence::Member, false, ASSUMED_INTERVAL_MS..) => Condition::NoCommits,
            (Presence::Member, ..) => Condition::Pending,
            // A consumer that uses `assign()` may have missed a new partition, or may not need it.
            (Presence::OnlyCommits, ..) if self.evidence.has_consumer && self.evidence.has_traffic => {
                Condition::NoCommits
            }
            _ => Condition::Idle,
        }
    }

    /// Explains a group whose next commit is not overdue.
    fn with_progress(&self) -> Condition {
        let evidence = self.evidence;
        let consumer = self.consumer.trends;
        let grows = |own: Trends| {
            // A short sample of one partition may have too few records to rule out chance.
            let together = Rates { window_ms: own.lasting.window_ms, ..consumer.lasting };
            let is_clear = own.lasting.grows_clearly() || own.lasting.grows() && together.grows_clearly();
            is_clear && own.recent.grows() && consumer.recent.grows()
        };

        match evidence.trends {
            _ if evidence.since_progress_ms.is_none() && evidence.wait_ms >= evidence.overdue_ms => Condition::Pending,
            _ if self.is_over_limit() && self.awaits_turn() && self.consumer.lacks_rate => Condition::Pending,
            None if self.is_over_limit() && !self.awaits_turn() => Condition::Pending,
            _ if self.is_over_limit() && self.drains_in_s().is_some() && !self.is_late() => Condition::CatchingUp,
            _ if self.is_over_limit() => Condition::FallingBehind,
            _ if evidence.keeps_up() => Condition::Ok,
            Some(own) if own.recent.shrinks() || consumer.recent.shrinks() => Condition::CatchingUp,
            Some(own) if grows(own) => Condition::FallingBehind,
            _ if evidence.is_wait_known => Condition::Ok,
            _ => Condition::Pending,
        }
    }

    /// Returns whether a job that runs more often than its limit has read everything, and is due again.
    fn is_between_runs(&self) -> bool {
        let evidence = self.evidence;
        let has_finished = evidence.has_advanced && evidence.is_wait_known && evidence.behind_ms() <= PROMPT_MS;
        evidence.is_pausing && has_finished && !self.is_over_limit()
    }

    /// Returns whether members have just joined an empty group, as those of a job do, and have had no time to commit.
    fn awaits_first_commit_of_run(&self) -> bool {
        let is_new = self.evidence.resumed_ms.is_some_and(|ms| ms < self.evidence.overdue_ms.min(PROMPT_MS));
        is_new && self.seen.has_commit() && self.evidence.presence == Presence::Member && !self.is_over_limit()
    }

    /// Returns whether a job has no consumer, and its next run may still be in time.
    const fn awaits_deadline(&self) -> bool {
        self.group.expectation.has_deadline && !self.evidence.has_consumer && !self.is_over_limit()
    }

    const fn is_over_limit(&self) -> bool {
        self.evidence.wait_ms > self.group.expectation.limit_ms
    }

    fn is_prompt(&self) -> bool {
        self.evidence.is_wait_known && self.evidence.wait_ms <= PROMPT_MS && !self.is_over_limit()
    }

    /// Returns the seconds in which the partition's backlog drains, or that of its consumer, which will get to it too.
    fn drains_in_s(&self) -> Option<f64> {
        let own = self.evidence.trends.and_then(|own| own.lasting.drains_in_s(self.evidence.lag));
        let of_consumer = self.consumer.trends.lasting.drains_in_s(self.consumer.lag);
        own.into_iter().chain(of_consumer).reduce(f64::min)
    }

    /// Returns whether the backlog drains within a few limits. A job may take as long as it needs.
    fn drains_in_time(&self) -> bool {
        let Expectation { limit_ms, role, .. } = self.group.expectation;
        let max_s = DRAIN_LIMITS * limit_ms as f64 / 1000.0;
        self.drains_in_s().is_some_and(|seconds| seconds <= max_s || role == Some(Role::Job))
    }

    const fn has_rate_of_consumer(&self) -> bool {
        self.awaits_turn() && !self.consumer.lacks_rate
    }

    const fn awaits_turn(&self) -> bool {
        self.consumer.is_busy && self.evidence.has_consumer && self.evidence.is_overdue() && !self.seen.is_held
    }

    /// Returns whether rebalances explain a problem. They are never a problem by themselves.
    fn blames_rebalances(&self, condition: Condition) -> bool {
        let found = self.seen.logged.rebalance_loop;
        let waited_ms = self.evidence.age.map_or(self.evidence.wait_ms, |age| age.ms);
        let outlasts_rejoins = found.is_some_and(|found| waited_ms > found.previous_rejoin_ms);
        match condition {
            Condition::Stalled if self.group.is_rebalancing => true,
            Condition::Stalled | Condition::FallingBehind | Condition::NoCommits => found.is_some(),
            // Polls take each restart of a crash loop for the start of a job's run.
            Condition::Pending if outlasts_rejoins && self.awaits_first_commit_of_run() => true,
            Condition::Pending => found.is_some() && self.group.has_members && !self.group.has_commits,
            // A job also joins again and again, but it reads all that is waiting each time.
            Condition::Stopped | Condition::Inactive => outlasts_rejoins,
            Condition::Idle => outlasts_rejoins && !self.group.has_commits,
            _ => false,
        }
    }

    /// Returns whether the lack of a problem is known, and not only the result of missing or misleading evidence.
    fn is_recovered(&self, condition: Condition) -> bool {
        let evidence = self.evidence;
        let expectation = self.group.expectation;

        // Timestamps that are ahead of the clock make the records of a stuck or slow group look new.
        let has_progress =
            evidence.has_advanced && evidence.since_progress_ms.is_some_and(|ms| ms <= expectation.limit_ms);
        let is_dated = self.is_over_limit() || evidence.age.is_some_and(|age| age.source == AgeSource::Arrival);

        // A service that hovers at its limit would otherwise have a new incident after each commit.
        let is_lasting = evidence.keeps_up()
            || expectation.role == Some(Role::Job)
            || self.group.since_failure_ms > expectation.window_ms();
        let is_credible = has_progress && is_lasting || self.group.is_redeclared;

        match condition {
            Condition::Deleted | Condition::Unsubscribed | Condition::Inactive => true,
            Condition::Pending if evidence.work == Work::MaybeMarker => true,
            Condition::Ok if evidence.work == Work::None => true,
            Condition::BetweenRuns => evidence.duty == Duty::Rest || is_credible,
            Condition::CatchingUp if !is_dated => self.group.is_redeclared,
            Condition::Ok | Condition::CatchingUp => is_credible,
            _ => self.excuse(condition).is_some() && is_credible,
        }
    }

    fn needs_sample(&self, condition: Condition) -> bool {
        let evidence = self.evidence;
        let has_just_joined = self.seen.logged.resumed_ms.is_some_and(|ms| ms < MIN_WINDOW_MS);
        match (condition, evidence.work) {
            _ if !matches!(evidence.duty, Duty::Run { .. }) => false,
            (Condition::Pending, Work::MaybeMarker) => false,
            (Condition::Pending, Work::MaybeSkipped) => evidence.assigned_ms <= MIN_WINDOW_MS,
            (Condition::Pending, _) => true,
            (Condition::Stopped, _) => evidence.since_progress_ms.is_none(),
            (Condition::Ok, _) => !evidence.keeps_up() && evidence.trends.is_none(),
            (Condition::Stalled, _) => {
                let may_resume = evidence.is_presumed || has_just_joined || self.may_be_next_in_turn();
                may_resume && evidence.watched_ms <= MIN_WINDOW_MS
            }
            _ => false,
        }
    }

    fn gap(&self, condition: Condition) -> Option<Gap> {
        let evidence = self.evidence;
        let lacks_record = self.seen.next == NextRecord::Unknown && evidence.work != Work::MaybeSkipped;
        let lacks_history = self.seen.logged.covered_ms.is_none() && !self.group.is_share;
        match (condition, evidence.duty) {
            (Condition::Pending, Duty::Run { .. }) if lacks_record => Some(Gap::Record),
            (Condition::Pending, _) if lacks_history => Some(Gap::History),
            // Only aborted records may be left.
            (Condition::Stalled, _) if lacks_record && evidence.deleted == 0 => Some(Gap::Record),
            _ => None,
        }
    }
}
