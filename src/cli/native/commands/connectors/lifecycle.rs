//! `logbus connect pause`, `resume`, `stop`, `restart` and `delete`.

use super::options::{Workers, wait_for};
use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::connectors::{ChangeConnector, ConnectorChange};
use logbus_actions::{Mode, preview_or_run};
use logbus_connect::{Restart, Transition};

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
pub(crate) struct TransitionArgs {
    /// Only show the change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    targets: Targets,
}

/// Restart connectors and their tasks
#[derive(Debug, clap::Args)]
pub(crate) struct RestartArgs {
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

/// Delete connectors; shows them unless --execute is given
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    targets: Targets,
}

impl Targets {
    /// Makes a change to each connector.
    fn change(&self, change: ConnectorChange, mode: Mode, apply_hint: &str) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, change.words()[0], "connector", mode == Mode::Preview)?;
        let (context, connect_cluster) = self.workers.context()?;
        for (index, name) in self.names.iter().enumerate() {
            let connect_cluster = connect_cluster.clone();
            let timeout = self.workers.timeout;
            let action = ChangeConnector { name: name.clone(), connect_cluster, change, timeout };
            let result = wait_for(preview_or_run(&context, action, mode)).and_then(|(mut report, ())| {
                let denied = report.denied.take_if(|_| matches!(change, ConnectorChange::Delete));
                denied.or(report.problems.pop()).map_or(Ok(report), |error| Err(error.into()))
            });
            match result {
                Ok(report) => actions.report(&report).map(|()| actions.all_succeeded("connector", [name.clone()]))?,
                Err(error) if index == 0 && error.exit() == Exit::Unreachable => return Err(error),
                Err(error) => actions.failed(name, &error),
            }
        }
        actions.finish(apply_hint)
    }
}

impl TransitionArgs {
    pub(super) fn run(self, transition: Transition) -> Result<Exit, CliError> {
        self.targets.change(
            ConnectorChange::Transition(transition),
            Mode::run_unless(self.dry_run),
            "remove --dry-run to apply",
        )
    }
}

impl RestartArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let restart = self.task.map_or(if self.failed { Restart::Failed } else { Restart::All }, Restart::Task);
        self.targets.change(
            ConnectorChange::Restart(restart),
            Mode::run_unless(self.dry_run),
            "remove --dry-run to restart",
        )
    }
}

impl DeleteArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.targets.change(ConnectorChange::Delete, Mode::preview_unless(self.execute), "add --execute to delete")
    }
}
