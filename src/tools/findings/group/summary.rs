//! Sentences that sum up the verdicts on several groups.

use super::{Condition, GroupVerdict};
use crate::cluster::count;
use logbus_ops::health::Level;

/// Counts all groups but the one that a sentence names.
pub(crate) fn and_more(all: usize) -> String {
    if all > 1 { format!(", and {} more", all - 1) } else { String::new() }
}

/// Describes the groups of which an error hides whether they fail.
pub(crate) fn unanswered(groups: &[GroupVerdict]) -> Option<String> {
    let mut unanswered = groups.iter().filter(|group| group.is_unanswered());
    let first = unanswered.next()?;
    let why = first.unproven.clone().unwrap_or_else(|| format!("cannot check group {}: {}", first.group, first.text));

    Some(match unanswered.count() {
        0 => why,
        others => format!("{why}; the status of {} is unknown too", count(others, "other group")),
    })
}

/// Describes the groups whose status is unknown.
pub fn undecided(groups: &[GroupVerdict]) -> Option<String> {
    let all = groups.iter().filter(|group| group.level() == Level::Unknown);
    let worst = all.clone().max_by_key(|group| (group.condition, group.lag))?;
    Some(format!("{}: {}{}", worst.group, worst.text, and_more(all.count())))
}

/// Counts the groups that can have no finding, as in `2 groups inactive, 1 group ignored`.
pub fn left_out(groups: &[GroupVerdict]) -> Option<String> {
    let inactive = groups.iter().filter(|group| group.is_inactive()).count();
    let ignored = groups.iter().filter(|group| group.condition == Condition::Ignored).count();
    let counts = [(inactive, "inactive"), (ignored, "ignored")].into_iter().filter(|(groups, _)| *groups > 0);
    counts.map(|(groups, state)| format!("{} {state}", count(groups, "group"))).reduce(|a, b| format!("{a}, {b}"))
}
