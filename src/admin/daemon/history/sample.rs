//! Derives the values of the history from a snapshot. Stale and partial values are left out, so that a chart
//! shows a gap instead of a wrong line.

use super::{Measure, Sample, Subject};
use logbus_watch::ClusterSnapshot;
use logbus_watch::parts::Part;
use logbus_watch::rows::{self, GroupRow, Sum};

/// Returns the current values, the most important first.
pub(crate) fn values(snapshot: &ClusterSnapshot, groups: &[GroupRow]) -> Sample {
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
        let lag = fresh(Part::Groups, group.lag);
        let lag_ms = fresh(Part::Groups, group.lag_ms);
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
