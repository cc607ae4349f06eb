//! The verdict on a group, and its findings, from the assessments of its partitions.

mod cause;
pub mod declare;
pub mod details;
mod loss;
mod subscriptions;
mod summary;
mod topics;

use serde::Serialize;

use self::cause::Case;
use self::details::{BlockingRecord, DepartureCause, Details};
use crate::cluster::count;
use crate::survey::Survey;
use crate::{Evidence, Finding, Fix, Kind, Next, Severity, Subject};
use logbus_forecast::RetentionPolicy;
use logbus_lag::{
    Age, AgeSource, Assessment, Doubt, Excuse, Expectation, PROMPT_MS, Policy, Role, Status, Supervision,
};
use logbus_model::{SuggestedCommand, format};
use logbus_ops::health::{Level, Unit};
use logbus_ops::lag::{PAUSED, describe_rewind, describe_standstill, gap_hint};

pub use self::cause::{Cause, Reason};
pub use self::subscriptions::Overlap;
pub(crate) use self::summary::{and_more, unanswered};
pub use self::summary::{left_out, undecided};
pub use self::topics::TopicVerdict;
pub use logbus_lag::Condition;

/// The advice for a group that has a large lag and no known problem.
pub(crate) const CATCH_UP_ADVICE: &str = "check that its consumers are running, and let them catch up or add more";
/// Members that have timed out this often interrupt their group, even if it catches up in between.
const MIN_TIMEOUTS: usize = 3;

/// Converts a status to the level of a health check.
pub const fn level_of(status: Status) -> Level {
    match status {
        Status::Ok => Level::Ok,
        Status::Unknown => Level::Unknown,
        Status::Warn => Level::Warn,
        Status::Fail => Level::Fail,
    }
}

const fn kind_of(condition: Condition) -> Option<Kind> {
    Some(match condition {
        Condition::NoCommits => Kind::GroupNoCommits,
        Condition::Stopped => Kind::GroupStopped,
        Condition::FallingBehind => Kind::GroupFallingBehind,
        Condition::Rewound => Kind::GroupRewound,
        Condition::Stalled | Condition::LeaderUnreachable | Condition::Offline => Kind::GroupStalled,
        Condition::Rebalancing => Kind::GroupRebalancing,
        Condition::HeldBack => Kind::GroupHeldBack,
        Condition::PastEnd => Kind::GroupPastEnd,
        _ => return None,
    })
}

/// A group's state in one partition.
#[derive(Debug)]
pub struct PartitionState<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition's index.
    pub partition: i32,
    /// The lag, or 0 if it is unknown.
    pub lag: u64,
    /// The committed offset.
    pub committed: Option<i64>,
    /// The log start offset.
    pub start: Option<i64>,
    /// The index of the member that it is assigned to.
    pub member: Option<usize>,
    /// The topic's retention. It is needed only if the group has lost records.
    pub retention: Option<RetentionPolicy>,
    /// The result of the state machine.
    pub assessment: Assessment,
    /// The same with its details, for messages.
    pub description: String,
}

impl PartitionState<'_> {
    /// Returns a partition of the topic `t` without offsets or a member.
    #[cfg(test)]
    pub(crate) fn for_test(partition: i32, lag: u64, assessment: Assessment) -> PartitionState<'static> {
        let description = logbus_ops::lag::describe_partition(&assessment, None, None, None);
        PartitionState {
            topic: "t",
            partition,
            lag,
            committed: None,
            start: None,
            member: None,
            retention: None,
            assessment,
            description,
        }
    }

    fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    /// Returns whether the record at the committed offset is gone.
    fn is_deleted(&self) -> bool {
        self.committed.is_some() && self.committed < self.start
    }

    fn in_rate(&self) -> f64 {
        self.assessment.in_rate.unwrap_or(0.0)
    }

    /// A group that keeps up consumes what arrives, even if too few commits show that.
    fn out_rate(&self) -> f64 {
        let keeps_up = self.assessment.condition == Condition::Ok;
        self.assessment.out_rate.unwrap_or(if keeps_up { self.in_rate() } else { 0.0 })
    }
}

/// The verdict on a group.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct GroupVerdict {
    /// The group.
    pub group: String,
    /// The condition of its worst partition.
    pub condition: Condition,
    /// The description, with the reason.
    pub text: String,
    /// The unread records in the partitions that responded.
    pub lag: u64,
    /// The partition with the most lag among those in this condition.
    pub worst: Option<(String, i32)>,
    /// The number of partitions in this condition.
    pub partitions: usize,
    /// The status of its worst partition.
    #[serde(skip)]
    pub status: Status,
    /// The age of its oldest unread record, if one is known.
    #[serde(skip)]
    pub lag_ms: Option<i64>,
    /// Its effective role and time limit.
    #[serde(skip)]
    pub supervision: Supervision,
    /// A sentence that says why it is unknown whether the group fails, although its offsets are known.
    #[serde(skip)]
    pub unproven: Option<String>,
    /// Whether the offsets of some partition are unavailable because of an error.
    #[serde(skip)]
    pub lacks_offsets: bool,
    /// What the limits in records need to know of each topic.
    #[serde(skip)]
    pub topics: Vec<TopicVerdict>,
    /// Whether it has members, or that is unknown.
    #[serde(skip)]
    pub may_have_members: bool,
    /// Why its worst partition is behind. `None` if the group simply keeps up.
    #[serde(skip)]
    pub cause: Option<Cause>,
    /// Its own problems. The worst partition does not hide those of another kind.
    #[serde(skip)]
    pub findings: Vec<Finding>,
    /// The effect of an outage on it. That has its own finding, so only a team's alerts need this.
    #[serde(skip)]
    pub outage: Option<Finding>,
}

/// All that is known about a group.
struct Group<'a> {
    id: &'a str,
    states: &'a [PartitionState<'a>],
    details: Details<'a>,
    record: Option<BlockingRecord>,
}

impl<'a> Group<'a> {
    fn new(id: &'a str, states: &'a [PartitionState<'a>], details: Details<'a>) -> Group<'a> {
        Group { id, states, details, record: cause::find_blocking_record(states, details) }
    }

    /// Returns a problem that lasts while members come and go, so that the condition of the moment does not show it.
    fn lasting_problem(&self, states: &'a [PartitionState<'a>], expectation: Expectation) -> Option<Worst<'a>> {
        let is_due = |state: &&PartitionState<'_>| {
            let Assessment { age, condition, excuse, .. } = state.assessment;
            let is_within_limit = expectation.is_explicit && age.is_some_and(|age| age.ms <= expectation.limit_ms);
            let is_excused = is_within_limit || matches!(excuse, Some(Excuse::Paused | Excuse::NeverCommitted));
            condition > Condition::Idle && !is_excused
        };
        let mut due = states.iter().filter(is_due);

        if let Some(record) = &self.record {
            let blocked = due.find(|state| (state.topic, state.partition) == (&*record.topic, record.partition))?;
            let has_failure = states.iter().any(|state| state.assessment.failure.is_some());
            let status = if has_failure { Status::Fail } else { Status::Warn };
            return Some(Worst::at(blocked, status, Condition::Stalled, Condition::Stalled.label().to_owned()));
        }

        // The rest only keep a warning from coming and going.
        if states.iter().any(|state| state.assessment.measured_status() >= Status::Warn) {
            return None;
        }
        let is_looping = |state: &&PartitionState<'_>| state.assessment.condition == Condition::Rebalancing;
        if let Some(state) = due.clone().filter(is_looping).find(|state| state.assessment.is_blocked) {
            return Some(Worst::at(state, Status::Warn, Condition::Rebalancing, state.description.clone()));
        }

        let is_deserted = |state: &&PartitionState<'_>| {
            let Assessment { is_deserted, condition, .. } = state.assessment;
            is_deserted && state.lag > 1 && matches!(condition, Condition::Inactive | Condition::Pending)
        };
        if let Some(state) = due.clone().filter(is_deserted).max_by_key(|state| state.assessment.idle_ms) {
            let text = "stopped: its last consumer stopped committing, and then left".to_owned();
            return Some(Worst::at(state, Status::Warn, Condition::Stopped, text));
        }

        let influences = self.details.influences?;
        let lacks_acl = |state: &&PartitionState<'_>| {
            state.assessment.condition == Condition::Inactive
                && influences.missing_acls.iter().any(|acl| acl.topic == state.topic)
        };
        if let Some(state) = due.clone().find(lacks_acl) {
            return Some(Worst::at(state, Status::Warn, Condition::Stopped, state.description.clone()));
        }

        let departures = influences.departures.as_ref()?;
        if departures.cause == DepartureCause::Closed || departures.count < MIN_TIMEOUTS {
            return None;
        }
        let time = format::millis(self.details.now_ms - departures.since_ms);
        let text = format!("rebalancing: members timed out {} times in {time}", departures.count);
        Some(Worst::at(due.max_by_key(|state| state.lag)?, Status::Warn, Condition::Rebalancing, text))
    }
}

/// The partitions of a group that have the worst status and condition.
#[derive(Clone)]
struct Worst<'a> {
    status: Status,
    condition: Condition,
    /// The one with the most lag.
    example: &'a PartitionState<'a>,
    /// The one with the oldest unread record.
    oldest: &'a Assessment,
    partitions: usize,
    is_presumed: bool,
    /// Their names, unless they are all of the group's.
    places: String,
    /// The description, if it is not that of the example's own condition.
    text: Option<String>,
}

impl<'a> Worst<'a> {
    fn of(
        states: &'a [PartitionState<'a>],
        rate: impl Fn(&Assessment) -> Option<(Status, Condition)>,
    ) -> Option<Worst<'a>> {
        let (status, condition) = states.iter().filter_map(|state| rate(&state.assessment)).max()?;
        let alike = || states.iter().filter(|state| rate(&state.assessment) == Some((status, condition)));
        let example = alike().rev().max_by_key(|state| state.lag)?;
        let partitions = alike().count();
        let oldest = alike().map(|state| &state.assessment).max_by_key(|verdict| verdict.age.map(|age| age.ms))?;
        let places = match partitions {
            _ if partitions == states.len() || status == Status::Ok => String::new(),
            1 => format!(" ({}-{})", example.topic, example.partition),
            n => format!(" ({}-{} and {} more)", example.topic, example.partition, n - 1),
        };
        let is_presumed = condition != Condition::Rewound
            && !condition.is_outage()
            && alike().all(|state| state.assessment.is_presumed);
        Some(Worst { status, condition, example, oldest, partitions, is_presumed, places, text: None })
    }

    fn at(example: &'a PartitionState<'a>, status: Status, condition: Condition, text: String) -> Worst<'a> {
        let oldest = &example.assessment;
        let places = String::new();
        Worst { status, condition, example, oldest, partitions: 1, is_presumed: false, places, text: Some(text) }
    }

    /// Returns the same partitions without a verdict, if they are within their limit and wait for a broker.
    fn unless_waiting_for_broker(self, details: Details<'_>) -> Worst<'a> {
        if details.broker.is_none() || (self.status, self.condition) != (Status::Warn, Condition::Stalled) {
            return self;
        }

        let text = Some(format!("{}{}", describe_standstill(&self.example.assessment), self.places));
        Worst { status: Status::Unknown, condition: Condition::Pending, text, ..self }
    }

    fn text(&self) -> String {
        let Worst { status, condition, example, partitions, places, .. } = self;
        if let Some(text) = &self.text {
            return text.clone();
        }

        match condition {
            _ if example.assessment.excuse == Some(Excuse::Paused) => PAUSED.to_owned(),
            _ if *status == Status::Ok && *condition != Condition::HeldBack => condition.label().to_owned(),
            Condition::Offline => format!("stalled: {} offline", count(*partitions, "partition")),
            Condition::LeaderUnreachable => format!("stalled: {} unreachable", count(*partitions, "partition")),
            Condition::Pending => {
                let verdict = &example.assessment;
                let is_still = verdict.should_run && verdict.idle_ms >= PROMPT_MS;
                let text = if is_still { describe_standstill(verdict) } else { "not known yet".to_owned() };
                let hint = gap_hint(verdict, example.topic).map(|hint| format!("; {hint}"));
                format!("{text}{places}{}", hint.unwrap_or_default())
            }
            _ if condition.status() == Status::Ok => format!("{}{places}", condition.label()),
            Condition::Stalled if !example.assessment.has_members && *status == Status::Fail => {
                format!("stalled: its consumer makes no progress{places}")
            }
            Condition::Rewound => format!("{}{places}", describe_rewind(&example.assessment)),
            _ => format!("{}{places}", example.description),
        }
    }

    fn cause(&self, group: &Group<'_>) -> Cause {
        let Worst { condition, example, .. } = *self;
        let is_example =
            |record: &&BlockingRecord| (&*record.topic, record.partition) == (example.topic, example.partition);
        let record = group.record.as_ref().filter(is_example).filter(|_| condition == Condition::Stalled);
        Case { group: group.id, condition, example, states: group.states, details: group.details, record }.cause()
    }

    /// Returns when the wait began.
    fn since_ms(&self, now_ms: i64) -> Option<i64> {
        let Assessment { idle_ms, age, .. } = *self.oldest;
        match self.condition {
            Condition::Stopped | Condition::Stalled | Condition::HeldBack | Condition::NoCommits if idle_ms > 0 => {
                Some(now_ms - idle_ms)
            }
            Condition::Rebalancing => self.oldest.rebalance_loop.map(|found| now_ms - found.seconds as i64 * 1000),
            // A backlog began no later than its oldest record, and timestamps may be event times.
            Condition::FallingBehind => age.filter(|age| age.source == AgeSource::Arrival).map(|age| now_ms - age.ms),
            _ => None,
        }
    }

    /// `states` are the partitions that the finding covers, which may be those of one topic.
    fn finding(&self, whole: &Group<'_>, states: &[PartitionState<'_>], expectation: Expectation) -> Option<Finding> {
        let group = whole.id;
        let kind = kind_of(self.condition)?;
        let severity = Severity::of(level_of(self.status))?;
        let Worst { example, partitions, is_presumed, .. } = *self;
        let topic = example.topic.to_owned();
        let partition = example.partition;
        let lag = total_lag(states.iter());

        let Cause { reason, sentence: why, caution, next, .. } = self.cause(whole);
        let mut effects = self.effects(states, expectation);
        effects.extend(caution);
        effects.extend(self.hint(group, expectation, reason).map(|hint| format!("hint: {hint}")));

        let late_ms = self.oldest.age.map(|age| age.ms).filter(|_| severity == Severity::Fail);
        let (kind, cause, evidence) = match (kind, late_ms) {
            (Kind::GroupFallingBehind, Some(ms)) => {
                let cause = format!("group {group} lags by {} on {topic}", format::millis(ms));
                let value = ms as f64;
                let limit = expectation.limit_ms as f64;
                let unit = Unit::Ms;
                let evidence = Evidence::Late { value, limit, unit, lag, topic, partition, is_presumed, reason };
                (Kind::HighLag, cause, evidence)
            }
            _ => {
                let cause = sentence(group, self.condition, &self.text());
                let is_uncommitted = example.assessment.is_uncommitted;
                let evidence =
                    Evidence::Group { lag, topic, partition, partitions, is_presumed, is_uncommitted, reason };
                (kind, cause, evidence)
            }
        };

        let finding = about(group, kind, severity, with_reason(cause, why.as_deref()), next);
        Some(Finding { evidence, effects, ..finding }.began_at(self.since_ms(whole.details.now_ms)))
    }

    /// Returns what a reader needs to assess the finding without a terminal.
    fn effects(&self, states: &[PartitionState<'_>], expectation: Expectation) -> Vec<String> {
        let PartitionState { topic, assessment, description, .. } = self.example;
        let unread = total_lag(states.iter().filter(|state| state.topic == *topic));
        let mut effects = vec![format!("{} on {topic}", count(unread as usize, "unread record"))];
        effects.extend(match self.oldest.age.filter(|_| unread > 0) {
            Some(Age { ms, source: AgeSource::Arrival }) => Some(format!("lag time {}", format::millis(ms))),
            Some(Age { ms, source: AgeSource::Timestamp }) => {
                Some(format!("lag time {} by timestamp", format::millis(ms)))
            }
            Some(Age { ms, source: AgeSource::Rate }) => Some(format!("lag time {} by rate", format::millis(ms))),
            None => (assessment.idle_ms > 0).then(|| format!("no progress for {}", format::millis(assessment.idle_ms))),
        });
        if assessment.failure.is_some() {
            effects.push(format!("limit {}", format::millis(expectation.limit_ms)));
            effects.extend((self.condition == Condition::FallingBehind).then(|| description.clone()));
        }
        effects
    }

    /// Returns a harmless explanation that the offsets cannot rule out.
    fn hint(&self, group: &str, expectation: Expectation, reason: Option<Reason>) -> Option<String> {
        // No application causes these on purpose.
        let of_cluster =
            [Reason::Broker, Reason::MissingAcl, Reason::CommitsRejected, Reason::UnassignedPartition, Reason::Quota];
        if reason.is_some_and(|reason| of_cluster.contains(&reason)) || self.oldest.condition != self.condition {
            return None;
        }

        let PartitionState { topic, lag, assessment, .. } = self.example;
        let cause = match self.condition {
            Condition::NoCommits => {
                Some("it has skipped these records with auto.offset.reset=latest, or does not read them".to_owned())
            }
            Condition::Stalled if assessment.is_uncommitted => None,
            Condition::Stalled if assessment.gap.is_some() => gap_hint(assessment, topic),
            Condition::Stalled if *lag == 1 => {
                Some("it may commit the offset of its last record instead of the next one".to_owned())
            }
            _ => None,
        };

        let hints = [cause, declare::hint(group, self.oldest, expectation).map(|hint| hint.to_string())];
        hints.into_iter().flatten().reduce(|first, second| format!("{first}; {second}"))
    }
}

pub(crate) fn total_lag<'a>(states: impl Iterator<Item = &'a PartitionState<'a>>) -> u64 {
    states.fold(0, |sum, state| sum.saturating_add(state.lag))
}

pub(crate) fn about(group: &str, kind: Kind, severity: Severity, cause: String, next: impl Into<Next>) -> Finding {
    Finding::new(kind, Subject::Group(group.to_owned()), severity, cause, next)
}

/// Appends the sentence of a [`Cause`] to a symptom.
pub(crate) fn with_reason(symptom: String, sentence: Option<&str>) -> String {
    match sentence {
        Some(sentence) => format!("{symptom}; {sentence}"),
        None => symptom,
    }
}

fn sentence(group: &str, condition: Condition, text: &str) -> String {
    let is_adjective = match condition {
        Condition::NoCommits | Condition::Idle | Condition::Deleted | Condition::PastEnd => false,
        Condition::Stalled => text.starts_with(condition.label()),
        Condition::Pending => !text.starts_with("no commit"),
        _ => true,
    };
    format!("group {group}{} {text}", if is_adjective { " is" } else { ":" })
}

/// Returns the partition with the oldest record among those with a doubt.
fn most_doubtful<'a, 'b>(states: &'a [PartitionState<'b>], doubt: Doubt) -> Option<&'a PartitionState<'b>> {
    let doubtful = states.iter().filter(|state| state.assessment.doubt == Some(doubt));
    doubtful.max_by_key(|state| state.assessment.age.map(|age| age.ms))
}

fn describe_wait(PartitionState { topic, assessment, .. }: &PartitionState<'_>) -> String {
    match assessment.age {
        Some(age) if age.ms > 0 => format!("lags by {} on {topic}", format::millis(age.ms)),
        _ => format!("has unread records of unknown age on {topic}"),
    }
}

/// Returns the warning about a group that is beyond its limit, and about which nothing is known.
fn undeclared(group: &str, states: &[PartitionState<'_>]) -> Option<Finding> {
    let example = most_doubtful(states, Doubt::Undeclared)?;
    let PartitionState { topic, partition, assessment, .. } = example;

    let activity = if assessment.should_run { "" } else { "has no consumer, and " };
    let cause = format!("group {group} {activity}{}", describe_wait(example));
    let evidence = Evidence::Group {
        lag: total_lag(states.iter()),
        topic: (*topic).to_owned(),
        partition: *partition,
        partitions: states.iter().filter(|state| state.assessment.doubt == Some(Doubt::Undeclared)).count(),
        is_presumed: false,
        is_uncommitted: assessment.is_uncommitted,
        reason: None,
    };

    let subject = Subject::Group(group.to_owned());
    let finding =
        Finding::new(Kind::GroupUndeclared, subject, Severity::Warn, cause, declare::advice(group, assessment));
    Some(Finding { evidence, effects: vec![format!("hint: {}", declare::OTHER_ROLES)], ..finding })
}

/// Says why it is unknown whether a group fails, and what decides that.
fn describe_unproven(group: &str, states: &[PartitionState<'_>]) -> Option<String> {
    let example = most_doubtful(states, Doubt::Unproven)?;
    let PartitionState { topic, assessment, .. } = example;

    let reason = match gap_hint(assessment, topic) {
        _ if assessment.is_uncommitted && assessment.has_members => {
            format!(
                "it has never committed, so it may hang; if it skipped those records, its first commit ends this; {}",
                declare::never_commits(group)
            )
        }
        Some(gap) => gap,
        None if !assessment.has_members => "it has no members".to_owned(),
        None => "it is not known to catch up in time".to_owned(),
    };
    Some(format!("group {group} {}; {reason}", describe_wait(example)))
}

/// Returns the remark on partitions that are beyond their limit, or that only their limit keeps from warning.
pub fn describe_limit<'a>(
    mut partitions: impl Iterator<Item = &'a Assessment> + Clone,
    expectation: Expectation,
) -> Option<String> {
    let limit = format::millis(expectation.limit_ms);
    let is_old = |verdict: &Assessment| verdict.age.is_some_and(|age| age.ms > expectation.limit_ms);
    if partitions.clone().any(|verdict| verdict.failure.is_some() || verdict.doubt.is_some() && is_old(verdict)) {
        return Some(format!("over its limit of {limit}"));
    }

    let is_excused = partitions.any(|verdict| verdict.excuse == Some(Excuse::WithinLimit));
    is_excused.then(|| format!("within its limit of {limit}"))
}

/// Returns how a partition counts in the summary of its group.
fn rating(verdict: &Assessment) -> (Status, Condition) {
    match verdict.excuse {
        Some(Excuse::NeverCommitted) => (Status::Ok, Condition::Idle),
        _ => (verdict.status(), verdict.shown()),
    }
}

/// Returns the age of the oldest unread record, without those that a running consumer has skipped or never commits.
/// It is zero only if every age is known.
pub fn lag_ms<'a>(partitions: impl Iterator<Item = &'a Assessment> + Clone) -> Option<i64> {
    let mut ages = partitions.map(|verdict| {
        let is_left_out = verdict.is_skipped || verdict.excuse == Some(Excuse::NeverCommitted);
        if is_left_out { Some(0) } else { verdict.age.map(|age| age.ms) }
    });
    ages.clone().flatten().max().filter(|ms| *ms > 0 || ages.all(|age| age.is_some()))
}

impl GroupVerdict {
    /// Returns the verdict on a group that could not be evaluated.
    pub fn unknown(group: &str, text: String) -> GroupVerdict {
        let group = group.to_owned();
        let condition = Condition::Unknown;
        GroupVerdict {
            group,
            condition,
            text,
            lag: 0,
            worst: None,
            partitions: 0,
            status: Status::Unknown,
            lag_ms: None,
            supervision: Supervision::of(Expectation::default(), []),
            unproven: None,
            lacks_offsets: true,
            topics: Vec::new(),
            may_have_members: true,
            cause: None,
            findings: Vec::new(),
            outage: None,
        }
    }

    /// Evaluates a group from its partitions.
    pub fn of(group: &str, states: &[PartitionState<'_>], details: Details<'_>, policy: &Policy) -> GroupVerdict {
        let mut verdict = GroupVerdict::of_part(&Group::new(group, states, details), states, policy);

        if let Some(overlap) = details.roster.and_then(|roster| roster.overlap.as_ref()) {
            verdict.text.push_str("; its members subscribe to different topics");
            verdict.findings.push(overlap.finding(group));
        }
        verdict
    }

    /// Evaluates a group on each of its topics. The causes also consider the other topics.
    pub fn of_each_topic(
        group: &str,
        states: &[PartitionState<'_>],
        details: Details<'_>,
        policy: &Policy,
    ) -> Vec<GroupVerdict> {
        let whole = Group::new(group, states, details);
        states.chunk_by(|a, b| a.topic == b.topic).map(|topic| GroupVerdict::of_part(&whole, topic, policy)).collect()
    }

    /// Evaluates some partitions of a group. There may be tens of thousands, so only the worst ones are formatted.
    fn of_part<'a>(whole: &Group<'a>, states: &'a [PartitionState<'a>], policy: &Policy) -> GroupVerdict {
        let group = whole.id;
        let expectation = policy.expectation(group);
        let assessments = states.iter().map(|state| &state.assessment);
        let supervision = Supervision::of(expectation, assessments.clone());
        let Some(worst) = Worst::of(states, |verdict| Some(rating(verdict))) else {
            return GroupVerdict::without_partitions(group, supervision);
        };

        let finding = |rate: &dyn Fn(&Assessment) -> Option<(Status, Condition)>| {
            Worst::of(states, rate)?.finding(whole, states, expectation)
        };
        let own = Worst::of(states, |verdict| {
            let is_own = kind_of(verdict.condition).is_some() && !verdict.condition.is_outage();
            is_own.then(|| (verdict.measured_status(), verdict.condition))
        });

        let (worst, own) = match whole.lasting_problem(states, expectation) {
            Some(lasting) if worst.condition < Condition::HeldBack || worst.status < Status::Warn => {
                (lasting.clone(), Some(lasting))
            }
            _ => (worst, own),
        };
        let worst = worst.unless_waiting_for_broker(whole.details);
        let own = own.and_then(|own| own.unless_waiting_for_broker(whole.details).finding(whole, states, expectation));

        let rewound = finding(&|verdict| {
            // A stalled consumer is not reading those records again, and has its own finding.
            let is_replaying = verdict.rewound.is_some() && verdict.condition != Condition::Stalled;
            is_replaying.then_some((Status::Warn, Condition::Rewound))
        });
        let outage = finding(&|verdict| {
            (verdict.condition.is_outage() && verdict.should_run).then_some((Status::Fail, verdict.condition))
        });
        let (lost, lost_text) = loss::evaluate(group, states).unzip();
        let has_failure = worst.status == Status::Fail || lost.is_some();
        let guess = if own.is_none() && !has_failure && whole.details.broker.is_none() {
            undeclared(group, states)
        } else {
            None
        };

        let texts = [Some(worst.text()), describe_limit(assessments.clone(), expectation), lost_text];
        GroupVerdict {
            group: group.to_owned(),
            condition: worst.condition,
            text: Vec::from_iter(texts.into_iter().flatten()).join("; "),
            lag: total_lag(states.iter()),
            worst: Some((worst.example.topic.to_owned(), worst.example.partition)),
            partitions: worst.partitions,
            status: worst.status,
            lag_ms: lag_ms(assessments),
            supervision,
            unproven: if has_failure { None } else { describe_unproven(group, states) },
            lacks_offsets: states.iter().any(|state| state.assessment.condition == Condition::Unknown),
            topics: states.chunk_by(|a, b| a.topic == b.topic).map(TopicVerdict::of).collect(),
            may_have_members: worst.example.assessment.has_members || worst.condition == Condition::Unknown,
            cause: (worst.condition > Condition::Ok).then(|| worst.cause(whole)),
            findings: [own, rewound, lost, guess].into_iter().flatten().collect(),
            outage,
        }
    }

    /// Returns the verdict on a group that has neither offsets nor a subscription.
    fn without_partitions(group: &str, supervision: Supervision) -> GroupVerdict {
        // A service may have hung on its first record, and only a poller remembers what it should have read.
        let is_service = supervision.role == Some(Role::Service);
        let unproven = format!("group {group} is declared a service, but has neither offsets nor a subscription");

        GroupVerdict {
            condition: Condition::Idle,
            status: if is_service { Status::Unknown } else { Status::Ok },
            supervision,
            unproven: is_service.then_some(unproven),
            lacks_offsets: false,
            ..GroupVerdict::unknown(group, Condition::Idle.label().to_owned())
        }
    }

    /// Removes the findings of a group that the operator ignores. Its text still shows what they were about.
    #[must_use]
    pub fn unless_ignored(self, policy: &Policy) -> GroupVerdict {
        if !policy.ignores(&self.group) {
            return self;
        }
        let text = format!("ignored; {}", self.text);
        GroupVerdict {
            condition: Condition::Ignored,
            status: Status::Ok,
            text,
            unproven: None,
            lacks_offsets: false,
            cause: None,
            findings: Vec::new(),
            outage: None,
            ..self
        }
    }

    /// Returns whether an error or missing evidence hides whether the group fails.
    pub const fn is_unanswered(&self) -> bool {
        self.lacks_offsets || self.unproven.is_some()
    }

    /// Returns whether the group has no consumer, and is known to need none.
    pub fn is_inactive(&self) -> bool {
        self.condition.is_inactive() && self.status == Status::Ok
    }

    /// Returns the finding for a group whose status has been unknown for too long.
    pub fn unknown_finding(&self) -> Finding {
        let cause = format!("the status of {}", self.sentence());
        about(&self.group, Kind::GroupUnknown, Severity::Warn, cause, cause::unavailable_advice())
    }

    /// Returns the step that ends its lag.
    pub fn next(&self) -> Next {
        self.cause.as_ref().map_or_else(|| CATCH_UP_ADVICE.into(), |cause| cause.next.clone())
    }

    /// Returns the record that blocks it.
    pub fn record(&self) -> Option<&BlockingRecord> {
        self.cause.as_ref()?.record.as_ref()
    }

    /// Returns the level of its worst partition, or that of its worst finding if that is worse.
    pub fn level(&self) -> Level {
        let own = level_of(self.status);
        let found = self.findings.iter().map(|found| found.severity.level()).min();
        found.map_or(own, |found| found.min(own))
    }

    /// Returns a description for narrow screens.
    pub fn short(&self) -> String {
        let has = |kind| self.findings.iter().any(|found| found.id.kind == kind);
        match self.condition {
            _ if has(Kind::UnreadDeleted) && self.status < Status::Warn => "records lost".to_owned(),
            _ if has(Kind::HighLag) => "over limit".to_owned(),
            Condition::Offline => format!("{} offline", self.partitions),
            Condition::LeaderUnreachable => format!("{} unreachable", self.partitions),
            _ if has(Kind::GroupUndeclared) => "undeclared".to_owned(),
            _ if has(Kind::GroupSubscriptionsDiffer) && self.status == Status::Ok => "topics differ".to_owned(),
            _ if self.status == Status::Unknown && self.unproven.is_some() => "unknown".to_owned(),
            Condition::HeldBack => Condition::HeldBack.label().to_owned(),
            condition if self.status == Status::Ok && condition.status() != Status::Ok => "within limit".to_owned(),
            Condition::Pending => "not known yet".to_owned(),
            Condition::Stalled if self.status == Status::Warn && self.record().is_none() => "no commit".to_owned(),
            Condition::FallingBehind => "behind".to_owned(),
            other => other.label().to_owned(),
        }
    }

    /// Returns a sentence such as `group billing is stalled: has members but no commits`.
    pub fn sentence(&self) -> String {
        sentence(&self.group, self.condition, &self.text)
    }
}

/// Returns a warning for each declared service that has no partitions, or does not exist. `groups` are all groups, each
/// with whether it has partitions.
pub fn absent_services<'a>(groups: impl Iterator<Item = (&'a str, bool)> + Clone, policy: &Policy) -> Vec<Finding> {
    let finding = |glob: &str| {
        let cause = format!("{glob} is declared a service, but no such group has offsets or a subscription");
        let next = "start that service; if it is retired, remove it from the declared services";
        about(glob, Kind::GroupStopped, Severity::Warn, cause, next)
    };
    let empty = empty_services(groups.clone(), policy);
    let missing = policy.unmatched_services(groups.map(|(group, _)| group));
    empty.into_iter().map(finding).chain(missing.into_iter().map(finding)).collect()
}

fn empty_services<'a>(groups: impl Iterator<Item = (&'a str, bool)>, policy: &Policy) -> Vec<&'a str> {
    let is_service = |group: &&str| policy.expectation(group).role == Some(Role::Service) && !policy.ignores(group);
    groups.filter(|(_, has_partitions)| !has_partitions).map(|(group, _)| group).filter(is_service).collect()
}

/// Returns the command that removes a topic which a group has left from its offsets.
pub fn delete_offsets(group: &str, topic: &str) -> SuggestedCommand {
    Fix::DeleteOffsets { group: group.to_owned(), topic: topic.to_owned() }.command()
}

/// Returns the brokers that writes wait for, according to a survey.
pub fn slow_brokers(survey: &Survey) -> Vec<i32> {
    let slow = |finding: &Finding| match (finding.id.kind, &finding.id.subject) {
        (Kind::SlowBroker | Kind::RequestMemoryExhausted, Subject::Broker(id)) => Some(*id),
        _ => None,
    };
    survey.outcomes.findings().filter_map(slow).collect()
}

#[cfg(test)]
mod tests;
