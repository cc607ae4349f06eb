//! Observes one node's process, and gathers the signs that `proof` evaluates.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::Failure;
use super::plan::{self, Node};
use super::proof::{Baseline, Probe, Signs, Status};
use super::survey::Survey;
use logbus_client::{ClientConfig, Cluster, Connection, Metadata, Topics};
use logbus_model::{ErrorCode, Uuid};
use logbus_route::Stream;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

/// The limit for each request of a poll.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks of whether the connection has closed. They need no request.
const LINK_CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// Number of partitions whose leader epochs are compared.
const SAMPLED_PARTITIONS: usize = 8;
/// The first version of Fetch with topic IDs.
const FETCH_BY_TOPIC_ID: i16 = 13;

/// The part of a [`Witness`] that a resumed run needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Observation {
    pub id: i32,
    pub address: Option<String>,
    pub is_dedicated_controller: bool,
    pub baseline: Baseline,
    pub signs: Signs,
    /// The topic, index and leader epoch of some partitions that the broker led.
    led: Vec<(String, i32, i32)>,
}

enum Link {
    Broker(Connection),
    /// A controller's listener has security settings of its own, so only its port is observed.
    Controller(Stream),
}

/// An observer that detects when a node gets a new process.
pub struct Witness {
    cluster: Cluster,
    link: Option<Link>,
    pub(super) seen: Observation,
}

impl Witness {
    /// Starts to observe the current process of node `id`, which may be down.
    pub async fn start(cluster: &Cluster, id: i32) -> Result<Witness, Failure> {
        let survey = Survey::take(cluster).await?;
        survey.check_observable(cluster, id).await?;
        Ok(Witness::of(cluster, plan::find(&survey.nodes, id)?, &survey.metadata).await)
    }

    pub(super) async fn of(cluster: &Cluster, node: &Node, metadata: &Metadata) -> Witness {
        let seen = Observation {
            id: node.id,
            address: node.address(),
            is_dedicated_controller: node.is_dedicated_controller,
            baseline: Baseline::Unresponsive,
            signs: Signs::default(),
            led: Vec::new(),
        };
        let mut witness = Witness::resume(cluster, seen);
        witness.take_baseline(metadata).await;
        witness.seen.signs.left_cluster = node.is_down;
        witness
    }

    pub(super) fn resume(cluster: &Cluster, seen: Observation) -> Witness {
        Witness { cluster: cluster.clone(), link: None, seen }
    }

    /// Checks the node once.
    pub async fn poll(&mut self) -> Status {
        let probe = self.probe().await;
        if probe != Probe::HasSession && !self.seen.is_dedicated_controller {
            self.check_metadata().await;
        }
        if let Some(status) = self.seen.signs.evaluate(self.seen.baseline, probe, !self.seen.led.is_empty()) {
            return status;
        }
        let Ok(metadata) = self.cluster.metadata(Topics::All).await else { return Status::Unproven };
        self.take_baseline(&metadata).await;
        Status::Same
    }

    /// Sleeps, but wakes when the connection closes, so that the next poll finds the port closed.
    pub async fn pause(&self, time: Duration) {
        let was_connected = self.is_connected();
        let end = Instant::now() + time;
        while Instant::now() < end && self.is_connected() == was_connected {
            sleep(LINK_CHECK_INTERVAL).await;
        }
    }

    /// Frees the fetch session's slot in the broker's cache.
    pub(crate) async fn close(self) {
        if let (Some(Link::Broker(connection)), Baseline::Session(session_id)) = (&self.link, self.seen.baseline) {
            // After a failure, the broker evicts the session when it needs the slot.
            let _ = connection.send(&FetchRequest { session_id, session_epoch: -1, ..Default::default() }).await;
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        match &self.link {
            Some(Link::Broker(connection)) => !connection.is_closed(),
            Some(Link::Controller(stream)) => stream.is_idle(),
            None => false,
        }
    }

    async fn take_baseline(&mut self, metadata: &Metadata) {
        let baseline = match self.connect().await {
            Ok(Link::Broker(connection)) => open_session(connection).await.unwrap_or(Baseline::Unresponsive),
            Ok(Link::Controller(_)) => Baseline::Listening,
            Err(_) => Baseline::Unresponsive,
        };
        let partitions = metadata.topics.values().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let led = partitions.filter(|(_, p)| p.leader == self.seen.id && p.leader_epoch >= 0).take(SAMPLED_PARTITIONS);
        self.seen.led = led.map(|(topic, p)| (topic.name.clone(), p.index, p.leader_epoch)).collect();
        (self.seen.baseline, self.seen.signs) = (baseline, Signs::default());
    }

    async fn connect(&mut self) -> Result<&Link, Probe> {
        if !self.is_connected() {
            (self.link, self.seen.signs.disconnected) = (None, true);
            let address = self.seen.address.as_deref().ok_or(Probe::NoResponse)?;
            self.link = Some(if self.seen.is_dedicated_controller {
                Link::Controller(open_port(&self.cluster, address).await?)
            } else {
                let mut config = ClientConfig { patience: None, ..self.cluster.config().clone() };
                config.set_timeout(PROBE_TIMEOUT);
                match Connection::open(address, &config).await {
                    Ok(connection) => Link::Broker(connection),
                    Err(_) => return Err(open_port(&self.cluster, address).await.err().unwrap_or(Probe::NoResponse)),
                }
            });
        }
        self.link.as_ref().ok_or(Probe::NoResponse)
    }

    async fn probe(&mut self) -> Probe {
        let request = match self.seen.baseline {
            // A wrong epoch reveals whether the session exists, and does not change it.
            Baseline::Session(session_id) => FetchRequest { session_id, session_epoch: i32::MAX, ..Default::default() },
            _ => FetchRequest::default(),
        };
        let connection = match self.connect().await {
            Ok(Link::Broker(connection)) => connection,
            Ok(Link::Controller(_)) => return Probe::Responds,
            Err(probe) => return probe,
        };
        match connection.send(&request).await.map(|response| ErrorCode::from_code(response.error_code)) {
            Ok(ErrorCode::InvalidFetchSessionEpoch) => Probe::HasSession,
            Ok(ErrorCode::FetchSessionIdNotFound) => Probe::Responds,
            Ok(_) if request.session_id == 0 => Probe::Responds,
            // This includes the empty response to a throttled fetch, which says nothing about the session.
            _ => Probe::NoResponse,
        }
    }

    /// Records whether the cluster has noticed an outage, and follows a broker that returns at another address.
    async fn check_metadata(&mut self) {
        let seen = &mut self.seen;
        let mut topics: Vec<String> = seen.led.iter().map(|(topic, ..)| topic.clone()).collect();
        topics.dedup();
        let topics = if topics.is_empty() { Topics::None } else { Topics::Named(&topics) };
        let Ok(Ok(metadata)) = timeout(PROBE_TIMEOUT, self.cluster.metadata(topics)).await else { return };
        let had_election = |(topic, index, epoch): &(String, i32, i32)| {
            let partitions = metadata.topics.get(topic).map(|topic| topic.partitions.as_slice()).unwrap_or_default();
            partitions.iter().find(|p| p.index == *index).map(|p| p.leader_epoch > *epoch)
        };
        seen.signs.left_cluster |= seen.led.iter().filter_map(had_election).reduce(|a, b| a && b).unwrap_or(false);
        match metadata.brokers.get(&seen.id) {
            Some(broker) => seen.address = Some(broker.address()),
            // With ZooKeeper, a broker lists no brokers just after its start.
            None => seen.signs.left_cluster |= !metadata.brokers.is_empty(),
        }
    }
}

/// Opens a TCP connection, and tells a closed port from other failures.
pub(super) async fn open_port(cluster: &Cluster, address: &str) -> Result<Stream, Probe> {
    let opened = cluster.config().route().connect(address, PROBE_TIMEOUT.into()).await;
    opened.map_err(|error| if error.is_refused { Probe::Refused } else { Probe::NoResponse })
}

/// Opens a fetch session that reads nothing, and so needs no ACL.
async fn open_session(connection: &Connection) -> logbus_client::Result<Baseline> {
    let mut request = FetchRequest { session_epoch: 0, ..Default::default() };
    let mut id = connection.send(&request).await?.session_id;
    let versions = connection.versions().ranges.get(&ApiKey::Fetch.code());
    // logbus opens no session without a partition, but accepts one of an unknown topic.
    if id == 0 && versions.is_some_and(|versions| versions.contains(&FETCH_BY_TOPIC_ID)) {
        let partitions = vec![FetchPartition::default()];
        request.topics = vec![FetchTopic { topic_id: Uuid::random(), partitions, ..Default::default() }];
        id = connection.send_in(&request, FETCH_BY_TOPIC_ID, PROBE_TIMEOUT).await?.session_id;
    }
    Ok(if id == 0 { Baseline::NoSession } else { Baseline::Session(id) })
}
