//! Finds the partitions that are being reassigned, and the moves that cannot finish because their target is down.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{count, named_brokers};
use crate::collect::Collected;
use crate::reading::{Reading, partition_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Next, Severity, unseen};
use logbus_client::At;
use logbus_model::{CollectRows as _, SuggestedCommand};
use logbus_ops::health::{self, Fact, Inspection, Unit};

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let inspection = &collected.inspection;
    let Some(moving) = &inspection.facts.moving else {
        let reading = Reading::absent(0.0, Unit::Count, "the controller does not list them");
        return unseen::absent(inspection, Fact::Reassignments, CheckId::Reassignments, reading);
    };
    outcome(moving, &down_targets(inspection, moving))
}

/// Returns the replicas that are being added on brokers that are down.
fn down_targets<'a>(inspection: &Inspection, moving: &'a [At]) -> Vec<(&'a At, i32)> {
    let Inspection { facts, metadata, .. } = inspection;
    let down = facts.causes.iter().filter(|cause| cause.liveness.is_none()).map(|cause| cause.broker).to_set();
    if down.is_empty() {
        return Vec::new();
    }

    // A replica that is being added is neither in the ISR nor counted as out of sync.
    let out_of_sync = BTreeMap::from_iter(facts.under_replicated.iter().map(|(at, out)| (at, out)));
    let mut targets = Vec::new();
    for at in moving {
        let Some(partition) = health::partition(metadata, &at.0, at.1) else { continue };
        let is_added =
            |id: &i32| !partition.isr.contains(id) && out_of_sync.get(at).is_none_or(|out| !out.contains(id));
        targets.extend(partition.replicas.iter().filter(|id| down.contains(id) && is_added(id)).map(|id| (at, *id)));
    }
    targets
}

fn outcome(moving: &[At], down_targets: &[(&At, i32)]) -> Outcome {
    let reading = Reading::count(moving.len(), 0, partition_list(moving));
    let wait = Next::from("wait for the moves to finish; ")
        .then(SuggestedCommand::new("partitions reassign status").flag("--keep-throttle"))
        .then(" shows their progress, and ")
        .then(Fix::CancelReassignments.command())
        .then(" previews their cancellation");
    let mut outcome = Outcome::above_limit(reading, CheckId::Reassignments, Kind::Reassigning, Severity::Warn, wait);

    if let Some(finding) = outcome.findings.first_mut().filter(|_| !down_targets.is_empty()) {
        let stuck = BTreeSet::from_iter(down_targets.iter().map(|(at, _)| *at));
        let brokers = named_brokers(&down_targets.iter().map(|(_, id)| *id).to_set());

        finding.cause = format!("{} cannot finish, because the target is down: {brokers}", count(stuck.len(), "move"));
        finding.effects = vec![partition_list(stuck)];
        finding.next = Next::from(format!("start {brokers}, or cancel the moves with ")).then(Fix::CancelReassignments);
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::{Partition, Topic};
    use logbus_model::{ErrorCode, Uuid};
    use logbus_ops::causes::Cause;

    #[test]
    fn a_source_that_is_down_is_no_target() {
        let error = ErrorCode::None;
        let replicas = vec![3, 1, 2];
        let partition =
            Partition { index: 0, leader: 1, leader_epoch: 0, replicas, isr: vec![1], offline: vec![], error };
        let topic = Topic { name: "t".into(), id: Uuid::ZERO, internal: false, error, partitions: vec![partition] };
        let moving = [("t".to_owned(), 0)];

        // The move replaces broker 2 with broker 3.
        let mut inspection = Inspection::default();
        inspection.metadata.topics.insert("t".into(), topic);
        inspection.facts.under_replicated.push((moving[0].clone(), vec![2]));
        inspection.facts.causes = vec![Cause::fenced(2), Cause::fenced(3)];
        assert_eq!(down_targets(&inspection, &moving), [(&moving[0], 3)]);
    }

    #[test]
    fn moves_only_warn_and_their_cancellation_is_the_fix_only_if_a_target_is_down() {
        let moving = [("t".to_owned(), 0), ("t".to_owned(), 1)];
        assert_eq!(outcome(&[], &[]).findings, []);

        let running = outcome(&moving, &[]).findings.remove(0);
        assert_eq!((running.severity, running.next.fix()), (Severity::Warn, None));

        let stuck = outcome(&moving, &[(&moving[1], 3)]).findings.remove(0);
        assert_eq!(stuck.cause, "1 move cannot finish, because the target is down: broker 3");
        assert_eq!(stuck.effects, ["t-1"]);
        assert_eq!(
            stuck.next.to_string(),
            "start broker 3, or cancel the moves with `logbus partitions reassign cancel`"
        );
    }
}
