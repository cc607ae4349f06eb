//! The verdict on a group, and its findings, from the assessments of its partitions.

use serde::Serialize;

use crate::cluster::count;
use crate::group_lag::TopicVerdict;
use crate::group_loss;
use crate::{Check, CheckId, Evidence, Finding, Kind, Severity, Subject};
use logbus_lag::{Age, AgeSource, Assessment, Expectation, Policy, Role, Status, Supervision};
use logbus_model::{SuggestedCommand, format};
use logbus_ops::health::{Level, Unit};
use logbus_ops::lag::{AssessedLag, Verdict, gap_hint};

pub use logbus_lag::Condition;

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
    /// The result of the state machine.
    pub assessment: Assessment,
    /// The same with its details, for messages.
    pub verdict: Verdict,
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
    /// The result of [`GroupVerdict::doubt`].
    #[serde(skip)]
    pub doubt: Option<String>,
    /// What the limits in records need to know of each topic.
    #[serde(skip)]
    pub topics: Vec<TopicVerdict>,
    /// Whether it has members, or that is unknown.
    #[serde(skip)]
    pub may_have_members: bool,
    /// Its own problems. The worst partition does not hide those of another kind.
    #[serde(skip)]
    pub findings: Vec<Finding>,
    /// The effect of an outage on it. That has its own finding, so only a team's alerts need this.
    #[serde(skip)]
    pub outage: Option<Finding>,
}

/// The partitions of a group that have the worst status and condition.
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
        Some(Worst { status, condition, example, oldest, partitions, is_presumed, places })
    }

    fn text(&self) -> String {
        let Worst { status, condition, example, partitions, places, .. } = self;
        match condition {
            _ if *status == Status::Ok => condition.label().to_owned(),
            Condition::Offline => format!("stalled: {} offline", count(*partitions, "partition")),
            Condition::LeaderUnreachable => format!("stalled: {} unreachable", count(*partitions, "partition")),
            Condition::Pending => match gap_hint(&example.assessment, example.topic) {
                Some(hint) => format!("not known yet{places}; {hint}"),
                None => format!("not known yet{places}"),
            },
            _ if condition.status() == Status::Ok => format!("{}{places}", condition.label()),
            Condition::Stalled if !example.assessment.has_members => {
                format!("stalled: its consumer makes no progress{places}")
            }
            Condition::Rewound => {
                format!("{}{places}", Verdict::Rewound { records: example.assessment.rewound.unwrap_or(0) })
            }
            _ => format!("{}{places}", example.verdict),
        }
    }

    fn finding(&self, group: &str, states: &[PartitionState<'_>], expectation: Expectation) -> Option<Finding> {
        let kind = kind_of(self.condition)?;
        let severity = Severity::of(level_of(self.status))?;
        let Worst { example, partitions, is_presumed, .. } = *self;
        let topic = example.topic.to_owned();
        let partition = example.partition;
        let lag = total_lag(states.iter());
        let effects = self.effects(states, expectation);
        let late_ms = self.oldest.age.map(|age| age.ms).filter(|_| severity == Severity::Fail);
        let (kind, cause, evidence) = match (kind, late_ms) {
            (Kind::GroupFallingBehind, Some(ms)) => {
                let cause = format!("group {group} lags by {} on {topic}", format::millis(ms));
                let value = ms as f64;
                let limit = expectation.limit_ms as f64;
                let unit = Unit::Ms;
                (Kind::HighLag, cause, Evidence::Late { value, limit, unit, lag, topic, partition, is_presumed })
            }
            _ => {
                let cause = sentence(group, self.condition, &self.text());
                let is_uncommitted = example.assessment.is_uncommitted;
                (kind, cause, Evidence::Group { lag, topic, partition, partitions, is_presumed, is_uncommitted })
            }
        };
        Some(Finding { evidence, effects, ..about(group, kind, severity, cause) })
    }

    /// Returns what a reader needs to assess the finding without a terminal.
    fn effects(&self, states: &[PartitionState<'_>], expectation: Expectation) -> Vec<String> {
        let PartitionState { topic, assessment, verdict, .. } = self.example;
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
            effects.extend((self.condition == Condition::FallingBehind).then(|| verdict.to_string()));
        }
        effects.extend(self.hint(expectation).map(|hint| format!("hint: {hint}")));
        effects
    }

    /// Returns a harmless explanation that the offsets cannot rule out.
    fn hint(&self, expectation: Expectation) -> Option<String> {
        let PartitionState { topic, lag, assessment, .. } = self.example;
        let hint = match (self.condition, assessment.gap) {
            (Condition::NoCommits, _) => {
                "it has skipped these records with auto.offset.reset=latest, or does not read them"
            }
            (Condition::Stalled, _) if assessment.is_uncommitted => "if it never commits by design, ignore it",
            (Condition::Stalled, Some(_)) => return gap_hint(assessment, topic),
            (Condition::Stalled, None) if *lag == 1 => {
                "it may commit the offset of its last record instead of the next one"
            }
            (Condition::Stopped, _) if assessment.failure.is_some() && expectation.role.is_none() => {
                "if it need not run, declare it a job or ignore it"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

pub(crate) fn total_lag<'a>(states: impl Iterator<Item = &'a PartitionState<'a>>) -> u64 {
    states.fold(0, |sum, state| sum.saturating_add(state.lag))
}

pub(crate) fn about(group: &str, kind: Kind, severity: Severity, cause: String) -> Finding {
    Finding::new(kind, Subject::Group(group.to_owned()), severity, cause, SuggestedCommand::new("lag").arg(group))
}

fn sentence(group: &str, condition: Condition, text: &str) -> String {
    let is_adjective =
        !matches!(condition, Condition::NoCommits | Condition::Idle | Condition::Deleted | Condition::PastEnd);
    format!("group {group}{} {text}", if is_adjective { " is" } else { ":" })
}

/// Describes a group that is in doubt, with the setting that decides its verdict.
fn describe_doubt(group: &str, states: &[PartitionState<'_>], supervision: Supervision) -> Option<String> {
    let doubtful = states.iter().filter(|state| state.assessment.is_in_doubt);
    let PartitionState { topic, assessment, .. } =
        doubtful.max_by_key(|state| state.assessment.age.map(|age| age.ms))?;

    let limit = format::millis(supervision.limit_ms);
    let symptom = match assessment.age {
        Some(age) => format!("lags by {} on {topic}, over its limit of {limit}", format::millis(age.ms)),
        None => format!("has unread records on {topic}, and no progress within its limit of {limit}"),
    };
    let remedy = match assessment.age {
        _ if supervision.role.is_none() && !assessment.should_run => {
            format!("add it to {} if it should always run, or else to {}", Policy::SERVICES_CONFIG, Policy::JOBS_CONFIG)
        }
        None => gap_hint(assessment, topic).unwrap_or_else(|| "the age of its records is unknown".to_owned()),
        Some(_) => {
            format!("it is not known to catch up in time; raise {} if this lag is acceptable", Policy::MAX_TIME_CONFIG)
        }
    };
    Some(format!("group {group} {symptom}; {remedy}"))
}

/// Returns the remark on partitions of which one is stuck, late or in doubt.
pub fn over_limit<'a>(
    mut partitions: impl Iterator<Item = &'a Assessment>,
    expectation: Expectation,
) -> Option<String> {
    let is_over = partitions.any(|verdict| verdict.failure.is_some() || verdict.is_in_doubt);
    is_over.then(|| format!("over its limit of {}", format::millis(expectation.limit_ms)))
}

/// Returns the age of the oldest unread record, without those that a running consumer has skipped. It is zero only if
/// every age is known.
pub fn lag_ms<'a>(partitions: impl Iterator<Item = &'a Assessment> + Clone) -> Option<i64> {
    let mut ages = partitions.map(|verdict| if verdict.is_skipped { Some(0) } else { verdict.age.map(|age| age.ms) });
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
            doubt: None,
            topics: Vec::new(),
            may_have_members: true,
            findings: Vec::new(),
            outage: None,
        }
    }

    /// Evaluates a group from its rows of `ops::lag`.
    pub fn of_rows(group: &str, rows: &[AssessedLag], policy: &Policy) -> GroupVerdict {
        let states = rows.iter().flat_map(AssessedLag::assessed).map(|(p, assessment)| PartitionState {
            topic: &p.topic,
            partition: p.partition,
            lag: p.lag.unwrap_or(0).unsigned_abs(),
            assessment: *assessment,
            verdict: p.verdict.clone(),
        });
        GroupVerdict::of(group, &Vec::from_iter(states), policy).unless_ignored(policy)
    }

    /// Evaluates a group from its partitions. There may be tens of thousands, so only the worst ones are formatted.
    pub fn of(group: &str, states: &[PartitionState<'_>], policy: &Policy) -> GroupVerdict {
        let expectation = policy.expectation(group);
        let assessments = states.iter().map(|state| &state.assessment);
        let supervision = Supervision::of(expectation, assessments.clone());
        let Some(worst) = Worst::of(states, |verdict| Some((verdict.status(), verdict.shown()))) else {
            let text = Condition::Idle.label().to_owned();
            return GroupVerdict {
                condition: Condition::Idle,
                status: Status::Ok,
                supervision,
                ..GroupVerdict::unknown(group, text)
            };
        };

        let finding = |rate: &dyn Fn(&Assessment) -> Option<(Status, Condition)>| {
            Worst::of(states, rate)?.finding(group, states, expectation)
        };
        let own = finding(&|verdict| {
            let is_own = kind_of(verdict.condition).is_some() && !verdict.condition.is_outage();
            is_own.then(|| (verdict.status(), verdict.condition))
        });
        let rewound = finding(&|verdict| verdict.rewound.map(|_| (Status::Warn, Condition::Rewound)));
        let outage = finding(&|verdict| {
            (verdict.condition.is_outage() && verdict.should_run).then_some((Status::Fail, verdict.condition))
        });
        let (lost, lost_text) = group_loss::evaluate(group, states).unzip();
        let has_failure = worst.status == Status::Fail || lost.is_some();
        let texts = [Some(worst.text()), over_limit(assessments.clone(), expectation), lost_text];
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
            doubt: if has_failure { None } else { describe_doubt(group, states, supervision) },
            topics: states.chunk_by(|a, b| a.topic == b.topic).map(TopicVerdict::of).collect(),
            may_have_members: worst.example.assessment.has_members || worst.condition == Condition::Unknown,
            findings: [own, rewound, lost].into_iter().flatten().collect(),
            outage,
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
            doubt: None,
            findings: Vec::new(),
            outage: None,
            ..self
        }
    }

    /// Returns a sentence with the setting that decides the verdict, if the group is beyond its limit and neither fails
    /// nor has evidence that it is healthy.
    pub fn doubt(&self) -> Option<String> {
        self.doubt.clone()
    }

    /// Returns whether the group has no consumer, and is known to need none.
    pub fn is_inactive(&self) -> bool {
        self.condition.is_inactive() && self.status == Status::Ok
    }

    /// Returns the finding for a group whose status has been unknown for too long.
    pub fn unknown_finding(&self) -> Finding {
        about(&self.group, Kind::GroupUnknown, Severity::Warn, format!("the status of {}", self.sentence()))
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
            _ if self.status == Status::Unknown && self.doubt.is_some() => "in doubt".to_owned(),
            Condition::Pending => "not known yet".to_owned(),
            Condition::FallingBehind => "behind".to_owned(),
            other => other.label().to_owned(),
        }
    }

    /// Returns a sentence such as `group billing is stalled: has members but no commits`.
    pub fn sentence(&self) -> String {
        sentence(&self.group, self.condition, &self.text)
    }
}

/// Returns the health check for these groups. Unless `is_complete`, there may be others with a problem.
pub fn check(groups: &[GroupVerdict], is_complete: bool) -> Check {
    let at = |levels: &'static [Level]| groups.iter().filter(move |group| levels.contains(&group.level()));
    let problems = at(&[Level::Fail, Level::Warn]);
    let unknown = at(&[Level::Unknown]);
    let more = |all: usize| if all > 1 { format!(", and {} more", all - 1) } else { String::new() };
    let rank = |group: &&GroupVerdict| (group.level() == Level::Fail, group.condition, group.lag);
    let next = |group: &GroupVerdict| Some(SuggestedCommand::new("lag").arg(&group.group).into());
    let (level, value, summary, next) = match (problems.clone().max_by_key(rank), unknown.max_by_key(rank)) {
        (Some(worst), _) => {
            let count = problems.count();
            (worst.level(), Some(count as f64), worst.sentence() + &more(count), next(worst))
        }
        _ if !is_complete => (Level::Unknown, None, "not all groups could be checked".to_owned(), None),
        (_, Some(worst)) => (Level::Unknown, None, String::new(), next(worst)),
        (None, None) => (Level::Ok, Some(0.0), String::new(), None),
    };
    let parts = [Some(summary).filter(|summary| !summary.is_empty()), undecided(groups), left_out(groups)];
    let detail = Vec::from_iter(parts.into_iter().flatten()).join("; ");
    Check { id: CheckId::Groups, level, value, limit: 0.0, unit: Unit::Count, detail, next }
}

/// Describes the groups whose status is unknown.
pub fn undecided(groups: &[GroupVerdict]) -> Option<String> {
    let unknown = Vec::from_iter(groups.iter().filter(|group| group.level() == Level::Unknown));
    let worst = unknown.iter().max_by_key(|group| (group.condition, group.lag))?;
    let more = if unknown.len() > 1 { format!(", and {} more", unknown.len() - 1) } else { String::new() };
    Some(format!("{}: {}{more}", worst.group, worst.text))
}

/// Returns a warning for each declared service that has no partitions, or does not exist. `groups` are all groups, each
/// with whether it has partitions.
pub fn absent_services<'a>(groups: impl Iterator<Item = (&'a str, bool)> + Clone, policy: &Policy) -> Vec<Finding> {
    let finding = |glob: &str| {
        let cause = format!("{glob} is declared a service, but no such group has offsets or a subscription");
        Finding::new(Kind::GroupStopped, Subject::Group(glob.to_owned()), Severity::Warn, cause, "logbus groups list")
    };
    let empty = empty_services(groups.clone(), policy);
    let missing = policy.unmatched_services(groups.map(|(group, _)| group));
    empty.into_iter().map(finding).chain(missing.into_iter().map(finding)).collect()
}

/// Returns a sentence for each declared service that exists without partitions. Its consumer may have hung on its first
/// record, and only a poller remembers what it should have read.
pub(crate) fn service_doubts<'a>(groups: impl Iterator<Item = (&'a str, bool)>, policy: &Policy) -> Vec<String> {
    let describe = |group: &str| {
        format!(
            "group {group} has neither members nor offsets, so its lag is unknown; start it, or remove it from {}",
            Policy::SERVICES_CONFIG
        )
    };
    empty_services(groups, policy).into_iter().map(describe).collect()
}

fn empty_services<'a>(groups: impl Iterator<Item = (&'a str, bool)>, policy: &Policy) -> Vec<&'a str> {
    let is_service = |group: &&str| policy.expectation(group).role == Some(Role::Service) && !policy.ignores(group);
    groups.filter(|(_, has_partitions)| !has_partitions).map(|(group, _)| group).filter(is_service).collect()
}

/// Makes the check of the groups warn of absent services, unless it has a problem already.
pub(crate) fn warn_of(check: &mut Check, absent: &[Finding]) {
    let Some(first) = absent.first() else { return };

    if check.id == CheckId::Groups && check.level > Level::Warn {
        check.level = Level::Warn;
        check.value = Some(absent.len() as f64);
        check.detail.clone_from(&first.cause);
        check.next = Some(first.next.clone());
    }
}

/// Returns the command that removes a topic which a group has left from its offsets.
pub fn delete_offsets(group: &str, topic: &str) -> SuggestedCommand {
    SuggestedCommand::new("groups delete-offsets").arg(group).option("--topic", topic)
}

/// Counts the groups that can have no finding, as in `2 groups inactive, 1 group ignored`.
pub fn left_out(groups: &[GroupVerdict]) -> Option<String> {
    let inactive = groups.iter().filter(|group| group.is_inactive()).count();
    let ignored = groups.iter().filter(|group| group.condition == Condition::Ignored).count();
    let counts = [(inactive, "inactive"), (ignored, "ignored")].into_iter().filter(|(groups, _)| *groups > 0);
    counts.map(|(groups, state)| format!("{} {state}", count(groups, "group"))).reduce(|a, b| format!("{a}, {b}"))
}

#[cfg(test)]
mod tests;
