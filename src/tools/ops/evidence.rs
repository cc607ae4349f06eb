//! The evidence that a verdict needs: an active controller, and a response from every broker involved. Metadata is only
//! one broker's view. Without this evidence it may be hours old, so it cannot show that anything is healthy.
//!
//! Before a native command, a Kafka-named tool, a REST route, a runbook or `top` reports anything as healthy, it
//! gathers this evidence and names the nodes that are missing. `ops/causes` and `ops/in_sync` hold the shared findings
//! and rules. The client keeps the check fast: it uses a second connection to distinguish a busy broker from a hung
//! one, and remembers which brokers did not respond.

pub(crate) mod displaced;
mod liveness;
mod pending;

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep, timeout_at};

pub use self::pending::PendingEvidence;
use crate::Result;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{Broker, ClientError, Cluster, ErrorKind, FailureReason, Liveness, Metadata, Target, Topics};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;
use logbus_wire::messages::metadata::MetadataRequest;

/// Time to wait for a new controller. A leadership handover takes much less.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(700);
/// Time to wait for a response from the active controller, which allows for GC pauses and slow disks.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// On slow machines or networks, the timeouts grow to this multiple of a simple request's round-trip time.
const ROUND_TRIPS: u32 = 20;
/// Upper limit for those timeouts. Anything slower counts as a failure.
const MAX_TIMEOUT: Duration = Duration::from_secs(5);
/// The message used when the cluster gives no reason.
const NO_CONTROLLER: &str = "no active controller is responding";
/// The reason why the controller of a ZooKeeper cluster can do nothing.
pub(crate) const NO_ZOOKEEPER: &str = "ZooKeeper does not respond to the brokers";
/// Maximum number of other brokers through which to look for the controller.
const MAX_CONTROLLER_LOOKUPS: usize = 32;
/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The likely reasons why a broker that is not down is unreachable, until `health` has tried its address.
pub const UNREACHABLE_CAUSES: &str = "it accepts no new connections (max.connections, max.connections.per.ip, \
                                      max.connection.creation.rate), or its advertised address is wrong, or needs a \
                                      firewall rule, --ssh, --proxy or --map-address";

/// The nodes that confirmed the cluster's metadata, or failed to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Evidence {
    /// The active controller, if the cluster names it.
    pub controller: Option<i32>,
    /// The nodes that did not respond. If this is empty, the metadata is current.
    pub missing: Vec<Missing>,
}

/// A node that did not respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "missing")]
pub enum Missing {
    /// No controller is active, so the brokers' metadata dates from when there was one.
    Controller {
        /// The broker's message, which says since when, or a default reason.
        why: String,
        /// Whether it is ZooKeeper that the controller is missing.
        #[serde(skip)]
        lacks_zookeeper: bool,
    },
    /// A broker that the cluster lists as live.
    Broker {
        /// `node.id`.
        id: i32,
        /// The broker's address.
        address: String,
        /// The error.
        why: FailureReason,
        /// Whether another broker responds in its place.
        #[serde(skip)]
        is_displaced: bool,
    },
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Missing::Controller { why, .. } => {
                write!(f, "{}: the brokers' partition metadata may be stale", why.trim_end_matches('.'))
            }
            Missing::Broker { id, address, why, .. } => write!(f, "broker {id} is unreachable ({address}: {why})"),
        }
    }
}

impl Missing {
    const fn broker(&self) -> Option<i32> {
        match self {
            Missing::Broker { id, .. } => Some(*id),
            Missing::Controller { .. } => None,
        }
    }

    /// Returns the command that shows more detail.
    fn next(&self) -> String {
        match self {
            Missing::Controller { lacks_zookeeper: true, .. } => "logbus brokers list".to_owned(),
            Missing::Controller { .. } => "logbus quorum describe".to_owned(),
            Missing::Broker { .. } => "logbus doctor".to_owned(),
        }
    }

    /// Returns the evidence that it is a broker which is not down.
    pub(crate) const fn liveness(&self) -> Option<Liveness> {
        match self {
            Missing::Broker { why, .. } => why.liveness,
            Missing::Controller { .. } => None,
        }
    }
}

impl Evidence {
    /// Contacts every live broker and looks for the active controller. If the bootstrap broker has lost the controller
    /// and another broker has not, the client uses that broker from then on.
    pub async fn gather(cluster: &Cluster) -> Result<Evidence> {
        Ok(Evidence::gather_with_responders(cluster).await?.0)
    }

    /// Like [`Evidence::gather`], and also returns the brokers that responded. A broker that is not missing may still be
    /// down, because the cluster has fenced it.
    pub async fn gather_with_responders(cluster: &Cluster) -> Result<(Evidence, Vec<i32>)> {
        let started = Instant::now();
        let brokers = async {
            let metadata = cluster.metadata(Topics::None).await?;
            Ok((silent(cluster, &metadata, started).await, metadata))
        };
        let ((mut silent, metadata), controller) = tokio::try_join!(brokers, look_for_controller(cluster))?;
        if controller.is_ok() {
            Box::pin(add_displaced(cluster, &metadata, &mut silent)).await;
        }

        let is_silent =
            |broker: &i32| silent.iter().any(|node| matches!(node, Missing::Broker { id, .. } if id == broker));
        let responders = metadata.brokers.keys().copied().filter(|id| !is_silent(id)).collect();
        // Without an active controller, the metadata goes on listing dead brokers.
        let silent =
            if silent.is_empty() || controller.is_err() { silent } else { liveness::check(cluster, silent).await };

        let (controller, why) = match controller {
            Ok(id) => (id, None),
            Err(why) => {
                cluster.expect_no_elections();
                (None, Some(Missing::Controller { why, lacks_zookeeper: false }))
            }
        };
        Ok((Evidence { controller, missing: why.into_iter().chain(silent).collect() }, responders))
    }

    /// Adds the evidence that ZooKeeper is available, if the cluster uses it. This can occupy a broker's request handler,
    /// so it is only for verdicts that read topic configs anyway. Fetch the topics' metadata first.
    pub async fn check_zookeeper(&mut self, cluster: &Cluster) {
        if !self.has_controller() {
            return;
        }
        if cluster.has_lost_zookeeper(&[]).await.unwrap_or(false) {
            self.controller = None;
            self.missing.iter_mut().for_each(liveness::distrust_listing);
            self.missing.insert(0, Missing::Controller { why: NO_ZOOKEEPER.to_owned(), lacks_zookeeper: true });
            cluster.expect_no_elections();
        }
    }

    /// Adds a broker that the cluster lists as live, unless it is already missing.
    pub(crate) fn add_listed(&mut self, mut broker: Missing) {
        if self.missing.iter().any(|known| known.broker() == broker.broker()) {
            return;
        }
        if let Missing::Broker { why, .. } = &mut broker {
            why.liveness = Some(Liveness::Listed);
        }
        self.missing.push(broker);
        self.missing.sort_rows_by_key(Missing::broker);
    }

    /// Returns the active controller, or the reason why there seems to be none. Does not wait for an election.
    pub async fn leader_now(cluster: &Cluster) -> Result<Result<Option<i32>, String>> {
        let metadata = cluster.metadata(Topics::None).await?;
        let response = cluster.describe_quorum(Target::Any).await;
        Ok(active_controller(response, &metadata)
            .map_err(|message| message.unwrap_or_else(|| NO_CONTROLLER.to_owned())))
    }

    /// Returns what a result may lack, because these nodes did not respond.
    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let hint = |node: &Missing| match node.liveness() {
            _ if matches!(node, Missing::Broker { is_displaced: true, .. }) => {
                "set its advertised.listeners to its own address".to_owned()
            }
            Some(Liveness::Running) => format!("either {UNREACHABLE_CAUSES}"),
            Some(Liveness::Listed) | None => format!("`{}` shows more", node.next()),
        };
        self.missing.iter().map(|node| Shortfall::new(Part::Nodes, node.to_string(), hint(node))).collect()
    }

    /// Returns whether all nodes responded.
    pub const fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// Returns whether there is an active controller.
    pub fn has_controller(&self) -> bool {
        !self.missing.iter().any(|missing| matches!(missing, Missing::Controller { .. }))
    }

    /// Returns the live brokers that did not respond.
    pub fn silent(&self) -> impl Iterator<Item = i32> {
        self.missing.iter().filter_map(Missing::broker)
    }

    /// Returns the brokers that did not respond, and count as down although the metadata lists them.
    pub(crate) fn down(&self) -> impl Iterator<Item = i32> {
        self.missing.iter().filter(|missing| missing.liveness().is_none()).filter_map(Missing::broker)
    }

    /// Returns the brokers that did not respond, but are known to be running.
    pub fn unreachable_from_here(&self) -> impl Iterator<Item = i32> {
        self.missing.iter().filter(|missing| missing.liveness() == Some(Liveness::Running)).filter_map(Missing::broker)
    }
}

/// Returns the brokers that do not respond.
async fn silent(cluster: &Cluster, metadata: &Metadata, since: Instant) -> Vec<Missing> {
    let mut requests = JoinSet::new();
    for broker in metadata.brokers.values().cloned() {
        let cluster = cluster.clone();
        requests.spawn(async move {
            let error = check_responds(&cluster, broker.id, since).await.err()?;
            let why = error.failure_reason();
            Some(Missing::Broker { id: broker.id, address: broker.address(), why, is_displaced: false })
        });
    }

    let mut silent: Vec<Missing> = requests.join_all().await.into_iter().flatten().collect();
    silent.sort_rows_by_key(Missing::broker);
    silent
}

/// Adds the brokers that seemed to respond, because they advertise the address of another one.
async fn add_displaced(cluster: &Cluster, metadata: &Metadata, silent: &mut Vec<Missing>) {
    for broker in displaced::sharing(metadata) {
        if silent.iter().all(|missing| missing.broker() != Some(broker.id))
            && let Some(other) = displaced::other_broker_at(cluster, broker.id, metadata).await
        {
            silent.push(displaced::missing(broker.id, broker.address(), other));
        }
    }
    silent.sort_rows_by_key(Missing::broker);
}

/// Fails unless a broker has responded after `since`. Opening a connection takes responses too.
async fn check_responds(cluster: &Cluster, broker: i32, since: Instant) -> Result<(), ClientError> {
    let connection = cluster.connection(Target::Broker(broker)).await?;
    if connection.opened_at() >= since.into_std() {
        return Ok(());
    }

    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    cluster.request(Target::Broker(broker), &request).await.map(drop)
}

/// Connects and measures the round trip, so that neither counts against the controller, and then looks for it.
async fn look_for_controller(cluster: &Cluster) -> Result<Result<Option<i32>, String>, ClientError> {
    cluster.connection(Target::Any).await?;

    let timed = async {
        let started = Instant::now();
        let metadata = cluster.metadata(Topics::None).await;
        (metadata, started.elapsed())
    };
    // Connection errors surface in the requests for the quorum.
    let (_, (metadata, round_trip)) = tokio::join!(cluster.prepare_describe_quorum(Target::Any), timed);

    Ok(controller(cluster, &metadata?, round_trip).await)
}

/// Returns the active controller, `None` if the cluster has one but does not name it, or the reason why there seems to
/// be none.
async fn controller(cluster: &Cluster, metadata: &Metadata, round_trip: Duration) -> Result<Option<i32>, String> {
    let deadline = |usual: Duration| Instant::now() + usual.max(round_trip * ROUND_TRIPS).min(MAX_TIMEOUT);
    // A longer timeout for slow brokers also applies to the controller.
    let client_timeout = cluster.config().patience.unwrap_or_default();
    let until = deadline(ELECTION_TIMEOUT);
    let response_deadline = deadline(RESPONSE_TIMEOUT).max(Instant::now() + client_timeout);
    let mut why = NO_CONTROLLER.to_owned();
    loop {
        match timeout_at(response_deadline, cluster.describe_quorum(Target::Any)).await {
            Err(_) => break,
            Ok(response) => match active_controller(response, metadata) {
                Ok(id) => return Ok(id),
                Err(message) => why = message.unwrap_or(why),
            },
        }
        if Instant::now() + RETRY_DELAY >= until {
            break;
        }
        sleep(RETRY_DELAY).await;
    }
    // One broker may have lost the controller while others have not. Each lookup opens a connection.
    let lookup_timeout = cluster.extend_for_latency(RETRY_DELAY).max(round_trip * ROUND_TRIPS / 4);
    let until = Instant::now() + lookup_timeout.min(MAX_TIMEOUT);
    let mut brokers: Vec<&Broker> = metadata.brokers.values().collect();
    // Scrambling the IDs spreads the sample over the racks, however they are numbered.
    brokers.sort_rows_by_key(|broker| broker.id.unsigned_abs().wrapping_mul(0x9e37_79b9));
    let mut lookups = JoinSet::new();
    for broker in brokers.into_iter().take(MAX_CONTROLLER_LOOKUPS).cloned() {
        let cluster = cluster.clone();
        lookups.spawn(async move { (cluster.describe_quorum(Target::Broker(broker.id)).await, broker) });
    }
    while let Ok(Some(Ok((response, broker)))) = timeout_at(until, lookups.join_next()).await {
        if let Ok(leader) = active_controller(response, metadata) {
            cluster.prefer_broker(&broker);
            return Ok(leader);
        }
    }
    Err(why)
}

/// Returns the active controller that a DescribeQuorum response proves to exist.
fn active_controller(
    response: Result<DescribeQuorumResponse, ClientError>,
    metadata: &Metadata,
) -> Result<Option<i32>, Option<String>> {
    let response = match response {
        Ok(response) => response,
        // Without DescribeQuorum, the controller ID in the metadata is the only evidence.
        Err(ClientError::Unsupported { .. }) if metadata.controller >= 0 => return Ok(Some(metadata.controller)),
        // A poller does not repeat the request, and reports that its view is partial.
        Err(error) if error.kind() == ErrorKind::Denied => return Ok(None),
        Err(_) => return Err(None),
    };
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => {}
        // The authorization error came from the controller, so there is one. Metadata names a random broker instead.
        ErrorCode::ClusterAuthorizationFailed => return Ok(None),
        _ => return Err(response.error_message.filter(|message| !message.is_empty())),
    }
    let leader = response.topics.iter().flat_map(|topic| &topic.partitions).map(|p| p.leader_id).find(|id| *id >= 0);
    leader.map(Some).ok_or(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Side;
    use crate::quorum::describe_soon;
    use logbus_client::{ClientConfig, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
    use logbus_wire::messages::describe_quorum::{
        DescribeQuorumResponsePartitionData, DescribeQuorumResponseTopicData,
    };

    fn response_of(leader_id: i32, error: ErrorCode, message: &str) -> Result<DescribeQuorumResponse, ClientError> {
        let partitions = vec![DescribeQuorumResponsePartitionData { leader_id, ..Default::default() }];
        Ok(DescribeQuorumResponse {
            error_code: error.code(),
            error_message: Some(message.to_owned()),
            topics: vec![DescribeQuorumResponseTopicData { partitions, ..Default::default() }],
            ..Default::default()
        })
    }

    #[test]
    fn only_a_leader_id_or_an_authorization_error_proves_an_active_controller() {
        let metadata = Metadata { controller: 2, ..Default::default() };
        assert_eq!(active_controller(response_of(3, ErrorCode::None, ""), &metadata), Ok(Some(3)));
        assert_eq!(active_controller(response_of(-1, ErrorCode::ClusterAuthorizationFailed, ""), &metadata), Ok(None));
        assert_eq!(active_controller(response_of(-1, ErrorCode::None, ""), &metadata), Err(None));
        let message =
            active_controller(response_of(3, ErrorCode::NotController, "no active controller since noon"), &metadata);
        assert_eq!(message, Err(Some("no active controller since noon".to_owned())));
    }

    /// Returns a client with a long timeout, for a cluster whose controller responds after the default timeout.
    async fn slow_controller() -> Cluster {
        let slow = scripted::cluster(|requested| match requested.key {
            ApiKey::DescribeCluster => requested.answer(&DescribeClusterResponse::default()),
            ApiKey::DescribeQuorum => {
                tokio::task::block_in_place(|| std::thread::sleep(2 * RESPONSE_TIMEOUT));
                requested.answer(&response_of(3, ErrorCode::None, "").unwrap())
            }
            _ => None,
        });
        Cluster::new(ClientConfig { patience: Some(Duration::from_secs(60)), ..slow.await.config().clone() })
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn the_broker_timeout_also_applies_to_a_slow_controller() {
        let one = slow_controller().await;
        let other = slow_controller().await;
        let (evidence, quorum) = tokio::join!(Evidence::gather(&one), describe_soon(&other, Side::Brokers));
        assert_eq!((evidence.unwrap().controller, quorum.unwrap().leader_id), (Some(3), 3));
    }
}
