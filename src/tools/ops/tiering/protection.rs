//! Refuses the changes that would damage `__remote_log_metadata` or the topic of a coordinator. Brokers accept them, as
//! Kafka's do, so every native frontend checks here first. The Kafka-named tools do not.

use super::{METADATA_TOPIC, discover};
use crate::configs::impact::{Proposal, shortens_retention_of};
use crate::configs::{Change, ResourceType};
use crate::{OpsError, Result};
use logbus_client::{Cluster, Topics};
use logbus_model::{SHARE_STATE_TOPIC, SuggestedCommand, TopicName, plural};

/// A change that makes brokers lose the records of a topic, or look for them in another partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The topic is deleted.
    Delete,
    /// Its oldest records are deleted.
    Trim,
    /// It gets more partitions.
    AddPartitions,
    /// It gets a stricter retention or cleanup policy.
    ShortenRetention,
}

/// Checks a change to a topic. Sends no request unless it is the metadata topic.
///
/// # Errors
/// [`OpsError::Blocked`] if it is, and the cluster has tiered topics or may have; or if a coordinator's topic would grow
/// or be trimmed.
pub async fn check_topic(cluster: &Cluster, topic: &str, damage: Damage) -> Result<()> {
    if is_coordinator_topic(topic) && matches!(damage, Damage::AddPartitions | Damage::Trim) {
        let (verb, consequence) = match damage {
            Damage::Trim => ("trim", "the coordinators would lose the state in its records"),
            _ => ("add partitions to", "the coordinators would look for their state in other partitions, and lose it"),
        };
        return Err(OpsError::blocked(
            format!("cannot {verb} {topic}: {consequence}"),
            "leave this internal topic as it is",
        ));
    }
    if topic != METADATA_TOPIC {
        return Ok(());
    }
    Box::pin(dependents(cluster)).await?.map_or(Ok(()), |dependents| Err(refusal(damage, &dependents)))
}

/// Returns whether a topic has the state of the group, transaction or share coordinators.
pub(crate) fn is_coordinator_topic(topic: &str) -> bool {
    TopicName::new(topic).is_ok_and(|name| name.is_internal())
}

/// Checks config changes, including those of the broker defaults that the metadata topic inherits.
///
/// # Errors
/// As for [`check_topic`].
pub async fn check_configs(cluster: &Cluster, proposed: &[Proposal]) -> Result<()> {
    proposed.iter().try_for_each(check_cleanup_policy)?;

    if !Box::pin(shortens_retention_of(cluster, proposed, METADATA_TOPIC)).await? {
        return Ok(());
    }
    let is_direct = |(resource, _): &Proposal| resource.kind == ResourceType::Topic && resource.name == METADATA_TOPIC;
    match check_topic(cluster, METADATA_TOPIC, Damage::ShortenRetention).await {
        Err(OpsError::Blocked { message, .. }) if !proposed.iter().any(is_direct) => {
            let exempt = SuggestedCommand::new("configs set").option("--topic", METADATA_TOPIC);
            let exempt = exempt.arg("cleanup.policy=delete").arg("retention.ms=-1").arg("retention.bytes=-1");
            Err(OpsError::blocked(message, format!("it inherits this broker default; exempt it first with `{exempt}`")))
        }
        checked => checked,
    }
}

/// Refuses a cleanup policy under which a coordinator would lose state, such as the offsets of idle groups.
pub(crate) fn check_cleanup_policy((resource, changes): &Proposal) -> Result<()> {
    // A share partition has many updates under one key, so its topic is the one that must not be compacted.
    let (needed, harmful) =
        if resource.name == SHARE_STATE_TOPIC { ("delete", "compact") } else { ("compact", "delete") };
    let loses_state = |(name, change): &(String, Change)| {
        name == "cleanup.policy"
            && match change {
                Change::Set(policy) | Change::Append(policy) => policy.contains(harmful),
                Change::Subtract(policy) => policy.contains(needed),
                Change::Unset => true,
            }
    };
    let is_coordinators = resource.kind == ResourceType::Topic && is_coordinator_topic(&resource.name);
    if !is_coordinators || !changes.iter().any(loses_state) {
        return Ok(());
    }

    let topic = &resource.name;
    Err(OpsError::blocked(
        format!(
            "cannot change the cleanup policy of {topic}: the coordinators would lose the state in its older records"
        ),
        "leave this internal topic as it is",
    ))
}

/// Checks the topic that a copy writes to.
///
/// # Errors
/// [`OpsError::Blocked`] for the metadata topic, even if its cluster has no tiered topic yet.
pub fn check_destination(topic: &str) -> Result<()> {
    if topic != METADATA_TOPIC {
        return Ok(());
    }
    Err(OpsError::blocked(
        format!(
            "cannot copy records into {METADATA_TOPIC}: brokers would take them for their own remote segments, and \
             could delete those of the source"
        ),
        "copy the tiered topics themselves; to inspect the metadata, give the destination topic another name",
    ))
}

/// Describes the topics that depend on the metadata topic. Returns `None` if it is certain that none does.
async fn dependents(cluster: &Cluster) -> Result<Option<String>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let sees_all = cluster.visibility().await?.all_topics;
    if sees_all && !metadata.topics.contains_key(METADATA_TOPIC) {
        return Ok(None);
    }
    let found = discover(cluster, &Vec::from_iter(metadata.topics.keys().map(String::as_str))).await?;
    Ok(describe_dependents(found.topics.len(), sees_all && !found.is_incomplete))
}

fn describe_dependents(tiered_topics: usize, is_complete: bool) -> Option<String> {
    match (tiered_topics, is_complete) {
        (0, true) => None,
        (0, false) => Some("tiered topics, and this principal cannot verify that there are none".to_owned()),
        (count, _) => Some(plural(count, "tiered topic")),
    }
}

fn refusal(damage: Damage, dependents: &str) -> OpsError {
    let verb = match damage {
        Damage::Delete => "delete",
        Damage::Trim => "trim",
        Damage::AddPartitions => "add partitions to",
        Damage::ShortenRetention => "shorten the retention of",
    };
    let consequence = match damage {
        Damage::AddPartitions => "brokers would look for a segment's records in another partition",
        _ => "a remote segment is unreachable without its records",
    };
    OpsError::blocked(
        format!("cannot {verb} {METADATA_TOPIC}: it locates the remote segments of {dependents}"),
        format!("{consequence}; leave this topic as it is while any topic is tiered"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_coordinators_topic_keeps_its_own_cleanup_policy() {
        let is_allowed = |topic: &str, policy: &str| {
            let change = ("cleanup.policy".to_owned(), Change::Set(policy.to_owned()));
            check_cleanup_policy(&(crate::configs::Resource::topic(topic), vec![change])).is_ok()
        };

        assert!(is_allowed("__consumer_offsets", "compact") && !is_allowed("__consumer_offsets", "compact,delete"));
        assert!(is_allowed(SHARE_STATE_TOPIC, "delete") && !is_allowed(SHARE_STATE_TOPIC, "compact"));
    }

    #[test]
    fn only_a_complete_view_without_tiered_topics_lifts_the_protection() {
        assert_eq!(describe_dependents(0, true), None);
        assert!(describe_dependents(0, false).unwrap().contains("cannot verify"));
        assert_eq!(describe_dependents(2, true).as_deref(), Some("2 tiered topics"));
    }
}
