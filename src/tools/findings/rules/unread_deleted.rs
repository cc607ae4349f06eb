//! Finds the groups whose records were deleted before they read them.

use super::groups::{cleared, findings_of};
use crate::followed::FollowedGroup;
use crate::rule::{Input, Outcome};
use crate::{Finding, Kind};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let cleared = cleared::unless_open(
        input,
        |open| open.id.kind == Kind::UnreadDeleted,
        |open, _, group| is_retained(open, group) || cleared::has_recovered(input.snapshot, open, group),
    );
    Outcome::of(findings_of(input, Kind::UnreadDeleted)).with_cleared(cleared)
}

/// Moving the offsets to the log start ends the loss, even while the group stays stalled.
fn is_retained(open: &Finding, group: &FollowedGroup) -> bool {
    let partition = open.partition().and_then(|at| group.partition(at));
    group.is_described && partition.is_some_and(|p| p.start.is_some() && p.committed >= p.start)
}
