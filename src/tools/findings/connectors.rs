//! Findings about Kafka Connect.

pub mod health;

use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_connect::{ConnectorRef, State};

/// Returns the finding for a connector that is not doing its work.
pub fn finding(connector: ConnectorRef<'_>) -> Option<Finding> {
    let health::Problem { level, text, next, .. } = health::problem(connector)?;
    let kind = if connector.has_failed() { Kind::ConnectorFailed } else { Kind::ConnectorNotRunning };
    let failed_tasks = connector.tasks_in(State::Failed).map(|task| task.id).collect();
    let evidence = Evidence::Connector { tasks: connector.tasks.len(), failed_tasks };
    Some(Finding {
        evidence,
        ..Finding::new(kind, Subject::Connector(connector.id()), Severity::of(level)?, text, next)
    })
}
