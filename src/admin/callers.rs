//! Per-caller state: a cluster client that acts as the caller's principal, and caches filled through that client. One
//! caller never sees data that was fetched for another.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{AdminState, evidence, group_lag, snapshot};
use logbus_broker::Broker;
use logbus_broker::net::{ClientIdentity, connect_for, connect_remote_for};
use logbus_broker::runtime::authentication::Outcome;
use logbus_broker::runtime::origin::{ListenerRole, Origin};
use logbus_client::{ClientConfig, Cluster, InProcess};
use logbus_model::address;

/// Idle time after which a caller's state is dropped.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of cached callers.
const MAX_CALLERS: usize = 1_000;

/// The state of one caller.
#[derive(Clone)]
struct CallerState {
    identity: Arc<ClientIdentity>,
    cluster: Cluster,
    evidence: Arc<evidence::EvidenceCache>,
    lag: Arc<group_lag::LagCache>,
    watching: Arc<snapshot::ClusterWatcher>,
    last_used: Instant,
}

/// Recently authenticated callers, keyed by principal and IP address, because ACLs may depend on either.
pub(super) struct Callers {
    broker: Arc<Broker>,
    /// The listener that the callers authenticated against.
    listener: Arc<str>,
    states: Mutex<HashMap<(String, IpAddr), CallerState>>,
}

/// Returns the name of the inter-broker listener, whose addresses the daemon uses for brokers.
pub(super) fn inter_broker_listener(broker: &Broker) -> Arc<str> {
    broker.config.inter_broker_listener_name().into()
}

/// Returns the address under which the broker appears in its own Metadata responses.
pub(super) fn advertised_address(broker: &Broker, listener: &str) -> String {
    let own = broker.endpoint_of(broker.id.get(), listener);
    own.map(|(host, port, _)| address(&host, port)).unwrap_or_default()
}

/// Creates a cluster client for a caller. Each broker authorizes its requests against the caller's principal.
fn cluster_for(broker: &Arc<Broker>, caller: &Arc<ClientIdentity>) -> Cluster {
    let listener = inter_broker_listener(broker);
    let address = advertised_address(broker, &listener);
    let connect = {
        let (broker, caller) = (Arc::clone(broker), Arc::clone(caller));
        Arc::new(move || connect_for(&broker, &listener, &caller))
    };
    let (broker, caller) = (Arc::clone(broker), Arc::clone(caller));
    let reach = move |address: String| -> logbus_client::BoxFuture<'static, _> {
        let (broker, caller) = (Arc::clone(&broker), Arc::clone(&caller));
        Box::pin(async move { connect_remote_for(&broker, &caller, &address).await })
    };
    let own = InProcess { address, connect, reach: Some(Arc::new(reach)) };
    Cluster::new(ClientConfig::in_process(own).impatient())
}

impl Callers {
    pub(super) fn new(broker: &Arc<Broker>, listener: &Arc<str>) -> Callers {
        Callers { broker: Arc::clone(broker), listener: Arc::clone(listener), states: Mutex::default() }
    }

    /// Returns the daemon state for a caller. A caller with unrestricted access shares the daemon's own caches, which
    /// are the most expensive to fill.
    pub(super) fn state_for(&self, daemon: &AdminState, caller: ClientIdentity) -> AdminState {
        let is_unrestricted = !self.broker.permissions(&request_origin(&self.broker, &caller)).are_bounded();
        let known = self.get_or_create(daemon, caller);
        let shared = AdminState { cluster: known.cluster, caller: Some(known.identity), ..daemon.clone() };
        if is_unrestricted {
            return shared;
        }
        AdminState { evidence: known.evidence, lag: known.lag, watcher: known.watching, ..shared }
    }

    fn get_or_create(&self, daemon: &AdminState, caller: ClientIdentity) -> CallerState {
        let (now, name) = (Instant::now(), (caller.principal.to_string(), caller.peer.ip().to_canonical()));
        let mut all = self.states.lock();
        if let Some(known) = all.get_mut(&name) {
            known.last_used = now;
            return known.clone();
        }
        all.retain(|_, known| now - known.last_used < IDLE_TIMEOUT);
        if all.len() >= MAX_CALLERS {
            let oldest = all.iter().min_by_key(|(_, known)| known.last_used).map(|(name, _)| name.clone());
            oldest.map(|name| all.remove(&name));
        }
        // HTTP sends credentials with every request, so count only a new caller as a successful authentication.
        self.broker.logins.tally.count(&self.listener, Outcome::In);
        let caller = Arc::new(caller);
        let cluster = cluster_for(&self.broker, &caller);
        let known = CallerState {
            identity: caller,
            evidence: Arc::default(),
            lag: Arc::default(),
            watching: Arc::new(daemon.watcher.with_cluster(cluster.clone())),
            cluster,
            last_used: now,
        };
        all.insert(name, known.clone());
        known
    }
}

/// Returns the request origin that the broker authorizes for a caller.
pub(super) fn request_origin(broker: &Broker, caller: &ClientIdentity) -> Arc<Origin> {
    let (ClientIdentity { principal, peer }, listener) = (caller.clone(), inter_broker_listener(broker));
    Arc::new(Origin {
        principal,
        client_id: None,
        peer,
        listener,
        face: ListenerRole::Broker,
        is_own: false,
        api: None,
    })
}
