//! The channel to the active controller. A request is handled in this process or sent to the quorum leader.
//!
//! Client requests are forwarded in an Envelope (KIP-590), and the broker's own requests are sent directly. Both are
//! retried while there is no leader or the leader changes.

mod absence;
mod enrol;
mod envelope;
mod forwarded;
mod own_vote;
mod requests;
mod tell_directory;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::controller::{Answered, Controller};
use super::origin::Origin;
use super::peers::security::Outbound;
use super::quorum::{Leadership, Quorum};
use logbus_client::{ClientConfig, ClientError, Connection, Work};
use logbus_model::{BrokerId, ErrorCode, Offset};
use logbus_state::controller::{Absence, Refusal};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::schema::Request;

pub use enrol::record_of;
pub use envelope::{EnvelopeError, Enveloped, enclose, sender};
pub use forwarded::Forwarded;
pub use own_vote::OwnVote;

/// Timeout for a client request forwarded to the controller.
const DECISION: Duration = Duration::from_secs(30);
/// Extra time that in-flight requests to the previous leader get once there is no known leader.
const LAST_WORD: Duration = Duration::from_secs(1);
/// Backoff before a retry, unless leadership changes first.
const PAUSE: Duration = Duration::from_millis(20);

/// The future of a controller response.
pub type Deciding<A> = Pin<Box<dyn Future<Output = Result<Answered<A>, Refusal>> + Send>>;

/// How a request is sent to a remote controller.
#[derive(Clone, Copy)]
enum Manner<'a> {
    /// In an Envelope on behalf of a client, with a maximum request version.
    Forwarded(&'a Origin, i16),
    /// Directly, on behalf of this broker.
    Own,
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
enum Seat {
    Here(Controller),
    At(BrokerId, String),
    Nowhere,
}

fn unavailable(why: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::NotController, why)
}

/// Maps a connection failure to a retriable error. As with any Kafka client, the request may or may not have been
/// processed.
fn lost(address: &str, why: &ClientError) -> Refusal {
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

    fn seat(&self) -> Seat {
        let now = *self.inner.quorum.leadership().borrow();
        match (&self.inner.local, self.inner.quorum.leader_endpoint(&self.inner.listener)) {
            (Some(local), _) if now.active => Seat::Here(local.clone()),
            // This node is the quorum leader but is not active yet.
            (Some(local), Some((id, _))) if local.node_id() == id => Seat::Nowhere,
            (_, Some((id, address))) => Seat::At(id, address),
            (_, None) => Seat::Nowhere,
        }
    }

    fn connection<'a>(&'a self, address: &'a str, is_heartbeat: bool) -> Work<'a, Result<Connection, ClientError>> {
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
    async fn ask<R, H, C>(
        &self,
        manner: Manner<'_>,
        patience: Duration,
        request: R,
        here: H,
        code: C,
    ) -> Result<Answered<R::Response>, Refusal>
    where
        R: Request + Clone,
        H: Fn(Controller, R) -> Deciding<R::Response>,
        C: Fn(&R::Response) -> i16,
    {
        let deadline = Instant::now() + patience;
        let mut leadership = self.leadership();
        loop {
            leadership.borrow_and_update();
            let refusal = match self.seat() {
                Seat::Here(controller) => {
                    match self.while_leads(controller.node_id(), here(controller, request.clone())).await {
                        Err(refusal) if refusal.code == ErrorCode::NotController => refusal,
                        outcome => return outcome,
                    }
                }
                Seat::At(id, address) => match self.while_leads(id, self.send(manner, &address, &request)).await {
                    Ok(answer) if code(&answer) == ErrorCode::NotController.code() => {
                        unavailable(format!("Node {id} is no longer the active controller."))
                    }
                    Ok(answer) => return Ok(Answered { answer, offset: Offset::NONE }),
                    Err(refusal) if refusal.code == ErrorCode::NotController => refusal,
                    Err(refusal) => return Err(refusal),
                },
                Seat::Nowhere => self.nobody(),
            };
            self.pause(manner, deadline, &mut leadership, refusal).await?;
        }
    }

    /// Waits before a retry, or returns the last error if the deadline has passed.
    async fn pause(
        &self,
        manner: Manner<'_>,
        deadline: Instant,
        leadership: &mut watch::Receiver<Leadership>,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let now = Instant::now();
        if now >= deadline {
            return Err(self.undecided(manner, refusal));
        }
        tokio::select! {
            changed = leadership.changed() => changed.map_err(|_| refusal),
            () = tokio::time::sleep_until(deadline.min(now + PAUSE)) => Ok(()),
        }
    }

    /// Waits for a response, but gives up when the node loses leadership. It may be hung or partitioned, and then would
    /// never respond.
    async fn while_leads<A>(
        &self,
        id: BrokerId,
        answer: impl Future<Output = Result<A, Refusal>>,
    ) -> Result<A, Refusal> {
        tokio::select! {
            biased;
            answer = answer => answer,
            refusal = self.deposed(id) => Err(refusal),
        }
    }

    /// Resolves when a node loses leadership. Boxed so that it is compiled once rather than for every request type.
    fn deposed(&self, id: BrokerId) -> Work<'_, Refusal> {
        Box::pin(async move {
            let mut leadership = self.leadership();
            loop {
                let Ok(now) = leadership.wait_for(|now| now.leader != Some(id)).await.map(|now| *now) else {
                    return std::future::pending().await;
                };
                if now.leader.is_none() {
                    tokio::time::sleep(LAST_WORD).await;
                }
                if leadership.borrow().leader != Some(id) {
                    return self.nobody();
                }
            }
        })
    }

    async fn send<R: Request>(&self, manner: Manner<'_>, address: &str, request: &R) -> Result<R::Response, Refusal> {
        let lost = |e: ClientError| lost(address, &e);
        let connection = self.connection(address, R::KEY == BrokerHeartbeatRequest::KEY).await.map_err(lost)?;
        match manner {
            Manner::Own => connection.send(request).await.map_err(lost),
            Manner::Forwarded(origin, most) => {
                let version = connection.version_of::<R>().map_err(lost)?.min(most);
                let wrapped = envelope::wrap(origin, request, version);
                let answer = connection.send_within(&wrapped, DECISION).await.map_err(lost)?;
                if answer.error_code != 0 {
                    return Err(Refusal::bare(ErrorCode::from_code(answer.error_code)));
                }
                envelope::unwrap::<R>(answer, version)
                    .map_err(|e| unavailable(format!("The controller at {address} sent a malformed response: {e}")))
            }
        }
    }
}
