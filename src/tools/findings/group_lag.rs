//! Derives the health checks of the groups from their verdicts, and applies the limits in records.
//!
//! Those limits are thresholds of `health`. They start no alert, because a harmless burst can exceed them.

use std::collections::BTreeMap;

use crate::cluster::count;
use crate::coverage::qualify_lag;
use crate::group::{self, PartitionState};
use crate::survey::Survey;
use crate::{Check, CheckId, Evidence, Finding, GroupVerdict, Kind, Severity, Subject};
use logbus_lag::{Assessment, Condition, Policy, Status};
use logbus_model::{SortRows as _, SuggestedCommand};
use logbus_ops::health::{GroupLag, Level, Limits, Unit};

/// The lags that the limits in records apply to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// The user chose the limits, so they apply to every topic that a group reads.
    All,
    /// Those of groups that should be running, and are not known to keep up.
    #[default]
    Default,
    /// Those of all groups that are not known to keep up, including the inactive ones.
    Strict,
}

/// What the limits in records need to know of a group on one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicVerdict {
    topic: String,
    is_subscribed: bool,
    /// Whether the group should be running, and is not known to keep up.
    is_behind: bool,
    /// Whether it is not known to keep up, even if it need not be running.
    is_unproven: bool,
    /// The unread records of partitions without a commit, which the measured lags leave out.
    uncommitted: u64,
    /// The same for records that the consumers may have skipped.
    maybe_skipped: u64,
}

impl TopicVerdict {
    /// Sums up the partitions of one topic.
    pub(crate) fn of(states: &[PartitionState<'_>]) -> TopicVerdict {
        let verdicts = || states.iter().map(|state| &state.assessment);
        let uncommitted = |is_counted: fn(Condition) -> bool| {
            let counted = states.iter().filter(|s| s.assessment.is_uncommitted && is_counted(s.assessment.condition));
            counted.map(|state| state.lag).sum()
        };
        // An outage has the finding about its broker.
        let has_problem = |verdict: &Assessment| verdict.status() != Status::Ok && !verdict.condition.is_outage();
        TopicVerdict {
            topic: states[0].topic.to_owned(),
            is_subscribed: verdicts().any(|verdict| verdict.condition != Condition::Unsubscribed),
            is_behind: verdicts().any(|verdict| verdict.should_run && has_problem(verdict)),
            is_unproven: verdicts().any(|verdict| verdict.condition == Condition::Inactive || has_problem(verdict)),
            uncommitted: uncommitted(|condition| condition > Condition::NoCommits || condition.is_inactive()),
            maybe_skipped: uncommitted(|condition| condition == Condition::NoCommits),
        }
    }
}

/// The limits in records, and the groups that they apply to.
#[derive(Clone, Copy, Debug)]
pub struct RecordLimits<'a> {
    /// The thresholds.
    pub limits: &'a Limits,
    /// The lags that they apply to.
    pub reach: Reach,
    /// The ignored groups, and those with a limit in time, which replaces the default in records.
    pub policy: &'a Policy,
}

impl RecordLimits<'_> {
    /// Returns whether a lag is large enough that a limit could apply.
    pub(crate) fn is_notable(&self, lag: &GroupLag) -> bool {
        lag.lag > self.limits.lag_warn.min(self.limits.lag) || lag.is_past_end
    }

    /// Returns whether the limits apply to a lag, or `None` if that needs a verdict on its group.
    fn apply_to(&self, lag: &GroupLag, groups: &BTreeMap<&str, &GroupVerdict>) -> Option<bool> {
        let topic = groups.get(&*lag.group).and_then(|group| group.topics.iter().find(|t| t.topic == lag.topic));
        match self.reach {
            _ if self.policy.ignores(&lag.group) => Some(false),
            Reach::All => Some(topic.is_none_or(|topic| topic.is_subscribed)),
            Reach::Default | Reach::Strict if self.policy.has_limit(&lag.group) => Some(false),
            Reach::Default => topic.map(|topic| topic.is_behind),
            Reach::Strict => topic.map(|topic| topic.is_unproven),
        }
    }

    /// Returns the measured lags, with the records of partitions without a commit.
    fn lags(&self, measured: &[GroupLag], groups: &[GroupVerdict]) -> Vec<GroupLag> {
        let mut lags = measured.to_vec();
        for (group, topic) in groups.iter().flat_map(|group| group.topics.iter().map(|topic| (&group.group, topic))) {
            let maybe_skipped = if self.reach == Reach::All { topic.maybe_skipped } else { 0 };
            let lag @ 1.. = topic.uncommitted + maybe_skipped else { continue };
            match lags.iter_mut().find(|known| known.group == *group && known.topic == topic.topic) {
                Some(known) => known.lag += lag,
                None => {
                    lags.push(GroupLag { group: group.clone(), topic: topic.topic.clone(), lag, is_past_end: false })
                }
            }
        }
        lags
    }

    /// Returns the check of the lags in records, and a finding for each group that fails only this check.
    pub fn evaluate(&self, survey: &Survey, groups: &[GroupVerdict]) -> (Check, Vec<Finding>) {
        let Some(measured) = &survey.lags else { return (lag_check(None, self.limits), Vec::new()) };

        let (mut check, findings) = self.compare(measured, groups);
        qualify_lag(&mut check, &survey.lag_coverage);
        (check, findings)
    }

    fn compare(&self, measured: &[GroupLag], groups: &[GroupVerdict]) -> (Check, Vec<Finding>) {
        let by_name = BTreeMap::from_iter(groups.iter().map(|group| (&*group.group, group)));
        let is_limited = |lag: &GroupLag| !self.is_notable(lag) || self.apply_to(lag, &by_name) == Some(true);
        let (limited, others): (Vec<_>, Vec<_>) = self.lags(measured, groups).into_iter().partition(is_limited);
        // A healthy backfill exceeds the default of the warning, and the verdicts warn of every unhealthy group.
        let lag_warn = if self.reach == Reach::Default { self.limits.lag } else { self.limits.lag_warn };
        let mut check = lag_check(Some(&limited), &Limits { lag_warn, ..*self.limits });
        let undecided = others.iter().find(|lag| self.apply_to(lag, &by_name).is_none());
        match (check.level, undecided, others.iter().max_by_key(|lag| lag.lag)) {
            (Level::Ok, Some(lag), _) => {
                check.detail = format!("it is unknown whether {} should be running", lag.group);
                (check.level, check.value) = (Level::Unknown, None);
            }
            (Level::Ok, None, Some(largest)) => {
                check.detail = format!("{} on {}, to which the limit does not apply", largest.group, largest.topic);
                check.value = Some(largest.lag as f64);
            }
            _ => {}
        }
        let has_failure = |lag: &GroupLag| by_name.get(&*lag.group).is_some_and(|group| group.level() == Level::Fail);
        let mut high = Vec::from_iter(limited.iter().filter(|lag| lag.lag > self.limits.lag && !has_failure(lag)));
        high.sort_rows_by(|a, b| a.group.cmp(&b.group).then(b.lag.cmp(&a.lag)));
        high.dedup_by(|a, b| a.group == b.group);
        (check, high.into_iter().map(|lag| self.finding(lag)).collect())
    }

    fn finding(&self, GroupLag { group, topic, lag, .. }: &GroupLag) -> Finding {
        let cause = format!("group {group} lags by {} on {topic}", count(*lag as usize, "record"));
        let subject = Subject::Group(group.clone());
        let next = SuggestedCommand::new("lag").arg(group);
        let evidence = Evidence::Limit { value: Some(*lag as f64), limit: self.limits.lag as f64, unit: Unit::Count };
        Finding { evidence, ..Finding::new(Kind::HighLag, subject, Severity::Fail, cause, next) }
    }
}

/// Compares the lags with the limits. `None` means that no broker listed its groups.
pub(crate) fn lag_check(lags: Option<&[GroupLag]>, limits: &Limits) -> Check {
    let empty = Check { limit: limits.lag as f64, ..Check::unknown(CheckId::Lag, "") };
    let Some(lags) = lags else {
        return Check { detail: "no broker lists its groups".to_owned(), ..empty };
    };

    let level = |lag: &GroupLag| {
        if lag.lag > limits.lag {
            Level::Fail
        } else if lag.lag > limits.lag_warn || lag.is_past_end {
            Level::Warn
        } else {
            Level::Ok
        }
    };
    let Some(worst) = lags.iter().min_by_key(|lag| (level(lag), std::cmp::Reverse(lag.lag))) else {
        return Check { level: Level::Ok, value: Some(0.0), ..empty };
    };

    let more = lags.iter().filter(|lag| level(lag) <= Level::Warn).count().saturating_sub(1);
    let mut detail = match worst {
        GroupLag { group, topic, is_past_end: true, .. } => {
            format!("{group} has an offset past the log end of {topic}")
        }
        GroupLag { lag: 0, .. } => String::new(),
        GroupLag { group, topic, .. } => format!("{group} on {topic}"),
    };
    if more > 0 {
        detail.push_str(&format!(" and {more} more"));
    }

    let level = level(worst);
    let next = (level != Level::Ok).then(|| SuggestedCommand::new("lag").arg(&worst.group).into());
    Check { level, value: Some(worst.lag as f64), detail, next, ..empty }
}

/// Returns the checks that sum up the verdicts. Unless `is_complete`, there may be other groups with a problem.
pub fn checks(groups: &[GroupVerdict], is_complete: bool) -> impl Iterator<Item = Check> + use<> {
    let rebalancing = Vec::from_iter(groups.iter().filter(|group| group.condition == Condition::Rebalancing));
    let loops = rebalancing.first().map(|first| Check {
        id: CheckId::RebalanceLoops,
        level: Level::Warn,
        value: Some(rebalancing.len() as f64),
        limit: 0.0,
        unit: Unit::Count,
        detail: first.sentence(),
        next: Some(SuggestedCommand::new("lag").arg(&first.group).into()),
    });
    [group::check(groups, is_complete)].into_iter().chain(loops)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::lag::Verdict;

    /// Returns the level of the check for a lag of 120,000 records, by default and with an explicit limit.
    fn levels(assessment: Option<Assessment>) -> [Level; 2] {
        let state =
            |assessment| PartitionState { topic: "t", partition: 0, lag: 120_000, assessment, verdict: Verdict::Ok };
        let groups = Vec::from_iter(assessment.map(|each| GroupVerdict::of("g", &[state(each)], Policy::DEFAULT)));
        let lag = GroupLag { group: "g".into(), topic: "t".into(), lag: 120_000, is_past_end: false };
        let measured = Vec::from_iter(assessment.is_none_or(|each| !each.is_uncommitted).then_some(lag));
        [Reach::Default, Reach::All].map(|reach| {
            let limits = RecordLimits { limits: &Limits::default(), reach, policy: Policy::DEFAULT };
            limits.compare(&measured, &groups).0.level
        })
    }

    fn running(condition: Condition) -> Assessment {
        Assessment { condition, should_run: true, ..Assessment::default() }
    }

    #[test]
    fn the_default_limit_applies_only_to_a_group_that_should_be_running_and_does_not_keep_up() {
        assert_eq!(levels(Some(running(Condition::Stopped))), [Level::Fail; 2]);
        assert_eq!(levels(Some(running(Condition::CatchingUp))), [Level::Ok, Level::Fail]);
        let inactive = Assessment { condition: Condition::Inactive, ..Assessment::default() };
        assert_eq!(levels(Some(inactive)), [Level::Ok, Level::Fail]);
        assert_eq!(levels(None), [Level::Unknown, Level::Fail]);
    }

    #[test]
    fn records_without_a_commit_count_unless_the_consumer_may_have_skipped_them() {
        let uncommitted = |condition| levels(Some(Assessment { is_uncommitted: true, ..running(condition) }));
        assert_eq!(uncommitted(Condition::Stalled), [Level::Fail; 2]);
        assert_eq!(uncommitted(Condition::Idle), [Level::Ok; 2]);
        assert_eq!(uncommitted(Condition::NoCommits), [Level::Ok, Level::Fail]);
    }
}
