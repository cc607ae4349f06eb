//! The software that each node runs while there is no active controller, and what it takes to elect one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::status::{controller_software, software_at};
use super::{Node, Software, Status};
use crate::Result;
use crate::cluster::{self, Side};
use crate::configs::software::broker_software;
use crate::quorum::Quorum;
use logbus_client::{ClientConfig, Cluster, Connection};
use logbus_model::CollectRows as _;
use logbus_model::plural;
use logbus_tasks::JoinSet;

/// The minimum time that a node gets to respond.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// Queries each node by itself. `quorum` has the voters and endpoints that are known, and `controllers` is as for
/// [`super::status`].
///
/// # Errors
/// [`crate::OpsError`] if no node responds.
pub async fn leaderless_status(
    cluster: &Cluster,
    side: Side,
    quorum: &Quorum,
    controllers: Option<&(String, ClientConfig)>,
) -> Result<Status> {
    let listed = cluster::nodes(cluster, side, side == Side::Brokers).await?.nodes;
    let listed: BTreeMap<i32, cluster::Node> = listed.into_iter().map(|node| (node.id, node)).to_map();
    let voters: BTreeSet<i32> = quorum.voters.iter().map(|v| v.id).chain(quorum.nodes.iter().map(|v| v.id)).to_set();
    let timeout = cluster.extend_for_latency(NODE_TIMEOUT).max(cluster.config().patience.unwrap_or_default());
    let mut queries = JoinSet::new();
    for id in listed.keys().chain(&voters).copied().to_set() {
        let broker = side == Side::Brokers && listed.contains_key(&id);
        let mut node = Node { id, broker, controller: voters.contains(&id), ..Node::default() };
        let address = listed.get(&id).filter(|node| !node.host.is_empty()).map(cluster::Node::address);
        // A node that restarted opens only its controller listener until there is a leader.
        let use_controller_listener = node.controller && controllers.is_some();
        let cluster = cluster.clone();
        let quorum = quorum.clone();
        let controllers = controllers.cloned();
        let query = async move {
            let found = match address {
                Some(address) if broker => match Connection::open(&address, cluster.config()).await {
                    Ok(_) => broker_software(&cluster, id).await,
                    Err(_) => Err(format!("{address} is unreachable")),
                },
                Some(address) => software_at(&address, cluster.config()).await,
                None if broker => Err("fenced".to_owned()),
                None => return controller_software(&quorum, id, controllers.as_ref()).await,
            };
            if found.is_err() && use_controller_listener {
                return controller_software(&quorum, id, controllers.as_ref()).await.or(found);
            }
            found
        };
        queries.spawn(async move {
            let found = tokio::time::timeout(timeout, query).await.unwrap_or_else(|_| Err("not responding".to_owned()));
            node.software = found.as_ref().ok().copied();
            node.problems.push(found.err().unwrap_or_else(|| "no active controller".to_owned()));
            (id, node)
        });
    }
    let nodes: BTreeMap<i32, Node> = queries.join_all().await.into_iter().to_map();
    Ok(Status { stable: false, active_controller: -1, nodes: nodes.into_values().collect() })
}

impl Status {
    /// Explains what a quorum without a leader needs, with the software of each voter. `None` if no voter is known.
    pub fn election_hint(&self) -> Option<String> {
        let describe = |node: &Node| match node.software {
            Some(software) => format!("node {} runs {software}", node.id),
            None => format!("node {} was not reached", node.id),
        };
        let voters: Vec<String> = self.voters().map(describe).collect();
        let majority = voters.len() / 2 + 1;
        let running = |software| self.voters().filter(|node| node.software == Some(software)).count();
        let kafka = running(Software::Kafka);
        let logbus = running(Software::Logbus);
        let next = if kafka.max(logbus) >= majority {
            "Check the network between them, and their logs"
        } else if kafka + logbus >= majority {
            "Start a stopped voter on its own directories, or restart a running one with the other software"
        } else {
            "Start the voters that are down"
        };
        (!voters.is_empty()).then(|| {
            format!(
                "at least {majority} of {} must run the same software and reach each other: {}. {next}",
                plural(voters.len(), "voter"),
                voters.join(", ")
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Software::{Kafka, Logbus};
    use super::*;

    fn hint(voters: &[Option<Software>]) -> Option<String> {
        let node = |(id, software): (i32, &_)| Node { id, controller: true, software: *software, ..Node::default() };
        Status { stable: false, active_controller: -1, nodes: (1..).zip(voters).map(node).collect() }.election_hint()
    }

    #[test]
    fn switching_a_voter_is_advised_only_if_that_gives_a_majority() {
        let mixed = hint(&[Some(Logbus), Some(Kafka), None]).unwrap();
        assert!(mixed.contains("node 1 runs logbus, node 2 runs Kafka, node 3 was not reached"), "{mixed}");
        assert!(mixed.ends_with("with the other software"), "{mixed}");
        assert!(hint(&[Some(Logbus), Some(Kafka), None, None, None]).unwrap().ends_with("that are down"));
        assert!(hint(&[Some(Logbus), Some(Kafka), Some(Kafka)]).unwrap().contains("Check the network"));
        assert_eq!(hint(&[]), None);
    }
}
