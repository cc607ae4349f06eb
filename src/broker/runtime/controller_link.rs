//! The way to the active controller, wherever it is: decided in this process, or sent to the node that leads the quorum.
//!
//! What clients ask travels in an Envelope (KIP-590); what the broker itself asks goes as it is. Either is tried again
//! while nobody, or somebody else, leads.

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
use super::peers::security::Toward;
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

/// How long the controller may take to decide a client's request.
const DECISION: Duration = Duration::from_secs(30);
/// Once nobody is known to lead, what is under way at the last one that did gets so much more time.
const LAST_WORD: Duration = Duration::from_secs(1);
/// Pause before asking again where nothing tells that asking helps.
const PAUSE: Duration = Duration::from_millis(20);

/// A decision under way.
pub type Deciding<A> = Pin<Box<dyn Future<Output = Result<Answered<A>, Refusal>> + Send>>;

/// How a request reaches a controller elsewhere.
#[derive(Clone, Copy)]
enum Manner<'a> {
    /// In an Envelope, on behalf of a client, as it is in that version at most.
    Forwarded(&'a Origin, i16),
    /// As it is, on behalf of this broker.
    Own,
}

/// A handle on whichever controller is active. Cloning it is cheap.
#[derive(Clone)]
pub struct ControllerLink {
    inner: Arc<Inner>,
}

struct Inner {
    local: Option<Controller>,
    quorum: Arc<dyn Quorum>,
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

/// Where the active controller is.
enum Seat {
    Here(Controller),
    At(BrokerId, String),
    Nowhere,
}

fn unavailable(why: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::NotController, why)
}

/// A connection that fails says nothing of whether the request was decided, as with any Kafka client.
fn lost(address: &str, why: &ClientError) -> Refusal {
    unavailable(format!("The controller at {address} did not answer: {why}"))
}

impl ControllerLink {
    /// A link; `local` is this process' own controller, if it has that role. One answer takes at most `timeout`.
    pub fn new(
        local: Option<Controller>,
        quorum: Arc<dyn Quorum>,
        node_id: BrokerId,
        timeout: Duration,
    ) -> ControllerLink {
        let client = ClientConfig {
            client_id: format!("broker-{node_id}"),
            connect_timeout: timeout.min(Duration::from_secs(2)),
            request_timeout: timeout,
            security: Toward::Controllers.security(),
            ..ClientConfig::new(Vec::new())
        };
        let (connection, absence) = (tokio::sync::Mutex::new(None), Mutex::default());
        let heartbeat_connection = tokio::sync::Mutex::new(None);
        ControllerLink { inner: Arc::new(Inner { local, quorum, client, connection, heartbeat_connection, absence }) }
    }

    /// This process' own controller.
    pub fn local(&self) -> Option<&Controller> {
        self.inner.local.as_ref()
    }

    /// The quorum, as this node knows it.
    pub fn quorum(&self) -> &Arc<dyn Quorum> {
        &self.inner.quorum
    }

    /// Every change of who leads.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.quorum.leadership()
    }

    fn seat(&self) -> Seat {
        let now = *self.inner.quorum.leadership().borrow();
        match (&self.inner.local, self.inner.quorum.leader_endpoint(&Toward::Controllers.end())) {
            (Some(local), _) if now.active => Seat::Here(local.clone()),
            // This node leads and is not ready to decide yet.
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

    /// Has a request decided: `here` by this process' controller, else at the one that leads. `code` is the error that
    /// an answer carries as a whole. Tried again until `patience` ends.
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
                        unavailable(format!("Node {id} is not the active controller any more."))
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

    /// Waits until it is worth asking again, or gives up with the last refusal.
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

    /// Gives up on an answer when the one who owes it leads no more: it may hang, or have lost the others, and would then
    /// never answer.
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

    /// Resolves when a node leads no more. Boxed, so that it is compiled once and not into every kind of request.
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
                    .map_err(|e| unavailable(format!("The controller at {address} gave a malformed answer: {e}")))
            }
        }
    }
}
