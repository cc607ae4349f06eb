//! The channel to the active controller. A request is handled in this process or sent to the quorum leader.
//!
//! Client requests are forwarded in an Envelope (KIP-590), and the broker's own requests are sent directly. Both are
//! retried while there is no leader or the leader changes.

mod directory_id;
mod envelope;
mod forwarded;
mod outage;
mod own_vote;
mod registration;
mod requests;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::controller::{Controller, ControllerReply};
use super::origin::Origin;
use super::peers::security::Outbound;
use super::quorum::{Leadership, Quorum};
use logbus_client::{BoxFuture, ClientConfig, ClientError, Connection};
use logbus_model::{BrokerId, ErrorCode, Offset};
use logbus_state::controller::{Absence, Refusal};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::schema::Request;

pub use envelope::{EnvelopeError, Enveloped, enclose, sender};
pub use forwarded::Forwarded;
pub use own_vote::OwnVote;
pub use registration::record_of;

/// Timeout for a client request forwarded to the controller.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(30);
/// Extra time that in-flight requests to the previous leader get once there is no known leader.
const LEADER_LOSS_GRACE: Duration = Duration::from_secs(1);
/// Backoff before a retry, unless leadership changes first.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// The future of a controller response.
pub type Deciding<A> = Pin<Box<dyn Future<Output = Result<ControllerReply<A>, Refusal>> + Send>>;

/// How a request is sent to a remote controller.
#[derive(Clone, Copy)]
enum SendMode<'a> {
    /// In an Envelope on behalf of a client, with a maximum request version.
    Forwarded(&'a Origin, i16),
    /// Directly, on behalf of this broker.
    Direct,
}

/// A handle to the active controller. Cloning it is cheap.
#[derive(Clone)]
pub struct ControllerLink {
    inner: Arc<Inner>,
}

struct Inner {
    local: Option<Controller>,
    quorum: Arc<dyn Quorum>,
    /// The name of the controller listener.
    listener: String,
    client: ClientConfig,
    connection: tokio::sync::Mutex<Option<Connection>>,
    /// Responses keep the order of requests, so heartbeats must not share a connection with requests that await a commit.
    heartbeat_connection: tokio::sync::Mutex<Option<Connection>>,
    absence: Mutex<Absence>,
}

impl std::fmt::Debug for ControllerLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControllerLink").field("local", &self.inner.local.is_some()).finish_non_exhaustive()
    }
}

/// The location of the active controller.
enum ControllerLocation {
    Local(Controller),
    Remote(BrokerId, String),
    Unknown,
}

fn unavailable(why: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::NotController, why)
}

/// Maps a connection failure to a retriable error. As with any Kafka client, the request may or may not have been
/// processed.
fn connection_failed(address: &str, why: &ClientError) -> Refusal {
    unavailable(format!("The controller at {address} did not respond: {why}"))
}

impl ControllerLink {
    /// Creates a link. `local` is the controller of this process, if it has that role. `timeout` applies to each
    /// request.
    pub fn open(
        local: Option<Controller>,
        quorum: Arc<dyn Quorum>,
        outbound: &Outbound,
        node_id: BrokerId,
        timeout: Duration,
    ) -> ControllerLink {
        let client = ClientConfig {
            client_id: format!("broker-{node_id}"),
            connect_timeout: timeout.min(Duration::from_secs(2)),
            request_timeout: timeout,
            security: outbound.security.clone(),
            ..ClientConfig::new(Vec::new())
        };
        let (connection, absence) = (tokio::sync::Mutex::new(None), Mutex::default());
        let heartbeat_connection = tokio::sync::Mutex::new(None);
        ControllerLink {
            inner: Arc::new(Inner {
                local,
                quorum,
                listener: outbound.listener.clone(),
                client,
                connection,
                heartbeat_connection,
                absence,
            }),
        }
    }

    /// Returns the controller of this process, if it has that role.
    pub fn local(&self) -> Option<&Controller> {
        self.inner.local.as_ref()
    }

    /// Returns this node's view of the quorum.
    pub fn quorum(&self) -> &Arc<dyn Quorum> {
        &self.inner.quorum
    }

    /// Subscribes to changes of quorum leadership.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.quorum.leadership()
    }

    fn locate(&self) -> ControllerLocation {
        let now = *self.inner.quorum.leadership().borrow();
        match (&self.inner.local, self.inner.quorum.leader_endpoint(&self.inner.listener)) {
            (Some(local), _) if now.active => ControllerLocation::Local(local.clone()),
            // This node is the quorum leader but is not active yet.
            (Some(local), Some((id, _))) if local.node_id() == id => ControllerLocation::Unknown,
            (_, Some((id, address))) => ControllerLocation::Remote(id, address),
            (_, None) => ControllerLocation::Unknown,
        }
    }

    fn connection<'a>(
        &'a self,
        address: &'a str,
        is_heartbeat: bool,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            let slot = if is_heartbeat { &self.inner.heartbeat_connection } else { &self.inner.connection };
            let mut slot = slot.lock().await;
            if let Some(connection) = slot.as_ref().filter(|c| !c.is_closed() && c.address() == address) {
                return Ok(connection.clone());
            }
            let connection = Connection::open(address, &self.inner.client).await?;
            *slot = Some(connection.clone());
            Ok(connection)
        })
    }

    /// Sends a request to the active controller, calling `handle_local` if that is in this process. `code` extracts the
    /// top-level error code of a response. Retries until `timeout` expires.
    async fn send_with_retries<R, H, C>(
        &self,
        mode: SendMode<'_>,
        timeout: Duration,
        request: R,
        handle_local: H,
        code: C,
    ) -> Result<ControllerReply<R::Response>, Refusal>
    where
        R: Request + Clone,
        H: Fn(Controller, R) -> Deciding<R::Response>,
        C: Fn(&R::Response) -> i16,
    {
        let deadline = Instant::now() + timeout;
        let mut leadership = self.leadership();
        loop {
            leadership.borrow_and_update();
            let refusal = match self.locate() {
                ControllerLocation::Local(controller) => {
                    match self.while_leader(controller.node_id(), handle_local(controller, request.clone())).await {
                        Err(refusal) if refusal.code == ErrorCode::NotController => refusal,
                        outcome => return outcome,
                    }
                }
                ControllerLocation::Remote(id, address) => {
                    match self.while_leader(id, self.send(mode, &address, &request)).await {
                        Ok(response) if code(&response) == ErrorCode::NotController.code() => {
                            unavailable(format!("Node {id} is no longer the active controller."))
                        }
                        Ok(response) => return Ok(ControllerReply { answer: response, offset: Offset::NONE }),
                        Err(refusal) if refusal.code == ErrorCode::NotController => refusal,
                        Err(refusal) => return Err(refusal),
                    }
                }
                ControllerLocation::Unknown => self.no_active_controller(),
            };
            self.back_off(mode, deadline, &mut leadership, refusal).await?;
        }
    }

    /// Waits before a retry, or returns the last error if the deadline has passed.
    async fn back_off(
        &self,
        mode: SendMode<'_>,
        deadline: Instant,
        leadership: &mut watch::Receiver<Leadership>,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let now = Instant::now();
        if now >= deadline {
            return Err(self.timed_out(mode, refusal));
        }
        tokio::select! {
            changed = leadership.changed() => changed.map_err(|_| refusal),
            () = tokio::time::sleep_until(deadline.min(now + RETRY_BACKOFF)) => Ok(()),
        }
    }

    /// Waits for a response, but gives up when the node loses leadership. It may be hung or partitioned, and then would
    /// never respond.
    async fn while_leader<A>(
        &self,
        id: BrokerId,
        response: impl Future<Output = Result<A, Refusal>>,
    ) -> Result<A, Refusal> {
        tokio::select! {
            biased;
            answer = response => answer,
            refusal = self.leadership_lost(id) => Err(refusal),
        }
    }

    /// Resolves when a node loses leadership. Boxed so that it is compiled once rather than for every request type.
    fn leadership_lost(&self, id: BrokerId) -> BoxFuture<'_, Refusal> {
        Box::pin(async move {
            let mut leadership = self.leadership();
            loop {
                let Ok(now) = leadership.wait_for(|now| now.leader != Some(id)).await.map(|now| *now) else {
                    return std::future::pending().await;
                };
                if now.leader.is_none() {
                    tokio::time::sleep(LEADER_LOSS_GRACE).await;
                }
                if leadership.borrow().leader != Some(id) {
                    return self.no_active_controller();
                }
            }
        })
    }

    async fn send<R: Request>(&self, mode: SendMode<'_>, address: &str, request: &R) -> Result<R::Response, Refusal> {
        let lost = |e: ClientError| connection_failed(address, &e);
        let connection = self.connection(address, R::KEY == BrokerHeartbeatRequest::KEY).await.map_err(lost)?;
        match mode {
            SendMode::Direct => connection.send(request).await.map_err(lost),
            SendMode::Forwarded(origin, max_version) => {
                let version = connection.version_of::<R>().map_err(lost)?.min(max_version);
                // During a migration, the controller may run an older release of Kafka.
                let too_old = |error: ClientError| Refusal::new(ErrorCode::UnsupportedVersion, error.to_string());
                connection.check_fields(request).map_err(too_old)?;
                let wrapped = envelope::wrap(origin, request, version);
                let response = connection.send_within(&wrapped, FORWARD_TIMEOUT).await.map_err(lost)?;
                if response.error_code != 0 {
                    return Err(Refusal::bare(ErrorCode::from_code(response.error_code)));
                }
                envelope::unwrap::<R>(response, version)
                    .map_err(|e| unavailable(format!("The controller at {address} sent a malformed response: {e}")))
            }
        }
    }
}
