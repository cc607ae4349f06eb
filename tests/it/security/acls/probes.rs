//! Requests for every API that ACLs apply to, and the parts of their responses to compare.

mod cluster;
mod controllers;
mod groups;
mod modern_groups;
mod topics;
mod transactions;

use logbus_broker::runtime::security::origin::ListenerRole;
use logbus_model::Uuid;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::offset_commit::OffsetCommitRequest;
use logbus_wire::schema::{Request, Wire};

use super::host_client::HostClient;

/// The server-assigned ids that the requests need.
#[derive(Clone)]
pub struct ClusterIds {
    /// The id of `m-topic`.
    pub topic: Uuid,
    /// The id of `m-doomed`, which one of the requests deletes.
    pub doomed: Uuid,
}

/// A request, and a function that summarizes its response.
pub struct Probe {
    /// The role of the listener that receives the request.
    pub face: ListenerRole,
    /// The API.
    pub key: ApiKey,
    /// The unique name of the probe.
    pub name: String,
    ask: Box<dyn Fn(&mut HostClient, &ClusterIds) -> String>,
}

impl Probe {
    /// Sends the request and returns the summary of the response.
    pub fn ask(&self, client: &mut HostClient, ids: &ClusterIds) -> String {
        (self.ask)(client, ids)
    }
}

/// Creates a probe that summarizes the response by its error codes.
fn probe<R: Request + 'static>(
    face: ListenerRole,
    version: i16,
    label: &str,
    request: impl Fn(&ClusterIds) -> R + 'static,
) -> Probe {
    probe_with(face, version, label, request, codes)
}

/// Creates a probe with a custom summary of the response.
fn probe_with<R: Request + 'static>(
    face: ListenerRole,
    version: i16,
    label: &str,
    request: impl Fn(&ClusterIds) -> R + 'static,
    summarize: impl Fn(&R::Response) -> String + 'static,
) -> Probe {
    let side = if face == ListenerRole::Broker { "broker" } else { "controller" };
    let ask = move |client: &mut HostClient, ids: &ClusterIds| {
        client.send(&request(ids), version).map_or_else(|| "closed".to_owned(), |response| summarize(&response))
    };
    let name = format!("{side}/{}/{version}/{label}", R::KEY.name());
    Probe { face, key: R::KEY, name, ask: Box::new(ask) }
}

/// Returns the error codes in a response. They are sorted, because some servers return results in arbitrary order.
fn codes<M: Wire>(response: &M) -> String {
    let mut codes = Vec::new();
    response.error_codes(false, &mut |code| codes.push(code));
    codes.sort_unstable();
    codes.dedup();
    if codes.is_empty() { "0".to_owned() } else { join(codes.iter().map(i16::to_string)) }
}

const REFUSALS: [&str; 5] = ["29", "30", "31", "53", "65"];

/// Returns the authorization error in a response, or "served" if there is none. Other tests compare the other outcomes.
fn authorization_outcome<M: Wire>(response: &M) -> String {
    let codes = codes(response);
    if REFUSALS.contains(&&*codes) { codes } else { "served".to_owned() }
}

fn join(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().collect::<Vec<_>>().join("+")
}

/// Returns all probes.
pub fn all() -> Vec<Probe> {
    [
        topics::probes(),
        groups::probes(),
        modern_groups::probes(),
        transactions::probes(),
        cluster::probes(),
        controllers::probes(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Returns the request that creates the group that the probes use.
pub fn group_commit() -> OffsetCommitRequest {
    groups::commit(&["m-topic"], Uuid::ZERO)
}

/// Returns the request that creates the transactional id that the probes use.
pub fn begin_transactions() -> InitProducerIdRequest {
    transactions::init(Some("m-txn"))
}

/// Sends FindCoordinator requests, which create the coordinators' internal topics on first use.
pub fn find_coordinators(admin: &mut HostClient) {
    for key_type in [0, 1] {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec!["m-group".into()], ..Default::default() };
        admin.send(&request, 4).unwrap();
    }
}
