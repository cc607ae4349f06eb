//! Finds a replication throttle that has outlived its reassignment.

use crate::collect::{Collected, Unread};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Severity};
use logbus_model::{format, plural};

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let throttles = match &collected.plans {
        Ok(state) => state.idle_throttles.as_ref(),
        Err(Unread::NotOffered(_)) => None,
        // The rule for stopped plans reports the error.
        Err(_) => return Outcome::unchecked(),
    };
    let Some(throttles) = throttles else { return Outcome::default() };

    // A rate without a wholly throttled topic limits nothing but the next reassignment.
    let is_deliberate = !throttles.whole_topics.is_empty() && throttles.moved_topics.is_empty();
    let Some(rate) = throttles.brokers.values().min().filter(|_| !is_deliberate) else { return Outcome::default() };

    // The topics that are throttled on purpose keep their throttle, and the rates that it needs.
    let mut topics = Vec::new();
    if !throttles.whole_topics.is_empty() {
        topics.extend(throttles.moved_topics.iter().cloned());
    }

    let brokers = throttles.brokers.len();
    let detail =
        format!("{} on {}, although nothing moves", format::byte_rate(*rate as f64), plural(brokers, "broker"));
    let reading = Reading::count(brokers, 0, detail);
    let fix = Fix::ClearThrottles { topics };
    Outcome::of([reading.finding(CheckId::LeftoverThrottle, Kind::ThrottleLeft, Severity::Warn, fix)])
        .with_reading(reading)
}
