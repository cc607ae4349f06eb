//! Decides whether config changes shorten the retention of one topic, directly or through a broker default.

use super::{Change, Configs, Edits, Proposal, ReplicaConfigs, Resource, ResourceType};
use super::{changes_retention, exposed_partitions};
use crate::Result;
use logbus_client::{Cluster, Topics};
use logbus_model::ErrorCode;

/// Returns whether a proposal changes a retention config that the topic has, or may inherit.
pub(crate) fn reaches_retention_of(proposal: &Proposal, topic: &str) -> bool {
    changes_retention(proposal) && (proposal.0.kind == ResourceType::Broker || proposal.0.name == topic)
}

/// Returns whether the topic would keep less. If its configs cannot be read, only a limit on the topic itself counts,
/// so that a missing ACL does not block a change to the brokers.
pub(crate) async fn shortens_retention_of(cluster: &Cluster, proposed: &[Proposal], topic: &str) -> Result<bool> {
    let relevant: Vec<Proposal> = proposed.iter().filter(|each| reaches_retention_of(each, topic)).cloned().collect();
    if relevant.is_empty() {
        return Ok(false);
    }
    let may_set_limit = relevant.iter().any(may_limit_a_topic);
    let metadata = match cluster.metadata(Topics::Named(&[topic.to_owned()])).await {
        Err(error) if error.is_unreachable() => return Err(error.into()),
        Err(_) => return Ok(may_set_limit),
        Ok(metadata) => metadata,
    };
    let described = match metadata.topics.get(topic) {
        Some(described) if described.error.is_ok() => described,
        Some(described) if described.error == ErrorCode::UnknownTopicOrPartition => return Ok(false),
        _ => return Ok(may_set_limit),
    };
    let mut configs = Configs::read(cluster, &relevant, &Vec::from_iter(metadata.brokers.keys().copied())).await;
    if configs.topic(topic).is_none() && configs.add(cluster, &[Resource::topic(topic)]).await.is_err() {
        return Ok(may_set_limit);
    }
    let Some(topic_entries) = configs.topic(topic) else { return Ok(may_set_limit) };
    let on_broker = |id: i32| ReplicaConfigs {
        topic,
        topic_entries,
        broker: configs.brokers.get(&id).map(|entries| (id, entries.as_slice())),
    };
    let exposed = exposed_partitions(described, &on_broker, &Edits::new(&relevant));
    Ok(exposed.map_or(may_set_limit, |partitions| !partitions.is_empty()))
}

/// Returns whether a proposal does more to a topic than to lift its limits.
fn may_limit_a_topic((resource, changes): &Proposal) -> bool {
    let lifts_limit = |change: &Change| matches!(change, Change::Set(value) if value.trim() == "-1");
    resource.kind == ResourceType::Topic && !changes.iter().all(|(_, change)| lifts_limit(change))
}
