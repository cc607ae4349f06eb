//! `logbus connect pause`, `resume`, `stop`, `restart` and `delete`.

use std::time::Duration;

use tokio::time::Instant;

use super::list::overall_state;
use super::options::{Workers, wait_for};
use crate::actions::Actions;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_connect::{ConnectClient, Connector, Restart, State, Transition, health};
use logbus_model::{SuggestedCommand, plural};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The connectors that a command acts on.
#[derive(Debug, clap::Args)]
struct Targets {
    /// Connector names
    #[arg(required = true, value_name = "CONNECTOR")]
    names: Vec<String>,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Output,
}

/// Change the state of connectors, and wait until the workers have applied it
#[derive(Debug, clap::Args)]
pub struct TransitionArgs {
    /// Only show the change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    targets: Targets,
}

/// Restart connectors and their tasks
#[derive(Debug, clap::Args)]
pub struct RestartArgs {
    /// Restart only what has failed
    #[arg(long)]
    failed: bool,
    /// Restart only this task
    #[arg(long, value_name = "N", conflicts_with = "failed")]
    task: Option<u32>,
    /// Only show what would be restarted
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    targets: Targets,
}

/// Delete connectors; shows them unless --yes is given
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    targets: Targets,
}

impl Targets {
    /// Runs `act` for each connector and reports the sentence that it returns.
    fn for_each(
        &self,
        verb: &str,
        dry_run: bool,
        apply_hint: &str,
        act: &dyn Fn(&ConnectClient, &Connector) -> Result<String, CliError>,
    ) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, verb, "connector", dry_run)?;
        let client = self.workers.client()?;
        for (index, name) in self.names.iter().enumerate() {
            match wait_for(client.connector(name)).and_then(|connector| act(&client, &connector)) {
                Ok(message) => actions.succeeded(name, &message)?,
                Err(error) if index == 0 && error.exit() == Exit::Unreachable => return Err(error),
                Err(error) => actions.failed(name, &error),
            }
        }
        actions.finish(apply_hint)
    }
}

impl TransitionArgs {
    pub(super) fn run(self, transition: Transition) -> Result<Exit, CliError> {
        let workers = &self.targets.workers;
        self.targets.for_each(verbs(transition).0, self.dry_run, "remove --dry-run to apply", &|client, connector| {
            let name = &connector.name;
            if self.dry_run {
                return Ok(would_transition(connector, transition));
            }
            wait_for(client.transition(name, transition))?;
            let describe = workers.suggest("connect describe", name);
            let after = wait_for(wait_for_transition(client, name, transition, workers.timeout, describe))?;
            Ok(transitioned(&after, transition))
        })
    }
}

/// Returns the verb of a transition, in the infinitive and in the past tense.
const fn verbs(transition: Transition) -> (&'static str, &'static str) {
    match transition {
        Transition::Pause => ("pause", "paused"),
        Transition::Resume => ("resume", "resumed"),
        Transition::Stop => ("stop", "stopped"),
    }
}

/// Describes a transition in a dry run.
pub fn would_transition(connector: &Connector, transition: Transition) -> String {
    format!("would {} connector {} ({})", verbs(transition).0, connector.name, overall_state(connector))
}

/// Describes a connector after its transition.
pub fn transitioned(after: &Connector, transition: Transition) -> String {
    let (done, name) = (verbs(transition).1, &after.name);
    match health::problem(after).filter(|_| after.has_failed()) {
        Some(problem) => format!("{done} connector {name}, but {}", problem.text),
        None => format!("{done} connector {name}"),
    }
}

/// Waits until the workers have applied a transition, so that the next command of a script can rely on it.
pub async fn wait_for_transition(
    client: &ConnectClient,
    name: &str,
    transition: Transition,
    timeout: Duration,
    describe: SuggestedCommand,
) -> Result<Connector, CliError> {
    let deadline = Instant::now() + timeout;
    loop {
        let connector = client.connector(name).await?;
        if has_reached(&connector, transition) {
            return Ok(connector);
        }
        if Instant::now() >= deadline {
            let waited = display::duration(timeout);
            let message =
                format!("Connect accepted the change of connector {name}, but has not applied it after {waited}");
            let hint = format!("the change still takes effect; `{describe}` shows the state");
            return Err(CliError::failed(message).with_exit(Exit::Unreachable).with_hint(hint));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether a connector and its tasks are in the state that a transition leads to.
pub fn has_reached(connector: &Connector, transition: Transition) -> bool {
    // A failed instance stays failed until it is restarted or stopped.
    let all_in = |target| {
        let mut states = connector.tasks.iter().map(|task| task.state).chain([connector.state]);
        states.all(|state| state == target || state == State::Failed)
    };
    match transition {
        Transition::Pause => all_in(State::Paused),
        Transition::Resume => all_in(State::Running),
        Transition::Stop => connector.state == State::Stopped && connector.tasks.is_empty(),
    }
}

impl RestartArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let restart = self.task.map_or(if self.failed { Restart::Failed } else { Restart::All }, Restart::Task);
        self.targets.for_each("restart", self.dry_run, "remove --dry-run to restart", &|client, connector| {
            let name = &connector.name;
            let suggest = |subcommand| self.targets.workers.suggest(subcommand, name);
            let Some(subject) = restart_subject(connector, restart, &suggest)? else {
                return Ok(nothing_to_restart(name));
            };
            if self.dry_run {
                return Ok(format!("would restart {subject}"));
            }
            wait_for(client.restart(name, restart))?;
            Ok(format!("restarting {subject}"))
        })
    }
}

/// Describes a restart that affects no instance.
pub fn nothing_to_restart(name: &str) -> String {
    format!("connector {name} has no failure, so nothing is restarted")
}

/// Names the instances that a restart affects, if there are any. `suggest` builds a command for the connector.
pub fn restart_subject(
    connector: &Connector,
    restart: Restart,
    suggest: &dyn Fn(&'static str) -> SuggestedCommand,
) -> Result<Option<String>, CliError> {
    let name = &connector.name;
    if connector.state == State::Stopped {
        let error = CliError::failed(format!("connector {name} is stopped, and a restart does not start it"));
        return Err(error.with_hint(format!("run `{}`", suggest("connect resume"))));
    }
    let failed = plural(connector.tasks_in(State::Failed).count(), "failed task");
    Ok(Some(match restart {
        Restart::All => format!("connector {name} and its {}", plural(connector.tasks.len(), "task")),
        Restart::Failed if !connector.has_failed() => return Ok(None),
        Restart::Failed if connector.state == State::Failed => format!("connector {name} and its {failed}"),
        Restart::Failed => format!("{failed} of connector {name}"),
        Restart::Task(id) if connector.tasks.iter().any(|task| task.id == id) => {
            format!("task {id} of connector {name}")
        }
        Restart::Task(id) => {
            let error = CliError::failed(format!("connector {name} has no task {id}"));
            return Err(error.with_hint(format!("`{}` lists its tasks", suggest("connect describe"))));
        }
    }))
}

/// Describes a deletion in a dry run.
pub fn would_delete(connector: &Connector) -> String {
    let (name, state) = (&connector.name, overall_state(connector));
    format!("would delete connector {name} ({state}) and its config, but not its offsets")
}

impl DeleteArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.targets.for_each("delete", !self.yes, "add --yes to delete", &|client, connector| {
            let name = &connector.name;
            client.check_delete(name)?;
            if !self.yes {
                return Ok(would_delete(connector));
            }
            wait_for(client.delete(name))?;
            Ok(format!("deleted connector {name}"))
        })
    }
}
