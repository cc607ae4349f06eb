//! Requests of every API that rights matter to, and what there is to see in their answers.

mod cluster;
mod controllers;
mod groups;
mod topics;
mod transactions;

use logbus::broker::runtime::origin::Face;
use logbus::model::Uuid;
use logbus::wire::api::ApiKey;
use logbus::wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus::wire::messages::init_producer_id::InitProducerIdRequest;
use logbus::wire::messages::offset_commit::OffsetCommitRequest;
use logbus::wire::schema::{Request, Wire};

use super::line::Line;

/// What requests have to name that the server chose.
#[derive(Clone)]
pub struct World {
    /// The cluster.
    pub cluster_id: String,
    /// The id of `m-topic`.
    pub topic: Uuid,
    /// The id of `m-doomed`, which one of the requests deletes.
    pub doomed: Uuid,
}

/// A request, and what its answer is reduced to.
pub struct Probe {
    /// The side of the node that it is for.
    pub face: Face,
    /// The API.
    pub key: ApiKey,
    /// What tells it from others of the API.
    pub name: String,
    ask: Box<dyn Fn(&mut Line, &World) -> String>,
}

impl Probe {
    /// Sends it, and gives what there is to see in the answer.
    pub fn ask(&self, line: &mut Line, world: &World) -> String {
        (self.ask)(line, world)
    }
}

/// A probe whose answer is its error codes.
fn probe<R: Request + 'static>(face: Face, version: i16, what: &str, request: impl Fn(&World) -> R + 'static) -> Probe {
    seen(face, version, what, request, codes)
}

/// A probe whose answer has more to see than errors.
fn seen<R: Request + 'static>(
    face: Face,
    version: i16,
    what: &str,
    request: impl Fn(&World) -> R + 'static,
    see: impl Fn(&R::Response) -> String + 'static,
) -> Probe {
    let side = if face == Face::Broker { "broker" } else { "controller" };
    let ask = move |line: &mut Line, world: &World| {
        line.ask(&request(world), version).map_or_else(|| "closed".to_owned(), |answer| see(&answer))
    };
    let name = format!("{side}/{}/{version}/{what}", R::KEY.name());
    Probe { face, key: R::KEY, name, ask: Box::new(ask) }
}

/// The error codes in an answer, in the order of their numbers: some servers answer in no order.
fn codes<M: Wire>(answer: &M) -> String {
    let mut codes = Vec::new();
    answer.error_codes(false, &mut |code| codes.push(code));
    codes.sort_unstable();
    codes.dedup();
    if codes.is_empty() { "0".to_owned() } else { join(codes.iter().map(i16::to_string)) }
}

/// Whether rights refuse it, and how. What else becomes of it is compared elsewhere.
fn by_right<M: Wire>(answer: &M) -> String {
    const REFUSALS: [&str; 5] = ["29", "30", "31", "53", "65"];
    let codes = codes(answer);
    if REFUSALS.contains(&&*codes) { codes } else { "served".to_owned() }
}

fn join(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().collect::<Vec<_>>().join("+")
}

/// All of them.
pub fn all() -> Vec<Probe> {
    [topics::probes(), groups::probes(), transactions::probes(), cluster::probes(), controllers::probes()]
        .into_iter()
        .flatten()
        .collect()
}

/// What makes the group that requests name.
pub fn commit_of_group() -> OffsetCommitRequest {
    groups::commit(&["m-topic"], Uuid::ZERO)
}

/// What makes the transactional id that requests name.
pub fn begin_transactions() -> InitProducerIdRequest {
    transactions::init(Some("m-txn"))
}

/// Has the coordinators' topics made, which the first look for a coordinator does.
pub fn find_coordinators(admin: &mut Line) {
    for key_type in [0, 1] {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec!["m-group".into()], ..Default::default() };
        admin.ask(&request, 4).unwrap();
    }
}
