//! Lists brokers and their API versions.

mod release;

use std::collections::BTreeMap;

use serde::Serialize;

use crate::cluster::{Side, all_brokers, nodes};
use crate::log_dirs::{self, LogDirDescription};
use crate::{Result, in_sync};
use logbus_client::{BrokerVersions, ClientError, Cluster, Target, Topics};
use logbus_model::SortRows as _;
use logbus_wire::api::ApiKey;

pub use self::release::releases;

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

/// Lists brokers with their leader and replica counts. Includes fenced brokers, as [`nodes`] does.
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
    for b in all_brokers(cluster, &metadata).await?.nodes.iter().filter(|b| b.fenced) {
        brokers.insert(b.id, blank(b.id, &b.host, b.port, &b.rack, true));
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
    let live: Vec<i32> = brokers.values().filter(|b| !b.fenced).map(|b| b.id).collect();
    for (id, directories) in log_dirs::describe(cluster, &live).await {
        let Some(broker) = brokers.get_mut(&id) else { continue };
        match directories {
            Ok(directories) => {
                broker.bytes = Some(directories.iter().flat_map(|dir| &dir.replicas).map(|r| r.size).sum());
                let space = |dir: LogDirDescription| LogDirSpace {
                    path: dir.path,
                    total_bytes: dir.total_bytes,
                    usable_bytes: dir.usable_bytes,
                };
                broker.log_dirs = directories.into_iter().map(space).collect();
            }
            Err(e) => broker.silent = e.is_unreachable().then(|| e.reason()),
        }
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
        let metadata = cluster.recent_metadata(&[]).await?;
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
        let controller = Cluster::of_node(cluster.config().clone(), node.address());
        let versions = controller.connection(Target::Any).await.map(|c| c.versions().clone());
        all.push(BrokerApis { id: node.id, address: node.address(), rack: node.rack, versions });
    }
    Ok(all)
}
