//! Describes failed connectors and tasks. `health`, `top`, `connect` and the admin daemon all use these sentences.

use serde::Serialize;

use crate::{Finding, Kind, Severity, Subject};
use logbus_connect::{ConnectorRef, State};
use logbus_model::{SortRows as _, SuggestedCommand};
use logbus_ops::health::Level;

/// Maximum number of connectors or tasks to name. The rest are counted.
pub(crate) const MAX_NAMED: usize = 3;

/// A connector that is not doing its work, although no user paused or stopped it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// The connector.
    pub connector: String,
    /// Its Connect cluster, if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect_cluster: Option<String>,
    /// `Fail` if the connector or a task has failed, and `Warn` if one has no worker or status, or there are no tasks.
    pub level: Level,
    /// The description, such as `task 0 of connector orders failed: NoSuchFileException`.
    pub text: String,
    /// The command that shows more detail.
    pub next: String,
}

/// Returns a connector's problem, if it has one.
pub fn problem(connector: ConnectorRef<'_>) -> Option<Problem> {
    let (level, text) = if let Some((subject, _)) = subject(connector, State::Failed) {
        let cause = connector.cause.as_deref().unwrap_or("Connect reports no trace");
        (Level::Fail, format!("{subject} failed: {cause}"))
    } else if let Some((subject, verb)) = subject(connector, State::Unassigned) {
        (Level::Warn, format!("{subject} {verb} not assigned to a worker"))
    } else if connector.state == State::Running && connector.tasks.is_empty() {
        // Connect reports no failure if `taskConfigs()` throws.
        (Level::Warn, format!("connector {} is running but has no tasks", connector.id()))
    } else {
        let (subject, verb) = subject(connector, State::Unknown)?;
        (Level::Warn, format!("{subject} {verb} in an unknown state"))
    };
    let connect_cluster = connector.connect_cluster.map(str::to_owned);
    let next = command("connect describe", connector.connect_cluster).arg(&connector.name).into();
    Some(Problem { connector: connector.name.clone(), connect_cluster, level, text, next })
}

/// Starts a command that selects a Connect cluster, if there are several.
pub fn command(subcommand: &'static str, connect_cluster: Option<&str>) -> SuggestedCommand {
    let command = SuggestedCommand::new(subcommand);
    connect_cluster.into_iter().fold(command, |command, name| command.option("--connect-cluster", name))
}

/// Removes `-b` from the options that select a Kafka cluster, for the commands that do not talk to brokers.
pub fn without_brokers(options: &str) -> &str {
    &options[[" -C ", " --command-config "].iter().find_map(|name| options.find(name)).unwrap_or(options.len())..]
}

/// A Connect cluster whose connectors are not known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The cluster, if there are several.
    pub connect_cluster: Option<String>,
    /// The reason.
    pub why: String,
}

impl Outage {
    /// Returns the reason, with the name of the cluster.
    pub fn text(&self) -> String {
        let about = self.connect_cluster.as_ref().map(|name| format!("Connect cluster {name}: "));
        about.unwrap_or_default() + &self.why
    }

    /// Returns the command that shows the state of the cluster's connectors.
    pub fn next(&self) -> SuggestedCommand {
        command("connect list", self.connect_cluster.as_deref())
    }

    /// Returns the finding that an alert reports. Everywhere else, the connectors are only unknown.
    pub fn finding(&self) -> Finding {
        Finding::new(Kind::ConnectUnreachable, self.subject(), Severity::Fail, self.text(), self.next())
    }

    pub(crate) fn subject(&self) -> Subject {
        self.connect_cluster.clone().map_or(Subject::Cluster, Subject::ConnectCluster)
    }
}

/// Returns the problems of all connectors, the most severe first.
pub fn problems<'a>(connectors: impl IntoIterator<Item = ConnectorRef<'a>>) -> Vec<Problem> {
    let mut problems: Vec<Problem> = connectors.into_iter().filter_map(problem).collect();
    problems.sort_rows_by_key(|problem| problem.level);
    problems
}

/// Names the parts of a connector that are in `state`, and returns the matching form of "to be".
fn subject(connector: ConnectorRef<'_>, state: State) -> Option<(String, &'static str)> {
    let name = connector.id();
    let ids: Vec<String> = connector.tasks_in(state).map(|task| task.id.to_string()).collect();
    Some(match ids.len() {
        _ if connector.state == state => (format!("connector {name}"), "is"),
        0 => return None,
        1 => (format!("task {} of connector {name}", ids[0]), "is"),
        2..=MAX_NAMED => (format!("tasks {} of connector {name}", ids.join(", ")), "are"),
        count => (format!("{count} tasks of connector {name}"), "are"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_connect::{Connector, Task};

    fn connector(state: State, tasks: &[State]) -> Connector {
        let tasks = (0..).zip(tasks).map(|(id, state)| Task { id, state: *state, ..Task::default() }).collect();
        Connector { name: "a b".into(), state, tasks, cause: Some("Boom".into()), ..Connector::default() }
    }

    #[test]
    fn the_sentence_names_what_failed() {
        use State::{Failed, Running, Unassigned};
        let text = |state, tasks| problem(connector(state, tasks).in_cluster(None)).unwrap().text;
        assert_eq!(text(Failed, &[Failed]), "connector a b failed: Boom");
        assert_eq!(text(Running, &[Unassigned, Failed]), "task 1 of connector a b failed: Boom");
        assert_eq!(text(Running, &[Failed; 2]), "tasks 0, 1 of connector a b failed: Boom");
        assert_eq!(text(Running, &[Failed; 9]), "9 tasks of connector a b failed: Boom");
        assert_eq!(text(Running, &[Unassigned]), "task 0 of connector a b is not assigned to a worker");
    }
}
