//! Decides which groups are known not to have a problem. A group without a finding may only lack evidence.

use std::collections::BTreeSet;

use crate::followed::FollowedGroup;
use crate::rule::{Cleared, Input};
use crate::snapshot::{Snapshot, Unchecked};
use crate::{Condition, Evidence, Finding, GroupVerdict, Kind, Subject};
use logbus_lag::Role;

/// Returns the groups that have a verdict, and whose open findings about their progress are proven to be over.
pub(in crate::rules) fn recovered(input: &Input<'_>) -> Cleared {
    let snapshot = input.snapshot;
    let is_proven = |open: &Finding| !(open.is_guess() || open.is_presumed() || open.is_threshold());
    let is_about_progress = |open: &Finding| {
        let has_partition = matches!(open.evidence, Evidence::Group { .. } | Evidence::Late { .. });
        has_partition && is_proven(open) && !matches!(open.id.kind, Kind::GroupRewound | Kind::GroupNoCommits)
    };

    unless_open(input, is_about_progress, |open, _, group| has_recovered(snapshot, open, group))
}

/// Returns the groups that have a verdict. That ends a problem which every verdict would show.
pub(in crate::rules) fn with_verdict(input: &Input<'_>, kind: Kind) -> Cleared {
    unless_open(input, |open| open.id.kind == kind, |_, verdict, _| verdict.condition != Condition::Unknown)
}

/// Returns the groups that have a verdict or were deleted. For one with an open finding that `is_own`, `is_over` decides.
pub(in crate::rules) fn unless_open(
    input: &Input<'_>,
    is_own: impl Fn(&Finding) -> bool,
    is_over: impl Fn(&Finding, &GroupVerdict, &FollowedGroup) -> bool,
) -> Cleared {
    let snapshot = input.snapshot;
    let groups = &snapshot.groups;
    match groups.unchecked {
        Some(Unchecked::Excluded | Unchecked::NotRequested(_)) => return Cleared::default(),
        Some(Unchecked::Failed(_)) => return Cleared::nothing(),
        None => {}
    }

    let is_cleared = |open: &Finding, id: &str| {
        let verdict = groups.verdicts.binary_search_by(|verdict| verdict.group.as_str().cmp(id));
        let known = verdict.ok().map(|at| &groups.verdicts[at]).zip(groups.followed.groups.get(id));
        match known {
            _ if snapshot.policy.ignores(id) => true,
            _ if awaits_first_commit(snapshot, open, id) => false,
            None => is_deleted(snapshot, open),
            // Recreating its topic takes a group's offsets away, and repairs nothing.
            Some((_, group)) if group.partitions.is_empty() && !group.has_members => false,
            Some((verdict, group)) => is_over(open, verdict, group),
        }
    };

    // The open findings come first: an idle or unavailable partition does not keep the problem of another one open.
    let mut cleared = BTreeSet::new();
    let mut unknown = BTreeSet::new();
    for open in snapshot.open.iter() {
        let Subject::Group(id) = &open.id.subject else { continue };
        if is_own(open) || !groups.followed.groups.contains_key(id) {
            let set = if is_cleared(open, id) { &mut cleared } else { &mut unknown };
            set.insert(id.as_str());
        }
    }
    for verdict in &groups.verdicts {
        if verdict.condition == Condition::Unknown && !cleared.contains(&*verdict.group) {
            unknown.insert(&verdict.group);
        }
    }

    let subject = |id: &str| Subject::Group(id.to_owned());
    // A restarted daemon does not know which groups it used to see.
    let sees_groups = !groups.verdicts.is_empty() || !groups.followed.is_partial_view;
    if groups.followed.is_listing_complete {
        let cluster = (!sees_groups).then_some(Subject::Cluster);
        return Cleared::AllBut(unknown.into_iter().map(subject).chain(cluster).collect());
    }

    let listed = groups.verdicts.iter().map(|verdict| verdict.group.as_str());
    let known = listed.chain(cleared).filter(|id| !unknown.contains(id));
    Cleared::Only(known.map(subject).chain((!groups.verdicts.is_empty()).then_some(Subject::Cluster)).collect())
}

/// Returns whether a group that is not listed was deleted. A poller notices if ACLs hide a group that it has seen, but
/// it has not seen the group of a restored finding.
fn is_deleted(snapshot: &Snapshot, open: &Finding) -> bool {
    let followed = &snapshot.groups.followed;
    followed.is_listing_complete && !(followed.is_partial_view && open.is_restored())
}

/// Returns whether the partition of an open finding has recovered. The others matter only while their verdict is still
/// to come.
pub(in crate::rules) fn has_recovered(snapshot: &Snapshot, open: &Finding, group: &FollowedGroup) -> bool {
    let followed = &snapshot.groups.followed;
    let mut verdicts = group.partitions.iter().map(|partition| &partition.assessment);
    let is_repaired = |at: (&str, i32)| match group.partition(at) {
        Some(partition) => partition.assessment.is_recovered,
        // Its offset was deleted, unless ACLs hide it now.
        None => !followed.is_partial_view || !followed.missing_topics.contains(at.0),
    };

    group.is_described
        && open.partition().is_none_or(is_repaired)
        && !verdicts.any(|verdict| !verdict.is_recovered && verdict.condition == Condition::Pending)
}

/// Kafka keeps no trace of a group that never committed, so the absence of a declared service is no recovery.
fn awaits_first_commit(snapshot: &Snapshot, open: &Finding, id: &str) -> bool {
    let Some(at) = open.partition().filter(|_| open.is_uncommitted()) else { return false };
    let followed = &snapshot.groups.followed;
    let group = followed.groups.get(id);

    let is_service = snapshot.policy.expectation(id).role == Some(Role::Service);
    // A group with members and partitions has a verdict, which decides.
    let has_verdict = group.is_some_and(|group| group.has_members && !group.partitions.is_empty());
    let has_committed = group.and_then(|group| group.partition(at)?.committed).is_some();

    is_service && !followed.missing_topics.contains(at.0) && !has_verdict && !has_committed
}
