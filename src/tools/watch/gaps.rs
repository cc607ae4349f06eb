//! What the polls lack. No check that needs a missing part passes, and no stale part clears a finding.

use super::inventory::survey;
use super::partition::Trust;
use super::parts::Part;
use super::samples::BrokerStatus;
use super::snapshot::ClusterSnapshot;
use super::status::ESSENTIAL_PARTS;
use logbus_client::Visibility;
use logbus_findings::snapshot::Unchecked;
use logbus_findings::{Gap, Need, Unknown, UnknownKind};
use logbus_model::{OFFSETS_TOPIC, plural};

/// The reason that stands for an outage. Its finding has the details.
pub(crate) const OUTAGE: &str = "some nodes do not respond";
/// The reason that stands for a survey that is still to come.
pub(crate) const NO_SURVEY: &str = "waiting for the health checks";

/// The evidence that comes from every broker.
const OF_ALL_BROKERS: [Need; 7] =
    [Need::Brokers, Need::Partitions, Need::MinIsr, Need::Sizes, Need::Nodes, Need::Sample, Need::Plans];
/// The evidence that is out of date without an active controller.
const OF_CONTROLLER: [Need; 4] = [Need::Partitions, Need::MinIsr, Need::Groups, Need::Nodes];
/// The evidence of a survey.
const SURVEYED: [Need; 8] =
    [Need::Nodes, Need::Sample, Need::Plans, Need::Loads, Need::Configs, Need::Retention, Need::Producers, Need::Probe];

/// Returns all that is missing.
pub(crate) fn all(cluster: &ClusterSnapshot, trust: &Trust) -> Vec<Gap> {
    let outage = || Unknown::error(OUTAGE);
    if cluster.seen.unreachable_since().is_some() {
        let polled = Part::ALL.into_iter().flat_map(needs).copied();
        return vec![stale(&Vec::from_iter(polled.chain(SURVEYED)), outage())];
    }

    let mut gaps = Vec::new();
    let has_controller = cluster.snapshot.leaderless.is_none();
    if !has_controller {
        gaps.push(stale(&OF_CONTROLLER, outage()));
    }
    if !has_controller || cluster.snapshot.brokers.iter().any(|broker| broker.standing == BrokerStatus::Silent) {
        gaps.push(partial(&OF_ALL_BROKERS, outage()));
    }

    for part in Part::ALL.into_iter().filter(|part| is_polled(cluster, *part)) {
        gaps.extend(of_part(cluster, trust, part));
    }
    if is_polled(cluster, Part::Groups)
        && let count @ 1.. = unavailable_offsets_partitions(cluster)
    {
        let text = format!("groups may be missing: {} of {OFFSETS_TOPIC} unavailable", plural(count, "partition"));
        gaps.push(partial(&[Need::Groups], Unknown::error(text)));
    }
    if cluster.history.notices.is_none() {
        gaps.push(stale(&[Need::Notices], Unknown::new(UnknownKind::Undecided, "waiting for the storage notices")));
    }

    if survey::current(cluster).is_none() {
        let has_outage = !has_controller || !trust.away.is_empty();
        let unknown = match cluster.history.survey.as_ref().and_then(|result| result.error.as_ref()) {
            Some(why) if !has_outage => Unknown::error(format!("cannot run the health checks: {why}")),
            _ => Unknown::new(UnknownKind::Pending, NO_SURVEY),
        };
        gaps.push(stale(&SURVEYED, unknown));
    }

    gaps.extend(hidden(cluster));
    gaps
}

/// Returns whether a part is expected. A single run needs no history, and reports on the groups itself.
fn is_polled(cluster: &ClusterSnapshot, part: Part) -> bool {
    match (&cluster.history.single_run, part) {
        (Some(_), Part::Ends) => false,
        (Some(run), Part::Groups | Part::Waiting) => run.has_polled_groups,
        _ => true,
    }
}

/// Returns the evidence that is out of date without a part.
const fn needs(part: Part) -> &'static [Need] {
    match part {
        Part::Brokers => &[Need::Brokers, Need::Partitions, Need::Notices],
        Part::Partitions => &[Need::Partitions],
        Part::Ends => &[Need::Ends],
        Part::Groups => &[Need::Groups],
        Part::Sizes => &[Need::Sizes, Need::Tiers],
        Part::Settings => &[Need::MinIsr],
        Part::Waiting | Part::Moves | Part::Quorum | Part::Transactions => &[],
    }
}

fn of_part(cluster: &ClusterSnapshot, trust: &Trust, part: Part) -> Vec<Gap> {
    let mut gaps = Vec::new();
    if let Some(since) = cluster.seen.failing(part) {
        gaps.push(stale(needs(part), Unknown::error(format!("cannot fetch {}: {}", part.name(), since.why))));
    } else if !cluster.is_fresh(part) {
        let kind = if ESSENTIAL_PARTS.contains(&part) { UnknownKind::Pending } else { UnknownKind::Undecided };
        gaps.push(stale(needs(part), Unknown::new(kind, format!("waiting for {}", part.name()))));
    }

    // A broker that is down has a finding of its own.
    let shortfalls = cluster.seen.shortfalls_of(part).iter();
    let unexplained = shortfalls.filter(|shortfall| shortfall.broker.is_none_or(|id| !trust.away.contains(&id)));
    gaps.extend(unexplained.map(|each| partial(needs(part), Unknown::error(format!("missing {}", each.fact)))));
    gaps
}

/// Returns what ACLs or grants hide.
fn hidden(cluster: &ClusterSnapshot) -> Option<Gap> {
    let survey = survey::current(cluster);
    let mut view = survey.and_then(|survey| survey.partial_view).unwrap_or(Visibility::COMPLETE);
    let run = cluster.history.single_run.as_ref();
    let has_groups = run.is_none_or(|run| run.unchecked_groups != Some(Unchecked::Excluded));
    if !has_groups {
        view = view.ignoring_groups();
    }

    let hides_configs = survey.is_some_and(|survey| survey.hides_configs);
    let text = match view.gap() {
        Some(text) => text,
        None if hides_configs => "the view is partial: the configs of some topics cannot be read".to_owned(),
        None if cluster.is_partial_view() => "a part of the cluster is hidden".to_owned(),
        None => return None,
    };

    let mut needs = Vec::new();
    needs.extend((!view.all_topics).then_some(Need::Partitions));
    needs.extend(hides_configs.then_some(Need::MinIsr));
    needs.extend((has_groups && !(view.all_topics && view.all_groups)).then_some(Need::Groups));
    Some(partial(&needs, Unknown::new(UnknownKind::Hidden, text)))
}

fn stale(needs: &[Need], unknown: Unknown) -> Gap {
    Gap { needs: needs.to_vec(), unknown, is_stale: true }
}

fn partial(needs: &[Need], unknown: Unknown) -> Gap {
    Gap { needs: needs.to_vec(), unknown, is_stale: false }
}

/// Describes the failed poll and the gaps of one on-demand part.
pub fn part_warnings(cluster: &ClusterSnapshot, part: Part) -> Vec<String> {
    let unknown = of_part(cluster, &Trust::of(cluster), part).into_iter().map(|gap| gap.unknown);
    unknown.filter(|unknown| unknown.kind == UnknownKind::Error).map(|unknown| unknown.text).collect()
}

/// Counts the unavailable partitions of the offsets topic. The groups stored in them cannot even be listed.
pub fn unavailable_offsets_partitions(cluster: &ClusterSnapshot) -> usize {
    let away = Trust::of(cluster).away;
    let kept = cluster.snapshot.topics.iter().filter(|t| t.name == OFFSETS_TOPIC).flat_map(|t| &t.partitions);
    kept.filter(|p| p.leader.is_none_or(|id| away.contains(&id))).count()
}
