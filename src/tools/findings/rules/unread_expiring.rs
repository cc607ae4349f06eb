//! Finds the groups whose unread records retention is forecast to delete.

use super::groups::cleared;
use crate::followed::FollowedGroup;
use crate::rule::{Input, Outcome};
use crate::snapshot::Unchecked;
use crate::{Finding, GroupVerdict, Kind};
use logbus_lag::Status;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    // A longer retention ends this while the group stays stalled.
    let is_measured = |_: &Finding, verdict: &GroupVerdict, group: &FollowedGroup| {
        input.snapshot.groups.followed.are_backlogs_current
            && verdict.condition.status() != Status::Unknown
            && group.partitions.iter().all(|partition| partition.has_lag)
    };

    let cleared = cleared::unless_open(input, |open| open.id.kind == Kind::UnreadExpiring, is_measured);
    Outcome::of(forecasts(input)).with_cleared(cleared)
}

pub(super) fn forecasts(input: &Input<'_>) -> Vec<Finding> {
    if input.snapshot.groups.unchecked == Some(Unchecked::Excluded) {
        return Vec::new();
    }
    input.snapshot.forecasts.iter().filter(|forecast| forecast.id.kind == Kind::UnreadExpiring).cloned().collect()
}
