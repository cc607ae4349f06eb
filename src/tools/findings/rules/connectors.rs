//! Finds the connectors that are not doing their work. A Connect cluster that does not respond is only unknown.

use crate::connectors::health::{self, MAX_NAMED, Outage};
use crate::reading::Reading;
use crate::rule::{Cleared, Input, Outcome};
use crate::snapshot::ConnectFacts;
use crate::{Finding, Subject, Unknown, connectors};
use logbus_connect::ConnectorRef;
use logbus_ops::health::{Level, Unit};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let Some(connect) = &input.snapshot.connect else { return Outcome::default() };

    let finding = |connector: ConnectorRef<'_>| {
        let is_current = connect.is_current(connector);
        let effects = Vec::from_iter((!is_current).then(|| "last known state".to_owned()));
        Some(Finding { effects, is_current, ..connectors::finding(connector)? })
    };
    Outcome::of(connect.unhealthy().filter_map(finding))
        .lacking(connect.outages.iter().map(|outage| Unknown::error(outage.text()).with_next(outage.next())))
        .with_cleared(cleared(connect))
        .with_reading(reading(connect))
}

fn cleared(connect: &ConnectFacts) -> Cleared {
    // The only Connect cluster has no name.
    if connect.outages.iter().any(|outage| outage.connect_cluster.is_none()) {
        return Cleared::nothing();
    }
    // A restart alone is not a recovery.
    let restarting = connect.restarting.iter().cloned().map(Subject::Connector);
    Cleared::AllBut(connect.outages.iter().map(Outage::subject).chain(restarting).collect())
}

/// Counts the failed connectors of the clusters that responded. If another did not, a count of zero is no result.
fn reading(connect: &ConnectFacts) -> Reading {
    let problems = health::problems(connect.unhealthy().filter(|connector| connect.is_current(*connector)));
    let mut named = Vec::from_iter(problems.iter().take(MAX_NAMED).map(|problem| problem.text.clone()));
    if problems.len() > MAX_NAMED {
        named.push(format!("and {} more", problems.len() - MAX_NAMED));
    }
    named.extend(connect.outages.iter().map(Outage::text));

    match problems.iter().filter(|problem| problem.level == Level::Fail).count() {
        0 if !connect.outages.is_empty() => Reading::absent(0.0, Unit::Count, named.join("; ")),
        failed => Reading::count(failed, 0, named.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CheckId, Evaluation, FindingId, Kind, Snapshot};
    use logbus_connect::{Connector, State, Task};

    /// Evaluates the connector `a b` with one task. `down` is a Connect cluster that does not respond.
    fn with_task(state: State, cluster: Option<&str>, down: &[Option<&str>]) -> Evaluation {
        let tasks = vec![Task { state, ..Task::default() }];
        let cause = Some("Boom".into());
        let connector = Connector { name: "a b".into(), state: State::Running, tasks, cause, ..Connector::default() };

        let outage = |name: &Option<&str>| Outage { connect_cluster: name.map(str::to_owned), why: "refused".into() };
        let connect = ConnectFacts::new([connector.in_cluster(cluster)], down.iter().map(outage).collect());
        Snapshot { connect: Some(connect), ..Snapshot::default() }.evaluate()
    }

    fn level(all: &Evaluation) -> Level {
        all.check(CheckId::Connectors).unwrap().level
    }

    fn clears(all: &Evaluation, connector: &str) -> bool {
        all.clears(&FindingId { kind: Kind::ConnectorFailed, subject: Subject::Connector(connector.to_owned()) })
    }

    #[test]
    fn the_check_is_ok_only_with_a_response_and_no_problem() {
        let states = [State::Running, State::Paused, State::Unassigned, State::Unknown, State::Failed];
        assert_eq!(
            states.map(|state| level(&with_task(state, None, &[]))),
            [Level::Ok, Level::Ok, Level::Warn, Level::Warn, Level::Fail]
        );
        assert_eq!(with_task(State::Failed, None, &[]).findings[0].next.to_string(), "logbus connect describe 'a b'");
        assert_eq!(with_task(State::Running, None, &[None]).overall(false).level, Level::Unknown);
    }

    #[test]
    fn an_outage_of_one_cluster_hides_no_failure_in_another() {
        let failed = with_task(State::Failed, Some("etl"), &[Some("cdc")]);
        let detail = &failed.check(CheckId::Connectors).unwrap().detail;
        assert_eq!(level(&failed), Level::Fail);
        assert_eq!(detail, "task 0 of connector etl/a b failed: Boom; Connect cluster cdc: refused");

        let running = with_task(State::Running, Some("etl"), &[Some("cdc")]);
        let unknown = running.unknown.iter().find(|unknown| unknown.check == Some(CheckId::Connectors)).unwrap();
        assert_eq!(level(&running), Level::Unknown);
        assert_eq!(unknown.next.to_string(), "logbus connect list --connect-cluster cdc");
        assert_eq!(
            ["etl/a b", "etl/deleted", "cdc/c", "cdc2/c"].map(|id| clears(&running, id)),
            [true, true, false, true]
        );
    }

    #[test]
    fn a_connector_has_not_recovered_while_it_restarts_or_connect_is_down() {
        assert!(clears(&with_task(State::Running, None, &[]), "a b"));
        assert!(!clears(&with_task(State::Restarting, None, &[]), "a b"));
        assert!(!clears(&with_task(State::Running, None, &[None]), "a b"));
    }
}
