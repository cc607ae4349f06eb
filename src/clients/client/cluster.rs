//! A handle to a cluster: one connection per broker, request routing and retries.

mod connections;
mod coordinators;
mod expiring_map;
mod outage_retries;
mod reachability;
mod recent;
mod retries;
mod round_trip;
mod zookeeper;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::expiring_map::ExpiringMap;
pub(crate) use self::outage_retries::OutagePolicy;
use self::reachability::Advertised;
use self::recent::MetadataTimes;
use self::retries::{Failure, Retries};
use self::zookeeper::ZooKeeperProbe;
use super::denials::{Denials, Permission};
use super::metadata::{Broker, Metadata, Partition, Topic, Topics};
use super::routing::{Routed, found_no_controller, is_leader_error};
use super::unresponsive::{NO_FALLBACK_FACTOR, UnresponsiveBrokers, describe_quorum_request, is_metadata_change};
use super::{Backoff, BoxFuture, ClientConfig, ClientError, Connection, Result};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use logbus_wire::messages::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponseTopic};
use logbus_wire::schema::Request;

/// Maximum number of times that a request is resent on a new connection. A broker that disconnects on every attempt is
/// rejecting the request, and more retries would only hide that.
const MAX_RECONNECTS: usize = 3;

/// The destination of a request.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    /// Any reachable broker.
    Any,
    /// The broker that handles admin requests.
    Controller,
    /// One broker, by id.
    Broker(i32),
    /// The coordinator of a group.
    Group(&'a str),
    /// The coordinator of a transactional id.
    Transaction(&'a str),
}

/// A `FindCoordinatorRequest.KeyType` and the group id or transactional id.
type CoordinatorKey = (i8, String);

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

type Slot = Arc<tokio::sync::Mutex<Option<Connection>>>;

#[derive(Default)]
struct MetadataCache {
    brokers: BTreeMap<i32, Broker>,
    controller: i32,
    topics: ExpiringMap<String, Topic>,
    coordinators: ExpiringMap<CoordinatorKey, i32>,
    preferred_address: Option<String>,
    /// Whether a broker has failed to forward a request to the controller.
    must_find_controller: bool,
    min_round_trip: Option<Duration>,
    times: MetadataTimes,
}

struct Inner {
    config: ClientConfig,
    slots: Mutex<HashMap<String, Slot>>,
    /// Dedicated connections for requests whose responses the broker may delay.
    dedicated: Mutex<HashMap<String, Connection>>,
    cache: Mutex<MetadataCache>,
    unresponsive: UnresponsiveBrokers,
    advertised: tokio::sync::Mutex<Advertised>,
    expects_no_elections: AtomicBool,
    zookeeper: tokio::sync::Mutex<ZooKeeperProbe>,
    denials: Denials,
}

/// A handle to a cluster. Clones share connections and cached metadata. Creating one does no I/O.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
    is_polling: bool,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("bootstrap", &self.inner.config.bootstrap).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Creates a handle that connects on first use.
    pub fn new(config: ClientConfig) -> Cluster {
        Cluster::with_config(config.with_origin())
    }

    /// Creates a handle that starts from one node, at an address that a cluster reported. `config` comes from the handle
    /// of that cluster, to which the node must belong.
    pub fn of_node(config: ClientConfig, address: String) -> Cluster {
        Cluster::with_config(ClientConfig { bootstrap: vec![address], ..config })
    }

    fn with_config(config: ClientConfig) -> Cluster {
        let cache = Mutex::new(MetadataCache { controller: -1, ..MetadataCache::default() });
        Cluster {
            inner: Arc::new(Inner {
                config,
                slots: Mutex::default(),
                dedicated: Mutex::default(),
                cache,
                unresponsive: UnresponsiveBrokers::default(),
                advertised: tokio::sync::Mutex::default(),
                expects_no_elections: AtomicBool::new(false),
                zookeeper: tokio::sync::Mutex::default(),
                denials: Denials::default(),
            }),
            is_polling: false,
        }
    }

    /// Returns a handle for background polls, which shares this one's connections. It does not repeat a denied request
    /// for some minutes, but fails it at once. From now on, both accept a new cluster at the bootstrap server.
    #[must_use]
    pub fn for_polling(&self) -> Cluster {
        self.inner.config.network().origin.iter().for_each(|origin| origin.follow_new_cluster());
        Cluster { inner: Arc::clone(&self.inner), is_polling: true }
    }

    pub(super) fn denials(&self) -> Option<&Denials> {
        self.is_polling.then_some(&self.inner.denials)
    }

    /// Returns the client config.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// Sends a request to its target, and retries while the response reports that the broker is the wrong one or is not
    /// ready.
    ///
    /// # Errors
    /// [`ClientError`] if no response arrives within `default.api.timeout.ms`. Error codes in the response that are not
    /// about routing are left to the caller.
    pub async fn request<R: Routed>(&self, target: Target<'_>, request: &R) -> Result<R::Response> {
        self.send_with_retries(target, request, request, i16::MAX).await
    }

    /// Like [`Cluster::request`], but uses at most version `cap`.
    ///
    /// # Errors
    /// See [`Cluster::request`].
    pub async fn request_up_to<R: Routed>(&self, target: Target<'_>, request: &R, cap: i16) -> Result<R::Response> {
        self.send_with_retries(target, request, request, cap).await
    }

    /// Like [`Cluster::request`], but sends `retry_request` on retries. This is for incremental requests, where it is
    /// unknown whether the broker processed the failed attempt.
    pub(super) async fn request_with_retry_body<R: Routed>(
        &self,
        target: Target<'_>,
        request: &R,
        retry_request: &R,
    ) -> Result<R::Response> {
        self.send_with_retries(target, request, retry_request, i16::MAX).await
    }

    async fn send_with_retries<R: Routed>(
        &self,
        target: Target<'_>,
        request: &R,
        retry_request: &R,
        cap: i16,
    ) -> Result<R::Response> {
        let mut retries = Retries::new(self, target, R::KEY);
        let mut response = R::Response::default();
        while let Some(connection) = retries.next_connection().await? {
            let request = if retries.is_retry { retry_request } else { request };
            let sent_at = Instant::now();
            let exchange = connection.exchange_with_probe(request, cap, self.inner.config.request_timeout);
            let frame = retries.limit_exchange(connection.address(), exchange).await;
            if let Err(error) = connection.read_response(request, frame, &mut response) {
                retries.record(Failure::Send(error));
            } else if R::retriable(&response).is_some()
                || retries.awaits_election && found_no_controller::<R>(&response)
            {
                retries.record(Failure::Response);
            } else {
                // Controllers do not serve Metadata, which is the other source of samples.
                if R::KEY == ApiKey::DescribeCluster {
                    self.record_round_trip(sent_at.elapsed());
                }
                if is_metadata_change(R::KEY) {
                    self.expire_metadata();
                }
                self.note_response(R::KEY, &response);
                break;
            }
        }
        Ok(response)
    }

    /// Returns the backoff for retries. It lasts for the API timeout or, if unresponsive brokers are detected, for the
    /// longest time that an election takes.
    pub(super) fn backoff(&self) -> Backoff {
        let config = &self.inner.config;
        let factor = if self.inner.expects_no_elections.load(Ordering::Relaxed) { 1 } else { NO_FALLBACK_FACTOR };
        let timeout = config.patience.map_or(config.api_timeout, |threshold| threshold * factor);
        Backoff::within(config, timeout.min(config.api_timeout))
    }

    /// Invalidates the cached broker for `target`.
    fn invalidate(&self, target: Target<'_>) {
        let mut cache = self.inner.cache.lock();
        match target {
            Target::Group(group) => drop(cache.coordinators.remove(&(GROUP, group.to_owned()))),
            Target::Transaction(id) => drop(cache.coordinators.remove(&(TRANSACTION, id.to_owned()))),
            Target::Controller => (cache.controller, cache.must_find_controller) = (-1, true),
            Target::Any | Target::Broker(_) => {}
        }
    }

    /// Invalidates the cached coordinator, so that the next request looks it up again.
    pub(super) fn invalidate_coordinator(&self, group: &str) {
        self.invalidate(Target::Group(group));
    }

    /// Sends DescribeQuorum on a dedicated connection. While the quorum has no leader, the broker delays the response,
    /// which would block all later responses on a shared connection.
    ///
    /// # Errors
    /// [`ClientError`] if the broker is unreachable or does not support the request.
    pub async fn describe_quorum(&self, target: Target<'_>) -> Result<DescribeQuorumResponse> {
        let connection = self.dedicated_connection(target).await?;
        connection.version_of::<DescribeQuorumRequest>()?;
        self.check_not_denied(ApiKey::DescribeQuorum)?;
        let response = connection.send(&describe_quorum_request()).await?;
        self.note_response(ApiKey::DescribeQuorum, &response);
        Ok(response)
    }

    /// Opens the connection for [`Cluster::describe_quorum`] ahead of time, so that the request's latency excludes it.
    /// With TLS and SASL, connecting can take longer than an election.
    ///
    /// # Errors
    /// [`ClientError`] if the broker is unreachable.
    pub async fn prepare_describe_quorum(&self, target: Target<'_>) -> Result<()> {
        self.dedicated_connection(target).await.map(drop)
    }

    /// Records that no leaders or coordinators can be elected right now, which shortens retries.
    pub fn expect_no_elections(&self) {
        self.inner.expects_no_elections.store(true, Ordering::Relaxed);
    }

    /// Uses this broker from now on for requests that any broker can serve.
    pub fn prefer_broker(&self, broker: &Broker) {
        self.inner.cache.lock().preferred_address = Some(broker.address());
    }

    /// Returns the id of a group's coordinator. Waits until there is one, because the first lookup of any group makes
    /// the cluster create the offsets topic.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with COORDINATOR_NOT_AVAILABLE if there is none within `default.api.timeout.ms`.
    pub async fn coordinator(&self, group: &str) -> Result<i32> {
        self.wait_for_coordinator(GROUP, group).await
    }

    /// Returns the id of the coordinator for a transactional id.
    ///
    /// # Errors
    /// See [`Cluster::coordinator`].
    pub async fn transaction_coordinator(&self, transactional_id: &str) -> Result<i32> {
        self.wait_for_coordinator(TRANSACTION, transactional_id).await
    }

    async fn wait_for_coordinator(&self, kind: i8, name: &str) -> Result<i32> {
        let mut backoff = self.backoff();
        loop {
            match self.find_coordinator(kind, name).await {
                Err(e) if e.code().is_some_and(super::routing::is_transient) && backoff.pause().await => {}
                response => return response,
            }
        }
    }

    async fn find_coordinator(&self, kind: i8, name: &str) -> Result<i32> {
        let key = (kind, name.to_owned());
        // A broker that has left the metadata cannot report that it is no longer the coordinator.
        let cached =
            |cache: &MetadataCache| cache.coordinators.get(&key).copied().filter(|id| cache.brokers.contains_key(id));
        if let Some(id) = cached(&self.inner.cache.lock()) {
            return Ok(id);
        }
        let connection = self.any().await?;
        let version = connection.version_of::<FindCoordinatorRequest>()?;
        let mut request = FindCoordinatorRequest { key_type: kind, ..Default::default() };
        if version >= 4 {
            request.coordinator_keys = vec![name.to_owned()];
        } else {
            request.key = name.to_owned();
        }
        let response: FindCoordinatorResponse = connection.send(&request).await?;
        let found = response.coordinators.into_iter().next();
        let (code, message, broker) = match found {
            Some(c) => {
                (c.error_code, c.error_message, Broker { id: c.node_id, host: c.host, port: c.port, rack: None })
            }
            None => (
                response.error_code,
                response.error_message,
                Broker { id: response.node_id, host: response.host, port: response.port, rack: None },
            ),
        };
        let what = if kind == GROUP { "group" } else { "transactional id" };
        ClientError::check(code, message.as_deref(), || format!("cannot find the coordinator of {what} {name}"))?;
        let id = broker.id;
        let mut cache = self.inner.cache.lock();
        cache.brokers.entry(id).or_insert(broker);
        cache.coordinators.insert(key, id);
        Ok(id)
    }

    /// Fetches broker and topic metadata, and caches the partition leaders.
    pub fn metadata<'a>(&'a self, topics: Topics<'a>) -> BoxFuture<'a, Result<Metadata>> {
        Box::pin(self.fetch_metadata(topics))
    }

    async fn fetch_metadata(&self, topics: Topics<'_>) -> Result<Metadata> {
        let created = matches!(topics, Topics::NamedOrCreated(_));
        let mut backoff = Backoff::new(&self.inner.config);
        loop {
            let metadata = self.fetch_metadata_from_any(topics, &mut backoff).await?;
            // A topic that this request just created briefly has no leader.
            let is_pending = |t: &Topic| {
                t.error == ErrorCode::LeaderNotAvailable || (created && t.error == ErrorCode::UnknownTopicOrPartition)
            };
            if !created || !metadata.topics.values().any(is_pending) || !backoff.pause().await {
                return Ok(metadata);
            }
        }
    }

    /// Sends one Metadata request to any broker, and reconnects if the connection fails.
    async fn fetch_metadata_from_any(&self, topics: Topics<'_>, backoff: &mut Backoff) -> Result<Metadata> {
        if self.inner.config.retries_outages() {
            return self.wait_for_metadata(topics).await;
        }
        let mut reconnects = 0;
        loop {
            let connection = self.any().await?;
            match self.fetch_metadata_from(&connection, topics).await {
                Err(e)
                    if (e.is_transport() || e.is_unreachable() && self.inner.config.patience.is_some())
                        && reconnects < MAX_RECONNECTS
                        && backoff.pause().await =>
                {
                    reconnects += 1;
                }
                response => return response,
            }
        }
    }

    /// Sends one Metadata request on `connection` and caches the result.
    async fn fetch_metadata_from(&self, connection: &Connection, topics: Topics<'_>) -> Result<Metadata> {
        let mut request: MetadataRequest = Metadata::request(topics);
        request.allow_auto_topic_creation &= !self.inner.config.guard.is_read_only();
        let was_denied = |name: &String| self.was_denied(&Permission::DescribeTopic(name.clone()));
        let denied: Vec<MetadataRequestTopic> = match &mut request.topics {
            Some(named) if self.is_polling => {
                named.extract_if(.., |t| t.name.as_ref().is_some_and(was_denied)).collect()
            }
            _ => Vec::new(),
        };
        let sent_at = Instant::now();
        let mut response = connection.send(&request).await?;
        self.record_round_trip(sent_at.elapsed());
        let error_code = ErrorCode::TopicAuthorizationFailed.code();
        for name in response.topics.iter().filter(|t| t.error_code == error_code).filter_map(|t| t.name.clone()) {
            self.record_denial(Permission::DescribeTopic(name));
        }
        let replayed =
            denied.into_iter().map(|t| MetadataResponseTopic { name: t.name, error_code, ..Default::default() });
        response.topics.extend(replayed);
        let metadata = Metadata::from_response(response);
        self.update_brokers(&metadata.brokers);

        let mut cache = self.inner.cache.lock();
        cache.controller = metadata.controller;
        if matches!(topics, Topics::All) {
            cache.topics.retain(|name| metadata.topics.contains_key(name));
        }
        for (name, topic) in &metadata.topics {
            // Comparing costs far less than copying, which allocates twice per partition.
            if cache.topics.get(name) != Some(topic) {
                cache.topics.insert(name.clone(), topic.clone());
            }
        }
        cache.times.record(topics, &metadata, sent_at);
        Ok(metadata)
    }

    /// Caches the brokers, and drops the connections to those that have left or moved. Requests in flight keep theirs.
    fn update_brokers(&self, brokers: &BTreeMap<i32, Broker>) {
        let mut cache = self.inner.cache.lock();
        if brokers.is_empty() || cache.brokers == *brokers {
            return;
        }
        cache.brokers.clone_from(brokers);

        let mut in_use = self.inner.config.bootstrap.clone();
        in_use.extend(brokers.values().map(Broker::address));
        in_use.extend(cache.preferred_address.clone());
        drop(cache);

        self.inner.slots.lock().retain(|address, _| in_use.contains(address));
        self.inner.dedicated.lock().retain(|address, _| in_use.contains(address));
    }

    /// Returns a topic's metadata from the cache, or fetches it. `fresh` bypasses the cache.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the topic does not exist.
    pub async fn topic(&self, name: &str, fresh: bool) -> Result<Topic> {
        let known = self.inner.cache.lock().topics.get(name).filter(|t| t.error.is_ok()).cloned();
        if let Some(topic) = known.filter(|_| !fresh) {
            return Ok(topic);
        }
        let names = [name.to_owned()];
        let metadata = self.metadata(Topics::Named(&names)).await?;
        match metadata.topics.into_values().next() {
            Some(topic) if topic.error.is_ok() => Ok(topic),
            Some(topic) if topic.error == ErrorCode::UnknownTopicOrPartition => {
                Err(ClientError::refused(name, topic.error, Some("there is no such topic".into())))
            }
            Some(topic) => Err(ClientError::refused(name, topic.error, None)),
            None => Err(ClientError::refused(name, ErrorCode::UnknownTopicOrPartition, None)),
        }
    }

    /// Returns whether the cached metadata has a topic, with or without leaders.
    pub fn has_cached_topic(&self, name: &str) -> bool {
        let is_missing =
            |code| matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed);
        self.inner.cache.lock().topics.get(name).is_some_and(|topic| !is_missing(topic.error))
    }

    /// Returns the cached leader of a partition, or `None` if the partition is unknown or has no leader.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<i32> {
        leader_of(self.inner.cache.lock().topics.get(topic)?, partition)
    }

    /// Returns the cached leader epoch of a partition, or -1 if it is unknown.
    pub(crate) fn leader_epoch(&self, topic: &str, partition: i32) -> i32 {
        let cache = self.inner.cache.lock();
        let found = cache.topics.get(topic).and_then(|topic| partition_of(topic, partition));
        found.map_or(-1, |found| found.leader_epoch)
    }

    /// Refreshes the leaders of these topics, ignoring per-topic errors.
    ///
    /// # Errors
    /// [`ClientError`] if no broker responds.
    pub async fn refresh_leaders(&self, topics: &[String]) -> Result<()> {
        if topics.is_empty() {
            return Ok(());
        }
        self.metadata(Topics::Named(topics)).await.map(drop)
    }

    /// Like [`Cluster::refresh_leaders`], for producers, which may have a deleted topic created again. Does not wait
    /// for it to have a leader.
    ///
    /// # Errors
    /// [`ClientError`] if no broker responds.
    pub(crate) async fn refresh_at_once(&self, topics: Topics<'_>) -> Result<()> {
        let mut backoff = Backoff::new(&self.inner.config);
        self.fetch_metadata_from_any(topics, &mut backoff).await.map(drop)
    }

    /// Groups items by the leader of their partition. The second value has the items without a known leader.
    pub fn by_leader<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        at: impl Fn(&T) -> (&str, i32),
    ) -> (BTreeMap<i32, Vec<T>>, Vec<T>) {
        let mut by_leader: BTreeMap<i32, Vec<T>> = BTreeMap::new();
        let mut leaderless = Vec::new();
        // Collected first, because the iterator may itself use the cache.
        let items = Vec::from_iter(items);
        let cache = self.inner.cache.lock();
        let mut topic: Option<&Topic> = None;
        for item in items {
            let (name, partition) = at(&item);
            // A topic's partitions are usually adjacent.
            topic = topic.filter(|topic| topic.name == name).or_else(|| cache.topics.get(name));
            match topic.and_then(|topic| leader_of(topic, partition)) {
                Some(leader) => by_leader.entry(leader).or_default().push(item),
                None => leaderless.push(item),
            }
        }
        (by_leader, leaderless)
    }

    /// Returns whether a partition error calls for a metadata refresh.
    pub fn is_leadership_error(code: ErrorCode) -> bool {
        is_leader_error(code)
    }

    /// Sends a request to a broker with a custom timeout, for requests that the broker may delay.
    pub async fn send_to<R: Request>(&self, broker: i32, request: &R, timeout: Duration) -> Result<R::Response> {
        self.broker(broker).await?.send_within(request, timeout).await
    }
}

fn leader_of(topic: &Topic, partition: i32) -> Option<i32> {
    partition_of(topic, partition).map(|found| found.leader).filter(|leader| *leader >= 0)
}

fn partition_of(topic: &Topic, partition: i32) -> Option<&Partition> {
    // Partitions are sorted and nearly always contiguous, so try direct indexing first. A producer calls this
    // repeatedly for thousands of partitions.
    let direct = topic.partitions.get(usize::try_from(partition).ok()?).filter(|p| p.index == partition);
    direct.or_else(|| topic.partitions.iter().find(|p| p.index == partition))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted;
    use logbus_wire::messages::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
    use logbus_wire::messages::find_coordinator::Coordinator;

    #[tokio::test]
    async fn forgets_a_coordinator_that_has_left_the_metadata() {
        let cluster = scripted::cluster(|_| None).await;
        cluster.inner.cache.lock().coordinators.insert((GROUP, "g".to_owned()), 9);
        assert_eq!(cluster.coordinator("g").await.unwrap(), scripted::NODE);
    }

    #[tokio::test]
    async fn forgets_a_coordinator_that_is_unreachable_for_an_offset_fetch() {
        // The socket does not listen, and keeps other tests from taking its port.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let port = i32::from(socket.local_addr().unwrap().port());

        let cluster = scripted::cluster(|_| None).await;
        cluster.inner.cache.lock().brokers.insert(9, Broker { id: 9, host: "127.0.0.1".into(), port, rack: None });
        cluster.inner.cache.lock().coordinators.insert((GROUP, "g".to_owned()), 9);

        assert!(cluster.committed("g", None).await.is_err());
        assert_eq!(cluster.coordinator("g").await.unwrap(), scripted::NODE);
    }

    #[tokio::test]
    async fn finds_a_new_coordinator_when_the_old_one_is_unreachable() {
        // The socket does not listen, and keeps other tests from taking its port.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let dead = socket.local_addr().unwrap();
        let mut lookups = 0;
        let cluster = scripted::cluster(move |requested| match requested.key {
            ApiKey::FindCoordinator if lookups == 0 => {
                lookups += 1;
                let host = dead.ip().to_string();
                let port = i32::from(dead.port());
                let gone = Coordinator { key: "g".into(), node_id: 9, host, port, ..Default::default() };
                requested.answer(&FindCoordinatorResponse { coordinators: vec![gone], ..Default::default() })
            }
            ApiKey::DeleteGroups => {
                let results = vec![DeletableGroupResult::default()];
                requested.answer(&DeleteGroupsResponse { results, ..Default::default() })
            }
            _ => None,
        });
        let request = DeleteGroupsRequest { groups_names: vec!["g".into()] };
        let response = cluster.await.request(Target::Group("g"), &request).await.unwrap();
        assert_eq!(response.results.len(), 1);
    }

    #[tokio::test]
    async fn a_full_listing_removes_deleted_topics_from_the_cache() {
        let mut listings = 0;
        let cluster = scripted::cluster(move |requested| match requested.key {
            ApiKey::Metadata if requested.read::<MetadataRequest>().topics.is_none() => {
                listings += 1;
                requested.metadata(&[scripted::topic(&format!("t{listings}"), &[scripted::NODE])])
            }
            _ => None,
        })
        .await;

        cluster.metadata(Topics::All).await.unwrap();
        cluster.metadata(Topics::None).await.unwrap();
        assert_eq!(cluster.leader("t1", 0), Some(scripted::NODE));

        cluster.metadata(Topics::All).await.unwrap();
        assert_eq!(cluster.leader("t1", 0), None);
        assert_eq!(cluster.leader("t2", 0), Some(scripted::NODE));
    }

    #[tokio::test]
    async fn drops_the_connections_of_a_broker_that_has_left() {
        let cluster = scripted::cluster(|_| None).await;
        let connection = cluster.connection(Target::Any).await.unwrap();
        cluster.inner.slots.lock().insert("gone:9092".to_owned(), Slot::default());
        cluster.inner.dedicated.lock().insert("gone:9092".to_owned(), connection);

        cluster.metadata(Topics::None).await.unwrap();

        let addresses: Vec<String> = cluster.inner.slots.lock().keys().cloned().collect();
        assert_eq!(addresses, cluster.config().bootstrap);
        assert!(cluster.inner.dedicated.lock().is_empty());
    }
}
