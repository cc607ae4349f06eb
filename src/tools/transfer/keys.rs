//! Finds where the keys of a topic are, so that a new record joins the earlier ones with its key.
//!
//! Clients hash keys in different ways, and a topic does not record the way of its producers. `sample` therefore reads
//! a few recent keys, and `inference` finds the partitioner that put them where they are. `search` reads a whole topic
//! to find one key.

mod cache;
mod inference;
mod sample;
mod search;

pub use self::cache::PartitionerCache;
pub use self::inference::{KeySample, Mismatch};
pub use self::search::{KeyPlaces, partitions_with_key};

use logbus_client::{BoxFuture, Cluster, Partitioner, Target};
use logbus_ops::acls::Operation;
use logbus_ops::{OpsError, Result};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

/// Returns the partitioner of a topic's producers, for a frontend whose user cannot name one.
///
/// # Errors
/// Fails if no known partitioner explains the topic's keys.
pub fn partitioner_of<'f>(cluster: &'f Cluster, topic: &'f str) -> BoxFuture<'f, Result<Partitioner>> {
    Box::pin(
        async move { KeySample::take(cluster, topic).await.choose(None).map_err(|mismatch| refusal(mismatch, topic)) },
    )
}

fn refusal(mismatch: Mismatch, topic: &str) -> OpsError {
    OpsError::blocked(mismatch.fact(topic), "specify the record's partition")
}

/// Returns whether the broker reports that ACLs deny Read. A denied fetch would reach its audit log, and `health`.
async fn is_read_denied(cluster: &Cluster, topic: &str) -> Result<bool> {
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some(topic.to_owned()), ..Default::default() }]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let topics = cluster.request(Target::Any, &request).await?.topics;

    let reported = topics.first().map(|topic| topic.topic_authorized_operations).filter(|allowed| *allowed > 0);
    Ok(reported.is_some_and(|allowed| allowed & (1 << Operation::Read.code()) == 0))
}
