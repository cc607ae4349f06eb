//! Pauses, resumes, stops, restarts and deletes connectors.

use std::time::Duration;

use super::{check_unchanged, outcome, preview};
use crate::connectors::lifecycle::{self, has_reached};
use crate::error::CliError;
use crate::interactive::Report;
use crate::interactive::commands::ShellQuotes;
use crate::table::Table;
use logbus_admin::actions::{Action, ActionContext, ConnectorOperation, Outcome, Preview};
use logbus_connect::{ConnectClient, ConnectError, Connector, Restart, State, Transition, URL_CONFIG};
use logbus_model::{ErrorCode, SuggestedCommand};

/// Timeout of each request to Connect, and of the wait for the workers to apply a change.
const TIMEOUT: Duration = Duration::from_secs(10);

/// An operation in the terms of the Connect client.
#[derive(Clone, Copy)]
enum Change {
    Transition(Transition),
    Restart(Restart),
    Delete,
}

pub(super) async fn change(
    context: &ActionContext,
    name: String,
    operation: ConnectorOperation,
) -> Result<Preview, CliError> {
    let client = ConnectClient::from_properties(None, &context.properties).map_err(error)?.ok_or_else(|| {
        CliError::usage("no Kafka Connect URL is configured for this cluster")
            .with_hint(format!("set {URL_CONFIG} in the admin daemon's client properties"))
    })?;
    let client = client.with_timeout(TIMEOUT);
    let connector = client.connector(&name).await.map_err(error)?;
    let context = &ActionContext { command_options: without_bootstrap(&context.command_options), ..context.clone() };
    let suggest = |subcommand| suggest(&client, subcommand, &name);
    let (change, command) = match operation {
        ConnectorOperation::Pause => (Change::Transition(Transition::Pause), suggest("connect pause")),
        ConnectorOperation::Resume => (Change::Transition(Transition::Resume), suggest("connect resume")),
        ConnectorOperation::Stop => (Change::Transition(Transition::Stop), suggest("connect stop")),
        ConnectorOperation::Restart => (Change::Restart(Restart::All), suggest("connect restart")),
        ConnectorOperation::RestartFailed => {
            (Change::Restart(Restart::Failed), suggest("connect restart").flag("--failed"))
        }
        ConnectorOperation::Delete => (Change::Delete, suggest("connect delete").flag("--yes")),
    };
    let blocked = |error| Report { problems: vec![error], ..Report::default() };
    let mut report = describe(&client, &connector, change).unwrap_or_else(blocked);
    report.table = Some(table(&connector));
    let preview = preview(context, report, &[command], async move |_| run(&client, &connector, change).await);
    let is_deletion = operation == ConnectorOperation::Delete;
    Ok(Preview { confirm_with: is_deletion.then_some(name), is_destructive: is_deletion, ..preview })
}

/// Describes a change. Fails if the connector's state or the profile blocks it.
fn describe(client: &ConnectClient, connector: &Connector, change: Change) -> Result<Report, CliError> {
    let name = &connector.name;
    let runnable = |summary| Report { can_run: true, ..Report::new(summary) };
    Ok(match change {
        // The state of a failed connector does not show whether it is paused.
        Change::Transition(transition) if connector.state != State::Failed && has_reached(connector, transition) => {
            Report::new(format!("connector {name} is already {}", connector.state))
        }
        Change::Transition(transition) => runnable(lifecycle::would_transition(connector, transition)),
        Change::Restart(restart) => match restart_subject(client, connector, restart)? {
            Some(subject) => runnable(format!("would restart {subject}")),
            None => Report::new(lifecycle::nothing_to_restart(name)),
        },
        Change::Delete => {
            client.check_delete(name)?;
            let warning = "the connector's config is deleted permanently, with the secrets in it".to_owned();
            Report { warnings: vec![warning], ..runnable(lifecycle::would_delete(connector)) }
        }
    })
}

async fn run(client: &ConnectClient, previewed: &Connector, change: Change) -> Result<Outcome, CliError> {
    let name = &previewed.name;
    let current = client.connector(name).await.map_err(error)?;
    let is_same = current.config == previewed.config && current.state == previewed.state;
    check_unchanged(is_same, &format!("the config or the state of connector {name} changed"))?;
    let (summary, undo) = match change {
        Change::Transition(transition) => {
            client.transition(name, transition).await.map_err(error)?;
            let describe = suggest(client, "connect describe", name);
            let summary = match lifecycle::wait_for_transition(client, name, transition, TIMEOUT, describe).await {
                Ok(after) => lifecycle::transitioned(&after, transition),
                // Connect has accepted the change, so it is done and can be undone.
                Err(error) => format!("requested the change of connector {name}: {}", super::text::one_line(&error)),
            };
            let undo = match previewed.state {
                State::Running => Some(ConnectorOperation::Resume),
                State::Paused => Some(ConnectorOperation::Pause),
                State::Stopped => Some(ConnectorOperation::Stop),
                _ => None,
            };
            (summary, undo.map(|operation| Action::Connector { name: name.clone(), operation }))
        }
        Change::Restart(restart) => match restart_subject(client, &current, restart)? {
            Some(subject) => {
                client.restart(name, restart).await.map_err(error)?;
                (format!("restarting {subject}"), None)
            }
            None => (lifecycle::nothing_to_restart(name), None),
        },
        Change::Delete => {
            client.delete(name).await.map_err(error)?;
            (format!("deleted connector {name}"), None)
        }
    };
    Ok(outcome(Report::new(summary), undo))
}

fn restart_subject(
    client: &ConnectClient,
    connector: &Connector,
    restart: Restart,
) -> Result<Option<String>, CliError> {
    lifecycle::restart_subject(connector, restart, &|subcommand| suggest(client, subcommand, &connector.name))
}

fn suggest(client: &ConnectClient, subcommand: &'static str, name: &str) -> SuggestedCommand {
    SuggestedCommand::new(subcommand).arg(name).option("--connect-url", client.url())
}

fn table(connector: &Connector) -> Table {
    let mut table = Table::new(&[">TASK", "STATE", "WORKER", "CAUSE"]);
    for task in &connector.tasks {
        let [worker, cause] = [&task.worker, &task.cause].map(|text| text.clone().unwrap_or_default());
        table.row([task.id.to_string(), task.state.to_string(), worker, cause]);
    }
    table
}

/// Converts an error, with the Kafka error code that has the fitting HTTP status.
fn error(error: ConnectError) -> CliError {
    let code = match &error {
        ConnectError::Client(_) | ConnectError::Invalid(_) => return error.into(),
        ConnectError::UnknownConnector(_) | ConnectError::Refused { status: 404, .. } => ErrorCode::ResourceNotFound,
        ConnectError::Refused { status: 409, .. } => ErrorCode::RebalanceInProgress,
        ConnectError::Refused { status: ..500, .. } | ConnectError::InvalidConfig { .. } => ErrorCode::InvalidRequest,
        // Never 401, which the console would take for the end of the user's own session.
        ConnectError::Denied { .. } => ErrorCode::ClusterAuthorizationFailed,
        _ => ErrorCode::BrokerNotAvailable,
    };
    CliError::from(error).with_code(code)
}

/// Removes the leading `-b` from connection options, because the `connect` commands do not talk to brokers.
fn without_bootstrap(options: &str) -> String {
    let Some(rest) = options.strip_prefix(" -b ") else { return options.to_owned() };
    let mut quotes = ShellQuotes::default();
    rest.chars().skip_while(|&c| !(quotes.is_bare(c) && c == ' ')).collect()
}
