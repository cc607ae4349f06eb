//! Finds the brokers that are fenced, or that only replica lists name.

use crate::cluster::{Causes, outage};
use crate::rule::{Cleared, Input, Outcome};
use crate::{Subject, UnknownKind};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let snapshot = input.snapshot;
    let fenced = Vec::from_iter(snapshot.nodes.down.iter().filter(|broker| broker.is_fenced()));
    let causes = Causes::of(snapshot);

    let findings = fenced.iter().map(|broker| outage::finding(broker, snapshot, &causes));
    let outcome = Outcome::of(findings).with_reading(outage::reading(&fenced));

    // A broker that is not listed has been removed, unless ACLs hide the replicas that name it.
    if snapshot.gaps.iter().any(|gap| gap.unknown.kind == UnknownKind::Hidden) {
        return outcome
            .with_cleared(Cleared::Only(snapshot.nodes.serving.iter().copied().map(Subject::Broker).collect()));
    }
    outcome
}
