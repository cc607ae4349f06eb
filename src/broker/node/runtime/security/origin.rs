//! The origin of a request: the context shared by all requests on a connection.

use std::net::SocketAddr;
use std::sync::Arc;

use logbus_config::BrokerConfig;
use logbus_model::Principal;
use logbus_wire::api::ApiKey;

/// The role that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerRole {
    /// A broker listener, used by clients.
    Broker,
    /// A controller listener, used by brokers, other controllers and `--bootstrap-controller`.
    Controller,
}

/// A kind of traffic that has its own request memory and disk readers, so that no other kind can use them up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TrafficClass {
    Clients,
    /// Replication and the other requests between brokers.
    Brokers,
    /// All requests on the controller listeners.
    Controller,
}

impl TrafficClass {
    /// Returns the name in logs and metrics.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            TrafficClass::Clients => "clients",
            TrafficClass::Brokers => "brokers",
            TrafficClass::Controller => "controller",
        }
    }
}

/// The client ID with which admin daemons poll a cluster.
const MONITORING_CLIENT_ID: &str = "logbus-monitoring";

/// The client that sent a request, and the listener that it connected to.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The authenticated principal.
    pub principal: Principal,
    /// The client id.
    pub client_id: Option<String>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The listener name. Responses give the brokers' endpoints for this listener.
    pub listener: Arc<str>,
    /// The role of the listener.
    pub face: ListenerRole,
    /// Whether the request comes from this process, and so needs no authentication or authorization.
    pub is_own: bool,
    /// The API of the request, for the audit log.
    pub api: Option<ApiKey>,
}

impl Origin {
    /// Returns the origin of a request that this node makes for itself.
    pub(crate) fn internal(config: &BrokerConfig) -> Origin {
        Origin {
            principal: Principal::anonymous(),
            client_id: None,
            peer: ([127, 0, 0, 1], 0).into(),
            listener: config.inter_broker_listener_name().into(),
            face: ListenerRole::Broker,
            is_own: true,
            api: None,
        }
    }

    /// Sets the API of the current request. Requests already in flight keep their value.
    pub(crate) fn set_api(this: &mut Arc<Origin>, api: ApiKey) {
        if this.api != Some(api) {
            Arc::make_mut(this).api = Some(api);
        }
    }
}

impl Origin {
    /// Returns whether client quotas apply. They do not apply on a controller listener, where throttling could get a
    /// node fenced.
    pub(crate) fn is_client(&self) -> bool {
        !self.is_own && self.face == ListenerRole::Broker
    }

    /// Returns the class of the connection. Clients often share the inter-broker listener, so a broker is recognized by its
    /// client ID, such as `broker-1-fetcher-0`. Any client there can claim this, so it must not affect authorization or quotas.
    pub(crate) fn traffic_class(&self, config: &BrokerConfig) -> TrafficClass {
        if self.face == ListenerRole::Controller {
            return TrafficClass::Controller;
        }

        let after_prefix = self.client_id.as_deref().and_then(|id| id.strip_prefix("broker-"));
        let has_broker_id = after_prefix.is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()));
        if has_broker_id && self.listener.eq_ignore_ascii_case(&config.inter_broker_listener_name()) {
            TrafficClass::Brokers
        } else {
            TrafficClass::Clients
        }
    }

    /// Returns whether the client reads records only to measure lag, so that metrics do not count it as a consumer. Any
    /// client can claim this, so it must not affect authorization or quotas.
    pub(crate) fn is_monitoring(&self) -> bool {
        self.client_id.as_deref() == Some(MONITORING_CLIENT_ID)
    }
}

/// The client on whose behalf the controller handles a request.
#[derive(Clone, Debug)]
pub struct Requester {
    /// The authenticated principal.
    pub principal: Principal,
    /// The client id and request version. `None` for internal requests, which are exempt from quotas.
    pub client: Option<(String, i16)>,
}

#[cfg(test)]
impl Requester {
    /// Returns the requester of internal requests.
    pub(crate) fn internal() -> Requester {
        Requester { principal: Principal::anonymous(), client: None }
    }
}

#[cfg(test)]
impl Origin {
    /// Returns an anonymous client.
    pub(crate) fn anonymous() -> Origin {
        let principal = Principal::anonymous();
        let peer = ([127, 0, 0, 1], 9).into();
        let listener = "PLAINTEXT".into();
        let role = ListenerRole::Broker;
        Origin { principal, client_id: None, peer, listener, face: role, is_own: false, api: None }
    }
}
