//! The verdict on a group, and its findings, from the assessments of its partitions.

use serde::Serialize;

use crate::cluster::count;
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_lag::{Assessment, Policy, Status};
use logbus_model::{SuggestedCommand, format};
use logbus_ops::health::{Check, CheckId, Level, Unit};
use logbus_ops::lag::{AssessedLag, Verdict};

pub use logbus_lag::Condition;

/// Returns the level of a condition.
pub const fn level_of(condition: Condition) -> Level {
    match condition.status() {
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

/// The partitions of a group that have the worst of some conditions.
struct Worst<'a> {
    condition: Condition,
    /// The one with the most lag.
    example: &'a PartitionState<'a>,
    partitions: usize,
    is_presumed: bool,
    /// Their names, unless they are all of the group's.
    places: String,
}

impl<'a> Worst<'a> {
    fn of(states: &'a [PartitionState<'a>], rate: impl Fn(&Assessment) -> Option<Condition>) -> Option<Worst<'a>> {
        let condition = states.iter().filter_map(|state| rate(&state.assessment)).max()?;
        let alike = || states.iter().filter(|state| rate(&state.assessment) == Some(condition));
        let (example, partitions) = (alike().rev().max_by_key(|state| state.lag)?, alike().count());
        let places = match partitions {
            _ if partitions == states.len() || condition.status() == Status::Ok => String::new(),
            1 => format!(" ({}-{})", example.topic, example.partition),
            n => format!(" ({}-{} and {} more)", example.topic, example.partition, n - 1),
        };
        let is_presumed = condition != Condition::Rewound && alike().all(|state| state.assessment.is_presumed);
        Some(Worst { condition, example, partitions, is_presumed, places })
    }

    fn text(&self) -> String {
        let Worst { condition, example, partitions, places, .. } = self;
        match condition {
            _ if condition.status() == Status::Ok => condition.label().to_owned(),
            Condition::Offline => format!("stalled: {} offline", count(*partitions, "partition")),
            Condition::LeaderUnreachable => format!("stalled: {} unreachable", count(*partitions, "partition")),
            Condition::Pending => format!("not known yet{places}"),
            Condition::Rewound => {
                format!("{}{places}", Verdict::Rewound { records: example.assessment.rewound.unwrap_or(0) })
            }
            _ => format!("{}{places}", example.verdict),
        }
    }

    fn finding(&self, group: &str, lag: u64) -> Option<Finding> {
        let (kind, severity) = (kind_of(self.condition)?, Severity::of(level_of(self.condition))?);
        let Worst { example, partitions, is_presumed, .. } = *self;
        let (topic, partition) = (example.topic.to_owned(), example.partition);
        let evidence = Evidence::Group {
            lag,
            topic,
            partition,
            partitions,
            is_presumed,
            is_uncommitted: example.assessment.is_uncommitted,
        };
        let doubt = "it is stuck on its first record, or skipped the old ones with auto.offset.reset=latest";
        let effects = Vec::from_iter((kind == Kind::GroupNoCommits).then(|| doubt.to_owned()));
        Some(Finding {
            evidence,
            effects,
            ..about(group, kind, severity, sentence(group, self.condition, &self.text()))
        })
    }
}

fn about(group: &str, kind: Kind, severity: Severity, cause: String) -> Finding {
    Finding::new(kind, Subject::Group(group.to_owned()), severity, cause, SuggestedCommand::new("lag").arg(group))
}

fn sentence(group: &str, condition: Condition, text: &str) -> String {
    let is_adjective =
        !matches!(condition, Condition::NoCommits | Condition::Idle | Condition::Deleted | Condition::PastEnd);
    format!("group {group}{} {text}", if is_adjective { " is" } else { ":" })
}

/// Returns the finding about deleted records, and a short form of it.
fn loss(group: &str, states: &[PartitionState<'_>]) -> Option<(Finding, String)> {
    let affected = || states.iter().filter_map(|state| Some((state, state.assessment.loss?)));
    let (example, _) = affected().rev().max_by_key(|(_, loss)| loss.records)?;
    let (records, partitions) =
        (affected().fold(0, |sum, (_, loss)| loss.records.saturating_add(sum)), affected().count());
    // Abandoned groups are common, and no consumer needs their records.
    let severity = if affected().any(|(_, loss)| loss.is_in_use) { Severity::Fail } else { Severity::Warn };
    let (topic, partition, lost) = (example.topic.to_owned(), example.partition, count(records as usize, "record"));
    let more = if partitions > 1 { format!(" and {} more", partitions - 1) } else { String::new() };
    let cause = format!("group {group} lost {lost} to deletion before it read them ({topic}-{partition}{more})");
    let is_presumed = affected().all(|(state, _)| state.assessment.is_presumed);
    let evidence = Evidence::DeletedUnread { records, topic, partition, partitions, is_presumed };
    Some((Finding { evidence, ..about(group, Kind::UnreadDeleted, severity, cause) }, format!("{lost} deleted unread")))
}

/// Returns the finding about a lag above the group's limit in time, and a short form of it.
fn excess(group: &str, states: &[PartitionState<'_>], limit_ms: i64) -> Option<(Finding, String)> {
    let is_read = |state: &&PartitionState<'_>| {
        !matches!(state.assessment.condition, Condition::Unsubscribed | Condition::Idle | Condition::NoCommits)
    };
    let oldest = states.iter().filter(is_read).max_by_key(|state| state.assessment.age_ms)?;
    let age_ms = oldest.assessment.age_ms.filter(|ms| *ms > limit_ms)?;
    let (age, limit) = (format::millis(age_ms), format::millis(limit_ms));
    let cause = format!("group {group} lags by {age} on {}, and its limit is {limit}", oldest.topic);
    let evidence = Evidence::Limit { value: Some(age_ms as f64), limit: limit_ms as f64, unit: Unit::Ms };
    Some((
        Finding { evidence, ..about(group, Kind::HighLag, Severity::Fail, cause) },
        format!("over its limit of {limit}"),
    ))
}

impl GroupVerdict {
    /// Returns the verdict on a group that could not be evaluated.
    pub fn unknown(group: &str, text: String) -> GroupVerdict {
        let (group, condition) = (group.to_owned(), Condition::Unknown);
        GroupVerdict {
            group,
            condition,
            text,
            lag: 0,
            worst: None,
            partitions: 0,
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
        let Some(worst) = Worst::of(states, |verdict| Some(verdict.shown())) else {
            let text = Condition::Idle.label().to_owned();
            return GroupVerdict { condition: Condition::Idle, ..GroupVerdict::unknown(group, text) };
        };
        let lag = states.iter().fold(0u64, |sum, state| sum.saturating_add(state.lag));
        let finding = |rate: &dyn Fn(&Assessment) -> Option<Condition>| Worst::of(states, rate)?.finding(group, lag);
        let own = finding(&|verdict| Some(verdict.condition).filter(|c| c.status() >= Status::Warn && !c.is_outage()));
        let has_failure = own.as_ref().is_some_and(|found| found.severity == Severity::Fail);
        let limit_ms = policy.max_lag_ms(group).filter(|_| !has_failure);
        let (mut findings, mut text) = (Vec::from_iter(own), worst.text());
        findings.extend(finding(&|verdict| verdict.rewound.map(|_| Condition::Rewound)));
        for (found, remark) in loss(group, states).into_iter().chain(limit_ms.and_then(|ms| excess(group, states, ms)))
        {
            findings.push(found);
            text = format!("{text}; {remark}");
        }
        GroupVerdict {
            group: group.to_owned(),
            condition: worst.condition,
            text,
            lag,
            worst: Some((worst.example.topic.to_owned(), worst.example.partition)),
            partitions: worst.partitions,
            may_have_members: worst.example.assessment.has_members || worst.condition == Condition::Unknown,
            findings,
            outage: finding(&|verdict| Some(verdict.condition).filter(|condition| condition.is_outage())),
        }
    }

    /// Removes the findings of a group that the operator ignores. Its text still shows what they were about.
    #[must_use]
    pub fn unless_ignored(self, policy: &Policy) -> GroupVerdict {
        if !policy.ignores(&self.group) {
            return self;
        }
        let text = format!("ignored; {}", self.text);
        GroupVerdict { condition: Condition::Ignored, text, findings: Vec::new(), outage: None, ..self }
    }

    /// Returns the finding for a group whose status has been unknown for too long.
    pub fn unknown_finding(&self) -> Finding {
        about(&self.group, Kind::GroupUnknown, Severity::Warn, format!("the status of {}", self.sentence()))
    }

    /// Returns the level of its condition, or that of its worst finding if that is worse.
    pub fn level(&self) -> Level {
        let (own, found) = (level_of(self.condition), self.findings.iter().map(|found| found.severity.level()).min());
        found.map_or(own, |found| found.min(own))
    }

    /// Returns a description for narrow screens.
    pub fn short(&self) -> String {
        let has =
            |kind| self.findings.iter().any(|found| found.id.kind == kind) && level_of(self.condition) > Level::Warn;
        match self.condition {
            _ if has(Kind::UnreadDeleted) => "records lost".to_owned(),
            _ if has(Kind::HighLag) => "over limit".to_owned(),
            Condition::Offline => format!("{} offline", self.partitions),
            Condition::LeaderUnreachable => format!("{} unreachable", self.partitions),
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
    let (problems, unknown) = (at(&[Level::Fail, Level::Warn]), at(&[Level::Unknown]));
    let more = |all: usize| if all > 1 { format!(", and {} more", all - 1) } else { String::new() };
    let rank = |group: &&GroupVerdict| (group.level() == Level::Fail, group.condition, group.lag);
    let next = |group: &GroupVerdict| Some(SuggestedCommand::new("lag").arg(&group.group).into());
    let (level, value, mut detail, next) = match (problems.clone().max_by_key(rank), unknown.clone().max_by_key(rank)) {
        (Some(worst), _) => {
            let count = problems.count();
            (worst.level(), Some(count as f64), worst.sentence() + &more(count), next(worst))
        }
        _ if !is_complete => (Level::Unknown, None, "not all groups could be checked".to_owned(), None),
        (_, Some(worst)) => {
            (Level::Unknown, None, format!("{}: {}{}", worst.group, worst.text, more(unknown.count())), next(worst))
        }
        (None, None) => (Level::Ok, Some(0.0), String::new(), None),
    };
    if let ignored @ 1.. = count_ignored(groups) {
        detail += &format!("{}{} ignored", if detail.is_empty() { "" } else { "; " }, count(ignored, "group"));
    }
    Check { check: CheckId::Groups.title(), level, value, limit: 0.0, unit: Unit::Count, detail, next }
}

/// Returns the command that removes a topic which a group has left from its offsets.
pub fn delete_offsets(group: &str, topic: &str) -> SuggestedCommand {
    SuggestedCommand::new("groups delete-offsets").arg(group).option("--topic", topic)
}

/// Returns the number of groups that the operator ignores.
pub fn count_ignored(groups: &[GroupVerdict]) -> usize {
    groups.iter().filter(|group| group.condition == Condition::Ignored).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_lag::Loss;

    fn of(condition: Condition) -> Assessment {
        Assessment { condition, rates: Some((2.0, 1.0)), age_ms: Some(90_000), ..Assessment::default() }
    }

    fn group_with(config: (&str, &'static str), partitions: &[(u64, Assessment)]) -> GroupVerdict {
        let state = |(partition, &(lag, assessment)): (i32, &(u64, Assessment))| PartitionState {
            topic: "t",
            partition,
            lag,
            assessment,
            verdict: Verdict::of(&assessment, None, None, None),
        };
        let policy = Policy::read(|key| (key == config.0).then_some(config.1)).unwrap();
        GroupVerdict::of("g", &Vec::from_iter((0..).zip(partitions).map(state)), &policy).unless_ignored(&policy)
    }

    fn group(partitions: &[(u64, Assessment)]) -> GroupVerdict {
        group_with(("", ""), partitions)
    }

    fn ids(verdict: &GroupVerdict) -> Vec<String> {
        verdict.findings.iter().map(|found| found.id.to_string()).collect()
    }

    #[test]
    fn a_stalled_partition_outranks_a_larger_lag() {
        let verdict = group(&[(9_000, of(Condition::FallingBehind)), (1, of(Condition::Stalled))]);
        assert_eq!(ids(&verdict), ["group-stalled:g"]);
        assert_eq!(verdict.findings[0].cause, "group g is stalled: has members but no commits (t-1)");
    }

    #[test]
    fn an_offline_partition_hides_no_problem_of_another() {
        let eventful =
            Assessment { rewound: Some(5), loss: Some(Loss { records: 65, is_in_use: true }), ..of(Condition::Ok) };
        let verdict = group(&[(0, of(Condition::Offline)), (1, of(Condition::Stalled)), (1, eventful)]);
        assert_eq!(verdict.text, "stalled: 1 partition offline; 65 records deleted unread");
        assert_eq!(ids(&verdict), ["group-stalled:g", "group-rewound:g", "unread-deleted:g"]);
        assert_eq!(verdict.outage.unwrap().cause, "group g is stalled: 1 partition offline");
    }

    #[test]
    fn the_check_passes_only_if_every_group_is_known_to_keep_up() {
        let level = |condition, is_complete| check(&[group(&[(1, of(condition))])], is_complete).level;
        assert_eq!(level(Condition::Ok, true), Level::Ok);
        assert_eq!(level(Condition::Ok, false), Level::Unknown);
        assert_eq!(level(Condition::Pending, true), Level::Unknown);
        assert_eq!(level(Condition::Stalled, false), Level::Fail);
    }

    #[test]
    fn an_ignored_group_is_counted_and_has_no_finding() {
        let verdict = group_with((Policy::IGNORE_CONFIG, "x, g*"), &[(1, of(Condition::Stalled))]);
        let check = check(std::slice::from_ref(&verdict), true);
        assert_eq!((ids(&verdict).len(), check.level, &*check.detail), (0, Level::Ok, "1 group ignored"));
    }

    #[test]
    fn a_limit_in_time_applies_to_what_the_group_reads() {
        let limited = |condition| group_with((Policy::MAX_TIME_CONFIG, "1m"), &[(1, of(condition))]);
        assert_eq!(ids(&limited(Condition::Stopped)), ["group-stopped:g", "high-lag:g"]);
        assert_eq!(limited(Condition::CatchingUp).level(), Level::Fail);
        assert_eq!(limited(Condition::Unsubscribed).level(), Level::Ok);
    }

    #[test]
    fn failing_verdicts_keep_their_released_metric_labels() {
        use Condition::{FallingBehind, HeldBack, PastEnd, Rebalancing, Rewound, Stalled};
        assert_eq!(
            [Stalled, FallingBehind, Rebalancing, HeldBack, Rewound, PastEnd].map(Condition::label),
            ["stalled", "falling behind", "rebalancing", "held back", "rewound", "past the log end"]
        );
    }
}
