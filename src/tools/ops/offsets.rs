//! Looks up log start offsets, log end offsets and offsets by timestamp.

use serde::Serialize;

use crate::Result;
use logbus_client::{At, Capability, ClientError, Cluster, Isolation, OffsetAt, Topics};
use logbus_model::ErrorCode;
use logbus_model::plural;

/// The hint for offsets that are unavailable because a partition has no leader.
pub const LEADERLESS_HINT: &str =
    "`logbus topics describe --unavailable` shows leaderless partitions and their replicas";

/// The result of an offset lookup.
#[derive(Clone, Debug, Serialize)]
pub struct LookedUp {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The offset. `None` if no record is at or after the timestamp, or if the lookup failed.
    pub offset: Option<i64>,
    /// Timestamp of that record.
    pub timestamp_ms: Option<i64>,
    /// The error, if the lookup failed.
    #[serde(skip)]
    pub error: Option<ErrorCode>,
}

/// Looks up one kind of offset in the partitions of the given topics, or of all topics.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or a topic does not exist.
pub async fn get(
    cluster: &Cluster,
    topics: &[String],
    partitions: Option<&[i32]>,
    at: OffsetAt,
    isolation: Isolation,
) -> Result<Vec<LookedUp>> {
    cluster.require(Capability::OffsetSpec(at)).await?;
    let mut all: Vec<At> = Vec::new();
    let names: Vec<String> = if topics.is_empty() {
        let metadata = cluster.metadata(Topics::All).await?;
        metadata.topics.into_values().filter(|t| !t.internal).map(|t| t.name).collect()
    } else {
        topics.to_vec()
    };
    for name in names {
        let topic = cluster.topic(&name, false).await?;
        let known = topic.partitions.len() as i32;
        // A missing partition is an error for a named topic. Without topic names, topics that lack it are skipped.
        if let Some(p) =
            partitions.filter(|_| !topics.is_empty()).into_iter().flatten().find(|p| !(0..known).contains(p))
        {
            let text = format!("partition {p} does not exist: the topic has {}", plural(known, "partition"));
            return Err(ClientError::refused(name, ErrorCode::UnknownTopicOrPartition, Some(text)).into());
        }
        let wanted = topic.partitions.iter().map(|p| p.index).filter(|p| partitions.is_none_or(|w| w.contains(p)));
        all.extend(wanted.map(|p| (name.clone(), p)));
    }
    look_up(cluster, &all, at, isolation).await
}

/// Returns the partitions of all topics that match `wanted`.
pub async fn partitions(
    cluster: &Cluster,
    include_internal: bool,
    wanted: impl Fn(&str, i32) -> bool,
) -> Result<Vec<At>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let topics = metadata.topics.into_values().filter(|t| t.error.is_ok() && (include_internal || !t.internal));
    let all = topics.flat_map(|t| {
        let name = t.name;
        t.partitions.into_iter().map(move |p| (name.clone(), p.index))
    });
    Ok(all.filter(|(topic, partition)| wanted(topic, *partition)).collect())
}

/// Looks up one kind of offset in the given partitions, and returns the results in the same order.
pub async fn look_up(cluster: &Cluster, all: &[At], at: OffsetAt, isolation: Isolation) -> Result<Vec<LookedUp>> {
    let mut found = cluster.list_offsets(all.iter().cloned().map(|p| (p, at)).collect::<Vec<_>>(), isolation).await?;
    let row =
        |((topic, partition), found): (At, std::result::Result<logbus_client::FoundOffset, ErrorCode>)| LookedUp {
            topic,
            partition,
            offset: found.as_ref().ok().map(|f| f.offset).filter(|&offset| offset >= 0),
            timestamp_ms: found.as_ref().ok().map(|f| f.timestamp).filter(|&ms| ms >= 0),
            error: found.err(),
        };
    Ok(all.iter().filter_map(|at| found.remove_entry(at)).map(row).collect())
}
