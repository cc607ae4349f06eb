//! The metrics of a cluster's Kafka Connect. There are none unless the cluster is configured with one.
//! With several Connect clusters, each sample has the label `connect_cluster`.

use super::Source::Cluster;
use super::view::View;
use super::{Family, checks, gauge};
use crate::metrics::prometheus::{Samples, flag};
use logbus_connect::{Connector, State};
use logbus_findings::connectors::health;

pub(super) const FAMILIES: &[Family] = &[
    gauge("logbus_connect_up", "1 if Kafka Connect responds to the daemon's polls, otherwise 0.", Cluster(up)),
    gauge(
        "logbus_connector_state",
        "Always 1, with a connector's state and the exception classes of its failure as labels.",
        Cluster(states),
    ),
    gauge(
        "logbus_connector_task_state",
        "Always 1, with a task's state and the exception classes of its failure as labels.",
        Cluster(tasks),
    ),
    gauge(
        "logbus_connector_problem_info",
        "Always 1, for each connector that has failed or has no worker, with the detail and the next command as labels.",
        Cluster(problems),
    ),
];

fn add(out: &mut Samples<'_>, connect_cluster: Option<&str>, labels: &[(&str, &str)], value: f64) {
    let cluster = connect_cluster.map(|name| ("connect_cluster", name));
    out.add(&Vec::from_iter(cluster.into_iter().chain(labels.iter().copied())), value);
}

fn up(view: &View<'_>, out: &mut Samples<'_>) {
    let outages = view.cluster.connect_outages();
    for (name, _) in view.cluster.connectors().into_iter().flat_map(|state| state.by_cluster()) {
        add(out, name, &[], flag(outages.iter().all(|outage| outage.connect_cluster.as_deref() != name)));
    }
}

fn states(view: &View<'_>, out: &mut Samples<'_>) {
    for connector in view.cluster.current_connectors() {
        let Connector { name, kind, state, cause, .. } = &*connector;
        let cause = cause.as_deref().filter(|_| *state == State::Failed).unwrap_or_default();
        let labels = [("connector", &**name), ("type", kind), ("state", state.name()), ("cause", cause)];
        add(out, connector.connect_cluster, &labels, 1.0);
    }
}

fn tasks(view: &View<'_>, out: &mut Samples<'_>) {
    for connector in view.cluster.current_connectors() {
        for task in &connector.tasks {
            let id = task.id.to_string();
            let cause = task.cause.as_deref().unwrap_or_default();
            let labels =
                [("connector", &*connector.name), ("task", &id), ("state", task.state.name()), ("cause", cause)];
            add(out, connector.connect_cluster, &labels, 1.0);
        }
    }
}

fn problems(view: &View<'_>, out: &mut Samples<'_>) {
    for health::Problem { connector, connect_cluster, level, text, next } in
        health::problems(view.cluster.current_connectors())
    {
        let labels = [("connector", &*connector), ("level", checks::name(level)), ("detail", &text), ("next", &next)];
        add(out, connect_cluster.as_deref(), &labels, 1.0);
    }
}
