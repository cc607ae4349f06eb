//! A handle on a cluster: one connection a broker, requests to the broker they belong to, one retry policy.

mod connections;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::metadata::{Broker, Metadata, Topic, Topics};
use super::routing::{Routed, found_no_controller, is_leadership};
use super::silence::{ALONE, Silent, is_metadata_change, who_leads};
use super::{Backoff, ClientConfig, ClientError, Connection, Guard, Result, Work};
use logbus_model::ErrorCode;
use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;
use logbus_wire::messages::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use logbus_wire::messages::metadata::MetadataRequest;
use logbus_wire::schema::Request;

/// How often a request is sent again on a new connection. A broker that hangs up on the same request every time does not
/// like it; asking on would only hide that.
const RECONNECTS: usize = 3;

/// The broker that a request belongs to.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    /// Whichever answers.
    Any,
    /// The broker that takes administrative requests.
    Controller,
    /// One broker, by id.
    Broker(i32),
    /// The coordinator of a group.
    Group(&'a str),
    /// The coordinator of a transactional id.
    Transaction(&'a str),
}

/// What is coordinated: `FindCoordinatorRequest.KeyType`, and the name.
type Coordinated = (i8, String);

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

type Slot = Arc<tokio::sync::Mutex<Option<Connection>>>;

#[derive(Default)]
struct View {
    brokers: BTreeMap<i32, Broker>,
    controller: i32,
    topics: HashMap<String, Topic>,
    coordinators: HashMap<Coordinated, i32>,
    entry: Option<String>,
}

struct Inner {
    config: ClientConfig,
    slots: Mutex<HashMap<String, Slot>>,
    /// For questions whose answers may be held back.
    asides: Mutex<HashMap<String, Connection>>,
    view: Mutex<View>,
    silent: Silent,
    is_stuck: AtomicBool,
}

/// A cluster. Clones share connections and what is known of the cluster. Creating one does no I/O.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("bootstrap", &self.inner.config.bootstrap).finish_non_exhaustive()
    }
}

impl Cluster {
    /// A handle that connects when it is first used.
    pub fn new(config: ClientConfig) -> Cluster {
        let view = Mutex::new(View { controller: -1, ..View::default() });
        Cluster {
            inner: Arc::new(Inner {
                config,
                slots: Mutex::default(),
                asides: Mutex::default(),
                view,
                silent: Silent::default(),
                is_stuck: AtomicBool::new(false),
            }),
        }
    }

    /// Its settings.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// Sends a request to where it belongs, and again while the answer says that it was the wrong place or too early.
    ///
    /// # Errors
    /// [`ClientError`] when no answer came within `default.api.timeout.ms`. Error codes inside the answer that do not
    /// speak of routing are left to the caller.
    pub async fn request<R: Routed>(&self, target: Target<'_>, request: &R) -> Result<R::Response> {
        self.request_up_to(target, request, i16::MAX).await
    }

    /// As [`Cluster::request`], in no newer version than `cap`.
    ///
    /// # Errors
    /// As [`Cluster::request`].
    pub async fn request_up_to<R: Routed>(&self, target: Target<'_>, request: &R, cap: i16) -> Result<R::Response> {
        self.try_until_answered(target, request, request, cap).await
    }

    /// As [`Cluster::request`], but sends `again` after the first try: for a request that leaves out what was said before,
    /// where nobody knows what the broker took in of the try that failed.
    pub(super) async fn request_anew<R: Routed>(
        &self,
        target: Target<'_>,
        request: &R,
        again: &R,
    ) -> Result<R::Response> {
        self.try_until_answered(target, request, again, i16::MAX).await
    }

    async fn try_until_answered<R: Routed>(
        &self,
        target: Target<'_>,
        mut request: &R,
        again: &R,
        cap: i16,
    ) -> Result<R::Response> {
        let config = &self.inner.config;
        let awaits_election = config.patience.is_some() && is_metadata_change(R::KEY);
        let mut backoff =
            if awaits_election { Backoff::within(config, config.election_timeout()) } else { self.backoff() };
        let mut reconnects = 0;
        loop {
            let reached = self.connection(target).await;
            let answer = match &reached {
                Ok(connection) => match connection.version_of::<R>() {
                    Ok(version) => connection.ask(request, version.min(cap), self.inner.config.request_timeout).await,
                    Err(e) => Err(e),
                },
                Err(e) => Err(e.clone()),
            };
            match answer {
                Ok(response) => {
                    if R::retriable(&response).is_none() && !(awaits_election && found_no_controller::<R>(&response)) {
                        return Ok(response);
                    }
                    self.forget(target);
                    if !backoff.pause().await {
                        return Ok(response);
                    }
                }
                Err(e) if reached.is_ok() && e.is_transport() => {
                    self.forget(target);
                    reconnects += 1;
                    if reconnects > RECONNECTS || !backoff.pause().await {
                        return Err(e);
                    }
                }
                // It hangs, and another may tell as well; what changes something is not sent twice.
                Err(ClientError::TimedOut { .. })
                    if matches!(target, Target::Any)
                        && self.inner.config.patience.is_some()
                        && Guard::is_reading(R::KEY)
                        && reconnects < RECONNECTS =>
                {
                    reconnects += 1;
                }
                Err(e @ ClientError::NoController { .. }) => return Err(e),
                // A coordinator that is not ready yet is worth waiting for.
                Err(e) if e.code().is_some_and(super::routing::is_transient) => {
                    self.forget(target);
                    if !backoff.pause().await {
                        return Err(e);
                    }
                }
                // And so is the one that takes over from a broker that is gone, as long as any other answers.
                Err(e) if e.is_unreachable() && !matches!(target, Target::Any | Target::Broker(_)) => {
                    self.forget(target);
                    if self.any().await.is_err() || !backoff.pause().await {
                        return Err(e);
                    }
                }
                Err(e) => return Err(e),
            }
            request = again;
        }
    }

    /// Pauses between tries: for as long as the operation may take, or, where silence is looked into, for as long as an
    /// election takes at most.
    pub(super) fn backoff(&self) -> Backoff {
        let config = &self.inner.config;
        let alone = if self.inner.is_stuck.load(Ordering::Relaxed) { 1 } else { ALONE };
        let settled = config.patience.map_or(config.api_timeout, |patience| patience * alone);
        Backoff::within(config, settled.min(config.api_timeout))
    }

    /// Drops what led to the wrong broker.
    fn forget(&self, target: Target<'_>) {
        let mut view = self.inner.view.lock();
        match target {
            Target::Group(group) => drop(view.coordinators.remove(&(GROUP, group.to_owned()))),
            Target::Transaction(id) => drop(view.coordinators.remove(&(TRANSACTION, id.to_owned()))),
            Target::Controller => view.controller = -1,
            Target::Any | Target::Broker(_) => {}
        }
    }

    /// Looks for the coordinator anew at the next request to it.
    pub(super) fn forget_coordinator(&self, group: &str) {
        self.forget(Target::Group(group));
    }

    /// Asks who leads the quorum, on a connection for that alone: while nobody does the answer is held back, and with it all
    /// that come after it.
    ///
    /// # Errors
    /// [`ClientError`] when the broker cannot be reached, or does not know the question.
    pub async fn ask_who_leads(&self, target: Target<'_>) -> Result<DescribeQuorumResponse> {
        self.aside(target).await?.send(&who_leads()).await
    }

    /// Opens the connection for [`Cluster::ask_who_leads`], so that only the question itself takes time then: over TLS and with
    /// a login a connection may take longer than an election.
    ///
    /// # Errors
    /// [`ClientError`] when the broker cannot be reached.
    pub async fn prepare_to_ask(&self, target: Target<'_>) -> Result<()> {
        self.aside(target).await.map(drop)
    }

    /// Notes that nobody can elect leaders or coordinators now, so that there is little to wait for.
    pub fn expect_no_elections(&self) {
        self.inner.is_stuck.store(true, Ordering::Relaxed);
    }

    /// Asks this broker from now on where any will do.
    pub fn begin_with(&self, broker: &Broker) {
        self.inner.view.lock().entry = Some(broker.address());
    }

    /// The id of the broker that coordinates a group; waits for one, as the first question about any group makes the
    /// cluster create the topic that coordinators need.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with COORDINATOR_NOT_AVAILABLE when there is none within `default.api.timeout.ms`.
    pub async fn coordinator(&self, group: &str) -> Result<i32> {
        self.settled_coordinator(GROUP, group).await
    }

    /// The id of the broker that coordinates a transactional id.
    ///
    /// # Errors
    /// As [`Cluster::coordinator`].
    pub async fn transaction_coordinator(&self, transactional_id: &str) -> Result<i32> {
        self.settled_coordinator(TRANSACTION, transactional_id).await
    }

    async fn settled_coordinator(&self, kind: i8, name: &str) -> Result<i32> {
        let mut backoff = self.backoff();
        loop {
            match self.find_coordinator(kind, name).await {
                Err(e) if e.code().is_some_and(super::routing::is_transient) && backoff.pause().await => {}
                answer => return answer,
            }
        }
    }

    async fn find_coordinator(&self, kind: i8, name: &str) -> Result<i32> {
        let key = (kind, name.to_owned());
        if let Some(&id) = self.inner.view.lock().coordinators.get(&key) {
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
        let mut view = self.inner.view.lock();
        view.brokers.entry(id).or_insert(broker);
        view.coordinators.insert(key, id);
        Ok(id)
    }

    /// Asks for brokers and topics, and remembers the leaders.
    pub fn metadata<'a>(&'a self, topics: Topics<'a>) -> Work<'a, Result<Metadata>> {
        Box::pin(self.ask_for_metadata(topics))
    }

    async fn ask_for_metadata(&self, topics: Topics<'_>) -> Result<Metadata> {
        let created = matches!(topics, Topics::NamedOrCreated(_));
        let mut backoff = Backoff::new(&self.inner.config);
        loop {
            let metadata = self.look_anywhere(topics, &mut backoff).await?;
            // A topic that was just created by this request has no leader for a moment.
            let settling = |t: &Topic| {
                t.error == ErrorCode::LeaderNotAvailable || (created && t.error == ErrorCode::UnknownTopicOrPartition)
            };
            if !created || !metadata.topics.values().any(settling) || !backoff.pause().await {
                return Ok(metadata);
            }
        }
    }

    /// One Metadata request, on another connection where one breaks.
    async fn look_anywhere(&self, topics: Topics<'_>, backoff: &mut Backoff) -> Result<Metadata> {
        let mut reconnects = 0;
        loop {
            let asked = self.any().await?;
            match self.look(&asked, topics).await {
                Err(e)
                    if (e.is_transport() || e.is_unreachable() && self.inner.config.patience.is_some())
                        && reconnects < RECONNECTS
                        && backoff.pause().await =>
                {
                    reconnects += 1;
                }
                answer => return answer,
            }
        }
    }

    /// One Metadata request on one connection; what it says is remembered.
    async fn look(&self, connection: &Connection, topics: Topics<'_>) -> Result<Metadata> {
        let request: MetadataRequest = Metadata::request(topics);
        let metadata = Metadata::of(connection.send(&request).await?);
        let mut view = self.inner.view.lock();
        if !metadata.brokers.is_empty() {
            view.brokers.clone_from(&metadata.brokers);
        }
        view.controller = metadata.controller;
        view.topics.extend(metadata.topics.iter().map(|(name, topic)| (name.clone(), topic.clone())));
        Ok(metadata)
    }

    /// One topic, from memory or asked for; `fresh` asks in any case.
    ///
    /// # Errors
    /// [`ClientError::Refused`] when the topic is not there.
    pub async fn topic(&self, name: &str, fresh: bool) -> Result<Topic> {
        let known = self.inner.view.lock().topics.get(name).filter(|t| t.error.is_ok()).cloned();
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

    /// The leader of a partition as last known; `None` when unknown or without leader.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<i32> {
        let view = self.inner.view.lock();
        let topic = view.topics.get(topic)?;
        // They are sorted, and nearly always complete: a producer asks for each of thousands, again and again.
        let at = usize::try_from(partition).ok()?;
        let direct = topic.partitions.get(at).filter(|p| p.index == partition);
        let found = direct.or_else(|| topic.partitions.iter().find(|p| p.index == partition))?;
        (found.leader >= 0).then_some(found.leader)
    }

    /// Looks up the leaders of these topics again, ignoring what cannot be had.
    ///
    /// # Errors
    /// [`ClientError`] when no broker answers.
    pub async fn refresh_leaders(&self, topics: &[String]) -> Result<()> {
        if topics.is_empty() {
            return Ok(());
        }
        self.metadata(Topics::Named(topics)).await.map(drop)
    }

    /// As [`Cluster::refresh_leaders`], for who writes: a topic that was deleted is made again where the cluster does
    /// so by itself. Does not wait until it has a leader.
    ///
    /// # Errors
    /// [`ClientError`] when no broker answers.
    pub async fn refresh_or_create(&self, topics: &[String]) -> Result<()> {
        let mut backoff = Backoff::new(&self.inner.config);
        self.look_anywhere(Topics::NamedOrCreated(topics), &mut backoff).await.map(drop)
    }

    /// Splits items by the leader of their partition. The second list has those without a known leader.
    pub fn by_leader<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        at: impl Fn(&T) -> (&str, i32),
    ) -> (BTreeMap<i32, Vec<T>>, Vec<T>) {
        let mut led: BTreeMap<i32, Vec<T>> = BTreeMap::new();
        let mut leaderless = Vec::new();
        for item in items {
            let (topic, partition) = at(&item);
            match self.leader(topic, partition) {
                Some(leader) => led.entry(leader).or_default().push(item),
                None => leaderless.push(item),
            }
        }
        (led, leaderless)
    }

    /// Whether an error of a partition calls for another look at the leaders.
    pub fn is_leadership_error(code: ErrorCode) -> bool {
        is_leadership(code)
    }

    /// Sends to a broker by id with a limit on the wait; for requests that the broker holds.
    pub async fn send_to<R: Request>(&self, broker: i32, request: &R, timeout: Duration) -> Result<R::Response> {
        self.broker(broker).await?.send_within(request, timeout).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
    use logbus_wire::messages::find_coordinator::Coordinator;

    #[tokio::test]
    async fn a_coordinator_that_is_gone_is_looked_for_again_as_long_as_others_answer() {
        let dead = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let mut lookups = 0;
        let cluster = scripted::cluster(move |asked| match asked.key {
            ApiKey::FindCoordinator if lookups == 0 => {
                lookups += 1;
                let (host, port) = (dead.ip().to_string(), i32::from(dead.port()));
                let gone = Coordinator { key: "g".into(), node_id: 9, host, port, ..Default::default() };
                asked.answer(&FindCoordinatorResponse { coordinators: vec![gone], ..Default::default() })
            }
            ApiKey::DeleteGroups => {
                let results = vec![DeletableGroupResult::default()];
                asked.answer(&DeleteGroupsResponse { results, ..Default::default() })
            }
            _ => None,
        });
        let request = DeleteGroupsRequest { groups_names: vec!["g".into()] };
        let answer = cluster.await.request(Target::Group("g"), &request).await.unwrap();
        assert_eq!(answer.results.len(), 1);
    }
}
