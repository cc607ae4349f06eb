//! Decides which lags the limit in records applies to. A fast consumer that commits rarely always has a large one.

use logbus_lag::{Assessment, Condition, Policy, Status};
use logbus_ops::health::{self, Check, CheckId, Facts, GroupLag, Level, Limits};
use logbus_ops::lag::AssessedLag;

/// The lags that a limit in records applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The user chose the limit, so it applies to every topic that a group reads.
    All,
    /// Those of groups that are not known to keep up. A single run cannot wait for more evidence.
    Unproven,
    /// Those of groups that are known not to keep up.
    Failing,
}

impl Reach {
    /// Returns whether the limit does not apply to a group's lag on a topic with these partitions.
    pub fn exempts<'a>(
        self,
        group: &str,
        partitions: impl IntoIterator<Item = &'a Assessment>,
        policy: &Policy,
    ) -> bool {
        let is_exempt = |verdict: &Assessment| match self {
            Reach::All => verdict.condition == Condition::Unsubscribed,
            // That has the finding about its broker.
            _ if verdict.condition.is_outage() => true,
            Reach::Unproven => verdict.condition.status() == Status::Ok,
            Reach::Failing => verdict.condition.status() <= Status::Unknown || verdict.is_presumed,
        };
        let has_own_limit = self != Reach::All && policy.max_lag_ms(group).is_some();
        let mut partitions = partitions.into_iter().peekable();
        policy.ignores(group) || partitions.peek().is_some() && (has_own_limit || partitions.all(is_exempt))
    }

    /// Returns whether the records of a partition without a commit count. A consumer may have skipped old ones.
    fn counts_uncommitted(self, verdict: &Assessment) -> bool {
        let may_be_skipped = verdict.condition == Condition::NoCommits && self != Reach::All;
        verdict.is_uncommitted && verdict.condition.status() >= Status::Warn && !may_be_skipped
    }
}

/// Adds the unread records of partitions without a commit. The lag check starts from committed offsets, and misses them.
pub fn add_uncommitted(facts: &mut Facts, checks: &mut [Check], limits: &Limits, rows: &[AssessedLag], reach: Reach) {
    let check = checks.iter_mut().find(|check| check.id() == Some(CheckId::Lag));
    let Some((check, lags)) = check.zip(facts.lags.as_mut()) else { return };
    for row in rows {
        let counted = row.assessed().filter(|(_, verdict)| reach.counts_uncommitted(verdict));
        let lag @ 1.. = counted.filter_map(|(partition, _)| partition.lag).sum::<i64>().unsigned_abs() else {
            continue;
        };
        match lags.iter_mut().find(|known| known.group == row.group && known.topic == row.topic) {
            Some(known) => known.lag += lag,
            None => lags.push(GroupLag { group: row.group.clone(), topic: row.topic.clone(), lag, is_past_end: false }),
        }
    }
    let revised = health::lag_check(Some(lags), limits);
    if revised.level <= check.level.min(Level::Warn) && revised.value > check.value {
        *check = revised;
    }
}

/// Takes the exempt lags out of the facts and the lag check. Unless `is_complete`, there may be lags that are unknown.
pub fn exempt(
    facts: &mut Facts,
    checks: &mut [Check],
    limits: &Limits,
    is_complete: bool,
    is_exempt: impl Fn(&GroupLag) -> bool,
) {
    let check = checks.iter_mut().find(|check| check.id() == Some(CheckId::Lag) && check.level <= Level::Warn);
    let Some((check, lags)) = check.zip(facts.lags.as_mut()) else { return };
    let is_notable = |lag: &GroupLag| lag.lag > limits.lag_warn.min(limits.lag) || lag.is_past_end;
    let exempt = Vec::from_iter(lags.extract_if(.., |lag| is_notable(lag) && is_exempt(lag)));
    let Some(largest) = exempt.iter().max_by_key(|lag| lag.lag) else { return };
    *check = health::lag_check(Some(lags), limits);
    match check.level {
        Level::Ok if is_complete => {
            check.detail = format!("{} on {}, to which the limit does not apply", largest.group, largest.topic);
            check.value = Some(largest.lag as f64);
        }
        Level::Ok => {
            (check.level, check.value, check.detail) = (Level::Unknown, None, "some lags are unknown".to_owned())
        }
        _ if is_complete => {}
        _ => check.detail += "; this is a lower bound, because some lags are unknown",
    }
}

/// Removes the check of rebalance loops unless a verdict agrees. It also counts jobs and ignored groups.
pub fn confirm_loops(checks: &mut Vec<Check>, groups: &[crate::GroupVerdict]) {
    let has_loop = groups.is_empty() || groups.iter().any(|group| group.condition == Condition::Rebalancing);
    checks.retain(|check| has_loop || check.id() != Some(CheckId::RebalanceLoops));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_without_a_commit_count_unless_the_consumer_may_have_skipped_them() {
        let counts = |condition| {
            let verdict = Assessment { condition, is_uncommitted: true, ..Assessment::default() };
            [Reach::Unproven, Reach::All].map(|reach| reach.counts_uncommitted(&verdict))
        };
        assert_eq!([counts(Condition::Stopped), counts(Condition::Stalled)], [[true; 2]; 2]);
        assert_eq!([counts(Condition::Idle), counts(Condition::Pending)], [[false; 2]; 2]);
        assert_eq!(counts(Condition::NoCommits), [false, true]);
    }
}
