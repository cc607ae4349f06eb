//! The metrics of consumer groups.

use super::Source::{Cluster, Group, GroupTopic, GroupTopics, Total};
use super::view::View;
use super::{Family, OWN_LABELS, gauge, like};
use crate::metrics::broker_names as names;
use crate::metrics::prometheus::Samples;
use logbus_findings::{Condition, group};
use logbus_lag::Assessment;
use logbus_ops::groups::Unavailable;
use logbus_ops::health::Level;
use logbus_watch::parts::Part;
use logbus_watch::samples::{GroupOffset, GroupSample};

pub(super) const FAMILIES: &[Family] = &[
    like(names::GROUP_LAG, "Lag of a group in records, by topic.", GroupTopic(OWN_LABELS, lag)),
    like(
        names::GROUP_LAG_SECONDS,
        "Age of a group's oldest unconsumed record, by topic.",
        GroupTopics(OWN_LABELS, lag_seconds),
    ),
    like(names::GROUPS_UNTOLD, "Groups whose lag is unknown because brokers did not respond.", Total(unknown)),
    gauge("logbus_group_members", "Members of a group.", Group(OWN_LABELS, members)),
    gauge("logbus_group_verdict", "Always 1, with a group's verdict and its level as labels.", Cluster(verdicts)),
];

pub(super) fn members(group: &GroupSample) -> Option<f64> {
    Some(group.members as f64)
}

/// Returns a group's lag on a topic, unless that of a partition is unknown. A partial sum would understate it.
fn lag(_: &View<'_>, offsets: &[GroupOffset]) -> Option<f64> {
    if offsets.iter().any(|offset| offset.untold.is_some()) {
        return None;
    }
    offsets.iter().filter_map(|offset| Some(offset.lag? as f64)).reduce(|a, b| a + b)
}

/// Returns the lag time on each topic whose lag is known.
fn lag_seconds(view: &View<'_>, group: &GroupSample) -> Vec<Option<f64>> {
    let all = Vec::from_iter(group.offsets.iter().zip(view.cluster.assessments(group)));
    let of_topic = |partitions: &[(&GroupOffset, Assessment)]| {
        let lags: Option<Vec<u64>> =
            partitions.iter().map(|(offset, _)| offset.lag.filter(|_| offset.untold.is_none())).collect();
        if lags?.iter().all(|lag| *lag == 0) {
            return Some(0.0);
        }
        view.if_current(Part::Waiting, group::lag_ms(partitions.iter().map(|(_, verdict)| verdict))? as f64 / 1e3)
    };
    all.chunk_by(|a, b| a.0.topic == b.0.topic).map(of_topic).collect()
}

fn unknown(view: &View<'_>) -> Option<f64> {
    let groups = &view.cluster.snapshot.groups;
    if !view.is_current(Part::Groups) {
        return (!groups.is_empty()).then_some(groups.len() as f64);
    }
    // An offset in a deleted topic has no lag, rather than an unknown one.
    let is_unknown = |offset: &GroupOffset| {
        offset.untold.as_deref().is_some_and(|why| Unavailable::parse(why) != Some(Unavailable::Deleted))
    };
    Some(groups.iter().filter(|group| group.untold.is_some() || group.offsets.iter().any(is_unknown)).count() as f64)
}

fn verdicts(view: &View<'_>, out: &mut Samples<'_>) {
    for verdict in view.cluster.group_verdicts() {
        let current = view.if_current(Part::Groups, (verdict.condition, verdict.level()));
        let (condition, level) = current.unwrap_or((Condition::Unknown, Level::Unknown));
        let level = super::checks::name(level);
        out.add(&[("group", &verdict.group), ("verdict", condition.label()), ("level", level)], 1.0);
    }
}
