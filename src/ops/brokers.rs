//! Lists brokers and their API versions.

use std::collections::BTreeMap;

use serde::Serialize;
use tokio::task::JoinSet;

use crate::cluster::{Side, nodes};
use crate::{Result, in_sync};
use logbus_client::{BrokerVersions, ClientError, Cluster, Target, Topics};
use logbus_model::SortRows as _;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;
use logbus_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

pub use crate::compat::brokers::*;

/// A cluster and its brokers.
#[derive(Clone, Debug, Serialize)]
pub struct ClusterSummary {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// The broker that receives admin requests, or -1 if unknown.
    pub controller: i32,
    /// The brokers, sorted by ID.
    pub brokers: Vec<BrokerSummary>,
}

/// One broker.
#[derive(Clone, Debug, Serialize)]
pub struct BrokerSummary {
    /// `node.id`.
    pub id: i32,
    /// Advertised host.
    pub host: String,
    /// Advertised port.
    pub port: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether the broker is fenced (KIP-1073).
    pub fenced: bool,
    /// The connection error, if the broker is unfenced but unreachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<String>,
    /// Number of partitions that it leads.
    pub leaders: usize,
    /// Number of replicas that it hosts.
    pub replicas: usize,
    /// Number of its replicas that are out of sync.
    pub out_of_sync: usize,
    /// Total size of its log directories in bytes, if reported.
    pub bytes: Option<i64>,
    /// Its log directories and their disk space.
    pub log_dirs: Vec<LogDirSpace>,
}

/// A log directory.
#[derive(Clone, Debug, Serialize)]
pub struct LogDirSpace {
    /// Its path on the broker.
    pub path: String,
    /// Size of the disk in bytes, if reported.
    pub total_bytes: Option<i64>,
    /// Free space on the disk in bytes, if reported.
    pub usable_bytes: Option<i64>,
}

/// Lists brokers with their leader and replica counts. Includes fenced brokers if the cluster reports them.
pub async fn list(cluster: &Cluster) -> Result<ClusterSummary> {
    let metadata = cluster.metadata(Topics::All).await?;
    let mut brokers: BTreeMap<i32, BrokerSummary> = BTreeMap::new();
    let blank = |id, host: &str, port, rack: &Option<String>, fenced| BrokerSummary {
        id,
        host: host.to_owned(),
        port,
        rack: rack.clone(),
        fenced,
        silent: None,
        leaders: 0,
        replicas: 0,
        out_of_sync: 0,
        bytes: None,
        log_dirs: Vec::new(),
    };
    for b in metadata.brokers.values() {
        brokers.insert(b.id, blank(b.id, &b.host, b.port, &b.rack, false));
    }
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    if let Ok(described) = cluster.request(Target::Any, &request).await {
        for b in described.brokers.iter().filter(|b| b.is_fenced) {
            brokers.insert(b.broker_id, blank(b.broker_id, &b.host, b.port, &b.rack, true));
        }
    }
    let adding = in_sync::adding_replicas(cluster, &metadata).await;
    for (name, p) in metadata.topics.iter().flat_map(|(name, t)| t.partitions.iter().map(move |p| (name, p))) {
        let out = in_sync::out_of(name, p, &adding);
        if let Some(leader) = brokers.get_mut(&p.leader) {
            leader.leaders += 1;
        }
        for id in &p.replicas {
            if let Some(holder) = brokers.get_mut(id) {
                holder.replicas += 1;
                holder.out_of_sync += usize::from(out.contains(id));
            }
        }
    }
    let mut requests = JoinSet::new();
    for id in brokers.values().filter(|b| !b.fenced).map(|b| b.id) {
        let cluster = cluster.clone();
        let request = DescribeLogDirsRequest { topics: None };
        requests.spawn(async move { (id, cluster.request(Target::Broker(id), &request).await) });
    }
    for (id, response) in requests.join_all().await {
        let Some(broker) = brokers.get_mut(&id) else { continue };
        let response = match response {
            Ok(response) => response,
            Err(e) => {
                broker.silent = e.is_unreachable().then(|| e.reason());
                continue;
            }
        };
        let sizes = response.results.iter().flat_map(|d| &d.topics).flat_map(|t| &t.partitions);
        broker.bytes = Some(sizes.map(|p| p.partition_size).sum());
        let known = |bytes: i64| (bytes >= 0).then_some(bytes);
        broker.log_dirs = response
            .results
            .into_iter()
            .map(|d| LogDirSpace {
                path: d.log_dir,
                total_bytes: known(d.total_bytes),
                usable_bytes: known(d.usable_bytes),
            })
            .collect();
    }
    Ok(ClusterSummary {
        cluster_id: metadata.cluster_id,
        controller: metadata.controller,
        brokers: brokers.into_values().collect(),
    })
}

/// The API versions of one broker.
#[derive(Clone, Debug)]
pub struct BrokerApis {
    /// `node.id`.
    pub id: i32,
    /// `host:port`.
    pub address: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The supported versions, or the error from requesting them.
    pub versions: Result<BrokerVersions, ClientError>,
}

impl BrokerApis {
    /// Returns the key, name and version range of each API. The name is `None` for APIs newer than this build.
    pub fn ranges(&self) -> impl Iterator<Item = (i16, Option<&'static str>, i16, i16)> {
        let ranges = self.versions.iter().flat_map(|v| &v.ranges);
        ranges.map(|(key, r)| (*key, ApiKey::from_code(*key).map(ApiKey::name), *r.start(), *r.end()))
    }
}

/// Requests the API versions of all brokers or all controllers, or `only` of one node.
pub async fn api_versions(cluster: &Cluster, side: Side, only: Option<i32>) -> Result<Vec<BrokerApis>> {
    let is_wanted = |id: i32| only.is_none_or(|only| only == id);
    let mut all = Vec::new();
    if side == Side::Brokers {
        let metadata = cluster.metadata(Topics::None).await?;
        for broker in metadata.brokers.into_values().filter(|b| is_wanted(b.id)) {
            let versions = cluster.connection(Target::Broker(broker.id)).await.map(|c| c.versions().clone());
            all.push(BrokerApis { id: broker.id, address: broker.address(), rack: broker.rack, versions });
        }
        return Ok(all);
    }
    let mut nodes = nodes(cluster, side, false).await?.nodes;
    nodes.sort_rows_by_key(|node| node.id);
    for node in nodes.into_iter().filter(|node| is_wanted(node.id)) {
        // Metadata does not list controllers, so each one gets its own client.
        let mut config = cluster.config().clone();
        config.bootstrap = vec![node.address()];
        let versions = Cluster::new(config).connection(Target::Any).await.map(|c| c.versions().clone());
        all.push(BrokerApis { id: node.id, address: node.address(), rack: node.rack, versions });
    }
    Ok(all)
}
