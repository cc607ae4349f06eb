//! Metrics of the cluster metadata and the KRaft quorum as this node sees them, under Kafka's names.

use std::sync::atomic::Ordering;

use super::election_counts::ElectionCounts;
use super::{exporters, metrics};
use logbus_admin::metrics::Page;
use logbus_broker::Broker;
use logbus_model::BrokerId;

pub(super) fn collect(broker: &Broker, elections: &ElectionCounts, page: &mut Page) {
    let image = broker.metadata.peek();
    let mut leaderless = 0;
    let mut imbalanced = 0;
    for partition in image.topics().flat_map(|topic| &topic.partitions) {
        leaderless += usize::from(partition.leader == BrokerId::NONE);
        imbalanced += usize::from(partition.replicas.first() != Some(&partition.leader));
    }

    let (active, inactive): (Vec<_>, Vec<_>) = image.brokers().partition(|b| !b.fenced);
    exporters::metadata(broker, &image, page);
    for (metric, value) in [
        (&metrics::OFFLINE_PARTITIONS, leaderless as f64),
        (&metrics::PREFERRED_REPLICA_IMBALANCE, imbalanced as f64),
        (&metrics::GLOBAL_TOPICS, image.topic_count() as f64),
        (&metrics::GLOBAL_PARTITIONS, image.partition_count() as f64),
        (&metrics::ACTIVE_BROKERS, active.len() as f64),
        (&metrics::FENCED_BROKERS, inactive.len() as f64),
        (&metrics::DEMOTED_BROKERS, active.iter().filter(|b| b.demotion.is_some()).count() as f64),
        (&metrics::METADATA_OFFSET, image.offset().get() as f64),
        (&metrics::ELECTIONS, elections.all.load(Ordering::Relaxed) as f64),
        (&metrics::UNCLEAN_ELECTIONS, elections.unclean.load(Ordering::Relaxed) as f64),
    ] {
        page.add(metric, &[], value);
    }
    drop(image);
    quorum(broker, page);
}

fn quorum(broker: &Broker, page: &mut Page) {
    let quorum = broker.controller.quorum();
    let status = quorum.status();
    let leadership = status.leadership;
    let leader = leadership.leader.unwrap_or(BrokerId::NONE);
    let role = match leadership.leader {
        Some(id) if id == broker.id => "leader",
        _ if !quorum.votes() => "observer",
        Some(_) => "follower",
        None => "candidate",
    };
    page.add(&metrics::ACTIVE_CONTROLLER, &[], f64::from(u8::from(leadership.active)));
    page.add(&metrics::QUORUM_STATE, &[("current_state", role)], 1.0);
    page.add(&metrics::QUORUM_LEADER, &[], f64::from(leader.get()));
    page.add(&metrics::QUORUM_EPOCH, &[], f64::from(leadership.epoch.get()));
    page.add(&metrics::QUORUM_HIGH_WATERMARK, &[], status.high_watermark.get() as f64);
    // A voter's node with a new directory is also an observer, but a label must be unique.
    let observers = || status.observers.iter().filter(|node| status.voters.iter().all(|voter| voter.id != node.id));
    let replicas = || status.voters.iter().chain(observers());
    let Some(local) = replicas().find(|replica| replica.id == broker.id) else { return };
    page.add(&metrics::QUORUM_LOG_END, &[], local.log_end.get() as f64);
    // Only the leader knows the log end offsets of the other replicas.
    for replica in replicas().filter(|replica| leadership.active && replica.log_end.get() >= 0) {
        let lag = local.log_end.get().saturating_sub(replica.log_end.get()).max(0);
        page.add(&metrics::QUORUM_VOTER_LAG, &[("replica", &replica.id.to_string())], lag as f64);
    }
}
