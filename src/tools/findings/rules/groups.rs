//! Finds the groups that do not keep up, the declared services that are absent, and groups that ACLs have hidden.

pub(super) mod cleared;
pub(super) mod explained;
#[cfg(test)]
mod tests;

use crate::group::{and_more, left_out, unanswered, undecided};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::snapshot::{GroupFacts, Unchecked};
use crate::{Finding, GroupVerdict, Kind, Need, Severity, Subject, Unknown, UnknownKind};
use logbus_model::SuggestedCommand;
use logbus_ops::health::{Level, Unit};

/// The detail of a check that the user has excluded.
pub(super) const EXCLUDED: &str = "not checked because of --cluster-only";
/// The findings of verdicts that other rules report.
const OF_OTHER_RULES: [Kind; 3] = [Kind::UnreadDeleted, Kind::GroupRewound, Kind::GroupSubscriptionsDiffer];

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let groups = &input.snapshot.groups;
    let absent = |why: &str| Outcome::default().with_reading(Reading::absent(0.0, Unit::Count, why));
    match &groups.unchecked {
        Some(Unchecked::Excluded) => return absent(EXCLUDED),
        Some(Unchecked::NotRequested(why)) => return absent(why),
        Some(Unchecked::Failed(why)) => return absent(why).lacking([error(why.clone())]),
        None => {}
    }

    let mut outcome = Outcome::default();
    let causes = explained::Causes::of(input);
    for group in &groups.verdicts {
        for finding in group.findings.iter().filter(|finding| !OF_OTHER_RULES.contains(&finding.id.kind)) {
            causes.add(finding.clone(), group, &mut outcome);
        }
        // A single request to a busy leader may time out, so an earlier finding must confirm the outage.
        if causes.has_outage {
            outcome.effects.extend(group.outage.clone());
        }
    }
    outcome.findings.extend(groups.absent_services.iter().cloned());
    outcome.findings.extend(groups.has_lost_groups.then(groups_hidden));

    let unanswered = lacking_offsets(input).or_else(|| unanswered(&groups.verdicts).map(error));
    outcome
        .lacking(unanswered.into_iter().chain(awaiting_verdict(&groups.verdicts)))
        .with_cleared(cleared::recovered(input))
        .with_reading(reading(input))
}

/// Returns the verdicts, unless the groups were not checked.
pub(super) fn verdicts<'a>(input: &Input<'a>) -> &'a [GroupVerdict] {
    let groups = &input.snapshot.groups;
    if groups.unchecked.is_none() { &groups.verdicts } else { &[] }
}

/// Returns the findings of one kind that the verdicts have.
pub(super) fn findings_of(input: &Input<'_>, kind: Kind) -> Vec<Finding> {
    let all = verdicts(input).iter().flat_map(|group| &group.findings);
    all.filter(|finding| finding.id.kind == kind).cloned().collect()
}

/// Returns the reason why some groups, or some of their offsets, are unknown.
pub(super) fn lacking_offsets(input: &Input<'_>) -> Option<Unknown> {
    let GroupFacts { verdicts, is_complete, error: why, .. } = &input.snapshot.groups;
    let lacks_offsets = verdicts.iter().any(|group| group.lacks_offsets);

    // A poll that is late or has failed is a reason of its own, and leaves every group unknown.
    let is_needed = |need: &Need| matches!(need, Need::Groups | Need::Brokers | Need::Partitions);
    let stale = input.snapshot.gaps.iter().find(|gap| gap.is_stale && gap.needs.iter().any(is_needed));
    if let Some(gap) = stale.filter(|_| lacks_offsets || !is_complete) {
        return Some(gap.unknown.clone());
    }

    if !is_complete {
        let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        return Some(error(format!("not all groups could be checked{why}")));
    }
    if lacks_offsets {
        return unanswered(verdicts).map(error);
    }
    let blocked = verdicts.iter().find(|group| group.outage.is_some())?;
    Some(error(format!("cannot check group {}: a leader of its partitions did not respond", blocked.group)))
}

fn error(text: String) -> Unknown {
    Unknown::error(text).with_next(SuggestedCommand::new("lag"))
}

/// Describes the running groups that have no verdict yet. One without members can only be stopped, and scripts wait for
/// a healthy cluster after they reset it.
fn awaiting_verdict(groups: &[GroupVerdict]) -> Option<Unknown> {
    let is_awaited =
        |group: &&GroupVerdict| group.level() == Level::Unknown && group.may_have_members && !group.is_unanswered();
    let mut awaited = groups.iter().filter(is_awaited);

    let text = awaited.next()?.sentence() + &and_more(1 + awaited.count());
    Some(Unknown::new(UnknownKind::Undecided, text).with_next(SuggestedCommand::new("wait").flag("--until healthy")))
}

fn groups_hidden() -> Finding {
    let cause = "this principal has lost the Describe ACL on groups that it used to see".to_owned();
    let next = SuggestedCommand::new("doctor");
    let finding = Finding::new(Kind::GroupsHidden, Subject::Cluster, Severity::Warn, cause, next);
    Finding { effects: vec!["their problems are not reported".to_owned()], ..finding }
}

/// Counts the groups that do not keep up, and names the worst.
fn reading(input: &Input<'_>) -> Reading {
    let GroupFacts { verdicts, absent_services, is_complete, .. } = &input.snapshot.groups;
    let problems = Vec::from_iter(verdicts.iter().filter(|group| group.level() <= Level::Warn));
    let rank = |group: &&&GroupVerdict| (group.level() == Level::Fail, !is_guess(group), group.condition, group.lag);
    let expiring = super::unread_expiring::forecasts(input);
    let undecided = undecided(verdicts);

    let mut reading = if let Some(worst) = problems.iter().max_by_key(rank) {
        let summary = if is_guess(worst) { worst.findings[0].cause.clone() } else { worst.sentence() };
        Reading::count(problems.len(), 0, summary + &and_more(problems.len()))
    } else if !absent_services.is_empty() {
        Reading::of_findings(absent_services)
    } else if !expiring.is_empty() {
        Reading::of_findings(&expiring)
    } else if !is_complete {
        Reading::absent(0.0, Unit::Count, "not all groups could be checked")
    } else if undecided.is_some() {
        Reading::absent(0.0, Unit::Count, "")
    } else {
        Reading::count(0, 0, String::new())
    };

    let summary = Some(reading.detail).filter(|summary| !summary.is_empty());
    reading.detail = Vec::from_iter([summary, undecided, left_out(verdicts)].into_iter().flatten()).join("; ");
    reading
}

/// Returns whether a group has findings, and all of them are guesses.
fn is_guess(group: &GroupVerdict) -> bool {
    !group.findings.is_empty() && group.findings.iter().all(Finding::is_guess)
}
