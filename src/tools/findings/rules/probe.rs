//! Finds the brokers through which a test record does not get.

use crate::collect::{Collected, responding_brokers};
use crate::probe::Results;
use crate::probe::round_trip::{self, ProbeError};
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::{Evidence, Finding, Kind, Severity, Subject, Unknown, UnknownKind};
use logbus_ops::health::Unit;

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    match &collected.probe {
        Some(results) => of_results(results, &responding_brokers(&collected.inspection.facts)),
        None => Outcome::default(),
    }
}

fn of_results(results: &Results, responding: &[i32]) -> Outcome {
    let mut failures = Vec::new();
    let mut latencies = Vec::new();
    let mut unprobed = Vec::new();
    let mut error = results.topic_error.clone();
    for &broker in responding {
        match results.brokers.get(&broker) {
            Some(Ok(latency)) => latencies.push((broker, latency.as_secs_f64() * 1e3)),
            Some(Err(refused)) if refused.is_denied => error = Some(refused.text.clone()),
            Some(Err(failure)) => failures.push((broker, failure)),
            None => unprobed.push(broker),
        }
    }

    // The slowest come first, because a long list is abbreviated.
    latencies.sort_by(|a, b| b.1.total_cmp(&a.1));
    let mut details = Vec::new();
    if !latencies.is_empty() {
        details.push(abbreviated_list(latencies.iter().map(|(broker, ms)| format!("broker {broker} in {ms:.0}ms"))));
    }
    if !unprobed.is_empty() {
        details.push(format!("broker {} leads no partition of the probe's topic", abbreviated_list(unprobed)));
    }

    let limit = round_trip::REQUEST_TIMEOUT.as_secs_f64() * 1e3;
    let outcome = Outcome::of(finding(&failures));
    match (error, latencies.first()) {
        (Some(error), _) => {
            outcome.with_reading(Reading::absent(limit, Unit::Ms, &error)).lacking([Unknown::error(error)])
        }
        (None, Some(&(_, slowest))) => outcome.with_reading(Reading::new(slowest, limit, Unit::Ms, details.join("; "))),
        (None, None) => {
            let pending =
                failures.is_empty().then(|| Unknown::new(UnknownKind::Pending, "no test record has returned"));
            outcome.with_reading(Reading::absent(limit, Unit::Ms, "no record has returned")).lacking(pending)
        }
    }
}

/// Returns one finding for all failures, because they usually have one cause.
fn finding(failures: &[(i32, &ProbeError)]) -> Option<Finding> {
    let (first, error) = failures.first()?;
    let brokers = abbreviated_list(failures.iter().map(|(broker, _)| broker));

    let cause = format!("a test record did not get through broker {brokers}");
    let next = format!("if no other finding explains this error, look for it in the log of broker {first}");
    Some(Finding {
        effects: vec![error.text.clone()],
        evidence: Evidence::Limit { value: Some(failures.len() as f64), limit: 0.0, unit: Unit::Count },
        ..Finding::new(Kind::ProbeFailed, Subject::Cluster, Severity::Fail, cause, next)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn failure(is_denied: bool) -> Result<Duration, ProbeError> {
        Err(ProbeError { text: "refused".to_owned(), is_denied })
    }

    fn evaluated<const N: usize>(brokers: [(i32, Result<Duration, ProbeError>); N]) -> Outcome {
        of_results(&Results { topic_error: None, brokers: brokers.into() }, &[1, 2, 3])
    }

    #[test]
    fn the_value_is_the_slowest_round_trip_and_an_unprobed_broker_is_named() {
        let outcome = evaluated([(1, Ok(Duration::from_millis(3))), (2, Ok(Duration::from_millis(40)))]);
        assert!(outcome.findings.is_empty() && outcome.unseen.is_empty());

        let reading = outcome.reading.unwrap();
        assert_eq!(reading.value, Some(40.0));
        assert_eq!(
            reading.detail,
            "broker 2 in 40ms, broker 1 in 3ms; broker 3 leads no partition of the probe's topic"
        );
    }

    #[test]
    fn only_a_responding_broker_fails_the_probe() {
        let outcome = evaluated([(1, Ok(Duration::ZERO)), (2, failure(false)), (4, failure(false))]);
        assert_eq!(outcome.findings[0].cause, "a test record did not get through broker 2");
    }

    #[test]
    fn a_missing_acl_leaves_the_check_unanswered_and_blames_no_broker() {
        let outcome = evaluated([(1, failure(true)), (2, failure(true))]);
        assert_eq!((outcome.unseen, outcome.findings), (vec![Unknown::error("refused")], vec![]));
    }
}
