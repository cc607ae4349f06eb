//! Finds the brokers that keep leaving and joining ISRs.
//!
//! A broker that restarts leaves all its ISRs, and then joins them. So only one that leaves an ISR after it has joined
//! one is flapping.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::named_brokers;
use crate::collect::Collected;
use crate::reading::{Reading, partition_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Finding, Kind, Next, Severity};
use logbus_model::{CollectRows as _, SuggestedCommand};
use logbus_ops::health::{IsrChange, Unit};

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let limit = input.limits().isr_changes as f64;
    if facts.isr_changes.is_none() {
        return Outcome::default().with_reading(Reading::absent(limit, Unit::PerMinute, "requires --sample"));
    }

    let has_outage = !facts.causes.is_empty() || input.earlier.iter().any(Finding::is_broker_down);
    outcome(&collected.inspection.isr_changes, facts.watched, limit).explained_if(has_outage)
}

fn outcome(all: &[IsrChange], sample: Duration, limit: f64) -> Outcome {
    let flapping = flapping_brokers(all);
    let changes = Vec::from_iter(all.iter().filter(|change| flapping.contains(&change.broker)));

    let seconds = sample.as_secs_f64().max(1.0);
    let detail = match changes.len() {
        0 => String::new(),
        n => format!("{n} in {seconds:.0}s: {}", partition_list(changes.iter().map(|change| &change.at).to_set())),
    };
    let reading = Reading::new(changes.len() as f64 * 60.0 / seconds, limit, Unit::PerMinute, detail);

    // Two changes in a second are a rate of 120 per minute, but do not prove that the rate continues.
    let (severity, next) = if changes.len() as f64 > limit {
        let brokers = named_brokers(&flapping);
        (Severity::Fail, format!("check {brokers} for a slow disk, a full network link or long GC pauses").into())
    } else {
        let longer = SuggestedCommand::new("health").option("--sample", "1m");
        (Severity::Warn, Next::from("change nothing unless a longer sample confirms it, such as ").then(longer))
    };
    Outcome::above_limit(reading, CheckId::IsrChanges, Kind::IsrFlapping, severity, next)
}

fn flapping_brokers(changes: &[IsrChange]) -> BTreeSet<i32> {
    let mut joined = BTreeSet::new();
    let mut flapping = BTreeSet::new();
    for change in changes {
        if change.has_joined {
            joined.insert(change.broker);
        } else if joined.contains(&change.broker) {
            flapping.insert(change.broker);
        }
    }
    flapping
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is a broker that joins or leaves the ISRs of all partitions.
    fn result(steps: &[(i32, bool)], partitions: i32, seconds: u64) -> (Option<Severity>, Option<f64>) {
        let changes = steps.iter().flat_map(|&(broker, has_joined)| {
            (0..partitions).map(move |index| IsrChange { at: ("t".to_owned(), index), broker, has_joined })
        });
        let found = outcome(&Vec::from_iter(changes), Duration::from_secs(seconds), 10.0);
        (found.findings.first().map(|finding| finding.severity), found.reading.unwrap().value)
    }

    #[test]
    fn a_rolling_restart_is_not_flapping() {
        let restarts = [(1, false), (1, true), (2, false), (2, true)];
        for steps in [&restarts[..1], &restarts[1..2], &restarts[1..3], &restarts] {
            assert_eq!(result(steps, 500, 1), (None, Some(0.0)), "{steps:?}");
        }
    }

    #[test]
    fn the_rate_fails_only_after_enough_changes() {
        let flap = [(1, true), (1, false)];
        assert_eq!(result(&flap, 1, 1), (Some(Severity::Warn), Some(120.0)));
        assert_eq!(result(&flap, 6, 1), (Some(Severity::Fail), Some(720.0)));
        assert_eq!(result(&flap, 6, 60), (Some(Severity::Fail), Some(12.0)));
        assert_eq!(result(&flap, 6, 120), (None, Some(6.0)));
    }
}
