//! `logbus users set-scram` and `delete-scram`.

use std::io::{BufRead as _, IsTerminal as _};
use std::path::PathBuf;

use super::Mechanism;
use crate::actions::Actions;
use crate::confirm::Confirmation;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::credentials::{AlterCredential, DeleteUser, SetPassword};
use logbus_cli_common::lines;
use logbus_client::read_text;
use logbus_model::{ScramMechanism, text};
use logbus_ops::scram::Change;

/// Create or update a user's SCRAM credential
#[derive(Debug, clap::Args)]
pub(crate) struct SetArgs {
    /// User name
    user: String,
    /// SCRAM mechanism [default: sha-512, and any other that the user has]
    #[arg(short, long, value_enum)]
    mechanism: Option<Mechanism>,
    /// Number of hash iterations; more make the password harder to guess
    #[arg(
        long,
        value_name = "N",
        default_value_t = ScramMechanism::MIN_ITERATIONS,
        value_parser = clap::value_parser!(i32).range(ScramMechanism::MIN_ITERATIONS as i64..=ScramMechanism::MAX_ITERATIONS as i64)
    )]
    iterations: i32,
    /// Read the password from the first line of this file [default: stdin]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Accept a name that starts with User:
    #[arg(long)]
    force: bool,
    /// Show what would be set without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// Delete a user's SCRAM credential
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// User name
    user: String,
    /// SCRAM mechanism of the credential to delete [default: all that the user has]
    #[arg(short, long, value_enum)]
    mechanism: Option<Mechanism>,
    /// Show what would be deleted without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl SetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if !self.force {
            super::refuse_principal(&self.user)?;
        }
        let password = self.password()?.into_bytes();
        let actions = Actions::new(&self.output, "set", "credential", self.dry_run)?;

        let SetArgs { user, iterations, connect, .. } = self;
        let mode = self.confirmation.mode(self.dry_run);
        let (report, ()) = match self.mechanism.map(Into::into) {
            Some(mechanism) => {
                connect.act(AlterCredential(user, Change::Set { mechanism, iterations, password }), mode)?
            }
            None => connect.act(SetPassword { user, iterations, password }, mode)?,
        };
        actions.finish_with(&report, "leave out --dry-run to set it")
    }

    /// Reads the password from the first line of the file or stdin. It is never an argument, because other users can
    /// read the command line.
    fn password(&self) -> Result<String, CliError> {
        let text = match &self.password_file {
            Some(path) => read_text(path).map_err(|e| CliError::file("read", path, &e))?,
            None => {
                if std::io::stdin().is_terminal() {
                    note!(
                        "enter the password (it is visible as you type; use --password-file to read it from a file):"
                    );
                }
                let mut line = String::new();
                lines::stdin().read_line(&mut line)?;
                line
            }
        };
        match text::lines(&text).next().unwrap_or_default() {
            "" => Err(CliError::usage("the password is empty")
                .with_hint("pass the password on stdin, or in a file with --password-file")),
            password => Ok(password.to_owned()),
        }
    }
}

impl DeleteArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "delete", "credential", self.dry_run)?;
        let user = self.user.clone();
        let mode = self.confirmation.mode(self.dry_run);
        let (report, ()) = match self.mechanism {
            Some(one) => self.connect.act(AlterCredential(user, Change::Delete(one.into())), mode)?,
            None => self.connect.act(DeleteUser(user), mode)?,
        };
        actions.finish_with(&report, "leave out --dry-run to delete it")
    }
}
