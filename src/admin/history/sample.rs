//! Derives the values and events of the history from a snapshot. Stale and partial values are left out, so that a chart
//! shows a gap instead of a wrong line.

use std::collections::BTreeSet;

use super::{Measure, Sample, Subject};
use logbus_model::plural;
use logbus_watch::ClusterSnapshot;
use logbus_watch::events::Incident;
use logbus_watch::parts::Part;
use logbus_watch::rows::{self, GroupRow, Sum};
use logbus_watch::verdict::GroupStatus;

/// Above this number, groups that change at the same time share one event.
const MAX_GROUP_EVENTS: usize = 10;

/// Returns the current values, the most important first.
pub(super) fn values(snapshot: &ClusterSnapshot, groups: &[GroupRow]) -> Sample {
    let topics = rows::topics(snapshot);
    let totals = rows::totals(snapshot, &topics, groups);
    let fresh = |part, value: Option<u64>| value.filter(|_| snapshot.is_fresh(part)).map(|value| value as f64);
    let complete = |sum: Sum| sum.known.filter(|_| !sum.is_partial);
    let mut sample = Sample::new();
    let mut add = |subject: Subject, values: &[(Measure, Option<f64>)]| {
        sample.extend(values.iter().filter_map(|(measure, value)| Some((subject.clone(), *measure, (*value)?))));
    };
    let is_whole = |group: &&GroupRow| !group.is_partial && !is_unavailable(snapshot, group);
    let total_lag = groups.iter().all(|group| is_whole(&group)).then(|| groups.iter().filter_map(|g| g.lag).sum());
    add(
        Subject::Cluster,
        &[
            (Measure::RecordsIn, complete(totals.rate_in)),
            (Measure::BytesIn, complete(totals.bytes_in)),
            // A group that commits rarely has no rate most of the time, which must not hide the others.
            (Measure::RecordsOut, totals.rate_out.known),
            (Measure::Lag, fresh(Part::Groups, total_lag)),
            (Measure::UnderReplicated, fresh(Part::Partitions, Some(totals.tally.under_replicated as u64))),
        ],
    );
    for broker in rows::brokers(snapshot) {
        let disk_used = broker.disk_used.filter(|_| snapshot.is_fresh(Part::Sizes));
        let bytes = fresh(Part::Sizes, broker.log_bytes);
        add(Subject::Broker(broker.id), &[(Measure::DiskUsed, disk_used), (Measure::Bytes, bytes)]);
    }
    for group in groups.iter().filter(is_whole) {
        let (lag, lag_ms) = (fresh(Part::Groups, group.lag), fresh(Part::Groups, group.lag_ms));
        let values = [(Measure::Lag, lag), (Measure::LagMs, lag_ms), (Measure::RecordsOut, group.rate_out)];
        add(Subject::Group(group.id.clone()), &values);
    }
    for (topic, row) in snapshot.snapshot.topics.iter().zip(topics) {
        let bytes = fresh(Part::Sizes, topic.partitions.iter().map(|partition| partition.size).sum());
        add(Subject::Topic(row.name), &[(Measure::RecordsIn, row.rate_in), (Measure::Bytes, bytes)]);
    }
    sample
}

/// Returns whether a group's row shows only its last known state.
fn is_unavailable(snapshot: &ClusterSnapshot, row: &GroupRow) -> bool {
    let groups = &snapshot.snapshot.groups;
    groups.binary_search_by(|group| group.id.cmp(&row.id)).is_ok_and(|at| groups[at].untold.is_some())
}

/// The conditions whose start and end become events. Single polls cannot show these changes.
#[derive(Default)]
pub(super) struct Conditions {
    is_unreachable: bool,
    groups_with_problems: BTreeSet<String>,
}

impl Conditions {
    /// Updates the conditions, and returns an event for each change.
    pub(super) fn update(&mut self, snapshot: &ClusterSnapshot, groups: &[GroupRow]) -> Vec<Incident> {
        let event = |bad, text| Incident { at: snapshot.now, text, bad };
        let mut events = Vec::new();
        let unreachable = snapshot.seen.unreachable_since();
        match (std::mem::replace(&mut self.is_unreachable, unreachable.is_some()), unreachable) {
            (false, Some(since)) => {
                events.push(Incident { at: since.at, ..event(true, format!("cluster unreachable: {}", since.why)) });
            }
            (true, None) => events.push(event(false, "cluster is reachable again".to_owned())),
            _ => {}
        }
        let before = std::mem::take(&mut self.groups_with_problems);
        let (mut started, mut ended) = (Vec::new(), Vec::new());
        for group in groups {
            let had_problem = before.contains(&group.id);
            // An unknown status is no evidence of recovery.
            let has_problem = group.verdict.is_problem() || had_problem && group.verdict.doing == GroupStatus::NotKnown;
            match (had_problem, has_problem) {
                (false, true) => started.push(group.verdict.sentence(&group.id)),
                (true, false) => ended.push(format!("group {} is consuming again", group.id)),
                _ => {}
            }
            self.groups_with_problems.extend(has_problem.then(|| group.id.clone()));
        }
        for (bad, texts, summary) in [(true, started, "need attention"), (false, ended, "are consuming again")] {
            match texts.len() {
                count if count > MAX_GROUP_EVENTS => {
                    events.push(event(bad, format!("{} {summary}", plural(count, "group"))))
                }
                _ => events.extend(texts.into_iter().map(|text| event(bad, text))),
            }
        }
        events
    }
}
