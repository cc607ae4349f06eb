//! Explains why groups lag, and starts consumers where that helps.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Conclusion, Outcome, Result, Run, Runbook};
use crate::hook::Hook;
use logbus_actions::{list, next_with_connection_options};
use logbus_client::Cluster;
use logbus_findings::declarations::{LoadedPolicy, PolicyConfig};
use logbus_findings::forecasts::ExpiringBacklog;
use logbus_findings::group::{Cause, Reason};
use logbus_findings::{Condition, Finding, GroupVerdict, Kind, Next};
use logbus_lag::{Excuse, Policy, Status};
use logbus_model::{format, plural};
use logbus_ops::lag::TopicLag;
use logbus_watch::lag::{self, Measurement, Query, Sample};

/// Diagnoses lagging groups, and waits for those that can catch up.
pub struct ConsumerLag {
    /// The groups, or none for all.
    pub groups: Vec<String>,
    /// The acceptable lag on a topic, in records.
    pub max: u64,
    /// The time for which to measure rates.
    pub sample: Duration,
    /// What the profile says about groups.
    pub policy: PolicyConfig,
    /// The command that starts consumers of `$GROUP`.
    pub start_with: Option<Hook>,
}

impl Runbook for ConsumerLag {
    const NAME: &str = "consumer-lag";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let LoadedPolicy { policy, error } = self.policy.load(&run.cluster()).await;
        if let Some(error) = error {
            return Err(error.into());
        }

        let lags = self.measure(&run.cluster(), &self.groups, &policy).await?;
        if let (true, Some(shortfall)) = (lags.rows.is_empty(), lags.shortfalls.first()) {
            return Err(shortfall.clone().into_error().into());
        }

        let mut awaited = Vec::new();
        let mut short_of_consumers = BTreeSet::new();
        for (row, verdict) in lags.rows.iter().zip(lags.row_verdicts()) {
            if self.diagnose(run, row, &verdict) {
                awaited.push(row);
                short_of_consumers.extend(self.needs_consumers(row, &verdict).then_some(&row.group));
            }
        }

        run.findings.extend(findings(&lags).chain(lags.forecasts()));
        lags.forecast_shortfalls.iter().for_each(|shortfall| run.note(shortfall.fact.clone()));
        for finding in other_problems(&lags) {
            run.found(finding.to_string());
            suggest(run, &finding.next);
        }

        if awaited.is_empty() {
            return self.conclude(run, &lags, Outcome::Healthy).await;
        }
        for group in short_of_consumers {
            self.start_consumers(run, group, &policy).await?;
        }

        let groups = Vec::from_iter(BTreeSet::from_iter(awaited.iter().map(|row| row.group.clone())));
        let is_awaited = |now: &TopicLag| awaited.iter().any(|row| row.group == now.group && row.topic == now.topic);
        run.wait(&format!("the lag is at most {}", records(self.max)), async |cluster| {
            let now = self.measure(cluster, &groups, &policy).await?;
            // A lag also shrinks when its records are deleted.
            let behind =
                now.rows.iter().find(|row| is_awaited(row) && (self.is_problem(row) || row.deleted_unread > 0));
            Ok(behind.map(describe).or_else(|| unmeasured(&now, &groups)))
        })
        .await?;
        run.end_preview()?;
        let after = self.measure(&run.cluster(), &self.groups, &policy).await?;
        self.conclude(run, &after, Outcome::Fixed).await
    }
}

impl ConsumerLag {
    async fn measure(&self, cluster: &Cluster, groups: &[String], policy: &Policy) -> Result<Measurement> {
        let groups = (!groups.is_empty()).then_some(groups);
        let sample = |time| {
            lag::measure(cluster, Query { policy, needs_causes: true, ..Query::of(groups, Sample::Fixed(time)) })
        };
        let now = sample(Duration::ZERO).await?;
        // The advice depends on rates, and a stalled group may have any lag.
        let is_read = |row: &TopicLag| {
            !matches!(row.condition, Condition::Stopped | Condition::Inactive | Condition::Unsubscribed)
        };
        let needs_sample = now.rows.iter().any(|row| row.min_unread() > 0 && is_read(row));
        Ok(if needs_sample && !self.sample.is_zero() { sample(self.sample).await? } else { now })
    }

    fn is_problem(&self, row: &TopicLag) -> bool {
        if row.assessments.iter().all(|verdict| verdict.excuse == Some(Excuse::NeverCommitted)) {
            return false;
        }

        let is_over = row.min_unread().unsigned_abs() > self.max && row.condition > Condition::Idle;
        // The lag of a stopped group matters only above `max`, or above its limit in time.
        let fails = row.assessments.iter().any(|verdict| verdict.failure.is_some());
        is_over || fails || condition(row) > Condition::Stopped || has_expired(row)
    }

    fn needs_consumers(&self, row: &TopicLag, verdict: &GroupVerdict) -> bool {
        self.is_problem(row) && remedy(row, verdict.cause.as_ref()) == Remedy::Start
    }

    /// Reports a group's lag on one topic. Returns whether to wait for it.
    fn diagnose(&self, run: &mut Run<'_>, row: &TopicLag, verdict: &GroupVerdict) -> bool {
        if !self.is_problem(row) {
            if condition(row).status() != Status::Ok
                || matches!(row.condition, Condition::Unsubscribed | Condition::Inactive)
            {
                run.note(describe(row));
            }
            if row.condition == Condition::Unsubscribed {
                let text = format!("if {} has left {} for good, delete its offsets there", row.group, row.topic);
                run.suggest(&text, &logbus_findings::group::delete_offsets(&row.group, &row.topic));
            }
            return false;
        }

        let cause = verdict.cause.as_ref();
        run.found(describe(row));
        if let Some(sentence) = cause.and_then(|cause| cause.sentence.as_ref()) {
            run.found(format!("{}: {sentence}", row.group));
        }

        match remedy(row, cause) {
            Remedy::Wait => return true,
            Remedy::Start if self.start_with.is_some() => return true,
            Remedy::Start => {
                let more = row.partitions.len().saturating_sub(row.members).max(1);
                run.next(format!("start consumers of {}, up to {more} more (--start-with does it)", row.group));
                if matches!(condition(row), Condition::Inactive | Condition::Pending) {
                    run.next("check first that none is running: one that uses assign() is not a member");
                }
            }
            Remedy::Manual => {
                if let Some(caution) = cause.and_then(|cause| cause.caution.as_ref()) {
                    run.note(caution);
                }
                suggest(run, &verdict.next());
            }
        }
        false
    }

    async fn start_consumers(&self, run: &mut Run<'_>, group: &str, policy: &Policy) -> Result<()> {
        let Some(hook) = &self.start_with else { return Ok(()) };
        // An earlier hook may have started these consumers too.
        if run.changed {
            let now = self.measure(&run.cluster(), &[group.to_owned()], policy).await?;
            let mut verdicts = now.rows.iter().zip(now.row_verdicts());
            if now.shortfalls.is_empty() && !verdicts.any(|(row, verdict)| self.needs_consumers(row, &verdict)) {
                run.note(format!("{group} no longer needs more consumers"));
                return Ok(());
            }
        }
        run.hook(&format!("start consumers of {group}"), hook, &[("GROUP", group)]).await
    }

    async fn conclude(&self, run: &Run<'_>, lags: &Measurement, success: Outcome) -> Result<Conclusion> {
        let mut behind = BTreeSet::from_iter(lags.rows.iter().filter(|r| self.is_problem(r)).map(|r| r.group.clone()));
        behind.extend(other_problems(lags).iter().map(|finding| finding.id.subject.to_string()));
        if !behind.is_empty() {
            return Ok(Outcome::Unresolved.because(format!("groups that need attention: {}", list(behind))));
        }
        let view = run.cluster().visibility().await?.ignoring_cluster();
        let undecided = lags.rows.iter().find(|row| row.members > 0 && row.condition == Condition::Pending);
        let gap = unmeasured(lags, &self.groups)
            .or(undecided.map(describe))
            .or(view.gap().filter(|_| self.groups.is_empty()));
        let scope = if view.all_topics { "" } else { " on the topics that this principal may describe" };
        let groups = plural(BTreeSet::from_iter(lags.rows.iter().map(|row| &row.group)).len(), "group");
        Ok(match gap {
            Some(gap) => Outcome::Unknown.because(gap),
            None => success.because(format!("checked {groups}{scope}; none lags by more than {}", records(self.max))),
        })
    }
}

/// What the runbook can do about a lag.
#[derive(Debug, PartialEq, Eq)]
enum Remedy {
    /// The group may catch up by itself.
    Wait,
    /// More consumers help.
    Start,
    /// Only the user can end it. The runbook never skips records.
    Manual,
}

fn remedy(row: &TopicLag, cause: Option<&Cause>) -> Remedy {
    let reason = cause.and_then(|cause| cause.reason);
    match condition(row) {
        _ if has_expired(row) => Remedy::Manual,
        _ if matches!(reason, Some(Reason::NoMembers | Reason::TooFewConsumers)) => Remedy::Start,
        // An ignored group has no cause, and the user may have named it.
        Condition::Stopped | Condition::BetweenRuns | Condition::Inactive => Remedy::Start,
        Condition::Pending if row.members == 0 && row.records_out_per_second <= Some(0.0) => Remedy::Start,
        Condition::Pending | Condition::Rewound => Remedy::Wait,
        condition if condition.status() == Status::Ok => Remedy::Wait,
        _ => Remedy::Manual,
    }
}

fn findings(lags: &Measurement) -> impl Iterator<Item = Finding> {
    lags.by_group().flat_map(|rows| lags.verdict(&rows[0].group).findings)
}

/// Returns the problems that a small lag does not rule out: records that are lost or about to be, and a shared group.
fn other_problems(lags: &Measurement) -> Vec<Finding> {
    let is_other = |found: &Finding| matches!(found.id.kind, Kind::UnreadDeleted | Kind::GroupSubscriptionsDiffer);

    let imminent = lags.expiring.iter().filter(|backlog| backlog.forecast.in_ms == 0);
    findings(lags).filter(is_other).chain(imminent.map(ExpiringBacklog::finding)).collect()
}

fn suggest(run: &mut Run<'_>, next: &Next) {
    run.next(next_with_connection_options(next, &run.context.command_options));
}

/// Returns whether a consumer that starts now would find its offset deleted, and follow `auto.offset.reset`.
fn has_expired(row: &TopicLag) -> bool {
    row.deleted_unread > 0 && row.members == 0
}

fn condition(row: &TopicLag) -> Condition {
    row.assessments.iter().map(logbus_lag::Assessment::shown).max().unwrap_or(row.condition)
}

/// Names a lag that could not be measured, and so may be of any size.
fn unmeasured(lags: &Measurement, named: &[String]) -> Option<String> {
    if let Some(shortfall) = lags.shortfalls.first() {
        return Some(shortfall.fact.clone());
    }
    if let Some(row) = lags.rows.iter().find(|row| row.unknown_partitions() > 0) {
        return Some(describe(row));
    }
    let missing = named.iter().find(|group| lags.rows.iter().all(|row| row.group != **group))?;
    Some(format!("group {missing} has no committed offsets and no subscription"))
}

fn describe(row: &TopicLag) -> String {
    let bound = if row.lag.is_some() { "" } else { "at least " };
    let lag = records(row.min_unread().unsigned_abs());
    let drains = row.drains_in_ms.map(|ms| format!(", drains in {}", format::millis(ms)));
    format!("{} lags by {bound}{lag} on {}; {}{}", row.group, row.topic, row.describe(), drains.unwrap_or_default())
}

fn records(count: u64) -> String {
    plural(format::grouped(count), "record")
}

#[cfg(test)]
mod tests;
