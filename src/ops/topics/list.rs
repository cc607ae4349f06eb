//! Lists topics with summary figures.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::{Result, in_sync};
use logbus_client::{At, Cluster, FoundOffset, Isolation, Metadata, OffsetAt, Partition, Target, Topics};
use logbus_model::ErrorCode;
use logbus_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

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
}

/// Figures that Metadata does not provide. Each is `None` if it was not requested or is unavailable.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TopicDetail {
    /// Size of the leader replicas in bytes.
    pub bytes: Option<i64>,
    /// Sum of log end offset minus log start offset.
    pub records: Option<i64>,
    /// Largest timestamp of a record, in milliseconds.
    pub last_record_ms: Option<i64>,
}

/// Lists topics sorted by name. With `detail`, also requests their sizes and offsets.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. Missing details are not errors.
pub async fn list(cluster: &Cluster, include_internal: bool, detail: bool) -> Result<Vec<ListedTopic>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let mut details = if detail { details(cluster, &metadata).await? } else { BTreeMap::new() };
    let adding = in_sync::adding_replicas(cluster, &metadata).await;
    let shown = metadata.topics.into_values().filter(|t| include_internal || !t.internal);
    let listed = shown.map(|t| ListedTopic {
        id: (!t.id.is_zero()).then(|| t.id.to_string()),
        internal: t.internal,
        partitions: t.partitions.len(),
        replication_factor: t.partitions.first().map_or(0, |p| p.replicas.len()),
        under_replicated: t.partitions.iter().filter(|p| !in_sync::out_of(&t.name, p, &adding).is_empty()).count(),
        offline: t.partitions.iter().filter(|p| p.leader < 0).count(),
        detail: details.remove(&t.name).unwrap_or_default(),
        name: t.name,
    });
    Ok(listed.collect())
}

async fn details(cluster: &Cluster, metadata: &Metadata) -> Result<BTreeMap<String, TopicDetail>> {
    let at = |offset| {
        let all = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index)));
        cluster.list_offsets(all.map(|at| (at, offset)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (sizes, starts, ends, newest) = tokio::join!(
        sizes(cluster, metadata),
        at(OffsetAt::Earliest),
        at(OffsetAt::Latest),
        at(OffsetAt::MaxTimestamp)
    );
    let (starts, ends, newest) = (starts?, ends?, newest?);
    let mut details: BTreeMap<String, TopicDetail> = BTreeMap::new();
    for ((topic, _, _), bytes) in sizes.iter().filter(|((t, p, broker), _)| cluster.leader(t, *p) == Some(*broker)) {
        *details.entry(topic.clone()).or_default().bytes.get_or_insert(0) += bytes;
    }
    // Omit a topic's size if any partition is missing, because a partial sum would look complete. A broker that reports
    // no replicas may be empty, unless the partition has records.
    let reporting: BTreeSet<i32> = sizes.keys().map(|(.., broker)| *broker).collect();
    let offset = |found: &BTreeMap<At, _>, at: &At| found.get(at).and_then(offset_of);
    for topic in metadata.topics.values() {
        let is_unreported = |p: &Partition| {
            let at = (topic.name.clone(), p.index);
            !reporting.contains(&p.leader) && offset(&ends, &at) > offset(&starts, &at)
        };
        if topic.partitions.iter().any(|p| p.leader < 0 || is_unreported(p)) {
            details.entry(topic.name.clone()).or_default().bytes = None;
        }
    }
    let records = aggregate_by_topic(&ends, |at, end| Some(end.offset - starts.get(at)?.ok()?.offset), |a, b| a + b);
    for (topic, records) in records {
        details.entry(topic).or_default().records = Some(records);
    }
    let last = aggregate_by_topic(&newest, |_, found| Some(found.timestamp), i64::max);
    for (topic, last) in last.into_iter().filter(|(_, last)| *last >= 0) {
        details.entry(topic).or_default().last_record_ms = Some(last);
    }
    Ok(details)
}

fn offset_of(result: &std::result::Result<FoundOffset, ErrorCode>) -> Option<i64> {
    result.as_ref().ok().map(|found| found.offset)
}

/// Combines the partitions' values into one per topic. Omits a topic if any of its values is missing.
fn aggregate_by_topic(
    results: &BTreeMap<At, std::result::Result<FoundOffset, ErrorCode>>,
    figure: impl Fn(&At, FoundOffset) -> Option<i64>,
    sum: impl Fn(i64, i64) -> i64,
) -> BTreeMap<String, i64> {
    let mut topics: BTreeMap<&String, Option<i64>> = BTreeMap::new();
    for (at, result) in results {
        let figure = result.ok().and_then(|found| figure(at, found));
        topics
            .entry(&at.0)
            .and_modify(|known| *known = known.zip(figure).map(|(known, figure)| sum(known, figure)))
            .or_insert(figure);
    }
    topics.into_iter().filter_map(|(topic, figure)| Some((topic.clone(), figure?))).collect()
}

/// Returns the size of each replica, by topic, partition and broker. Brokers that do not respond are omitted.
pub async fn sizes(cluster: &Cluster, metadata: &Metadata) -> BTreeMap<(String, i32, i32), i64> {
    let mut requests = tokio::task::JoinSet::new();
    for &broker in metadata.brokers.keys() {
        let cluster = cluster.clone();
        requests.spawn(async move {
            let request = DescribeLogDirsRequest { topics: None };
            (broker, cluster.request(Target::Broker(broker), &request).await)
        });
    }
    let mut sizes = BTreeMap::new();
    while let Some(done) = requests.join_next().await {
        let Ok((broker, Ok(response))) = done else { continue };
        for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
            for p in topic.partitions.iter().filter(|p| !p.is_future_key) {
                sizes.insert((topic.name.clone(), p.partition_index, broker), p.partition_size);
            }
        }
    }
    sizes
}
