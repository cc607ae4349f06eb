//! `logbus tokens`.

mod change;
mod list;

use clap::Subcommand;

use crate::error::{CliError, Exit};
use crate::style::Style;
use crate::table::Table;
use logbus_ops::tokens::{Principal, Token};

/// Subcommands of `logbus tokens`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List the delegation tokens that you are authorized to see
    List(list::Args),
    /// Create a delegation token
    Create(change::CreateArgs),
    /// Renew a delegation token
    Renew(change::RenewArgs),
    /// Expire a delegation token, immediately or after a delay
    Expire(change::ExpireArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Create(args) => args.run(),
            Verb::Renew(args) => args.run(),
            Verb::Expire(args) => args.run(),
        }
    }
}

/// Parses a principal such as `User:alice`.
fn parse_principal(text: &str) -> Result<Principal, String> {
    logbus_ops::acls::parse_principal(text)
        .map_err(|_| format!("`{text}` is not a principal: expected TYPE:NAME, such as User:alice"))
}

fn table(found: &[Token], with_hmac: bool, style: Style) -> Table {
    let mut columns = vec!["TOKEN", "OWNER", "REQUESTER", "RENEWERS", "ISSUED", "EXPIRES", "AT THE LATEST"];
    if with_hmac {
        columns.push("HMAC");
    }
    let mut table = Table::new(&columns);
    for t in found {
        let mut row = vec![
            t.token_id.clone(),
            t.owner.clone(),
            t.requester.clone(),
            t.renewers.join(","),
            style.time(t.issued_ms),
            style.time(t.expires_ms),
            style.time(t.max_ms),
        ];
        if with_hmac {
            row.push(t.hmac.clone());
        }
        table.row(row);
    }
    table
}
