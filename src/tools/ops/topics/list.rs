//! Lists topics with summary figures.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::log_size::{self, LogSize, Logs, PartitionLog, RemoteTier};
use crate::{Result, configs, in_sync, lag, log_dirs};
use logbus_client::{At, Cluster, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::CollectRows as _;

/// A topic in a list.
#[derive(Clone, Debug, Serialize)]
pub struct ListedTopic {
    /// The name.
    pub name: String,
    /// The topic ID in Kafka's base64, or `None` from brokers without topic IDs.
    pub id: Option<String>,
    /// Whether it is an internal topic.
    pub internal: bool,
    /// Number of partitions.
    pub partitions: usize,
    /// The replica count of the first partition.
    pub replication_factor: usize,
    /// Partitions whose ISR is smaller than their replica set.
    pub under_replicated: usize,
    /// Partitions without a leader.
    pub offline: usize,
    /// Figures that need further requests.
    #[serde(flatten)]
    pub detail: TopicDetail,
    /// The lowest and the highest replica count, if the partitions differ and none is being reassigned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica_counts: Option<(usize, usize)>,
}

/// Figures that Metadata does not provide. Each is `None` if it was not requested or is unavailable.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TopicDetail {
    /// Size of the leader replicas in bytes, without any remote tier.
    pub bytes: Option<i64>,
    /// Sum of log end offset minus log start offset.
    pub records: Option<i64>,
    /// Largest timestamp of a record, in milliseconds.
    pub last_record_ms: Option<i64>,
    /// The records that are only in remote storage, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote: Option<RemoteTier>,
    /// Whether the topic is known to be compacted or transactional, so that some offsets may have no record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_records_upper_bound: bool,
}

/// The figures that a listing requests in addition to Metadata.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Figures {
    /// Nothing.
    None,
    /// Sizes and offsets.
    Sizes,
    /// Also finds the topics in which some offsets have no record.
    SizesAndGaps,
}

impl TopicDetail {
    /// Returns the size of both tiers.
    pub const fn size(&self) -> LogSize {
        LogSize { local_bytes: self.bytes, remote: self.remote }
    }
}

/// Lists topics sorted by name.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. Missing details are not errors.
pub async fn list(cluster: &Cluster, include_internal: bool, figures: Figures) -> Result<Vec<ListedTopic>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let (details, adding) =
        tokio::join!(details(cluster, &metadata, figures), in_sync::adding_replicas(cluster, &metadata));
    let mut details = details?;

    let shown = metadata.topics.into_values().filter(|t| include_internal || !t.internal);
    let listed = shown.map(|t| {
        let counts = || t.partitions.iter().map(|p| p.replicas.len());
        let is_moving = t.partitions.iter().any(|p| adding.contains_key(&(t.name.clone(), p.index)));
        let replica_counts = counts().min().zip(counts().max()).filter(|(min, max)| min < max && !is_moving);

        ListedTopic {
            id: (!t.id.is_zero()).then(|| t.id.to_string()),
            internal: t.internal,
            partitions: t.partitions.len(),
            replication_factor: t.partitions.first().map_or(0, |p| p.replicas.len()),
            under_replicated: t.partitions.iter().filter(|p| !in_sync::out_of(&t.name, p, &adding).is_empty()).count(),
            offline: t.partitions.iter().filter(|p| p.leader < 0).count(),
            detail: details.remove(&t.name).unwrap_or_default(),
            replica_counts,
            name: t.name,
        }
    });
    Ok(listed.collect())
}

/// Returns the details of each topic. A figure is omitted if that of any partition is missing.
async fn details(cluster: &Cluster, metadata: &Metadata, figures: Figures) -> Result<BTreeMap<String, TopicDetail>> {
    if figures == Figures::None {
        return Ok(BTreeMap::new());
    }

    let topics = || metadata.topics.values().filter(|topic| !topic.partitions.is_empty());
    let all: Vec<At> = topics().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index))).collect();
    let brokers: Vec<i32> = metadata.brokers.keys().copied().collect();
    let wanted: Vec<_> = all.iter().map(|at| (at.clone(), OffsetAt::MaxTimestamp)).collect();
    let (logs, newest) = tokio::join!(
        log_size::measure(cluster, &all, &brokers),
        cluster.list_offsets(wanted, Isolation::ReadUncommitted)
    );
    let logs = logs?;
    let newest = newest?;
    let with_gaps =
        if figures == Figures::SizesAndGaps { topics_with_gaps(cluster, &logs).await } else { BTreeSet::new() };

    let details = topics().map(|topic| {
        let size = logs.topic_size(&topic.name);
        let records: Option<i64> = logs.of_topic(&topic.name).map(|(_, log)| log.records()).sum();
        let mut times =
            logs.of_topic(&topic.name).map(|(at, log)| last_record_ms(log, newest.get(at)?.ok()?.timestamp));
        let last_record_ms = times.try_fold(-1, |last, time| Some(time?.max(last))).filter(|last| *last >= 0);

        let is_records_upper_bound = records.is_some() && with_gaps.contains(&topic.name);
        (
            topic.name.clone(),
            TopicDetail {
                bytes: size.local_bytes,
                records,
                last_record_ms,
                remote: size.remote,
                is_records_upper_bound,
            },
        )
    });
    Ok(details.to_map())
}

/// Returns the topics that are compacted, or whose last batch belongs to a transaction. It inspects one partition of
/// each topic that has local records, and ignores what the user may not read.
async fn topics_with_gaps(cluster: &Cluster, logs: &Logs) -> BTreeSet<String> {
    let mut topics = BTreeSet::new();
    let mut last_offsets = BTreeMap::new();
    for (at, log) in logs.partitions.iter().filter(|(_, log)| log.records() > Some(0)) {
        topics.insert(at.0.as_str());
        if let Some(end) = log.end.filter(|_| log.local_records() > Some(0)) {
            last_offsets.entry(&at.0).or_insert_with(|| (at.clone(), end - 1));
        }
    }

    let topics = Vec::from_iter(topics);
    let last_offsets = Vec::from_iter(last_offsets.into_values());
    let (policies, transactional) = tokio::join!(
        configs::topic_values(cluster, &topics, "cleanup.policy"),
        lag::transactional_partitions(cluster, last_offsets)
    );

    let mut found = BTreeSet::new();
    for (topic, policy) in policies.unwrap_or_default() {
        if policy.ok().flatten().is_some_and(|policy| policy.contains("compact")) {
            found.insert(topic);
        }
    }
    found.extend(transactional.into_iter().map(|(topic, _)| topic));
    found
}

/// Returns the largest timestamp of a partition, or -1 if it has no record. ListOffsets covers only the local segments.
fn last_record_ms(log: &PartitionLog, local_ms: i64) -> Option<i64> {
    match log.remote_max_timestamp_ms {
        Some(remote_ms) => Some(remote_ms.max(local_ms)),
        None if local_ms < 0 && log.size.remote.is_some() => None,
        None => Some(local_ms),
    }
}

/// Returns the local size of each replica, by topic, partition and broker. Brokers that do not respond are omitted.
pub(crate) async fn sizes(cluster: &Cluster, metadata: &Metadata) -> BTreeMap<(String, i32, i32), i64> {
    let brokers: Vec<i32> = metadata.brokers.keys().copied().collect();
    let mut sizes = BTreeMap::new();
    for (broker, directories) in log_dirs::describe(cluster, &brokers).await {
        let replicas = directories.into_iter().flatten().flat_map(|dir| dir.replicas).filter(|r| !r.is_future);
        sizes.extend(replicas.map(|replica| ((replica.topic, replica.partition, broker), replica.size)));
    }
    sizes
}
