//! The request pipeline. Every request on every connection is authenticated, looked up in the API table, authorized and
//! dispatched here.

mod metering;
mod throttling;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

use self::metering::Metering;
pub(crate) use self::throttling::CompletedRequest;
pub(super) use self::throttling::rewrite;
use super::call::{Call, ConnectionState, Dispatched, Service, close, now, unsupported_version};
use super::refusals::Refuse;
use super::sasl::{self, Authenticator};
use super::table::{Api, Authorization};
use super::{api_versions, peers, table};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::quorum::PEER_API_KEY;
use crate::runtime::coordinators::share_fetch::ShareConnection;
use crate::runtime::partitions::fetch_sessions::LastSession;
use crate::runtime::security::origin::{ListenerRole, Origin, TrafficClass};
use crate::runtime::support::request_timer::RequestTimer;
use logbus_model::Principal;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::access::CLUSTER;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::HeaderView;

/// The protocol state of one connection.
#[derive(Debug)]
pub struct Session {
    origin: Arc<Origin>,
    service: Service,
    /// The SASL state, or `None` if the listener does not use SASL.
    sasl: Option<Box<Authenticator>>,
    /// Set if the connection may have share sessions, which end with it.
    share_connection: Option<ShareConnection>,
    metering: Metering,
    timer: Arc<RequestTimer>,
    fetch_session: LastSession,
}

impl Session {
    /// Creates the session of a new connection. `principal` is the identity established by TLS.
    pub fn new(broker: Arc<Broker>, listener: Arc<str>, peer: SocketAddr, principal: Principal) -> Session {
        Session::with_origin(
            broker,
            Origin { principal, client_id: None, peer, listener, face: ListenerRole::Broker, is_own: false, api: None },
        )
    }

    /// Creates an in-process session, which skips authentication.
    pub(crate) fn in_process(broker: Arc<Broker>, listener: Arc<str>) -> Session {
        let principal = Principal::anonymous();
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        Session::with_origin(
            broker,
            Origin { principal, client_id: None, peer, listener, face: ListenerRole::Broker, is_own: true, api: None },
        )
    }

    /// Creates a session for a principal that has already authenticated with the admin daemon of this or another node.
    pub(crate) fn authenticated(
        broker: Arc<Broker>,
        listener: Arc<str>,
        peer: SocketAddr,
        principal: Principal,
    ) -> Session {
        let mut session = Session::new(broker, listener, peer, principal);
        session.sasl = None;
        session
    }

    fn with_origin(broker: Arc<Broker>, origin: Origin) -> Session {
        let is_controller_listener = broker.config.is_controller_listener(&origin.listener);
        let role = if is_controller_listener { ListenerRole::Controller } else { ListenerRole::Broker };
        let origin = Origin { face: role, ..origin };
        let sasl = sasl::begin(&broker, &origin);

        Session {
            sasl: if origin.is_own { None } else { sasl },
            origin: Arc::new(origin),
            service: Service { broker, lifeline: None },
            share_connection: None,
            metering: Metering::new(),
            timer: Arc::default(),
            fetch_session: LastSession::default(),
        }
    }

    /// Starts the authentication timeout at accept time, so that it includes the TLS handshake.
    #[must_use]
    pub(crate) fn accepted_at(mut self, accepted: Instant) -> Session {
        if let Some(authenticator) = &mut self.sasl {
            authenticator.started_at = accepted;
        }
        self
    }

    /// Returns the time at which the connection is closed if it has not authenticated.
    pub(crate) fn authentication_deadline(&self) -> Option<Instant> {
        self.sasl.as_ref()?.deadline()
    }

    /// Returns the maximum frame size while the connection is unauthenticated.
    pub(crate) fn max_frame_bytes(&self) -> Option<usize> {
        self.sasl.as_ref()?.max_frame_bytes()
    }

    /// Returns the client id of the latest request.
    pub(crate) fn client_id(&self) -> Option<&str> {
        self.origin.client_id.as_deref()
    }

    /// Returns the connection's traffic class, according to its listener and the client id of its latest request.
    pub(crate) fn traffic_class(&self) -> TrafficClass {
        self.origin.traffic_class(&self.service.broker.config)
    }

    /// Dispatches one request frame.
    pub fn dispatch(&mut self, frame: Bytes) -> Dispatched {
        let frame_bytes = frame.len();
        if let Some(authenticator) = &mut self.sasl
            && let Some(dispatched) = authenticator.intercept(&self.service, &mut self.origin, &frame)
        {
            // Only ApiVersions reveals the client ID this early.
            if self.origin.client_id.is_some() {
                self.count_request(frame_bytes);
            } else {
                self.count_frame(frame_bytes);
            }
            return dispatched;
        }

        let mut input = Reader::new(frame);
        let header = match HeaderView::read(&mut input) {
            Ok(header) => header,
            Err(error) => {
                self.count_frame(frame_bytes);
                return close(format!("invalid request header: {error}"));
            }
        };

        // The requests of a connection share one origin for as long as their client id stays the same.
        if self.origin.client_id.as_deref().map(str::as_bytes) != header.client_id.as_deref() {
            let Ok(client_id) = header.client_id.as_deref().map(std::str::from_utf8).transpose() else {
                self.count_frame(frame_bytes);
                return close("invalid request header: the client id is not UTF-8".to_owned());
            };
            self.origin = Arc::new(Origin { client_id: client_id.map(str::to_owned), ..(*self.origin).clone() });
            self.metering.restart();
        }
        if header.api_key == ApiKey::ApiVersions.code() {
            if let Some(software) = api_versions::software(&input, header.api_version) {
                self.metering.set_software(software);
            }
            // A follower sends this request behind its fetch when it has a new partition.
            self.fetch_session.end_wait();
        }
        self.count_request(frame_bytes);

        let role = self.origin.face;
        if role == ListenerRole::Controller && header.api_key == PEER_API_KEY {
            let broker = &self.service.broker;
            if !broker.allows(&self.origin, Operation::ClusterAction, ResourceType::Cluster, CLUSTER) {
                return close(format!(
                    "{} is not authorized to take part in the metadata quorum; if it is a controller, add it to \
                     super.users on every controller, because ACLs can only be created once there is a quorum",
                    self.origin.principal
                ));
            }
            return peers::handle(broker, header.correlation_id, input.rest());
        }

        let Some(api) = table::find(role, header.api_key) else {
            return close(format!("API key {} is not supported", header.api_key));
        };
        self.service.broker.metrics.request(api.key);
        if self.service.broker.access.is_on() {
            Origin::set_api(&mut self.origin, api.key);
        }

        let call = Call {
            key: api.key,
            version: header.api_version,
            correlation_id: header.correlation_id,
            origin: Arc::clone(&self.origin),
        };
        if !api.key.versions().contains(&call.version) {
            if api.key == ApiKey::ApiVersions {
                return now(&Call { version: 0, ..call }, &api_versions::unsupported());
            }
            return unsupported_version(api.key, call.version);
        }
        if let Some(refuse) = self.denial(api) {
            return refuse(&call, input);
        }

        if api.key == ApiKey::ShareFetch {
            self.share_connection.get_or_insert_with(|| ShareConnection::new(&self.service.broker, &self.origin));
        }
        let connection =
            ConnectionState { meter: &self.metering.meter, timer: &self.timer, fetch_session: &mut self.fetch_session };
        (api.serve)(&mut self.service, call, input, connection)
    }

    /// Returns the function that rejects the request if the client is not authorized to use the API at all.
    fn denial(&self, api: &Api) -> Option<Refuse> {
        let broker = &self.service.broker;
        match api.authorization {
            Authorization::Open | Authorization::InHandler => None,
            Authorization::Token(refuse) if self.sasl.as_ref().is_some_and(|sasl| sasl.is_by_token()) => Some(refuse),
            Authorization::Token(_) => None,
            // A broker without a controller forwards the request, and the controller authorizes it.
            Authorization::Cluster(..) if api.decide.is_some() && broker.controller.local().is_none() => None,
            Authorization::Cluster(..) => api.cluster_denial(&broker.permissions(&self.origin)),
        }
    }
}
