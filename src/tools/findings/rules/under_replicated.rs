//! Finds the running brokers that explain out-of-sync replicas. Its check counts all under-replicated partitions.

use crate::cluster::{Causes, replication};
use crate::reading::{Reading, abbreviated_list, partition_list};
use crate::rule::{Cleared, Input, Outcome};
use crate::{Finding, Kind, Severity, Subject};
use logbus_model::{CollectRows as _, SuggestedCommand};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let causes = Causes::of(input.snapshot);
    let reading = reading(input);

    let mut outcome = Outcome::of(replication::evaluate(&causes.lagging(), input.snapshot.investigation()));
    for finding in &mut outcome.findings {
        finding.severity = causes.severity(finding.impact().unwrap_or_default());
    }

    // A lagging broker that stops has not recovered.
    let explained = causes.brokers().map(Subject::Broker);
    if reading.is_above_limit() {
        let offline = causes.unexplained_offline().take(1).map(|_| Subject::Cluster);
        outcome.effects.extend(causes.brokers().map(Subject::Broker).chain(offline).map(effect));
    }
    outcome.with_cleared(Cleared::AllBut(explained.to_set())).with_reading(reading)
}

fn reading(input: &Input<'_>) -> Reading {
    let partitions = Vec::from_iter(input.snapshot.nodes.partitions.iter().filter(|each| each.is_under_replicated()));
    let brokers = partitions.iter().flat_map(|each| each.out.iter().copied()).to_set();

    let mut detail = partition_list(partitions.iter().map(|each| &each.at));
    if !brokers.is_empty() {
        detail = format!("{detail}: out of sync on broker {}", abbreviated_list(brokers));
    }
    Reading::count(partitions.len(), input.limits().under_replicated, detail)
}

fn effect(subject: Subject) -> Finding {
    let cause = "replicas are out of sync".to_owned();
    Finding::new(Kind::ReplicasLagging, subject, Severity::Fail, cause, SuggestedCommand::new("isr"))
}
