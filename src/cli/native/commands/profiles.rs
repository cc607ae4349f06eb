//! `logbus profiles`.

mod create;
mod import;
mod list;
mod save;
mod set;
mod show;

use clap::Subcommand;

use crate::connection::env_var;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::print_out;
use logbus_machine::profiles::{ProfileError, Profiles};
use logbus_model::Warning;
use logbus_settings::{BOOTSTRAP_VARIABLE, PROFILE_VARIABLE};

/// Subcommands of `logbus profiles`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a connection profile
    Create(create::Args),
    /// Change some settings of a profile, and keep the others
    Set(set::Args),
    /// Set the default profile
    Use(UseArgs),
    /// List profiles, and mark the one in effect
    List(list::Args),
    /// Show a profile's configuration, with secrets hidden
    Show(show::Args),
    /// Delete profiles
    Delete(DeleteArgs),
    /// Create profiles from a file of the Java client, librdkafka, kcat, rpk, kaf or kafkactl
    Import(import::Args),
}

/// Set the default profile
#[derive(Debug, clap::Args)]
pub(crate) struct UseArgs {
    /// Profile to use when a command does not specify a cluster
    #[arg(value_name = "NAME", required_unless_present = "none")]
    name: Option<String>,
    /// Unset the default profile
    #[arg(long, conflicts_with = "name")]
    none: bool,
}

/// Delete profiles
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// Profiles to delete
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Create(args) => args.run(),
            Verb::Set(args) => args.run(),
            Verb::Use(args) => args.run(),
            Verb::List(args) => args.run(),
            Verb::Show(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::Import(args) => args.run(),
        }
    }
}

impl UseArgs {
    fn run(self) -> Result<Exit, CliError> {
        Profiles::of_user()?.choose(self.name.as_deref())?;
        match (self.name, overriding_variable()) {
            (Some(name), None) => print_out(&format!("now using profile {name}\n"))?,
            (None, None) => print_out("no profile is in use\n")?,
            (name, Some(variable)) => {
                print_out(&format!("the default profile is now {}\n", name.as_deref().unwrap_or("unset")))?;
                if name != in_effect(&Profiles::of_user()?)? {
                    note::warning(&Warning::observation(format!(
                        "{variable} selects the cluster in this shell, so that has no effect here"
                    )));
                    note!("hint: run `unset {variable}`");
                }
            }
        }
        Ok(Exit::Done)
    }
}

/// Returns the exported variable that takes the place of the default profile.
fn overriding_variable() -> Option<&'static str> {
    [PROFILE_VARIABLE, BOOTSTRAP_VARIABLE].into_iter().find(|name| env_var(name).is_some())
}

/// Returns the profile that a command without connection options uses.
fn in_effect(profiles: &Profiles) -> Result<Option<String>, CliError> {
    Ok(if overriding_variable().is_some() { env_var(PROFILE_VARIABLE) } else { profiles.current()? })
}

impl DeleteArgs {
    fn run(self) -> Result<Exit, CliError> {
        let profiles = Profiles::of_user()?;
        let mut failed = 0;
        for name in &self.names {
            match profiles.delete(name) {
                Ok(()) => print_out(&format!("deleted profile {name}\n"))?,
                Err(error) => {
                    failed += 1;
                    CliError::from(error).print();
                }
            }
        }
        Ok(exit_after(failed, self.names.len()))
    }
}

/// Returns the exit code of a command that failed for some of its profiles.
const fn exit_after(failed: usize, total: usize) -> Exit {
    match failed {
        0 => Exit::Done,
        n if n == total => Exit::Failed,
        _ => Exit::Partly,
    }
}

impl From<ProfileError> for CliError {
    fn from(error: ProfileError) -> CliError {
        let hint = match &error {
            ProfileError::Unknown(_) => "run `logbus profiles list` to see the available profiles",
            ProfileError::Exists(_) => "`logbus profiles set` changes it, and --force replaces it",
            ProfileError::Name(_) => "choose a name such as prod-eu",
            ProfileError::Homeless => "set the HOME environment variable",
            ProfileError::File { .. } => "check the path and its permissions with `ls -ld`",
        };
        CliError::failed(error.to_string()).with_hint(hint)
    }
}
