//! Describes failed connectors and tasks. `health`, `top`, `connect` and the admin daemon all use these sentences.

use logbus_model::{SortRows as _, SuggestedCommand};
use logbus_ops::health::{Check, CheckId, Level, Unit};
use serde::Serialize;

use crate::connector::{Connector, State};

/// The name of the health check.
pub const CHECK: &str = CheckId::Connectors.title();
/// The command that shows the state of all connectors.
pub const LIST_COMMAND: &str = "logbus connect list";
/// Maximum number of connectors or tasks to name. The rest are counted.
const MAX_NAMED: usize = 3;

/// A connector that is not doing its work, although no user paused or stopped it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// The connector.
    pub connector: String,
    /// `Fail` if the connector or a task has failed, and `Warn` if one has no worker or status, or there are no tasks.
    pub level: Level,
    /// The description, such as `task 0 of connector orders failed: NoSuchFileException: /data/out`.
    pub text: String,
    /// The command that shows more detail.
    pub next: String,
}

/// Returns a connector's problem, if it has one.
pub fn problem(connector: &Connector) -> Option<Problem> {
    let (level, text) = if let Some((subject, _)) = subject(connector, State::Failed) {
        let cause = connector.cause.as_deref().unwrap_or("Connect reports no trace");
        (Level::Fail, format!("{subject} failed: {cause}"))
    } else if let Some((subject, verb)) = subject(connector, State::Unassigned) {
        (Level::Warn, format!("{subject} {verb} not assigned to a worker"))
    } else if connector.state == State::Running && connector.tasks.is_empty() {
        // Connect reports no failure if `taskConfigs()` throws.
        (Level::Warn, format!("connector {} is running but has no tasks", connector.name))
    } else {
        let (subject, verb) = subject(connector, State::Unknown)?;
        (Level::Warn, format!("{subject} {verb} in an unknown state"))
    };
    let next = SuggestedCommand::new("connect describe").arg(&connector.name).into();
    Some(Problem { connector: connector.name.clone(), level, text, next })
}

/// Returns the problems of all connectors, the most severe first.
pub fn problems(connectors: &[Connector]) -> Vec<Problem> {
    let mut problems: Vec<Problem> = connectors.iter().filter_map(problem).collect();
    problems.sort_rows_by_key(|problem| problem.level);
    problems
}

/// Names the parts of a connector that are in `state`, and returns the matching form of "to be".
fn subject(connector: &Connector, state: State) -> Option<(String, &'static str)> {
    let name = &connector.name;
    let ids: Vec<String> = connector.tasks_in(state).map(|task| task.id.to_string()).collect();
    Some(match ids.len() {
        _ if connector.state == state => (format!("connector {name}"), "is"),
        0 => return None,
        1 => (format!("task {} of connector {name}", ids[0]), "is"),
        2..=MAX_NAMED => (format!("tasks {} of connector {name}", ids.join(", ")), "are"),
        count => (format!("{count} tasks of connector {name}"), "are"),
    })
}

/// Evaluates the connectors, or the reason why Connect did not return them. Without a response the level is unknown.
pub fn check(connectors: Result<&[Connector], &str>) -> Check {
    let check =
        |level, value, detail, next| Check { check: CHECK, level, value, limit: 0.0, unit: Unit::Count, detail, next };
    let connectors = match connectors {
        Ok(connectors) => connectors,
        Err(why) => return check(Level::Unknown, None, why.to_owned(), Some(LIST_COMMAND.to_owned())),
    };
    let problems = problems(connectors);
    let failed = problems.iter().filter(|problem| problem.level == Level::Fail).count();
    let mut named: Vec<String> = problems.iter().take(MAX_NAMED).map(|problem| problem.text.clone()).collect();
    if problems.len() > MAX_NAMED {
        named.push(format!("and {} more", problems.len() - MAX_NAMED));
    }
    let worst = problems.first();
    let (level, next) = (worst.map_or(Level::Ok, |worst| worst.level), worst.map(|worst| worst.next.clone()));
    check(level, Some(failed as f64), named.join("; "), next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Task;

    fn connector(state: State, tasks: &[State]) -> Connector {
        let tasks = (0..).zip(tasks).map(|(id, state)| Task { id, state: *state, ..Task::default() }).collect();
        Connector { name: "a b".into(), state, tasks, cause: Some("Boom".into()), ..Connector::default() }
    }

    #[test]
    fn the_sentence_names_what_failed() {
        use State::{Failed, Running, Unassigned};
        let text = |state, tasks| problem(&connector(state, tasks)).unwrap().text;
        assert_eq!(text(Failed, &[Failed]), "connector a b failed: Boom");
        assert_eq!(text(Running, &[Unassigned, Failed]), "task 1 of connector a b failed: Boom");
        assert_eq!(text(Running, &[Failed; 2]), "tasks 0, 1 of connector a b failed: Boom");
        assert_eq!(text(Running, &[Failed; 9]), "9 tasks of connector a b failed: Boom");
        assert_eq!(text(Running, &[Unassigned]), "task 0 of connector a b is not assigned to a worker");
    }

    #[test]
    fn the_check_is_ok_only_with_a_response_and_no_problem() {
        let level = |state| check(Ok(&[connector(State::Running, &[state])])).level;
        assert_eq!(
            [State::Running, State::Paused, State::Unassigned, State::Unknown, State::Failed].map(level),
            [Level::Ok, Level::Ok, Level::Warn, Level::Warn, Level::Fail]
        );
        assert_eq!(check(Err("refused")).level, Level::Unknown);
        let failed = check(Ok(&[connector(State::Failed, &[])]));
        assert_eq!(failed.next.unwrap(), "logbus connect describe 'a b'");
    }
}
