//! Finds the partitions whose most complete replica may not be elected after a power cut. A cluster of Apache Kafka
//! alone gets no warning, because it never has this protection.

use crate::collect::Collected;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{CheckId, Kind, Severity};
use logbus_model::SuggestedCommand;
use logbus_ops::health::UnprotectedPartitions;

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let inspection = &collected.inspection;
    let outcome = outcome(&inspection.unprotected, collected.has_logbus_broker);
    if outcome.findings.is_empty() && !inspection.facts.evidence.is_complete() { Outcome::unchecked() } else { outcome }
}

fn outcome(partitions: &UnprotectedPartitions, has_logbus_broker: bool) -> Outcome {
    if partitions.count == 0 || !(has_logbus_broker || partitions.has_logbus_controller) {
        return Outcome::default();
    }
    let reading = Reading::count(partitions.count, 0, partitions.why.clone());
    let next = SuggestedCommand::new("migrate status");
    Outcome::above_limit(reading, CheckId::PowerCutProtection, Kind::PowerCutProtectionOff, Severity::Warn, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kafka_controller_causes_a_warning_only_beside_a_logbus_broker() {
        let severity = |count, has_logbus_controller, has_logbus_broker| {
            let partitions = UnprotectedPartitions { count, has_logbus_controller, ..Default::default() };
            Some(outcome(&partitions, has_logbus_broker).findings.first()?.severity)
        };
        assert_eq!(severity(6, false, false), None);
        assert_eq!(severity(6, false, true), Some(Severity::Warn));
        assert_eq!(severity(6, true, false), Some(Severity::Warn));
        assert_eq!(severity(0, true, true), None);
    }
}
