//! Finds the leaders whose producers wait, although no cause is known.

use std::collections::BTreeSet;

use super::{SlowBroker, replicas_on};
use crate::collect::Collected;
use crate::collect::loads::waiting_ms;
use crate::reading::abbreviated_list;
use crate::rule::Outcome;
use crate::{Evidence, Finding, Kind, Next, Severity, Subject};
use logbus_model::{SuggestedCommand, format};
use logbus_wire::messages::describe_load::ClientLoad;

/// The producers of a broker must have waited this long in all, which is half of the time that its load covers. The
/// median of a few writes, such as the first ones to a new topic, is no evidence.
const MIN_TOTAL_WAIT_MS: i64 = 5_000;

/// Adds a finding for each such leader. Returns the brokers whose median is too high, but proves nothing.
pub(super) fn add_to(outcome: &mut Outcome, collected: &Collected) -> Vec<i32> {
    let facts = &collected.inspection.facts;
    let loads = &collected.loads;
    let demoted = loads.measured.demotions();
    let is_culprit = |id: i32| {
        outcome.findings.iter().any(|known| known.id.subject == Subject::Broker(id))
            || demoted.iter().any(|demotion| demotion.broker == id)
            || facts.causes.iter().any(|cause| cause.broker == id)
            || facts.under_replicated.iter().any(|(_, out)| out.contains(&id))
    };

    let mut findings = Vec::new();
    let mut undecided = Vec::new();
    for (&broker, load) in &loads.measured.loads {
        let Some(median_ms) = waiting_ms(load) else { continue };
        let led = replicas_on(&collected.inspection.metadata, broker).filter(|partition| partition.leader == broker);
        let followers = BTreeSet::from_iter(led.flat_map(|p| p.replicas.iter().copied()).filter(|id| *id != broker));
        if is_culprit(broker) || followers.iter().copied().any(is_culprit) {
            continue;
        }

        let writers = loads.writers.get(&broker).into_iter().flatten();
        let writers = Vec::from_iter(writers.filter(|client| client.connections > 0));
        let requests: i64 = writers.iter().map(|client| client.recent.requests).sum();
        if requests.saturating_mul(median_ms) >= MIN_TOTAL_WAIT_MS {
            findings.push(finding(broker, median_ms, &writers, &followers, collected));
        } else {
            undecided.push(broker);
        }
    }

    outcome.findings.extend(findings);
    undecided
}

fn finding(
    broker: i32,
    median_ms: i64,
    writers: &[&ClientLoad],
    followers: &BTreeSet<i32>,
    collected: &Collected,
) -> Finding {
    let loads = &collected.loads;
    let cause = format!("producers wait for broker {broker}, whose median write takes {}", format::millis(median_ms));

    let mut ruled_out = vec!["exhausted request memory"];
    if loads.measured.loads.get(&broker).is_some_and(|load| load.slow_dirs.is_some()) {
        ruled_out.insert(0, "a slow disk");
    }
    if !followers.is_empty() && matches!(loads.late_followers, Some(Ok(_))) {
        ruled_out.push("a single slow follower");
    }
    let clients = abbreviated_list(BTreeSet::from_iter(writers.iter().map(|client| &client.client_id)));
    let effects = vec![format!("it delays client {clients} (ruled out: {})", ruled_out.join(", "))];

    let mut suspects = format!("check the CPU and the disk load of broker {broker}");
    if !followers.is_empty() {
        suspects += &format!(", and its network link to broker {}", abbreviated_list(followers));
    }
    let compare = SuggestedCommand::new("brokers load").option("-o", "wide");
    let next = Next::from(suspects).then("; ").then(compare).then(" compares the brokers");

    let evidence = SlowBroker { delay_ms: median_ms, produce_p50_ms: Some(median_ms), ..SlowBroker::default() };
    let finding = Finding::new(Kind::SlowBroker, Subject::Broker(broker), Severity::Warn, cause, next);
    Finding { effects, evidence: Evidence::SlowBroker(evidence), ..finding }
}
