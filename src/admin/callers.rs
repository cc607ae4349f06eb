//! Per-caller state: a cluster client that acts as the caller's principal, and caches filled through that client. One
//! caller never sees data that was fetched for another.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{AdminState, evidence, group_lag, picture};
use logbus_broker::Broker;
use logbus_broker::net::{Asker, connect_for, reach_for};
use logbus_broker::runtime::logins::Outcome;
use logbus_broker::runtime::origin::{Face, Origin};
use logbus_client::{ClientConfig, Cluster, InProcess};
use logbus_model::address;

/// Idle time after which a caller's state is dropped.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Maximum number of cached callers.
const MOST: usize = 1_000;

/// The state of one caller.
#[derive(Clone)]
struct Known {
    asker: Arc<Asker>,
    cluster: Cluster,
    evidence: Arc<evidence::Recent>,
    lag: Arc<group_lag::Recent>,
    watching: Arc<picture::Watching>,
    asked: Instant,
}

/// Recently authenticated callers, keyed by principal and IP address, because ACLs may depend on either.
pub(super) struct Callers {
    broker: Arc<Broker>,
    /// The listener that the callers authenticated against.
    listener: Arc<str>,
    known: Mutex<HashMap<(String, IpAddr), Known>>,
}

/// Returns the name of the inter-broker listener, whose addresses the daemon uses for brokers.
pub(super) fn listener_of(broker: &Broker) -> Arc<str> {
    broker.config.inter_broker_listener_name().into()
}

/// Returns the address under which the broker appears in its own Metadata responses.
pub(super) fn address_of(broker: &Broker, listener: &str) -> String {
    let own = broker.endpoint_of(broker.id.get(), listener);
    own.map(|(host, port, _)| address(&host, port)).unwrap_or_default()
}

/// Creates a cluster client for a caller. Each broker authorizes its requests against the caller's principal.
fn cluster_for(broker: &Arc<Broker>, asker: &Arc<Asker>) -> Cluster {
    let listener = listener_of(broker);
    let address = address_of(broker, &listener);
    let connect = {
        let (broker, asker) = (Arc::clone(broker), Arc::clone(asker));
        Arc::new(move || connect_for(&broker, &listener, &asker))
    };
    let (broker, asker) = (Arc::clone(broker), Arc::clone(asker));
    let reach = move |address: String| -> logbus_client::Work<'static, _> {
        let (broker, asker) = (Arc::clone(&broker), Arc::clone(&asker));
        Box::pin(async move { reach_for(&broker, &asker, &address).await })
    };
    let own = InProcess { address, connect, reach: Some(Arc::new(reach)) };
    Cluster::new(ClientConfig::in_process(own).impatient())
}

impl Callers {
    pub(super) fn new(broker: &Arc<Broker>, listener: &Arc<str>) -> Callers {
        Callers { broker: Arc::clone(broker), listener: Arc::clone(listener), known: Mutex::default() }
    }

    /// Returns the daemon state for a caller. A caller with unrestricted access shares the daemon's own caches, which
    /// are the most expensive to fill.
    pub(super) fn state_of(&self, own: &AdminState, asker: Asker) -> AdminState {
        let may_see_all = !self.broker.rights(&origin_of(&self.broker, &asker)).are_bounded();
        let known = self.known_as(own, asker);
        let shared = AdminState { cluster: known.cluster, asker: Some(known.asker), ..own.clone() };
        if may_see_all {
            return shared;
        }
        AdminState { evidence: known.evidence, lag: known.lag, watching: known.watching, ..shared }
    }

    fn known_as(&self, own: &AdminState, asker: Asker) -> Known {
        let (now, name) = (Instant::now(), (asker.principal.to_string(), asker.peer.ip().to_canonical()));
        let mut all = self.known.lock();
        if let Some(known) = all.get_mut(&name) {
            known.asked = now;
            return known.clone();
        }
        all.retain(|_, known| now - known.asked < KEPT_FOR);
        if all.len() >= MOST {
            let oldest = all.iter().min_by_key(|(_, known)| known.asked).map(|(name, _)| name.clone());
            oldest.map(|name| all.remove(&name));
        }
        // HTTP sends credentials with every request, so count only a new caller as a successful authentication.
        self.broker.logins.tally.count(&self.listener, Outcome::In);
        let asker = Arc::new(asker);
        let cluster = cluster_for(&self.broker, &asker);
        let known = Known {
            asker,
            evidence: Arc::default(),
            lag: Arc::default(),
            watching: Arc::new(own.watching.beside(cluster.clone())),
            cluster,
            asked: now,
        };
        all.insert(name, known.clone());
        known
    }
}

/// Returns the request origin that the broker authorizes for a caller.
pub(super) fn origin_of(broker: &Broker, asker: &Asker) -> Arc<Origin> {
    let (Asker { principal, peer }, listener) = (asker.clone(), listener_of(broker));
    Arc::new(Origin { principal, client_id: None, peer, listener, face: Face::Broker, is_own: false, api: None })
}
