//! `logbus users list`.

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_model::SortRows as _;
use logbus_ops::scram;

/// List users and their SCRAM credentials
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Users to list [default: all]
    #[arg(value_name = "USER")]
    users: Vec<String>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(serde::Serialize)]
struct Row {
    user: String,
    credentials: Vec<scram::Credential>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let requested = self.users.clone();
        let users = self.connect.run(|cluster| async move { scram::describe(&cluster, &self.users).await })?;
        let mut missing: Vec<&String> =
            requested.iter().filter(|name| users.iter().all(|u| u.name != **name)).collect();
        missing.dedup();
        for name in missing {
            let error = CliError::failed(format!("user {name} has no SCRAM credentials"));
            reporter.add_error(Part::Users, error.with_hint("run `logbus users list` to see all users"));
        }
        let mut rows = Vec::new();
        for user in users {
            match user.credentials {
                Ok(credentials) => rows.push(Row { user: user.name, credentials }),
                Err(refusal) => {
                    reporter.add_error(Part::Users, CliError::failed(format!("{}: {}", user.name, refusal.text())));
                }
            }
        }
        rows.sort_rows_by(|a, b| a.user.cmp(&b.user));
        if rows.is_empty() && reporter.is_complete() && self.output.is_table() {
            note!("no users found; add one with `logbus users set-scram NAME`");
            return Ok(());
        }
        if !rows.is_empty() || !self.output.is_table() {
            let names = || rows.iter().map(|row| row.user.clone()).collect();
            reporter.show("users", &rows, names, |_, _| table(&rows))?;
        }
        reporter.set_has_result(!rows.is_empty() || reporter.is_complete());
        Ok(())
    }
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::new(&["USER", "MECHANISM", ">ITERATIONS"]);
    for row in rows {
        for c in &row.credentials {
            table.row([row.user.clone(), c.mechanism.to_owned(), c.iterations.to_string()]);
        }
    }
    table
}
