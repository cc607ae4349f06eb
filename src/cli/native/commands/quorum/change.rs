//! `logbus quorum add` and `logbus quorum remove`.

use std::path::PathBuf;

use crate::actions::Actions;
use crate::confirm;
use crate::connection::{ConnectionArgs, Controllers};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::quorum::{AddVoter, RemoveVoter};
use logbus_client::Properties;
use logbus_model::Uuid;
use logbus_ops::quorum;

/// Add a controller to the quorum as a voter
///
/// The controller must already be running as an observer.
#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// The new controller's server.properties; run this on the machine with its data directories
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Output,
}

impl AddArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let properties = Properties::load(&self.config).map_err(|e| CliError::file("read", &self.config, &e))?;
        let voter = quorum::new_voter(&properties).map_err(|message| {
            let hint =
                "pass the new controller's config file as --config, on the machine with its formatted directories";
            CliError::failed(format!("{}: {message}", self.config.display())).with_hint(hint)
        })?;
        let actions = Actions::new(&self.output, "add", "controller", !self.execute)?;
        let (context, side) = self.connect.context_on(&self.controllers)?;
        let (report, ()) = confirm::act(&context, AddVoter(voter, side), Mode::preview_unless(self.execute))?;
        actions.finish_with(&report, "add --execute to apply the change")
    }
}

/// Remove a voter from the quorum
#[derive(Debug, clap::Args)]
pub(crate) struct RemoveArgs {
    /// The controller's node.id
    #[arg(value_name = "ID")]
    id: i32,
    /// ID of the controller's metadata directory [default: looked up in the quorum]
    #[arg(short, long, value_name = "ID")]
    directory_id: Option<Uuid>,
    /// Also unregister the controller, if it will not come back
    #[arg(long)]
    unregister: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Output,
}

impl RemoveArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "remove", "controller", !self.execute)?;
        let (context, side) = self.connect.context_on(&self.controllers)?;
        let action = RemoveVoter { id: self.id, directory_id: self.directory_id, unregisters: self.unregister, side };
        let (report, ()) = confirm::act(&context, action, Mode::preview_unless(self.execute))?;
        actions.finish_with(&report, "add --execute to apply the change")
    }
}
