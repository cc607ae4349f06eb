//! Finds topics and partitions in the cluster's metadata.

use crate::resources::Resources;
use crate::{ActionError, Result};
use logbus_client::{At, ClientError, Cluster, Metadata, Partition, Topic, Topics};
use logbus_model::ErrorCode;

pub(crate) const LIST_HINT: &str = "`logbus topics list` shows the existing topics";

/// Returns a topic, or the reason why it cannot be described.
pub(crate) fn find_topic<'a>(metadata: &'a Metadata, name: &str) -> Result<&'a Topic> {
    let unknown = ErrorCode::UnknownTopicOrPartition;
    match metadata.topics.get(name).filter(|topic| topic.error != unknown) {
        Some(topic) if topic.error.is_ok() => Ok(topic),
        Some(topic) => Err(ClientError::refused(format!("cannot describe topic {name}"), topic.error, None).into()),
        None => {
            Err(ActionError::failed(format!("topic {name} does not exist")).with_code(unknown).with_hint(LIST_HINT))
        }
    }
}

/// Returns the current metadata of each partition.
pub(crate) async fn partitions(cluster: &Cluster, partitions: Vec<At>) -> Result<Vec<Option<Partition>>> {
    let topics = Resources::topics(partitions.iter().map(|(topic, _)| topic)).topics;
    let metadata = cluster.metadata(Topics::Named(&topics)).await?;

    let find = |(topic, index): &At| {
        let topic = find_topic(&metadata, topic)?;
        Ok(topic.partitions.iter().find(|partition| partition.index == *index).cloned())
    };
    partitions.iter().map(find).collect()
}
