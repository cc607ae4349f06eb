//! Turns the result of a single run into one row per group and topic.

use super::run::FirstOffsets;
use super::{Measurement, Query, Sample};
use crate::merge::find_group;
use crate::positions::Positions;
use crate::samples::{GroupOffset, Waiting};
use crate::snapshot::ClusterSnapshot;
use logbus_lag::{Assessment, Condition};
use logbus_model::SortRows as _;
use logbus_ops::groups::{Deliveries, PartitionLag};
use logbus_ops::lag::{Activity, Measured, Next, TopicLag};

/// The default `auto.commit.interval.ms`. A shorter sample says nothing about the consume rate, unless it was requested.
const MIN_RATE_SAMPLE_MS: i64 = 5_000;

/// The polls of one group.
#[derive(Clone, Copy)]
struct Span<'a> {
    /// The rows of its first poll, if it had several.
    first: &'a [PartitionLag],
    ms: i64,
    /// Whether the caller chose the length of the sample.
    is_fixed: bool,
}

pub(super) fn measurement(
    positions: &Positions,
    first: &FirstOffsets,
    snapshot: &ClusterSnapshot,
    query: &Query<'_>,
) -> Measurement {
    let mut measurement = Measurement { shortfalls: positions.shortfalls(), ..Measurement::default() };
    let mut groups = positions.polled();
    match query.groups {
        Some(names) => groups.sort_rows_by_key(|(group, _)| names.iter().position(|name| *name == group.group)),
        None => groups.sort_rows_by(|a, b| a.0.group.cmp(&b.0.group)),
    }

    for (group, rows) in groups {
        let Some(sample) = find_group(&snapshot.snapshot.groups, &group.group).filter(|_| !rows.is_empty()) else {
            measurement.without_topics.push(group.group.clone());
            continue;
        };

        let before = first.rows.get(&group.group);
        let span = Span {
            first: before.map_or(&[], Vec::as_slice),
            ms: before.map_or(0, |_| positions.at - first.at),
            is_fixed: matches!(query.sample, Sample::Fixed(_)),
        };
        let partitions = rows.iter().zip(&sample.offsets).zip(snapshot.assessments(sample));
        let all = Vec::from_iter(partitions.map(|((row, offset), verdict)| measured(row, offset, verdict, span)));

        let topics = all.chunk_by(|a, b| a.row.topic == b.row.topic);
        for topic in topics.filter(|topic| query.includes(&topic[0].row.topic)) {
            let row = TopicLag::new(group, topic);
            if row.is_share {
                let parts = row.partitions.iter().map(|p| sample.deliveries_from(&row.topic, p.partition));
                measurement.deliveries.insert((row.group.clone(), row.topic.clone()), Deliveries::total(parts));
            }
            measurement.rows.push(row);
        }
    }
    measurement
}

fn measured(row: &PartitionLag, offset: &GroupOffset, assessment: Assessment, span: Span<'_>) -> Measured {
    let none = Waiting { lacks_record: true, ..Waiting::default() };
    let waiting = offset.waiting.as_ref().unwrap_or(&none);
    let (in_rate, out_rate) = rates(row, &assessment, &waiting.activity.unwrap_or_default(), span);

    let next = (!waiting.lacks_record).then(|| waiting.written.map_or(Next::Nothing, Next::Written));
    Measured { row: row.clone(), assessment, next, held_by: waiting.held_by.clone(), in_rate, out_rate }
}

/// Returns the records produced and consumed per second.
fn rates(row: &PartitionLag, verdict: &Assessment, activity: &Activity, span: Span<'_>) -> (Option<f64>, Option<f64>) {
    let estimate = activity.in_rate;
    if let Some((produced, consumed)) = verdict.rates {
        return (Some(produced), Some(consumed));
    } else if span.is_fixed && span.ms == 0 {
        return (estimate, None);
    }

    let slot = span.first.binary_search_by(|old| (&old.topic, old.partition).cmp(&(&row.topic, row.partition)));
    let before = slot.ok().map(|slot| &span.first[slot]).filter(|_| span.is_fixed || span.ms >= MIN_RATE_SAMPLE_MS);
    let sampled = |offset: fn(&PartitionLag) -> Option<i64>| {
        Some((offset(row)? - offset(before?)?).max(0) as f64 * 1000.0 / span.ms as f64)
    };

    // The commit history is better, unless the sample spans several commits.
    let is_advancing = matches!(verdict.condition, Condition::Ok | Condition::CatchingUp | Condition::Pending);
    let commits = activity.commits.filter(|commits| is_advancing && Some(span.ms / 3) < commits.usual_interval_ms);
    let logged = commits.and_then(|commits| commits.rate());
    let is_quiet = verdict.condition == Condition::Ok && estimate == Some(0.0);
    let is_still = !is_advancing || is_quiet && row.lag == Some(0);
    let out_rate = logged.or_else(|| sampled(|row| row.committed)).or(is_still.then_some(0.0));

    // A group that keeps up with records that have no recent timestamps is reading a backfill.
    let is_backfill = is_quiet && logged.is_some();
    (sampled(|row| row.end).or(estimate.filter(|_| !is_backfill)), out_rate)
}
