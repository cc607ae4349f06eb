//! The metrics of a cluster under the names and labels of kafka_exporter.

use super::Source::{Cluster, Group, GroupPartition, GroupTopic, Partition, Topic, Total};
use super::view::View;
use super::{Family, Labels, family, gauge, groups, like, state};
use crate::metrics::exporters as names;
use crate::metrics::prometheus::{Metric, Samples, flag};
use logbus_watch::parts::Part;
use logbus_watch::samples::BrokerStatus;

const LABELS: Labels = Labels { group: "consumergroup", topic: "topic", partition: "partition" };

pub(super) const FAMILIES: &[Family] = &[
    family(
        names::BROKERS,
        Total(|view| view.if_current(Part::Brokers, state::brokers_with(view, BrokerStatus::Serves) as f64)),
    ),
    gauge("kafka_broker_info", "Always 1, with the id and address of a live broker as labels.", Cluster(brokers)),
    family(names::TOPIC_PARTITIONS, Topic(LABELS, |_, topic| Some(topic.partitions.len() as f64))),
    family(names::CURRENT_OFFSET, Partition(LABELS, |view, _, p| view.end_offset(p))),
    family(names::OLDEST_OFFSET, Partition(LABELS, |view, _, p| view.start_offset(p))),
    family(names::LEADER, Partition(LABELS, |view, _, p| view.if_trusted(p.leader?.into()))),
    family(
        names::LEADER_IS_PREFERRED,
        Partition(LABELS, |view, _, p| {
            view.if_trusted(flag(p.leader.is_some() && p.leader.as_ref() == p.replicas.first()))
        }),
    ),
    family(names::REPLICAS, Partition(LABELS, |view, _, p| view.if_trusted(p.replicas.len() as f64))),
    family(names::IN_SYNC_REPLICAS, Partition(LABELS, |view, _, p| view.if_trusted(view.in_sync(p) as f64))),
    family(names::UNDER_REPLICATED, Partition(LABELS, |view, _, p| view.problems(view.is_under_replicated(p).into()))),
    like(
        names::GROUP_OFFSET,
        "Committed offset of the group, or -1 if it has none.",
        GroupPartition(LABELS, |offset| match offset.committed {
            None if offset.untold.is_some() => None,
            committed => Some(committed.unwrap_or(-1) as f64),
        }),
    ),
    family(
        Metric { name: "kafka_consumergroup_current_offset_sum", ..names::KMINION_OFFSET_SUM },
        GroupTopic(LABELS, groups::offset_sum),
    ),
    family(names::GROUP_LAG, GroupPartition(LABELS, groups::partition_lag)),
    family(names::GROUP_LAG_SUM, GroupTopic(LABELS, groups::lag)),
    family(names::GROUP_MEMBERS, Group(LABELS, groups::members)),
];

fn brokers(view: &View<'_>, out: &mut Samples<'_>) {
    for broker in view.brokers().iter().filter(|broker| broker.standing == BrokerStatus::Serves) {
        out.add(&[("id", &broker.id.to_string()), ("address", &broker.endpoint)], 1.0);
    }
}
