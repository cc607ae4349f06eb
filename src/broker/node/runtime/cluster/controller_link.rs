//! The channel to the active controller. A request is handled in this process or sent to the quorum leader.
//!
//! Client requests are forwarded in an Envelope (KIP-590), and the broker's own requests are sent directly. Both are
//! retried while there is no leader or the leader changes.

mod channels;
mod directory_id;
mod envelope;
mod forwarded;
mod outage;
mod own_vote;
mod registration;
mod requests;

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use self::channels::{Channels, Purpose};
use super::controller::{Controller, ControllerReply};
use super::peers::connector::Connector;
#[cfg(test)]
use super::peers::security::Outbound;
use super::quorum::{Leadership, Quorum};
use crate::runtime::security::origin::Origin;
use logbus_client::{BoxFuture, ClientError, Connection};
use logbus_model::{BrokerId, ErrorCode, Offset};
use logbus_state::controller::{Absence, Refusal};
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use logbus_wire::schema::Request;

pub(crate) use envelope::{EnvelopeError, sender};
pub use envelope::{Enveloped, enclose};
pub use forwarded::Forwarded;
pub(crate) use own_vote::OwnVote;
pub(crate) use registration::record_of;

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
    connector: Connector,
    channels: Mutex<Option<Arc<Channels>>>,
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

fn no_longer_active(id: BrokerId) -> Refusal {
    unavailable(format!("Node {id} is no longer the active controller."))
}

fn malformed_response(address: &str, why: &EnvelopeError) -> Refusal {
    unavailable(format!("The controller at {address} sent a malformed response: {why}"))
}

impl ControllerLink {
    /// Creates a link. `local` is the controller of this process, if it has that role. `timeout` applies to each
    /// request.
    #[cfg(test)]
    pub(crate) fn open(
        local: Option<Controller>,
        quorum: Arc<dyn Quorum>,
        outbound: &Outbound,
        node_id: BrokerId,
        timeout: Duration,
    ) -> ControllerLink {
        ControllerLink::with_connector(local, quorum, &Connector::with_default_timeouts(outbound), node_id, timeout)
    }

    /// Like [`ControllerLink::open`], with the node's timeouts for connecting.
    pub(crate) fn with_connector(
        local: Option<Controller>,
        quorum: Arc<dyn Quorum>,
        connector: &Connector,
        node_id: BrokerId,
        timeout: Duration,
    ) -> ControllerLink {
        let inner = Inner {
            local,
            quorum,
            connector: connector.for_client(format!("broker-{node_id}"), timeout),
            channels: Mutex::default(),
            absence: Mutex::default(),
        };
        ControllerLink { inner: Arc::new(inner) }
    }

    /// Returns the controller of this process, if it has that role.
    pub fn local(&self) -> Option<&Controller> {
        self.inner.local.as_ref()
    }

    /// Returns this node's view of the quorum.
    pub fn quorum(&self) -> &Arc<dyn Quorum> {
        &self.inner.quorum
    }

    pub(crate) fn quorum_stats(&self) -> &super::quorum::QuorumStats {
        &self.inner.connector.quorum_stats
    }

    /// Subscribes to changes of quorum leadership.
    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.quorum.leadership()
    }

    fn locate(&self) -> ControllerLocation {
        let now = *self.inner.quorum.leadership().borrow();
        match (&self.inner.local, self.inner.quorum.leader_endpoint(&self.inner.connector.listener)) {
            (Some(local), _) if now.active => ControllerLocation::Local(local.clone()),
            // This node is the quorum leader but is not active yet.
            (Some(local), Some((id, _))) if local.node_id() == id => ControllerLocation::Unknown,
            (_, Some((id, address))) => ControllerLocation::Remote(id, address),
            (_, None) => ControllerLocation::Unknown,
        }
    }

    /// Returns the channels to a controller, which replace those to an earlier one.
    fn channels(&self, address: &str) -> Arc<Channels> {
        let mut channels = self.inner.channels.lock();
        channels.take_if(|channels| channels.address() != address);
        Arc::clone(channels.get_or_insert_with(|| Arc::new(Channels::new(&self.inner.connector, address))))
    }

    fn connection<'a>(&'a self, address: &'a str, purpose: Purpose) -> BoxFuture<'a, Result<Connection, Refusal>> {
        Box::pin(async move {
            self.channels(address).connection(purpose).await.map_err(|error| connection_failed(address, &error))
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
        let mut retries = Retries::new(self, mode, timeout);
        loop {
            let refusal = match retries.locate() {
                ControllerLocation::Local(controller) => {
                    match self.while_leader(controller.node_id(), handle_local(controller, request.clone())).await {
                        Ok(reply) => return Ok(reply),
                        Err(refusal) => refusal,
                    }
                }
                ControllerLocation::Remote(id, address) => {
                    match self.while_leader(id, Box::pin(self.send(mode, &address, &request))).await {
                        Ok(response) if code(&response) == ErrorCode::NotController.code() => no_longer_active(id),
                        Ok(response) => return Ok(ControllerReply { answer: response, offset: Offset::NONE }),
                        Err(refusal) => refusal,
                    }
                }
                ControllerLocation::Unknown => self.no_active_controller(),
            };
            retries.back_off(refusal).await?;
        }
    }

    /// Waits for a response, but gives up when the node loses leadership. It may be hung or partitioned, and then would
    /// never respond.
    fn while_leader<A>(
        &self,
        id: BrokerId,
        mut response: Pin<Box<impl Future<Output = Result<A, Refusal>> + ?Sized>>,
    ) -> impl Future<Output = Result<A, Refusal>> {
        let mut lost = self.leadership_lost(id);
        poll_fn(move |context| match response.as_mut().poll(context) {
            Poll::Pending => lost.as_mut().poll(context).map(Err),
            ready @ Poll::Ready(_) => ready,
        })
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
        let purpose = Purpose::of(R::KEY);
        let connection = self.connection(address, purpose).await?;

        let SendMode::Forwarded(origin, max_version) = mode else {
            // A shorter timeout would close the connection while clients' requests are still waiting on it.
            let timeout =
                if purpose == Purpose::Admin { FORWARD_TIMEOUT } else { self.inner.connector.client.request_timeout };
            return connection.send_within(request, timeout).await.map_err(|error| connection_failed(address, &error));
        };

        let version = version_to_forward(&connection, connection.version_of::<R>(), connection.check_fields(request))?;
        let version = version.min(max_version);
        let response = send_envelope(&connection, envelope::wrap(origin, request, version)).await?;
        envelope::unwrap::<R>(response, version).map_err(|error| malformed_response(address, &error))
    }
}

/// Returns the negotiated version of a request, if the controller supports the request and the fields that it sets.
fn version_to_forward(
    connection: &Connection,
    version: Result<i16, ClientError>,
    fields: Result<(), ClientError>,
) -> Result<i16, Refusal> {
    let version = version.map_err(|error| connection_failed(connection.address(), &error))?;
    // During a migration, the controller may run an older release of Kafka.
    fields.map_err(|error| Refusal::new(ErrorCode::UnsupportedVersion, error.to_string()))?;
    Ok(version)
}

fn send_envelope(
    connection: &Connection,
    envelope: EnvelopeRequest,
) -> BoxFuture<'_, Result<EnvelopeResponse, Refusal>> {
    Box::pin(async move {
        let sent = connection.send_within(&envelope, FORWARD_TIMEOUT).await;
        let response = sent.map_err(|error| connection_failed(connection.address(), &error))?;
        if response.error_code != 0 {
            return Err(Refusal::bare(ErrorCode::from_code(response.error_code)));
        }
        Ok(response)
    })
}

/// The retries of one request, compiled once for all request types.
struct Retries<'a> {
    link: &'a ControllerLink,
    mode: SendMode<'a>,
    deadline: Instant,
    leadership: watch::Receiver<Leadership>,
}

impl<'a> Retries<'a> {
    fn new(link: &'a ControllerLink, mode: SendMode<'a>, timeout: Duration) -> Retries<'a> {
        Retries { link, mode, deadline: Instant::now() + timeout, leadership: link.leadership() }
    }

    /// Returns where to send the next attempt.
    fn locate(&mut self) -> ControllerLocation {
        self.leadership.borrow_and_update();
        self.link.locate()
    }

    /// Waits before a retry. Fails if the error is not retriable or the deadline has passed.
    async fn back_off(&mut self, refusal: Refusal) -> Result<(), Refusal> {
        if refusal.code != ErrorCode::NotController {
            return Err(refusal);
        }
        let now = Instant::now();
        if now >= self.deadline {
            return Err(self.link.timed_out(self.mode, refusal));
        }
        tokio::select! {
            changed = self.leadership.changed() => changed.map_err(|_| refusal),
            () = tokio::time::sleep_until(self.deadline.min(now + RETRY_BACKOFF)) => Ok(()),
        }
    }
}
