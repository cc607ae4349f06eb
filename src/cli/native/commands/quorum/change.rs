//! `logbus quorum add` and `logbus quorum remove`.

use std::path::PathBuf;

use super::checks::{check_addition, check_dynamic, check_majority, is_static};
use crate::actions::Actions;
use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_client::Properties;
use logbus_model::{ErrorCode, Uuid, plural};
use logbus_ops::OpsError;
use logbus_ops::cluster::{Side, unregister};
use logbus_ops::quorum;

/// Add a controller to the quorum as a voter
///
/// The controller must already be running as an observer.
#[derive(Debug, clap::Args)]
pub struct AddArgs {
    /// The new controller's server.properties; run this on the machine with its data directories
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, visible_alias = "yes")]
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
        let description = format!(
            "controller {} with directory ID {} at {}",
            voter.id,
            voter.directory_id,
            voter.addresses().join(", ")
        );
        let mut actions = Actions::new(&self.output, "add", "controller", !self.execute)?;
        let name = voter.id.to_string();
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        if !self.execute {
            block_on(check_addition(&cluster, side, &voter))??;
            actions.succeeded(&name, &format!("would add {description}"))?;
            return actions.finish("add --execute to apply the change");
        }
        block_on(quorum::add_voter(&cluster, side, &voter))?.map_err(with_unknown_outcome)?;
        actions.succeeded(&name, &format!("added {description}"))?;
        actions.finish("")
    }
}

/// Remove a voter from the quorum
#[derive(Debug, clap::Args)]
pub struct RemoveArgs {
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
    #[arg(short = 'y', long, visible_alias = "yes")]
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
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let id = self.id;
        block_on(async {
            let quorum = quorum::describe(&cluster, side).await?;
            let found = quorum
                .voters
                .iter()
                .filter(|voter| voter.id == id)
                .find(|voter| self.directory_id.is_none_or(|directory| directory == voter.directory_id));
            let voter = found.ok_or_else(|| {
                let voters: Vec<String> = quorum.voters.iter().map(|voter| voter.id.to_string()).collect();
                CliError::failed(format!("controller {id} is not a voter (current voters: {})", voters.join(", ")))
                    .with_hint("`logbus quorum describe -o wide` shows node IDs and directory IDs")
            })?;
            let left = quorum.voters.len() - 1;
            if left == 0 {
                let hint = "add another controller first: `logbus quorum add`";
                return Err(CliError::failed(format!("controller {id} is the only voter")).with_hint(hint));
            }
            if !self.execute {
                check_dynamic(&quorum, &format!("remove controller {id}"))?;
            }
            if !is_static(&quorum) {
                // Apache Kafka's leader does not check this, and would stop the quorum.
                check_majority(&cluster, side, &quorum, id).await?;
            }
            let left = plural(left, "voter");
            let description = format!("controller {id} with directory ID {}, leaving {left}", voter.directory_id);
            let mut actions = Actions::new(&self.output, "remove", "controller", !self.execute)?;
            if !self.execute {
                actions.succeeded(&id.to_string(), &format!("would remove {description}"))?;
                if self.unregister {
                    actions.succeeded(&id.to_string(), &format!("would unregister controller {id}"))?;
                }
                return actions.finish("add --execute to apply the change");
            }
            quorum::remove_voter(&cluster, side, id, voter.directory_id).await.map_err(with_unknown_outcome)?;
            actions.succeeded(&id.to_string(), &format!("removed {description}"))?;
            if self.unregister {
                unregister(&cluster, side, Side::Controllers, id).await?;
                actions.succeeded(&id.to_string(), &format!("unregistered controller {id}"))?;
            }
            actions.finish("")
        })?
    }
}

/// Converts the error of a change. A leader that timed out or lost its role may already have appended it.
fn with_unknown_outcome(error: OpsError) -> CliError {
    let is_interrupted = |code| matches!(code, ErrorCode::RequestTimedOut | ErrorCode::NotLeaderOrFollower);
    let is_unknown = matches!(&error, OpsError::Client(e) if e.is_transport() || e.code().is_some_and(is_interrupted));
    let line = "check with `logbus quorum describe` whether the change took effect";
    if is_unknown { CliError::from(error).with_extra_detail(line.to_owned()) } else { error.into() }
}
