//! The cluster that the bootstrap servers lead to.
//!
//! An advertised address can lead somewhere else from this machine: behind a forwarded port, `localhost:9092` may be a
//! broker of a local cluster. So a connection to an address that the cluster gave us must show the same cluster ID
//! before anything is sent on it. So must a new connection to the bootstrap server, or a consumer would carry its
//! offsets into whichever cluster is forwarded there next. If there is no ID to compare, the user gets a warning.
//! Clusters that have the default ID of the container images are told apart by their topic IDs.

mod topic_ids;

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::warning::warn_once;
use crate::{ClientConfig, ClientError, Connection, Result, is_same_address};
use logbus_model::Warning;
use logbus_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataResponse};

/// `DescribeClusterRequest.EndpointType` of a controller listener.
const CONTROLLERS: i8 = 2;
/// The ID of every cluster that runs from the image of Apache Kafka or logbus without `CLUSTER_ID`.
pub const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";
/// The IDs in the example files of Apache Kafka, Confluent and Bitnami, which many clusters have copied.
const EXAMPLE_CLUSTER_IDS: [&str; 3] = ["4L6g3nShT-eMCtK--X86sw", "MkU3OEVBNTcwNTJENDM2Qk", "abcdefghijklmnopqrstuv"];

/// Returns whether unrelated clusters have this ID.
pub(crate) fn is_shared_cluster_id(id: &str) -> bool {
    id == DEFAULT_CLUSTER_ID || EXAMPLE_CLUSTER_IDS.contains(&id)
}

/// Requests the cluster ID from a broker or a controller. Returns `None` if it reports none.
pub(crate) async fn cluster_id_at(connection: &Connection) -> Result<Option<String>> {
    let id = if connection.version_of::<MetadataRequest>().is_ok() {
        connection.send(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }).await?.cluster_id
    } else if connection.version_of::<DescribeClusterRequest>().is_ok() {
        let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
        Some(connection.send(&request).await?.cluster_id)
    } else {
        None
    };
    Ok(id.filter(|id| !id.is_empty()))
}

/// What the clients of one bootstrap list know about their cluster.
#[derive(Debug)]
pub(crate) struct Origin {
    bootstrap: Vec<String>,
    known: Mutex<Option<Known>>,
    follows_new_cluster: AtomicBool,
}

#[derive(Debug)]
struct Known {
    /// `None` for a cluster that reports no ID.
    cluster_id: Option<String>,
    /// The bootstrap server that reported it.
    source: String,
}

/// What has been learned so far does not make two configs differ.
impl PartialEq for Origin {
    fn eq(&self, other: &Origin) -> bool {
        self.bootstrap == other.bootstrap
    }
}

impl Eq for Origin {}

impl Origin {
    pub(crate) const fn new(bootstrap: Vec<String>) -> Origin {
        Origin { bootstrap, known: Mutex::new(None), follows_new_cluster: AtomicBool::new(false) }
    }

    /// Accepts another cluster at the bootstrap server from now on, as a monitor must after a cluster was recreated.
    pub(crate) fn follow_new_cluster(&self) {
        self.follows_new_cluster.store(true, Ordering::Relaxed);
    }

    fn may_replace(&self, known: &Known, address: &str) -> bool {
        known.source == address && self.follows_new_cluster.load(Ordering::Relaxed)
    }

    /// Returns the cluster ID, once it is known.
    pub(crate) fn cluster_id(&self) -> Option<String> {
        self.known().as_ref()?.cluster_id.clone()
    }

    pub(crate) fn bootstrap(&self) -> &[String] {
        &self.bootstrap
    }

    fn known(&self) -> MutexGuard<'_, Option<Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether `address` can be checked only after a bootstrap server has reported the cluster ID.
    pub(crate) fn needs_cluster_id(&self, address: &str) -> bool {
        self.known().is_none() && !self.bootstrap.iter().any(|server| server == address)
    }

    /// Takes the cluster ID from a response of the server at `address`, if it has one.
    pub(crate) fn learn(&self, address: &str, response: &dyn Any) {
        let cluster_id = match (response.downcast_ref(), response.downcast_ref()) {
            (Some(MetadataResponse { cluster_id, .. }), _) => cluster_id.as_deref(),
            (_, Some(DescribeClusterResponse { error_code: 0, cluster_id, .. })) => Some(cluster_id.as_str()),
            _ => return,
        };
        let mut known = self.known();
        let is_source = match &*known {
            Some(known) => self.may_replace(known, address),
            None => self.bootstrap.iter().any(|server| server == address),
        };
        if is_source {
            let cluster_id = cluster_id.filter(|id| !id.is_empty()).map(str::to_owned);
            *known = Some(Known { cluster_id, source: address.to_owned() });
        }
    }

    /// Returns the cluster ID that the server at `address` must report. Warns if the cluster has none.
    fn expected_at(&self, address: &str) -> Option<String> {
        let (cluster_id, source) = {
            let known = self.known();
            let known = known.as_ref().filter(|known| !self.may_replace(known, address))?;
            (known.cluster_id.clone(), known.source.clone())
        };
        if cluster_id.is_none() && source != address {
            warn_once(&Warning::observation(format!(
                "cannot verify that the advertised addresses lead to the cluster of {source}: it reports no cluster ID"
            )));
        }
        cluster_id
    }

    /// Fails if a new connection leads to another cluster.
    pub(crate) async fn check(&self, connection: &Connection, config: &ClientConfig) -> Result<()> {
        let address = connection.address();
        let Some(expected) = self.expected_at(address) else { return Ok(()) };
        let is_broker = connection.version_of::<MetadataRequest>().is_ok();
        let found = match cluster_id_at(connection).await? {
            Some(actual) if actual == expected && is_broker && actual == DEFAULT_CLUSTER_ID => {
                return self.check_topic_ids(connection, config).await;
            }
            Some(actual) if actual == expected => return Ok(()),
            Some(actual) => format!("cluster {actual}"),
            // All brokers of a cluster report its ID, to any principal.
            None if is_broker => "a cluster without an ID".to_owned(),
            None => {
                warn_once(&Warning::observation(format!(
                    "cannot verify that the controller at {address} belongs to cluster {expected}: that needs Kafka \
                     3.7 or later, and Describe on the cluster"
                )));
                return Ok(());
            }
        };
        let why = format!("the address leads to {found} instead of {expected}");
        Err(ClientError::unreachable_from_here(address, &why))
    }

    async fn check_topic_ids(&self, connection: &Connection, config: &ClientConfig) -> Result<()> {
        let address = connection.address();
        let route = config.route();
        let is_bootstrap =
            self.bootstrap.iter().any(|server| is_same_address(&route.target(server), &route.target(address)));
        let source = self.known().as_ref().map(|known| known.source.clone()).filter(|_| !is_bootstrap);
        let Some(source) = source else { return Ok(()) };
        let mut unchecked = config.clone();
        unchecked.network_mut().origin = None;
        let is_same = match Connection::open(&source, &unchecked).await {
            Ok(first) if first.version_of::<MetadataRequest>().is_ok() => {
                topic_ids::are_same_cluster(&first, connection).await?
            }
            _ => None,
        };
        match is_same {
            Some(true) => {}
            Some(false) => {
                let why = "the address leads to another cluster with the same default ID";
                return Err(ClientError::unreachable_from_here(address, why));
            }
            None => warn_once(&Warning::observation(format!(
                "cannot verify that the advertised addresses lead to the cluster of {source}: it has the default ID \
                 of the container images, and reports no topic to compare"
            ))),
        }
        Ok(())
    }
}
