//! The gate: every request of every connection passes here. It becomes known (who asks, through what), is looked up in the
//! table, and is served.

mod throttling;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

pub use self::throttling::Worked;
pub(super) use self::throttling::rewrite;
use super::call::{Call, Dispatched, Service, close, now, unsupported_version};
use super::login::{self, Login};
use super::refusals::Refuse;
use super::table::{Api, Authorization};
use super::{api_versions, peers, table};
use crate::runtime::broker::Broker;
use crate::runtime::origin::{Face, Origin};
use crate::runtime::quorum::PEER_API_KEY;
use logbus_model::Principal;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::access::CLUSTER;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::HeaderView;

/// A connection's side of the protocol.
#[derive(Debug)]
pub struct Session {
    origin: Arc<Origin>,
    service: Service,
    /// What the listener wants to know of whoever connects; nothing where it takes everybody.
    login: Option<Box<Login>>,
}

impl Session {
    /// A new connection's. `principal` is who TLS says that the client is.
    pub fn new(broker: Arc<Broker>, listener: Arc<str>, peer: SocketAddr, principal: Principal) -> Session {
        let is_own = false;
        Session::of(
            broker,
            Origin { principal, client_id: None, peer, listener, face: Face::Broker, is_own, api: None },
        )
    }

    /// That of this process, which needs no login.
    pub fn own(broker: Arc<Broker>, listener: Arc<str>) -> Session {
        let (principal, peer) = (Principal::anonymous(), SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        Session::of(
            broker,
            Origin { principal, client_id: None, peer, listener, face: Face::Broker, is_own: true, api: None },
        )
    }

    /// That of somebody who has logged in elsewhere: at the admin daemon of this node or of another one.
    pub fn known(broker: Arc<Broker>, listener: Arc<str>, peer: SocketAddr, principal: Principal) -> Session {
        Session { login: None, ..Session::new(broker, listener, peer, principal) }
    }

    fn of(broker: Arc<Broker>, origin: Origin) -> Session {
        let is_controllers = broker.config.is_controller_listener(&origin.listener);
        let face = if is_controllers { Face::Controller } else { Face::Broker };
        let origin = Origin { face, ..origin };
        let login = login::begin(&broker, &origin).filter(|_| !origin.is_own);
        Session { login, origin: Arc::new(origin), service: Service { broker, lifeline: None } }
    }

    /// Has the time for a login begin when the connection did, before it got its keys.
    #[must_use]
    pub fn since(mut self, came: Instant) -> Session {
        if let Some(login) = &mut self.login {
            login.began = came;
        }
        self
    }

    /// When the connection must end if nobody has logged in by then.
    pub fn login_deadline(&self) -> Option<Instant> {
        self.login.as_ref()?.deadline()
    }

    /// The largest frame that may come before somebody has logged in.
    pub fn most_bytes(&self) -> Option<usize> {
        self.login.as_ref()?.most_bytes()
    }

    /// Returns the client id of the latest request.
    pub(crate) fn client_id(&self) -> Option<&str> {
        self.origin.client_id.as_deref()
    }

    /// Takes one frame.
    pub fn dispatch(&mut self, frame: Bytes) -> Dispatched {
        if let Some(login) = &mut self.login
            && let Some(dispatched) = login.take(&self.service, &mut self.origin, &frame)
        {
            return dispatched;
        }
        let mut input = Reader::new(frame);
        let header = match HeaderView::read(&mut input) {
            Ok(header) => header,
            Err(e) => return close(format!("request header: {e}")),
        };
        if self.origin.client_id.as_deref().map(str::as_bytes) != header.client_id.as_deref() {
            let Ok(client_id) = header.client_id.as_deref().map(std::str::from_utf8).transpose() else {
                return close("request header: the client id is not UTF-8".to_owned());
            };
            self.origin = Arc::new(Origin { client_id: client_id.map(str::to_owned), ..(*self.origin).clone() });
        }
        let face = self.origin.face;
        if face == Face::Controller && header.api_key == PEER_API_KEY {
            let broker = &self.service.broker;
            if !broker.allows(&self.origin, Operation::ClusterAction, ResourceType::Cluster, CLUSTER) {
                return close(format!(
                    "{} may not take part in the metadata quorum; if it is a controller, add it to super.users on every \
                     controller, because ACLs can only be created once there is a quorum",
                    self.origin.principal
                ));
            }
            return peers::answer(broker, header.correlation_id, input.rest());
        }
        let Some(api) = table::find(face, header.api_key) else {
            return close(format!("API key {} is not served", header.api_key));
        };
        self.service.broker.metrics.request(api.key);
        if self.service.broker.access.is_on() {
            Origin::names(&mut self.origin, api.key);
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
        (api.serve)(&mut self.service, call, input)
    }

    /// Returns the function that refuses the request if the client may not use the API at all.
    fn denial(&self, api: &Api) -> Option<Refuse> {
        let broker = &self.service.broker;
        match api.authorization {
            Authorization::Open | Authorization::InHandler => None,
            Authorization::Token(refuse) => self.login.as_ref()?.is_by_token().then_some(refuse),
            // A broker without a controller forwards the request, and the controller authorizes it.
            Authorization::Cluster(..) if api.decide.is_some() && broker.controller.local().is_none() => None,
            Authorization::Cluster(..) => api.cluster_denial(&broker.rights(&self.origin)),
        }
    }
}
