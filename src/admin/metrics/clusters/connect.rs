//! The metrics of a cluster's Kafka Connect. There are none unless the cluster is configured with one.

use super::Source::{Cluster, Total};
use super::view::View;
use super::{Family, checks, gauge};
use crate::metrics::prometheus::{Samples, flag};
use logbus_connect::{Connector, State, health};

pub(super) const FAMILIES: &[Family] = &[
    gauge(
        "logbus_connect_up",
        "1 if Kafka Connect responds to the daemon's polls, otherwise 0.",
        Total(|view| view.cluster.connectors().map(|_| flag(view.cluster.connectors_missing().is_none()))),
    ),
    gauge(
        "logbus_connector_state",
        "Always 1, with a connector's state and the cause of its failure as labels.",
        Cluster(states),
    ),
    gauge(
        "logbus_connector_task_state",
        "Always 1, with a task's state and the cause of its failure as labels.",
        Cluster(tasks),
    ),
    gauge(
        "logbus_connector_problem_info",
        "Always 1, for each connector that has failed or has no worker, with the detail and the next command as labels.",
        Cluster(problems),
    ),
];

fn connectors<'a>(view: &View<'a>) -> &'a [Connector] {
    let current = view.cluster.connectors().filter(|_| view.cluster.connectors_missing().is_none());
    current.map_or(&[], |state| &state.connectors)
}

fn states(view: &View<'_>, out: &mut Samples<'_>) {
    for Connector { name, kind, state, cause, .. } in connectors(view) {
        let cause = cause.as_deref().filter(|_| *state == State::Failed).unwrap_or_default();
        out.add(&[("connector", name), ("type", kind), ("state", state.name()), ("cause", cause)], 1.0);
    }
}

fn tasks(view: &View<'_>, out: &mut Samples<'_>) {
    for connector in connectors(view) {
        for task in &connector.tasks {
            let (id, cause) = (task.id.to_string(), task.cause.as_deref().unwrap_or_default());
            out.add(
                &[("connector", &connector.name), ("task", &id), ("state", task.state.name()), ("cause", cause)],
                1.0,
            );
        }
    }
}

fn problems(view: &View<'_>, out: &mut Samples<'_>) {
    for health::Problem { connector, level, text, next } in health::problems(connectors(view)) {
        out.add(&[("connector", &connector), ("level", checks::name(level)), ("detail", &text), ("next", &next)], 1.0);
    }
}
