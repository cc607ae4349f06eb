//! Applies the limits in records to the lags of the groups.
//!
//! Those limits are thresholds of `health`. They start no alert, because a harmless burst can exceed them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::count;
use crate::group::{CATCH_UP_ADVICE, PartitionState, with_reason};
use crate::reading::Reading;
use crate::{CheckId, Completeness, Evidence, Finding, GroupVerdict, Kind, Severity, Subject};
use logbus_lag::{Assessment, Condition, Policy, Status};
use logbus_model::SortRows as _;
use logbus_ops::health::{GroupLag, Limits, Unit};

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
pub(crate) struct RecordLimits<'a> {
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

    /// Returns the reading of the lags in records, and a finding for each group that exceeds a limit. `measured` is
    /// `None` if no broker listed its groups.
    pub(crate) fn evaluate(&self, measured: Option<&[GroupLag]>, groups: &[GroupVerdict]) -> (Reading, Vec<Finding>) {
        let Some(measured) = measured else {
            let why = "no broker lists its groups";
            return (Reading::unanswered(CheckId::Lag, self.limits.lag as f64, Unit::Count, why), Vec::new());
        };

        let by_name = BTreeMap::from_iter(groups.iter().map(|group| (&*group.group, group)));
        let is_limited = |lag: &GroupLag| !self.is_notable(lag) || self.apply_to(lag, &by_name) == Some(true);
        let (mut limited, others): (Vec<_>, Vec<_>) = self.lags(measured, groups).into_iter().partition(is_limited);
        limited.sort_rows_by_key(|lag| (self.severity(lag).is_none(), self.severity(lag), Reverse(lag.lag)));

        let mut seen = BTreeSet::new();
        let worst_of_each = limited.iter().filter(|lag| seen.insert(&lag.group));
        let findings =
            Vec::from_iter(worst_of_each.map_while(|lag| self.finding(lag, by_name.get(&*lag.group).copied())));

        let mut reading = self.reading(&limited);
        if findings.is_empty() {
            if let Some(undecided) = others.iter().find(|lag| self.apply_to(lag, &by_name).is_none()) {
                reading.detail = format!("it is unknown whether {} should be running", undecided.group);
                reading.value = None;
                reading.completeness = Completeness::Pending;
            } else if let Some(largest) = others.iter().max_by_key(|lag| lag.lag) {
                reading.detail = format!("{} on {}, to which the limit does not apply", largest.group, largest.topic);
                reading.value = Some(largest.lag as f64);
                reading.is_exempt = true;
            }
        }
        (reading, findings)
    }

    fn warning_limit(&self) -> u64 {
        // A healthy backfill exceeds the default of the warning, and the verdicts warn of every unhealthy group.
        if self.reach == Reach::Default { self.limits.lag } else { self.limits.lag_warn }
    }

    fn severity(&self, lag: &GroupLag) -> Option<Severity> {
        if lag.lag > self.limits.lag {
            Some(Severity::Fail)
        } else if lag.lag > self.warning_limit() || lag.is_past_end {
            Some(Severity::Warn)
        } else {
            None
        }
    }

    /// Shows the first of the lags, which are sorted worst first.
    fn reading(&self, lags: &[GroupLag]) -> Reading {
        let mut detail = match lags.first() {
            Some(GroupLag { group, topic, is_past_end: true, .. }) => {
                format!("{group} has an offset past the log end of {topic}")
            }
            None | Some(GroupLag { lag: 0, .. }) => String::new(),
            Some(GroupLag { group, topic, .. }) => format!("{group} on {topic}"),
        };
        if let more @ 1.. = lags.iter().skip(1).filter(|lag| self.severity(lag).is_some()).count() {
            detail.push_str(&format!(" and {more} more"));
        }

        let worst = lags.first().map_or(0, |lag| lag.lag);
        Reading::new(CheckId::Lag, worst as f64, self.limits.lag as f64, Unit::Count, detail)
    }

    fn finding(&self, measured: &GroupLag, verdict: Option<&GroupVerdict>) -> Option<Finding> {
        let severity = self.severity(measured)?;
        let GroupLag { group, topic, lag, .. } = measured;
        let limit = if severity == Severity::Fail { self.limits.lag } else { self.warning_limit() };
        let (kind, cause) = if *lag > limit {
            (Kind::HighLag, format!("group {group} lags by {} on {topic}", count(*lag as usize, "record")))
        } else {
            (Kind::GroupPastEnd, format!("group {group} has an offset past the log end of {topic}"))
        };

        // The cause is about the group's worst partition, which may be in another topic.
        let is_about_topic = |verdict: &&GroupVerdict| verdict.worst.as_ref().is_some_and(|(name, _)| name == topic);
        let why = verdict.filter(is_about_topic).and_then(|verdict| verdict.cause.as_ref());
        let cause = with_reason(cause, why.and_then(|why| why.sentence.as_deref()));
        let effects = Vec::from_iter(why.and_then(|why| why.caution.clone()));
        let next = why.map_or(CATCH_UP_ADVICE, |why| &why.next);

        let subject = Subject::Group(group.clone());
        let reason = why.and_then(|why| why.reason);
        let evidence =
            Evidence::GroupLimit { value: Some(*lag as f64), limit: limit as f64, unit: Unit::Count, reason };
        Some(Finding { evidence, effects, ..Finding::new(kind, subject, severity, cause, next) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::details::Details;
    use logbus_ops::health::Level;

    /// Returns the level of the check for a lag of 120,000 records, by default and with an explicit limit.
    fn levels(assessment: Option<Assessment>) -> [Level; 2] {
        let verdict = |assessment| {
            let states = [PartitionState::for_test(0, 120_000, assessment)];
            GroupVerdict::of("g", &states, Details::default(), Policy::DEFAULT)
        };
        let groups = Vec::from_iter(assessment.map(verdict));
        let lag = GroupLag { group: "g".into(), topic: "t".into(), lag: 120_000, is_past_end: false };
        let measured = Vec::from_iter(assessment.is_none_or(|each| !each.is_uncommitted).then_some(lag));
        [Reach::Default, Reach::All].map(|reach| {
            let limits = RecordLimits { limits: &Limits::default(), reach, policy: Policy::DEFAULT };
            let (reading, findings) = limits.evaluate(Some(&measured), &groups);
            crate::checks::check(&reading, &findings).level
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
