//! The metrics of a cluster as a whole, and of its brokers.

use super::Source::{Broker, Cluster, Total};
use super::view::View;
use super::{Family, family, gauge, like};
use crate::metrics::broker_names as names;
use crate::metrics::prometheus::{Samples, flag};
use logbus_watch::findings::unavailable_offsets_partitions;
use logbus_watch::parts::Part;
use logbus_watch::samples::{BrokerSample, BrokerStatus};

pub(super) const UP: &str = "logbus_cluster_up";

pub(super) const FAMILIES: &[Family] = &[
    gauge(UP, "1 if the cluster responds to the daemon's polls, otherwise 0.", Total(|view| Some(flag(view.is_up)))),
    gauge("logbus_cluster_info", "Always 1, with the cluster ID as a label.", Cluster(info)),
    gauge("logbus_cluster_data_age_seconds", "Time since the last successful poll, by kind of data.", Cluster(ages)),
    gauge(
        "logbus_cluster_data_complete",
        "1 if a kind of data is current and no broker's share of it is missing, otherwise 0.",
        Cluster(completeness),
    ),
    like(
        names::ACTIVE_CONTROLLER,
        "1 if the cluster has an active controller, otherwise 0.",
        Total(|view| view.if_current(Part::Brokers, flag(view.cluster.snapshot.leaderless.is_none()))),
    ),
    like(
        names::QUORUM_LEADER,
        "Node id of the active controller.",
        Total(|view| view.if_current(Part::Brokers, view.cluster.snapshot.controller?.into())),
    ),
    like(
        names::ACTIVE_BROKERS,
        "Brokers that are not fenced and respond.",
        Total(|view| view.if_current(Part::Brokers, brokers_with(view, BrokerStatus::Serves) as f64)),
    ),
    family(names::FENCED_BROKERS, Total(|view| view.problems(brokers_with(view, BrokerStatus::Fenced)))),
    family(names::GLOBAL_TOPICS, Total(|view| view.if_current(Part::Partitions, view.topics().len() as f64))),
    family(names::GLOBAL_PARTITIONS, Total(|view| view.if_current(Part::Partitions, view.count(|_, _| true) as f64))),
    like(
        names::OFFLINE_PARTITIONS,
        "Partitions without a leader, or whose leader is down.",
        Total(|view| view.problems(view.count(|_, p| p.leader.is_none_or(|id| view.trust.away.contains(&id))))),
    ),
    family(
        names::PREFERRED_REPLICA_IMBALANCE,
        Total(|view| view.problems(view.count(|_, p| p.leader.as_ref() != p.replicas.first()))),
    ),
    gauge(
        "logbus_broker_state",
        "1 for a broker's state (up, unreachable or fenced), and 0 for the others.",
        Cluster(states),
    ),
    like(
        names::PARTITION_COUNT,
        "Partitions with a replica on a broker.",
        Broker(|view, broker| view.if_trusted(view.count(|_, p| p.replicas.contains(&broker.id)) as f64)),
    ),
    like(
        names::LEADER_COUNT,
        "Partitions led by a broker.",
        Broker(|view, broker| view.if_trusted(view.count(|_, p| p.leader == Some(broker.id)) as f64)),
    ),
    like(
        names::UNDER_REPLICATED,
        "Under-replicated partitions led by a broker.",
        Broker(|view, broker| {
            view.problems(view.count(|_, p| p.leader == Some(broker.id) && view.is_under_replicated(p)))
        }),
    ),
    like(
        names::UNDER_MIN_ISR,
        "Partitions led by a broker whose ISR is smaller than min.insync.replicas.",
        Broker(under_min_isr),
    ),
    like(
        names::OFFLINE_LOG_DIRS,
        "Offline log directories of a broker.",
        Broker(|view, broker| view.if_current(Part::Sizes, broker.log_bytes.map(|_| broker.failed_dirs as f64)?)),
    ),
    gauge("logbus_broker_log_size_bytes", "Total size of a broker's replicas.", Broker(log_bytes)),
    like(
        names::DIR_SIZE,
        "Total size of the file systems of a broker's log directories.",
        Broker(|view, broker| view.if_current(Part::Sizes, broker.disk_total? as f64)),
    ),
    like(
        names::DIR_FREE,
        "Total free space in the file systems of a broker's log directories.",
        Broker(|view, broker| view.if_current(Part::Sizes, broker.disk_free? as f64)),
    ),
];

fn info(view: &View<'_>, out: &mut Samples<'_>) {
    let id = &view.cluster.snapshot.cluster_id;
    if !id.is_empty() {
        out.add(&[("cluster_id", id)], 1.0);
    }
}

fn ages(view: &View<'_>, out: &mut Samples<'_>) {
    // The other parts succeed without a request if they have no broker to query.
    let is_polled = |part: &Part| view.is_up || matches!(part, Part::Brokers | Part::Partitions | Part::Groups);
    for part in Part::ALL.into_iter().filter(is_polled) {
        out.add_known(&[("data", part.name())], view.cluster.seen.last(part).map(|at| view.age(at)));
    }
}

fn completeness(view: &View<'_>, out: &mut Samples<'_>) {
    for part in Part::ALL {
        let has_gaps = match part {
            Part::Partitions => !view.trust.is_vouched,
            Part::Ends => view.count(|_, p| p.end.is_none()) > 0,
            Part::Groups => unavailable_offsets_partitions(view.cluster) > 0,
            Part::Settings => view.topics().iter().any(|topic| topic.min_isr.is_none()),
            _ => false,
        };
        let is_complete = view.is_current(part) && !has_gaps && view.cluster.seen.shortfalls_of(part).is_empty();
        out.add(&[("data", part.name())], flag(is_complete));
    }
}

pub(super) fn brokers_with(view: &View<'_>, status: BrokerStatus) -> usize {
    view.brokers().iter().filter(|broker| broker.standing == status).count()
}

fn states(view: &View<'_>, out: &mut Samples<'_>) {
    for broker in view.brokers() {
        let state = match broker.standing {
            BrokerStatus::Serves => "up",
            BrokerStatus::Silent => "unreachable",
            BrokerStatus::Fenced => "fenced",
        };
        out.add_state(&[("broker", &broker.id.to_string())], "state", &["up", "unreachable", "fenced"], state);
    }
}

fn under_min_isr(view: &View<'_>, broker: &BrokerSample) -> Option<f64> {
    let mut count = 0;
    let mut is_complete = true;
    for topic in view.topics() {
        for partition in topic.partitions.iter().filter(|p| p.leader == Some(broker.id)) {
            // A partition with a full ISR is safe whatever its config is.
            if view.in_sync(partition) < partition.replicas.len() {
                let min_isr = view.min_isr(topic, partition);
                count += usize::from(min_isr.is_some_and(|min| view.in_sync(partition) < min));
                is_complete &= min_isr.is_some();
            }
        }
    }
    view.problems(count).filter(|_| is_complete || count > 0)
}

pub(super) fn log_bytes(view: &View<'_>, broker: &BrokerSample) -> Option<f64> {
    view.if_current(Part::Sizes, broker.log_bytes? as f64)
}
