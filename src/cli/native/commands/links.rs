//! `logbus links`.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Subcommand;

use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::kafka;
use crate::output::{Listing, Output};
use crate::table::Table;
use logbus_machine::links::{self, Link, LinkState};
use logbus_model::plural;

/// The `links` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a symlink to logbus for each Kafka tool name, with and without .sh
    Install(ChangeArgs),
    /// Show which Kafka tool names link to logbus
    List(ListArgs),
    /// Remove the symlinks to logbus
    Remove(ChangeArgs),
}

/// The arguments of `install` and `remove`.
#[derive(Debug, clap::Args)]
pub(crate) struct ChangeArgs {
    /// Directory that holds the symlinks
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Only show the change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: Output,
}

/// Show which Kafka tool names link to logbus
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Directory that holds the symlinks
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    #[command(flatten)]
    output: Listing,
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Install(args) => args.install(),
            Verb::List(args) => args.run(),
            Verb::Remove(args) => args.remove(),
        }
    }
}

fn program() -> Result<PathBuf, CliError> {
    Ok(fs::canonicalize(logbus_platform::process::executable()?)?)
}

fn inspect(folder: &Path, program: &Path) -> Result<Vec<Link>, CliError> {
    if let Err(error) = fs::read_dir(folder) {
        return Err(CliError::file("read", folder, &error));
    }
    link_states(folder, program)
}

fn link_states(folder: &Path, program: &Path) -> Result<Vec<Link>, CliError> {
    let names: Vec<String> = kafka::programs().flat_map(|name| [name.to_owned(), format!("{name}.sh")]).collect();
    links::inspect(folder, &names, program).map_err(|error| CliError::file("read", folder, &error))
}

impl ChangeArgs {
    fn install(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "create", "link", self.dry_run)?;
        let program = program()?;

        let mut created = 0;
        let mut existing = 0;
        let mut foreign = 0;
        if !self.dry_run {
            fs::create_dir_all(&self.folder).map_err(|error| CliError::file("create", &self.folder, &error))?;
        }
        for link in link_states(&self.folder, &program)? {
            let path = link.path.display().to_string();
            match link.state {
                LinkState::Missing => {
                    if !self.dry_run {
                        links::make(&link, &program).map_err(|error| CliError::file("create", &link.path, &error))?;
                    }
                    created += 1;
                    let verb = if self.dry_run { "would link" } else { "linked" };
                    actions.succeeded(&path, &format!("{verb} {path}"))?;
                }
                LinkState::Ours => existing += 1,
                LinkState::Foreign => {
                    foreign += 1;
                    let error =
                        CliError::failed(format!("skipped {path}: it exists and is not a link to this program"));
                    let hint = "move it away first, or use a separate directory that comes first in PATH";
                    actions.failed(&path, &error.with_hint(hint));
                }
            }
        }

        actions.show()?;
        let verb = if self.dry_run { "to create" } else { "created" };
        note!("{} {verb}, {existing} already present, {foreign} skipped", plural(created, "link"));
        Ok(match (foreign, created + existing) {
            (0, _) => Exit::Done,
            (_, 0) => Exit::Failed,
            _ => Exit::Partly,
        })
    }

    fn remove(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "remove", "link", self.dry_run)?;

        let mut removed = 0;
        for link in inspect(&self.folder, &program()?)?.iter().filter(|link| link.state == LinkState::Ours) {
            if !self.dry_run {
                links::remove(link).map_err(|error| CliError::file("remove", &link.path, &error))?;
            }
            removed += 1;

            let path = link.path.display().to_string();
            let verb = if self.dry_run { "would remove" } else { "removed" };
            actions.succeeded(&path, &format!("{verb} {path}"))?;
        }

        actions.show()?;
        note!("{} {}", plural(removed, "link"), if self.dry_run { "to remove" } else { "removed" });
        Ok(Exit::Done)
    }
}

impl ListArgs {
    fn run(self) -> Result<Exit, CliError> {
        let found = inspect(&self.folder, &program()?)?;
        let names =
            || found.iter().filter(|l| l.state == LinkState::Ours).map(|l| l.path.display().to_string()).collect();
        self.output.show("links", &found, names, |_, _| {
            let mut table = Table::new(&["NAME", "STATE"]);
            for link in &found {
                let state = match link.state {
                    LinkState::Missing => "not there",
                    LinkState::Ours => "this program",
                    LinkState::Foreign => "something else",
                };
                table.row([link.path.display().to_string(), state.to_owned()]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
