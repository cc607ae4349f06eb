//! Finds coordinators that have failed to load their state, and an offsets topic that cannot be created.

use crate::collect::Collected;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{CheckId, Finding, Kind, Severity, Subject, unseen};
use logbus_ops::health::{Absence, Fact, MissingOffsetsTopic, UnavailableCoordinator};

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let inspection = &collected.inspection;
    if let [first, others @ ..] = &inspection.unavailable_coordinators[..] {
        return unavailable(first, others.len());
    }
    if let Some(Absence::Failed(error)) = inspection.absences.of(Fact::Coordinators) {
        return Outcome::default().lacking([unseen::incomplete(CheckId::Coordinators, error)]);
    }

    match inspection.missing_offsets_topic {
        Some(missing) => without_offsets_topic(missing, !inspection.metadata.topics.is_empty()),
        None if inspection.facts.evidence.is_complete() => Outcome::default(),
        None => Outcome::unchecked(),
    }
}

fn unavailable(first: &UnavailableCoordinator, others: usize) -> Outcome {
    let UnavailableCoordinator { broker, problem } = first;
    let more = if others == 0 { String::new() } else { format!(", and {others} more") };
    let reading = Reading::count(1 + others, 0, format!("broker {broker}: {problem}{more}"));

    let next = format!(
        "the log of broker {broker} says why its coordinator failed to load; repair that partition, or move its \
         leadership to an intact replica"
    );
    Outcome::above_limit(reading, CheckId::Coordinators, Kind::CoordinatorUnavailable, Severity::Fail, next)
}

/// A cluster without topics only gets a warning. There is nothing to consume, and its other brokers may be starting.
fn without_offsets_topic(missing: MissingOffsetsTopic, has_topics: bool) -> Outcome {
    let severity = if has_topics { Severity::Fail } else { Severity::Warn };
    let next = format!("to create the offsets topic, {}", missing.advice());
    Outcome::of([Finding::new(Kind::CoordinatorUnavailable, Subject::Cluster, severity, missing.to_string(), next)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_fails_if_no_consumer_can_join_a_group_unless_the_cluster_is_new() {
        let missing = MissingOffsetsTopic { replicas: 3, brokers: 1 };
        let severity = |has_topics| without_offsets_topic(missing, has_topics).findings[0].severity;
        assert_eq!([true, false].map(severity), [Severity::Fail, Severity::Warn]);
    }
}
