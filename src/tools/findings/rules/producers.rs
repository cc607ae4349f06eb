//! Finds the clients whose requests keep being refused or throttled. Only logbus brokers report them.

mod refused;
mod throttled;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::collect::Collected;
use crate::collect::loads::blocked_clients;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Cleared, Input, Outcome};
use crate::{Evidence, Finding, Kind, Next, Severity, Subject, Unknown};
use logbus_model::{SortRows as _, plural};
use logbus_ops::health::Unit;
use logbus_ops::load::Measurements;
use logbus_wire::messages::describe_load::BlockedClient;

/// Maximum number of findings, because each is an alert and a metric series.
const MAX_FINDINGS: usize = 10;

/// The evidence of a refused or throttled client.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct BlockedProducer {
    /// The user, unless authentication failed for an unknown one.
    pub user: Option<String>,
    /// The IP address of one of its connections.
    pub address: String,
    /// Kafka's name of the error.
    pub error: Option<&'static str>,
    /// The type of the resource that the error is about, such as `TOPIC`.
    pub resource_type: Option<&'static str>,
    /// Its name, unless it is hidden from the caller.
    pub resource: Option<String>,
    /// The key of the quota, such as `producer_byte_rate`.
    pub quota: Option<&'static str>,
    /// The limit of the quota, unless it is hidden from the caller.
    pub limit: Option<f64>,
    /// The time since the first error or throttle time.
    pub age_ms: i64,
    /// The number of other client IDs of this user that have the same problem.
    pub other_clients: usize,
}

impl BlockedProducer {
    fn of(client: &BlockedClient) -> BlockedProducer {
        let user = user_of(client).map(str::to_owned);
        BlockedProducer { user, address: client.address.clone(), age_ms: client.age_ms, ..BlockedProducer::default() }
    }

    /// Returns what the clients of one application share when they have the same problem.
    fn problem(&self) -> (Option<String>, Option<&'static str>, Option<String>) {
        (self.user.clone(), self.error.or(self.quota), self.resource.clone())
    }
}

/// One client's problem, before those of the same kind are combined.
#[derive(Debug)]
struct Problem {
    kind: Kind,
    client_id: String,
    cause: String,
    effects: Vec<String>,
    next: Next,
    evidence: BlockedProducer,
}

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let loads = &collected.loads;
    let clients = Vec::from_iter(blocked_clients(&loads.measured));

    let mut problems = refused::problems(&clients, &loads.own_client_id);
    let throttled = throttled::select(&clients);
    problems.extend(throttled.into_iter().filter_map(|client| throttled::problem(client, &loads.quotas)));

    let reading = reading(&problems, &loads.measured);
    let mut outcome = combine(problems, &input.snapshot.open, facts.now_ms).with_reading(reading);
    if facts.evidence.silent().next().is_some() {
        outcome.cleared = Cleared::nothing();
    }
    let error = loads.measured.errors.first_key_value();
    outcome.lacking(error.map(|(broker, error)| Unknown::error(format!("broker {broker}: {error}"))))
}

fn reading(problems: &[Problem], measured: &Measurements) -> Reading {
    let client_ids = BTreeSet::from_iter(problems.iter().map(|problem| problem.client_id.as_str()));
    if !client_ids.is_empty() || !measured.errors.is_empty() {
        return Reading::count(client_ids.len(), 0, abbreviated_list(client_ids));
    }

    let not_checked = |why: &str| Reading::absent(0.0, Unit::Count, why);
    if measured.is_denied {
        not_checked("producers are not checked without Describe on the cluster")
    } else if measured.loads.values().all(|load| load.blocked_clients.is_none()) {
        not_checked("producers are not checked, because these brokers do not report the errors of clients")
    } else {
        Reading::count(0, 0, String::new())
    }
}

/// Returns one finding for each distinct problem, named after the client that has had it longest. The `open` ones
/// keep their place, so that their alerts do not change.
fn combine(mut problems: Vec<Problem>, open: &[Finding], now_ms: i64) -> Outcome {
    let subject = |problem: &Problem| Subject::Client(problem.client_id.clone());
    let listed = BTreeSet::from_iter(open.iter().map(|finding| &finding.id.subject));
    problems.sort_rows_by_key(|problem| (!listed.contains(&subject(problem)), -problem.evidence.age_ms));
    let affected = Vec::from_iter(problems.iter().map(|problem| (problem.kind, subject(problem))));

    let mut distinct: Vec<Problem> = Vec::new();
    let mut positions = BTreeMap::new();
    for problem in problems {
        let position = *positions.entry(problem.evidence.problem()).or_insert(distinct.len());
        match distinct.get_mut(position) {
            Some(first) => first.evidence.other_clients += 1,
            None => distinct.push(problem),
        }
    }

    // Several users may share a client ID, and one client may have several errors.
    let mut ids = BTreeSet::new();
    distinct.retain(|problem| ids.insert((problem.kind.name(), problem.client_id.clone())));
    distinct.truncate(MAX_FINDINGS);

    let findings = Vec::from_iter(distinct.into_iter().map(|problem| problem.into_finding(now_ms)));
    let is_listed = |kind, client: &Subject| findings.iter().any(|f| f.id.kind == kind && f.id.subject == *client);
    let unlisted = affected.into_iter().filter(|(kind, client)| !is_listed(*kind, client));
    let cleared = Cleared::AllBut(unlisted.map(|(_, client)| client).collect());
    Outcome::of(findings).with_cleared(cleared)
}

impl Problem {
    fn into_finding(self, now_ms: i64) -> Finding {
        let Problem { kind, client_id, cause, mut effects, next, evidence } = self;
        if evidence.other_clients > 0 {
            effects
                .push(format!("the same happens to {} of this user", plural(evidence.other_clients, "other client")));
        }

        let finding = Finding::new(kind, Subject::Client(client_id), Severity::Warn, cause, next);
        let finding = finding.began_at(Some(now_ms - evidence.age_ms));
        Finding { effects, evidence: Evidence::Producer(evidence), ..finding }
    }
}

fn user_of(client: &BlockedClient) -> Option<&str> {
    let user = client.principal.strip_prefix("User:").unwrap_or(&client.principal);
    if user.is_empty() { None } else { Some(user) }
}

/// Returns a text such as `client billing (user alice at 10.0.0.7)`.
fn describe_client(client: &BlockedClient) -> String {
    let name = match client.client_id.as_str() {
        "" => "a client without an ID".to_owned(),
        client_id => format!("client {client_id}"),
    };

    match user_of(client) {
        Some(user) => format!("{name} (user {user} at {})", client.address),
        None => format!("{name} (at {})", client.address),
    }
}

#[cfg(test)]
mod tests;
