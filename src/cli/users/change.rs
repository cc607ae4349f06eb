//! `logbus users set-scram` and `delete-scram`.

use std::io::{BufRead as _, IsTerminal as _};
use std::path::PathBuf;

use super::Mechanism;
use crate::actions::Actions;
use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_cli_common::lines;
use logbus_client::read_text;
use logbus_model::{ScramMechanism, text};
use logbus_ops::scram::{self, Change, Credential};

/// Create or update a user's SCRAM credential
#[derive(Debug, clap::Args)]
pub struct SetArgs {
    /// User name
    user: String,
    /// SCRAM mechanism
    #[arg(short, long, value_enum, default_value = "sha-512")]
    mechanism: Mechanism,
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
    /// Show what would be set without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Delete a user's SCRAM credential
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// User name
    user: String,
    /// SCRAM mechanism of the credential to delete
    #[arg(short, long, value_enum, default_value = "sha-512")]
    mechanism: Mechanism,
    /// Show what would be deleted without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl SetArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let password = self.password()?;
        let mechanism = ScramMechanism::from(self.mechanism);
        let (user, name) = (&self.user, mechanism.name());
        let mut actions = Actions::new(&self.output, "set", "credential", self.dry_run)?;
        if self.dry_run {
            let known = credentials(&self.connect, user)?.into_iter().find(|known| known.mechanism == name);
            let now = known.map_or("the user does not have one yet", |_| "the current password would stop working");
            actions.succeeded(user, &format!("would set the {name} credential of user {user}; {now}"))?;
            return actions.finish("leave out --dry-run to set it");
        }
        let change = Change::Set { mechanism, iterations: self.iterations, password: password.into_bytes() };
        let wanted = user.clone();
        self.connect
            .run(|cluster| async move { scram::alter(&cluster, &wanted, &[change]).await })
            .map_err(with_default_hint)?;
        actions.succeeded(user, &format!("set the {name} credential of user {user}"))?;
        actions.finish("")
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
        let mechanism = ScramMechanism::from(self.mechanism);
        let (user, name) = (&self.user, mechanism.name());
        let mut actions = Actions::new(&self.output, "delete", "credential", self.dry_run)?;
        if self.dry_run {
            let known = credentials(&self.connect, user)?;
            if !known.iter().any(|credential| credential.mechanism == name) {
                return Err(with_default_hint(CliError::failed(format!("user {user} has no {name} credential"))));
            }
            let left = if known.len() == 1 {
                "the user could no longer authenticate with SCRAM"
            } else {
                "the user keeps the other credential"
            };
            actions.succeeded(user, &format!("would delete the {name} credential of user {user}; {left}"))?;
            return actions.finish("leave out --dry-run to delete it");
        }
        let (wanted, change) = (user.clone(), Change::Delete(mechanism));
        self.connect
            .run(|cluster| async move { scram::alter(&cluster, &wanted, &[change]).await })
            .map_err(with_default_hint)?;
        actions.succeeded(user, &format!("deleted the {name} credential of user {user}"))?;
        actions.finish("")
    }
}

/// Returns a user's credentials, or an empty list if the user does not exist.
fn credentials(connect: &Connect, user: &str) -> Result<Vec<Credential>, CliError> {
    let wanted = [user.to_owned()];
    let users = connect.run(|cluster| async move { scram::describe(&cluster, &wanted).await })?;
    let known = users.into_iter().find(|known| known.name == user).map(|known| known.credentials);
    known.unwrap_or(Ok(Vec::new())).map_err(|refusal| with_default_hint(refusal.about(user).into()))
}

fn with_default_hint(error: CliError) -> CliError {
    if error.has_hint() { error } else { error.with_hint("run `logbus users list` to see users and their mechanisms") }
}
