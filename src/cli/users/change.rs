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

/// Give a user a password
#[derive(Debug, clap::Args)]
pub struct SetArgs {
    /// The user
    user: String,
    /// How the password is used
    #[arg(short, long, value_enum, default_value = "sha-512")]
    mechanism: Mechanism,
    /// What it shall cost to guess the password
    #[arg(
        long,
        value_name = "N",
        default_value_t = ScramMechanism::MIN_ITERATIONS,
        value_parser = clap::value_parser!(i32).range(ScramMechanism::MIN_ITERATIONS as i64..=ScramMechanism::MAX_ITERATIONS as i64)
    )]
    iterations: i32,
    /// The file whose first line is the password; stdin without it
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Show what would be set, change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Take a user's password away
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// The user
    user: String,
    /// Which of the user's passwords
    #[arg(short, long, value_enum, default_value = "sha-512")]
    mechanism: Mechanism,
    /// Show what would be taken away, change nothing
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
            let now =
                known.map_or("it has no password for that yet", |_| "the password that it has would count no more");
            actions.did(user, &format!("{user} would log in with {name}; {now}"))?;
            return actions.finish("leave out --dry-run to do it");
        }
        let change = Change::Set { mechanism, iterations: self.iterations, password: password.into_bytes() };
        let wanted = user.clone();
        self.connect.run(|cluster| async move { scram::alter(&cluster, &wanted, &[change]).await }).map_err(helped)?;
        actions.did(user, &format!("{user} can log in with {name}"))?;
        actions.finish("")
    }

    /// The first line of the file or of stdin; never a word of the command line, which others can read.
    fn password(&self) -> Result<String, CliError> {
        let text = match &self.password_file {
            Some(path) => read_text(path).map_err(|e| CliError::file("read", path, &e))?,
            None => {
                if std::io::stdin().is_terminal() {
                    note!(
                        "the password, and Enter; it is shown while you type (--password-file reads it from a file):"
                    );
                }
                let mut line = String::new();
                lines::stdin().read_line(&mut line)?;
                line
            }
        };
        match text::lines(&text).next().unwrap_or_default() {
            "" => Err(CliError::usage("the password is empty")
                .with_hint("write it to stdin, or to a file that --password-file names")),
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
                return Err(helped(CliError::failed(format!("{user} has no password for {name}"))));
            }
            let left = if known.len() == 1 { "and could not log in any more" } else { "and keeps the other one" };
            actions.did(user, &format!("{user} would no longer log in with {name}, {left}"))?;
            return actions.finish("leave out --dry-run to do it");
        }
        let (wanted, change) = (user.clone(), Change::Delete(mechanism));
        self.connect.run(|cluster| async move { scram::alter(&cluster, &wanted, &[change]).await }).map_err(helped)?;
        actions.did(user, &format!("{user} can no longer log in with {name}"))?;
        actions.finish("")
    }
}

/// The passwords that a user has; none of a user that there is not.
fn credentials(connect: &Connect, user: &str) -> Result<Vec<Credential>, CliError> {
    let wanted = [user.to_owned()];
    let users = connect.run(|cluster| async move { scram::describe(&cluster, &wanted).await })?;
    let known = users.into_iter().find(|known| known.name == user).map(|known| known.credentials);
    known.unwrap_or(Ok(Vec::new())).map_err(|refusal| helped(refusal.about(user).into()))
}

fn helped(error: CliError) -> CliError {
    if error.has_hint() { error } else { error.with_hint("`logbus users list` shows users and their mechanisms") }
}
