//! Finds a cluster without an active controller.

use crate::cluster::with_since;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{Finding, Kind, Next, Severity, Subject};
use logbus_model::SuggestedCommand;

const STALE: &str = "the brokers' partition metadata may be stale";

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let Some(outage) = &input.snapshot.nodes.no_controller else {
        return Outcome::default().with_reading(Reading::count(0, 0, String::new()));
    };

    let mut effects = vec![STALE.to_owned()];
    let mut next = Next::from(SuggestedCommand::new("runbook lost-controller"));
    if outage.lacks_zookeeper {
        effects.insert(0, outage.why.clone());
        next = "start a majority of the ZooKeeper servers, or restore the brokers' connection to them".into();
    }

    let cause = with_since("no active controller", outage.since, input.snapshot.now_ms);
    let finding = Finding::new(Kind::NoController, Subject::Cluster, Severity::Fail, cause, next);
    let detail = format!("{}: {STALE}", outage.why.trim_end_matches('.'));
    Outcome::of([Finding { effects, since: outage.since, ..finding }]).with_reading(Reading::count(1, 0, detail))
}
