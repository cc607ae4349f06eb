//! kminion's topic, broker and cluster metrics, which need data from all brokers.
//!
//! Each topic is reported once, by the leader of its first partition, and each broker reports itself, so that both sums
//! and averages are correct.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::MetricsSource;
use super::exporters::{
    KMINION, KMINION_BROKER_INFO, KMINION_BROKER_SIZE, KMINION_CLUSTER_INFO, KMINION_HIGH_WATER_MARK_SUM,
    KMINION_OFFSET_RECORDS, is_enabled,
};
use super::prometheus::Page;
use logbus_client::{At, Cluster, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::CollectRows as _;
use logbus_ops::cluster::Side;
use logbus_ops::{features, log_dirs, offsets};

/// Maximum time that a scrape waits. Values that are not available by then are omitted.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// The topic from which kminion reads committed offsets.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The data fetched from the cluster for one scrape.
pub(super) struct ScrapedCluster {
    broker_id: i32,
    metadata: Metadata,
    version: Option<String>,
    size: Option<i64>,
    end_offsets: BTreeMap<String, i64>,
}

/// Fetches the data, if kminion's metrics are enabled.
pub(super) async fn fetch(cluster: &Cluster, node: &dyn MetricsSource) -> Option<ScrapedCluster> {
    let local_id = node.broker_id().filter(|_| is_enabled(node.exporters(), KMINION))?;
    let metadata = timeout(FETCH_TIMEOUT, cluster.metadata(Topics::All)).await.ok()?.ok()?;
    let (version, size, ends) = tokio::join!(
        timeout(FETCH_TIMEOUT, version(cluster)),
        timeout(FETCH_TIMEOUT, size(cluster, local_id)),
        timeout(FETCH_TIMEOUT, end_offset_sums(cluster, &metadata, local_id)),
    );
    let version = version.ok().flatten();
    let size = size.ok().flatten();
    Some(ScrapedCluster { broker_id: local_id, metadata, version, size, end_offsets: ends.unwrap_or_default() })
}

pub(super) fn collect(snapshot: &ScrapedCluster, page: &mut Page) {
    let metadata = &snapshot.metadata;
    let labels = [
        ("cluster_id", metadata.cluster_id.as_deref().unwrap_or_default()),
        ("cluster_version", snapshot.version.as_deref().unwrap_or_default()),
        ("broker_count", &metadata.brokers.len().to_string()),
        ("controller_id", &metadata.controller.to_string()),
    ];
    page.add(&KMINION_CLUSTER_INFO, &labels, 1.0);
    broker(metadata, snapshot.broker_id, snapshot.size, page);
    for (topic, end) in &snapshot.end_offsets {
        page.add(&KMINION_HIGH_WATER_MARK_SUM, &[("topic_name", topic)], *end as f64);
        if topic == OFFSETS_TOPIC {
            page.add(&KMINION_OFFSET_RECORDS, &[], *end as f64);
        }
    }
}

fn broker(metadata: &Metadata, local_id: i32, size: Option<i64>, page: &mut Page) {
    let Some(broker) = metadata.brokers.get(&local_id) else { return };
    let id = local_id.to_string();
    let port = broker.port.to_string();
    let rack = broker.rack.as_deref().unwrap_or_default();
    let labels = [("address", broker.host.as_str()), ("broker_id", &id), ("port", &port), ("rack_id", rack)];
    if let Some(size) = size {
        page.add(&KMINION_BROKER_SIZE, &labels, size as f64);
    }
    let is_controller = if metadata.controller == local_id { "true" } else { "false" };
    page.add(&KMINION_BROKER_INFO, &[&labels[..], &[("is_controller", is_controller)]].concat(), 1.0);
}

/// Returns the release of the cluster's `metadata.version`, such as `v4.1`. A `+` marks a level that is newer than
/// the newest known one.
async fn version(cluster: &Cluster) -> Option<String> {
    let described = features::describe(cluster, Side::Brokers).await.ok()?;
    let level = described.features.iter().find(|feature| feature.name == features::METADATA_VERSION)?.finalized;
    let name = features::metadata_version_name(level.min(features::NEWEST_METADATA_VERSION))?;
    let later = if level > features::NEWEST_METADATA_VERSION { "+" } else { "" };
    Some(format!("v{}{later}", name.split('-').next()?))
}

/// Returns the total size of a broker's replicas in bytes.
async fn size(cluster: &Cluster, id: i32) -> Option<i64> {
    let dirs = log_dirs::describe(cluster, &[id]).await.remove(&id)?.ok()?;
    Some(dirs.iter().flat_map(|dir| &dir.replicas).map(|replica| replica.size).sum())
}

/// Returns the sum of the end offsets of each topic that this broker reports. A topic is omitted if any partition's
/// offset is unavailable, because a partial sum would look like lost records.
async fn end_offset_sums(cluster: &Cluster, metadata: &Metadata, local_id: i32) -> BTreeMap<String, i64> {
    let is_led_here = |first: &logbus_client::Partition| first.leader == local_id;
    let topics = metadata.topics.values().filter(|topic| topic.partitions.first().is_some_and(is_led_here));
    let all: Vec<At> = topics.flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index))).collect();
    let Ok(found) = offsets::look_up(cluster, &all, OffsetAt::Latest, Isolation::ReadUncommitted).await else {
        return BTreeMap::new();
    };
    let mut sums: BTreeMap<String, Option<i64>> = BTreeMap::new();
    for partition in found {
        let sum = sums.entry(partition.topic).or_insert(Some(0));
        *sum = sum.zip(partition.offset).map(|(sum, end)| sum + end);
    }
    sums.into_iter().filter_map(|(topic, sum)| Some((topic, sum?))).to_map()
}
