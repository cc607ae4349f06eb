//! Finds the partitions that have no leader although their brokers are up. Its check counts all offline partitions.

use crate::cluster::{Causes, count, unclean};
use crate::reading::{Reading, partition_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Evidence, Finding, Impact, Kind, Next, Severity, Snapshot, Subject};
use logbus_model::SuggestedCommand;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let partitions = &input.snapshot.nodes.partitions;
    let offline = Vec::from_iter(partitions.iter().filter(|each| each.is_offline).map(|each| &each.at));
    let reading = Reading::count(offline.len(), input.limits().offline, partition_list(offline));

    if let Some(finding) = unexplained(input.snapshot) {
        return Outcome::of([finding]).with_reading(reading);
    }
    let next = SuggestedCommand::new("topics describe").flag("--unavailable");
    Outcome::above_limit(reading, CheckId::Offline, Kind::PartitionsOffline, Severity::Fail, next).explained_if(true)
}

fn unexplained(snapshot: &Snapshot) -> Option<Finding> {
    let causes = Causes::of(snapshot);
    let offline = Vec::from_iter(causes.unexplained_offline().map(|each| &each.at));
    if offline.is_empty() {
        return None;
    }

    let cause = format!("{} offline although the brokers are up", count(offline.len(), "partition"));
    let impact = Impact { offline: offline.len(), ..Impact::default() };
    let mut effects = vec![partition_list(offline.iter().copied())];
    let next = match unclean::election(snapshot, offline) {
        Some(election) => {
            effects.push(unclean::LOSS.to_owned());
            election.into()
        }
        None => Next::from("bring back the replica that was last in sync, which ")
            .then(SuggestedCommand::new("topics describe").flag("--unavailable -o wide"))
            .then(" names; its broker's log says why it does not lead"),
    };

    Some(Finding {
        effects,
        evidence: Evidence::Partitions { impact },
        ..Finding::new(Kind::PartitionsOffline, Subject::Cluster, causes.severity(impact), cause, next)
    })
}
