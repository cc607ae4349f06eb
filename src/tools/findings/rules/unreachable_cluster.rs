//! Finds a cluster of which no broker responds. Its row needs nothing, because the failed polls are its evidence.

use crate::cluster::with_since;
use crate::rule::{Input, Outcome};
use crate::{Finding, Kind, Need, Severity, Subject};
use logbus_model::SuggestedCommand;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let snapshot = input.snapshot;
    let since = snapshot.nodes.unreachable_since;
    if since.is_none() {
        let awaits_poll = snapshot.gaps.iter().any(|gap| gap.is_stale && gap.needs.contains(&Need::Brokers));
        return if awaits_poll { Outcome::unchecked() } else { Outcome::default() };
    }

    let cause = with_since("cluster unreachable", since, snapshot.now_ms);
    let next = SuggestedCommand::new("doctor");
    let finding = Finding::new(Kind::ClusterUnreachable, Subject::Cluster, Severity::Fail, cause, next);
    Outcome::of([Finding { effects: vec!["showing the last known state".to_owned()], since, ..finding }])
}
