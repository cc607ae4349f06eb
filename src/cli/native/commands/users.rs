//! `logbus users`: manages SCRAM credentials.

mod change;
mod list;

use clap::{Subcommand, ValueEnum};

use crate::error::{CliError, Exit};
use logbus_model::ScramMechanism;

/// Subcommands of `logbus users`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List users and their SCRAM credentials
    List(list::Args),
    /// Create or update a user's SCRAM credential
    SetScram(change::SetArgs),
    /// Delete a user's SCRAM credential
    DeleteScram(change::DeleteArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::SetScram(args) => args.run(),
            Verb::DeleteScram(args) => args.run(),
        }
    }
}

/// Refuses a user name that is written as a principal, as ACLs need it. No client would authenticate under that name.
pub(super) fn refuse_principal(user: &str) -> Result<(), CliError> {
    let Some(name) = user.strip_prefix("User:") else { return Ok(()) };
    let error = CliError::usage(format!("{user} is a principal, and this command takes the user's name"));
    Err(error.with_hint(format!("write {name}, or add --force if the whole name is {user}")))
}

/// A SCRAM mechanism on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mechanism {
    /// SCRAM-SHA-256
    #[value(name = "sha-256", alias = "SCRAM-SHA-256")]
    Sha256,
    /// SCRAM-SHA-512
    #[value(name = "sha-512", alias = "SCRAM-SHA-512")]
    Sha512,
}

impl From<Mechanism> for ScramMechanism {
    fn from(mechanism: Mechanism) -> ScramMechanism {
        match mechanism {
            Mechanism::Sha256 => ScramMechanism::Sha256,
            Mechanism::Sha512 => ScramMechanism::Sha512,
        }
    }
}
