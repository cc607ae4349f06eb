//! The metrics of topics and partitions.

use super::Source::{Partition, Topic};
use super::view::{View, sum};
use super::{Family, OWN_LABELS, family, gauge, like};
use crate::metrics::broker_names as names;
use crate::metrics::prometheus::flag;
use logbus_ops::tiering::{TierSize, Uploads};
use logbus_watch::samples::TopicSample;

pub(super) const FAMILIES: &[Family] = &[
    gauge(
        "logbus_topic_size_bytes",
        "Total size of the leader replicas of a topic.",
        Topic(OWN_LABELS, |view, topic| sum(topic, |p| view.size(p))),
    ),
    gauge(
        "logbus_topic_remote_size_bytes",
        "Size of a tiered topic in remote storage.",
        Topic(OWN_LABELS, |view, topic| Some(tier_size(view, topic)?.remote_bytes? as f64)),
    ),
    gauge(
        "logbus_topic_total_size_bytes",
        "Size of a tiered topic in both tiers. Records that are in both count once.",
        Topic(OWN_LABELS, |view, topic| Some(tier_size(view, topic)?.total_bytes? as f64)),
    ),
    gauge(
        "logbus_topic_remote_size_estimated",
        "1 if the remote and total size of a tiered topic are estimated from offsets, otherwise 0.",
        Topic(OWN_LABELS, |view, topic| Some(flag(tier_size(view, topic)?.is_estimate))),
    ),
    gauge(
        "logbus_topic_upload_delay_seconds",
        "Time for which the oldest overdue segment of a tiered topic has waited, or 0 if none is overdue.",
        Topic(OWN_LABELS, upload_delay),
    ),
    like(
        names::MESSAGES_IN,
        "Records and transaction markers appended to a topic: the sum of its high watermarks.",
        Topic(OWN_LABELS, |view, topic| sum(topic, |p| view.end_offset(p))),
    ),
];

fn tier_size(view: &View<'_>, topic: &TopicSample) -> Option<TierSize> {
    view.cluster.current_tiers()?.topic_size(&topic.name)
}

/// Incomplete evidence can show a delay, but not its absence.
fn upload_delay(view: &View<'_>, topic: &TopicSample) -> Option<f64> {
    let mut partitions = view.cluster.current_tiers()?.topics.get(&topic.name)?.values();
    let since_ms = partitions.clone().filter_map(|partition| Some(partition.uploads.delay()?.since_ms)).min();
    let is_known = partitions.all(|partition| !matches!(partition.uploads, Uploads::Unknown { .. }));
    since_ms.map(|at| view.age(at)).or(is_known.then_some(0.0))
}

/// The families with a series per partition. They are served only on request, because a large cluster has hundreds of
/// thousands of these series, and no alert needs them.
pub(super) const PARTITION_FAMILIES: &[Family] = &[
    like(
        names::LOG_SIZE,
        "Size of a partition's leader replica in bytes.",
        Partition(OWN_LABELS, |view, _, p| view.size(p)),
    ),
    family(names::LOG_START_OFFSET, Partition(OWN_LABELS, |view, _, p| view.start_offset(p))),
    like(
        names::LOG_END_OFFSET,
        "High watermark of a partition.",
        Partition(OWN_LABELS, |view, _, p| view.end_offset(p)),
    ),
    like(
        names::REPLICAS,
        "Replicas of a partition.",
        Partition(OWN_LABELS, |view, _, p| view.if_trusted(p.replicas.len() as f64)),
    ),
    like(
        names::IN_SYNC_REPLICAS,
        "In-sync replicas of a partition.",
        Partition(OWN_LABELS, |view, _, p| view.if_trusted(view.in_sync(p) as f64)),
    ),
    like(
        names::PARTITION_UNDER_REPLICATED,
        "1 if a partition is under-replicated, otherwise 0.",
        Partition(OWN_LABELS, |view, _, p| view.problems(view.is_under_replicated(p).into())),
    ),
    like(
        names::AT_MIN_ISR,
        "1 if the ISR size of a partition equals min.insync.replicas, otherwise 0.",
        Partition(OWN_LABELS, |view, topic, p| view.if_trusted(flag(view.in_sync(p) == view.min_isr(topic, p)?))),
    ),
    like(
        names::PARTITION_UNDER_MIN_ISR,
        "1 if the ISR of a partition is smaller than min.insync.replicas, otherwise 0.",
        Partition(OWN_LABELS, |view, topic, p| view.problems((view.in_sync(p) < view.min_isr(topic, p)?).into())),
    ),
];
