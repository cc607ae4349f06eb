//! Findings about Kafka Connect.

pub mod health;

use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_connect::{ConnectorRef, State};

/// Returns the finding for a connector that is not doing its work.
pub fn finding(connector: ConnectorRef<'_>) -> Option<Finding> {
    let health::Problem { level, text, .. } = health::problem(connector)?;
    let next = health::command("connect describe", connector.connect_cluster).arg(&connector.name);
    let kind = if connector.has_failed() { Kind::ConnectorFailed } else { Kind::ConnectorNotRunning };
    let failed_tasks = connector.tasks_in(State::Failed).map(|task| task.id).collect();
    let evidence = Evidence::Connector { tasks: connector.tasks.len(), failed_tasks };
    Some(Finding {
        evidence,
        ..Finding::new(kind, Subject::Connector(connector.id()), Severity::of(level)?, text, next)
    })
}

/// Returns the consumer groups of the sink connectors that a user has paused or stopped.
pub fn paused_groups<'a>(connectors: impl IntoIterator<Item = ConnectorRef<'a>>) -> Vec<String> {
    let paused = connectors.into_iter().filter(|each| matches!(each.state, State::Paused | State::Stopped));
    paused.filter_map(|each| each.group()).collect()
}
