//! Recognizes the cluster that a local file is about. This is a stored format.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::Result;
use logbus_client::{Cluster, Topics, is_loopback};

const SAMPLED_TOPICS: usize = 20;

/// What distinguishes a cluster. Its ID is not enough: a clone has the same, and so have the container images.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    id: Option<String>,
    /// The bootstrap servers, and the advertised ones that are not local.
    servers: BTreeSet<String>,
    /// The advertised servers, if the bootstrap servers are not among them and may lead elsewhere tomorrow.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    advertised: BTreeSet<String>,
    /// The IDs of a few topics, if those servers are local or the ID is a default, and so prove nothing either.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    sampled_topic_ids: BTreeMap<String, String>,
    /// The IDs of the topics that the change is about.
    pub topic_ids: BTreeMap<String, String>,
}

impl ClusterIdentity {
    /// Reads the identity of a cluster.
    pub async fn of(cluster: &Cluster) -> Result<ClusterIdentity> {
        let metadata = cluster.recent_metadata(&[]).await?;
        let config = cluster.config();
        let advertised = metadata.brokers.values().map(|broker| broker.address());
        // A bootstrap server that is not advertised may be a forwarded port, behind which `localhost` is elsewhere.
        let is_direct =
            advertised.clone().any(|a| config.bootstrap.iter().any(|b| logbus_client::is_same_address(&a, b)));
        let indirect = BTreeSet::from_iter(advertised.clone().filter(|_| !is_direct));
        let mut sampled_topic_ids = BTreeMap::new();
        let has_default_id = metadata.cluster_id.as_deref() == Some(logbus_client::DEFAULT_CLUSTER_ID);
        if has_default_id || indirect.iter().any(|address| is_loopback(address)) {
            let topics = cluster.metadata(Topics::All).await?.topics.into_values().filter(|topic| !topic.id.is_zero());
            sampled_topic_ids.extend(topics.take(SAMPLED_TOPICS).map(|topic| (topic.name, topic.id.to_string())));
        }
        let all =
            config.bootstrap.iter().cloned().chain(advertised.filter(|address| is_direct || !is_loopback(address)));
        let route = config.route();
        let name = |address: String| match route.target(&address) {
            target if route.is_tunneled() && is_loopback(&target) => format!("{target} through {route}"),
            target => target,
        };
        let servers = all.map(name).collect();
        let id = metadata.cluster_id;
        Ok(ClusterIdentity { id, servers, advertised: indirect, sampled_topic_ids, topic_ids: BTreeMap::new() })
    }

    /// Returns whether both are the same cluster.
    pub fn is_same(&self, other: &ClusterIdentity) -> bool {
        let are_both_indirect = !self.advertised.is_empty() && !other.advertised.is_empty();
        let compared = self.sampled_topic_ids.iter();
        let matches = Vec::from_iter(compared.filter_map(|(name, id)| Some(other.sampled_topic_ids.get(name)? == id)));
        self.id == other.id
            && !self.servers.is_disjoint(&other.servers)
            && !(are_both_indirect && self.advertised.is_disjoint(&other.advertised))
            && (matches.is_empty() || matches.contains(&true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_port_does_not_make_two_clusters_the_same() {
        let behind_port = |advertised: &str, topic_id: &str| ClusterIdentity {
            id: Some("default".to_owned()),
            servers: ["localhost:9000".to_owned()].into(),
            advertised: [advertised.to_owned()].into(),
            sampled_topic_ids: [("t".to_owned(), topic_id.to_owned())].into(),
            topic_ids: BTreeMap::new(),
        };
        let others = [behind_port("a:1", "x"), behind_port("b:1", "x"), behind_port("a:1", "y")];
        assert_eq!(others.map(|other| behind_port("a:1", "x").is_same(&other)), [true, false, false]);
    }
}
