//! Reads the cluster's nodes, and what blocks a restart of each.

use std::collections::BTreeSet;

use super::plan::{self, Node};
use super::proof::Probe;
use super::witness::open_port;
use super::{Cause, Failure};
use logbus_client::{Cluster, ErrorKind, Metadata, Topics};
use logbus_model::SortRows as _;
use logbus_ops::cluster::{listed_brokers, unlisted_brokers};
use logbus_ops::evidence::Evidence;
use logbus_ops::load::{Demotion, LoadSource};
use logbus_ops::quorum::Quorum;
use logbus_ops::restart::{self, Blocker, MAX_VOTER_FETCH_AGE_MS};

/// A snapshot of the cluster.
pub(super) struct Survey {
    pub nodes: Vec<Node>,
    pub metadata: Metadata,
    pub has_controller: bool,
    quorum: Option<Quorum>,
}

impl Survey {
    pub(crate) async fn take(cluster: &Cluster) -> Result<Survey, Failure> {
        let evidence = Evidence::gather(cluster).await?;
        let has_controller = evidence.has_controller();
        let metadata = cluster.metadata(Topics::All).await?;
        let quorum = if evidence.controller.is_some() { restart::quorum_if_any(cluster).await } else { Ok(None) };
        // The safety check reports missing ACLs.
        let quorum = quorum.or_else(|error| if error.kind() == ErrorKind::Denied { Ok(None) } else { Err(error) })?;
        let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
        let holders: BTreeSet<i32> = partitions.flat_map(|p| &p.replicas).copied().collect();

        let listed = listed_brokers(cluster).await?.nodes.into_iter();
        let mut nodes: Vec<Node> = listed
            .map(|b| Node { id: b.id, host: b.host, port: b.port, is_down: b.fenced, ..Node::default() })
            .collect();
        let unlisted = unlisted_brokers(nodes.iter().map(|node| node.id), holders.iter().copied());
        nodes.extend(unlisted.into_iter().map(|id| Node { id, port: -1, is_down: true, ..Node::default() }));
        if let Some(quorum) = &quorum {
            nodes.extend(dedicated_controllers(quorum, &nodes));
        }
        let demotions = demotions(cluster, &metadata, &evidence).await;
        for node in &mut nodes {
            node.is_demoted = demotions.iter().any(|demotion| demotion.broker == node.id);
            node.has_replicas = holders.contains(&node.id);
            node.is_active_controller = evidence.controller == Some(node.id);
            // Without a controller, the metadata is stale, and only a closed port shows that a broker is down.
            if let Some(address) = node.address().filter(|_| !has_controller) {
                node.is_down = evidence.unreachable_from_here().all(|id| id != node.id)
                    && open_port(cluster, &address).await.is_err_and(|probe| probe == Probe::Refused);
            }
        }
        nodes.sort_rows_by_key(|node| node.id);
        Ok(Survey { nodes, metadata, has_controller, quorum })
    }

    /// Returns the reasons of `can-restart`, and the other brokers that are down.
    pub(crate) async fn blockers(
        &self,
        cluster: &Cluster,
        id: i32,
        allow_downtime: bool,
    ) -> Result<Vec<Blocker>, Failure> {
        let node = plan::find(&self.nodes, id)?;
        let mut blockers = Vec::new();
        if node.is_down && !node.is_dedicated_controller {
            // The partitions already do without a fenced broker, but the quorum may still need its vote.
            blockers.extend(self.quorum.as_ref().and_then(|quorum| restart::quorum_blocker(quorum, id)));
        } else {
            let down = self.nodes.iter().filter(|other| other.is_down && other.has_replicas);
            blockers.extend(down.map(|other| Blocker::transient(format!("broker {} is down", other.id))));
            blockers.extend(restart::blockers(cluster, id).await?);
        }
        blockers.retain(|blocker| !(allow_downtime && blocker.is_permanent));
        Ok(blockers)
    }

    /// Fails for a dedicated controller whose restart could not be proven from this machine.
    pub(crate) async fn check_observable(&self, cluster: &Cluster, id: i32) -> Result<(), Failure> {
        let node = plan::find(&self.nodes, id)?;
        let why = match node.address() {
            _ if !node.is_dedicated_controller => return Ok(()),
            None => "the cluster does not report its address".to_owned(),
            Some(address) if !node.is_down && open_port(cluster, &address).await.is_err() => {
                format!("{address} is unreachable")
            }
            Some(_) => return Ok(()),
        };
        let hint = format!(
            "name the other nodes by ID, and restart this one yourself after `logbus brokers can-restart {id}`"
        );
        Err(Failure::new(Cause::InvalidNode, format!("cannot observe a restart of controller {id}: {why}"), hint))
    }
}

/// Returns the demotions, if one can have taken a running broker out of an ISR.
async fn demotions(cluster: &Cluster, metadata: &Metadata, evidence: &Evidence) -> Vec<Demotion> {
    let mut partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    if partitions.all(|partition| partition.isr.len() == partition.replicas.len()) {
        return Vec::new();
    }

    let responding = metadata.brokers.keys().copied().filter(|id| evidence.silent().all(|silent| silent != *id));
    let responding = Vec::from_iter(responding);
    LoadSource::for_hints(cluster).measurements(&responding, false).await.demotions()
}

fn dedicated_controllers(quorum: &Quorum, brokers: &[Node]) -> Vec<Node> {
    let endpoint = |id| {
        let endpoint = quorum.nodes.iter().find(|node| node.id == id)?.endpoints.first()?;
        let (host, port) = endpoint.split_once("://")?.1.rsplit_once(':')?;
        Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
    };
    let dedicated = quorum.voters.iter().filter(|voter| brokers.iter().all(|broker| broker.id != voter.id));
    let nodes = dedicated.map(|voter| {
        let (host, port) = endpoint(voter.id).unwrap_or((String::new(), -1));
        let is_down = !quorum.is_current(voter, MAX_VOTER_FETCH_AGE_MS);
        Node { id: voter.id, host, port, is_down, is_dedicated_controller: true, ..Node::default() }
    });
    nodes.collect()
}
