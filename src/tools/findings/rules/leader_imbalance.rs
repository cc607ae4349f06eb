//! Finds a broker that leads too few of its preferred partitions.

use crate::collect::Collected;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{CheckId, Finding, Fix, Kind, Severity};
use logbus_model::plural;
use logbus_ops::health::{Facts, Unit};

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let has_outage = !facts.causes.is_empty() || input.earlier.iter().any(Finding::is_broker_down);
    outcome(facts, input.limits().imbalance_percent).explained_if(has_outage)
}

/// Evaluates the share of non-preferred leaders on the worst affected broker.
fn outcome(facts: &Facts, limit: f64) -> Outcome {
    let percent = |own: usize, lost: usize| lost as f64 / own as f64 * 100.0;
    let brokers = facts.preferred.iter().map(|(id, (own, lost))| (percent(*own, *lost), *id, *own, *lost));
    let (percent, id, own, lost) = brokers.max_by(|a, b| a.0.total_cmp(&b.0)).unwrap_or_default();

    let detail = if lost == 0 {
        String::new()
    } else {
        format!("broker {id} does not lead {lost} of its {}", plural(own, "preferred partition"))
    };
    let reading = Reading::new(percent, limit, Unit::Percent, detail);
    Outcome::above_limit(reading, CheckId::LeaderImbalance, Kind::LeaderImbalance, Severity::Warn, Fix::ElectPreferred)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_imbalance_above_the_limit_only_warns() {
        let with = |lost| {
            let found = outcome(&Facts { preferred: [(1, (20, 0)), (2, (20, lost))].into(), ..Facts::default() }, 10.0);
            (found.findings.first().map(|finding| finding.severity), found.reading.unwrap().value)
        };
        assert_eq!(with(2), (None, Some(10.0)));
        assert_eq!(with(3), (Some(Severity::Warn), Some(15.0)));
    }
}
