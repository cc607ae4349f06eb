//! Finds brokers that respond slowly.
//!
//! This machine measures small requests, which touch neither disks nor followers. A logbus broker also measures its
//! produce requests.

use crate::collect::Collected;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Kind, LatencyLimit, Severity, Unknown};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::health::{Facts, Unit};
use logbus_ops::load::Measurements;

/// Fewer slow responses than this can all be retransmissions, even if they are most of a short sample.
const MIN_SLOW_RESPONSES: usize = 4;

/// The latency of one broker.
struct Latency {
    reading: Reading,
    severity: Option<Severity>,
    next: SuggestedCommand,
    is_of_produce: bool,
}

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let measured = &collected.loads.measured;
    let limit = input.limits().p99_ms;
    let origin = input.snapshot.thresholds.latency_limit;
    if let Some(outcome) = unanswered(facts, limit) {
        return outcome;
    }

    let of_produce = Vec::from_iter(of_produce_requests(measured, limit, origin));
    // A limit that the user chose applies to a broker's produce requests, if it has had any.
    let is_replaced = |id: &i32| {
        origin == LatencyLimit::Chosen && measured.loads.get(id).is_some_and(|load| load.produce_p99_us >= 0)
    };
    let probed = facts.request_ms.iter().filter(|(id, _)| !is_replaced(id));
    let of_small = probed.map(|(id, times)| of_small_requests(*id, times, limit, origin));

    let rank = |latency: &Latency| (latency.severity.is_some(), latency.is_of_produce);
    let value = |latency: &Latency| latency.reading.value.unwrap_or(0.0);
    let worst = of_small.chain(of_produce).max_by(|a, b| rank(a).cmp(&rank(b)).then(value(a).total_cmp(&value(b))));
    let Some(Latency { reading, severity, next, .. }) = worst else {
        let reading = Reading::absent(limit, Unit::Ms, "");
        return Outcome::default().with_reading(reading).lacking([Unknown::error("no broker was probed")]);
    };

    let finding = severity.map(|severity| reading.finding(CheckId::Latency, Kind::SlowRequests, severity, next));
    Outcome::of(finding).with_reading(reading)
}

/// Returns the outcome if a broker has not responded at all.
fn unanswered(facts: &Facts, limit: f64) -> Option<Outcome> {
    let silent = Vec::from_iter(facts.request_ms.iter().filter(|(_, times)| times.is_empty()).map(|(id, _)| id));
    if silent.is_empty() {
        return None;
    }

    let why = format!("no response from broker {}", abbreviated_list(silent));
    let reading = Reading::absent(limit, Unit::Ms, &why);
    let next = SuggestedCommand::new("brokers api-versions");
    let finding = reading.finding(CheckId::Latency, Kind::SlowRequests, Severity::Fail, next);

    let mut outcome = Outcome::unchecked().with_reading(reading);
    if facts.causes.is_empty() {
        outcome.findings.push(finding);
        outcome.unseen.push(Unknown::error(why));
    } else {
        outcome.effects.push(finding);
    }
    Some(outcome)
}

/// `times` are sorted, and not empty. The shortest is the distance from this machine, and is subtracted.
fn of_small_requests(broker: i32, times: &[f64], limit: f64, origin: LatencyLimit) -> Latency {
    let shortest = times[0];
    let p99_ms = times[(times.len() * 99).div_ceil(100) - 1] - shortest;
    let slow = times.iter().filter(|ms| *ms - shortest > limit).count();

    let mut detail = format!("broker {broker}, {} without the shortest round trip", plural(times.len(), "request"));
    if p99_ms > limit {
        detail += &format!(", {slow} of them slow");
    }
    let severity = match origin {
        LatencyLimit::Chosen => (p99_ms > limit).then_some(Severity::Fail),
        LatencyLimit::Default => (slow >= MIN_SLOW_RESPONSES && slow * 2 > times.len()).then_some(Severity::Warn),
    };

    let next = SuggestedCommand::new("brokers describe").arg(broker);
    Latency { reading: Reading::new(p99_ms, limit, Unit::Ms, detail), severity, next, is_of_produce: false }
}

fn of_produce_requests(measured: &Measurements, limit: f64, origin: LatencyLimit) -> Option<Latency> {
    let produced = measured.loads.iter().filter(|(_, load)| load.produce_p99_us >= 0);
    let (broker, load) = produced.max_by_key(|(_, load)| load.produce_p99_us)?;

    let p99_ms = load.produce_p99_us as f64 / 1_000.0;
    let detail = format!("broker {broker}, measured on its produce requests, including replication");
    // The leader that reports it may only be waiting. By default, the rule for slow brokers decides.
    let severity = (origin == LatencyLimit::Chosen && p99_ms > limit).then_some(Severity::Fail);

    let next = SuggestedCommand::new("brokers load").option("-o", "wide");
    Some(Latency { reading: Reading::new(p99_ms, limit, Unit::Ms, detail), severity, next, is_of_produce: true })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Snapshot, Thresholds};
    use logbus_ops::health::Inspection;
    use logbus_wire::messages::describe_load::Load;

    /// Returns the severity and the value, if broker 7 has so many fast and slow responses, and broker 1 has produce
    /// requests with this latency.
    fn result(fast: usize, slow: usize, produce_ms: i64, latency_limit: LatencyLimit) -> (Option<Severity>, f64) {
        let times = [vec![1.0; fast], vec![221.0; slow]].concat();
        let facts = Facts { request_ms: [(1, vec![1.0]), (7, times)].into(), ..Facts::default() };
        let mut collected = Collected::new(Inspection { facts, ..Inspection::default() });
        collected.loads.measured.loads.insert(1, Load { produce_p99_us: produce_ms * 1_000, ..Load::default() });

        let snapshot =
            Snapshot { thresholds: Thresholds { latency_limit, ..Thresholds::default() }, ..Snapshot::default() };
        let outcome = evaluate(&Input { snapshot: &snapshot, earlier: &[] }, &collected);
        (outcome.findings.first().map(|finding| finding.severity), outcome.reading.unwrap().value.unwrap())
    }

    #[test]
    fn a_few_slow_responses_fail_only_a_limit_that_the_user_chose() {
        for (fast, slow) in [(29, 1), (2, 3), (10, 10)] {
            assert_eq!(result(fast, slow, -1, LatencyLimit::Default), (None, 220.0));
            assert_eq!(result(fast, slow, -1, LatencyLimit::Chosen), (Some(Severity::Fail), 220.0));
        }
    }

    #[test]
    fn the_traffic_of_one_broker_does_not_hide_that_an_idle_one_is_slow() {
        assert_eq!(result(1, 4, 5, LatencyLimit::Default), (Some(Severity::Warn), 220.0));
        assert_eq!(result(1, 4, 5, LatencyLimit::Chosen), (Some(Severity::Fail), 220.0));
    }

    #[test]
    fn the_produce_latency_fails_only_a_limit_that_the_user_chose() {
        assert_eq!(result(5, 0, 1_500, LatencyLimit::Default), (None, 1_500.0));
        assert_eq!(result(5, 0, 1_500, LatencyLimit::Chosen), (Some(Severity::Fail), 1_500.0));
    }
}
