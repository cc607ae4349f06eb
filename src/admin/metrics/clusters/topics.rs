//! The metrics of topics and partitions.

use super::Source::{Partition, Topic};
use super::view::sum;
use super::{Family, OWN_LABELS, family, gauge, like};
use crate::metrics::broker_names as names;
use crate::metrics::prometheus::flag;

pub(super) const FAMILIES: &[Family] = &[
    gauge(
        "logbus_topic_size_bytes",
        "Total size of the leader replicas of a topic.",
        Topic(OWN_LABELS, |view, topic| sum(topic, |p| view.size(p))),
    ),
    like(
        names::MESSAGES_IN,
        "Records and transaction markers appended to a topic: the sum of its high watermarks.",
        Topic(OWN_LABELS, |view, topic| sum(topic, |p| view.end_offset(p))),
    ),
];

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
