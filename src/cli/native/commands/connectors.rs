//! `logbus connect`: Kafka Connect's connectors.

mod change_offsets;
mod config;
mod describe;
mod lifecycle;
mod list;
mod offsets;
mod options;
mod plugins;

use clap::Subcommand;

use crate::error::{CliError, Exit};
use logbus_connect::Transition;

pub(crate) use options::ConnectUrl;
pub(crate) use options::{one_client, require_url};

/// The `connect` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List connectors with their state, and the cause of each failure
    List(list::Args),
    /// Show a connector's tasks and config, with secrets hidden
    Describe(describe::Args),
    /// Validate a config and create a connector
    Create(config::CreateArgs),
    /// Change a connector's config; shows the diff unless --execute is given
    Update(config::UpdateArgs),
    /// Validate a connector config without changing anything
    Validate(config::ValidateArgs),
    /// Pause connectors; their tasks keep their resources
    Pause(lifecycle::TransitionArgs),
    /// Resume paused or stopped connectors
    Resume(lifecycle::TransitionArgs),
    /// Stop connectors and shut down their tasks
    Stop(lifecycle::TransitionArgs),
    /// Restart connectors and their tasks
    Restart(lifecycle::RestartArgs),
    /// Delete connectors; shows them unless --execute is given
    Delete(lifecycle::DeleteArgs),
    /// Show, reset or alter a connector's offsets
    Offsets(offsets::Args),
    /// List the installed plugins, or the config keys of one
    Plugins(plugins::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Create(args) => args.run(),
            Verb::Update(args) => args.run(),
            Verb::Validate(args) => args.run(),
            Verb::Pause(args) => args.run(Transition::Pause),
            Verb::Resume(args) => args.run(Transition::Resume),
            Verb::Stop(args) => args.run(Transition::Stop),
            Verb::Restart(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::Offsets(args) => args.run(),
            Verb::Plugins(args) => args.run(),
        }
    }
}

/// Returns a class name without its package.
fn short_class(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}
