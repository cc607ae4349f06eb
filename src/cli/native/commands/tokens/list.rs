//! `logbus tokens list`.

use serde_json::json;

use super::{parse_principal, table};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use logbus_ops::tokens::{self, Principal};

/// List the delegation tokens that you are authorized to see
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only list tokens of this owner, as User:name; may be repeated
    #[arg(long = "owner", value_name = "PRINCIPAL", value_parser = parse_principal)]
    owners: Vec<Principal>,
    /// Also print each token's HMAC, which is its password
    #[arg(long)]
    show_secrets: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let owners = self.owners;
        let found = self.connect.run(|cluster| async move { tokens::describe(&cluster, &owners).await })?;

        let mut document = json!(found);
        if !self.show_secrets {
            for token in document.as_array_mut().into_iter().flatten().filter_map(|token| token.as_object_mut()) {
                token.shift_remove("hmac");
            }
        }

        let names = || found.iter().map(|t| t.token_id.clone()).collect();
        reporter.show("tokens", &document, names, |_, style| table(&found, self.show_secrets, style))
    }
}
