//! `logbus schemas`: the subjects of any Schema Registry.

mod backup;
mod delete;
mod diff;
mod get;
mod list;
mod options;
mod register;
mod settings;

use clap::Subcommand;

use crate::error::{CliError, Exit};
use logbus_registry::Setting;

/// The `schemas` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List subjects, or the versions of one
    List(list::Args),
    /// Print a schema
    Get(get::Args),
    /// Register a schema as a subject's next version
    Register(register::RegisterArgs),
    /// Check that a schema is compatible (exit code 5 if it is not)
    Check(register::CheckArgs),
    /// Show the changes between two versions, or to a file
    Diff(diff::Args),
    /// Delete a subject or a version; shows it unless --execute is given
    Delete(delete::Args),
    /// Show or set the compatibility level
    Compatibility(settings::CompatibilityArgs),
    /// Show or set the mode, such as READONLY
    Mode(settings::ModeArgs),
    /// Write subjects with all versions and IDs to a file
    Export(backup::ExportArgs),
    /// Import an export with its IDs; shows it unless --execute is given
    Import(backup::ImportArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Get(args) => args.run(),
            Verb::Register(args) => args.run(),
            Verb::Check(args) => args.run(),
            Verb::Diff(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::Compatibility(args) => args.target.run(Setting::Compatibility, args.set, false),
            Verb::Mode(args) => args.target.run(Setting::Mode, args.set, args.force),
            Verb::Export(args) => args.run(),
            Verb::Import(args) => args.run(),
        }
    }
}
