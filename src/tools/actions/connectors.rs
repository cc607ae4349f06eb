//! Pauses, resumes, stops, restarts and deletes a connector. `config` creates and updates one.

mod config;
mod offsets;

use std::time::Duration;

use tokio::time::Instant;

pub use self::config::{CreateConnector, UpdateConnector, UpdateResult};
pub use self::offsets::{AlterOffsets, NewOffsets, OffsetsChange};

use crate::command::Optional as _;
use crate::{
    Action, ActionError, Context, Failure, Purpose, Report, Resources, Result, Risk, Role, Undo,
    with_connection_options,
};
use logbus_connect::{ConnectClient, ConnectError, Connector, Restart, State, Transition, URL_CONFIG, connector_id};
use logbus_findings::connectors::health;
use logbus_grants::Resource;
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_text::{display, table::Table};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Changes the state of a connector, or deletes it.
pub struct ChangeConnector {
    /// The connector.
    pub name: String,
    /// Its Connect cluster, if there are several.
    pub connect_cluster: Option<String>,
    /// The change.
    pub change: ConnectorChange,
    /// Time to wait for the workers to apply a transition.
    pub timeout: Duration,
}

/// A change to a connector.
#[derive(Clone, Copy)]
pub enum ConnectorChange {
    /// Pauses, resumes or stops it.
    Transition(Transition),
    /// Restarts it or its tasks.
    Restart(Restart),
    /// Deletes it.
    Delete,
}

impl ConnectorChange {
    /// Returns the verb, its form in a result, and the subcommand.
    pub const fn words(self) -> [&'static str; 3] {
        match self {
            ConnectorChange::Transition(Transition::Pause) => ["pause", "paused", "connect pause"],
            ConnectorChange::Transition(Transition::Resume) => ["resume", "resumed", "connect resume"],
            ConnectorChange::Transition(Transition::Stop) => ["stop", "stopped", "connect stop"],
            ConnectorChange::Restart(_) => ["restart", "restarting", "connect restart"],
            ConnectorChange::Delete => ["delete", "deleted", "connect delete"],
        }
    }
}

impl Action for ChangeConnector {
    type Plan = Connector;
    type Output = ();

    fn title(&self) -> String {
        let part = match self.change {
            ConnectorChange::Restart(Restart::Failed) => "the failed tasks of ".to_owned(),
            ConnectorChange::Restart(Restart::Task(task)) => format!("task {task} of "),
            _ => String::new(),
        };
        format!("{} {part}connector {}", self.change.words()[0], self.id())
    }

    fn role(&self) -> Role {
        if self.deletes() { Role::Admin } else { Role::Operator }
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Connector(self.connect_cluster.as_deref(), &self.name)]
    }

    fn commands(&self, _: Option<&Connector>) -> Vec<SuggestedCommand> {
        let command = health::command(self.change.words()[2], self.connect_cluster.as_deref()).arg(&self.name);
        vec![match self.change {
            ConnectorChange::Restart(Restart::Failed) => command.flag("--failed"),
            ConnectorChange::Restart(Restart::Task(task)) => command.option("--task", task),
            _ => command.flag_if(self.deletes(), "--execute"),
        }]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Connector> {
        Ok(self.client(context)?.connector(&self.name).await?)
    }

    fn resources(&self, _: &Connector) -> Resources {
        Resources {
            at_risk: Vec::from_iter(self.deletes().then(|| ("connector", self.name.clone()))),
            ..Resources::default()
        }
    }

    fn worst_risk(&self) -> Risk {
        if matches!(self.change, ConnectorChange::Delete) { Risk::Irreversible } else { Risk::None }
    }

    async fn preview(&self, context: &Context, connector: &Connector) -> Result<(Report, ())> {
        let name = self.id();
        let verb = self.change.words()[0];
        let summary = format!("would {verb} connector {name} ({})", overall_state(connector));
        let report = match self.change {
            // The state of a failed connector does not show whether it is paused.
            ConnectorChange::Transition(to) if connector.state != State::Failed && has_reached(connector, to) => {
                Report::unchanged(format!("connector {name} is already {}", connector.state))
            }
            ConnectorChange::Transition(_) => Report::new(summary),
            ConnectorChange::Restart(restart) => self.restart_report(context, connector, restart, "would restart")?,
            ConnectorChange::Delete => Report {
                warnings: vec![Warning::effect(
                    "the connector's config is deleted permanently, with the secrets in it",
                )],
                risk: Risk::Destructive,
                confirm_with: Some(self.name.clone()),
                ..Report::new(format!("{summary} and its config, but not its offsets"))
            },
        };
        Ok((Report { table: Some(table(connector)), ..report }, ()))
    }

    fn difference(&self, previewed: &Connector, current: &Connector) -> Option<String> {
        let is_same = current.config == previewed.config && current.state == previewed.state;
        (!is_same).then(|| format!("the config or the state of connector {} changed", self.id()))
    }

    async fn run(&self, context: &Context, before: &Connector) -> Result<(Report, ())> {
        let client = self.client(context)?;
        let name = &self.name;
        let verb = self.change.words()[1];
        let mut report = Report::new(format!("{verb} connector {}", self.id()));
        match self.change {
            ConnectorChange::Transition(transition) => {
                client.transition(name, transition).await?;
                match self.wait_for(context, transition).await {
                    Ok(after) if after.has_failed() => report.lines[0].extend(
                        health::problem(after.in_cluster(client.cluster())).map(|p| format!(", but {}", p.text)),
                    ),
                    Ok(_) => {}
                    Err(error) => (report.lines, report.problems) = (Vec::new(), vec![error]),
                }
                report.undo = match before.state {
                    State::Running => Some(Undo::Connector(Transition::Resume)),
                    State::Paused => Some(Undo::Connector(Transition::Pause)),
                    State::Stopped => Some(Undo::Connector(Transition::Stop)),
                    _ => None,
                };
            }
            ConnectorChange::Restart(restart) => {
                report = self.restart_report(context, before, restart, verb)?;
                if report.has_changes {
                    client.restart(name, restart).await?;
                }
            }
            ConnectorChange::Delete => client.delete(name).await?,
        }
        Ok((report, ()))
    }

    async fn verify(&self, context: &Context, _: &Connector, (): &()) -> Result<bool> {
        // The run has waited for a transition, which can take long. Connect keeps no evidence of a restart.
        Ok(!self.deletes()
            || matches!(self.client(context)?.connector(&self.name).await, Err(ConnectError::UnknownConnector(_))))
    }
}

impl ChangeConnector {
    const fn deletes(&self) -> bool {
        matches!(self.change, ConnectorChange::Delete)
    }

    fn suggest(&self, context: &Context, subcommand: &'static str) -> String {
        suggest(context, health::command(subcommand, self.connect_cluster.as_deref()).arg(&self.name))
    }

    fn id(&self) -> String {
        connector_id(self.connect_cluster.as_deref(), &self.name)
    }

    fn client<'a>(&self, context: &'a Context) -> Result<&'a ConnectClient> {
        client(context, self.connect_cluster.as_deref())
    }

    /// Waits until the workers have applied a transition, so that the next command of a script can rely on it.
    async fn wait_for(&self, context: &Context, transition: Transition) -> Result<Connector> {
        let name = self.id();
        let deadline = Instant::now() + self.timeout;
        loop {
            let connector = self.client(context)?.connector(&self.name).await?;
            if has_reached(&connector, transition) {
                return Ok(connector);
            }
            if Instant::now() >= deadline {
                let waited = display::duration(self.timeout);
                let message =
                    format!("Connect accepted the change of connector {name}, but has not applied it after {waited}");
                let hint = format!(
                    "the change still takes effect; `{}` shows the state",
                    self.suggest(context, "connect describe")
                );
                return Err(ActionError {
                    failure: Failure::Unreachable,
                    ..ActionError::failed(message).with_hint(hint)
                });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Names the instances that a restart affects.
    fn restart_report(&self, context: &Context, connector: &Connector, restart: Restart, verb: &str) -> Result<Report> {
        let name = self.id();
        let failed = plural(connector.tasks_in(State::Failed).count(), "failed task");
        let subject = match restart {
            _ if connector.state == State::Stopped => {
                let message = format!("connector {name} is stopped, and a restart does not start it");
                return Err(ActionError::blocked(
                    message,
                    format!("run `{}`", self.suggest(context, "connect resume")),
                ));
            }
            Restart::All => format!("connector {name} and its {}", plural(connector.tasks.len(), "task")),
            Restart::Failed if !connector.has_failed() => {
                return Ok(Report::unchanged(format!("connector {name} has no failure, so nothing is restarted")));
            }
            Restart::Failed if connector.state == State::Failed => format!("connector {name} and its {failed}"),
            Restart::Failed => format!("{failed} of connector {name}"),
            Restart::Task(id) if connector.tasks.iter().any(|task| task.id == id) => {
                format!("task {id} of connector {name}")
            }
            Restart::Task(id) => {
                let hint = format!("`{}` lists its tasks", self.suggest(context, "connect describe"));
                return Err(ActionError::blocked(format!("connector {name} has no task {id}"), hint));
            }
        };
        Ok(Report::new(format!("{verb} {subject}")))
    }
}

/// Returns the context's client, which must be that of the Connect cluster that the action names.
fn client<'a>(context: &'a Context, connect_cluster: Option<&str>) -> Result<&'a ConnectClient> {
    let client = context.connect.as_ref().filter(|client| client.cluster() == connect_cluster);
    let missing = || ActionError::usage("no Kafka Connect URL is configured for this cluster");
    client.ok_or_else(|| missing().with_hint(format!("set {URL_CONFIG} in the client properties")))
}

fn suggest(context: &Context, command: SuggestedCommand) -> String {
    with_connection_options(&command, &context.command_options)
}

/// Returns whether a connector and its tasks are in the state that a transition leads to.
fn has_reached(connector: &Connector, transition: Transition) -> bool {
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

/// Returns the state to show. Connect reports a connector as `RUNNING` even if all its tasks have failed.
pub fn overall_state(connector: &Connector) -> String {
    let tasks = |state| {
        let count = connector.tasks_in(state).count();
        (count > 0 && connector.state != State::Failed).then(|| format!("{} {state}", plural(count, "task")))
    };
    tasks(State::Failed).or_else(|| tasks(State::Unassigned)).unwrap_or_else(|| connector.state.to_string())
}

fn table(connector: &Connector) -> Table {
    let mut table = Table::new(&[">TASK", "STATE", "WORKER", "CAUSE"]);
    for task in &connector.tasks {
        let [worker, cause] = [&task.worker, &task.cause].map(|text| text.clone().unwrap_or_default());
        table.row([task.id.to_string(), task.state.to_string(), worker, cause]);
    }
    table
}
