//! `logbus admin create-mcp-token`.

use std::path::PathBuf;

use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_admin::access::NewMcpToken;
use logbus_text::table::Table;

/// Create a read-only token with which an assistant calls the MCP tools
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus admin create-mcp-token ann --mcp-token-file mcp-tokens

Prints the token once, and stores only its digest. To revoke it, delete its line from
the file. A running daemon applies both changes at once.")]
pub(crate) struct Args {
    /// User whose grants limit what the token can see
    #[arg(value_name = "USER")]
    user: String,
    /// Token file of the daemon, which is created if it does not exist
    #[arg(long, value_name = "FILE")]
    mcp_token_file: PathBuf,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let new = NewMcpToken::generate(&self.user)
            .map_err(|cause| CliError::usage(cause).with_hint("pass the name that the user has in access.users"))?;
        let table = |_, _| {
            let mut table = Table::new(&["USER", "ID", "TOKEN"]);
            table.row(vec![new.user.clone(), new.id.clone(), new.token.clone()]);
            table
        };
        self.output.validate(&(), table)?;

        let path = &self.mcp_token_file;
        new.append_to(path).map_err(|error| CliError::file("add a token to", path, &error))?;

        self.output.show_pages("mcp-token", &new, || vec![new.token.clone()], |_| format!("{}\n", new.token), table)?;
        note!(
            "note: the token is shown only once; to revoke it, delete the line that starts with sha256:{} from {}",
            new.id,
            path.display()
        );
        Ok(Exit::Done)
    }
}
