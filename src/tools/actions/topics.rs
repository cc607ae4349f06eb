//! Actions on topics.

mod add_partitions;
mod create;
mod delete;
mod delete_all;
pub mod readers;
pub mod trim;

pub use add_partitions::AddPartitions;
pub use create::CreateTopics;
pub use delete::DeleteTopics;
pub use delete_all::DeleteAllTopics;
pub use trim::TrimTopic;

use crate::metadata::{LIST_HINT, find_topic};
use crate::{ActionError, Result};
use logbus_client::{Cluster, Topic, Topics};
use logbus_config::Scope;
use logbus_config::table;
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::Refusal;
use logbus_ops::configs::{self, Resource, Source};

/// Returns the current metadata of a topic, and never creates it.
pub(crate) async fn fetch(cluster: &Cluster, name: &str) -> Result<Topic> {
    find_topic(&cluster.metadata(Topics::Named(&[name.to_owned()])).await?, name).cloned()
}

/// Returns the effective value of a topic's config, and its source.
pub(crate) async fn config(cluster: &Cluster, topic: &str, name: &str) -> Result<(String, Source)> {
    let described = configs::describe(cluster, &[Resource::topic(topic)], false).await?.pop();
    let entries = described.map_or(Ok(Vec::new()), |described| described.result);
    let entries = entries.map_err(|refusal| refusal.about(format!("cannot describe the configs of topic {topic}")))?;

    let entry = entries.into_iter().find(|entry| entry.name == name);
    let value = entry.and_then(|entry| Some((entry.value?, entry.source)));
    value.ok_or_else(|| ActionError::failed(format!("the cluster does not report {name} for topic {topic}")))
}

/// Converts a broker's error, and adds a hint.
fn refused(verb: &str, name: &str, refusal: &Refusal) -> ActionError {
    let reason = match refusal.code {
        ErrorCode::UnknownTopicOrPartition => "it does not exist",
        _ => refusal.text().lines().next().unwrap_or_default(),
    };
    let error = ActionError::failed(format!("cannot {verb} topic {name}: {reason}")).with_code(refusal.code);
    let unknown = reason.strip_prefix("Unknown topic config name: ");
    let nearest = unknown.and_then(|name| table::nearest(Scope::Topic, name.trim()));
    let hint = match refusal.code {
        _ if is_being_deleted(refusal) => "the deletion ends once every broker with one of its replicas is running",
        ErrorCode::TopicAlreadyExists => {
            &format!("`{}` shows the topic", SuggestedCommand::new("topics describe").arg(name))
        }
        ErrorCode::UnknownTopicOrPartition => LIST_HINT,
        ErrorCode::InvalidReplicationFactor => {
            "use at most as many replicas as `logbus brokers list` shows brokers, or start more brokers"
        }
        ErrorCode::InvalidPartitions => "the partition count must be at least 1, and can only be increased",
        ErrorCode::InvalidConfig if nearest.is_some() => &format!("did you mean {}?", nearest.unwrap_or_default()),
        ErrorCode::InvalidConfig => {
            "`logbus configs describe --all --topic TOPIC` shows the configs of any existing topic"
        }
        ErrorCode::TopicDeletionDisabled => "delete.topic.enable is false on the brokers",
        _ => return error,
    };
    error.with_hint(hint)
}

/// With ZooKeeper, only the message tells a topic that is being deleted from one that exists (`AdminZkClient`).
fn is_being_deleted(refusal: &Refusal) -> bool {
    refusal.text().contains("is marked for deletion")
}
